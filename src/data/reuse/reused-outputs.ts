/**
 * The outputs of reused rows: the answers of an earlier job, under their new points and in that order.
 *
 * It is a distribution sort. The new points are divided into parts, each answer goes into the bucket of its part, and
 * each part is sorted in memory and becomes one output.
 *
 * Invariants: an answer is in the outputs once for each reused row that it belongs to · an output begins and ends with
 * a reused point.
 */

import { Field, Float64, type RecordBatch, Schema } from 'apache-arrow';
import { firstAfter } from '../../base/collections/search.ts';
import { PolarisError } from '../../base/errors.ts';
import { BATCH_ROWS } from '../../base/limits.ts';
import { encodeOrigins, type Origin, oneRowEach, originsOf } from '../../base/tables/row-origins.ts';
import { rangeText } from '../../base/text/range-text.ts';
import type { Point, Range } from '../../base/types.ts';
import { MIB } from '../../base/units.ts';
import { LATE_OUTPUTS_MAX } from '../../state/codec/range-shapes.ts';
import { SEPARATE_HOLES } from '../../state/model/done-gaps.ts';
import type { Output, StampedOutput } from '../../state/model/job-types.ts';
import { REUSED_OUTPUTS_MAX } from '../../state/model/reuse.ts';
import { readArrowStream, writeArrowStream } from '../arrow/arrow-stream.ts';
import { cutBatch } from '../arrow/batch-cutter.ts';
import { batchOf, dataOf, makeColumn } from '../arrow/column-builder.ts';
import { reader } from '../arrow/column-values.ts';
import { concatBatches, takeRows } from '../arrow/row-copies.ts';
import { bytesOf, sourceOf } from '../arrow/sources.ts';
import { commonColumns, withColumns } from '../blobs/common-columns.ts';
import { batchesOf, storeRows } from '../blobs/task-blobs.ts';
import { isNumeric } from '../rows/replaced-column.ts';
import { isInferred, narrowed } from '../rows/row-batches.ts';
import { Buckets } from './buckets.ts';
import { NO_ROW } from './match-rows.ts';
import { type NewRows, type Readable, runSteps, spoolPath } from './match-tables.ts';
import { type Calls, type Earlier, type Matched, planReuse, type ReusePlan } from './reuse-plan.ts';

/** Target size of a part, which is sorted in memory and whose origins must fit into a footer. */
const PART_POINTS = 8 * BATCH_ROWS;
const PART_BYTES = 8 * MIB;
/**
 * Up to this many done ranges, each range gets separate outputs. No output is then late, so the result can be written
 * as it arrives.
 */
const SEPARATE_RANGES_MAX = 256;
/** Outputs that are stored concurrently, so that small ones share a sync. */
const STORES_AT_ONCE = 4;
/** Columns with an answer's new points, which precede its own columns in a bucket. */
const PLACE_FIELDS = ['start', 'end'].map((name) => new Field(`polaris.${name}`, new Float64(), false));

export interface EarlierAnswers extends Earlier {
  readonly blobStore: Readable;
  /** The previous job's outputs. The new point for point `p` of an output is `targets[offset + p]`. */
  readonly outputs: readonly (Output & { readonly offset?: Point })[];
  /** The columns that name the points of a row: none, its point, or the start and the end of its chunk. */
  readonly pointColumns: readonly string[];
}

export interface Reused extends Omit<ReusePlan, 'targets'> {
  readonly outputs: readonly StampedOutput[];
}

/**
 * Plans what the new rows reuse, and stores their answers.
 *
 * @param spansHoles whether one task can process all holes within an output. Otherwise each hole becomes a task with
 *   its own late output.
 * @throws PolarisError WRONG_STATE, BLOB_MISSING, TOO_FEW_COPIES
 */
export async function reuseRows(
  matched: Matched,
  earlier: EarlierAnswers,
  calls: Calls,
  rows: NewRows,
  spansHoles = false,
): Promise<Reused> {
  const { blobStore, signal } = rows;
  const { targets, ...plan } = await runSteps(planReuse(matched, earlier, calls), rows);
  if (plan.done.length === 0) return { ...plan, outputs: [] };
  const parts = partsOf(plan.done, earlier.outputs, spansHoles);
  await using buckets = new Buckets(`${spoolPath(rows)}.answers`);
  const common = await commonColumns(
    earlier.blobStore,
    earlier.outputs.map(({ handle }) => handle),
  );
  for await (const [number, piece] of placedAnswers(earlier, targets, parts, common, signal)) {
    const bytes = await bytesOf(writeArrowStream(sourceOf(piece)));
    buckets.add(number, new Uint8Array(Float64Array.of(bytes.length).buffer));
    buckets.add(number, bytes);
    await buckets.spillIfFull();
  }
  const arePlain = common !== null && isInferred(common);
  const outputs: (StampedOutput | null)[] = [];
  for (let first = 0; first < parts.length; first += STORES_AT_ONCE) {
    signal.throwIfAborted();
    const storing = parts
      .slice(first, first + STORES_AT_ONCE)
      .map(async (_, at) => storePart(blobStore, await piecesIn(await buckets.take(first + at)), arePlain));
    // Wait for all stores even if one fails, since they need the spool file to stay open.
    await Promise.allSettled(storing);
    outputs.push(...(await Promise.all(storing)));
  }
  return { ...plan, outputs: outputs.filter((output) => output !== null) };
}

