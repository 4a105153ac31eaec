/**
 * The planner decides what a command does that may have run before, for all front ends. It is a pure function of the
 * facts, and the first rule that applies wins. test/client/rerun/cases.ts is its table, in the same order.
 *
 * A run that has ended well is over, and the same command runs anew. An unfinished run continues only if nothing has
 * changed. A command that would repeat known effects or mix answers is refused.
 *
 * Invariants:
 * - A row that is done under a name runs again only with `again`.
 * - With `amend`, a change never discards a done row of a run that is not over.
 * - Every decision to start over has a reason.
 */
import { unreachable } from '../base/assert.ts';
import type { Change, Changed, Comparison, Decision, Facts, PreviousJob, Repetition } from './facts.ts';
import { sharedPoints } from './ranges.ts';

type Compared<Job> = Job & { readonly comparison: Comparison };

export function plan<Job extends PreviousJob>(facts: Facts<Job>): Decision<Job> {
  const { own, otherRows } = facts;
  if (facts.again) return planAgain(facts);
  if (facts.isNamed) return planNamed(facts);
  if (facts.isLatestRemoved) return { action: 'refuse', reason: { kind: 'removed' } };
  // With `reuse`, the last job of the command counts, even if an older one had exactly these rows.
  const isSuperseded = (facts.reuse || own?.isHandedOver) && (otherRows[0]?.isLatest || facts.concurrent !== undefined);
  if (own !== null && !isSuperseded) return withLaterJobs(facts, planSameRows(facts, own));
  return planOtherFields(facts) ?? planOtherRows(facts);
}

/** A running job with effects may be that of another caller, or of this one before a crash. */
function planAgain<Job extends PreviousJob>({ own }: Facts<Job>): Decision<Job> {
  if (own?.state === 'running' && own.hasEffects) return { action: 'refuse', reason: { kind: 'running', job: own } };
  return { action: 'start-over', reason: { kind: 'again' } };
}

/** Whether the user has asked for the answers of a run that has ended well. */
export function keepsAnswers(facts: Pick<Facts, 'isNamed' | 'reuse' | 'hasFixedId' | 'goesOn'>): boolean {
  return facts.isNamed || facts.reuse || facts.hasFixedId === true || facts.goesOn === true;
}

/**
 * Whether the command takes over done rows however the input has changed. The input of a job that a repair has
 * continued belongs to that run, until the run is over.
 */
function wantsRows({ reuse, own, otherRows: [latest] }: Facts): boolean {
  return reuse || (own?.isHandedOver === true && (latest?.isOver !== true || latest.hasEffects));
}

/** Plans a named run. Only its newest job matters: it has all the run's rows, and earlier changes were accepted. */
function planNamed<Job extends PreviousJob>(facts: Facts<Job>): Decision<Job> {
  const job = facts.own ?? facts.otherRows[0];
  if (job === undefined) return { action: 'start-over', reason: { kind: 'first-run' } };
  if (job.state === 'deleted') return { action: 'refuse', reason: { kind: 'deleted', job } };
  const conflict = conflictOf(facts, job);
  if (conflict !== null) return conflict;
  // A new job records the change, so that the next command does not ask again.
  const needsNewJob = facts.canReuse && (job.changes.length > 0 || job.state === 'cancelled');
  if (job === facts.own && !needsNewJob) return planSameRows(facts, job);
  if (job.state === 'running') return { action: 'refuse', reason: { kind: 'running', job } };
  if (facts.canReuse) return { action: 'reuse', reason: { kind: 'named', job } };
  if (isUnbegun(job)) return { action: 'start-over', reason: { kind: 'other-rows', job } };
  if (job.comparison === undefined) return { action: 'compare', jobs: [job] };
  if (job.comparison?.isRepair) return { action: 'reuse', reason: { kind: 'repair', job } };
  return { action: 'refuse', reason: { kind: 'not-reusable', job } };
}

