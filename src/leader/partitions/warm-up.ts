/**
 * WarmUp: when a worker loads which rows of the changelog of a partition that moves to it. Pure.
 *
 * A load competes for the CPU with the steps of the partitions that stay: on the receiver, and on the voters that have the blobs. So
 * it is cut into pieces, which use half of the time in which the job has no rows under way. A job that is never idle has large
 * steps, beside which a load counts little; there it is not cut.
 *
 * Invariants: the pieces end, however fast the changelog grows or is compacted · they take at most SLOWDOWN_MAX times as long as
 * their loads, and BUSY_MS.
 */
import { BATCH_ROWS } from '../../base/limits.ts';
import type { Slice } from '../../state/model/stream-types.ts';
import { slicesOf } from '../../state/streams/slices.ts';

/** Limits of a piece. Each takes some 10 ms of CPU time, by which it can delay a new row. */
export const PIECE_ROWS = BATCH_ROWS / 2;
export const PIECE_SLICES = 4;
/** A job that was not idle for so long counts as never idle: far longer than a row is under way. */
export const BUSY_MS = 500;
export const SLOWDOWN_MAX = 5;
/** What is loaded in pieces, as a multiple of the changelog at the start. The rest is one load. */
const GROWTH_MAX = 2;

export interface Moment {
  readonly now: number;
  /** When the job last had no rows under way; `now` if it has none. */
  readonly idleAt: number;
}

export type NextLoad =
  | { readonly kind: 'wait' }
  | { readonly kind: 'piece'; readonly end: number }
  /** Up to the end of the changelog. */
  | { readonly kind: 'rest' };

export class WarmUp {
  readonly #pieceRows: number;
  #begunAt: number | null = null;
  #piecesLeft = 0;
  /** The receiver has the rows below it. */
  #loaded = 0;
  #loadingMs = 0;
  #pausedUntil = Number.NEGATIVE_INFINITY;

  constructor(pieceRows = PIECE_ROWS) {
    this.#pieceRows = pieceRows;
  }

  /** @param slices the whole changelog */
  next(slices: readonly Slice[], { now, idleAt }: Moment): NextLoad {
    const start = slices[0]?.start ?? 0;
    const end = slices.at(-1)?.end ?? 0;
    if (this.#begunAt === null) {
      this.#begunAt = now;
      this.#loaded = start;
      this.#piecesLeft = Math.ceil(GROWTH_MAX * ((end - start) / this.#pieceRows + slices.length / PIECE_SLICES));
    }
    // After a compaction the receiver has to begin again.
    if (this.#piecesLeft <= 0 || this.#loaded < start || now - idleAt >= BUSY_MS) return { kind: 'rest' };
    const piece = slicesOf(slices, { start: this.#loaded, end: this.#loaded + this.#pieceRows }).slice(0, PIECE_SLICES);
    const pieceEnd = piece.at(-1)?.end ?? end;
    if (pieceEnd >= end) return { kind: 'rest' };
    const isOverdue = now - this.#begunAt >= BUSY_MS + SLOWDOWN_MAX * this.#loadingMs;
    return isOverdue || (idleAt === now && now >= this.#pausedUntil)
      ? { kind: 'piece', end: pieceEnd }
      : { kind: 'wait' };
  }

  /** The receiver has the rows below `end`. Its garbage collector and compiler go on for a while. */
  loaded(end: number, orderedAt: number, now: number): void {
    this.#piecesLeft -= 1;
    this.#loaded = end;
    this.#loadingMs += now - orderedAt;
    this.#pausedUntil = now + (now - orderedAt);
  }
}
