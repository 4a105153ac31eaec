/**
 * The content of a blob that replaces neighbouring outputs, or one with its late ones: their rows, and the points that emitted these.
 *
 * Invariants: no origin spans the end of one of the outputs, so a follower at that point can continue · none spans points that may
 * get a late output, so that finds its place.
 */

import type { RecordBatch } from 'apache-arrow';
import { encodeOrigins, ORIGINS_LENGTH_MAX, type Origin, originsOf } from '../../base/row-origins.ts';
import { firstFrom } from '../../base/search.ts';
import type { Range } from '../../base/types.ts';
import { firstWithLate } from '../../state/job/outputs.ts';
import type { Output } from '../../state/model/job-types.ts';
import { contains } from '../../state/model/range-list.ts';
import type { JobView } from '../../state/model/views.ts';
import type { BatchSource } from '../arrow/sources.ts';
import type { ReplicatedBlobStore } from './replicated-blob-store.ts';
import { batchesOf } from './task-blobs.ts';

export interface MergedOutputs {
  readonly rows: (blobStore: Pick<ReplicatedBlobStore, 'open'>, signal: AbortSignal) => BatchSource;
  /** Known once the rows were read. */
  readonly origins: () => string;
}

/** @param job as it is when the merge is planned. @param keepsKinds false before protocol version 8 */
export function mergedOutputs(
  outputs: readonly Output[],
  job: Pick<JobView, 'coverage' | 'outputs'>,
  keepsKinds = true,
): MergedOutputs {
  const { coverage, outputs: all } = job;
  const staysEmpty = (gap: Range): boolean =>
    contains(coverage, gap) && (all[firstFrom(all, gap.start)]?.start ?? gap.end) >= gap.end;
  const wholes = outputs.map(({ start, end, handle }): Origin => ({ start, end, rows: handle.rows }));
  const texts: (string | null)[] = [];
  const encode = (origins: Origin[]): string =>
    encodeOrigins(
      outputs[0]?.start ?? 0,
      origins.sort((one, other) => one.start - other.start),
    );
  const originsAt = (at: number): Origin[] =>
    wholes[at]!.rows > 0 ? [...originsOf(texts[at] ?? null, wholes[at]!)] : [];
  return {
    async *rows(blobStore, signal) {
      const [{ commonColumns }, { fitted }] = await Promise.all([
        import('./common-columns.ts'),
        import('../rows/row-batches.ts'),
      ]);
      const common = await commonColumns(
        blobStore,
        outputs.map(({ handle }) => handle),
        keepsKinds,
      );
      async function* read(at: number): AsyncGenerator<RecordBatch> {
        const { handle } = outputs[at]!;
        const batches = batchesOf(blobStore, { handle, start: 0, end: handle.rows }, signal, ({ origins }) => {
          texts[at] = origins;
        });
        for await (const batch of batches) yield common === null ? batch : fitted(batch, common);
      }
      let next = 0;
      if (firstWithLate(outputs) === 0) {
        let [row, places]: [number, readonly number[] | null] = [0, null];
        next = 1;
        for await (const batch of read(0)) {
          places ??= rowsBeforeEach(originsAt(0), outputs);
          let from = 0;
          for (; next < outputs.length && places[next]! < row + batch.numRows; next++) {
            if (places[next]! - row > from) yield batch.slice(from, places[next]! - row);
            from = places[next]! - row;
            yield* read(next);
          }
          yield batch.slice(from);
          row += batch.numRows;
        }
      }
      for (; next < outputs.length; next++) yield* read(next);
    },
    origins() {
      const text = encode(wholes.flatMap((_, at) => originsAt(at)));
      if (text.length <= ORIGINS_LENGTH_MAX) return text;
      return encode(wholes.flatMap((_, at) => coarse(originsAt(at), staysEmpty)));
    },
  };
}

/** Joins neighbours, unless rows may come between them. */
function coarse(origins: readonly Origin[], staysEmpty: (gap: Range) => boolean): Origin[] {
  const joined: Origin[] = [];
  for (const origin of origins) {
    const last = joined.at(-1);
    if (last !== undefined && (last.end === origin.start || staysEmpty({ start: last.end, end: origin.start }))) {
      joined[joined.length - 1] = { start: last.start, end: origin.end, rows: last.rows + origin.rows };
    } else joined.push(origin);
  }
  return joined;
}

/** For each output, the rows of the origins that begin before it. */
function rowsBeforeEach(origins: readonly Origin[], outputs: readonly Output[]): readonly number[] {
  let [at, rows] = [0, 0];
  return outputs.map(({ start }) => {
    for (; at < origins.length && origins[at]!.start < start; at++) rows += origins[at]!.rows;
    return rows;
  });
}
