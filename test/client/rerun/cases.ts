/**
 * What a second command does: the table of the planner, in the order of its rules.
 *
 * An outcome is the action, the reason, the id of the job that the reason names unless that is `a`, and the rows that
 * are repeated.
 */
import type { ChangeKind, Comparison, Decision, Facts, PreviousJob } from '../../../src/rerun/facts.ts';

type Part = Partial<PreviousJob>;
type Row = readonly [title: string, facts: Partial<Facts>, outcome: string];

/** A job of six rows, of which one has failed. */
function job(...parts: Part[]): PreviousJob {
  const progress = { state: 'failed', done: 5, failed: 1, uncertain: 0 };
  const traits = { isAtLeastOnce: true, hasEffects: false, isHandedOver: false, isOver: false, changes: [] };
  return Object.assign({ id: 'a', createdAt: '2026-01-01' }, progress, traits, ...parts);
}

/** All rows are done, but the command has not delivered the result. */
const unread: Part = { state: 'done', done: 6, failed: 0 };
const finished: Part = { ...unread, isOver: true };
const paused: Part = { state: 'paused', failed: 0 };
const running: Part = { state: 'running', failed: 0 };
const busy: Part = { ...running, isBusy: true };
const cancelled: Part = { state: 'cancelled' };
const allFailed: Part = { done: 0, failed: 6 };
const atMostOnce: Part = { isAtLeastOnce: false, hasEffects: true };
const posts: Part = { hasEffects: true };
const later: Part = { id: 'b', createdAt: '2026-01-02' };
const changed = (...kinds: ChangeKind[]): Part => ({ changes: kinds.map((kind) => ({ kind })) });
const shares = (start: number, end: number, more: Partial<Comparison> = {}): Part => ({
  comparison: { rows: 9, done: end - start, doneRanges: [[start, end]], begun: 0, isRepair: false, ...more },
});
const code = changed('code');
const newer = changed('newer-answers');
const newerAt: Part = { changes: [{ kind: 'newer-answers', rerunAt: [[0, 4]] }] };
const repaired = shares(0, 5, { isRepair: true });
const respelled = shares(0, 5, { isRepair: true, isLoose: true });

const own = (...parts: Part[]) => ({ own: job(...parts) });
const similar = (...parts: Part[]) => ({ otherFields: [job(...parts)] });
const latest = (...parts: Part[]) => ({ otherRows: [job({ isLatest: true }, ...parts)] });
const files = (...jobs: Part[][]) => ({ otherRows: jobs.map((parts) => job(...parts)) });
/** Job `a` is set aside behind the latest one, by default a finished spot check on a row that the command lacks. */
const aside = (parts: Part[], ...ofLatest: Part[]) =>
  files([later, finished, { isLatest: true }, shares(0, 0), ...ofLatest], [{ isAside: true }, ...parts]);
const [again, amend, reuse, isNamed] = [true, true, true, true];

