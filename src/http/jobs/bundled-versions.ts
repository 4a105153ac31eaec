/**
 * Which protocol version a worker needs for a job of a bundled job type, whose code is part of its build.
 */

import type { RunMark } from '../../api/backfill-run.ts';
import { PolarisError } from '../../base/errors.ts';
import { SINCE } from '../../base/protocol.ts';
import type { NodeApi } from '../../daemon/interfaces/node-api.ts';
import { PLAN_TABLES } from '../../duckdb/plan-tables.ts';
import type { JobTypeInfo } from '../../state/model/job-type.ts';
import type { JsonObject } from '../request/request-schema.ts';

/** Something in the metadata of a job, and the version that brought it. */
export interface Feature {
  readonly what: string;
  readonly since: number;
}

const EXEC_FIELDS_SINCE: Readonly<Record<string, number>> = {
  shell: SINCE.execFields,
  stdin: SINCE.execFields,
  perPoint: SINCE.programResults,
  stdout: SINCE.programResults,
};

/** Older workers would ignore these fields of `window-sums`. */
const WINDOW_FIELDS: readonly string[] = ['aheadSeconds', 'watermark', 'timeUnit'];

/** The same for `http`. */
const HTTP_FIELDS: readonly string[] = ['expect', 'each', 'chunkBytes', 'spend'];

/** The fields that `sql` had before. */
const FIRST_SQL_FIELDS: readonly string[] = [
  ...['url', 'table', 'key', 'statement', 'batchSeconds', 'batchRows', 'lockSeconds'],
  ...['window', 'timeZone', 'lagMax', 'replicas', 'lockWaitsMax', 'activeMax'],
];

/**
 * A worker of an older build ignores fields that it does not know, and would count points as done that it did not work. So
 * they wait until all members are upgraded. A worker-role node does not know the version in effect, and leaves this to the leader.
 *
 * @throws PolarisError as `refusalBefore`
 */
export function checkUnderstood(api: Pick<NodeApi, 'refusalBefore'>, type: JobTypeInfo, metadata: JsonObject): void {
  for (const { what, since } of featuresOf(type, metadata)) {
    const refusal = api.refusalBefore(since);
    if (refusal === null) continue;
    const need = `${what} of the job type "${type.name}" needs protocol version ${since}`;
    throw new PolarisError(refusal.code, `${need}; ${refusal.detail}`);
  }
}

/** What not all builds know. */
export function featuresOf({ name, isBundled }: JobTypeInfo, metadata: JsonObject): readonly Feature[] {
  if (isBundled !== true) return [];
  if (name === 'sql' && isTakeover(metadata)) return [{ what: 'a takeover', since: SINCE.sqlTakeovers }];
  if (name === 'sql') return newInSql(metadata).map((what) => ({ what, since: SINCE.sqlFields }));
  if (name === 'window-sums') return newInWindows(metadata).map((what) => ({ what, since: SINCE.windowFields }));
  if (name === 'http') return newInHttp(metadata).map((what) => ({ what, since: SINCE.httpFields }));
  if (name === 'query') return isNewPlan(metadata) ? [{ what: 'this plan', since: SINCE.queryPlans }] : [];
  if (name !== 'exec') return [];
  const fields = Object.entries(EXEC_FIELDS_SINCE).filter(([field]) => Object.hasOwn(metadata, field));
  return [
    ...fields.map(([field, since]) => ({ what: `metadata.${field}`, since })),
    ...(hasSecret(metadata['env']) ? [{ what: 'a secret in metadata.env', since: SINCE.secrets }] : []),
  ];
}

