/**
 * The reuse of rows, on the leader: POST /v1/jobs/:id/compare, and the fields `reuse` and `files` of a submit.
 *
 * The leader decides which rows are equal. Whether the code and the fields of two jobs are equal enough is left to the
 * client.
 *
 * Invariant: a previous job with rows left is handed over before or with the submit, and only if it has made no
 * progress since the comparison.
 */

import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { PolarisError } from '../../base/errors.ts';
import { NO_UNITS } from '../../base/services/spending.ts';
import type { Handle } from '../../base/tables/handle.ts';
import type { JobId, Range } from '../../base/types.ts';
import type { EarlierJob, Taken } from '../../data/reuse/comparison.ts';
import type { NewRows } from '../../data/reuse/match-tables.ts';
import { uncountedFlawTexts } from '../../protocol/api/end-texts.ts';
import { refuseRestored } from '../../protocol/api/restored-jobs.ts';
import { REUSE_WAIT_MS } from '../../protocol/api/reuse.ts';
import { rangeList } from '../../state/codec/range-shapes.ts';
import { handlesOf } from '../../state/job/job-blobs.ts';
import { copyOfJob } from '../../state/job/job-fields.ts';
import { UNKNOWN, unionOf } from '../../state/model/code-versions.ts';
import type { Dataset } from '../../state/model/dataset-registry.ts';
import { isFunction } from '../../state/model/job-code.ts';
import type { JobSpec, RestoreMark } from '../../state/model/job-types.ts';
import { gapsOf, joined, type RangeList } from '../../state/model/range-list.ts';
import { hasRefusedRows } from '../../state/model/reasons.ts';
import { hasRowsLeft, mayReuse, type ReusedRows } from '../../state/model/reuse.ts';
import { endFactsOf } from '../../state/model/success.ts';
import { trialSize } from '../../state/model/trial.ts';
import { mayUse } from '../access/access-guard.ts';
import { versionRanges, versionsIn } from '../code/versions.ts';
import type { DataContext, HttpContext } from '../request/context.ts';
import { findJob, JOB_ERRORS, pathId } from '../request/find-job.ts';
import { onLeader } from '../request/forward.ts';
import { goneWith } from '../request/long-poll-limiter.ts';
import { change, readTable } from '../request/node-calls.ts';
import { datasetName, positionsSchema, type ReuseFields } from '../request/request-schema.ts';
import { requesterOf, tokenOf } from '../request/requester.ts';
import { jsonBody } from '../route/body.ts';
import { perNamespace } from '../route/per-namespace.ts';
import { checkedRoute, type Route, withoutMetadata } from '../route/route.ts';
import { withKeyOrderOf } from './upgrade/former-values.ts';

/** Limit on concurrent comparisons per namespace. Each takes a core of the leader, and memory for its rows. */
export const COMPARISONS_MAX = 2;

const comparisonsOf = perNamespace(() => ({ count: 0 }));

export const REUSE_ROUTES: readonly Route<HttpContext>[] = [
  checkedRoute('POST /v1/jobs/:id/compare', {
    id: 'compareRows',
    summary: 'Reports which rows of a dataset a new job could reuse from this job',
    access: withoutMetadata('submit'),
    body: jsonBody(
      z.strictObject({
        input: datasetName,
        files: datasetName.exactOptional(),
        loose: z.boolean().exactOptional(),
        answersAt: positionsSchema.exactOptional(),
      }),
    ),
    answer: 'ComparisonJson',
    errors: [...JOB_ERRORS, 'NOT_FOUND', 'WRONG_STATE'],
    handle({ context, request, reply, body }) {
      const signal = untilGone(reply);
      const patient = { kind: 'plan', waitMs: REUSE_WAIT_MS, gone: signal } as const;
      return onLeader({ context, request, reply }, { write: false, patient }, async () => {
        const { handle: input } = await findDataset(context, body.input);
        const files = await filesOf(context, body.files, input);
        const { compareRows } = await import('../../data/reuse/comparison.ts');
        return reply.send(
          await withEarlier(context, pathId(request), { input, files, loose: body.loose, signal }, (earlier, rows) =>
            compareRows(earlier, rows, body.answersAt),
          ),
        );
      });
    },
  }),
];

/** Aborts when the client has disconnected, or has waited too long. */
export function untilGone(reply: FastifyReply): AbortSignal {
  return AbortSignal.any([goneWith(reply), AbortSignal.timeout(REUSE_WAIT_MS)]);
}

export interface Reusing {
  readonly spec: JobSpec;
  readonly reused?: ReusedRows;
  readonly warnings?: readonly string[];
}

/**
 * Applies the submit's `reuse` and `files` to a new job's spec.
 *
 * @throws PolarisError BAD_REQUEST, FORBIDDEN, and as `takeRows`
 */
