/**
 * Classifies the fields of a job's metadata, so that two versions can be compared. A field sets the job's speed or
 * timeouts (`tuning`), how it logs in to a database (`access`), which account it uses (`tokens`), or what it does
 * (`work`).
 *
 * Invariant: in case of doubt a field is `work`, which never changes without the user's consent.
 */
import { orNull } from '../../base/failures/or-null.ts';
import { hasCredentialName, isOtherMode, keyModeOf, NO_MODE } from '../../base/text/credentials.ts';
import { withoutPasswordFields } from '../../base/text/passwords.ts';
import type { Json, JsonFields } from '../../base/types.ts';
import { canonicalJson } from '../../state/model/job-spec.ts';

export type FieldKind = 'tuning' | 'access' | 'tokens' | 'work';
export type Fields = JsonFields;
/** The names that lead from the root of the metadata to a field. A name may contain a dot. */
export type FieldPath = readonly string[];

export interface FieldDifference {
  readonly path: FieldPath;
  readonly kind: FieldKind;
  /** Undefined if the field is absent. */
  readonly before: Json | undefined;
  readonly after: Json | undefined;
}

const HTTP_TUNING = ['status', 'concurrency', 'timeoutMs', 'expect', 'when', 'spend', 'newKeys', 'chunkBytes'];
export const SQL_TUNING: readonly string[] = [
  ...['batchSeconds', 'batchRows', 'lockSeconds', 'pauseSeconds', 'wrongRowsMax'],
  ...['window', 'timeZone', 'lagMax', 'replicas', 'lockWaitsMax', 'activeMax', 'waitForVacuum', 'waitWhile'],
];
/** Objects whose parts are compared one by one. */
const GROUPS = ['headers', 'http', 'http.headers', 'env', 'params'];

const PASSWORD_VARIABLES = ['PGPASSWORD', 'MYSQL_PWD'];
/** As in jobs/sql/connection/url.ts, the user ends at the last `@` before the path. */
const DATABASE_URL =
  /^((?:postgres(?:ql)?|mysql|mariadb)(?:\+\w+)?:\/\/)(?:([^/@]*(?:@[^/?@]*)*)@)?([^?]*)(?:\?(.*))?$/s;
/**
 * Like DATABASE_URL, but excludes URLs that name a driver, as SQLAlchemy's do. Stored hashes treat those as plain
 * text.
 */
const HASHED_URL = new RegExp(`(?!^\\w+\\+)${DATABASE_URL.source}`, 's');
const ACCESS_PARAMETER = /^(?:(?:ssl)?password|connect[_-]timeout)=/;

/**
 * The fields that differ, in the order of their names. A password that a cluster has masked in `before` counts as
 * unchanged, but a masked token counts as changed, since nothing shows that the account is the same.
 *
 * @param keepsKeyOrder whether `before` has its keys as they were given, so that another order inside a field is a
 *   difference. The order of the fields themselves, of headers and of variables never is.
 */
export function fieldDifferences(
  type: string,
  before: Json,
  after: Json,
  keepsKeyOrder = false,
): readonly FieldDifference[] {
  const differences: FieldDifference[] = [];
  const compare = (path: FieldPath, old: Json | undefined, now: Json | undefined): void => {
    const isEqual = keepsKeyOrder ? JSON.stringify(old) === JSON.stringify(now) : textOf(old) === textOf(now);
    if (isEqual || (type === 'sql' && path.join('.') === 'planned')) return;
    // A backfill that gains or loses its service is another kind of job.
    const isGroup = path.length === 0 || (GROUPS.includes(path.join('.')) && (path.at(-1) !== 'http' || (old && now)));
    if (isGroup && isFields(old ?? {}) && isFields(now ?? {})) {
      const names = new Set([...Object.keys(old ?? {}), ...Object.keys(now ?? {})]);
      for (const name of [...names].sort()) compare([...path, name], partOf(old, [name]), partOf(now, [name]));
      if (keepsKeyOrder && path.join('.') === 'params' && hasMovedKeys(old, now))
        differences.push({ path, kind: 'work', before: old, after: now });
      return;
    }
    if (textOf(old) === textOf(now)) {
      differences.push({ path, kind: isTuning(type, path) ? 'tuning' : 'work', before: old, after: now });
      return;
    }
    const kind = kindOf(type, path, old, now);
    const isOnlyMasked = textOf(old).includes('***') && textOf(old) === textOf(maskedAt(path, now));
    if (!isOnlyMasked || kind === 'tokens') differences.push({ path, kind, before: old, after: now });
    else if (kind === 'work') differences.push({ path, kind: 'tokens', before: old, after: now });
  };
  compare([], before, after);
  return differences;
}

/** Whether the keys that both objects have are in another order. */
function hasMovedKeys(before: Json | undefined, after: Json | undefined): boolean {
  const common = (one: Json | undefined, other: Json | undefined): string =>
    JSON.stringify(Object.keys(one ?? {}).filter((name) => partOf(other, [name]) !== undefined));
  return common(before, after) !== common(after, before);
}

