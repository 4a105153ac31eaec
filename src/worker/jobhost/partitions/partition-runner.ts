/**
 * PartitionRunner: the partitions of one job in the process that runs their code. It loads their keys and takes their
 * steps.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { RecordBatch } from 'apache-arrow';
import { appendAll } from '../../../base/collections/lists.ts';
import type { Handle } from '../../../base/tables/handle.ts';
import type { Json } from '../../../base/types.ts';
import type { ArrowFile } from '../../../data/arrow/arrow-file.ts';
import { withCommonColumns } from '../../../data/arrow/table-shape.ts';
import { type Change, changelogBatches, changesOf } from '../../../data/keyed/changelog.ts';
import { rowsOfPartitions } from '../../../data/keyed/routing.ts';
import type { PartitionType } from '../../../jobtype/partition-type.ts';
import type { Basis, LoadCall, StepCall } from '../../../protocol/interfaces/partition-executor.ts';
import type { KeyedJob } from '../../../protocol/wire/partition-messages.ts';
import type { PartitionOutcome } from '../../../state/model/partition-types.ts';
import { KeyStore } from './key-store.ts';
import { PartitionStep, type PartitionStepOptions, ResultColumns } from './partition-step.ts';

/** Number of rows that a load restores before it yields to steps. They take about a millisecond. */
const RESTORE_ROWS = 1_024;
/** Blobs of a changelog that are fetched ahead. Most are small, and cost a round trip to another node. */
const LOAD_AHEAD = 2;

interface PartitionRunnerOptions extends Pick<PartitionStepOptions, 'progressed' | 'log'> {
  readonly job: Pick<KeyedJob, 'id' | 'metadata'>;
  readonly type: PartitionType;
  /** Begins to fetch a blob. */
  readonly open: (handle: Handle) => Promise<Pick<ArrowFile, 'batches'>>;
}

/** Both kinds of rows are in the order of the partitions. */
interface StepRows {
  readonly outcomes: readonly PartitionOutcome[];
  readonly changes: readonly RecordBatch[];
  readonly results: readonly RecordBatch[];
}

export class PartitionRunner {
  readonly #options: PartitionRunnerOptions;
  readonly #metadata: Readonly<Record<string, Json>>;
  readonly #stores = new Map<number, KeyStore>();
  /** Settles when the last step has ended. A load waits for it, so that it does not delay the other partitions. */
  #stepping: Promise<unknown> = Promise.resolve();

  constructor(options: PartitionRunnerOptions) {
    this.#options = options;
    this.#metadata = JSON.parse(options.job.metadata);
  }

  /** @throws errors of `open`; Error when the keys of a basis are gone */
  async load({ parts }: Pick<LoadCall, 'parts'>): Promise<void> {
    for (const { partition, basis, slices } of parts) {
      const store = this.#storeOf(partition, basis);
      const files = slices.slice(0, LOAD_AHEAD).map(({ handle }) => this.#open(handle));
      for (const [at, { offset, start, end }] of slices.entries()) {
        const later = slices[at + LOAD_AHEAD];
        if (later !== undefined) files.push(this.#open(later.handle));
        for await (const batch of (await files.shift()!).batches(offset, offset + end - start)) {
          for (let row = 0; row < batch.numRows; row += RESTORE_ROWS) {
            store.restore(changesOf(batch.slice(row, row + RESTORE_ROWS)));
            await nextTurn();
            await this.#stepping;
          }
          this.#options.progressed();
        }
      }
    }
  }

  /** @throws as `load`; Error when keys or rows belong to other partitions now */
  step(call: Omit<StepCall, 'job'>): Promise<StepRows> {
    const rows = this.#step(call);
    this.#stepping = rows.then(
      () => {},
      () => {},
    );
    return rows;
  }

  async #step({ parts, outputs, to, isLast, schema, columns: known }: Omit<StepCall, 'job'>): Promise<StepRows> {
    const { job, type, progressed, log } = this.#options;
    const columns = new ResultColumns(schema, known);
    const steps = new Map<number, PartitionStep>();
    for (const part of parts) {
      const { partition, basis } = part;
      const context = { job: job.id, partition, metadata: this.#metadata };
      const store = this.#storeOf(partition, basis);
      store.requireOwnKeys();
      steps.set(partition, new PartitionStep({ type, part, store, context, columns, progressed, log }));
    }
    const files = outputs.map(({ handle }) => this.#open(handle));
    for (const output of outputs) {
      const wanted = [...steps.keys()].filter((partition) => steps.get(partition)!.takes(output));
      for await (const batch of (await files.shift()!).batches()) {
        for (const [partition, rows] of rowsOfPartitions(batch, wanted))
          await steps.get(partition)!.apply(rows, output);
      }
      for (const step of steps.values()) step.endOutput(output);
    }
    if (isLast) for (const step of steps.values()) await step.finish();
    const ends = Array.from(steps.values(), (step) => step.end(to));
    const changes: Change[] = [];
    for (const end of ends) appendAll(changes, end.changes);
    return {
      outcomes: ends.map(({ outcome }) => outcome),
      changes: [...changelogBatches(changes)],
      results: withCommonColumns([...steps.values()].flatMap(({ results }) => results)),
    };
  }

  drop(partitions: readonly number[]): void {
    for (const partition of partitions) this.#stores.delete(partition);
  }

  /**
   * Prefetches a blob. A failure surfaces only if the result is awaited, since an earlier error may have ended the
   * call.
   */
  #open(handle: Handle): ReturnType<PartitionRunnerOptions['open']> {
    const file = this.#options.open(handle);
    file.catch(() => {});
    return file;
  }

  #storeOf(partition: number, basis: Basis): KeyStore {
    const { partitionOf } = this.#options.type;
    if (basis === 'empty')
      this.#stores.set(partition, new KeyStore((key) => partitionOf(key, this.#metadata) === partition));
    const store = this.#stores.get(partition);
    if (store === undefined) throw new Error(`the keys of partition ${partition} were lost with their process`);
    store.settle(basis !== 'undone');
    return store;
  }
}
