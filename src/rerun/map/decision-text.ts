/**
 * Formats the planner's decisions as notices and errors for a caller of `map`, in the spelling of its language.
 */

import { unreachable } from '../../base/assert.ts';
import type { PolarisError } from '../../base/errors.ts';
import { nothingRan } from '../driver.ts';
import type { Changed, Facts, Refusal, Repetition, StartOver } from '../facts.ts';
import { rerunRowsOf } from '../planner.ts';
import type { KnownJob } from '../previous-job.ts';
import type { MapChange } from './map-history.ts';
import type { MapNotice } from './map-notice.ts';

export const SPELLINGS = {
  typescript: { again: 'again: true', amend: 'amend: true', reuse: 'reuse: true', name: 'runName', rows: 'items' },
  python: { again: 'again=True', amend: 'amend=True', reuse: 'reuse=True', name: 'run_name', rows: 'rows' },
} as const;

export type Spelling = (typeof SPELLINGS)[keyof typeof SPELLINGS];

export function storedNotice(words: Spelling, { id, json }: KnownJob): MapNotice {
  const hasOtherCode = json.versions?.some((version) => version !== json.code?.version);
  const note = hasOtherCode ? ', some of which predate a change of the code' : '';
  const text = `nothing runs: these are the stored answers of job ${id}${note}. Pass ${againText(words)}`;
  return { kind: 'stored', job: id, text };
}

export function repeatedNotice(words: Spelling, repeated: Repetition<KnownJob>): MapNotice {
  return { kind: 'started-over', job: repeated.job.id, text: `${repetitionText(words, repeated)}, and they run again` };
}

/** Returns null if the job has not changed, or has no answers. */
export function amendedNotice(words: Spelling, job: KnownJob): MapNotice | null {
  if (job.changes.length === 0 || job.done + (job.absentRows ?? 0) === 0) return null;
  const changes = job.changes.map((change) => changeText(words, job, change)).join(' and ');
  const rest = rerunRowsOf(job) === undefined ? '' : '. Those run again, and the rest have older answers';
  const text = `the ${words.rows} that job ${job.id} has done keep their answers, although ${changes}${rest}`;
  return { kind: 'amended', job: job.id, text };
}

/** Returns null if no answer is dropped, if the caller has asked for that, or if the previous run is over. */
export function startOverNotice(words: Spelling, { reason }: StartOver<KnownJob>, facts: Facts): MapNotice | null {
  if (!('job' in reason) || reason.job.done === 0) return null;
  const { job } = reason;
  const { id, state, failed, isLatest, comparison } = job;
  if (job.isOver && !job.hasEffects && !facts.reuse) return null;
  // Without one of these signs, the call probably has unrelated items, as in a loop over several lists.
  const isWanted = facts.reuse || facts.own !== null;
  const mayRepeat = isWanted || (comparison?.done ?? 0) > 0 || (state === 'running' && failed > 0);
  const isUnrelated = isLatest === true && !mayRepeat;
  const notice = (why: string): MapNotice => ({
    kind: isUnrelated ? 'other-items' : 'started-over',
    job: id,
    text: `starting over, since ${why}`,
  });
  if (reason.kind === 'changed' && !isUnrelated) {
    const why = changeText(words, job, reason.change);
    const isFinal = facts.otherFields.includes(job) || (isLatest && state === 'running');
    return notice(isFinal ? `${why} (job ${id})` : `${why}; ${words.amend} would have kept the answers of job ${id}`);
  }
  if (job.isAside && !job.isReadOnly && comparison?.done === job.done) {
    return notice(
      `job ${id} was set aside by a call with other ${words.rows}; ${words.amend} would have kept its answers`,
    );
  }
  const advice =
    state === 'running' ? ', which is still running' : `; ${words.reuse} runs only new and changed ${words.rows}`;
  return notice(`the ${words.rows} differ from those of job ${id}${advice}`);
}

