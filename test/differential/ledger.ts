/**
 * The oracle's account of the work in a folder. It follows from the story and from the calls that reached the target,
 * and never from `.polaris/`.
 *
 * A start that skips done rows must have continued an earlier one. If several fit, the ledger keeps only what is true
 * for all of them, so that an ambiguity never becomes a fault.
 */
import type { Observation } from './player.ts';
import { type Command, type Flag, type FrontEndName, isLoop, isScript, type Row, rowName, type Step } from './story.ts';

export interface Start {
  readonly frontEnd: FrontEndName;
  readonly command: Command;
  readonly seen: Observation;
}

/** The work of a start, and of the earlier starts that it has continued. */
export interface Entry extends Start {
  readonly state: 'unfinished' | 'finished' | 'cancelled' | 'removed';
  readonly done: readonly string[];
  /** The rows whose call has failed. A start without calls inherits them, even if it has edited them. */
  readonly failed: readonly Row[];
  /** For each row of the input, the number of calls that may have had an effect. */
  readonly effects: ReadonlyMap<string, number>;
}

/** The newest entry is the last. */
export type Ledger = readonly Entry[];

/**
 * A rule of the oracle returns how the start breaks it, or null.
 *
 * @param ledger has the entries that are visible to the start
 * @param earlier are all starts before this one
 */
export type Rule = (start: Start, ledger: Ledger, earlier: readonly Start[]) => string | null;

const ROWS_SHOWN = 5;
/** The parts that are an argument of the command in some front end. */
const ARGUMENTS = ['inputName', 'code', 'comment', 'variable', 'key'] as const;

export function describeRows(rows: readonly string[], what: string): string | null {
  return rows.length === 0 ? null : `${rows.length} rows ${what}, such as ${rows.slice(0, ROWS_SHOWN).join(' ')}`;
}

/** Returns true if a call of this start has succeeded for the row. */
export function hasAnswered({ seen }: Start, row: string): boolean {
  return seen.calls.some((call) => call.row === row && call.outcome === 'done');
}

/** The exit code is not enough: a script also exits with 1 after it has printed answers beside an uncertain row. */
export function isRefused({ calls, exit, stdout }: Observation): boolean {
  return calls.length === 0 && stdout === '' && (exit === 1 || exit === 2);
}

export function rowsOf({ command }: Start): readonly string[] {
  return command.rows.map(rowName);
}

export function hasRows(start: Start, rows: readonly string[]): boolean {
  const own = new Set(rowsOf(start));
  return rows.every((row) => own.has(row));
}

export function haveSameRows(one: Start, other: Start): boolean {
  return String(rowsOf(one)) === String(rowsOf(other));
}

export function has({ command }: Start, flag: Flag): boolean {
  return command.flags.includes(flag);
}

export function isAtMostOnce(start: Start): boolean {
  return has(start, 'at-most-once') && start.frontEnd !== 'backfill';
}

export function canReuse(start: Start): boolean {
  return !isLoop(start.frontEnd) && start.frontEnd !== 'backfill' && !isNamed(start);
}

/** A loop expresses `reuse` by a name. */
export function isNamed({ frontEnd, command: { flags } }: Start): boolean {
  return flags.includes('run-name') || (isLoop(frontEnd) && flags.includes('reuse'));
}

/** Whether the user has asked for answers that an earlier run has delivered. */
export function keepsAnswers(start: Start): boolean {
  return isNamed(start) || has(start, 'reuse') || has(start, 'amend');
}

export function hasKnownEffects(start: Start): boolean {
  return start.frontEnd === 'backfill' || isAtMostOnce(start);
}

/** A run of `polaris run` sees only the variables that its command line names. */
export function seesVariable({ frontEnd, command }: Start): boolean {
  return isScript(frontEnd) || frontEnd === 'client' || command.style.namesModel === true;
}

/**
 * `again` asks to forget all work. Named and unnamed starts do not find each other's, except that a new name adopts the
 * unnamed run of the same command. Loops adopt nothing.
 */