/**
 * Yields the answers that have a target, under their new points and with the number of their part.
 *
 * @param common the columns that all batches get, or null to leave them their own.
 * @throws PolarisError WRONG_STATE, BLOB_MISSING
 */
export async function* placedAnswers(
  { blobStore, outputs, pointColumns }: Pick<EarlierAnswers, 'blobStore' | 'outputs' | 'pointColumns'>,
  targets: Int32Array,
  parts: readonly Range[],
  common: Schema | null,
  signal: AbortSignal,
): AsyncGenerator<readonly [number, RecordBatch]> {
  for (const { start, end, handle, offset = 0 } of outputs) {
    const whole = { start, end, rows: handle.rows };
    let place: RowPlacer | undefined;
    const batches = batchesOf(blobStore, { handle }, signal, ({ origins }) => {
      place = rowPlacer(originsOf(origins, whole), targets.subarray(offset), pointColumns, parts);
    });
    for await (const batch of batches) {
      signal.throwIfAborted();
      yield* place!(common === null ? batch : withColumns(batch, common));
    }
  }
}

/** Ascending ranges that contain all done points. */
function partsOf(done: readonly Range[], outputs: readonly Output[], spansHoles: boolean): readonly Range[] {
  const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
  const widthOf = ({ start, end }: Range): number => end - start;
  const pointBytes = sum(outputs.map(({ handle }) => handle.bytes)) / Math.max(1, sum(outputs.map(widthOf)));
  const fitting = Math.min(PART_POINTS, Math.ceil(PART_BYTES / Math.max(1, pointBytes)));
  // Reserve half of the allowed outputs for parts that end early, at the end of a range.
  const pointsMax = Math.max(fitting, Math.ceil(sum(done.map(widthOf)) / (REUSED_OUTPUTS_MAX / 2)));
  // Limit the ranges per part, so that one merge can absorb all late outputs of the part.
  const merged = done.length <= SEPARATE_RANGES_MAX ? 1 : LATE_OUTPUTS_MAX;
  const rangesMax = spansHoles && done.length > SEPARATE_HOLES + 1 ? Number.POSITIVE_INFINITY : merged;
  const parts: { start: Point; end: Point }[] = [];
  let [points, ranges] = [pointsMax, 0];
  for (const { start, end } of done) {
    for (let from = start; from < end; ) {
      if (points === pointsMax || ranges === rangesMax) {
        parts.push({ start: from, end: from });
        [points, ranges] = [0, 0];
      }
      const count = Math.min(end - from, pointsMax - points);
      [from, points, ranges] = [from + count, points + count, ranges + 1];
      parts[parts.length - 1]!.end = from;
    }
  }
  return parts;
}

/**
 * The rows of a batch that go into one part: their places in the batch, their new points, and how far these have moved.
 */
interface Piece {
  readonly rows: number[];
  readonly starts: number[];
  readonly ends: number[];
  readonly shifts: number[];
}

/** Yields the number of each part, and its rows with PLACE_FIELDS before their columns. */
type RowPlacer = (batch: RecordBatch) => Generator<readonly [number, RecordBatch]>;

/** Finds the new points of the rows of one output, batch after batch. */
function rowPlacer(
  origins: Iterator<Origin, void>,
  targets: Int32Array,
  pointColumns: readonly string[],
  parts: readonly Range[],
): RowPlacer {
  let origin: Origin;
  let rowsLeft = 0;
  /** True if the origin's points are all reused and still consecutive, or if none is reused. */
  let isWhole = true;
  let part = 0;
  const add = (pieces: Map<number, Piece>, row: number, start: Point, end: Point): void => {
    const target = targets[start]!;
    if (target === NO_ROW) return;
    if (target < parts[part]!.start || target >= parts[part]!.end) part = firstAfter(parts, target);
    let piece = pieces.get(part);
    if (piece === undefined) {
      piece = { rows: [], starts: [], ends: [], shifts: [] };
      pieces.set(part, piece);
    }
    piece.rows.push(row);
    piece.starts.push(target);
    piece.ends.push(target + end - start);
    piece.shifts.push(target - start);
  };
  return function* (batch) {
    const places = pointColumns.map((name) =>
      batch.schema.fields.findIndex((field) => field.name === name && isNumeric(field)),
    );
    const [startAt, endAt] = places.map((at) => (at < 0 ? undefined : reader(batch.data.children[at]!)));
    const pieces = new Map<number, Piece>();
    for (let row = 0; row < batch.numRows; row++) {
      if (rowsLeft === 0) {
        origin = origins.next().value!;
        rowsLeft = origin.rows;
        isWhole = endOfNeighbours(targets, origin.start, origin.end) === origin.end;
      }
      rowsLeft--;
      if (isWhole && endAt === undefined) {
        add(pieces, row, origin.start, origin.end);
        continue;
      }
      const start = Number(startAt?.(row) ?? Number.NaN);
      const end = endAt === undefined ? start + 1 : Number(endAt(row));
      if (!(Number.isInteger(start) && origin.start <= start && start < end && end <= origin.end)) {
        throw new PolarisError(
          'WRONG_STATE',
          `the earlier job has emitted rows for its points ${rangeText(origin.start, origin.end)} together, and these are apart now, so nothing ran`,
        );
      }
      // The answer to a chunk is repeated for each piece of the chunk.
      for (let from = start, to = start; from < end; from = to) {
        to = endOfNeighbours(targets, from, end);
        add(pieces, row, from, to);
      }
    }
    for (const [number, piece] of pieces) yield [number, moved(batch, piece, places)];
  };
}

