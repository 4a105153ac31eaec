/**
 * Validates what the Master of a job type answers before a job starts. The answers come from job code.
 */

import { ERRORS, type ErrorCode, errorText, PolarisError } from '../../../base/errors.ts';
import { ERROR_TEXT_MAX, METADATA_BYTES_MAX, WARNINGS_MAX } from '../../../base/limits.ts';
import { withoutPasswords } from '../../../base/text/passwords.ts';
import type { Json, Point } from '../../../base/types.ts';
import type { PauseQuestion } from '../../../protocol/interfaces/env.ts';
import { BROADCAST_TABLES_MAX } from '../../../state/model/broadcast-tables.ts';
import { isDatasetName } from '../../../state/model/dataset-registry.ts';
import { orderedJson } from '../../../state/model/job-spec.ts';
import { traitsOfName } from '../../../state/model/job-traits.ts';
import type { PlacedPause } from '../../../state/model/job-types.ts';
import type { Prepared } from '../../../state/model/prepared-fields.ts';
import type { MetadataFields } from '../../../state/model/spec-changes.ts';
import { clipText } from '../../../state/model/text.ts';
import type { MasterReturn, PlanReturn, TableReturn } from '../protocol/host-messages.ts';

/** The plan of the Master; null for what it left out. */
export interface MadePlan extends Prepared {
  readonly input: string | null;
  readonly start: Point | null;
  readonly end: Point | null;
  /** Absent if the plan sets no metadata fields. */
  readonly metadata?: MetadataFields;
  /** An Arrow file with the rows that the Master made. The caller removes it. */
  readonly rowsPath?: string;
}

/** `isMetadataOptional` is ignored. The code of a stored job or schedule may return it. */
const KEYS = ['input', 'start', 'end', 'metadata', 'isMetadataOptional'];

/** What the Master returned. @throws PolarisError BAD_PLAN, or the code of an error in the request */
export function returnedValue(name: string, { error, code, lost, value }: MasterReturn): unknown {
  if (error === null) return value;
  const text = code === null ? error : error.replace(`${code}: `, '');
  // An error of `rows` is returned with its own code.
  if (code !== null && isErrorCode(code) && ERRORS[code].status < 500) throw new PolarisError(code, text);
  const outage = lost || code === 'SERVICE_UNAVAILABLE' ? { cause: new PolarisError('SERVICE_UNAVAILABLE', text) } : {};
  // Do not mention the Master for a backfill: its user wrote none, and its errors name the statement or the database.
  const detail = traitsOfName(name).isBackfill ? text : `the Master of "${name}": ${error}`;
  throw new PolarisError('BAD_PLAN', detail, outage);
}

/**
 * Why a call of a Master may succeed later: a service, its job host or this node was not available. Null for other
 * errors.
 */
export function passingCause(thrown: unknown): string | null {
  if (!(thrown instanceof PolarisError)) return null;
  const { cause } = thrown;
  if (cause instanceof PolarisError && cause.code === 'SERVICE_UNAVAILABLE') return withoutPasswords(cause.detail);
  return thrown.row.retry ? thrown.detail : null;
}

export function checkedWarnings(value: unknown): readonly string[] {
  const warnings: readonly unknown[] = Array.isArray(value) ? value.slice(0, WARNINGS_MAX) : [];
  return warnings.map((warning) => clipText(withoutPasswords(String(warning)), ERROR_TEXT_MAX));
}

/** @throws PolarisError BAD_PLAN */
export function checkedPlan(name: string, { plan: value, hasRows }: PlanReturn): Omit<MadePlan, 'rowsPath'> {
  const reject = (reason: string): never => {
    throw new PolarisError('BAD_PLAN', `the Master of "${name}": ${reason}`);
  };
  if (typeof value !== 'object' || value === null) return reject('its plan is not an object');
  const unknown = Object.keys(value).find((key) => !KEYS.includes(key));
  if (unknown !== undefined) {
    const allowed = 'input, inputRows, start, end and metadata';
    return reject(`its plan has the field ${JSON.stringify(unknown)}; allowed are ${allowed}`);
  }
  const plan = value as Readonly<Record<string, unknown>>;
  const { input = null, start = null, end = null, metadata = null } = plan;
  if (input !== null && typeof input !== 'string') return reject('the input of its plan is not the name of a dataset');
  if (!hasRows && input === null && (start === null || end === null))
    return reject('its plan has neither an input nor a range');
  for (const [field, point] of Object.entries({ start, end })) {
    if (point !== null && !Number.isSafeInteger(point)) reject(`${field} of its plan is not an integer`);
  }
  const points = { input, start, end } as MadePlan;
  const fields = metadata === null ? {} : fieldsOf(metadata, reject);
  return Object.keys(fields).length === 0 ? points : { ...points, metadata: fields };
}

/**
 * Validates the result of `placePause`, and clamps it so that at least the first point runs before the pause.
 * @throws PolarisError BAD_PLAN
 */
export function checkedPause({ name, start, end }: PauseQuestion, value: unknown): PlacedPause | null {
  if (value === null) return null;
  const { point, total } = value as PlacedPause;
  if (Number.isSafeInteger(point) && Number.isSafeInteger(total) && total >= 0) {
    return { point: Math.min(Math.max(point, start + 1), end), total };
  }
  throw new PolarisError('BAD_PLAN', `the Master of "${name}": placePause() must return the integers point and total`);
}

/**
 * Validates the list of tables again, because it comes from a process that runs job code.
 * @throws PolarisError BAD_PLAN
 */
export function checkedTables(type: string, value: unknown): readonly TableReturn[] {
  const isName = (name: unknown): boolean => typeof name === 'string' && isDatasetName(name);
  const isValid = (table: Partial<TableReturn> | null): boolean =>
    isName(table?.name) && (table?.dataset === null || isName(table?.dataset));
  if (Array.isArray(value) && value.length <= BROADCAST_TABLES_MAX && value.every(isValid)) return value;
  throw new PolarisError('BAD_PLAN', `the Master of "${type}": its list of tables is malformed`);
}

function fieldsOf(value: unknown, reject: (reason: string) => never): MetadataFields {
  let text: string;
  try {
    text = orderedJson(value as Json);
  } catch (thrown) {
    return reject(`the metadata of its plan is not JSON: ${errorText(thrown)}`);
  }
  if (!text.startsWith('{')) return reject('the metadata of its plan is not an object');
  if (Buffer.byteLength(text) <= METADATA_BYTES_MAX) return JSON.parse(text);
  return reject(`the metadata of its plan has more than ${METADATA_BYTES_MAX} bytes`);
}

function isErrorCode(code: string): code is ErrorCode {
  return Object.hasOwn(ERRORS, code);
}
