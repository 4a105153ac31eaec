/**
 * The outputs of a loop. The column `answer` has the bytes that the script has encoded, or null if it could not. The node never decodes
 * them.
 */
import { Binary, Field, Int32, type RecordBatch, Schema } from 'apache-arrow';
import { BATCH_BYTES_TARGET, BATCH_ROWS } from '../../base/limits.ts';
import { encodeOrigins, type Origin, oneRowEach } from '../../base/row-origins.ts';
import type { Range } from '../../base/types.ts';
import { type Answer, UNRECORDED } from '../../client/loop/protocol.ts';
import { setBit } from '../../data/arrow/bits.ts';
import { batchOf, makeColumn } from '../../data/arrow/column-builder.ts';
import type { ReplicatedBlobStore } from '../../data/blobs/replicated-blob-store.ts';
import { batchesOf, storeRows } from '../../data/blobs/task-blobs.ts';
import type { Output, StampedOutput } from '../../state/model/job-types.ts';
import type { AnswerRun } from './answer-run.ts';

export type AnswerStore = Pick<ReplicatedBlobStore, 'open' | 'store' | 'retain'>;

const [POINT, ANSWER] = [new Field('point', new Int32(), false), new Field('answer', new Binary(), true)];
const SCHEMA = new Schema([POINT, ANSWER]);
/** A longer answer is stored as several rows of its point, so that it fits into batches. */
const PIECE_BYTES = BATCH_BYTES_TARGET;
/** A run of this size ends its batch, since a batch of one run needs no copy. */
const OWN_BATCH_BYTES = BATCH_BYTES_TARGET / 8;

/** @param runs cover the range, in order */
export async function storeAnswers(
  blobs: AnswerStore,
  range: Range,
  runs: readonly AnswerRun[],
): Promise<StampedOutput> {
  const maySplit = runs.some(({ bytes }) => bytes.length > PIECE_BYTES);
  const origins = maySplit ? encodeOrigins(range.start, runs.flatMap(originsOf)) : oneRowEach(range.end - range.start);
  return { ...range, ...(await storeRows(blobs, batchesOfAnswers(runs), () => origins)) };
}

/** Yields the answers in groups of about one batch. */
export async function* loadAnswers(blobs: AnswerStore, outputs: readonly Output[]): AsyncGenerator<readonly Answer[]> {
  // The leader may merge these outputs meanwhile.
  const release = blobs.retain(outputs.map(({ handle }) => handle.hash));
  const { signal } = new AbortController();
  try {
    for (const { handle } of outputs) {
      let rows: { readonly point: number; readonly pieces: (Uint8Array | null)[] }[] = [];
      const joined = ({ point, pieces }: (typeof rows)[number]): Answer => [
        point,
        pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces as Uint8Array[]),
      ];
      for await (const batch of batchesOf(blobs, { handle, start: 0, end: handle.rows }, signal)) {
        const [points, answers] = [batch.getChild(POINT.name)!, batch.getChild(ANSWER.name)!];
        for (let at = 0; at < batch.numRows; at++) {
          const point = Number(points.get(at));
          if (rows.at(-1)?.point !== point) rows.push({ point, pieces: [] });
          rows.at(-1)!.pieces.push(answers.get(at));
        }
        // The next batch may have further pieces of the last answer.
        yield rows.slice(0, -1).map(joined);
        rows = rows.slice(-1);
      }
      yield rows.map(joined);
    }
  } finally {
    release();
  }
}

function originsOf({ start, end, index }: AnswerRun): Origin[] {
  return Array.from({ length: end - start }, (_, at) => ({
    start: start + at,
    end: start + at + 1,
    rows: Math.max(1, Math.ceil(index[2 * at + 1]! / PIECE_BYTES)),
  }));
}

async function* batchesOfAnswers(runs: readonly AnswerRun[]): AsyncGenerator<RecordBatch> {
  const [points, lengths, parts] = [[] as number[], [] as number[], [] as Uint8Array[]];
  let batchBytes = 0;
  for (const { index, bytes } of runs) {
    let [start, end] = [0, 0];
    for (let at = 0; at < index.length; at += 2) {
      let rest = index[at + 1]!;
      do {
        const length = Math.min(rest, PIECE_BYTES);
        points.push(index[at]!);
        lengths.push(length);
        rest -= length;
        end += Math.max(0, length);
        if (points.length < BATCH_ROWS && batchBytes + end - start < BATCH_BYTES_TARGET) continue;
        yield batchOfPieces(points.splice(0), lengths.splice(0), [...parts.splice(0), bytes.subarray(start, end)]);
        [start, batchBytes] = [end, 0];
      } while (rest > 0);
    }
    if (end > start) parts.push(bytes.subarray(start));
    batchBytes += end - start;
    if (batchBytes < OWN_BATCH_BYTES) continue;
    yield batchOfPieces(points.splice(0), lengths.splice(0), parts.splice(0));
    batchBytes = 0;
  }
  if (points.length > 0) yield batchOfPieces(points, lengths, parts);
}

/** @param parts the bytes of all pieces, divided in any way */
function batchOfPieces(points: number[], lengths: number[], parts: Uint8Array[]): RecordBatch {
  const { length } = points;
  const [valueOffsets, nullBitmap] = [new Int32Array(length + 1), new Uint8Array((length + 7) >> 3)];
  let nullCount = 0;
  for (let at = 0; at < length; at++) {
    valueOffsets[at + 1] = valueOffsets[at]! + Math.max(0, lengths[at]!);
    if (lengths[at] === UNRECORDED) nullCount++;
    else setBit(nullBitmap, at);
  }
  const data = parts.length === 1 ? parts[0]! : Buffer.concat(parts);
  return batchOf(SCHEMA, [
    makeColumn({ type: POINT.type, length, nullCount: 0, data: new Int32Array(points) }),
    makeColumn({ type: ANSWER.type, length, nullCount, nullBitmap, valueOffsets, data }),
  ]);
}