/** Returns true if starting over would neither lose nor repeat anything, so the user need not be asked. */
function isUnbegun({ state, done, absentRows = 0, hasEffects }: PreviousJob): boolean {
  return state !== 'running' && done === 0 && absentRows === 0 && !hasEffects;
}

function planSameRows<Job extends PreviousJob>(facts: Facts<Job>, job: Job): Decision<Job> {
  if (job.isOver && !keepsAnswers(facts)) {
    return job.hasEffects
      ? { action: 'refuse', reason: { kind: 'over', job } }
      : { action: 'start-over', reason: { kind: 'over', job } };
  }
  if (job.state === 'deleted') return { action: 'refuse', reason: { kind: 'deleted', job } };
  const conflict = conflictOf(facts, job);
  if (conflict !== null) return conflict;
  if (job.state === 'cancelled') {
    return facts.canReuse && (facts.amend || facts.reuse)
      ? { action: 'reuse', reason: { kind: 'requested', job } }
      : { action: 'refuse', reason: { kind: 'cancelled', job } };
  }
  return { action: hasWorkLeft(job) ? 'continue' : 'print', reason: { kind: 'same-rows', job } };
}

/** Checks the rows that a job has left against the jobs that ran while it was set aside, such as a spot check. */
function withLaterJobs<Job extends PreviousJob>(facts: Facts<Job>, decision: Decision<Job>): Decision<Job> {
  const { own, otherRows, amend } = facts;
  const continued = otherRows.find(({ id }) => id === own?.id);
  if (decision.action !== 'continue' || continued === undefined) return decision;
  if (continued.comparison === undefined) return { action: 'compare', jobs: otherRows };
  if (!isCompared(continued)) return decision;
  const repeated = mostRepeated(continued, otherRows.filter(isCompared));
  if (repeated === undefined || amend || !isUnfinished(repeated.job)) return { ...decision, repeated };
  return { action: 'refuse', reason: { kind: 'repeats-effects', ...repeated, reused: undefined } };
}

/** Returns null if the command may get a new job beside those with other fields. */
function planOtherFields<Job extends PreviousJob>(facts: Facts<Job>): Decision<Job> | null {
  const unfinished = facts.otherFields.filter(isUnfinished);
  const [nearest] = unfinished;
  if (nearest === undefined) return null;
  if (conflictOf(facts, nearest) === null) return { action: 'continue', reason: { kind: 'same-rows', job: nearest } };
  const blocking = facts.amend ? nearest : unfinished.find((job) => job.hasEffects);
  return blocking === undefined ? null : { action: 'refuse', reason: firstChangeOf(blocking) };
}

function planOtherRows<Job extends PreviousJob>(facts: Facts<Job>): Decision<Job> {
  const { amend, concurrent } = facts;
  if (concurrent !== undefined) {
    return { action: facts.reuse || concurrent.hasEffects ? 'refuse' : 'start-over', reason: { kind: 'concurrent' } };
  }
  const jobs = facts.otherRows.filter((job) => mayMatter(facts, job));
  const [first] = jobs;
  // The submit compares the rows anyway, so they are compared before it only if there is something to decide.
  if (first !== undefined && jobs.length === 1 && isWanted(facts, first) && !first.hasEffects && !amend) {
    return conflictOf(facts, first) ?? { action: 'reuse', reason: { kind: 'requested', job: first } };
  }
  const uncompared = jobs.filter((job) => job.comparison === undefined);
  if (uncompared.length > 0) return { action: 'compare', jobs: uncompared };

  const compared = jobs.filter(isCompared);
  const running = compared.find(
    (job) => job.isBusy && (wantsRows(facts) || job.comparison.isRepair) && touchedRows(job) > 0,
  );
  if (running !== undefined) return { action: 'refuse', reason: { kind: 'running', job: running } };
  return planCompared(
    facts,
    compared.filter((job) => !job.isBusy),
  );
}

