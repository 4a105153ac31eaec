/**
 * SpeedSeries: the points that a job has acknowledged in each step of its time, in a fixed number of steps. When the job outlasts
 * them, each step takes in its neighbour, and half of them are free again.
 *
 * Points are spread over the time that their slot worked on them, or a job of long tasks would be a row of spikes.
 */

/** Some five pixels each on a wide screen, and 2 KB per job. */
export const SPEED_STEPS_MAX = 256;
/** About the default time between two acknowledgements of a task. */
const FIRST_STEP_MS = 250;

export interface Speeds {
  readonly since: number;
  readonly stepMs: number;
  /** One for each step. */
  readonly pointsPerSecond: readonly number[];
}

/** Times are in ms, of any clock that never goes back. */
export class SpeedSeries {
  readonly #since: number;
  readonly #points = new Float64Array(SPEED_STEPS_MAX);
  #stepMs = FIRST_STEP_MS;
  #last: { readonly at: number; readonly ms: number };

  constructor(now: number) {
    this.#since = now;
    this.#last = { at: now, ms: 0 };
  }

  /** Points that took a slot the last `ms`. */
  add(points: number, ms: number, now: number): void {
    this.#last = { at: now, ms };
    const to = Math.max(1, now - this.#since);
    const from = Math.max(0, to - Math.max(1, ms));
    while (to > this.#stepMs * SPEED_STEPS_MAX) this.#widen();
    const stepMs = this.#stepMs;
    for (let at = Math.floor(from / stepMs); at * stepMs < to; at++) {
      const sharedMs = Math.min(to, (at + 1) * stepMs) - Math.max(from, at * stepMs);
      this.#points[at]! += (points * sharedMs) / (to - from);
    }
  }

  /**
   * The complete steps. Those of an open job end as long before now as its last points took, since points in progress are not
   * counted yet.
   *
   * @param now null if the job has ended
   */
  speeds(now: number | null): Speeds {
    const lengthMs = Math.max(0, (now === null ? this.#last.at : now - this.#last.ms) - this.#since);
    // A job that stands still outlasts the steps without an `add`.
    const joined = 2 ** Math.max(0, Math.ceil(Math.log2(lengthMs / (this.#stepMs * SPEED_STEPS_MAX))));
    const stepMs = this.#stepMs * joined;
    const pointsPerSecond = Array.from({ length: Math.floor(lengthMs / stepMs) }, (_, at) => {
      const points = this.#points.subarray(at * joined, (at + 1) * joined).reduce((sum, one) => sum + one, 0);
      return (points * 1_000) / stepMs;
    });
    return { since: this.#since, stepMs, pointsPerSecond };
  }

  #widen(): void {
    const points = this.#points;
    for (let at = 0; at < SPEED_STEPS_MAX; at++) points[at] = (points[2 * at] ?? 0) + (points[2 * at + 1] ?? 0);
    this.#stepMs *= 2;
  }
}
