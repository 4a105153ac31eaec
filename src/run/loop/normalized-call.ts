/**
 * Finds the earlier calls that differ from a new one only in what cannot change an answer
 * (src/client/loop/normalized.ts). They get the new call's digests, so that all further comparisons see no change.
 *
 * Invariants:
 * - An earlier call that equals the new one exactly is preferred.
 * - A finished call with another credential keeps its digests, since it may belong to another account.
 * - A call that was stored with the former masks is compared with digests that have them too.
 * - A call that gets new digests has the names of what differed in `overlooked`.
 */
import { hash } from 'node:crypto';
import { isAbsolute, join, sep } from 'node:path';
import { JOB_IDS, SCRATCH_FOLDERS } from '../../base/system/assigned-variables.ts';
import type { Normalized } from '../../client/loop/normalized.ts';
import type { OpenCall } from '../../client/loop/protocol.ts';
import type { ScratchRecord } from '../model/scratch.ts';
import { VolatileUse } from '../versions/volatile-use.ts';
import { changedVariables, type Described, differingValues } from './differences.ts';
import { rootFolder } from './local-paths.ts';
import { differingSettings } from './settings.ts';

/** Stands for all credentials of a call, beside the names of its assigned variables. */
export const CREDENTIAL = 'credential';
/** Stands for the working directory. Its files move with it, so only an answer can depend on its path. */
const FOLDER = 'folder';

type Digests = { readonly [name: string]: string };

export interface NormalizedRecord extends Pick<Normalized, 'code' | 'account'> {
  readonly settings: Digests;
  /** The digests of the `volatileValues`. */
  readonly volatile: Digests;
  /** As in `Normalized`. A stored call with assigned values that lacks it has the former masks. */
  readonly former?: NormalizedRecord | undefined;
}

export interface Comparable extends Described {
  readonly normalized?: NormalizedRecord | undefined;
  /** The names of the volatile values that an answer contains, or that are in a path which the function has written. */
  readonly usedValues?: readonly string[] | undefined;
  readonly scratch?: ScratchRecord | undefined;
  /** Some answers were made with another credential than that of `normalized`. */
  readonly hadOtherCredential?: boolean | undefined;
  readonly finishedAt: number | null;
}

/** Returns the values that may differ at the script's next invocation, by name. */
function volatileValues(normalized: Normalized | undefined): Map<string, readonly string[]> {
  const { assigned = {}, credentials = [], folder } = normalized ?? {};
  const values = new Map<string, readonly string[]>(Object.entries(assigned).map(([name, value]) => [name, [value]]));
  if (folder) values.set(FOLDER, [folder]);
  return credentials.length === 0 ? values : values.set(CREDENTIAL, credentials);
}

export function normalizedRecord(normalized: Normalized | undefined): NormalizedRecord | undefined {
  if (normalized === undefined) return undefined;
  const { code, account, settings, folder } = normalized;
  // Only the folder that contains `.polaris/` may move. The path of any other folder is compared.
  const place = !folder || join(folder, sep) === rootFolder() ? '' : hash('sha256', folder);
  // A longer digest would help to guess a password.
  const digestsOf = (values: Iterable<readonly [string, unknown]>, salt = ''): Digests =>
    Object.fromEntries(
      Array.from(values, ([name, one]) => [name, hash('sha256', salt + JSON.stringify(one)).slice(0, 6)]),
    );
  const volatile = digestsOf(volatileValues(normalized));
  const former = normalizedRecord(normalized.former);
  return { code: code + place, account, settings: digestsOf(Object.entries(settings), place), volatile, former };
}

/** Gives the new call's digests to the earlier calls that are equivalent to it. @param fresh describes the new call */
export function alignRecords<Recorded extends Comparable & { readonly isUsed: boolean }>(
  stored: readonly Recorded[],
  fresh: Comparable,
  { name, program, builtins = [] }: Pick<OpenCall, 'name' | 'program' | 'builtins'>,
): Recorded[] {
  const records = stored.map((one) => withBuiltinsOf(fresh, one, builtins));
  const related = records.filter(({ title }) => title === fresh.title);
  const unused = related.filter(({ isUsed }) => !isUsed);
  const bound = (name === null ? unused : related).filter(({ values }) => values === fresh.values);
  const isExact = (one: Recorded): boolean =>
    one.code === fresh.code && one.rows === fresh.rows && differingSettings(one, fresh, true).length === 0;
  if (bound.some(isExact)) return [...records];
  // In a named run, the bound values select the earlier call.
  const candidates = new Set(name !== null && bound.length > 0 ? bound.filter(({ isUsed }) => !isUsed) : unused);
  // A server works for many accounts, and so does a script whose calls had different credentials.
  const former = related.filter((one) => !one.isUsed || hasOtherCredential(one, fresh));
  const mayRenew = program !== 'server' && !former.some((one) => hasOtherCredential(one, former[0]!));
  const swept = sweptRows(unused.filter((one) => one.normalized?.code === normalizedFor(one, fresh)?.code));
  return records.map((one) => {
    const isOfSweep = swept.has(one.rows) && one.code !== fresh.code;
    return candidates.has(one) && !isOfSweep ? aligned(one, fresh, mayRenew) : one;
  });
}