function planCompared<Job extends PreviousJob>(facts: Facts<Job>, all: readonly Compared<Job>[]): Decision<Job> {
  const jobs = all.filter((job) => !job.isAside || isResumed(facts, job, all));
  const sources = jobs.filter((job) => !job.isReadOnly);
  const repaired = wantsRows(facts)
    ? undefined
    : sources.find((job) => job.comparison.isRepair && conflictOf(facts, job)?.action !== 'start-over');
  const current = sources.filter((job) => !isPassedOver(facts, job));
  const job = repaired ?? bestSource(facts, current) ?? bestSource(facts, sources);
  const guarded = jobs.find((one) => (job === undefined || one.isReadOnly) && mustNotRepeat(one, all));
  if (guarded !== undefined && (guarded.isReadOnly || !wantsRows(facts))) {
    return { action: 'refuse', reason: { kind: 'unfinished', job: guarded, rows: sharedRows(guarded) } };
  }
  if (job === undefined && !wantsRows(facts)) return planAllRows(facts, all);
  const effects = mostRepeated(
    job,
    jobs.filter(({ hasEffects }) => hasEffects),
  );
  if (effects !== undefined && !facts.amend) {
    return { action: 'refuse', reason: { kind: 'repeats-effects', ...effects, reused: job } };
  }
  const repeated =
    effects ??
    mostRepeated(
      job,
      all.filter(({ isAside }) => isAside || job?.isAside),
    );
  if (job === undefined && facts.otherRows.length === 0) return planAllRows(facts, jobs);
  if (job === undefined) return { action: 'start-over', reason: { kind: 'no-shared-rows' }, repeated };
  if (job.isLatest && job.id === facts.own?.id && job.state === 'paused') return planSameRows(facts, facts.own);
  const objection = conflictOf(facts, job) ?? respelling(facts, job);
  if (objection !== null) return objection;
  if (isSpotCheckOf(job)) return { action: 'start-over', reason: { kind: 'other-rows', job }, repeated };
  return { action: 'reuse', reason: { kind: job === repaired ? 'repair' : 'requested', job }, repeated };
}

/** Whether the job gives way to a later one with newer answers, although it has more of the rows. */
function isPassedOver(facts: Facts, job: PreviousJob): boolean {
  const conflict = conflictOf(facts, job);
  return conflict?.action === 'start-over' && conflict.reason.change.kind === 'newer-answers';
}

/** Whether the command returns to a job that was set aside. Otherwise that job is only named. */
function isResumed<Job extends PreviousJob>(
  facts: Facts<Job>,
  job: Compared<Job>,
  all: readonly Compared<Job>[],
): boolean {
  if (!sharesRows(job) || conflictOf<Job>(facts, job)?.action === 'start-over') return false;
  if (!isUnfinished(job)) return !job.isReadOnly;
  const isAsked = wantsRows(facts) || facts.amend || !job.isAtLeastOnce;
  return isAsked && hasAllDoneRows(job) && !isOvertaken(job, all);
}

/**
 * Whether running all rows would repeat unfinished at-most-once work. The input must be a correction that has all done
 * rows of the job. Any other input is the next list of a recurring command, which a failed row or a crash must not
 * block.
 */
function mustNotRepeat(job: Compared<PreviousJob>, all: readonly Compared<PreviousJob>[]): boolean {
  if (job.isAtLeastOnce || !isUnfinished(job) || sharedRows(job) === 0) return false;
  // A spot check has taken a read-only job over, so even the job's own input cannot continue it.
  if (!job.isReadOnly && !mayBeCorrected(job)) return false;
  return hasAllDoneRows(job) && !isOvertaken(job, all);
}

/** Whether the input may lack a failed or uncertain row of the job. */
function mayBeCorrected({ state, comparison, failed, uncertain }: Compared<PreviousJob>): boolean {
  // Rows in progress count as begun too, and would hide a missing one.
  return failed + uncertain > (state === 'running' ? 0 : comparison.begun);
}