/** For a job that is submitted while `protocol` is in effect; null if any worker may run it. */
export function workerProtocolOf(type: JobTypeInfo | undefined, protocol: number, metadata: JsonObject): number | null {
  if (type?.isBundled === true && type.name === 'window-sums' && newInWindows(metadata).length > 0)
    return SINCE.windowFields;
  if (type?.isBundled === true && type.name === 'query' && isNewPlan(metadata)) return SINCE.queryPlans;
  if (type?.isBundled === true && type.name === 'exec') {
    if (metadata['perPoint'] !== undefined || metadata['stdout'] !== undefined) return SINCE.programResults;
    if (hasSecret(metadata['env'])) return SINCE.secrets;
  }
  if (type?.isBundled === true && type.name === 'http' && newInHttp(metadata).length > 0) return SINCE.httpFields;
  if (type?.isBundled === true && type.name === 'sql' && isTakeover(metadata)) return SINCE.sqlTakeovers;
  return type?.isBundled === true && type.name === 'sql' && protocol >= SINCE.sqlFields ? SINCE.sqlFields : null;
}

function isTakeover({ planned }: JsonObject): boolean {
  return (planned as { readonly run?: RunMark } | undefined)?.run?.isTakeover === true;
}

/** An older worker has another engine, and refuses such a plan by the name of its table. */
function isNewPlan({ partial }: JsonObject): boolean {
  return typeof partial === 'string' && partial.includes(PLAN_TABLES.rows);
}

/** An older worker would pass the placeholder on as it is. A URL may have it escaped. */
function hasSecret(value: unknown): boolean {
  return /(\{|%7[Bb])secret\./.test(JSON.stringify(value ?? null));
}

function newInWindows(metadata: JsonObject): readonly string[] {
  return WINDOW_FIELDS.filter((field) => Object.hasOwn(metadata, field)).map((field) => `metadata.${field}`);
}

/** An older worker would ignore new fields, leave the column of a placeholder empty, and refuse a secret outside of headers. */
function newInHttp(metadata: JsonObject): readonly string[] {
  const { result, url, body } = metadata;
  const paths = typeof result === 'object' && result !== null ? Object.values(result) : [];
  return [
    ...HTTP_FIELDS.filter((field) => metadata[field] !== undefined).map((field) => `metadata.${field}`),
    ...(paths.some((path) => String(path).includes('{')) ? ['a placeholder in metadata.result'] : []),
    ...(JSON.stringify([url, body]).includes('{secret.') ? ['a secret in metadata.url or metadata.body'] : []),
  ];
}

function newInSql(metadata: JsonObject): readonly string[] {
  const { statement, key, url, replicas } = metadata;
  const fields = Object.keys(metadata).filter((field) => !FIRST_SQL_FIELDS.includes(field));
  return [
    ...fields.map((field) => `metadata.${field}`),
    ...(statement === undefined ? ['a job without metadata.statement'] : []),
    ...(Array.isArray(statement) ? ['a list in metadata.statement'] : []),
    ...(typeof statement === 'string' && hasSeveral(statement)
      ? ['more than one statement in metadata.statement']
      : []),
    ...(Array.isArray(key) ? ['a list in metadata.key'] : []),
    ...(hasSecret([url, replicas]) ? ['a secret as the password'] : []),
  ];
}

/** Quoted names, dollar quotes and comments of both dialects. An unclosed one extends to the end, so that the text is read once. */
const QUOTED = String.raw`"[^"]*"?|\x60[^\x60]*\x60?|(\$\w*\$)[^]*?(?:\1|$)|(--[^\n]*|/\*[^]*?(?:\*/|$))`;
/** With texts in which a backslash is a character, and in which it escapes one. */
const DIALECTS = ["'[^']*'?", String.raw`'(?:\\[^]|[^'\\])*'?`].map((text) => new RegExp(`${text}|${QUOTED}`, 'g'));

/** In doubt false: an older worker refuses such a statement, and does not misread it. */
function hasSeveral(statement: string): boolean {
  return DIALECTS.every((quoted) => {
    const bare = statement.replace(quoted, (_, __, comment: string | undefined) => (comment === undefined ? '?' : ' '));
    return bare.split(';').filter((part) => part.trim() !== '').length > 1;
  });
}
