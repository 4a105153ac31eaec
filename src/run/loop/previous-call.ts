/**
 * Finds the call of an earlier invocation that corresponds to a script's new call, and how the two differ.
 *
 * Invariant: an uncertain pairing always reports a change, so the user is asked. Calls with other bound values or
 * settings over the same rows, as in a parameter sweep, are not paired at all.
 */
import type { CallIdentity, OpenCall } from '../../client/loop/protocol.ts';
import type { CallRecord } from './call-store.ts';
import { changedVariables, type Described, differingValues } from './differences.ts';
import { LOST } from './lost-effects.ts';
import { differingSettings } from './settings.ts';

/** Matches the settings that stand for environment variables and imported modules. */
const AMENDABLE = /^(\$|variable |set of variables$|module )/;

export interface Change {
  readonly kind:
    | 'delivery'
    | 'emptied'
    | 'renamed'
    | 'overwritten'
    | 'settings'
    | 'seeded'
    | 'mode'
    | 'mutated'
    | 'twins'
    | 'function'
    | 'values'
    | 'code'
    | 'rows'
    | 'inputs'
    | 'command'
    | 'late'
    | 'moved'
    | 'expired';
  /** The files, variables or settings. */
  readonly names?: readonly string[];
}

export interface RecordedCall extends CallIdentity, Pick<CallRecord, 'order' | 'settings' | 'mutated' | 'finishedAt'> {
  /** A call of this process already uses this stored call. */
  readonly isUsed: boolean;
}

export interface Pairing<Recorded> {
  readonly recorded: Recorded;
  readonly changes: readonly Change[];
  /** The run has several calls over its rows, so a repair of the rows does not show which one is meant. */
  readonly isAmbiguous: boolean;
}

type Call = CallIdentity &
  Pick<OpenCall, 'trustsOrder' | 'delivery'> &
  Partial<Pick<OpenCall, 'rerun'>> &
  Pick<CallRecord, 'settings'>;

/** Returns the candidates for a call without a name, the likeliest first. If there are several, all have other rows. */
export function pairUnnamed<Recorded extends RecordedCall>(call: Call, run: readonly Recorded[]): Pairing<Recorded>[] {
  const related = bySettings(
    call,
    run.filter((one) => one.title === call.title && !isOtherFunction(one, call)),
  );
  const pair = (recorded: Recorded): Pairing<Recorded> => {
    const siblings = related.filter(({ rows }) => rows === recorded.rows);
    const isTwin = (one: Recorded): boolean =>
      isEqual(one, recorded) && (!call.trustsOrder || (differs(one, recorded, true) && differs(call, recorded, true)));
    const hasTwin = siblings.some((one) => one !== recorded && isTwin(one));
    const changes = [...changesOf(recorded, call), ...(hasTwin ? [{ kind: 'twins' } as const] : [])];
    return { recorded, changes, isAmbiguous: siblings.length > 1 };
  };
  const unused = inOrder(related.filter(({ isUsed }) => !isUsed));
  const equal = unused.find((one) => isEqual(one, call));
  if (equal !== undefined) return [pair(equal)];

  const bound = unused.filter((one) => one.values === call.values);
  const edited = bound.filter(({ rows }) => rows === call.rows);
  const [repaired] = [...edited.filter(({ text }) => text === call.text), ...edited];
  if (repaired !== undefined) return [pair(repaired)];

  const [only, ...others] = related.filter(({ rows }) => rows === call.rows);
  // Lazy calls only look like a sweep, since their rows are unknown. At-most-once rows must not run again unasked.
  if (call.rows === '' && call.delivery === 'at-most-once' && others.length > 0) return unused.map(pair);
  if (only !== undefined) return others.length === 0 && !only.isUsed ? [pair(only)] : [];
  // The script has either come as far as before, or it skips what it has finished and arrives at the last call.
  const likely = [...bound.slice(0, 1), ...bound.slice(-1)];
  // Corrected rows must match the only earlier call even if a bound value has changed, and at-most-once rows must
  // match their call at any position.
  const further = related.length === 1 ? unused : call.delivery === 'at-most-once' ? bound : [];
  const unfinished = further.filter(({ finishedAt }) => finishedAt === null);
  return [...new Set([...likely, ...unfinished])].map(pair);
}

