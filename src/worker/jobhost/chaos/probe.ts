/**
 * Probe: stands between job code and its task in the cluster of `polaris chaos`. It journals the points that the code
 * gets, and holds the code at the barrier.
 *
 * A task is held where a crash does the most harm. Its acknowledged pieces are committed, so what the code has kept of
 * them in memory is lost. Its current piece is worked but not acknowledged, so it runs again. A hold blocks the thread, so
 * work that the code did not await stays undone.
 */
import { join } from 'node:path';
import type { Epoch, Point, Range } from '../../../base/types.ts';
import type { BundledTask, ThreadWindow } from '../../../jobtype/calls/task-window.ts';
import type { PointCall } from '../../../jobtype/client.ts';
import { type Barrier, readBarrier, writeHold } from './barrier.ts';
import { PointJournal } from './point-journal.ts';
import { readSickness } from './sickness.ts';

const POLL_MS = 20;
/** A task may pass the barrier by this many pieces, in search of one that emits nothing. */
const PIECES_BEYOND_MAX = 2;
/** The longest delay of a piece on a crawling worker, which recovers after a few seconds. */
const CRAWL_MS_MAX = 2_000;

interface ProbedTask extends BundledTask<unknown> {
  untilCommitted(): Promise<boolean>;
  each(call: (call: PointCall) => unknown, watch?: (window: ThreadWindow) => ThreadWindow): Promise<void>;
}

/** The probe reads these from the attempt, since reading them from its task would change where a call ends. */
interface Attempt {
  readonly epoch: Epoch;
  readonly end: Point;
}

/** The journal of the last job of this thread. */
let opened: { readonly dir: string; readonly journal: PointJournal } | null = null;

/** The probe of each attempt, which lasts for all its calls of `work`. */
const probes = new WeakMap<Attempt, Probe>();

