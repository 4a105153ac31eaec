/**
 * checkDelivery(): ends the process of a job type at each step, continues as a cluster would, and counts the effects.
 *
 * Each call that job code makes on its task gives two *places* for a crash: before the call takes effect, and after. At
 * each place a thread with a real `RunningTask` is terminated, and the next attempt begins where the leader would
 * continue, once for a lost process and once for a lost machine. Every run is a job of its own, with its own id and
 * growing epochs.
 *
 * Invariant: one thread of job code runs at a time, and each run ends before the next begins.
 */

import { must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import type { JobId, Point, Range } from '../../base/types.ts';
import type { Delivery } from '../../state/model/job-types.ts';
import {
  type AttemptReport,
  AttemptThreads,
  type CrashedRun,
  type ResultOrder,
  type StoredCheckpoint,
} from './attempt-threads.ts';
import { continuations, type Loss } from './continuation.ts';
import type { SentOutput } from './memory-data.ts';
import { checkedOptions, type OrderOptions, rangeOf, type TestedJob, tableOf } from './tested-job.ts';
import { openTested } from './tested-module.ts';
import { sendDatasets } from './tested-tables.ts';
import { crashText, deliveryOf, type Effects, type Findings, findingsIn, type Interrupted } from './verdict.ts';

/** Each place costs two runs at most, of some 50 ms each. */
export const PLACES_MAX = 200;
/** Attempts before a run fails, like the job option `maxAttempts`. */
const ATTEMPTS_MAX = 3;

export interface DeliveryOptions extends TestedJob {
  /**
   * Reads the points that have taken effect from the sink, with one entry per effect. Points outside the range are
   * ignored, and so are effects from before the run.
   */
  readonly effects: () => Iterable<Point> | Promise<Iterable<Point>>;
  /** Empties the sink before each run. Needed where a second write leaves no trace, as an upsert. */
  readonly reset?: () => unknown;
}

export interface DeliveryReport {
  /** The strongest delivery that no run broke; `none` if points were lost and others repeated. */
  readonly delivery: Delivery | 'none';
  /** The first place that lost a point, with what to change; null if there is none. */
  readonly lost: string | null;
  /** The first place that repeated one. */
  readonly repeated: string | null;
  /**
   * The first crash that changed the result, with a row that differs. The result is what the Master returns, or else
   * the emitted rows. Absent if no crash changed it, or if two runs without a crash give no equal results.
   */
  readonly changed?: string;
  /** Number of places at which the process was ended. */
  readonly places: number;
}

/**
 * Says which delivery a job type keeps when its process ends between any two steps:
 *
 * ```ts
 * import { checkDelivery } from 'polarisd/testing';
 *
 * test('a crash loses no mail', async () => {
 *   const report = await checkDelivery('jobs/mail', {
 *     end: 3,
 *     effects: async () => (await outbox()).map(({ user }) => user),
 *   });
 *   expect(report.lost).toBe(null);
 *   expect(report.delivery).toBe('at-least-once');
 * });
 * ```
 *
 * A pipeline is also interrupted before and after each checkpoint and each emitted batch. `effects` then names the rows
 * by their points, which the stages must get from their data.
 *
 * Take a range of a few points: the job runs again for each call of `task`, and at most 200 places are tried.
 *
 * @param jobType the folder of the job type, or the path or `file:` URL of its module. It runs in threads of its own,
 *   without the mocks of the test.
 * @throws PolarisError when the job type cannot be loaded, fails, or makes too many calls
 */
export async function checkDelivery(jobType: string | URL, options: DeliveryOptions): Promise<DeliveryReport> {
  using module = await openTested(jobType);
  const { setup, description } = module;
  if (description.kind === 'program') {
    const instead = 'after a crash, the points run again that it has not reported on file descriptor 3';
    throw new PolarisError('BAD_OPTION', `a program makes no calls between which it could be ended: ${instead}`);
  }
  const { options: order } = await checkedOptions(description, options);
  if (order.dryRun) throw new PolarisError('BAD_OPTION', 'a dry run has no effects: try it with runJobType()');
  const input = await tableOf(options.input);
  const range = rangeOf(options, input?.numRows ?? null);
  if (range.start === range.end)
    throw new PolarisError('BAD_RANGE', 'the job has no points: the end must be above the start');
  const bytes = input === null ? null : (await import('apache-arrow')).tableToIPC(input, 'stream');
  const datasets = await sendDatasets(options.datasets);
  const threads = new AttemptThreads({ module: setup, input: bytes, datasets, secrets: options.secrets ?? {} });
  try {
    // The range of a pipeline is acknowledged as a unit.
    const commitEvery = description.kind === 'pipeline' ? range.end - range.start : order.commitEvery;
    return await new DeliveryCheck(threads, range, { ...order, commitEvery }, options).run();
  } finally {
    threads.close();
  }
}

interface Run {
  readonly job: JobId;
  readonly before: Effects;
  /** A pipeline's last checkpoint. */
  checkpoint: StoredCheckpoint | null;
  /** What its committed points have emitted. */
  readonly outputs: SentOutput[];
}

class DeliveryCheck {
  readonly #threads: AttemptThreads;
  readonly #range: Range;
  readonly #order: OrderOptions;
  readonly #options: DeliveryOptions;
  readonly #crashed: CrashedRun[] = [];
  #epoch = 0;

  constructor(threads: AttemptThreads, range: Range, order: OrderOptions, options: DeliveryOptions) {
    this.#threads = threads;
    this.#range = range;
    this.#order = order;
    this.#options = options;
  }

  async run(): Promise<DeliveryReport> {
    const { steps, effects: expected, calm } = await this.#undisturbed();
    if (steps > PLACES_MAX) {
      const problem = `the code makes ${steps / 2} calls of its task, and ${PLACES_MAX / 2} are tried`;
      throw new PolarisError('BAD_OPTION', `${problem}: check a range of fewer points`);
    }
    let findings: Findings = { lost: null, repeated: null };
    for (let place = 0; place < steps && (findings.lost === null || findings.repeated === null); place++) {
      for (const loss of ['process', 'machine'] as const) {
        // A lost machine repeats more than a lost process, and loses nothing else.
        if (loss === 'machine' && findings.repeated !== null) break;
        const interrupted = await this.#interrupted(place, loss);
        const found = findingsIn(expected, interrupted);
        findings = { lost: findings.lost ?? found.lost, repeated: findings.repeated ?? found.repeated };
        if (interrupted.isSame) break;
      }
    }
    const metadata = JSON.stringify(this.#options.metadata ?? {});
    const changed = calm[0].length > 0 && (await this.#threads.compare({ metadata, calm, crashed: this.#crashed }));
    const delivery = deliveryOf(findings, this.#order.delivery);
    return { delivery, ...findings, ...(changed && { changed }), places: steps };
  }

  /**
   * Measures a baseline run without a crash. A second run checks that the result is deterministic and, without `reset`,
   * that the sink shows repetitions.
   */
  async #undisturbed(): Promise<{ readonly steps: number; readonly effects: Effects } & Pick<ResultOrder, 'calm'>> {
    const measure = async () => {
      const run = await this.#begin();
      const steps = await this.#finish(run, this.#range.start);
      return { steps, effects: await this.#effects(run), outputs: run.outputs };
    };
    const first = await measure();
    if (first.effects.size === 0) {
      throw new PolarisError('BAD_OPTION', 'effects() names no point of the range, although all of them were worked');
    }
    const resets = this.#options.reset !== undefined;
    const second = resets && first.outputs.length === 0 ? first : await measure();
    if (resets || second.effects.size >= first.effects.size) return { ...first, calm: [first.outputs, second.outputs] };
    throw new PolarisError(
      'BAD_OPTION',
      'effects() shows nothing new when the job runs again: empty the sink in `reset`, which is called before each run',
    );
  }

  /** Runs the job with a crash at the given place in its first attempt. */
  async #interrupted(place: number, loss: Loss): Promise<Interrupted & { readonly isSame: boolean }> {
    const run = await this.#begin();
    const reached = await this.#attempt(run, this.#range.start, 0, place);
    if (reached.kind === 'ended') {
      const why = reached.error || 'it made fewer calls than before';
      throw new PolarisError('BAD_OPTION', `the code does something else in each run: ${why}`);
    }
    const found = continuations(reached.position, this.#order);
    const continuation = must(found.find((one) => one.loss === loss) ?? found[0], 'a job continues somewhere');
    const { from, uncertain } = continuation;
    run.outputs.push(...reached.outputs.filter(({ end }) => end <= from));
    await this.#finish(run, from);
    // The rows of uncertain points are rightly absent, and a cluster never commits a part of a piece.
    if (uncertain === null && !reached.outputs.some(({ start, end }) => start < from && from < end)) {
      this.#crashed.push({ when: crashText(reached.step, continuation.loss), outputs: run.outputs });
    }
    return { step: reached.step, continuation, effects: await this.#effects(run), isSame: found.length === 1 };
  }

  async #begin(): Promise<Run> {
    await this.#options.reset?.();
    return { job: crypto.randomUUID(), before: await this.#counted(), checkpoint: null, outputs: [] };
  }

  /**
   * Processes the points starting at `from` as a cluster does, with a new attempt after an error. Returns the steps of
   * the last one.
   */
  async #finish(run: Run, from: Point): Promise<number> {
    let [cursor, attempts, steps] = [from, 0, 0];
    while (cursor < this.#range.end) {
      const report = await this.#attempt(run, cursor, attempts, null);
      if (report.kind === 'reached') throw new PolarisError('INTERNAL', 'the attempt was to run to its end');
      steps = report.steps;
      attempts = report.ending === 'fail' ? attempts + 1 : 0;
      if (attempts === ATTEMPTS_MAX) {
        throw new PolarisError(
          'BAD_OPTION',
          `the job failed ${ATTEMPTS_MAX} times at point ${report.cursor}: ${report.error}`,
        );
      }
      run.outputs.push(...report.outputs.filter(({ end }) => end <= report.cursor));
      cursor = report.cursor;
    }
    return steps;
  }

  async #attempt(run: Run, cursor: Point, attempts: number, stopAt: number | null): Promise<AttemptReport> {
    const { metadata = {} } = this.#options;
    this.#epoch += 1;
    const order = {
      job: run.job,
      ...this.#range,
      cursor,
      epoch: this.#epoch,
      attempts,
      metadata: JSON.stringify(metadata),
      options: this.#order,
    };
    const report = await this.#threads.run(order, run.checkpoint, stopAt);
    run.checkpoint = report.checkpoint;
    return report;
  }

  async #effects({ before }: Run): Promise<Effects> {
    const effects = new Map<Point, number>();
    for (const [point, count] of await this.#counted()) {
      const added = count - (before.get(point) ?? 0);
      if (added > 0) effects.set(point, added);
    }
    return effects;
  }

  async #counted(): Promise<Effects> {
    const { start, end } = this.#range;
    const counts = new Map<Point, number>();
    for (const given of await this.#options.effects()) {
      // Convert to a number, since file names and database columns often give strings.
      const point = Number(given);
      if (point >= start && point < end) counts.set(point, (counts.get(point) ?? 0) + 1);
    }
    return counts;
  }
}
