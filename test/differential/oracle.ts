/**
 * Judges a story by the calls that it really made and the answers that it gave. The rules about answers are in values.ts.
 *
 * A run that has ended well is over, and the same command runs anew, unless it would repeat known effects. An unfinished
 * run continues if nothing that Polaris sees has changed, and is refused otherwise. Each rule is a promise of the
 * manual. Where that allows several outcomes, such as keeping the rows or refusing, so does the oracle.
 */
import {
  afterStart,
  afterStep,
  canReuse,
  describeRows,
  type Entry,
  entryOf,
  has,
  hasAnswered,
  hasKnownEffects,
  hasRows,
  haveSameRows,
  isAtMostOnce,
  isNamed,
  isRefused,
  keepsAnswers,
  type Ledger,
  type Rule,
  rowsOf,
  type Start,
  seesVariable,
  visibleTo,
} from './ledger.ts';
import type { Observation } from './player.ts';
import { type Files, isLoop, type Story } from './story.ts';
import { VALUE_RULES } from './values.ts';

export interface Fault {
  readonly position: number;
  readonly rule: string;
  readonly text: string;
}

/** `polaris runs remove --finished` removes the runs in these states. */
const FINISHED_STATES = ['done', 'cancelled', 'replaced'];

const CALL_RULES: Readonly<Record<string, Rule>> = {
  'an unfinished record is found'(start, ledger) {
    const entry = unfinishedWithRowsOf(start, ledger);
    if (entry === undefined) return null;
    const isRestart = isUnchanged(start, entry) && (entry === ledger.at(-1) || isAtMostOnce(start) || isNamed(start));
    if (!isRestart && !has(start, 'amend')) return null;
    const contested = contestedRows(start, entry, ledger);
    const mayRefuse = (contested.length > 0 && isAtMostOnce(start)) || hasLostSuccessor(entry, ledger);
    if (isRefused(start.seen) && haveSameRows(start, entry) && !mayRefuse) return 'the command was refused';
    return repeatsOf(start, entry.done, contested);
  },

  'an unfinished run is refused after a change'(start, ledger) {
    const last = ledger.at(-1);
    if (last?.state !== 'unfinished' || last.done.length === 0 || has(start, 'amend')) return null;
    if (!haveSameRows(start, last) || hasOtherArguments(start, last) || !hasSeenChange(start, last)) return null;
    return isRefused(start.seen) ? missingWords(start, ['amend', 'again']) : 'the command was not refused';
  },

  'a finished run is kept until its result is delivered'(start, ledger) {
    const last = ledger.at(-1);
    if (last?.state !== 'finished' || last.seen.exit === 0) return null;
    if (!haveSameRows(start, last) || !isUnchanged(start, last)) return null;
    return isRefused(start.seen) ? 'the command was refused' : repeatsOf(start, last.done);
  },

  'a run that is over blocks no command'(start, ledger) {
    const mayRefuse = keepsAnswers(start) || hasKnownEffects(start) || ledger.some(({ seen }) => seen.exit !== 0);
    return isRefused(start.seen) && (has(start, 'again') || !mayRefuse) ? 'the command was refused' : null;
  },

  'finished effects are refused'(start, ledger) {
    const entry = ledger.findLast((one) => haveSameRows(start, one) && !hasOtherArguments(start, one));
    if (entry?.state !== 'finished' || !hasKnownEffects(start)) return null;
    if (keepsAnswers(start) || entry.seen.exit !== 0 || entry !== ledger.at(-1)) return repeatsOf(start, entry.done);
    return isRefused(start.seen) ? missingWords(start, ['again', 'run.?name']) : 'the command was not refused';
  },

  'a name or reuse keeps the answers'(start, ledger) {
    const last = ledger.at(-1);
    if (last?.state !== 'finished' || !(isNamed(start) || has(start, 'reuse')) || !isUnchanged(start, last))
      return null;
    // Rows that `reuse` could take from several jobs have their own rules.
    if (!isNamed(start) && ledger.length > 1) return null;
    return isRefused(start.seen) && haveSameRows(start, last) ? 'the command was refused' : repeatsOf(start, last.done);
  },

  'a notice names a record that stays aside'(start, ledger) {
    const entry = unfinishedWithRowsOf(start, ledger);
    if (entry === undefined || /amend|aside|unfinished/i.test(start.seen.stderr)) return null;
    if (!isLoop(start.frontEnd) && hasOtherArguments(start, entry)) return null;
    return repeatsOf(start, entry.done, contestedRows(start, entry, ledger));
  },

  'a record that is set aside is listed'(start, ledger) {
    const { listed } = start.seen;
    if (listed === undefined || isNamed(start) || listed.some((state) => !FINISHED_STATES.includes(state))) return null;
    const isAside = ({ state, done }: Entry) => state === 'unfinished' && !hasRows(start, done);
    return ledger.some(isAside) ? `polaris runs lists only [${listed.join(', ')}]` : null;
  },

  'unfinished at-most-once work is not repeated'(start, ledger) {
    const entry = unfinishedWithRowsOf(start, ledger) ?? correctedBy(start, ledger);
    return entry !== undefined && isAtMostOnce(start) ? repeatsOf(start, begunRowsOf(entry)) : null;
  },

  'the refusal of a corrected input names reuse and again'(start, ledger) {
    const entry = correctedBy(start, ledger);
    if (entry === undefined || !isAtMostOnce(start) || !isRefused(start.seen) || !isUnchanged(start, entry))
      return null;
    // A repair that has the row of a spot check is refused for that row.
    if (ledger.some(({ command, done }) => command.isSpotCheck && done.some((row) => rowsOf(start).includes(row))))
      return null;
    const ways = canReuse(start) && !has(start, 'reuse') ? ['reuse', 'again'] : ['again'];
    return missingWords(start, ways);
  },

  'reuse sees the job before an interrupted one'(start, ledger) {
    const [before, last] = [ledger.at(-2), ledger.at(-1)];
    if (before?.state !== 'finished' || last?.state !== 'unfinished' || last.seen.exit !== 'killed') return null;
    if (!canReuse(start) || !has(start, 'reuse') || !isUnchanged(start, before)) return null;
    const begun = before.done.filter((row) => last.effects.has(row));
    return repeatsOf(start, begun, contestedRows(start, last, ledger));
  },

  'at-most-once is refused if the latest record was removed'(start, ledger) {
    const last = ledger.at(-1);
    if (last?.state !== 'removed' || !isAtMostOnce(start) || !canReuse(start) || !isUnchanged(start, last)) return null;
    // A cluster remembers only the id of a deleted job, which follows from its rows.
    const isReused = has(start, 'reuse') && start.frontEnd !== 'client';
    return isReused || haveSameRows(start, last) ? repeatsOf(start, last.done) : null;
  },

  'none ran twice'(start, ledger) {
    if (!start.seen.stderr.includes('none ran twice')) return null;
    const twice = [...entryOf(start, ledger).effects].flatMap(([row, count]) => (count > 1 ? [row] : []));
    if (twice.length > 0 || !isAtMostOnce(start)) return describeRows(twice, 'ran twice');
    // With at-most-once, the last line must also admit the rows of a job that the start does not continue.
    const known = ledger.filter(
      ({ state }, at) => state === 'unfinished' || (state !== 'removed' && at === ledger.length - 1),
    );
    return repeatsOf(
      start,
      known.flatMap(({ done }) => done),
    );
  },

  // A build that calls nothing would keep all other rules.
  'no row is left out'(start, _, earlier) {
    const { calls, exit } = start.seen;
    if (earlier.length === 0 && calls.length === 0 && exit !== 'killed') return 'the first command made no call';
    // A repeated backfill does not look for new or edited rows.
    if (exit !== 0 || (start.frontEnd === 'backfill' && earlier.length > 0)) return null;
    const omitted = rowsOf(start).filter((row) => ![...earlier, start].some((one) => hasAnswered(one, row)));
    return describeRows(omitted, 'never succeeded');
  },
};

