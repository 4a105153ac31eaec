/**
 * PartitionHost: the node's side of the process that runs the partitions of one job.
 *
 * Invariants: every call is answered exactly once, at the latest when the process has ended · the process reads only
 * the blobs that its calls name.
 */

import { errorText } from '../../../base/errors.ts';
import { BLOB_PIECE_BYTES, MASTER_CALL_MS } from '../../../base/limits.ts';
import { withoutSecrets } from '../../../base/secrets/variables.ts';
import type { Handle } from '../../../base/tables/handle.ts';
import type { JobId } from '../../../base/types.ts';
import { observedOnce } from '../../../data/blobs/blob-retry.ts';
import type { TaskBlobs, TransferObserver } from '../../../protocol/interfaces/env.ts';
import type { KeyedJob } from '../../../protocol/wire/partition-messages.ts';
import type { TransferKind } from '../../../protocol/wire/worker-troubles.ts';
import { bundledEntry } from '../protocol/code-entries.ts';
import type { JobLine } from '../protocol/host-messages.ts';
import type { HostModule } from '../protocol/host-module.ts';
import { captureOutput } from '../protocol/log-lines.ts';
import { type Exceeded, memoryAdvice, reportsFullHeap } from '../protocol/memory-errors.ts';
import { withPinnedOptions } from '../protocol/node-options.ts';
import { residentMb } from '../protocol/processes.ts';
import { forkDetached, SupervisedChild } from '../protocol/supervised-child.ts';
import { PARTITION_HOST_REPORT, type PartitionHostOrder, type PartitionHostReport } from './partition-host-messages.ts';

/** Resident memory beyond the heap: Node itself, and the rows of the largest step. */
const BUFFERS_MB = 1_024;
const CHECK_MS = 1_000;

type Call = Extract<PartitionHostOrder, { type: 'load' | 'step' }>;
export type CallReport = Extract<PartitionHostReport, { type: 'loaded' | 'stepped' | 'failed' }>;

export interface PartitionHostOptions {
  readonly recordsDir: string;
  /** The heap of a job that does not set `memoryMb`. */
  readonly defaultHeapMb: number;
  readonly blobs: () => TaskBlobs;
  /** Follows one attempt at a transfer. The leader repeats a failed call, and its attempts have the same name. */
  readonly observe: (kind: TransferKind, job: JobId, name: string) => TransferObserver;
  readonly moduleOf: (job: KeyedJob) => HostModule;
  readonly linesOf: (job: KeyedJob) => (line: JobLine) => void;
}

export class PartitionHost {
  readonly #module: HostModule;
  readonly #blobs: TaskBlobs;
  readonly #observeRead: (name: string) => TransferObserver;
  readonly #heapMb: number;
  readonly #child: SupervisedChild<string>;
  readonly #calls = new Map<
    Call['type'],
    { readonly handles: readonly Handle[]; readonly done: (report: CallReport) => void }
  >();
  readonly #timer = setInterval(() => this.#check(), CHECK_MS);
  #readCount = 0;
  /**
   * How long the process has been silent while an answer is due. It counts checks instead of clock time, so that a node
   * that was stopped does not blame its host.
   */
  #silentMs = 0;
  /** Orders that wait for the setup; null once that is sent. */
  #held: PartitionHostOrder[] | null = [];
  /** Who is blamed when the process ends. A failed set-up counts against the node, since the code has not crashed. */
  #culprit: 'host' | 'node' = 'host';