export function visibleTo(start: Start, ledger: Ledger): Ledger {
  if (has(start, 'again')) return [];
  const own = ledger.filter((entry) => isNamed(entry) === isNamed(start));
  if (own.length > 0 || !isNamed(start) || isLoop(start.frontEnd)) return own;
  const isSameCommand = (entry: Entry) =>
    haveSameRows(start, entry) && ARGUMENTS.every((part) => entry.command[part] === start.command[part]);
  return ledger.slice(-1).filter((entry) => isSameCommand(entry) && ['unfinished', 'finished'].includes(entry.state));
}

export function afterStep(ledger: Ledger, step: Step, previous: Observation | undefined): Ledger {
  return ledger.map((entry): Entry => {
    // All starts under a name share one run, which has the state of the last.
    const { state } = isNamed(entry) ? ledger.findLast(isNamed)! : entry;
    if (step === 'remove all' || (step === 'clean up' && state !== 'unfinished')) return { ...entry, state: 'removed' };
    const isCancelled = step === 'cancel' && entry.seen === previous && previous.exit === 'killed';
    return isCancelled ? { ...entry, state: 'cancelled' } : entry;
  });
}

export function afterStart(ledger: Ledger, start: Start): Ledger {
  if (isRefused(start.seen)) return ledger;
  const visible = visibleTo(start, ledger);
  const sources = sourcesOf(start, visible);
  const isReplaced = (old: Entry) => haveSameRows(start, old) || (sources.includes(old) && hasRows(start, old.done));
  const entry = entryOf(start, visible);
  const isDeleted = start.seen.exit === 0 && isLoop(start.frontEnd) && !isNamed(start);
  return [
    ...ledger.filter((old) => isNamed(old) !== isNamed(start) || (visible.includes(old) && !isReplaced(old))),
    isDeleted ? { ...entry, state: 'removed' } : entry,
  ];
}

export function entryOf(start: Start, visible: Ledger): Entry {
  const { calls, called, exit } = start.seen;
  const sources = sourcesOf(start, visible);
  const isInherited = (row: string) => sources.length > 0 && sources.every(({ done }) => done.includes(row));
  // An `http` job sees the status of a rejected request, so it knows that the request had no effect.
  const effective = calls.filter(({ outcome }) => outcome !== 'failed' || start.frontEnd !== 'http');
  const effectsOf = (row: string): number =>
    effective.filter((call) => call.row === row).length +
    (sources.length === 0 ? 0 : Math.min(...sources.map(({ effects }) => effects.get(row) ?? 0)));
  const rows = rowsOf(start);
  const done = rows.filter((row) => (called.includes(row) ? hasAnswered(start, row) : isInherited(row)));
  const hasFailed = (row: Row): boolean =>
    calls.length === 0
      ? sources.length > 0 && sources.every(({ failed }) => failed.some(({ id }) => id === row.id))
      : calls.some((call) => call.outcome === 'failed' && call.row === rowName(row));
  const failed = start.command.rows.filter(hasFailed);
  // A run may be finished although its script has failed or was killed. It is over only with the exit code 0.
  const state = exit === 0 || done.length === rows.length ? 'finished' : 'unfinished';
  return { ...start, state, done, failed, effects: new Map(rows.map((row) => [row, effectsOf(row)])) };
}

/** Returns the entries that have done the most of the rows that the start has skipped. */
function sourcesOf(start: Start, visible: Ledger): Ledger {
  const { called, exit } = start.seen;
  const rows = rowsOf(start);
  const reached = exit === 'killed' ? rows.slice(0, rows.findLastIndex((row) => called.includes(row)) + 1) : rows;
  const skipped = new Set(reached.filter((row) => !called.includes(row)));
  const shares = visible.map(({ done }) => done.filter((row) => skipped.has(row)).length);
  return visible.filter((_, at) => shares[at] === Math.max(1, ...shares));
}
