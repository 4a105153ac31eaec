/**
 * WarmUp: paces how a worker loads the changelog of a partition that is moving to it.
 *
 * A load competes for CPU with the job's other partitions, both on the receiver and on the voters that serve the blobs.
 * It is therefore cut into pieces, which use at most half of the job's idle time. A job that is never idle already
 * works in large batches, so a load adds little latency there and is not cut.
 *
 * Invariants:
 * - The number of pieces is bounded, however fast the changelog grows or is compacted.
 * - Pacing stretches the warm-up to at most SLOWDOWN_MAX times its loading time, plus BUSY_MS.
 */
import { BATCH_ROWS } from '../../base/limits.ts';
import type { Slice } from '../../state/model/stream-types.ts';
import { slicesOf } from '../../state/streams/slices.ts';

/**
 * The size limits of a piece. Loading one takes about 10 ms of CPU time, so it delays a new row by at most that much.
 */
export const PIECE_ROWS = BATCH_ROWS / 2;
export const PIECE_SLICES = 4;
/** A job that has not been idle for this long counts as always busy. A single row takes far less time. */
export const BUSY_MS = 500;
export const SLOWDOWN_MAX = 5;
/** At most this multiple of the changelog's initial size is loaded in pieces. Anything beyond it is loaded at once. */
const GROWTH_MAX = 2;

export interface Moment {
  readonly now: number;
  /** When the job last had no rows in progress. It equals `now` while the job is idle. */
  readonly idleAt: number;
}

export type NextLoad =
  | { readonly kind: 'wait' }
  | { readonly kind: 'piece'; readonly end: number }
  /** Load everything up to the end of the changelog. */
  | { readonly kind: 'rest' };

export class WarmUp {
  readonly #pieceRows: number;
  #begunAt: number | null = null;
  #piecesLeft = 0;
  /** The receiver has loaded the changelog up to this row. */
  #loaded = 0;
  #loadingMs = 0;
  #pausedUntil = Number.NEGATIVE_INFINITY;

  constructor(pieceRows = PIECE_ROWS) {
    this.#pieceRows = pieceRows;
  }

  /** Decides what the receiver loads next. `slices` is the partition's whole changelog. */
  next(slices: readonly Slice[], { now, idleAt }: Moment): NextLoad {
    const start = slices[0]?.start ?? 0;
    const end = slices.at(-1)?.end ?? 0;
    if (this.#begunAt === null) {
      this.#begunAt = now;
      this.#loaded = start;
      this.#piecesLeft = Math.ceil(GROWTH_MAX * ((end - start) / this.#pieceRows + slices.length / PIECE_SLICES));
    }
    // Stop pacing if the pieces are used up, if a compaction has invalidated the loaded rows, or if the job is never
    // idle.
    if (this.#piecesLeft <= 0 || this.#loaded < start || now - idleAt >= BUSY_MS) return { kind: 'rest' };
    const piece = slicesOf(slices, { start: this.#loaded, end: this.#loaded + this.#pieceRows }).slice(0, PIECE_SLICES);
    const pieceEnd = piece.at(-1)?.end ?? end;
    if (pieceEnd >= end) return { kind: 'rest' };
    const isOverdue = now - this.#begunAt >= BUSY_MS + SLOWDOWN_MAX * this.#loadingMs;
    return isOverdue || (idleAt === now && now >= this.#pausedUntil)
      ? { kind: 'piece', end: pieceEnd }
      : { kind: 'wait' };
  }

  /**
   * Records a finished load. The next piece waits as long as this one took, which leaves time for garbage collection
   * and compilation.
   */
  loaded(end: number, orderedAt: number, now: number): void {
    this.#piecesLeft -= 1;
    this.#loaded = end;
    this.#loadingMs += now - orderedAt;
    this.#pausedUntil = now + (now - orderedAt);
  }
}