export async function withReuse(
  context: HttpContext,
  request: FastifyRequest,
  given: JobSpec,
  { reuse, files: filesName, loose, rerunAt, named, signal }: ReuseFields & { readonly signal: AbortSignal },
): Promise<Reusing> {
  const { input } = given;
  if (input === null || !mayReuse(given)) throw new PolarisError('BAD_REQUEST', `reuse and files ${NEED_ROWS}`);
  const files = await filesOf(context, filesName, input);
  const spec = { ...given, ...(files && { files }) };
  if (reuse === undefined) return { spec };
  return withEarlier(context, reuse, { input, files, loose, signal }, async (earlier, rows, home) => {
    const { job } = earlier;
    const { id } = job.spec;
    const isContinued = hasRowsLeft(job);
    checkTakeOver(request, spec, earlier, named?.amend === true);
    const { done, uncertain, keys, outputs, warnings, absent, ...taken } = await take(earlier, rows, named, rerunAt);
    const doneRanges = rangeList(done);
    const coverage = uncertain.reduce(joined, doneRanges);
    const before = isContinued ? job.reexecutedPoints + (job.spec.reuses?.reexecuted ?? 0) : 0;
    const compared = { id, coveredPoints: job.coveredPoints, uncertainPoints: job.uncertainPoints };
    if (isContinued && home !== context) {
      await change(home.api, { kind: 'hand-over-job', ...compared, to: spec.id }, requesterOf(context, request));
    }
    const restored = inheritedMark(job.spec.restored, spec.end - spec.start - coverage.width, isContinued);
    const versions = versionsIn(versionRanges(job));
    return {
      spec: {
        ...withKeyOrderOf(job.spec, spec),
        ...(spec.named && absent && { named: { ...spec.named, absent } }),
        reuses: { job: id, points: doneRanges.width, reexecuted: before + taken.reexecuted, keys },
        ...(restored !== null && { restored }),
        // A job that continues the previous one also continues its trial. Any other job gets a trial of its own.
        ...(!isContinued && placedAmongNew(spec, coverage)),
      },
      reused: {
        ...{ coverage, uncertain, outputs },
        versions: versions.length === 0 ? UNKNOWN : unionOf([], versions),
        spent: isContinued ? job.spent : NO_UNITS,
        handOver: isContinued && home === context ? compared : null,
      },
      warnings,
    };
  });
}

async function take(
  earlier: EarlierJob,
  rows: NewRows,
  named: ReuseFields['named'],
  rerunAt: ReuseFields['rerunAt'],
): Promise<Taken> {
  if (named === undefined) return (await import('../../data/reuse/comparison.ts')).takeRows(earlier, rows, rerunAt);
  return (await import('../../data/reuse/named-rows.ts')).takeNamedRows(earlier, rows, named.amend === true);
}

/**
 * Passes a restored job's mark on to its successor. The cluster that was backed up may have had a successor too, and
 * may have run the rows that are open now.
 *
 * @param isContinued whether the previous job has rows left, which its mark already counts
 */
function inheritedMark(mark: RestoreMark | undefined, openRows: number, isContinued: boolean): RestoreMark | null {
  if (mark === undefined) return null;
  const added = mark.isInherited ? 0 : Math.max(0, openRows - (isContinued ? mark.points : 0));
  const points = Math.min(mark.points + added, Number.MAX_SAFE_INTEGER);
  // If this successor adds no rows, the mark stays uninherited, so that the next successor's rows are counted.
  return { points, lacksData: false, isInherited: mark.isInherited || added > 0 };
}

const NEED_ROWS =
  'need a job over all rows of a dataset, without a sink, a Master that collects or sends tables, or partitions';

/** @throws PolarisError BAD_REQUEST, BAD_OPTION, FORBIDDEN, WRONG_STATE */
function checkTakeOver(request: FastifyRequest, spec: JobSpec, { job }: EarlierJob, isAmend: boolean): void {
  const { id, name } = job.spec;
  // The type of a function has the name of its file, which the user of a named run may change.
  const isRenamed = spec.named !== undefined && isFunction(spec.code) && isFunction(job.spec.code);
  if (name !== spec.name && !isRenamed)
    throw new PolarisError('BAD_REQUEST', `job ${id} is of another type than "${spec.name}"`);
  const [flaw] = hasRefusedRows(job) ? ['emit() has refused some rows'] : uncountedFlawTexts(endFactsOf(job));
  if (flaw !== undefined) {
    const why = `the points of job ${id} cannot be reused, since ${flaw}`;
    throw new PolarisError('WRONG_STATE', `${why}; nothing ran. To run all rows, use --again`);
  }
  const hasUncertain = job.uncertainPoints > 0 || (job.spec.named?.absent?.uncertain.length ?? 0) > 0;
  if (hasUncertain && spec.options.delivery !== 'at-most-once') {
    throw new PolarisError(
      'BAD_OPTION',
      `job ${id} has uncertain points, so a job that reuses it must be at-most-once`,
    );
  }
  if (!hasRowsLeft(job)) return;
  refuseRestored({ id, options: job.spec.options, state: job.state, reason: job.reason });
  // Without a name, the successor of a cancelled job with effects needs `--amend` anyway.
  if (spec.named !== undefined && !isAmend && mayHaveRunItsRest(job)) {
    const why = `the at-most-once job ${id} was restored from a backup and cancelled, and the rows that it has left may have run after that backup`;
    throw new PolarisError('WRONG_STATE', `${why}; nothing ran. To run them anyway, add --amend`);
  }
  const role = tokenOf(request)?.role;
  if (role !== undefined && !mayUse(role, 'operate')) {
    throw new PolarisError('FORBIDDEN', `job ${id} has rows left, and to take them over needs the role operate`);
  }
  if (job.taskCount > 0) throw new PolarisError('WRONG_STATE', `job ${id} has tasks in progress; pause it first`);
}