/** Gives an earlier call the new one's digests if only the source of Node.js differs. */
function withBuiltinsOf<Recorded extends Comparable>(
  fresh: Comparable,
  recorded: Recorded,
  builtins: readonly string[],
): Recorded {
  const changed = changedVariables(recorded, fresh);
  if (changed.length === 0 || !changed.every((name) => builtins.includes(name))) return recorded;
  const [before, now] = [recorded, fresh].map(({ title, text, file, values, variables, fields = {} }) => {
    const others = Object.entries(fields).filter(([name]) => !builtins.includes(name.split('.')[0]!));
    return JSON.stringify([title, text, file, values, Object.keys(variables).sort(), recorded.fields && others.sort()]);
  });
  const { code, variables, fields } = fresh;
  return before === now ? { ...recorded, code, variables, fields } : recorded;
}

/** Returns the `usedValues` of a call that keeps earlier answers, including values that were not searched for then. */
export function inheritedUse({ normalized, usedValues = [] }: Comparable, fresh: Comparable): string[] {
  const assigned = Object.keys(fresh.normalized?.volatile ?? {}).filter((name) => name !== CREDENTIAL);
  const wasSearched = (name: string): boolean => {
    const alike = [JOB_IDS, SCRATCH_FOLDERS].find((names) => names.includes(name)) ?? [name];
    return alike.some((one) => normalized?.volatile[one] !== undefined);
  };
  return [...new Set([...usedValues, ...assigned.filter((name) => !wasSearched(name))])];
}

/** Returns null for a call that has no volatile values. */
export function volatileUseOf(
  call: Pick<OpenCall, 'paths' | 'settings'> & { readonly normalized?: Normalized },
): VolatileUse | null {
  const values = volatileValues(call.normalized);
  const folders = Object.values(call.settings).filter(
    (one): one is string => typeof one === 'string' && isAbsolute(one),
  );
  return values.size === 0 ? null : new VolatileUse(values, [...call.paths, ...folders]);
}

/**
 * The exact digests omit the credentials of the environment and of clients, so that renewing one repeats no finished
 * call. Returns the name of the credential if a text that may name its account has changed too.
 */
export function otherAccount(recorded: Comparable, fresh: Comparable): string[] {
  const isRenewal = recorded.normalized?.account === normalizedFor(recorded, fresh)?.account;
  return !isRenewal && hasOtherCredential(recorded, fresh) ? [CREDENTIAL] : [];
}

/** No search for the account is complete, so a call reports even a credential that was only renewed. */
export function keepsOtherCredential(recorded: Comparable, fresh: Comparable): boolean {
  return recorded.hadOtherCredential === true || hasOtherCredential(recorded, fresh);
}

/** Returns the rows that a script has mapped with several values. These matter in an unseen way, as a seed does. */
function sweptRows(records: readonly Comparable[]): Set<string> {
  const codes = new Map(records.map(({ rows, code }) => [rows, code]));
  return new Set(records.filter(({ rows, code }) => codes.get(rows) !== code).map(({ rows }) => rows));
}

function aligned<Recorded extends Comparable>(recorded: Recorded, fresh: Comparable, mayRenew: boolean): Recorded {
  const [before, now] = [recorded.normalized, normalizedFor(recorded, fresh)];
  if (before === undefined || now === undefined) return recorded;
  const filled = Object.entries(recorded.scratch ?? {}).flatMap(([name, { files }]) => (files.length > 0 ? name : []));
  const used = [...(recorded.usedValues ?? []), ...filled];
  if (used.some((name) => before.volatile[name] !== now.volatile[name])) return recorded;
  const harmless = Object.entries(fresh.settings ?? {}).filter(
    ([name]) => name in now.settings && before.settings[name] === now.settings[name],
  );
  const settings = { ...recorded.settings, ...Object.fromEntries(harmless) };
  const result = { ...recorded, settings, overlooked: differingValues(recorded, fresh) };
  const isRenewal = mayRenew && recorded.finishedAt === null && before.account === now.account;
  if (hasOtherCredential(recorded, fresh) && !isRenewal) return recorded;
  // A setting that differs may come from an unread field, which then tells the two calls apart.
  if (before.code !== now.code || differingSettings(result, fresh, !isRenewal).length > 0) return result;
  const { text, file, values, code, variables } = fresh;
  return { ...result, text, file, values, code, variables };
}

/** Returns the new call's description with the masks that the earlier call was stored with. */
function normalizedFor(recorded: Comparable, { normalized }: Comparable): NormalizedRecord | undefined {
  return recorded.normalized?.former === undefined ? (normalized?.former ?? normalized) : normalized;
}

/** A call without a credential may not have created its client yet. */
function hasOtherCredential(one: Comparable, other: Comparable): boolean {
  const [first, second] = [one, other].map(({ normalized }) => normalized?.volatile[CREDENTIAL]);
  return first !== undefined && second !== undefined && first !== second;
}