/** Makes one call of `work` with a probed view of its task. `root` has one folder per job. */
export async function workProbed<Task extends ProbedTask>(
  root: string,
  attempt: Attempt,
  task: Task,
  work: (task: Task) => unknown,
): Promise<unknown> {
  const dir = join(root, task.job);
  if (opened?.dir !== dir) {
    opened?.journal.close();
    opened = { dir, journal: new PointJournal(dir) };
  }
  const probe = probes.get(attempt) ?? new Probe(dir, attempt, opened.journal);
  probes.set(attempt, probe);
  const methods = probe.methodsOf(task);
  const view = new Proxy(task, {
    get(target, name) {
      const value: unknown = Reflect.get(Object.hasOwn(methods, name) ? methods : target, name);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
  // Once this call has emitted, the outputs of earlier calls cannot be committed until it returns.
  if (probe.mayHold) await task.untilCommitted();
  const returned = await work(view);
  probe.hold();
  return returned;
}

class Probe {
  readonly #dir: string;
  readonly #attempt: Attempt;
  /** The task of the current call. */
  #task!: ProbedTask;
  readonly #journal: PointJournal;
  #barrier: Barrier;
  /** The end of the last piece that the code got. */
  #reached: Point | null = null;
  #pieceStartedAt = performance.now();
  #piecesBeyond = 0;
  #hasEmitted = false;
  #mayKeepRows = false;
  /** The task is to be held before it acknowledges the current piece. */
  #isDue = false;

  constructor(dir: string, attempt: Attempt, journal: PointJournal) {
    journal.startTask();
    this.#dir = dir;
    this.#attempt = attempt;
    this.#journal = journal;
    this.#barrier = readBarrier(dir);
  }

  /** Whether the barrier may lie within the task. */
  get mayHold(): boolean {
    const { point } = this.#barrier;
    return point !== null && point < this.#attempt.end;
  }

  /** Returns the methods that replace those of the task. */
  methodsOf(task: ProbedTask): Partial<ProbedTask> {
    this.#task = task;
    return {
      points: () => this.#iterate(task.points(), single),
      rows: () => this.#iterate(task.rows(), ({ point }) => single(point)),
      chunks: (size) => this.#iterate(task.chunks(size), (range) => range),
      batches: () => this.#iterate(task.batches(), (range) => range),
      openWindow: () => this.#window(task.openWindow()),
      each: (call) => task.each(call, (window) => this.#window(window)),
      emit: (rows) => {
        this.#hasEmitted = true;
        return task.emit(rows);
      },
      acknowledge: () => {
        this.#beforeAcknowledgement();
        task.acknowledge();
      },
      commit: async () => {
        this.#beforeAcknowledgement();
        await task.commit();
      },
      skipTo: (point) => {
        task.skipTo(point);
        this.#journal.add({ start: this.#reached ?? task.start, end: Math.min(point, this.#attempt.end) }, true);
      },
      stretch: (wanted) => {
        const end = task.stretch(wanted);
        this.#record({ start: this.#reached ?? task.start, end });
        return end;
      },
    };
  }

  /** Blocks the thread while the task is beyond the barrier. @throws Error if the strike is an exception */
  hold(): void {
    const { epoch } = this.#attempt;
    this.#isDue = false;
    this.#piecesBeyond = 0;
    while (this.#isBeyondBarrier()) {
      const { step } = this.#barrier;
      writeHold(this.#dir, step, { epoch, mayKeepRows: this.#mayKeepRows });
      while (this.#barrier.step === step) {
        block(POLL_MS);
        this.#barrier = readBarrier(this.#dir);
      }
      if (this.#barrier.throwing.includes(epoch)) throw new Error('polaris chaos has injected this error');
    }
  }

  #iterate<T>(pieces: AsyncIterableIterator<T>, rangeOf: (piece: T) => Range): AsyncIterableIterator<T> {
    return {
      next: async () => {
        this.#beforeAcknowledgement();
        const next = await pieces.next();
        if (next.done !== true) await this.#begin(rangeOf(next.value));
        return next;
      },
      return: async () => (await pieces.return?.()) ?? { done: true, value: undefined },
      [Symbol.asyncIterator]() {
        return this;
      },
    };
  }

  async #begin(piece: Range): Promise<void> {
    this.#mayKeepRows = this.#reached !== null && !this.#hasEmitted;
    this.#hasEmitted = false;
    this.#record(piece);
    if (!this.#isBeyondBarrier()) return;
    this.#piecesBeyond++;
    this.#isDue = this.#mayKeepRows || this.#piecesBeyond > PIECES_BEYOND_MAX || piece.end >= this.#attempt.end;
    if (this.#isDue) await this.#task.untilCommitted();
  }

  /** Functions, `each` and `http` take their points through a window. They keep no rows, so any piece will do for a hold. */
  #window(window: ThreadWindow): ThreadWindow {
    return {
      ...window,
      begin: (size) => {
        const piece = window.begin(size);
        if (piece !== null && piece !== 'full') this.#record(piece);
        return piece;
      },
      acknowledge: (end) => {
        this.#isDue = true;
        this.#beforeAcknowledgement();
        window.acknowledge(end);
      },
    };
  }

  #record(piece: Range): void {
    for (const range of this.#task.scattered?.slice(piece.start, piece.end).map(single) ?? [piece]) {
      this.#journal.add(range);
      this.#reached = range.end;
    }
  }

  #beforeAcknowledgement(): void {
    const workedMs = performance.now() - this.#pieceStartedAt;
    if (this.#isDue) this.hold();
    const { failureChance, slowdown } = readSickness(this.#barrier.sicknessFiles?.[this.#task.worker]);
    // Not seeded: which points a worker gets is not reproducible.
    if (Math.random() < failureChance) throw new Error('polaris chaos has made this worker sick');
    if (slowdown > 1) block(Math.min((slowdown - 1) * workedMs, CRAWL_MS_MAX));
    this.#pieceStartedAt = performance.now();
  }

  #isBeyondBarrier(): boolean {
    const isBeyond = ({ point }: Barrier): boolean => point !== null && this.#reached !== null && this.#reached > point;
    if (!isBeyond(this.#barrier)) return false;
    this.#barrier = readBarrier(this.#dir);
    return isBeyond(this.#barrier);
  }
}

function single(point: Point): Range {
  return { start: point, end: point + 1 };
}

function block(durationMs: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT)), 0, 0, durationMs);
}
