/**
 * Window plan: validates a `WindowsSpec` against the columns of the input and prepares it for the engine.
 *
 * Invariant: all errors of a specification are found before the first row is processed, and name the column.
 */

import { Bool, DataType, Field, Schema, TimestampMillisecond } from 'apache-arrow';
import { type AccumulatorKind, accumulatorKind } from './accumulators.ts';
import { check, isKeyType, isTimeType, valueTypeOf } from './window-columns.ts';
import {
  AGGREGATE_FUNCTIONS,
  type AggregateFunction,
  LATE_POLICIES,
  type LatePolicy,
  type WindowShape,
  type WindowsSpec,
} from './window-spec.ts';

/** Maximum open windows over all keys. With three aggregates they take about 150 MiB of heap (THREAD_HEAP_MB). */
export const WINDOWS_OPEN_MAX = 250_000;
/** Maximum windows per row. Beyond this, sliding windows cost more than their rows. */
export const WINDOWS_PER_ROW_MAX = 1_000;
/** Maximum number of key columns, and of aggregates. */
const WINDOW_COLUMNS_MAX = 64;
/** 100 years, the maximum for sizes, gaps and lateness. Added to the latest valid date it is still a safe integer. */
export const WINDOW_MS_MAX = 100 * 366 * 24 * 3_600_000;

export interface EngineSpec extends WindowsSpec {
  /** Whether windows stay open after the watermark has passed them, until their room is needed. */
  readonly keepsOpen?: boolean;
}

interface PlannedAggregate {
  readonly fn: AggregateFunction;
  readonly column: string | null;
  readonly kind: AccumulatorKind;
}

/** A specification that has been validated against a schema. */
export interface WindowsPlan {
  readonly time: string;
  readonly timeUnit: WindowsSpec['timeUnit'];
  readonly keys: readonly string[];
  readonly shape: WindowShape;
  readonly aggregates: readonly PlannedAggregate[];
  readonly latenessMs: number;
  readonly late: LatePolicy;
  readonly keepsOpen: boolean;
  readonly openMax: number;
  /** The columns that every batch must have, with their types. */
  readonly types: ReadonlyMap<string, DataType>;
  readonly keyFields: readonly Field[];
  readonly output: Schema;
  /** Equal for specifications with equal results. A saved state is only accepted with an equal identity. */
  readonly identity: string;
}

/** @throws PolarisError BAD_WINDOWS with the first problem. */
export function planWindows(spec: EngineSpec, schema: Schema): WindowsPlan {
  const { time, timeUnit, keys = [], window: shape, allowedLatenessMs: latenessMs = 0, late = 'drop' } = spec;
  const openMax = spec.openMax ?? WINDOWS_OPEN_MAX;
  const keepsOpen = spec.keepsOpen === true;
  checkShape(shape);
  check([undefined, 's', 'ms'].includes(timeUnit), `timeUnit must be s or ms, not "${timeUnit}"`);
  checkRange('allowedLatenessMs', latenessMs, 0, WINDOW_MS_MAX);
  check(LATE_POLICIES.includes(late), `late must be one of ${LATE_POLICIES.join(', ')}, not "${late}"`);
  checkRange('openMax', openMax, 1, WINDOWS_OPEN_MAX);
  checkCount('keys', keys.length, 0);
  checkCount('aggregates', spec.aggregates.length, 1);
  const types = new Map<string, DataType>();
  const take = (name: string): DataType => {
    const type = typeOf(schema, name);
    types.set(name, type);
    return type;
  };
  const timeType = take(time);
  check(
    isTimeType(timeType),
    `column "${time}" has the type ${timeType}; event times must be timestamps, dates or numbers. Emit Dates, or read the input with --types ${time}:timestamp`,
  );
  const keyFields = keys.map((name) => {
    const type = take(name);
    check(
      isKeyType(type),
      `column "${name}" has the type ${type}; keys must be integers, booleans, text, dates or timestamps`,
    );
    return new Field(name, type, true);
  });
  const aggregates = spec.aggregates.map(({ fn, column, as }) => {
    check(
      AGGREGATE_FUNCTIONS.includes(fn),
      `aggregate "${as}": the function "${fn}" is unknown; use one of ${AGGREGATE_FUNCTIONS.join(', ')}`,
    );
    check(column !== undefined || fn === 'count', `aggregate "${as}": ${fn} needs a column`);
    return { fn, column: column ?? null, kind: accumulatorKind(fn, as, column === undefined ? null : take(column)) };
  });
  const output = outputSchema(timeType, keyFields, aggregates, late);
  const texts = [...types].map(([name, type]) => [name, String(type)]);
  const identity = JSON.stringify([
    1,
    time,
    keys,
    identityOf(shape),
    spec.aggregates.map(({ fn, column, as }) => [fn, column ?? null, as]),
    latenessMs,
    late,
    texts,
    ...(timeUnit === 's' ? [timeUnit] : []),
  ]);
  return {
    time,
    timeUnit,
    keys,
    shape,
    aggregates,
    latenessMs,
    late,
    keepsOpen,
    openMax,
    types,
    keyFields,
    output,
    identity,
  };
}

