/**
 * Window state: encodes open windows as one Arrow batch, and decodes it.
 *
 * The first row is the header: a JSON text with version, identity of the specification, watermark and counters. It is
 * not in the metadata of the schema, because comparisons of batches ignore metadata. Each further row is one layer of
 * one window, ordered by keys, start and layer.
 *
 * Invariant: equal windows give equal bytes.
 */

import { Bool, Field, Int64, type RecordBatch, Schema, Utf8 } from 'apache-arrow';
import { orNull } from '../../base/failures/or-null.ts';
import { integerOf, invalidState } from './accumulators.ts';
import { compareKeys, keyText, type OpenWindow } from './open-windows.ts';
import { buildBatch, type Cell, check, rowsOf } from './window-columns.ts';
import type { WindowsPlan } from './window-plan.ts';

const VERSION = 1;

export interface Counts {
  /** All added rows. */
  readonly rows: number;
  /** Late rows, counted once for each window that they were too late for. */
  readonly late: number;
  /** Rows without an event time. */
  readonly untimed: number;
  /** Rows between two windows, which exist if windows slide by more than their size. */
  readonly outside: number;
}

export interface StateHeader {
  readonly partial: boolean;
  /** -Infinity before the first row. */
  readonly watermark: number;
  /** Absent if windows close by the watermark. */
  readonly horizon?: number | undefined;
  readonly counts: Counts;
}

export interface SavedWindow extends Omit<OpenWindow, 'group' | 'queuedFor'> {
  readonly keys: readonly Cell[];
}

export function encodeState(plan: WindowsPlan, header: StateHeader, windows: readonly OpenWindow[]): RecordBatch {
  const sorted = [...windows].sort(
    (left, right) => compareKeys(left.group.keys, right.group.keys) || left.start - right.start,
  );
  const rows: Cell[][] = [[headerText(plan, header)]];
  for (const window of sorted) {
    for (const name of ['main', 'late'] as const) {
      const layer = window[name];
      if (layer === null) continue;
      const { group, start, end, emitted } = window;
      const saved = layer.accumulators.flatMap((accumulator) => accumulator.saved());
      rows.push([null, start, end, name === 'late', emitted, layer.count, ...group.keys, ...saved]);
    }
  }
  return buildBatch(stateSchema(plan), rows);
}

/**
 * Decodes a state that may be split into several batches. @throws PolarisError BAD_WINDOWS when it is of another
 * specification.
 */
export function decodeState(
  plan: WindowsPlan,
  ...pieces: readonly RecordBatch[]
): { readonly header: StateHeader; readonly windows: readonly SavedWindow[] } {
  const rows = stateRows(plan, pieces);
  const [first] = rows.next().value ?? [];
  const header = decodeHeader(plan, first ?? null);
  const windows = new Map<string, SavedWindow>();
  for (const [, start, end, late, emitted, count, ...rest] of rows) {
    const keys = rest.splice(0, plan.keys.length);
    const place = { keys, start: integerOf(start), end: integerOf(end), emitted: emitted === true };
    const id = `${place.start}/${keyText(keys)}`;
    const window = windows.get(id) ?? { ...place, main: null, late: null };
    windows.set(id, window);
    const accumulators = plan.aggregates.map(({ kind }) => kind.restore(rest.splice(0, kind.savedFields.length)));
    window[late === true ? 'late' : 'main'] = { count: integerOf(count), accumulators };
  }
  return { header, windows: [...windows.values()] };
}

/** Yields the rows of all pieces. */
function* stateRows(plan: WindowsPlan, pieces: readonly RecordBatch[]): Generator<Cell[], undefined> {
  const schema = stateSchema(plan);
  for (const piece of pieces) {
    check(
      schemaText(piece.schema) === schemaText(schema),
      'the saved state has other columns than this specification requires',
    );
    yield* rowsOf(piece);
  }
}

function stateSchema({ keyFields, aggregates }: WindowsPlan): Schema {
  // Names may occur twice, since a state is read by position.
  return new Schema([
    new Field('header', new Utf8(), true),
    new Field('start', new Int64(), true),
    new Field('end', new Int64(), true),
    new Field('late', new Bool(), true),
    new Field('fired', new Bool(), true),
    new Field('rows', new Int64(), true),
    ...keyFields.map(({ name, type }) => new Field(`key.${name}`, type, true)),
    ...aggregates.flatMap(({ kind }) => kind.savedFields),
  ]);
}

function schemaText(schema: Schema): string {
  return JSON.stringify(schema.fields.map(({ name, type }) => [name, String(type)]));
}

function headerText(plan: WindowsPlan, { partial, watermark, horizon, counts }: StateHeader): string {
  const { rows, late, untimed, outside } = counts;
  const savedWatermark = Number.isFinite(watermark) ? watermark + 0 : null;
  const numbers = [rows, late, untimed, outside, ...(horizon === undefined ? [] : [horizon])];
  return JSON.stringify([VERSION, plan.identity, partial, savedWatermark, ...numbers]);
}

function decodeHeader(plan: WindowsPlan, text: Cell): StateHeader {
  const header: unknown = orNull(() => JSON.parse(String(text)));
  if (!Array.isArray(header)) throw invalidState();
  const [version, identity, partial, watermark, ...numbers]: unknown[] = header;
  check(version === VERSION, 'the state was saved by another version of Polaris');
  check(identity === plan.identity, 'the state was saved with another specification of windows');
  const [rows = 0, late = 0, untimed = 0, outside, horizon] = numbers.map(integerOf);
  if (typeof partial !== 'boolean' || outside === undefined) throw invalidState();
  return {
    partial,
    watermark: watermark === null ? Number.NEGATIVE_INFINITY : integerOf(watermark),
    horizon,
    counts: { rows, late, untimed, outside },
  };
}
