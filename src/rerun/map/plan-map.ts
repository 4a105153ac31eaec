/**
 * Decides what a call of `map` does, for clients of all languages. It changes nothing: the client acts on the plan.
 *
 * A change that `amend` accepts always gets a new job, which takes over the answers. So a job has one version of the
 * code, and the next call finds no change. An unnamed call with a different chunk size also gets a new job, unless the
 * old one is running, since other callers may be waiting for it.
 */

import type { SubmitOptions } from '../../protocol/api/given-options.ts';
import type { RangeJson } from '../../protocol/api/jobs.ts';
import { refuseRestored } from '../../protocol/api/restored-jobs.ts';
import { answerAgeText } from '../answer-age.ts';
import { drive } from '../driver.ts';
import type { Keep, StartOver } from '../facts.ts';
import { withKeptOptions } from '../kept-options.ts';
import { rerunRowsOf } from '../planner.ts';
import type { KnownJob } from '../previous-job.ts';
import {
  amendedNotice,
  otherCallNotice,
  refusalError,
  repeatedNotice,
  type Spelling,
  startOverNotice,
  storedNotice,
} from './decision-text.ts';
import type { MapComparer, MapHistory } from './map-history.ts';
import type { MapNotice } from './map-notice.ts';
import { factsOf, type MapFacts } from './previous-jobs.ts';

export interface MapPlan {
  /** With `reuse` and `start-over`, the client submits a new job. */
  readonly action: 'print' | 'continue' | 'reuse' | 'start-over';
  /** The job whose answers the call keeps. */
  readonly job: string | null;
  /** The value for the label `map-previous` of the new job. */
  readonly previous?: string;
  /** The done rows that the new job runs again. */
  readonly rerunAt?: readonly RangeJson[];
  /** The options that the new job inherits, unless the call states them. */
  readonly options?: SubmitOptions;
  readonly notices: readonly MapNotice[];
}

/**
 * @param now epoch ms
 * @throws PolarisError WRONG_STATE if the planner refuses
 */
export async function planMap(call: MapHistory, comparer: MapComparer, words: Spelling, now: number): Promise<MapPlan> {
  const facts = await factsOf({ ...call, changesOf: comparer.changesOf });
  return drive<KnownJob, MapPlan>(facts, {
    compare: ({ id }) => comparer.compare(id),
    digestAnswers: ({ id }, rows) => comparer.digestAnswers(id, rows),
    keep: async (decision) =>
      needsNewJob(call, decision) ? reusePlan(call, words, decision.reason.job) : keepPlan(words, decision, now),
    async submit(decision) {
      if (decision.action === 'start-over') return startOverPlan(words, decision, facts);
      const plan = reusePlan(call, words, decision.reason.job);
      const repeated = decision.repeated === undefined ? [] : [repeatedNotice(words, decision.repeated)];
      return { ...plan, notices: [...repeated, ...plan.notices] };
    },
    errorOf: (refusal) => refusalError(words, refusal, facts),
  });
}

function needsNewJob(call: MapHistory, { action, reason: { job } }: Keep<KnownJob>): boolean {
  const isResized = call.runName === null && job.json.labels['map'] !== call.itemsKey;
  const found = [call.newest, ...call.sameItems, ...call.sameWork].find((one) => one?.json.id === job.id);
  // Equivalent code may have a renewed credential, which the remaining rows need.
  const needsCode = action === 'continue' && found?.hasCode === false;
  return job.changes.length > 0 || needsCode || (isResized && job.state !== 'running');
}

function keepPlan(words: Spelling, { action, reason: { job } }: Keep<KnownJob>, now: number): MapPlan {
  if (action === 'continue') refuseRestored(job.json);
  const age = answerAgeText(job.json, now);
  const stored = action === 'print' ? [storedNotice(words, job)] : [];
  const old: MapNotice[] = age === null ? [] : [{ kind: 'old-answers', job: job.id, text: `job ${job.id}: ${age}` }];
  return { action, job: job.id, notices: [...stored, ...old] };
}

function reusePlan({ limits, chunk }: MapHistory, words: Spelling, job: KnownJob): MapPlan {
  const [rerunAt, notice] = [rerunRowsOf(job), amendedNotice(words, job)];
  const kept = Object.entries(withKeptOptions(job.json, limits, chunk === null ? {} : { chunk }));
  const options = Object.fromEntries(kept.filter(([, value]) => value !== null));
  return { action: 'reuse', job: job.id, options, ...(rerunAt && { rerunAt }), notices: notice ? [notice] : [] };
}

function startOverPlan(words: Spelling, decision: StartOver<KnownJob>, facts: MapFacts): MapPlan {
  const { reason } = decision;
  const notice = facts.otherCall ? otherCallNotice(words, facts.otherCall) : startOverNotice(words, decision, facts);
  const previous = reason.kind === 'other-rows' && { previous: reason.job.id };
  return { action: 'start-over', job: null, ...previous, notices: notice ? [notice] : [] };
}
