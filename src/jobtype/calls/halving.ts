/**
 * Halving: where the next calls end after a chunk has failed, so that its bad row is alone at last (rule 7 of call-window.ts).
 */
import type { Point, Range } from '../../base/types.ts';

/** Further halves of a chunk that fails for a cause that all rows share would be refused too. */
const PROBE_AFTER = 3;

export class Halving {
  readonly #failuresMax: number;
  readonly #probes: boolean;
  #failures = 0;
  /** No call reaches across these points. */
  readonly #cuts = new Set<Point>();

  /**
   * @param failuresMax so many chunks are halved without a success between them, since a callee may fail every call
   * @param probes after a few of them, calls have a single row until one succeeds
   */
  constructor(failuresMax = Number.POSITIVE_INFINITY, probes = false) {
    this.#probes = probes;
    this.#failuresMax = failuresMax;
  }

  /** The end of the call that begins at `start`, and would otherwise reach `end`. */
  endOf({ start, end }: Range): Point {
    if (this.#probes && this.#failures >= PROBE_AFTER) return start + 1;
    if (this.#cuts.size > 0) for (let point = start + 1; point < end; point++) if (this.#cuts.has(point)) return point;
    return end;
  }

  /** @returns whether the failed points are to be called again, in two halves */
  halve({ start, end }: Range): boolean {
    if (end - start < 2 || ++this.#failures > this.#failuresMax) return false;
    this.#cuts.add(start + Math.floor((end - start) / 2)).add(end);
    return true;
  }

  succeeded(): void {
    this.#failures = 0;
  }
}