/** Whether a later job has run to its end, and has repeated most of the rows that this one has done. */
function isOvertaken(job: Compared<PreviousJob>, all: readonly Compared<PreviousJob>[]): boolean {
  const ended = all.filter(({ createdAt, state }) => createdAt > job.createdAt && state !== 'paused');
  return ended.some((later) => later.comparison.done > 0 && doneOnlyBy(job, later) < sharedRows(job) / 2);
}

/**
 * Whether the input is a spot check on a few rows, which would gain nothing by ending an unfinished at-most-once job.
 */
function isSpotCheckOf(job: Compared<PreviousJob>): boolean {
  return !job.isAtLeastOnce && isUnfinished(job) && sharedRows(job) === 0 && job.comparison.rows <= job.done;
}

/** Plans a run that reuses no rows. The reason names the job that the user may have expected to continue. */
function planAllRows<Job extends PreviousJob>(facts: Facts<Job>, jobs: readonly Compared<Job>[]): Decision<Job> {
  const repeated = mostRepeated(undefined, jobs);
  if (facts.amend && !facts.hasDatabase) {
    const isAtStake = repeated !== undefined && (!repeated.job.isOver || repeated.job.hasEffects);
    if (isAtStake && !facts.canReuse) return { action: 'refuse', reason: { kind: 'not-reusable', job: repeated.job } };
    // The user believes that rows are done, and may be in the wrong folder. A script's next list has earlier ones.
    if (isAtStake || facts.otherRows.length === 0) return { action: 'refuse', reason: { kind: 'nothing-to-amend' } };
  }
  const [similar] = facts.otherFields;
  if (similar !== undefined) {
    const whole = isUnfinished(similar) ? undefined : { job: similar, rows: similar.done };
    return { action: 'start-over', reason: firstChangeOf(similar), repeated: repeated ?? whole };
  }
  const job = repeated?.job ?? facts.otherRows.find(({ isLatest }) => isLatest);
  if (job === undefined) return { action: 'start-over', reason: { kind: 'first-run' } };
  return { action: 'start-over', reason: conflictOf(facts, job)?.reason ?? { kind: 'other-rows', job }, repeated };
}

/** Returns the decision for the first change that invalidates the job's done rows, or null if none does. */
export function conflictOf<Job extends PreviousJob>(
  facts: Facts<Job>,
  job: Job,
): { readonly action: 'refuse' | 'start-over'; readonly reason: Changed<Job> } | null {
  for (const change of job.changes) {
    const action = facts.isNamed ? effectUnderName(facts, job, change) : effectOf(facts, job, change);
    if (action !== 'keep') return { action, reason: { kind: 'changed', job, change } };
  }
  return null;
}

type Effect = 'keep' | 'refuse' | 'start-over';

/** Whether new code comes with other tables. `amend` cannot accept that, since the job would get only the code. */
export function changesCodeAndTables({ changes }: PreviousJob): boolean {
  return changes.some(({ kind }) => kind === 'code') && changes.some(({ kind }) => kind === 'tables');
}

function effectUnderName(facts: Facts, job: PreviousJob, { kind }: Change): Effect {
  if (kind === 'refused-token' || (kind === 'planned-input' && !isUnfinished(job))) return 'keep';
  if (facts.amend && changesCodeAndTables(job)) return 'refuse';
  if (facts.amend && kind !== 'delivery' && kind !== 'fixed-fields') return 'keep';
  return isUnbegun(job) ? 'start-over' : 'refuse';
}

