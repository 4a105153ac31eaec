/**
 * Finds the job of an earlier run that a call of a script corresponds to, and how the two differ. The planner then decides.
 *
 * Invariant: a call that may be another one than the job's is never paired with it without a change, so the user is asked. Calls
 * with other bound values over the same rows, as in a parameter sweep, are not paired at all.
 */
import type { CallIdentity, OpenCall } from '../../client/loop/protocol.ts';
import type { Change } from '../../client/rerun/facts.ts';

/** The metadata of a job of a loop. */
export interface CallMetadata extends CallIdentity {
  /** The digests of the files that the function names. */
  readonly files: { readonly [key: string]: string };
  /** The number of equal calls that its script had made before. */
  readonly occurrence: number;
  /** The position of the call in its run. A job that reuses the rows of another inherits its position. */
  readonly order: number;
}

export interface RecordedCall extends CallMetadata {
  /** A call of this process has the job. */
  readonly isUsed: boolean;
  /** The variables that the function has changed. */
  readonly mutated: readonly string[];
}

export interface Pairing<Recorded> {
  readonly recorded: Recorded;
  readonly changes: readonly Change[];
  /** The run has several calls over its rows, so a repair of the rows does not show which one is meant. */
  readonly isAmbiguous: boolean;
}

type Call = CallIdentity & Pick<OpenCall, 'trustsOrder'> & Pick<CallMetadata, 'occurrence'>;

/** Returns the candidates for a call without a name, the likeliest first. If there are several, all have other rows. */
export function pairUnnamed<Recorded extends RecordedCall>(call: Call, run: readonly Recorded[]): Pairing<Recorded>[] {
  const related = run.filter((one) => one.title === call.title && !isOtherFunction(one, call));
  const pair = (recorded: Recorded): Pairing<Recorded> => {
    const siblings = related.filter(({ rows }) => rows === recorded.rows);
    const hasTwin = !call.trustsOrder && siblings.some((one) => one !== recorded && isEqual(one, recorded));
    const changes = [...changesOf(recorded, call), ...(hasTwin ? [{ kind: 'objects' } as const] : [])];
    return { recorded, changes, isAmbiguous: siblings.length > 1 };
  };
  const unused = inOrder(related.filter(({ isUsed }) => !isUsed));
  const equal = unused.find((one) => isEqual(one, call) && one.occurrence === call.occurrence);
  if (equal !== undefined) return [pair(equal)];

  // An equal job with another occurrence belongs to another call.
  const bound = unused.filter((one) => one.values === call.values && !isEqual(one, call));
  const edited = bound.filter(({ rows }) => rows === call.rows);
  const [repaired] = [...edited.filter(({ text }) => text === call.text), ...edited];
  if (repaired !== undefined) return [pair(repaired)];

  const [only, ...others] = related.filter(({ rows }) => rows === call.rows);
  if (only !== undefined) return others.length === 0 && !only.isUsed && !isEqual(only, call) ? [pair(only)] : [];
  // The script has either come as far as before, or it skips what it has finished and arrives at the last call.
  return [...new Set([...bound.slice(0, 1), ...bound.slice(-1)])].map(pair);
}

/** Under a name, each function with its bound values has one job, whatever its rows are. */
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

function changesOf(recorded: RecordedCall, call: CallIdentity): Change[] {
  const changes: Change[] = [];
  if (recorded.title !== call.title) changes.push({ kind: 'fields', names: ['function'] });
  if (recorded.values !== call.values) changes.push({ kind: 'fields', names: ['values'] });
  if (recorded.code !== call.code) changes.push({ kind: 'code' });
  if (recorded.mutated.length > 0) changes.push({ kind: 'objects', names: recorded.mutated });
  return changes;
}

function isEqual(one: CallIdentity, other: CallIdentity): boolean {
  return one.values === other.values && one.code === other.code && one.rows === other.rows;
}

/** Their file has not changed, so neither is an edit of the other. */
function isOtherFunction(one: CallIdentity, other: CallIdentity): boolean {
  return one.file !== null && one.file === other.file && one.text !== other.text;
}

function inOrder<Recorded extends RecordedCall>(calls: readonly Recorded[]): Recorded[] {
  return calls.toSorted((one, other) => one.order - other.order);
}