// biome-ignore format: one case per line
const TABLE: readonly Row[] = [
  ['a first command', {}, 'start-over first-run'],
  ['again', { again, ...own(finished) }, 'start-over again'],
  ['again, a running job', { again, ...own(running) }, 'start-over again'],
  ['again, a running job with effects', { again, ...own(running, posts) }, 'refuse running'],
  ['again, a paused job with effects', { again, ...own(paused, posts) }, 'start-over again'],
  ['again, a running job with other code', { again, ...own(running, code) }, 'start-over again'],

  ['a new name', { isNamed, amend }, 'start-over first-run'],
  ['a name, again', { isNamed, again, ...own(paused) }, 'start-over again'],
  ['a name, finished', { isNamed, ...own(finished) }, 'print same-rows'],
  ['a name, a failed row', { isNamed, ...own() }, 'continue same-rows'],
  ['a name, cancelled', { isNamed, ...own(cancelled) }, 'reuse named'],
  ['a name, changed code', { isNamed, ...own(finished, code) }, 'refuse changed'],
  ['a name, changed code, amend', { isNamed, amend, ...own(code) }, 'reuse named'],
  ['a name, finished, changed code, amend', { isNamed, amend, ...own(finished, code) }, 'reuse named'],
  ['a name, running, changed code, amend', { isNamed, amend, ...own(running, code) }, 'refuse running'],
  ['a name, a range, changed code, amend', { isNamed, amend, canReuse: false, ...own(code) }, 'continue same-rows'],
  ['a name, changed code, no row done', { isNamed, ...own(allFailed, code) }, 'start-over changed'],
  ['a name, changed code, no row done by the last job', { isNamed, ...own(allFailed, code, { absentRows: 5 }) }, 'refuse changed'],
  ['a name, a replaced planned dataset', { isNamed, canReuse: false, ...own(finished, changed('planned-input')) }, 'print same-rows'],
  ['a name, unfinished, a replaced planned dataset', { isNamed, canReuse: false, ...own(changed('planned-input')) }, 'refuse changed'],
  ['a name, an edited script', { isNamed, ...own(changed('script')) }, 'refuse changed'],
  ['a name, a token for one that was refused', { isNamed, ...own(changed('refused-token')) }, 'reuse named'],
  ['a name, another delivery, amend', { isNamed, amend, ...own(changed('delivery')) }, 'refuse changed'],
  ['a name, other rows', { isNamed, ...latest(finished) }, 'reuse named'],
  ['a name, other rows, a deleted job', { isNamed, ...latest({ state: 'deleted' }) }, 'refuse deleted'],
  ['a name, other rows, a running job', { isNamed, ...latest(running) }, 'refuse running'],
  ['a name, other rows, changed code', { isNamed, ...latest(finished, code) }, 'refuse changed'],
  ['a name, other rows, changed code, amend', { isNamed, amend, ...latest(finished, code) }, 'reuse named'],
  ['a name, other rows, effects', { isNamed, ...latest(atMostOnce) }, 'reuse named'],
  ['a name, rows that cannot move', { isNamed, canReuse: false, ...latest() }, 'compare a'],
  ['a name, rows that cannot move, a repair', { isNamed, canReuse: false, ...latest(repaired) }, 'reuse repair'],
  ['a name, another range', { isNamed, canReuse: false, ...latest(finished, { comparison: null }) }, 'refuse not-reusable'],
  ['a name, another range, no point done', { isNamed, canReuse: false, ...latest(allFailed) }, 'start-over other-rows'],

  ['reuse, the last job was cleaned up', { reuse, isLatestRemoved: true }, 'refuse removed'],
  ['reuse, the rows of an older job', { reuse, ...own(finished), ...latest(later, finished) }, 'reuse requested b'],
  ['the rows before a repair', { ...own(cancelled, { isHandedOver: true }), ...latest(later, unread) }, 'reuse requested b'],
  ['the rows before a repair that is over', { ...own(cancelled, { isHandedOver: true }), ...latest(later, finished) }, 'start-over other-rows b'],

  ['over', own(finished), 'start-over over'],
  ['over, amend', { amend, ...own(finished) }, 'start-over over'],
  ['over, effects', own(finished, posts), 'refuse over'],
  ['over, evicted', own(finished, { state: 'deleted' }), 'start-over over'],
  ['over, reuse', { reuse, ...own(finished) }, 'print same-rows'],
  ['over, an id', { hasFixedId: true, ...own(finished, posts) }, 'print same-rows'],
  ['over, catch-up', { goesOn: true, ...own(finished, posts) }, 'print same-rows'],
  ['a result that was not delivered', own(unread, posts), 'print same-rows'],
  ['a failed row', own(), 'continue same-rows'],
  ['stopped', own(paused), 'continue same-rows'],
  ['only an uncertain row is left', own(unread, atMostOnce, { done: 5, uncertain: 1 }), 'print same-rows'],
  ['deleted', own({ state: 'deleted' }), 'refuse deleted'],
  ['cancelled', own(cancelled), 'refuse cancelled'],
  ['cancelled, changed code', own(cancelled, code), 'start-over changed'],
  ['cancelled, reuse', { reuse, ...own(cancelled) }, 'reuse requested'],
  ['cancelled, amend', { amend, ...own(cancelled) }, 'reuse requested'],

  ['another delivery, amend', { amend, ...own(changed('delivery')) }, 'refuse changed'],
  ['another delivery, not delivered', own(unread, changed('delivery')), 'print same-rows'],
  ['changed code', own(code), 'refuse changed'],
  ['changed code, amend', { amend, ...own(code) }, 'continue same-rows'],
  ['changed code, not delivered', own(unread, code), 'start-over changed'],
  ['changed code, not delivered, amend', { amend, ...own(unread, code) }, 'print same-rows'],
  ['changed code, finished, an id', { hasFixedId: true, ...own(finished, code) }, 'refuse changed'],
  ['changed code, no row done', own(allFailed, code), 'start-over changed'],
  ['changed code, no row done yet', own(running, { done: 0 }, code), 'refuse changed'],
  ['changed code, at-most-once', own(atMostOnce, code), 'refuse changed'],
  ['changed code, at-most-once, no row done', own(allFailed, atMostOnce, code), 'refuse changed'],
  ['changed code, at-most-once, finished', own(finished, atMostOnce, code), 'refuse over'],
  ['changed code, at-most-once, finished, reuse', { reuse, ...own(finished, atMostOnce, code) }, 'refuse changed'],
  ['the code before an amend, at-most-once', { ...own(atMostOnce, { isHandedOver: true }), ...latest(later, finished, atMostOnce, code, shares(0, 6)) }, 'refuse changed b'],
  ['a changed model', own(changed('opened-files')), 'refuse changed'],
  ['an edited script', own(changed('script')), 'refuse changed'],
  ['an edited script, no row done', own(allFailed, changed('script')), 'continue same-rows'],
  ['an edited script, amend', { amend, ...own(changed('script')) }, 'continue same-rows'],
  ['an edited file of a done row', own(changed('row-files')), 'refuse changed'],
  ['another variable', own(changed('variables')), 'refuse changed'],
  ['a lost output', own(changed('lost-files')), 'refuse changed'],
  ['an edited script, reuse', { reuse, ...own(changed('script')) }, 'refuse changed'],
  ['an edited script, finished, reuse', { reuse, ...own(finished, changed('script')) }, 'start-over changed'],
  ['an edited shell function', own(changed('shell-function')), 'refuse changed'],
  ['a replaced planned dataset', own(changed('planned-input')), 'refuse changed'],
  ['a replaced planned dataset, not delivered', own(unread, changed('planned-input')), 'start-over changed'],
  ['a replaced planned dataset, not delivered, effects', own(unread, posts, changed('planned-input')), 'refuse changed'],
  ['a script that dash has misread', own(unread, changed('shell')), 'refuse changed'],
  ['objects that may have changed', own(paused, changed('objects')), 'refuse changed'],

  ['other fields', similar(changed('fields')), 'start-over changed'],
  ['other fields, effects', similar(posts, changed('fields')), 'refuse changed'],
  ['other fields, amend', { amend, ...similar(posts, changed('fields')) }, 'continue same-rows'],
  ['other columns of the result, amend', { amend, ...similar(changed('fixed-fields')) }, 'refuse changed'],
  ['a map with another delivery', similar(changed('delivery')), 'start-over changed'],
  ['a map with another delivery, amend', { amend, ...similar(changed('delivery')) }, 'refuse changed'],
  ['a map with another delivery than at-most-once', similar(atMostOnce, changed('delivery')), 'refuse changed'],
  ['another token, effects', similar(posts, changed('token')), 'refuse changed'],
  ['another token, finished', similar(finished, posts, changed('token')), 'start-over changed, repeats 6'],
  ['a token for one that was refused', similar(posts, changed('refused-token')), 'continue same-rows'],

  ['other rows beside another process', { concurrent: { hasEffects: false } }, 'start-over concurrent'],
  ['other rows beside another process, effects', { concurrent: { hasEffects: true } }, 'refuse concurrent'],
  ['other rows, reuse', { reuse, ...latest(finished) }, 'reuse requested'],
  ['other rows, reuse, changed code', { reuse, ...latest(finished, code) }, 'start-over changed'],
  ['other rows, reuse, changed code, effects', { reuse, ...latest(finished, atMostOnce, code, shares(0, 5)) }, 'refuse changed'],
  ['other rows, reuse, changed code, effects, amend', { reuse, amend, ...latest(finished, atMostOnce, code, shares(0, 5)) }, 'reuse requested'],
  ['other rows, reuse, two versions', { reuse, ...latest(finished, changed('mixed-versions')) }, 'start-over changed'],
  ['other rows, reuse, another token', { reuse, ...latest(finished, posts, shares(0, 5), changed('token')) }, 'refuse changed'],
  ['other rows, unfinished', latest(), 'compare a'],
  ['other rows, finished', latest(finished), 'start-over other-rows'],
  ['other rows, finished, effects', latest(finished, posts), 'compare a'],
  ['other rows that cannot be compared', latest({ comparison: null }), 'start-over other-rows'],
  ['a repair of a running job', latest(running, repaired), 'reuse repair'],
  ['a repair of a job that another caller waits for', latest(busy, repaired), 'start-over other-rows'],
  ['a repair of a job that another caller waits for, effects', latest(busy, atMostOnce, repaired), 'refuse running'],
  ['a repair', latest(repaired), 'reuse repair'],
  ['a repair, changed code', latest(repaired, code), 'refuse changed'],
  ['a repair, changed code, amend', { amend, ...latest(repaired, code) }, 'reuse repair'],
  ['a repair in a spreadsheet', latest(posts, respelled), 'refuse respelled'],
  ['a repair in a spreadsheet, amend', { amend, ...latest(posts, respelled) }, 'reuse repair'],
  ['a repair of a row that another file has sent', files([posts, repaired], [later, finished, posts, shares(5, 6)]), 'refuse repeats-effects b'],
  ['a repair of a row that another file has sent, amend', { amend, ...files([posts, repaired], [later, finished, posts, shares(5, 6)]) }, 'reuse repair, repeats 1'],
  ['more than a repair', latest(shares(0, 4)), 'start-over other-rows, repeats 4'],
  ['more than a repair, amend', { amend, ...latest(shares(0, 4)) }, 'reuse requested'],
  ['more than a repair, amend, rows that know their place', { amend, canReuse: false, ...latest(shares(0, 4)) }, 'refuse not-reusable'],
  ['other rows, finished, amend', { amend, ...latest(finished, shares(0, 4)) }, 'start-over other-rows'],
  ['other rows, finished, effects, amend', { amend, ...latest(finished, posts, shares(0, 4)) }, 'reuse requested'],
  ['a longer list that still has the failed row, at-most-once', latest(atMostOnce, shares(0, 5, { begun: 1 })), 'start-over other-rows, repeats 5'],
  ['a longer list, at-most-once, interrupted', latest(atMostOnce, paused, shares(0, 5)), 'start-over other-rows, repeats 5'],
  ['a longer list, at-most-once, running with a failed row', latest(atMostOnce, { state: 'running' }, shares(0, 5, { begun: 1 })), 'refuse unfinished'],
  ['a longer list, at-most-once', latest(atMostOnce, shares(0, 5)), 'refuse unfinished'],
  ['a longer list, at-most-once, reuse', { reuse, ...latest(atMostOnce, shares(0, 5)) }, 'reuse requested'],
  ['a longer list, only an uncertain row', latest(atMostOnce, { done: 0, uncertain: 1 }, shares(0, 0, { begun: 1 })), 'refuse unfinished'],
  ['a longer list, at-most-once, cancelled', latest(atMostOnce, cancelled, shares(0, 5)), 'start-over other-rows, repeats 5'],
  ['the next list, at-most-once', latest(atMostOnce, shares(0, 3)), 'start-over other-rows, repeats 3'],
  ['the next list, at-most-once, interrupted', latest(atMostOnce, paused, shares(0, 3)), 'start-over other-rows, repeats 3'],
  ['a spot check', latest(shares(0, 0, { rows: 1 })), 'start-over other-rows'],
  ['a spot check, at-most-once, amend', { amend, ...latest(atMostOnce, shares(0, 0, { rows: 1, begun: 1 })) }, 'start-over other-rows'],
  ['a repair after a spot check', aside([repaired]), 'start-over other-rows, repeats 5'],
  ['a repair after a spot check, amend', { amend, ...aside([repaired, code]) }, 'reuse repair'],
  ['a repair after a spot check, at-most-once', aside([atMostOnce, repaired]), 'reuse repair'],
  ['a repair after a spot check that has sent its row', aside([atMostOnce, repaired], atMostOnce, shares(5, 6)), 'refuse repeats-effects b'],
  ['a longer list after a spot check, at-most-once', aside([atMostOnce, shares(0, 5)]), 'refuse unfinished'],
  ['another list after a spot check, amend', { amend, ...aside([shares(0, 3)]) }, 'refuse nothing-to-amend'],
  ['a longer list after again, at-most-once', aside([atMostOnce, shares(0, 5)], atMostOnce, shares(0, 6)), 'start-over other-rows b, repeats 6'],
  ['the list after a spot check that has taken its job over', { amend, ...aside([atMostOnce, { isReadOnly: true }, shares(0, 5, { begun: 1, isRepair: true })]) }, 'refuse unfinished'],
  ['a finished job behind a spot check', { reuse, ...aside([finished, atMostOnce, { isReadOnly: true }, shares(0, 6)]) }, 'reuse requested b, repeats 6'],
  ['reuse after an interruption', { reuse, ...own(later, paused), ...aside([finished, shares(0, 6)], paused, shares(0, 4)) }, 'reuse requested'],
  ['reuse after an interruption with newer answers', { reuse, ...aside([finished, newerAt, shares(0, 6)], paused, shares(0, 4)) }, 'reuse requested, repeats 4'],
  ['reuse after an interruption with newer answers, effects', { reuse, ...aside([finished, atMostOnce, newerAt, shares(0, 6)], paused, atMostOnce, shares(0, 4)) }, 'refuse changed'],
  ['reuse after an interruption with newer answers at unknown rows', { reuse, ...aside([finished, newer, shares(0, 6)], paused, shares(0, 4)) }, 'refuse changed'],
  ['reuse after an interruption with newer answers, amend', { reuse, amend, ...aside([finished, newer, shares(0, 6)], paused, shares(0, 4)) }, 'reuse requested'],
  ['reuse after a late interruption', { reuse, ...own(later, paused), ...aside([finished, shares(0, 6)], paused, shares(0, 7)) }, 'continue same-rows b'],
  ['reuse after an interruption, changed code', { reuse, ...aside([finished, code, shares(0, 6)], paused, shares(0, 4)) }, 'reuse requested b, repeats 2'],
  ['reuse after an interruption with an uncertain row', { reuse, ...aside([finished, atMostOnce, shares(0, 6)], paused, atMostOnce, { uncertain: 1 }, shares(0, 0, { begun: 1 })) }, 'refuse repeats-effects b'],
  ['reuse after an interruption with an uncertain row that is new', { reuse, ...aside([finished, atMostOnce, shares(0, 6)], paused, atMostOnce, { uncertain: 1 }, shares(0, 0, { begun: 1, begunRanges: [[6, 7]] })) }, 'refuse repeats-effects b'],
  ['reuse after an interruption with an uncertain row that was done', { reuse, ...aside([finished, atMostOnce, shares(0, 6)], paused, atMostOnce, { uncertain: 1 }, shares(0, 0, { begun: 1, begunRanges: [[5, 6]] })) }, 'reuse requested'],
  ['the same rows after a spot check', { ...own(atMostOnce), ...files([shares(0, 5)], [later, finished, shares(5, 6)]) }, 'continue same-rows, repeats 1'],
  ['the same rows after an unfinished spot check', { ...own(atMostOnce), ...files([shares(0, 5)], [later, shares(5, 6)]) }, 'refuse repeats-effects b'],
  ['reuse, two files', { reuse, ...files([later, finished, shares(6, 8)], [finished, shares(0, 6)]) }, 'reuse requested'],
  ['reuse, a shorter file with newer answers', { reuse, ...files([later, finished, shares(0, 2)], [finished, newer, shares(0, 6)]) }, 'reuse requested b'],
  ['reuse, a shorter file with newer answers, effects', { reuse, ...files([later, finished, posts, shares(0, 2)], [finished, posts, newer, shares(0, 6)]) }, 'refuse changed'],
  ['reuse, two versions of a file', { reuse, ...files([finished, shares(0, 6)], [later, finished, shares(0, 5)]) }, 'reuse requested b'],
  ['reuse, an unfinished job of another list', { reuse, ...files([shares(0, 1)]) }, 'start-over no-shared-rows'],
  ['reuse, no job', { reuse }, 'start-over first-run'],
  ['amend, no job', { amend }, 'refuse nothing-to-amend'],
  ['amend, a backfill that only its database may know', { amend, hasDatabase: true }, 'start-over first-run'],
];

export interface Case {
  readonly title: string;
  readonly facts: Facts;
  readonly outcome: string;
}

const FLAGS = { again: false, amend: false, reuse: false, isNamed: false, canReuse: true };
export const CASES: readonly Case[] = TABLE.map(([title, given, outcome]) => ({
  title,
  facts: { ...FLAGS, own: null, otherFields: [], otherRows: [], ...given },
  outcome,
}));

export function outcomeOf(decision: Decision): string {
  if (decision.action === 'compare') return `compare ${decision.jobs.map(({ id }) => id).join(' ')}`;
  const { action, reason } = decision;
  const id = 'job' in reason && reason.job.id !== 'a' ? ` ${reason.job.id}` : '';
  const repeats = 'repeated' in decision && decision.repeated ? `, repeats ${decision.repeated.rows}` : '';
  return `${action} ${reason.kind}${id}${repeats}`;
}