/** Returns the first fault. Later commands start from a wrong state, so they prove nothing. */
export function findFault({ frontEnd, commands }: Story, observations: readonly Observation[]): Fault | null {
  const starts = observations.map((seen, position) => ({ frontEnd, command: commands[position]!, seen }));
  let ledger: Ledger = [];
  for (const [position, start] of starts.entries()) {
    for (const step of start.command.steps) ledger = afterStep(ledger, step, observations[position - 1]);
    for (const [rule, check] of Object.entries<Rule>({ ...CALL_RULES, ...VALUE_RULES })) {
      const text = check(start, visibleTo(start, ledger), starts.slice(0, position));
      if (text !== null) return { position, rule, text };
    }
    ledger = afterStart(ledger, start);
  }
  return null;
}

/** Whether the start differs in a way that Polaris must see, and that would change the answers. */
function hasSeenChange(start: Start, entry: Entry): boolean {
  const differs = (part: keyof Files) => start.command[part] !== entry.command[part];
  if (start.frontEnd === 'http') return differs('account');
  if (start.frontEnd === 'backfill') return differs('code');
  return differs('code') || differs('data') || differs('account') || (seesVariable(start) && differs('variable'));
}

/** The folder's path, the input's name, the scheduler's id and an unread field are no changes. */
function isUnchanged(start: Start, entry: Entry): boolean {
  const { frontEnd, command } = start;
  const differs = (part: keyof Files) => command[part] !== entry.command[part];
  // An `http` job has no code.
  if (frontEnd === 'http') return !differs('key');
  if (seesVariable(start) && differs('variable')) return false;
  // A worker imports the script of a map, and so reads each variable that its top level names.
  const importsOut = frontEnd === 'map' && command.style.settings === 'variables';
  if (differs('out') && (command.style.sink !== undefined || importsOut || hasOtherCommandLine(start, entry)))
    return false;
  // A renewed key counts if the map is finished, or if a text that may name its account has changed, as rows.json does.
  // An at-most-once job is finished even with uncertain rows, since it runs none of them again.
  const hasEnded = frontEnd === 'map' && isAtMostOnce(entry) && entry.seen.exit !== 'killed';
  if (differs('key') && (entry.state === 'finished' || hasEnded || !haveSameRows(start, entry))) return false;
  return !(['code', 'data', 'comment', 'account'] as const).some(differs);
}

