/**
 * TaskData: input, outputs and checkpoints of one task, in its thread. The modules that need Arrow are imported with
 * the first batch, so job types without batches do not load it.
 */

import type { RecordBatch } from 'apache-arrow';
import { PolarisError } from '../../../../base/errors.ts';
import type { Point } from '../../../../base/types.ts';
import type { Routing } from '../../../../data/keyed/routing.ts';
import type { Fidelity } from '../../../../data/rows/plain-rows.ts';
import type { FoundCheckpoint } from '../../../../jobtype/checkpoint-plan.ts';
import type { CheckpointStore } from '../../../../jobtype/pipeline.ts';
import type { TaskOrder } from '../../../../protocol/wire/messages.ts';
import type { BypassedRange } from '../../../../state/model/bypassed.ts';
import type { LateOutcome } from '../../../../state/model/overtaken.ts';
import type { DataAnswer, InputSource } from '../../protocol/data-messages.ts';
import type { SharedProgress } from '../../protocol/shared-progress.ts';
import type { CheckpointWriter } from './checkpoint-writer.ts';
import { InputReader, type InputReaderOptions } from './input-reader.ts';
import type { EmittedPoints, SegmentWriter } from './segment-writer.ts';
import type { SharedTable, TablesOfJob } from './table-cache.ts';

export type { EmittedPoints };

/** What `RunningTask` needs for batches. Implemented here for job hosts, and in the SDK for runners. */
export interface TaskData {
  readonly checkpoint: CheckpointStore;
  /** The size of the emitted rows that are not yet part of a complete output. */
  readonly heldBytes: number;
  /** Rows `[start, end)` of the job's input. */
  rows(start: Point, end: Point): AsyncIterable<RecordBatch>;
  /** A table that the job's Master has sent. */
  table(name: string): Promise<SharedTable>;
  /**
   * Adds a batch or `PlainRows` to the outputs of the points `work`, unless it throws or rejects. Returns a promise if
   * the next one must wait.
   */
  emit(batch: unknown, work: EmittedPoints): Promise<void> | undefined;
  /** Adds rows without `PlainRows` if they are like the rows before them, and need not wait. Otherwise returns false. */
  emitUniform?(row: unknown, fidelity: Fidelity, work: EmittedPoints): boolean;
  /** Points below the cursor are acknowledged, and so are their outputs. */
  acknowledged(cursor: Point): void;
  /**
   * Announces points that the cursor is about to pass without their being done. Absent if the worker does not support
   * this.
   */
  bypass?(range: BypassedRange): void;
  /** Announces how overtaken points have ended. Their rows are all that was emitted since the last `seal`. */
  settleLate?(outcome: Omit<LateOutcome, 'output'>): void;
  /** The task waits for a commit: sends acknowledged outputs now. */
  seal(): void;
  /**
   * Whether the sent outputs have already told the node all reportable progress up to this cursor. If the method is
   * absent, they never have.
   */
  hasAnnounced?(cursor: Point): boolean;
  /** The task ended: discards outputs of unacknowledged points and sends the others. */
  close(): void;
  /** The task must stop: ends a pending `emit`. */
  wake(): void;
}

export interface ThreadDataOptions extends InputReaderOptions {
  readonly order: TablesOfJob & Pick<TaskOrder, 'keepsValues'>;
  readonly hasInput: boolean;
  /** Returns the routing of the job type, once that is loaded; undefined without partitions. */
  readonly routing: () => Routing | undefined;
  readonly checkpoint: FoundCheckpoint | null;
  readonly progress: Pick<SharedProgress, 'hold' | 'seal'>;
}