function mayHaveRunItsRest({ state, spec: { options, restored } }: EarlierJob['job']): boolean {
  return state === 'cancelled' && options.delivery === 'at-most-once' && restored?.isInherited === false;
}

/** Places `pauseAfter` among the points that are not reused, since a trial counts only points that run. */
function placedAmongNew({ start, end, options }: JobSpec, coverage: RangeList): Pick<JobSpec, 'placedPause'> {
  if (options.pauseAfter === null) return {};
  const total = end - start - coverage.width;
  let left = trialSize(options.pauseAfter, total);
  const isInside = (gap: Range): boolean => left < gap.end - gap.start;
  for (const gap of gapsOf([coverage], { start, end })) {
    if (isInside(gap)) return { placedPause: { point: gap.start + left, total } };
    left -= gap.end - gap.start;
  }
  return { placedPause: { point: end, total } };
}

/** @throws PolarisError NOT_FOUND, BAD_REQUEST */
async function filesOf(context: HttpContext, name: string | undefined, input: Handle): Promise<Handle | undefined> {
  if (name === undefined) return undefined;
  const { handle } = await findDataset(context, name);
  const { openFile } = await import('../datasets/table-bytes.ts');
  const { fields } = (await openFile(dataOf(context).blobStore, handle)).schema;
  if (handle.rows === input.rows && fields.length === 1 && String(fields[0]?.type) === 'Utf8') return handle;
  throw new PolarisError('BAD_REQUEST', `the dataset "${name}" must have one text for each of the ${input.rows} rows`);
}

/** Calls `use` with a copy of the previous job and the context of its node. The job's blobs are retained meanwhile. */
async function withEarlier<T>(
  context: HttpContext,
  given: JobId,
  wanted: Pick<NewRows, 'input' | 'files' | 'loose' | 'signal'>,
  use: (earlier: EarlierJob, rows: NewRows, home: Pick<HttpContext, 'api'>) => Promise<T>,
): Promise<T> {
  // A map keeps another run open while it also compares the jobs of its own.
  const other = context.earlierNode?.() ?? null;
  const isOwn =
    other === null || (await readTable(context.api, 'linearizable', (table) => table.job(given) !== undefined));
  const home = isOwn ? context : other;
  const job = await readTable(home.api, 'linearizable', (table) => copyOfJob(findJob(table, given)));
  if (!mayReuse(job.spec)) throw new PolarisError('WRONG_STATE', `comparisons ${NEED_ROWS}, and ${given} is none`);
  const comparisons = comparisonsOf(context);
  if (comparisons.count >= COMPARISONS_MAX) {
    throw new PolarisError('OVERLOADED', `the leader compares the rows of ${COMPARISONS_MAX} other jobs; try again`);
  }
  const [own, { blobStore }] = [dataOf(context), dataOf(home)];
  const release = blobStore.retain(Array.from(handlesOf(job), ({ hash }) => hash));
  comparisons.count++;
  try {
    return await use({ job, blobStore }, { ...wanted, blobStore: own.blobStore, spoolDir: own.spoolDir }, home);
  } catch (thrown) {
    if (!wanted.signal.aborted) throw thrown;
    throw new PolarisError('TIMED_OUT', `the comparison with job ${given} was given up`, { cause: thrown });
  } finally {
    comparisons.count--;
    release();
  }
}

function dataOf({ data }: Pick<HttpContext, 'data'>): DataContext['data'] {
  if (data === undefined) throw new PolarisError('BAD_REQUEST', 'this node stores no datasets');
  return data;
}

/** @throws PolarisError NOT_FOUND */
async function findDataset({ api }: HttpContext, name: string): Promise<Dataset> {
  const dataset = await readTable(api, 'linearizable', (table) => table.dataset(name));
  if (dataset === undefined) throw new PolarisError('NOT_FOUND', `there is no dataset "${name}"`);
  return dataset;
}
