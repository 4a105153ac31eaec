/**
 * ConversionThread: runs one task in a worker thread, so that converting a large table does not delay Raft.
 *
 * A task lasts as long as its client sends or reads, and a waiting client would time out after a few seconds. So tasks
 * never queue for a free thread, but share the least busy one. The request pools bound the number of tasks.
 *
 * Invariants:
 * - At most CONVERSION_THREADS_MAX threads take tasks.
 * - Cancelling a task does not affect the others, but a crash fails all tasks of that thread.
 * - An idle thread does not keep the process alive.
 */
import { MessageChannel, Worker } from 'node:worker_threads';
import { errorCodeOf, errorText, PolarisError } from '../../base/errors.ts';
import { builtPath } from '../../base/system/package.ts';
import { MIB } from '../../base/units.ts';
import type { ByteSource } from '../arrow/sources.ts';
import { LAYOUT_SAMPLE_BYTES } from '../text/csv-dialect.ts';
import { Link } from './link.ts';
import type { FromThread, Order, Piece, Task, ToThread } from './messages.ts';

/** Each thread takes about 100 MB while it works. */
export const CONVERSION_THREADS_MAX = 4;
/** Heap limit of a thread, enough for several string copies of the longest line. */
const CONVERSION_HEAP_MB_MAX = 2_048;
/** How long an idle thread is kept. Reusing it saves the start-up and V8's compilation of the readers. */
const IDLE_MS = 2_000;

/** A body of this size makes a large conversion, since its table is about as large again. */
export const LARGE_BODY_BYTES = 8 * MIB;
/** A reader detects the layout in its first pieces, so the thread gets those that the main thread would. */
const UNJOINED_BYTES = 2 * LAYOUT_SAMPLE_BYTES;

/** The threads that wait for a task, each with the timer that ends it. */
const idle = new Map<Worker, NodeJS.Timeout>();
/** The busy threads, each with its number of tasks. */
const busy = new Map<Worker, number>();

export class ConversionThread {
  readonly #worker: Worker;
  readonly #link: Link<ToThread, FromThread>;
  #feeding: Promise<void> = Promise.resolve();
  #isFinished = false;
  #hasEnded = false;

  /** The caller must call `end`. */
  constructor(task: Task) {
    const { port1, port2: port } = new MessageChannel();
    this.#worker = takeWorker();
    this.#link = new Link(port1);
    this.#worker.on('error', this.#crashed).on('exit', this.#crashed);
    this.#worker.postMessage({ task, port } satisfies Order, [port]);
    busy.set(this.#worker, (busy.get(this.#worker) ?? 0) + 1);
  }

  /** Sends each piece, given in parts, as fast as the thread takes it. An error of the source fails the task. */
  feed(source: AsyncIterable<readonly Uint8Array[]>): void {
    this.#feed(async () => {
      for await (const parts of source) await this.#link.send(parts);
    });
  }

  /** Like `feed`, for the body of a request. */
  feedBody(body: ByteSource): void {
    this.#feed(() => this.#link.sendJoined(body, UNJOINED_BYTES));
  }

  #feed(send: () => Promise<void>): void {
    this.#feeding = send()
      .then(() => this.#link.post({ kind: 'end' }))
      .catch((thrown: unknown) => this.fail(thrown));
  }

  /** Sends pieces and then a message, without a wait. The caller bounds what is unanswered. */
  post(message: Exclude<ToThread, Piece>, pieces: readonly (readonly Uint8Array[])[] = []): void {
    for (const parts of pieces) this.#link.push(parts);
    this.#link.post(message);
  }

  /** Lets the thread reuse the memory of a received piece, which is empty afterwards. */
  giveBack(piece: Uint8Array): void {
    this.#link.giveBack(piece);
  }

  /** @throws the PolarisError of the task, the reason of `fail`, or an Error if the thread has crashed */
  async receive(): Promise<Exclude<FromThread, { kind: 'refused' }>> {
    const message = await this.#link.receive();
    this.#isFinished = message.kind === 'read' || message.kind === 'written' || message.kind === 'refused';
    if (message.kind === 'refused') throw new PolarisError(message.code, message.detail);
    return message;
  }

  fail(thrown: unknown): void {
    this.#link.close(thrown);
  }

  /**
   * Ends the task, and resolves once the source is no longer being read. A thread with other tasks keeps running, and
   * drops this one when it finds the port closed.
   */
  async end(): Promise<void> {
    this.fail(new Error('the conversion has ended'));
    this.#worker.off('error', this.#crashed).off('exit', this.#crashed);
    const others = (busy.get(this.#worker) ?? 1) - 1;
    if (others > 0) busy.set(this.#worker, others);
    else {
      busy.delete(this.#worker);
      if (this.#isFinished && !this.#hasEnded) keepWorker(this.#worker);
      else await this.#worker.terminate();
    }
    await this.#feeding;
  }

  readonly #crashed = (cause: unknown): void => {
    this.#hasEnded = true;
    if (errorCodeOf(cause) === 'ERR_WORKER_OUT_OF_MEMORY') {
      const detail = `the conversion of this table needs more than ${CONVERSION_HEAP_MB_MAX} MB; make its rows smaller`;
      this.fail(new PolarisError('BLOB_TOO_LARGE', detail, { cause }));
    } else if (cause instanceof Error) this.fail(cause);
    else this.fail(new Error(`the thread that converts a table has exited with code ${errorText(cause)}`));
  };
}

function takeWorker(): Worker {
  const [kept] = idle.keys();
  if (kept !== undefined) {
    forget(kept);
    kept.ref();
    return kept;
  }
  if (busy.size >= CONVERSION_THREADS_MAX)
    return [...busy].reduce((one, other) => (other[1] < one[1] ? other : one))[0];
  return startWorker();
}

/** Starts threads for tasks that will follow, so that they load their code meanwhile. Unused ones end when idle. */
export function prepareThreads(count: number): void {
  while (idle.size < count && idle.size + busy.size < CONVERSION_THREADS_MAX) keepWorker(startWorker());
}

function startWorker(): Worker {
  const resourceLimits = { maxOldGenerationSizeMb: CONVERSION_HEAP_MB_MAX };
  const worker = new Worker(builtPath('bin/conversion-main.js'), { execArgv: [], resourceLimits });
  // Each task listens for the end of its thread.
  worker.setMaxListeners(0);
  return worker.on('error', () => forget(worker)).on('exit', () => forget(worker));
}

function keepWorker(worker: Worker): void {
  const timer = setTimeout(() => {
    forget(worker);
    void worker.terminate();
  }, IDLE_MS);
  idle.set(worker, timer.unref());
  worker.unref();
}

function forget(worker: Worker): void {
  clearTimeout(idle.get(worker));
  idle.delete(worker);
  busy.delete(worker);
}
