/**
 * POST /v1/maps/plan: decides what a call of `map` does, for a client that cannot run the planner itself.
 *
 * The client sends the jobs that it has found. If the plan depends on a comparison that only the client can make, the
 * response asks for it, and the client repeats its request with the result.
 *
 * Invariant: the response depends on the request and the clock alone. So any node can answer, and reveals nothing.
 */
import { z } from 'zod';
import type { RangeJson } from '../../protocol/api/jobs.ts';
import { SPELLINGS } from '../../rerun/map/decision-text.ts';
import { JOBS_SEEN, type MapComparer, type MapHistory } from '../../rerun/map/map-history.ts';
import { type MapPlan, planMap } from '../../rerun/map/plan-map.ts';
import { ANY_OBJECT } from '../openapi/operation.ts';
import type { HttpContext } from '../request/context.ts';
import { positionsSchema } from '../request/request-schema.ts';
import { jsonBody } from '../route/body.ts';
import { checkedRoute, type Route, withoutMetadata } from '../route/route.ts';

/** A client adds the jobs of its own call to a list that those of other calls have filled. */
const LISTED_JOBS_MAX = 2 * JOBS_SEEN;

const count = z.number().nonnegative();
const limit = z.number().nullable().exactOptional();
const fields = z.looseObject({});

/** The fields of a job that the plan reads. */
const jobSchema = z.looseObject({
  id: z.string(),
  state: z.enum(['pending', 'running', 'paused', 'failed', 'done', 'cancelled']),
  reason: z.string().nullable(),
  createdAt: z.iso.datetime(),
  startedAt: z.iso.datetime().nullable(),
  labels: z.record(z.string(), z.string()),
  options: z.looseObject({ delivery: z.string() }),
  controls: fields,
  progress: z.looseObject({ total: count, done: count, failed: count, uncertain: count }),
  versions: z.array(z.string()).exactOptional(),
  doubts: z.array(fields).exactOptional(),
  partitions: fields.exactOptional(),
  dropped: fields.exactOptional(),
});

const foundSchema = z.strictObject({
  json: jobSchema,
  hasCode: z.boolean(),
  isSameCall: z.boolean(),
  otherFields: z.array(z.string()),
});
const listSchema = z.array(foundSchema).max(LISTED_JOBS_MAX);

const changeSchema = z.strictObject({
  kind: z.enum(['code', 'fields', 'objects', 'opened-files', 'lost-files']),
  text: z.string(),
});

const comparisonSchema = z.object({
  rows: count,
  done: count,
  doneRanges: positionsSchema.exactOptional(),
  begun: count,
  begunRanges: positionsSchema.exactOptional(),
  isRepair: z.boolean(),
});

const requestSchema = z.strictObject({
  language: z.enum(['python', 'typescript']),
  call: z.strictObject({
    again: z.boolean(),
    amend: z.boolean(),
    reuse: z.boolean(),
    runName: z.string().nullable(),
    delivery: z.string().nullable(),
    chunk: z.number().nullable(),
    limits: z.strictObject({ parallel: limit, maxConcurrency: limit }),
    itemCount: count,
    itemsKey: z.string(),
    callKey: z.string(),
    isRemoved: z.boolean(),
    isLocal: z.boolean(),
    newest: foundSchema.nullable(),
    sameItems: listSchema,
    sameCall: listSchema,
    sameWork: listSchema,
  }),
  changes: z.record(z.string(), z.array(changeSchema)).describe('By job, how its code, values and files differ.'),
  comparisons: z.record(z.string(), comparisonSchema.nullable()).describe('By job, how its rows differ.'),
  digests: z.array(z.string().nullable()).describe('The digests of answers, in the order of the questions.'),
});

type PlanRequest = z.infer<typeof requestSchema>;

/** Ends the planning, since the client has to supply a field of the request first. */
class Question {
  readonly json: { readonly field: keyof PlanRequest; readonly job: string; readonly answersAt?: readonly RangeJson[] };

  constructor(json: Question['json']) {
    this.json = json;
  }
}

export const MAP_PLAN_ROUTES: readonly Route<HttpContext>[] = [
  checkedRoute('POST /v1/maps/plan', {
    id: 'planMap',
    summary: 'Decides whether a call of map in the Python package continues one of the given jobs',
    access: withoutMetadata('submit'),
    body: jsonBody(requestSchema),
    answer: { 200: ANY_OBJECT },
    errors: ['WRONG_STATE'],
    handle: async ({ reply, body }) => reply.send(await planOrQuestion(body)),
  }),
];

async function planOrQuestion(request: PlanRequest): Promise<{ plan: MapPlan } | { question: Question['json'] }> {
  // The schema has checked the fields of a job that the plan reads.
  const call = request.call as unknown as MapHistory;
  try {
    return { plan: await planMap(call, comparerOf(request), SPELLINGS[request.language], Date.now()) };
  } catch (thrown) {
    if (thrown instanceof Question) return { question: thrown.json };
    throw thrown;
  }
}

function comparerOf(request: PlanRequest): MapComparer {
  const changes = new Map(Object.entries(request.changes));
  const comparisons = new Map(Object.entries(request.comparisons));
  const digests = request.digests.values();
  return {
    changesOf: async ({ json }) => supplied(changes.get(json.id), { field: 'changes', job: json.id }),
    compare: async (job) => supplied(comparisons.get(job), { field: 'comparisons', job }),
    digestAnswers: async (job, answersAt) =>
      supplied(digests.next().value, { field: 'digests', job, answersAt }) ?? undefined,
  };
}

function supplied<T>(value: T | undefined, question: Question['json']): T {
  if (value === undefined) throw new Question(question);
  return value;
}