  constructor(
    job: KeyedJob,
    { recordsDir, defaultHeapMb, blobs, observe, moduleOf, linesOf }: PartitionHostOptions,
    exited: (reason: string) => void,
  ) {
    const module = moduleOf(job);
    const print = linesOf(job);
    this.#module = module;
    this.#blobs = blobs();
    this.#observeRead = (name) => observe('fetch keyed state', job.id, name);
    this.#heapMb = job.memoryMb ?? defaultHeapMb;
    const child = forkDetached(bundledEntry('partition'), [], {
      execArgv: [`--max-old-space-size=${this.#heapMb}`],
      env: withPinnedOptions(withoutSecrets(process.env)),
    });
    this.#child = new SupervisedChild(child, {
      recordsDir,
      receive: (message) => this.#receive(message),
      capture: (stream, source) =>
        captureOutput(stream, (line, dropped) => {
          if (reportsFullHeap(line)) this.#child.expectEnd(memoryError({ heapMb: this.#heapMb }));
          print({ type: 'line', job: null, epoch: null, source, line: module.withoutFolder(line), dropped });
        }),
      unstarted: (error) => `their process cannot be started: ${errorText(error)}`,
      exited: () => `their process ended (${child.signalCode ?? `exit ${child.exitCode}`})`,
      ended: (reason) => {
        exited(reason);
        this.#ended(reason);
      },
    });
    try {
      this.#child.record();
    } catch (thrown) {
      this.kill(`the record of their process could not be written: ${errorText(thrown)}`);
    }
    module.whenReady(
      (setup) => this.#begin({ ...setup, type: 'setup', job }),
      ({ error }) => this.#setUpFailed(error),
    );
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  /** @param handles the blobs that the process may read for this call */
  call(call: Call, handles: readonly Handle[]): Promise<CallReport> {
    return new Promise((done) => {
      this.#calls.set(call.type, { handles, done });
      this.#send(call);
    });
  }

  drop(partitions: readonly number[]): void {
    this.#send({ type: 'drop', partitions });
  }

  kill(reason: string): void {
    this.#child.kill(reason);
  }

  #begin(setup: PartitionHostOrder): void {
    const held = this.#held ?? [];
    this.#held = null;
    for (const order of [setup, ...held]) this.#send(order);
  }

  #setUpFailed(error: string): void {
    this.#culprit = 'node';
    this.#module.discard();
    this.kill(error);
  }

  #send(order: PartitionHostOrder): void {
    if (this.#held !== null) this.#held.push(order);
    else this.#child.send(order);
  }

  #receive(message: unknown): void {
    const { success, data: report } = PARTITION_HOST_REPORT.safeParse(message);
    if (!success) return this.kill('their process sent an invalid message');
    this.#silentMs = 0;
    if (report.type === 'read') void this.#read(report);
    else if (report.type === 'unfit') this.#setUpFailed(report.error);
    else if (report.type === 'failed')
      this.#answer(report.call, { ...report, error: this.#module.withoutFolder(report.error) });
    else if (report.type !== 'progressed') this.#answer(report.type === 'loaded' ? 'load' : 'step', report);
  }

  async #read({ read, hash, start, end }: Extract<PartitionHostReport, { type: 'read' }>): Promise<void> {
    const handle = [...this.#calls.values()].flatMap(({ handles }) => handles).find((one) => one.hash === hash);
    if (handle === undefined || start > end || end > Math.min(handle.bytes, start + BLOB_PIECE_BYTES)) {
      return this.#send({ type: 'bytes', read, bytes: 'no call names these bytes' });
    }
    this.#readCount += 1;
    const observer = this.#observeRead(`${hash} ${start}`);
    const bytes = await observedOnce(observer, () => this.#blobs.readBytes(handle, { start, end })).catch(errorText);
    this.#readCount -= 1;
    this.#send({ type: 'bytes', read, bytes });
  }

  #answer(type: Call['type'], report: CallReport): void {
    const call = this.#calls.get(type);
    this.#calls.delete(type);
    call?.done(report);
  }

  #check(): void {
    const owes = this.#held === null && this.#calls.size > 0 && this.#readCount === 0;
    this.#silentMs = owes ? this.#silentMs + CHECK_MS : 0;
    if (this.#silentMs > MASTER_CALL_MS) this.kill(`a call of their code took longer than ${MASTER_CALL_MS} ms`);
    const processMb = this.#heapMb + BUFFERS_MB;
    if (this.pid !== undefined && (residentMb(this.pid) ?? 0) > processMb)
      this.kill(memoryError({ heapMb: this.#heapMb, processMb }));
  }

  #ended(error: string): void {
    clearInterval(this.#timer);
    this.#module.release();
    const culprit = this.#culprit;
    for (const call of [...this.#calls.keys()]) this.#answer(call, { type: 'failed', call, culprit, error });
  }
}

function memoryError(exceeded: Exceeded): string {
  const { heapMb, processMb } = exceeded;
  const amount = processMb === undefined ? `${heapMb} MB of heap` : `${processMb} MB of memory`;
  return `their process used more than ${amount}; ${memoryAdvice(exceeded, 'add workers')}`;
}
