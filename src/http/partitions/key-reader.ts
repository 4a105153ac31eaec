/**
 * KeyReader: the keyed state of a job at one position, from its changelog. The owners of the partitions take no part.
 *
 * The value of a key is its last row up to that position. A partition that does not fit into memory is read in several passes, each
 * for the next range of keys.
 *
 * Invariant: one turn of the event loop handles at most one batch.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Field, type RecordBatch, Schema, Utf8 } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import { BATCH_BYTES_TARGET, BATCH_ROWS } from '../../base/limits.ts';
import type { Point, Range } from '../../base/types.ts';
import { MIB } from '../../base/units.ts';
import { batchOf, dataOf } from '../../data/arrow/column-builder.ts';
import type { BatchSource } from '../../data/arrow/sources.ts';
import { changesOf, DELETED } from '../../data/keyed/changelog.ts';
import { hashedPartition } from '../../data/keyed/key-hash.ts';
import { LogReader, type LogSource } from './log-reader.ts';
import { sortedKeys } from './sorted-keys.ts';

/** Of the keys and values of one pass: some 350,000 keys with numbers. A larger Map stalls the node when it grows. */
const PASS_BYTES_MAX = 32 * MIB;
/** Heap of an entry of a Map and its two strings, without their characters. */
const ENTRY_BYTES = 80;

/** Enough to find the last third of the keys within a few percent. */
const SAMPLE_KEYS = 1_024;

const KEYS_SCHEMA = new Schema([new Field('key', new Utf8()), new Field('value', new Utf8())]);

export class KeyReader {
  readonly #log: LogReader;
  readonly #rows: readonly Range[];
  readonly #position: Point;

  constructor(source: LogSource, position: Point) {
    this.#log = new LogReader(source);
    this.#rows = source.log.rows;
    this.#position = position;
  }

  /** Columns `key` and `value`: partition after partition, each sorted by key. @throws PolarisError TRANSFER_BROKEN */
  async *all(passBytesMax = PASS_BYTES_MAX): BatchSource {
    yield keysBatch([], []);
    for (const partition of this.#rows.keys()) {
      for (let first: string | null = ''; first !== null; ) {
        const range: KeyRange = new KeyRange(first);
        for await (const batch of this.#changes(partition)) {
          for (const { key, value, position } of changesOf(batch)) {
            if (key !== null && position <= this.#position) range.set(key, value);
          }
          await range.shrinkTo(passBytesMax);
        }
        yield* range.batches();
        first = range.end;
      }
    }
  }

  /** The row of one key; null if it has no value. @throws PolarisError TRANSFER_BROKEN */
  async one(key: string): Promise<RecordBatch | null> {
    // Its job type may have chosen another partition.
    for (const partition of new Set([hashedPartition(key, this.#rows.length), ...this.#rows.keys()])) {
      let value: string | null = null;
      for await (const batch of this.#changes(partition)) {
        if (!mayHave(batch, key)) continue;
        const last = changesOf(batch).findLast((change) => change.key === key && change.position <= this.#position);
        if (last !== undefined) value = last.value;
      }
      if (value !== null) return value === DELETED ? null : keysBatch([key], [value]);
    }
    return null;
  }

  async *#changes(partition: number): BatchSource {
    try {
      for await (const { batch } of this.#log.partition(partition, this.#rows[partition]!)) {
        yield batch;
        await nextTurn();
      }
    } catch (cause) {
      if (!(cause instanceof PolarisError) || cause.code !== 'ROWS_DROPPED') throw cause;
      const detail = `the keys at row ${this.#position} were compacted while they were read; read them again`;
      throw new PolarisError('TRANSFER_BROKEN', detail, { cause });
    }
  }
}

/** The values of the keys from `first` to before `end`. */
class KeyRange {
  /** Null: all further keys. */
  end: string | null = null;
  readonly #first: string;
  readonly #values = new Map<string, string>();
  #bytes = 0;

  constructor(first: string) {
    this.#first = first;
  }

  set(key: string, value: string): void {
    if (key < this.#first || (this.end !== null && key >= this.end)) return;
    this.#bytes += bytesOf(key, value) - bytesOf(key, this.#values.get(key) ?? DELETED);
    if (value === DELETED) this.#values.delete(key);
    else this.#values.set(key, value);
  }

  /** While it is larger, it gives up the last third of its keys. A sample says which, since to sort all takes far longer. */
  async shrinkTo(bytesMax: number): Promise<void> {
    while (this.#bytes > bytesMax && this.#values.size > 1) {
      const keys = [...this.#values.keys()];
      const stride = Math.ceil(keys.length / SAMPLE_KEYS);
      const sample = keys.filter((_, at) => at % stride === 0).sort();
      const end = sample[Math.floor((sample.length * 2) / 3)]!;
      for (const [at, key] of keys.entries()) {
        if (key >= end) this.set(key, DELETED);
        if (at % BATCH_ROWS === 0) await nextTurn();
      }
      this.end = end;
    }
  }

  async *batches(): BatchSource {
    const keys = await sortedKeys([...this.#values.keys()]);
    for (let start = 0, end = 0; start < keys.length; start = end) {
      const values: string[] = [];
      for (let bytes = 0; end < keys.length && end - start < BATCH_ROWS && bytes < BATCH_BYTES_TARGET; end++) {
        const value = this.#values.get(keys[end]!)!;
        values.push(value);
        bytes += bytesOf(keys[end]!, value);
      }
      yield keysBatch(keys.slice(start, end), values);
      await nextTurn();
    }
  }
}

function bytesOf(key: string, value: string): number {
  return value === DELETED ? 0 : ENTRY_BYTES + key.length + value.length;
}

/** Searches the bytes of all keys, which costs far less than to decode them. */
function mayHave({ data }: RecordBatch, key: string): boolean {
  const { values, valueOffsets, length } = data.children[0]!;
  const { buffer, byteOffset, byteLength } = values.subarray(valueOffsets[0], valueOffsets[length]) as Uint8Array;
  return Buffer.from(buffer, byteOffset, byteLength).includes(key);
}

function keysBatch(keys: readonly string[], values: readonly string[]): RecordBatch {
  return batchOf(KEYS_SCHEMA, [dataOf(new Utf8(), keys), dataOf(new Utf8(), values)]);
}
