/**
 * MasterThread: the host's side of the worker thread that runs a Master.
 *
 * Orders are queued and run one at a time. Each may take MASTER_CALL_MS, or the limit that the thread reports for its
 * Master (order-limits.ts). The time starts again after each batch, unless the order is abandoned. An order that takes
 * longer, or whose thread exits, fails, and the next one gets a new thread.
 *
 * The timer fires at least every MASTER_CALL_MS, and tells the node that the host is alive. So the node detects a stuck
 * host as soon with a raised limit as without one.
 *
 * Invariant: every order is answered exactly once.
 */

import type { Worker } from 'node:worker_threads';
import { must, unreachable } from '../../../base/assert.ts';
import { MASTER_CALL_MS } from '../../../base/limits.ts';
import { textWithCauses } from '../../../base/secrets/error-causes.ts';
import { masterTimeoutMs } from '../../../jobtype/master-timeout.ts';
import { masterThreadKind } from '../protocol/code-entries.ts';
import { EXIT_HANDLERS_MS } from '../protocol/exit-handlers.ts';
import type {
  HostReport,
  MasterOrder,
  MasterReport,
  MasterReturn,
  MasterThreadOrder,
  RowsAnswer,
  ThreadSetup,
} from '../protocol/host-messages.ts';
import { heapError, isHeapFull } from '../protocol/memory-errors.ts';
import type { RevealedSecret } from '../protocol/revealed-secrets.ts';
import type { SpareThreads } from '../protocol/spare-threads.ts';
import { endStartedByThread } from '../protocol/started-processes.ts';
import { hostZone, type ZoneReport, zoneError } from '../protocol/time-zone.ts';
import { captureWorker, startWorker } from '../protocol/worker-threads.ts';
import { mayTakeLong, mayWaitLong, timeoutAdvice } from './order-limits.ts';

interface QueuedOrder {
  readonly id: number;
  readonly order: MasterOrder;
  isAbandoned?: true;
}

const BUSY: MasterReturn = {
  error: 'the Master is busy with a long call; try again when that has ended',
  code: 'SERVICE_UNAVAILABLE',
  lost: false,
  value: null,
};

export class MasterThread {
  /** Whether all orders so far were preflights. */
  hasOnlyChecked = true;
  readonly #setup: ThreadSetup;
  /** Environment mark of the processes that the Master's code starts. */
  readonly #mark: string;
  readonly #report: (report: HostReport) => void;
  readonly #secret: (revealed: RevealedSecret) => void;
  readonly #spares: SpareThreads | undefined;
  #queue: QueuedOrder[] = [];
  #thread: Worker | null = null;
  #timer: NodeJS.Timeout | undefined;
  #timeoutMs = MASTER_CALL_MS;
  #hasExitHandlers = false;
  /** How long the current order had run without progress when the timer last fired. */
  #silentMs = 0;
  /** Why the thread will exit, if that is known before. */
  #error: string | null = null;
  /** The thread exits before the Master's first call, since it lacks the time zone of the code. */
  #isReplaced = false;

  constructor(
    setup: ThreadSetup,
    mark: string,
    report: (report: HostReport) => void,
    secret: (revealed: RevealedSecret) => void,
    spares?: SpareThreads,
  ) {
    this.#spares = spares;
    this.#setup = setup;
    this.#mark = mark;
    this.#report = report;
    this.#secret = secret;
  }

  get hasThread(): boolean {
    return this.#thread !== null;
  }