/** Finds the earlier call in a named run, which stores one per function and bound values, regardless of the rows. */
export function pairNamed<Recorded extends RecordedCall>(call: Call, run: readonly Recorded[]): Pairing<Recorded>[] {
  const related = inOrder(run.filter((one) => !isOtherFunction(one, call)));
  const bound = related.filter(({ title, values }) => title === call.title && values === call.values);
  const unused = (ones: readonly Recorded[]) => ones.find(({ isUsed }) => !isUsed);
  const recorded =
    bound.find(({ text }) => text === call.text) ??
    unused(bound) ??
    // A function of a notebook has no file, and is edited while its process runs.
    (call.file === null ? bound[0] : undefined) ??
    (run.length === 1 ? unused(related) : undefined);
  if (recorded === undefined) return [];
  // The user has accepted any change with the first call of this process.
  return [{ recorded, changes: recorded.isUsed ? [] : changesOf(recorded, call), isAmbiguous: false }];
}

/** Filters out the earlier calls whose settings show that they correspond to other calls of the script. */
function bySettings<Recorded extends RecordedCall>(call: Call, run: readonly Recorded[]): Recorded[] {
  const hasExact = run.some(
    (one) => !one.isUsed && one.rows === call.rows && one.values === call.values && !differs(one, call, true),
  );
  return run.filter((one) => {
    if (hasExact) return !differs(one, call, true);
    if (!differs(one, call)) return true;
    // At-most-once rows must not run again unasked.
    if (one.finishedAt !== null && call.delivery !== 'at-most-once' && !amendsVariables(call, one)) return false;
    return !run.some((sibling) => isEqual(sibling, one) && differs(sibling, one));
  });
}

/** `amend` accepts other environment variables and modules, but no other client or account. */
function amendsVariables(call: Call, recorded: RecordedCall): boolean {
  const variables = differingSettings(recorded, call).filter((name) => AMENDABLE.test(name));
  return call.rerun === 'amend' && differingSettings(recorded, call, true).every((name) => variables.includes(name));
}

function differs(...compared: Parameters<typeof differingSettings>): boolean {
  return differingSettings(...compared).length > 0;
}

/** Lists the changes, starting with those that the user must know before choosing `amend`. */
export function changesOf(recorded: RecordedCall, call: CallIdentity): Change[] {
  const names = changedVariables(recorded, call);
  const changes: Change[] = [];
  const { mutated } = recorded;
  if (mutated.length > 0) changes.push({ kind: 'mutated', names: mutated });
  if (recorded.title !== call.title) changes.push({ kind: 'function' });
  if (recorded.values !== call.values) changes.push({ kind: 'values', names });
  if (recorded.code !== call.code) changes.push({ kind: names.length > 0 ? 'inputs' : 'code', names });
  return changes;
}

/** Returns the names for the changes that `amend` has accepted. */
export function amendedValues(changes: readonly Change[], recorded: Described, fresh: Described): string[] {
  const isEdited = recorded.file !== fresh.file || recorded.text !== fresh.text;
  return changes.flatMap(({ kind, names = [] }) => {
    if (kind === 'mutated') return names.map((name) => `effect on ${name}`);
    if (kind === 'emptied') return names.map((name) => LOST + name);
    if (kind === 'renamed') return names.map((name) => `output file (${name})`);
    if (kind === 'seeded') return names.map((name) => `state of the seeded ${name}`);
    if (kind === 'command') return differingValues(recorded, fresh).length === 0 ? 'command line' : [];
    const isCode =
      kind === 'code' || kind === 'function' || (kind === 'inputs' && isEdited && recorded.code !== fresh.code);
    // `differingValues` names the fields of these variables.
    const files = names.filter((name) => !(name in fresh.variables));
    return isCode ? ['version of the code', ...files] : files;
  });
}

function isEqual(one: CallIdentity, other: CallIdentity): boolean {
  return one.values === other.values && one.code === other.code && one.rows === other.rows;
}

/** Whether these are two functions of the same unchanged file, so that neither is an edit of the other. */
export function isOtherFunction(one: CallIdentity, other: CallIdentity): boolean {
  return one.file !== null && one.file === other.file && one.text !== other.text;
}

function inOrder<Recorded extends RecordedCall>(calls: readonly Recorded[]): Recorded[] {
  return calls.toSorted((one, other) => one.order - other.order);
}