export class ThreadData implements TaskData {
  readonly checkpoint: CheckpointStore = {
    load: async () => (await this.#checkpointStore()).load(),
    save: async (...saved) => (await this.#checkpointStore()).save(...saved),
  };
  readonly #options: ThreadDataOptions;
  readonly #inputReader: InputReader;
  #segmentWriter: SegmentWriter | null = null;
  #checkpointWriter: CheckpointWriter | null = null;

  constructor(options: ThreadDataOptions) {
    this.#options = options;
    this.#inputReader = new InputReader(options);
  }

  get heldBytes(): number {
    return this.#segmentWriter?.heldBytes ?? 0;
  }

  rows(start: Point, end: Point): AsyncIterable<RecordBatch> {
    if (!this.#options.hasInput) {
      throw new PolarisError('BAD_OPTION', 'the job has no input: name a dataset at submit, or return one from plan()');
    }
    return this.#read({ of: 'input', start, end });
  }

  async table(name: string): Promise<SharedTable> {
    const { cachedTable } = await import('./table-cache.ts');
    return cachedTable(this.#options.order, name, () => this.#inputReader.batches({ of: 'table', name }));
  }

  emit(batch: unknown, work: EmittedPoints): Promise<void> | undefined {
    const writer = this.#segmentWriter;
    if (writer === null) return this.#emitFirst(batch, work);
    writer.write(batch, work);
    return writer.isFull ? this.#awaitSpace(writer) : undefined;
  }

  emitUniform(row: unknown, fidelity: Fidelity, work: EmittedPoints): boolean {
    const writer = this.#segmentWriter;
    return writer !== null && !writer.isFull && writer.writeUniform(row, fidelity, work);
  }

  acknowledged(cursor: Point): void {
    this.#segmentWriter?.acknowledged(cursor);
  }

  bypass(range: BypassedRange): void {
    // Seal first, since no output may span the range.
    this.seal();
    this.#options.progress.seal();
    this.#options.send({ kind: 'bypassed', ...range });
  }

  settleLate(outcome: Omit<LateOutcome, 'output'>): void {
    this.acknowledged(outcome.end);
    this.seal();
    this.#options.send({ kind: 'late', ...outcome });
  }

  seal(): void {
    this.#segmentWriter?.seal();
  }

  hasAnnounced(cursor: Point): boolean {
    return this.#segmentWriter?.hasAnnounced(cursor) ?? false;
  }

  close(): void {
    this.#segmentWriter?.close();
  }

  wake(): void {
    this.#segmentWriter?.wake();
  }

  /** A message from the node. */
  answer(answer: DataAnswer): void {
    if (answer.kind === 'stored') this.#segmentWriter?.stored(answer.segment);
    else if (answer.kind === 'checkpointed') this.#checkpointWriter?.committed(answer.stage);
    else this.#inputReader.arrived(answer);
  }

  async #emitFirst(batch: unknown, work: EmittedPoints): Promise<void> {
    const { SegmentWriter } = await import('./segment-writer.ts');
    const { send, routing } = this.#options;
    this.#segmentWriter ??= new SegmentWriter({
      ...this.#options,
      routing: routing(),
      keepsValues: this.#options.order.keepsValues,
      sealed: (segment) => send({ kind: 'sealed', ...segment }),
    });
    await this.emit(batch, work);
  }

  async #awaitSpace(writer: SegmentWriter): Promise<void> {
    while (writer.isFull && !this.#options.signal.aborted) await writer.waitForSpace();
  }

  async #checkpointStore(): Promise<CheckpointWriter> {
    const { CheckpointWriter } = await import('./checkpoint-writer.ts');
    const { spool, checkpoint, send, signal } = this.#options;
    this.#checkpointWriter ??= new CheckpointWriter({
      spool,
      signal,
      found: checkpoint,
      written: (written) => send({ kind: 'checkpoint', ...written }),
      read: () => this.#read({ of: 'checkpoint' }),
    });
    return this.#checkpointWriter;
  }

  async *#read(source: InputSource): AsyncGenerator<RecordBatch> {
    for await (const batch of this.#inputReader.batches(source)) if (batch.numRows > 0) yield batch;
  }
}
