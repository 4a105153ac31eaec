/**
 * MasterThread: the host's side of the worker thread that runs a Master.
 *
 * Orders are queued and run one at a time. Each may take MASTER_CALL_MS, which starts again after each batch. An order
 * that takes longer, or whose thread exits, fails, and the next one gets a new thread.
 *
 * Invariant: every order is answered exactly once.
 */

import { Worker } from 'node:worker_threads';
import { must, unreachable } from '../../../base/assert.ts';
import { errorText } from '../../../base/errors.ts';
import { JOB_LOG_LINES_PER_SECOND, MASTER_CALL_MS } from '../../../base/limits.ts';
import { ownSecrets } from '../../../base/secrets/job-secrets.ts';
import { codeEntry } from '../protocol/code-entries.ts';
import type {
  JobLine,
  MasterOrder,
  MasterReport,
  MasterReturn,
  MasterThreadOrder,
  RowsAnswer,
  ThreadSetup,
} from '../protocol/host-messages.ts';
import { captureLines } from '../protocol/log-lines.ts';
import type { RevealedSecret } from '../protocol/revealed-secrets.ts';
import { endStarted, MARK_VARIABLE } from '../protocol/started-processes.ts';

/** Callbacks of one order. */
export interface OrderEvents {
  readonly progressed: () => void;
  readonly ask: (question: number, dataset: string) => void;
  readonly returned: (returned: MasterReturn) => void;
}

interface QueuedOrder extends OrderEvents {
  readonly id: number;
  readonly order: MasterOrder;
}

export class MasterThread {
  /** Whether all orders so far were preflights. */
  hasOnlyChecked = true;
  readonly #setup: ThreadSetup;
  /** Of the processes that its code starts. */
  readonly #mark: string;
  readonly #line: (line: JobLine) => void;
  readonly #secret: (revealed: RevealedSecret) => void;
  readonly #queue: QueuedOrder[] = [];
  #thread: Worker | null = null;
  #timer: NodeJS.Timeout | null = null;
  /** Why the thread will exit, if that is known before. */
  #error: string | null = null;

  constructor(
    setup: ThreadSetup,
    mark: string,
    line: (line: JobLine) => void,
    secret: (revealed: RevealedSecret) => void,
  ) {
    this.#setup = setup;
    this.#mark = mark;
    this.#line = line;
    this.#secret = secret;
  }

  get hasThread(): boolean {
    return this.#thread !== null;
  }

  run(id: number, order: MasterOrder, events: OrderEvents): void {
    this.hasOnlyChecked &&= order.kind === 'preflight';
    this.#queue.push({ id, order, ...events });
    if (this.#queue.length === 1) this.#runNext();
  }

  /**
   * Passes on the answer to a question of the current order. A late answer is dropped, because another order may be
   * running.
   */
  answer(answer: RowsAnswer): void {
    if (this.#queue[0]?.id === answer.id) this.#post({ type: 'answer', ...answer });
  }

  /** Ends the thread; it has no order. */
  retire(): void {
    void this.#thread?.terminate();
  }

  #runNext(): void {
    const { order } = must(this.#queue[0], 'an order is queued');
    this.#thread ??= this.#spawn();
    this.#post({ type: 'order', order });
    this.#restartTimer();
  }

  #post(order: MasterThreadOrder): void {
    this.#thread?.postMessage(order);
  }

  #restartTimer(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#timedOut(), MASTER_CALL_MS);
  }

  #spawn(): Worker {
    const thread = new Worker(codeEntry('master', this.#setup), {
      workerData: this.#setup,
      env: { ...process.env, [MARK_VARIABLE]: this.#mark },
      execArgv: [],
      resourceLimits: { maxOldGenerationSizeMb: this.#setup.heapMb },
      stdout: true,
      stderr: true,
    });
    this.#error = null;
    thread.on('message', (report: MasterReport) => this.#receive(report));
    thread.on('error', (error) => {
      this.#error ??= `the Master ended its thread: ${errorText(error)}`;
    });
    thread.once('exit', (code) => {
      this.#thread = null;
      const error = this.#error ?? `the Master ended its thread: process.exit(${code})`;
      const hasOrder = this.#queue.length > 0;
      void endStarted([this.#mark]).then(() => {
        if (hasOrder) this.#fail(error);
      });
    });
    for (const source of ['stdout', 'stderr'] as const) {
      const line = (text: string) => this.#line({ type: 'line', job: null, epoch: null, source, line: text });
      captureLines(thread[source], JOB_LOG_LINES_PER_SECOND, line, ownSecrets().mask);
    }
    return thread;
  }

  #timedOut(): void {
    this.#error = `the Master took longer than ${MASTER_CALL_MS} ms`;
    void this.#thread?.terminate();
  }

  #receive(report: MasterReport): void {
    switch (report.type) {
      case 'returned': {
        const { type: _, ...returned } = report;
        // An order that timed out is answered when its thread exits.
        if (this.#error === null) this.#finish(returned);
        break;
      }
      case 'progressed':
        if (this.#error !== null) break;
        this.#restartTimer();
        this.#queue[0]?.progressed();
        break;
      case 'secret':
        this.#secret(report);
        break;
      case 'ask':
        this.#queue[0]?.ask(report.question, report.dataset);
        break;
      case 'line':
        this.#line({ type: 'line', job: null, epoch: null, source: 'log', line: report.line });
        break;
      default:
        unreachable(report);
    }
  }

  #fail(error: string): void {
    this.#finish({ error, code: null, lost: false, value: null });
  }

  #finish(returned: MasterReturn): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    must(this.#queue.shift(), 'an order that ends is queued').returned(returned);
    if (this.#queue.length > 0) this.#runNext();
  }
}
