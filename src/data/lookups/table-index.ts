/**
 * TableIndex: a hash index over one column of a table. It holds only row numbers, in typed arrays, and builds a row when
 * job code asks for it. So it takes at most 28 bytes per row, and nothing of the heap.
 *
 * Invariant: the rows of a key are chained in the order of the table.
 */
import { inspect } from 'node:util';
import type { RecordBatch } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import type { Range } from '../../base/types.ts';
import { isHidden, ORIGINAL_COLUMN } from '../rows/plain-rows.ts';
import { IndexedRows } from './indexed-rows.ts';
import type { Lookup } from './lookup.ts';
import { formOf, hashOf, KINDS, kindOfKey, kindsText } from './lookup-keys.ts';

/** At most this share of the slots is used, so that a search ends after few of them. */
const LOAD_MAX = 2 / 3;
/** Integer keys are their own slots if their range is at most this many times their count. That saves cache misses. */
const DENSE_RANGE_MAX = 4;

/**
 * @param table the name of the table, for messages
 * @throws PolarisError BAD_OPTION if the table lacks the column, BAD_DATA if that has objects or lists
 */
export function lookupOf(batches: readonly RecordBatch[], table: string, column: string): Lookup {
  const names = new Set(batches.flatMap(({ schema }) => schema.fields.map(({ name }) => name)));
  const columns = [...names].filter((name) => !isHidden(name) && name !== ORIGINAL_COLUMN);
  // An empty list of rows has no columns.
  if (columns.length > 0 && !columns.includes(column))
    throw new PolarisError(
      'BAD_OPTION',
      `the table "${table}" has no column "${column}": it has ${columns.join(', ')}`,
    );
  const index = new TableIndex(new IndexedRows(batches, column), `column "${column}" of the table "${table}"`);
  // All tasks of the thread share the object, and may pass its methods on as functions.
  return Object.freeze({ get: (key: unknown) => index.get(key), all: (key: unknown) => index.all(key) });
}

class TableIndex {
  readonly #rows: IndexedRows;
  readonly #place: string;
  /**
   * Each slot has the first row of its key. The row counts from 1, is 0 in a free slot, and is negative if more follow.
   * Unless the keys are dense, the hash of the key precedes it.
   */
  readonly #slots: Int32Array;
  /** The range of the keys if they are dense integers, and otherwise null. The slot after theirs stays free. */
  readonly #dense: Range | null;
  /** The next row with the same key, counted from 1. Null while all keys differ. */
  #next: Int32Array | null = null;
  #kinds = 0;

  constructor(rows: IndexedRows, place: string) {
    this.#rows = rows;
    this.#place = place;
    const dense = denseRangeOf(rows);
    const hashedLength = 2 * 2 ** Math.ceil(Math.log2(rows.count / LOAD_MAX + 1));
    this.#dense = dense;
    // A new page that is read before it is written faults twice.
    this.#slots = new Int32Array(dense === null ? hashedLength : dense.end - dense.start + 1).fill(0);
    for (let row = rows.count - 1; row >= 0; row--) this.#prepend(row);
  }

  get(key: unknown): Record<string, unknown> | undefined {
    const first = this.#first(key);
    if (first >= 0) return first === 0 ? undefined : this.#rows.row(first - 1);
    throw new PolarisError(
      'BAD_DATA',
      `${this.#place} has ${shown(key)} in several rows: remove the duplicates, or get each row with all()`,
    );
  }

  all(key: unknown): Record<string, unknown>[] {
    const rows = [];
    for (let row = Math.abs(this.#first(key)); row !== 0; row = this.#next?.[row - 1] ?? 0)
      rows.push(this.#rows.row(row - 1));
    return rows;
  }

  #prepend(row: number): void {
    const key = this.#rows.cell(row);
    const kind = kindOfKey(key);
    if (kind === KINDS.none) return;
    if (kind === KINDS.objects) throw new PolarisError('BAD_DATA', `${this.#place} has ${notAKey(key)}`);
    this.#kinds |= kind;
    const slot = this.#slotOf(key, kind);
    const later = this.#slots[slot]!;
    this.#slots[slot] = later === 0 ? row + 1 : -(row + 1);
    if (later === 0) return;
    this.#next ??= new Int32Array(this.#rows.count);
    this.#next[row] = Math.abs(later);
  }

  /** Returns the slot with the key, or the free one where it belongs. A free slot gets the hash, which has no effect. */
  #slotOf(key: unknown, kind: number): number {
    const slots = this.#slots;
    const form = formOf(key);
    if (this.#dense !== null) {
      const { start, end } = this.#dense;
      const isInside =
        kind === KINDS.numbers && Number.isInteger(form) && (form as number) >= start && (form as number) < end;
      return (isInside ? (form as number) : end) - start;
    }
    const hash = hashOf(form);
    const mask = slots.length - 1;
    let slot = (hash & mask) | 1;
    for (; slots[slot] !== 0; slot = (slot + 2) & mask) {
      if (slots[slot - 1] !== hash) continue;
      const other = this.#rows.cell(Math.abs(slots[slot]!) - 1);
      if (other === key || (kindOfKey(other) === kind && formOf(other) === form)) return slot;
    }
    slots[slot - 1] = hash;
    return slot;
  }

  /** Returns the first row with the key, as a slot has it. */
  #first(key: unknown): number {
    const kind = kindOfKey(key);
    if (kind === KINDS.none) return 0;
    if (kind === KINDS.objects) throw new PolarisError('BAD_DATA', `the key for ${this.#place} is ${notAKey(key)}`);
    const first = this.#slots[this.#slotOf(key, kind)]!;
    if (first === 0 && (this.#kinds & ~kind) !== 0) this.#checkMiss(key, kind);
    return first;
  }

  /** Refuses a key that has found nothing only because of its kind. */
  #checkMiss(key: unknown, kind: number): void {
    const other = (this.#kinds & kind) === 0 ? null : otherSpelling(key);
    if (other === undefined || (other !== null && this.#slots[this.#slotOf(other, kindOfKey(other))] === 0)) return;
    const has = other === null ? kindsText(this.#kinds) : shown(other);
    const advice = `convert the key, or store both columns with one type, as with --types NAME:utf8`;
    throw new PolarisError('BAD_DATA', `${this.#place} has ${has}, so the key ${shown(key)} finds nothing: ${advice}`);
  }
}

function denseRangeOf(rows: IndexedRows): Range | null {
  let least = Number.POSITIVE_INFINITY;
  let greatest = Number.NEGATIVE_INFINITY;
  for (let row = 0; row < rows.count; row++) {
    const key = rows.cell(row) as number | null;
    if (key === null) continue;
    if (!Number.isSafeInteger(key)) return null;
    least = Math.min(least, key);
    greatest = Math.max(greatest, key);
  }
  return least <= greatest && greatest - least < DENSE_RANGE_MAX * rows.count
    ? { start: least, end: greatest + 1 }
    : null;
}

/** Returns a number as text, and the text of a number as that number. */
function otherSpelling(key: unknown): string | number | undefined {
  if (typeof key === 'number' || typeof key === 'bigint') return String(key);
  return typeof key === 'string' && /^-?\d+(\.\d+)?$/.test(key) ? Number(key) : undefined;
}

function shown(key: unknown): string {
  return inspect(key, { depth: 0, maxStringLength: 40, maxArrayLength: 4, breakLength: Number.POSITIVE_INFINITY });
}

function notAKey(value: unknown): string {
  return `${shown(value)}, but a key is text, a number, a boolean, a Date or bytes`;
}
