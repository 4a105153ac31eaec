/**
 * Formats the planner's decisions as notices and errors for a caller of `map`.
 */

import type { PolarisError } from '../../base/errors.ts';
import { nothingRan } from '../rerun/driver.ts';
import type { Change, Refusal, Repetition, StartOver } from '../rerun/facts.ts';
import { rerunRowsOf } from '../rerun/planner.ts';
import type { KnownJob } from '../rerun/previous-job.ts';
import type { MapNotice } from './map-call.ts';

const AGAIN = 'again: true to run all items';

export function storedNotice({ id, json }: KnownJob, age: string | null): MapNotice {
  const hasOtherCode = json.versions?.some((version) => version !== json.code?.version);
  const notes = [...(age === null ? [] : [age]), ...(hasOtherCode ? ['answers may predate a change of the code'] : [])];
  const text = `nothing runs: these are the stored answers of job ${[id, ...notes].join('; ')}. Pass ${AGAIN}`;
  return { kind: 'stored', job: id, text };
}

export function repeatedNotice(repeated: Repetition<KnownJob>): MapNotice {
  return { kind: 'started-over', job: repeated.job.id, text: `${repetitionText(repeated)}, and they run again` };
}

function repetitionText({ job, rows }: Repetition<KnownJob>): string {
  return `job ${job.id} ${job.uncertain > 0 ? 'may have' : 'has'} done ${rows} of the items that would run`;
}

/** Returns null if the job has not changed, or has no answers. */
export function amendedNotice(job: KnownJob): MapNotice | null {
  if (job.changes.length === 0 || job.done + (job.absentRows ?? 0) === 0) return null;
  const changes = job.changes.map((change) => changeText(job, change)).join(' and ');
  const rest = rerunRowsOf(job) === undefined ? '' : '. Those run again, and the rest have older answers';
  return { kind: 'amended', job: job.id, text: `keeping the answers, although ${changes}${rest}` };
}

/**
 * Returns null if no answer is dropped, or if the caller has asked for that.
 *
 * @param isWanted the call expects to keep answers
 */
export function startOverNotice({ reason }: StartOver<KnownJob>, isWanted: boolean): MapNotice | null {
  if (!('job' in reason) || reason.job.done === 0) return null;
  const { id, state, failed, isLatest, comparison } = reason.job;
  // Without one of these signs, the call probably has unrelated items, as in a loop over several lists.
  const mayRepeat = isWanted || (comparison?.done ?? 0) > 0 || (state === 'running' && failed > 0);
  const isUnrelated = isLatest === true && !mayRepeat;
  const notice = (why: string): MapNotice => ({
    kind: isUnrelated ? 'other-items' : 'started-over',
    job: id,
    text: `starting over, since ${why}`,
  });
  if (reason.kind === 'over') return null;
  if (reason.kind === 'changed' && !isUnrelated) {
    const advice =
      reason.change.kind === 'delivery' || reason.change.kind === 'fields' || (isLatest && state === 'running')
        ? ''
        : '; amend: true would have kept its answers';
    return notice(changeText(reason.job, reason.change) + advice);
  }
  if (reason.job.isAside && !reason.job.isReadOnly && comparison?.done === reason.job.done)
    return notice(`job ${id} was set aside by a call with other items; amend: true would have kept its answers`);
  const advice = state === 'running' ? ', which is still running' : '; reuse: true runs only new and changed items';
  return notice(`the items differ from those of job ${id}${advice}`);
}

/** Returns null if the job has no answers. */
export function otherCallNotice(job: KnownJob): MapNotice | null {
  const [change] = job.changes;
  if (change === undefined || job.done === 0) return null;
  const advice = 'Its own call continues it. amend: true keeps answers across such a change only under a runName';
  const text = `starting over, since the unfinished ${changeText(job, change)}. ${advice}`;
  return { kind: 'started-over', job: job.id, text };
}

export function refusalError(refusal: Refusal<KnownJob>): PolarisError {
  switch (refusal.kind) {
    case 'changed':
      return nothingRan(changeText(refusal.job, refusal.change), `${remedyOf(refusal.change)}, or ${AGAIN}`);
    case 'running': {
      const { id } = refusal.job;
      return nothingRan(
        `job ${id}, which may have done some of these items, is still running`,
        `Wait for its end, or stop it with: polaris job pause ${id}. Or pass ${AGAIN}`,
      );
    }
    case 'unfinished':
      return nothingRan(
        `the unfinished at-most-once ${repetitionText(refusal)}`,
        `${refusal.job.isReadOnly ? 'Leave them out, or pass' : 'Pass reuse: true to run only the others, or'} ${AGAIN}`,
      );
    case 'repeats-effects':
      return nothingRan(repetitionText(refusal), 'Leave them out, or pass amend: true to run them again');
    case 'removed':
      return nothingRan('this call has run before, and its last job was deleted', `Pass ${AGAIN}`);
    default:
      return nothingRan(`the answers of the previous job cannot be kept (${refusal.kind})`, `Pass ${AGAIN}`);
  }
}

function changeText({ id, json }: KnownJob, { kind, names = [] }: Change): string {
  switch (kind) {
    case 'delivery':
      return `job ${id} has the delivery ${json.options.delivery}`;
    case 'fixed-fields':
      return `job ${id} has this runName, and was not submitted by map`;
    case 'fields':
      return `job ${id} differs in ${names.join(', ')}`;
    case 'newer-answers':
      return `job ${names[0]} has newer answers than job ${id} for some items`;
    case 'mixed-versions':
      return `job ${id} has run several versions of the code`;
    default:
      return `job ${id} has other code`;
  }
}

function remedyOf({ kind }: Change): string {
  if (kind === 'newer-answers') return 'Pass amend: true to keep the older answers';
  if (kind === 'delivery') return 'Pass that delivery to keep its answers';
  return kind === 'fixed-fields' ? 'Pass another runName' : 'Pass amend: true to keep its answers';
}