function effectOf(facts: Facts, job: PreviousJob, { kind }: Change): Effect {
  if (kind === 'delivery') return (job === facts.own ? hasWorkLeft(job) : isUnfinished(job)) ? 'refuse' : 'keep';
  if (kind === 'fixed-fields') return 'refuse';
  if (facts.amend && changesCodeAndTables(job)) return 'refuse';
  if (facts.amend) return 'keep';
  switch (kind) {
    case 'refused-token':
      return 'keep';
    case 'fields':
    case 'token':
      return job.hasEffects ? 'refuse' : 'start-over';
    // A job has its code and its Master's data from its start, so only a new job can have others.
    case 'code':
    case 'tables':
    case 'planned-input':
      return mayRestart(facts, job) ? 'start-over' : 'refuse';
    // The remaining rows read these again, so they matter only to the rows that are done.
    case 'opened-files':
    case 'script':
    case 'argument-files':
    case 'row-files':
    case 'shell-function':
    case 'variables':
    case 'lost-files':
      if (job.done === 0) return 'keep';
      return mayRestart(facts, job) ? 'start-over' : 'refuse';
    case 'file-digests':
      if (!facts.reuse) return 'keep';
      return job.hasEffects || (isUnfinished(job) && job.done > 0) ? 'refuse' : 'start-over';
    case 'mixed-versions':
      return !isUnfinished(job) && !job.hasEffects && !facts.hasFixedId && facts.reuse ? 'start-over' : 'keep';
    // Giving up a job that was set aside would repeat all its rows, and the user has interrupted just that.
    case 'newer-answers':
      if (!job.isAside && !job.hasEffects) return 'start-over';
      return rerunRowsOf(job) === undefined ? 'refuse' : 'keep';
    case 'shell':
    case 'objects':
      return 'refuse';
    default:
      return unreachable(kind);
  }
}

/** Whether a change runs all rows without asking. That must neither repeat a known effect nor discard unfinished work. */
export function mayRestart(facts: Pick<Facts, 'hasFixedId'>, job: PreviousJob): boolean {
  if (facts.hasFixedId || !job.isAtLeastOnce) return false;
  if (job.done === 0) return job.state !== 'running';
  return !job.hasEffects && (job.state === 'done' || job.state === 'cancelled');
}

/** Refuses rows that match only loosely: only the user knows whether `007` and `7` are the same customer. */
function respelling<Job extends PreviousJob>({ amend }: Facts, job: Job): Decision<Job> | null {
  return job.comparison?.isLoose && !amend ? { action: 'refuse', reason: { kind: 'respelled', job } } : null;
}

/**
 * Whether a comparison with the job can change the decision, or the count of repeated rows that `polaris run` reports.
 */
function mayMatter(facts: Facts, job: PreviousJob): boolean {
  if (job.isBusy) return job.hasEffects;
  if (isUnfinished(job) || isWanted(facts, job)) return true;
  // Any job may have overtaken one that is set aside.
  if (facts.otherRows.some(({ isAside }) => isAside)) return true;
  // The rows of a run that is over run anew unasked, unless they have effects.
  const isKept = !job.isOver && conflictOf(facts, job) === null;
  return job.done > 0 && (job.hasEffects || facts.reuse || isKept);
}

/** Returns the job that has done most of the rows, if the command asks for them. */
function bestSource<Job extends Compared<PreviousJob>>(facts: Facts, jobs: readonly Job[]): Job | undefined {
  if (!wantsRows(facts) && !(facts.amend && facts.canReuse)) return undefined;
  // An unfinished job gives up the rows that it has left, so the input must be a later version of its list.
  const isSameList = (job: Job): boolean => !isUnfinished(job) || job.comparison.done >= job.done / 2;
  const offered = jobs.filter((job) => wantsRows(facts) || !job.isOver || job.hasEffects);
  const usable = offered.filter(
    (job) => isWanted(facts, job) || job.comparison.isRepair || (sharesRows(job) && (job.isLatest || isSameList(job))),
  );
  // A row that went back to an older value has changed, so a later job over mostly the same list comes first.
  const supersedes = (later: Job, job: Job): boolean =>
    later.createdAt > job.createdAt && later.comparison.done > 0 && doneOnlyBy(job, later) <= job.comparison.done / 2;
  return usable.filter((job) => job.isAside || !usable.some((later) => supersedes(later, job))).toSorted(byMostDone)[0];
}