/** Returns the end of the run from `start` whose points map to consecutive new rows, or all map to none. */
function endOfNeighbours(targets: Int32Array, start: Point, end: Point): Point {
  const first = targets[start]!;
  let point = start + 1;
  while (point < end && targets[point] === (first === NO_ROW ? NO_ROW : first + point - start)) point++;
  return point;
}

/** @param places the indices of the point columns in the batch, with -1 for a missing column */
function moved(batch: RecordBatch, { rows, starts, ends, shifts }: Piece, places: readonly number[]): RecordBatch {
  const { schema, data } = takeRows(batch, rows);
  const columns = data.children.map((column, at) => {
    if (!places.includes(at)) return column;
    const read = reader(column);
    const values = shifts.map((shift, row) => {
      const value = read(row);
      const shifted = Number(value) + shift;
      // Shift the value only if it is really the row's point, since a user's column may have the same name.
      const isPoint = value !== null && starts[row]! <= shifted && shifted < ends[row]!;
      const point = places.length > 1 ? (at === places[0] ? starts : ends)[row]! : isPoint ? shifted : null;
      return point === null ? value : typeof value === 'bigint' ? BigInt(point) : point;
    });
    return dataOf(column.type, values);
  });
  const placed = [starts, ends].map((points) =>
    makeColumn({ type: new Float64(), length: rows.length, nullCount: 0, data: new Float64Array(points) }),
  );
  return batchOf(new Schema([...PLACE_FIELDS, ...schema.fields], schema.metadata), [...placed, ...columns]);
}

/** Decodes a bucket, which is a sequence of length-prefixed Arrow streams. */
async function piecesIn(bytes: Uint8Array): Promise<RecordBatch[]> {
  const pieces: RecordBatch[] = [];
  for (let at = 0; at < bytes.length; ) {
    const start = at + Float64Array.BYTES_PER_ELEMENT;
    at = start + new Float64Array(bytes.buffer, at, 1)[0]!;
    for await (const batch of readArrowStream(sourceOf(bytes.subarray(start, at)))) pieces.push(batch);
  }
  return pieces;
}

/**
 * Sorts a part and stores it as an output. Returns null if it has no rows.
 * @param arePlain whether the columns were inferred from plain rows
 */
async function storePart(
  blobStore: NewRows['blobStore'],
  pieces: readonly RecordBatch[],
  arePlain: boolean,
): Promise<StampedOutput | null> {
  if (pieces.length === 0) return null;
  let all = concatBatches(pieces);
  const pointsAt = (column: number): Float64Array => all.data.children[column]!.values;
  const unsorted = pointsAt(0);
  if (unsorted.some((point, row) => point < (unsorted[row - 1] ?? point))) {
    const order = Array.from(unsorted.keys()).sort((one, other) => unsorted[one]! - unsorted[other]!);
    all = takeRows(all, order);
  }
  const [starts, ends] = [pointsAt(0), pointsAt(1)];
  const range = { start: starts[0]!, end: ends[all.numRows - 1]! };
  function* origins(): Generator<Origin> {
    for (let row = 0; row < all.numRows; row++) yield { start: starts[row]!, end: ends[row]!, rows: 1 };
  }
  const isDense = range.end - range.start === all.numRows && starts.every((point, row) => point === range.start + row);
  const originsText = (): string => (isDense ? oneRowEach(all.numRows) : encodeOrigins(range.start, origins()));
  const { fields, metadata } = all.schema;
  const own = new Schema(fields.slice(PLACE_FIELDS.length), metadata);
  const rows = batchOf(own, all.data.children.slice(PLACE_FIELDS.length), all.numRows);
  const batches = sourceOf(...cutBatch(arePlain ? narrowed(rows) : rows));
  return { ...range, ...(await storeRows(blobStore, batches, originsText)) };
}
