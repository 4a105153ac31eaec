/**
 * Words: the rows of simulated jobs with keyed state, as a function of the point, and the contents of their blobs.
 *
 * Such a job keeps the running total of each word. While a total is odd, the word has a second key with a large value,
 * so keys are deleted as well, and changelogs are compacted after a few rows.
 */
import { createHash } from 'node:crypto';
import { must } from '../../../src/base/assert.ts';
import type { BlobHash, Handle } from '../../../src/base/tables/handle.ts';
import type { Point, Range } from '../../../src/base/types.ts';
import { KIB } from '../../../src/base/units.ts';
import type { Change } from '../../../src/data/keyed/changelog.ts';
import { hashedPartition } from '../../../src/data/keyed/key-hash.ts';
import type { LogName } from '../../../src/state/model/partition-types.ts';
import type { Slice } from '../../../src/state/model/stream-types.ts';

export const KEYED_TYPE = 'totals';
export const ODD_SUFFIX = ' is odd';
export const ODD_VALUE = 'x'.repeat(12 * KIB);
export const ROW_BYTES = 100;

const WORDS_PER_POINT = 3;
const SCHEMAS = { changes: 'c4a96e5000000001', results: '4e50175000000001' } as const;

export interface KeyedModel {
  readonly partitions: number;
  /** Number of different words. */
  readonly wordCount: number;
  /** `apply` throws for the first word of these points. */
  readonly badPoints: ReadonlySet<Point>;
}

export interface Occurrence {
  readonly point: Point;
  readonly word: string;
  readonly isBad: boolean;
}

/** The rows of one partition that these points emit, in order. */
export function occurrences(model: KeyedModel, partition: number, { start, end }: Range): Occurrence[] {
  const found: Occurrence[] = [];
  for (let point = start; point < end; point++) {
    for (const [place, word] of wordsOf(model, point).entries()) {
      if (hashedPartition(word, model.partitions) !== partition) continue;
      found.push({ point, word, isBad: place === 0 && model.badPoints.has(point) });
    }
  }
  return found;
}

export function wordsOf({ wordCount }: KeyedModel, point: Point): string[] {
  const words: string[] = [];
  for (let place = 0; place < WORDS_PER_POINT; place++) {
    const mixed = Math.imul(point * WORDS_PER_POINT + place, 0x9e3779b1);
    words.push(`word-${(Math.imul(mixed ^ (mixed >>> 15), 0x85ebca6b) >>> 8) % wordCount}`);
  }
  return words;
}

/** A row of the result has the columns of a changelog: the word, its total, and the point of its occurrence. */
export function totalRow(word: string, total: number, point: Point): Change {
  return { key: word, value: String(total), position: point };
}

/** The rows of changelogs and results, by hash. Equal rows are the same blob. */
export class RowBlobs {
  readonly #rows = new Map<BlobHash, readonly Change[]>();

  write(log: LogName, rows: readonly Change[]): Handle {
    const text = rows.map(({ key, value, position }) => `${key}=${shortValue(value)}@${position}`).join();
    const hash = createHash('sha256').update(`${log}/${text}`).digest('hex');
    this.#rows.set(hash, rows);
    return { hash, bytes: ROW_BYTES * rows.length, rows: rows.length, schema: SCHEMAS[log] };
  }

  read(slices: readonly Slice[]): Change[] {
    const rows: Change[] = [];
    for (const { handle, offset, start, end } of slices) {
      rows.push(...must(this.#rows.get(handle.hash), 'a blob that was written').slice(offset, offset + end - start));
    }
    return rows;
  }
}

/** There is only one large value. */
export function shortValue(value: string): string {
  return value.length < ODD_VALUE.length ? value : 'large';
}