/** Finds the job with the most rows that would run again, given that only one job can be reused. */
function mostRepeated<Job extends Compared<PreviousJob>>(
  reused: Job | undefined,
  jobs: readonly Job[],
): Repetition<Job> | undefined {
  const rowsOf = (job: Job): number => {
    if (reused === undefined) return sharedRows(job);
    // The uncertain rows of a later job would run again, unless the reused job has done them or has passed them on.
    const { begun, begunRanges = [] } = job.comparison;
    const left = begun - sharedPoints(begunRanges, reused.comparison.doneRanges ?? []);
    const uncertain = Math.max(0, uncertainRows(job) - (reused.isHandedOver ? uncertainRows(reused) : 0));
    const rerun = sharedPoints(job.comparison.doneRanges ?? [], rerunRowsOf(reused) ?? []);
    return doneOnlyBy(job, reused) + rerun + (job.createdAt > reused.createdAt ? Math.min(uncertain, left) : 0);
  };
  return jobs
    .filter((job) => job !== reused)
    .map((job) => ({ job, rows: rowsOf(job) }))
    .filter(({ rows }) => rows > 0)
    .toSorted((one, other) => other.rows - one.rows)[0];
}

/** Returns the done rows of a reused job that run again, if any. Rows with effects never do. */
export function rerunRowsOf({ changes, hasEffects }: PreviousJob): Change['rerunAt'] {
  return hasEffects ? undefined : changes.find(({ kind }) => kind === 'newer-answers')?.rerunAt;
}

/** Whether the command asks for the rows of this job, whatever a comparison says. */
export function isWanted(facts: Facts, job: PreviousJob): boolean {
  return job.isLatest === true && wantsRows(facts);
}

/** Returns true if the job did some of the command's rows. With effects, begun rows count: they may have been sent. */
export function sharesRows({ comparison, hasEffects }: Compared<PreviousJob>): boolean {
  return comparison.done > 0 || (comparison.begun > 0 && hasEffects);
}

function isUnfinished({ state, uncertain, isHandedOver }: PreviousJob): boolean {
  return state === 'cancelled' ? isHandedOver : state !== 'done' || uncertain > 0;
}

/** Uncertain rows do not count as work left: they may have taken effect, so no command reruns them automatically. */
function hasWorkLeft({ state, failed }: PreviousJob): boolean {
  return state === 'running' || state === 'paused' || (failed > 0 && state !== 'cancelled');
}

/** The rows of the command on which the job may have had an effect. */
function touchedRows({ comparison, done, uncertain }: PreviousJob): number {
  return (comparison?.done ?? done) + uncertain;
}

function isCompared<Job extends PreviousJob>(job: Job): job is Compared<Job> {
  return job.comparison != null;
}

function hasAllDoneRows({ comparison, done }: Compared<PreviousJob>): boolean {
  return comparison.done >= done;
}

/** Counts the rows of the command that the job has done or left uncertain. */
function sharedRows(job: Compared<PreviousJob>): number {
  return job.comparison.done + uncertainRows(job);
}

function uncertainRows({ comparison, uncertain }: Compared<PreviousJob>): number {
  return Math.min(uncertain, comparison.begun);
}

function firstChangeOf<Job extends PreviousJob>(job: Job): Changed<Job> {
  return { kind: 'changed', job, change: job.changes[0] ?? { kind: 'fields' } };
}

function byMostDone(one: Compared<PreviousJob>, other: Compared<PreviousJob>): number {
  return other.comparison.done - one.comparison.done;
}

/**
 * Counts the rows that only the first job has done. This is a lower bound if either job has too many ranges to list.
 */
function doneOnlyBy({ comparison: one }: Compared<PreviousJob>, { comparison: other }: Compared<PreviousJob>): number {
  if (one.doneRanges === undefined || other.doneRanges === undefined) return Math.max(0, one.done - other.done);
  return one.done - sharedPoints(one.doneRanges, other.doneRanges);
}