/** Returns the done rows of the entry for which an older job that `reuse` could take has given other answers. */
function contestedRows(start: Start, entry: Entry, ledger: Ledger): readonly string[] {
  if (!has(start, 'reuse') || has(start, 'amend')) return [];
  const hasOtherAnswers = ({ command }: Entry) =>
    (['variable', 'price', 'account'] as const).some((part) => command[part] !== entry.command[part]);
  const older = ledger.slice(0, ledger.indexOf(entry)).filter(hasOtherAnswers);
  return entry.done.filter((row) => older.some(({ done }) => done.includes(row)));
}

/** Whether a start that may have taken the entry over was removed, and with it the record of what it has run. */
function hasLostSuccessor(entry: Entry, ledger: Ledger): boolean {
  const later = ledger.slice(ledger.indexOf(entry) + 1);
  return later.some((one) => one.state === 'removed' && canReuse(one) && (has(one, 'reuse') || has(one, 'amend')));
}

/** Other arguments make another run. Those of an unfinished job with effects may be refused instead. */
function hasOtherArguments(start: Start, entry: Entry): boolean {
  const differs = (part: keyof Files) => !isNamed(start) && start.command[part] !== entry.command[part];
  if (start.frontEnd === 'http') return differs('key');
  if (start.frontEnd === 'backfill') return differs('code') || differs('comment');
  return hasOtherParams(start, entry) || hasOtherCommandLine(start, entry);
}

function hasOtherParams(start: Start, entry: Entry): boolean {
  return start.frontEnd === 'client' && !isNamed(start) && start.command.variable !== entry.command.variable;
}

/** Each command line of an unnamed loop has its own run. */
function hasOtherCommandLine(start: Start, entry: Entry): boolean {
  const { style, out } = start.command;
  return isLoop(start.frontEnd) && !isNamed(start) && style.settings === 'arguments' && out !== entry.command.out;
}

/** Returns the newest entry whose input the start repeats or repairs, if it is unfinished. */
function unfinishedWithRowsOf(start: Start, ledger: Ledger): Entry | undefined {
  const ids = new Set(start.command.rows.map(({ id }) => id));
  const isRepaired = ({ command, done }: Entry) =>
    done.length > 0 &&
    hasRows(start, done) &&
    String(command.rows.map(({ id }) => id).filter((id) => ids.has(id))) === String([...ids]);
  // Another command line gets the answers only with `amend`, and only if all that the function reads is equal.
  const isInReach = (one: Entry) =>
    !hasOtherCommandLine(start, one) ||
    ((has(start, 'amend') || isAtMostOnce(start)) &&
      isUnchanged({ ...start, command: { ...start.command, out: one.command.out } }, one) &&
      start.command.style.sink === undefined &&
      haveSameRows(start, one));
  const entries = ledger.filter((one) => isInReach(one) && !hasOtherParams(start, one));
  const entry = entries.findLast((one) => haveSameRows(start, one)) ?? entries.findLast(isRepaired);
  return entry?.state === 'unfinished' ? entry : undefined;
}

/** Returns an unfinished entry of which the start has all done rows, and a failed row with another text. */
function correctedBy(start: Start, ledger: Ledger): Entry | undefined {
  return ledger.findLast((entry) => {
    const { state, done, failed } = entry;
    if (hasOtherParams(start, entry)) return false;
    if (state !== 'unfinished' || done.length === 0 || !hasRows(start, done)) return false;
    return failed.some((old) => start.command.rows.some(({ id, text }) => id === old.id && text !== old.text));
  });
}

/** @param words are patterns, since each front end has its own spelling */
function missingWords({ seen }: Start, words: readonly string[]): string | null {
  const missing = words.filter((word) => !new RegExp(word, 'i').test(seen.stderr));
  return missing.length > 0 ? `the refusal lacks ${missing.join(' and ')}` : null;
}

function begunRowsOf({ effects }: Entry): readonly string[] {
  return [...effects].flatMap(([row, count]) => (count > 0 ? [row] : []));
}

/** @param contested these rows run again, unless they have effects */
function repeatsOf(start: Start, rows: readonly string[], contested: readonly string[] = []): string | null {
  const isDue = (row: string) => contested.includes(row) && !isAtMostOnce(start);
  return describeRows(
    start.seen.called.filter((row) => rows.includes(row) && !isDue(row)),
    'ran again',
  );
}
