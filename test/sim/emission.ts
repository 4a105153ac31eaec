/**
 * Emission: what the points of a job emit, as a function of the point, so that checkers can compute what must exist.
 *
 * Every other block of points emits. The bytes of a range are always the same, as with deterministic job code; the
 * number of rows in their handle is the epoch that made them.
 */
import { createHash } from 'node:crypto';
import type { BlobHash, Handle, SchemaHash } from '../../src/base/tables/handle.ts';
import type { Epoch, JobId, NodeId, Point, Range } from '../../src/base/types.ts';
import type { TaskOrder } from '../../src/protocol/wire/messages.ts';
import type { StampedOutput } from '../../src/state/model/job-types.ts';
import { selectionOf } from '../../src/state/model/selection.ts';
import type { Stored } from './blob-stores.ts';

export interface DataModel {
  /** Points per block. */
  readonly blockPoints: number;
  /** Points from here on emit columns of another schema. */
  readonly oddFrom: Point;
  /** Stages that a pipeline runs over its whole range before the points begin; 0: no pipeline. */
  readonly stageCount: number;
  readonly stageMs: number;
  /** Size of each output, if it is not the usual one. */
  readonly outputBytes?: number;
}

/** Points that emitted, and the epoch that ran them. */
export interface EmittedRange extends Range {
  readonly epoch: Epoch;
}

/** The blob storage that job hosts and Masters use. */
export interface Blobs {
  /** Null: too few copies could be made. */
  store(handle: Handle, done: (stored: Stored | null) => void): void;
  /** Whether a small output may travel with its report. */
  mayInline(): boolean;
  /** Whether a reachable node has a copy. */
  isReadable(hash: BlobHash): boolean;
  /** A pipeline begins a stage of its whole range. */
  stageBegins(order: TaskOrder, stage: number): void;
}

/** The node through which blobs are stored. */
export type Entrance = () => NodeId;

const SCHEMA: SchemaHash = '5c4e3a0000000001';
const OTHER_SCHEMA: SchemaHash = '5c4e3a0000000002';

/** The emitting points of [from, to), as ranges of one schema each. */
export function emittingRanges({ blockPoints, oddFrom }: DataModel, from: Point, to: Point): Range[] {
  const pieces: Range[] = [];
  for (let start = from; start < to; ) {
    const block = Math.floor(start / blockPoints);
    const next = (block + 1) * blockPoints;
    const end = Math.min(to, next, start < oddFrom ? oddFrom : to);
    const last = pieces.at(-1);
    if (block % 2 !== 0) {
      // A block that emits nothing.
    } else if (last?.end === start && start !== oddFrom) pieces[pieces.length - 1] = { start: last.start, end };
    else pieces.push({ start, end });
    start = end;
  }
  return pieces;
}

/**
 * Like `emittingRanges`, but for positions in a task. If the task has done gaps, the positions are places, and one
 * output spans the gaps between emitting points.
 */
export function emittingPlaces(order: TaskOrder, data: DataModel, { start, end }: Range): Range[] {
  if (order.hasDoneGaps !== true) return emittingRanges(data, start, end);
  const pieces: Range[] = [];
  for (let place = start; place < end; place++) {
    const points = pointsOfPlaces(order, { start: place, end: place + 1 });
    if (emittingRanges(data, points.start, points.end).length === 0) continue;
    const last = pieces.at(-1);
    const joins =
      last?.end === place && schemaOf(data, pointsOfPlaces(order, last).start) === schemaOf(data, points.start);
    pieces.push({ start: joins ? pieces.pop()!.start : place, end: place + 1 });
  }
  return pieces;
}

export function pointsOfPlaces(order: TaskOrder, { start, end }: Range): Range {
  const selection = order.hasDoneGaps === true ? selectionOf(order) : null;
  return selection === null ? { start, end } : { start: selection.at(start), end: selection.at(end - 1) + 1 };
}

export function schemaOf({ oddFrom }: DataModel, start: Point): SchemaHash {
  return start < oddFrom ? SCHEMA : OTHER_SCHEMA;
}

/** The other schema is of unknown columns, of a conflicting type, or of nulls, which fit. */
export function columnsOf({ oddFrom, blockPoints }: DataModel, start: Point): Pick<StampedOutput, 'columns'> {
  if (start < oddFrom) return { columns: [{ path: 'n', type: 'int32' }] };
  return [{}, { columns: [{ path: 'n', type: 'utf8' }] }, { columns: [] }][blockPoints % 3]!;
}

/** In the order in which a Master collected them. Equal lists have equal bytes. */
export function handleOfCollected(job: JobId, taken: readonly EmittedRange[]): Handle {
  const text = taken.map(({ start, end, epoch }) => `${start}-${end}:${epoch}`).join();
  const hash: BlobHash = createHash('sha256').update(`${job}/taken/${text}`).digest('hex');
  return { hash, bytes: 1_000, rows: taken.length, schema: SCHEMA };
}

/** The blob of kind `what` that a worker made for these points. */
export function handleFor(job: JobId, { start, end }: Range, what: string, epoch: Epoch, schema = SCHEMA): Handle {
  const hash: BlobHash = createHash('sha256').update(`${job}/${start}/${end}/${what}`).digest('hex');
  return { hash, bytes: 1_000, rows: epoch, schema };
}