export function otherCallNotice(words: Spelling, job: KnownJob): MapNotice {
  const why = job.changes.map((change) => changeText(words, job, change)).join(' and ');
  const text = `starting over beside the unfinished job ${job.id}, since ${why}. Its own call continues it`;
  return { kind: 'started-over', job: job.id, text };
}

export function refusalError(words: Spelling, refusal: Refusal<KnownJob>, facts: Facts): PolarisError {
  const again = againText(words);
  switch (refusal.kind) {
    case 'changed':
      return changeError(words, refusal);
    case 'over':
      return nothingRan(
        `the at-most-once job ${refusal.job.id} has done these ${words.rows}`,
        `Pass ${again}, or a ${words.name} to get its answers`,
      );
    case 'cancelled':
      return nothingRan(`job ${refusal.job.id} is cancelled`, `Pass ${words.amend} to keep its answers, or ${again}`);
    case 'running': {
      const { id } = refusal.job;
      return nothingRan(
        `job ${id}, which may have done some of these ${words.rows}, is still running`,
        `Wait for its end, or stop it with: polaris job pause ${id}${facts.again ? '' : `. Or pass ${again}`}`,
      );
    }
    case 'unfinished': {
      const remedy = refusal.job.isReadOnly
        ? 'Leave them out, or pass'
        : `Pass ${words.reuse} to run only the others, or`;
      return nothingRan(`the unfinished at-most-once ${repetitionText(words, refusal)}`, `${remedy} ${again}`);
    }
    case 'repeats-effects':
      return nothingRan(repetitionText(words, refusal), `Leave them out, or pass ${words.amend} to run them again`);
    case 'removed':
      return nothingRan('this call has run before, and its last job was deleted or cleaned up', `Pass ${again}`);
    case 'nothing-to-amend':
      return nothingRan(`${words.amend} has found no job to continue`, `Leave it out to run all ${words.rows}`);
    case 'concurrent':
    case 'deleted':
    case 'respelled':
    case 'not-reusable':
      return nothingRan(`the answers of the previous job cannot be kept (${refusal.kind})`, `Pass ${again}`);
    default:
      return unreachable(refusal);
  }
}

function changeError(words: Spelling, { job, change }: Changed<KnownJob>): PolarisError {
  const status = job.hasEffects ? `must not repeat its ${words.rows}` : `has done ${words.rows}`;
  const why = `job ${job.id} ${job.done > 0 || job.state !== 'running' ? status : 'is running'}`;
  return nothingRan(
    `${why}, and ${changeText(words, job, change)}`,
    `${remedyOf(words, change)}, or ${againText(words)}`,
  );
}

function remedyOf({ amend, name }: Spelling, { kind, names }: MapChange): string {
  if (kind === 'newer-answers') return `Pass ${amend} to keep the older answers`;
  if (kind === 'delivery') return 'Pass that delivery to keep its answers';
  if (kind !== 'fixed-fields') return `Pass ${amend} to keep its answers`;
  return names === undefined
    ? `Pass another ${name}`
    : `${amend} keeps answers across such a change only under a ${name}. Pass the former values to continue that job`;
}

function changeText({ rows }: Spelling, { json }: KnownJob, { kind, names, text }: MapChange): string {
  if (text !== undefined) return text;
  switch (kind) {
    case 'delivery':
      return `its delivery was ${json.options.delivery}`;
    case 'fixed-fields':
    case 'fields':
      return names === undefined ? 'it was not submitted by map' : `this call differs in ${names.join(', ')}`;
    case 'newer-answers':
      return `job ${names?.[0]} has newer answers for some ${rows}`;
    case 'mixed-versions':
      return 'the answers come from several versions of its code';
    default:
      return 'its code has changed';
  }
}

function repetitionText(words: Spelling, { job, rows }: Repetition<KnownJob>): string {
  return `job ${job.id} ${job.uncertain > 0 ? 'may have' : 'has'} done ${rows} of the ${words.rows} that would run`;
}

function againText({ again, rows }: Spelling): string {
  return `${again} to run all ${rows}`;
}
