/**
 * Amendments: the fields that a command gives to a job which has begun with others.
 *
 * Three versions are compared: the submit, the job as it is now, and the command. A field that the command has as in
 * the submit is not a request to change it back, so the first command continues a job after `job set` or `--amend`.
 */

import type { Json } from '../../base/types.ts';
import type { SubmitRequest } from '../../client/polaris-client.ts';
import {
  type FieldDifference,
  type FieldPath,
  type Fields,
  fieldDifferences,
  isFields,
  isReordering,
  isTuning,
  partOf,
  resizesChunks,
} from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { isContinuable } from '../../protocol/api/reuse.ts';
import { isFunction } from '../../state/model/job-code.ts';
import { tuningOf } from './identity.ts';

const HTTP_FIELDS = ['url', 'method', 'headers', 'body', 'form', 'allowBraces', 'match'];
const FUNCTION_FIELDS = ['params', 'python'];
/** Fields that say what is done with a row, and neither which rows there are nor which columns the result has. */
const AMENDABLE = new Map([
  ['http', HTTP_FIELDS],
  ['exec', ['command', 'shell', 'env', 'cwd', 'line', 'linePoints']],
  [
    'sql',
    [
      'statement',
      'select',
      'check',
      'match',
      'params',
      'python',
      'allow',
      ...HTTP_FIELDS.map((field) => `http.${field}`),
    ],
  ],
]);
/** Tuning fields that are removed if the command leaves them out. All others then keep the job's value. */
const REMOVABLE = ['expect', 'when', 'spend', 'newKeys'];

/** All that differs between a job and a command, but for the fields of adjustments.ts. */
export function differencesOf(job: JobJson, { name, metadata = {} }: SubmitRequest): readonly FieldDifference[] {
  const { settable, optional } = tuningOf(name);
  return compareFields(job, job.metadata, metadata).filter(({ path, kind, after }) => {
    if (kind !== 'tuning') return true;
    if ([...settable, ...optional].includes(path[0] ?? '')) return false;
    return after !== undefined || REMOVABLE.includes(path.at(-1) ?? '');
  });
}

/**
 * The size of the chunks of a function or a backfill is tuning while the job has rows left. After that, another size
 * asks for a new job, as any other field does. The chunks of `http` keep their size, since their idempotency keys name
 * their edges.
 */
function compareFields(job: JobJson, before: Json, after: Json): readonly FieldDifference[] {
  const mayResize = (isFunction(job.code) || job.name === 'sql') && isContinuable(job);
  return fieldDifferences(job.name, before, after, job.keepsKeyOrder).map((one) =>
    mayResize && resizesChunks(one) ? { ...one, kind: 'tuning' } : one,
  );
}

/**
 * Returns the differences that are new with this command. Fields of the kind `work` change together, since a mix of two
 * versions would be a third version.
 */
export function requestedChanges(job: JobJson, request: SubmitRequest): readonly FieldDifference[] {
  const sinceSubmit = compareFields(job, job.submittedMetadata ?? job.metadata, request.metadata ?? {});
  const paths = new Set(namesOf(sinceSubmit));
  const isOtherWork = sinceSubmit.some(({ kind }) => kind === 'work');
  return differencesOf(job, request).filter(
    ({ path, kind }) => paths.has(path.join('.')) || (kind === 'work' && isOtherWork),
  );
}

/** Returns the names of the changes of a command with the job's key. That key ignores the order inside a field. */
export function reorderedFields(job: JobJson, request: SubmitRequest): readonly string[] {
  const sinceSubmit = compareFields(job, job.submittedMetadata ?? job.metadata, request.metadata ?? {});
  const isReordered = sinceSubmit.some((one) => needsConsent(one) && isReordering(one));
  return isReordered ? namesOf(requestedChanges(job, request).filter(needsConsent)) : [];
}

/** Returns the tuning fields that the job keeps although the command leaves them out. */
export function omittedTuning(job: JobJson, { name, metadata = {} }: SubmitRequest): Fields {
  const isKept = (field: string): boolean =>
    isTuning(name, [field]) && !REMOVABLE.includes(field) && !(field in metadata);
  return Object.fromEntries(
    Object.entries(isFields(job.metadata) ? job.metadata : {}).filter(([field]) => isKept(field)),
  );
}

/** Whether the difference may give other effects or results, so that the user must ask for it. */
export function needsConsent({ kind }: FieldDifference): boolean {
  return kind === 'work' || kind === 'tokens';
}

/** Whether a job that has begun can take the new value. */
export function isAmendable(job: JobJson, { path, kind, after }: FieldDifference): boolean {
  if (job.name === 'sql' && kind === 'access') return true;
  if (kind === 'tuning') return true;
  const field = path.slice(0, path[0] === 'http' ? 2 : 1).join('.');
  // In a change, null removes a field.
  return after !== null && amendableFields(job).includes(field);
}

export function amendableFields({ name, code }: JobJson): readonly string[] {
  return isFunction(code) ? FUNCTION_FIELDS : (AMENDABLE.get(name) ?? []);
}

/** The argument of `set`: whole fields of the top level, with null for those that are removed. */
export function fieldsToSet({ metadata }: JobJson, differences: readonly FieldDifference[], wanted: Json = {}): Fields {
  const patched = differences.reduce<Json | undefined>((all, { path, after }) => withPart(all, path, after), metadata);
  // A new param takes the place that it has in the command, or the next command would find another order.
  const params = partOf(patched, ['params']);
  const names = Object.keys(partOf(wanted, ['params']) ?? {});
  const inOrder = Object.entries(params ?? {}).sort(([one], [other]) => names.indexOf(one) - names.indexOf(other));
  const changed = isFields(params) ? withPart(patched, ['params'], Object.fromEntries(inOrder)) : patched;
  return Object.fromEntries(differences.map(({ path: [field = ''] }) => [field, partOf(changed, [field]) ?? null]));
}

function withPart(whole: Json | undefined, [name, ...rest]: FieldPath, value: Json | undefined): Json | undefined {
  if (name === undefined) return value;
  const parts = new Map(Object.entries(isFields(whole) ? whole : {}));
  const part = withPart(parts.get(name), rest, value);
  if (part === undefined) parts.delete(name);
  else parts.set(name, part);
  return Object.fromEntries(parts);
}

/** Returns the field names without their values, so they are safe to print. */
export function namesOf(differences: readonly FieldDifference[]): readonly string[] {
  return differences.map(({ path }) => path.join('.'));
}

export const NOTHING_TO_AMEND =
  'there is no unfinished job of a similar command over the same input or range; nothing ran. Leave out --amend to run all rows';