  run(id: number, order: MasterOrder): void {
    this.hasOnlyChecked &&= order.kind === 'preflight';
    this.#queue.push({ id, order });
    if (this.#queue.length === 1) this.#runNext();
    else if (this.#silentMs > 0 && this.#error === null) this.#refuseImpatient();
  }

  /** Gives an order at most MASTER_CALL_MS more, so that an abandoned call neither runs on nor delays later orders. */
  abandon(id: number): void {
    const queued = this.#queue.find((one) => one.id === id);
    if (queued === undefined) return;
    queued.isAbandoned = true;
    if (queued === this.#queue[0] && this.#silentMs > 0) this.#timedOut(queued);
  }

  /**
   * Passes on the answer to a question of the current order. A late answer is dropped, because another order may be
   * running.
   */
  answer(answer: RowsAnswer): void {
    if (this.#queue[0]?.id === answer.id) this.#post(answer);
  }

  /** Ends the thread, after its exit handlers have run. A pending order fails. */
  retire(): void {
    const thread = this.#thread;
    if (thread === null || !this.#hasExitHandlers) return void thread?.terminate();
    this.#post('exit');
    const timer = setTimeout(() => void thread.terminate(), EXIT_HANDLERS_MS);
    thread.once('exit', () => clearTimeout(timer));
  }

  /** Resolves when the exit handlers of an idle thread have run. */
  async close(): Promise<void> {
    const thread = this.#thread;
    if (thread === null || !this.#hasExitHandlers || this.#queue.length > 0) return;
    this.retire();
    await new Promise((resolve) => thread.once('exit', resolve));
  }

  #runNext(): void {
    const { order } = must(this.#queue[0], 'an order is queued');
    this.#thread ??= this.#spawn();
    this.#post(order);
    this.#restartTimer();
  }

  #post(order: MasterThreadOrder): void {
    this.#thread?.postMessage(order);
  }

  #restartTimer(): void {
    clearTimeout(this.#timer);
    this.#silentMs = 0;
    this.#checkAfter(MASTER_CALL_MS);
  }

  #checkAfter(ms: number): void {
    this.#timer = setTimeout(() => {
      const [current] = this.#queue;
      if (current === undefined) return;
      this.#silentMs += ms;
      const leftMs = this.#limitOf(current) - this.#silentMs;
      if (leftMs <= 0) return this.#timedOut(current);
      this.#report({ type: 'master-progressed', id: current.id });
      this.#refuseImpatient();
      this.#checkAfter(Math.min(leftMs, MASTER_CALL_MS));
    }, ms);
  }

  #limitOf({ order, isAbandoned }: QueuedOrder): number {
    return mayTakeLong(order) && !isAbandoned ? this.#timeoutMs : MASTER_CALL_MS;
  }

  /** Answers the checks behind a long call, because each holds one of the few slots that all jobs share. */
  #refuseImpatient(): void {
    const refused = this.#queue.slice(1).filter(({ order }) => !mayWaitLong(order));
    this.#queue = this.#queue.filter((queued) => !refused.includes(queued));
    for (const { id } of refused) this.#report({ type: 'master-returned', id, returned: BUSY });
  }

  #spawn(): Worker {
    const kind = masterThreadKind(this.#setup);
    const spare = this.#spares?.take(kind);
    const thread = spare?.worker ?? startWorker(kind, this.#mark, this.#setup);
    spare?.worker.postMessage(this.#setup);
    this.#error = null;
    this.#isReplaced = false;
    this.#hasExitHandlers = false;
    this.#timeoutMs = MASTER_CALL_MS;
    thread.on('message', (report: MasterReport | ZoneReport) => this.#receive(report));
    thread.on('error', (error) => {
      this.#error ??= isHeapFull(error)
        ? heapError('the Master', kind.heapMb)
        : `the Master ended its thread: ${textWithCauses(error)}`;
    });
    thread.once('exit', (code) => {
      this.#thread = null;
      const error = this.#error ?? `the Master ended its thread: process.exit(${code})`;
      const hasOrder = this.#queue.length > 0;
      const isRepeated = this.#isReplaced && this.#error === null;
      void endStartedByThread(spare?.mark ?? this.#mark).then(() => {
        if (hasOrder && isRepeated) this.#runNext();
        else if (hasOrder) this.#finish({ error, code: null, lost: false, value: null });
      });
    });
    captureWorker(thread, this.#report);
    return thread;
  }

  #timedOut(current: QueuedOrder): void {
    // A user cannot change the Master of a bundled job type.
    const isBundled = this.#setup.code === undefined && this.#setup.installed === undefined;
    const advice = isBundled ? '' : `. ${timeoutAdvice(current.order, this.#timeoutMs)}`;
    this.#error = `the Master took longer than ${this.#limitOf(current)} ms${advice}`;
    this.retire();
  }

  #receive(report: MasterReport | ZoneReport): void {
    const id = this.#queue[0]?.id;
    switch (report.type) {
      case 'returned':
        // An order that timed out is answered when its thread exits.
        if (this.#error === null) this.#finish(report.returned);
        break;
      case 'progressed':
        if (this.#error !== null) break;
        if (!this.#queue[0]?.isAbandoned) this.#restartTimer();
        if (id !== undefined) this.#report({ type: 'master-progressed', id });
        break;
      case 'timeout':
        // Job code can send any message, so the bounds are applied again.
        this.#timeoutMs = masterTimeoutMs(report.ms);
        break;
      case 'has-exit-handlers':
        this.#hasExitHandlers = true;
        this.#report(report);
        break;
      case 'zone':
        this.#isReplaced = hostZone.adopt(report);
        if (!this.#isReplaced) this.#error ??= zoneError(report);
        break;
      case 'secret':
        this.#secret(report);
        break;
      case 'ask':
        if (id !== undefined) this.#report({ ...report, id });
        break;
      case 'line':
        this.#report({ type: 'line', job: null, epoch: null, source: 'log', line: report.line });
        break;
      default:
        unreachable(report);
    }
  }

  #finish(returned: MasterReturn): void {
    clearTimeout(this.#timer);
    const { id } = must(this.#queue.shift(), 'an order that ends is queued');
    this.#report({ type: 'master-returned', id, returned });
    if (this.#queue.length > 0) this.#runNext();
  }
}
