/**
 * One mutant for each rule of the planner, in the order of the rules. Its table of cases must catch each.
 */
import { type Mutant, test } from './mutant.ts';

const FILE = 'src/rerun/planner.ts';
const TABLE = test('test/client/rerun/planner.test.ts', 'the planner decides each case as the table says');
const FIRST_ROW = 100;

const REPEATS = 'Rows that are done run again.';
const STALE = 'The result has answers that the command would not give.';
const BLOCKS = 'A command that is right does not run its rows.';
const MISLEADS = 'The user is given a wrong reason, or none.';
const DISTURBS = 'The job of another caller is stopped or replaced.';
const SLOW = 'Both inputs are read without need.';

/** Without a replacement, the condition never holds. */
type Rule = readonly [name: string, why: string, find: string, replace?: string];

// biome-ignore format: one rule per line
const RULES: readonly Rule[] = [
  ['again is ignored', STALE, 'if (facts.again) return', 'if (false) return'],
  ['again replaces a job that another caller waits for', DISTURBS, "own?.state === 'running' && own.hasEffects"],
  ['a name is ignored', REPEATS, 'if (facts.isNamed) return', 'if (false) return'],
  ['a job that was cleaned up counts as none', REPEATS, 'facts.isLatestRemoved'],
  ['reuse takes an older job with the same rows', STALE, 'own !== null && !isSuperseded', 'own !== null'],
  ['a job that was handed over is not followed', REPEATS, 'own?.isHandedOver === true'],

  ['a deleted job of a name is reused', MISLEADS, "'first-run' } };\n  if (job.state === 'deleted')", "'first-run' } };\n  if (false)"],
  ['a change under a name is not checked', STALE, 'if (conflict !== null) return conflict;\n  // A new job', '// A new job'],
  ['an accepted change is not recorded', BLOCKS, 'job.changes.length > 0'],
  ['a cancelled job of a name stays incomplete', BLOCKS, "> 0 || job.state === 'cancelled'", '> 0'],
  ['a name never continues its job', SLOW, 'job === facts.own && !needsNewJob'],
  ['a name takes over a running job', DISTURBS, "if (job.state === 'running') return", 'if (false) return'],
  ['a name reuses no rows of another input', BLOCKS, 'if (facts.canReuse) return', 'if (false) return'],
  ['a name without done points keeps its range', BLOCKS, 'if (isUnbegun(job)) return', 'if (false) return'],
  ['a name looks for no repair', BLOCKS, 'if (job.comparison === undefined) return', 'if (false) return'],
  ['a name refuses a repair', BLOCKS, 'job.comparison?.isRepair'],
  ['a failed spot check forgets the other rows of its name', REPEATS, 'absentRows === 0', 'true'],

  ['a deleted job is printed', MISLEADS, "  }\n  if (job.state === 'deleted')", '  }\n  if (false)'],
  ['amend does not revive a cancelled job', BLOCKS, '(facts.amend || facts.reuse)', 'facts.reuse'],
  ['reuse drops the rows of a cancelled map', REPEATS, '(facts.amend || facts.reuse)', 'facts.amend'],
  ['a run that is over prints its old answers', STALE, 'job.isOver && !keepsAnswers(facts)'],
  ['a change is not checked for the same rows', STALE, "if (conflict !== null) return conflict;\n  if (job.state === 'cancelled')", "if (job.state === 'cancelled')"],
  ['failed rows are not retried', BLOCKS, "failed > 0 && state !== 'cancelled'"],

  ['a job with other fields is never continued', BLOCKS, 'conflictOf(facts, nearest) === null'],
  ['amend passes over fields that cannot change', MISLEADS, 'facts.amend ? nearest', 'false ? nearest'],
  ['a job starts beside an unfinished one with effects', REPEATS, 'unfinished.find((job) => job.hasEffects)', 'undefined'],

  ['a job starts beside a process with effects', REPEATS, 'concurrent.hasEffects'],
  ['reuse compares the rows twice', SLOW, 'jobs.length === 1'],
  ['no comparison is asked for', REPEATS, "{ action: 'compare', jobs: uncompared }", 'planAllRows(facts, [])'],
  ['a map starts beside a running job with effects', REPEATS, 'running !== undefined'],
  ['a repair is not recognised', REPEATS, 'repaired ?? bestSource', 'bestSource'],
  ['the effects of a second job are ignored', REPEATS, 'effects !== undefined && !facts.amend'],
  ['a first reuse speaks of previous jobs', MISLEADS, 'job === undefined && facts.otherRows.length === 0'],
  ['amend starts a job in the wrong folder', REPEATS, 'facts.amend && !facts.hasDatabase'],
  ['amend does not ask the database', BLOCKS, '!facts.hasDatabase', 'true'],
  ['amend finds nothing if rows cannot move', MISLEADS, 'isAtStake && !facts.canReuse'],
  ['a job with other fields is left in silence', MISLEADS, 'similar !== undefined'],
  ['repeated rows are not counted', MISLEADS, 'mostRepeated(undefined, jobs)', 'undefined'],

  ['a name asks about a token that was refused', BLOCKS, "kind === 'refused-token'"],
  ['amend is ignored under a name', BLOCKS, "facts.amend && kind !== 'delivery'"],
  ['amend changes the delivery of a name', REPEATS, "kind !== 'delivery'", 'true'],
  ['changed code starts a name over', REPEATS, "isUnbegun(job) ? 'start-over' : 'refuse'", "'start-over'"],
  ['another delivery is accepted', REPEATS, 'job === facts.own ? hasWorkLeft(job) : isUnfinished(job)'],
  ['amend changes the columns of a result', STALE, "if (kind === 'fixed-fields') return 'refuse'", "if (kind === 'fixed-fields') return 'keep'"],
  ['amend accepts no change', REPEATS, "if (facts.amend) return 'keep';", ''],
  ['a token that was refused cannot be replaced', BLOCKS, "case 'refused-token':\n      return 'keep'", "case 'refused-token':\n      return 'refuse'"],
  ['another token repeats effects', REPEATS, "return job.hasEffects ? 'refuse' : 'start-over'", "return 'start-over'"],
  ['a script that has done no row cannot be repaired', BLOCKS, "if (job.done === 0) return 'keep';", ''],
  ['a run that is over repeats its effects', REPEATS, 'return job.hasEffects\n', 'return false\n'],
  ['an edited script is ignored', STALE, "if (job.done === 0) return 'keep';", "return 'keep';"],
  ['reuse keeps rows of two versions', STALE, '!facts.hasFixedId && facts.reuse'],
  ['rows in doubt count as done', STALE, "case 'objects':\n      return 'refuse'", "case 'objects':\n      return 'keep'"],

  ['a command with an id gets a second job', REPEATS, 'facts.hasFixedId || !job.isAtLeastOnce', '!job.isAtLeastOnce'],
  ['catch-up is refused after a finished round', BLOCKS, 'facts.goesOn === true'],
  ['changed code repeats an at-most-once job', REPEATS, 'facts.hasFixedId || !job.isAtLeastOnce', 'facts.hasFixedId'],
  ['changed code refuses a finished job', BLOCKS, "(job.state === 'done' || job.state === 'cancelled')"],
  ['changed code drops an unfinished job', REPEATS, "(job.state === 'done' || job.state === 'cancelled')", 'true'],
  ['respelled rows count as equal', STALE, 'job.comparison?.isLoose && !amend'],
  ['a map compares each list with the one before', SLOW, '(job.hasEffects || facts.reuse || isKept)', 'true'],
  ['amend keeps rows only after a repair', BLOCKS, 'facts.amend && facts.canReuse'],
  ['reuse takes over the job of another list', DISTURBS, 'job.comparison.done >= job.done / 2', 'true'],
  ['reuse prefers an older version of a list', STALE, 'later.createdAt > job.createdAt'],

  ['a longer list repeats an unfinished at-most-once job', REPEATS, 'guarded !== undefined'],
  ['a failed row blocks the next list', BLOCKS, 'return hasAllDoneRows(job) && ', 'return '],
  ['a job that is set aside is never found', REPEATS, 'isResumed(facts, job, all)'],
  ['a job that is set aside is replayed unasked', STALE, 'isAsked && ', ''],
  ['a job counts although again has repeated it', BLOCKS, 'doneOnlyBy(job, later) < sharedRows(job) / 2'],
  ['a spot check ends an at-most-once job', REPEATS, 'if (isSpotCheckOf(job))', 'if (false)'],
  ['an interrupted job hides the one before it', REPEATS, 'job.isAside || !usable', '!usable'],
  ['uncertain rows count as not sent', REPEATS, 'Math.min(uncertain, comparison.begun)', '0'],
  ['a job goes on without regard to a spot check', MISLEADS, 'continued === undefined', 'true'],
  ['a row that always fails blocks a growing list', BLOCKS, '!mayBeCorrected(job)'],
  ['reuse goes back to older answers', STALE, "rerunRowsOf(job) === undefined ? 'refuse' : 'keep'", "'keep'"],
  ['a name continues over a replaced dataset', STALE, "kind === 'planned-input' && !isUnfinished(job)", "kind === 'planned-input'"],
];

export const RERUNS: readonly Mutant[] = RULES.map(([name, why, find, replace = 'false'], at) => ({
  row: FIRST_ROW + at,
  name,
  why,
  edits: [{ file: FILE, find, replace }],
  catchers: [TABLE],
}));