/** Whether only the order of keys differs. */
export function isReordering({ before, after }: FieldDifference): boolean {
  return textOf(before) === textOf(after);
}

/** Whether the value has an object with several keys. */
export function hasKeyOrder(value: Json): boolean {
  if (typeof value !== 'object' || value === null) return false;
  const parts: readonly Json[] = Object.values(value);
  return (isFields(value) && parts.length > 1) || parts.some(hasKeyOrder);
}

function kindOf(type: string, path: FieldPath, before: Json | undefined, after: Json | undefined): FieldKind {
  if (isTuning(type, path)) return 'tuning';
  const [group, name = ''] = [path.at(-2), path.at(-1)];
  const isSame = (bare: (value: Json) => Json): boolean => textOf(bare(before ?? null)) === textOf(bare(after ?? null));
  if ((group === 'env' && PASSWORD_VARIABLES.includes(name)) || isSame(withoutDatabasePasswords)) return 'access';
  if (name === 'url' && isSame(withoutQueryTokens)) return 'tokens';
  const isOfRow = [before, after].some((value) => textOf(value).includes('{row'));
  return group !== undefined && group !== 'http' && hasCredentialName(name, 'request') && !isOfRow ? 'tokens' : 'work';
}

export function isTuning(type: string, [field = '', part = '']: FieldPath): boolean {
  if (type === 'http') return HTTP_TUNING.includes(field);
  return type === 'sql' && (field === 'http' ? HTTP_TUNING.includes(part) : SQL_TUNING.includes(field));
}

/**
 * Whether only the size of the chunks differs. Without `chunk`, a function gets a row instead of a list, which is other
 * work.
 */
export function resizesChunks({ path, before, after }: FieldDifference): boolean {
  return path.join('.') === 'chunk' && before !== undefined && after !== undefined;
}

/** Whether a test key replaces a live key, or any other key a test key. */
export function changesKeyMode({ before, after }: FieldDifference): boolean {
  const [former = '', present = ''] = [before, after].map((value) => keyModeOf(decodedBasic(textOf(value))));
  return isOtherMode(former, present || NO_MODE);
}

/** Some services take their key as the user of basic authentication, which is sent as Base64. */
function decodedBasic(text: string): string {
  return text.replace(/(?<=Basic )[A-Za-z\d+/]+/i, (encoded) => orNull(() => atob(encoded)) ?? encoded);
}

/** Whether the field decides by the body of an answer if its row is done. */
export function judgesAnswers({ path, kind }: FieldDifference): boolean {
  return kind === 'tuning' && ['expect', 'when'].includes(path.at(-1) ?? '');
}

/**
 * Removes passwords and connect timeouts from a database URL, even one in the arguments of a command. Any other value
 * is returned unchanged.
 */
export function withoutDatabasePasswords(value: Json, form = DATABASE_URL): Json {
  if (Array.isArray(value)) return value.map((one) => withoutDatabasePasswords(one, form));
  const [url, scheme, credentials, place, query] = (typeof value === 'string' && form.exec(value)) || [];
  if (url === undefined) return value;
  const user = credentials === undefined ? '' : `${credentials.split(':')[0]}@`;
  return withQuery(`${scheme}${user}${place}`, query, (parameter) => !ACCESS_PARAMETER.test(parameter));
}

function withoutQueryTokens(value: Json): Json {
  if (typeof value !== 'string' || !value.includes('?') || HASHED_URL.test(value)) return value;
  const at = value.indexOf('?');
  const isToken = (parameter: string) =>
    hasCredentialName(parameter.split('=')[0] ?? '', 'request') && !/\{(?!secret\.)/.test(parameter);
  return withQuery(value.slice(0, at), value.slice(at + 1), (parameter) => !isToken(parameter));
}

function withQuery(head: string, query: string | undefined, stays: (parameter: string) => boolean): string {
  const parameters = query?.split('&').filter(stays) ?? [];
  return parameters.length === 0 ? head : `${head}?${parameters.join('&')}`;
}

/** Removes the passwords and tokens that can be recognized by their position in a URL. */
export function withoutCredentials(value: Json): Json {
  return withoutQueryTokens(withoutDatabasePasswords(value, HASHED_URL));
}

/** Masks a field as a cluster does for a token that may not see passwords. */
export function maskedAt(path: FieldPath, value: Json | undefined): Json | undefined {
  const name = path.at(-1) ?? '';
  return value === undefined ? undefined : withoutPasswordFields({ [name]: value })[name];
}

export function partOf(whole: Json | undefined, path: FieldPath): Json | undefined {
  return path.reduce((part, name) => (isFields(part) && Object.hasOwn(part, name) ? part[name] : undefined), whole);
}

export function isFields(value: Json | undefined): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function textOf(value: Json | undefined): string {
  return value === undefined ? '' : canonicalJson(value);
}