function checkShape(shape: WindowShape): void {
  const checkDuration = (what: string, ms: number) => checkRange(what, ms, 1, WINDOW_MS_MAX, ' ms');
  if (shape.type === 'session') return checkDuration('the gap of a session', shape.gapMs);
  const { type, sizeMs, slideMs, offsetMs } = shape;
  check(
    type === 'tumbling' || type === 'sliding',
    `the window type "${type}" is unknown; use tumbling, sliding or session`,
  );
  checkDuration('the size of a window', sizeMs);
  checkDuration('the slide of a window', slideMs);
  check(
    isIntegerIn(Math.abs(offsetMs), 0, WINDOW_MS_MAX),
    `the offset of a window must be at most ${WINDOW_MS_MAX} ms, not ${offsetMs}`,
  );
  const perRow = Math.ceil(sizeMs / slideMs);
  check(
    perRow <= WINDOWS_PER_ROW_MAX,
    `each row would belong to ${perRow} windows; at most ${WINDOWS_PER_ROW_MAX} are allowed`,
  );
}

function checkCount(what: string, count: number, min: number): void {
  check(count >= min && count <= WINDOW_COLUMNS_MAX, `${count} ${what}; ${min} to ${WINDOW_COLUMNS_MAX} are allowed`);
}

function typeOf(schema: Schema, name: string): DataType {
  const fields = schema.fields.filter((field) => field.name === name);
  check(
    fields.length === 1,
    `the input must have one column "${name}", not ${fields.length}; its columns are ${schema.names.join(', ')}`,
  );
  return valueTypeOf(fields[0]!.type);
}

function outputSchema(timeType: DataType, keys: Field[], aggregates: PlannedAggregate[], late: LatePolicy): Schema {
  const moment = new TimestampMillisecond(DataType.isTimestamp(timeType) ? timeType.timezone : null);
  const fields = [
    new Field('window_start', moment, false),
    new Field('window_end', moment, false),
    ...keys,
    ...aggregates.map(({ kind }) => kind.field),
    new Field('late', new Bool(), false),
    ...(late === 'fire' ? [new Field('alone', new Bool(), false)] : []),
  ];
  return resultSchema(fields);
}

/** @throws PolarisError BAD_WINDOWS when two columns have one name. */
export function resultSchema(fields: Field[]): Schema {
  const names = new Set<string>();
  for (const { name } of fields) {
    check(!names.has(name), `the result would have two columns "${name}"; rename one`);
    names.add(name);
  }
  return new Schema(fields);
}

function identityOf(shape: WindowShape): readonly (string | number)[] {
  if (shape.type === 'session') return ['session', shape.gapMs];
  const { sizeMs, slideMs, offsetMs } = shape;
  // Tumbling windows are sliding ones, and offsets that differ by whole slides give the same windows.
  const shift = offsetMs % slideMs;
  return ['fixed', sizeMs, slideMs, shift < 0 ? shift + slideMs : shift + 0];
}

function checkRange(what: string, value: number, min: number, max: number, unit = ''): void {
  check(isIntegerIn(value, min, max), `${what} must be ${min} to ${max}${unit}, not ${value}`);
}

function isIntegerIn(value: number, min: number, max: number): boolean {
  return Number.isSafeInteger(value) && value >= min && value <= max;
}
