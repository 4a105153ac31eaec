/**
 * A real executor with real job hosts and blobs in memory, for Masters that collect.
 */

import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type RecordBatch, type Table, tableFromArrays } from 'apache-arrow';
import { onTestFinished } from 'vitest';
import { must } from '../../../src/base/assert.ts';
import { PolarisError } from '../../../src/base/errors.ts';
import { SILENT } from '../../../src/base/logging/logger.ts';
import type { Handle } from '../../../src/base/tables/handle.ts';
import { readArrowFile, writeArrowFile } from '../../../src/data/arrow/arrow-file.ts';
import { bytesOf, type RangeRead, sourceOf } from '../../../src/data/arrow/sources.ts';
import { schemaHash } from '../../../src/data/arrow/table-schema.ts';
import type {
  CollectOrder,
  CollectResult,
  RecollectOrder,
  RecollectResult,
  TaskBlobs,
} from '../../../src/protocol/interfaces/env.ts';
import type { Output } from '../../../src/state/model/job-types.ts';
import { createExecutor } from '../../../src/worker/jobhost/node/executor/executor.ts';
import type { LoadedTypes } from '../../../src/worker/jobhost/node/type-loader.ts';
import { makeDataDir, testTypes } from './harness.ts';
import { HOST_ENTRY } from './paths.ts';

function rangesOf(bytes: Uint8Array): RangeRead {
  return (start, end) => sourceOf(bytes.subarray(start, end));
}

/** A blob store in memory. */
export class MemoryBlobs implements TaskBlobs {
  storeBytes(): never {
    throw new Error('Masters store files');
  }

  readBytes(): never {
    throw new Error('Masters read whole blobs');
  }

  readonly #bytes = new Map<string, Uint8Array>();
  #stamp = 0;
  /** Errors of the next calls. */
  readonly failures: PolarisError[] = [];
  /** Hashes of the blobs that were opened. */
  readonly opened: string[] = [];

  async storeFile(path: string): Promise<{ readonly handle: Handle; readonly stamp: number }> {
    this.#fail();
    const bytes = new Uint8Array(readFileSync(path));
    const file = await readArrowFile(rangesOf(bytes), bytes.byteLength);
    this.#stamp += 1;
    return { handle: this.put(bytes, file.rows, schemaHash(file.schema)), stamp: this.#stamp };
  }

  rows(): AsyncIterable<Uint8Array> {
    throw new Error('a Master does not read rows');
  }

  async open({ hash }: Handle): Promise<{ readonly bytes: number; read(): AsyncIterable<Uint8Array> }> {
    this.#fail();
    this.opened.push(hash);
    const bytes = must(this.#bytes.get(hash), 'the blob is stored');
    return { bytes: bytes.byteLength, read: () => sourceOf(bytes) };
  }

  put(bytes: Uint8Array, rows: number, schema: string): Handle {
    const hash = createHash('sha256').update(bytes).digest('hex');
    this.#bytes.set(hash, bytes);
    return { hash, bytes: bytes.byteLength, rows, schema };
  }

  async batches({ hash }: Handle): Promise<RecordBatch[]> {
    const bytes = must(this.#bytes.get(hash), 'the blob is stored');
    const found: RecordBatch[] = [];
    for await (const batch of (await readArrowFile(rangesOf(bytes), bytes.byteLength)).batches()) found.push(batch);
    return found;
  }

  #fail(): void {
    const failure = this.failures.shift();
    if (failure !== undefined) throw failure;
  }
}

export async function openCollectBench(types?: LoadedTypes): Promise<CollectBench> {
  const bench = new CollectBench(types ?? (await testTypes()));
  onTestFinished(() => bench.close());
  return bench;
}

export class CollectBench {
  readonly dataDir = makeDataDir();
  readonly blobs = new MemoryBlobs();
  readonly lines: string[] = [];
  readonly executor;
  hosts = 0;

  constructor(types: LoadedTypes) {
    const info = (fields: object, event: string) => {
      const { line } = fields as { line?: string };
      if (line !== undefined) this.lines.push(line);
      if (event === 'job host started') this.hosts += 1;
    };
    const { dataDir } = this;
    const log = { ...SILENT, info };
    this.executor = createExecutor({ types, slots: 2, dataDir, log, hostEntry: HOST_ENTRY, nodeId: 'n1' });
    this.executor.useBlobs(this.blobs);
  }

  /** An output of the points from `start` on, with these numbers in its batches. */
  output(start: number, ...batches: readonly number[][]): Promise<Output> {
    return this.outputOf(start, ...batches.map((n) => tableFromArrays({ n: Int32Array.from(n) })));
  }

  async outputOf(start: number, ...tables: readonly Table[]): Promise<Output> {
    const writing = writeArrowFile(sourceOf(...tables.flatMap((table) => table.batches)));
    const bytes = await bytesOf(writing);
    const { schema, rows } = writing.result();
    return { start, end: start + 10, handle: this.blobs.put(bytes, rows, schemaHash(schema)) };
  }

  collect(
    changes: Partial<Omit<CollectOrder, 'metadata'>> & { readonly metadata?: object } = {},
  ): Promise<CollectResult> {
    const { metadata = {}, ...rest } = changes;
    const order: CollectOrder = {
      job: 'collecting-job',
      name: 'collecting',
      metadata: JSON.stringify(metadata),
      memoryMb: null,
      epoch: 7,
      state: null,
      outputs: [],
      ...rest,
    };
    return new Promise((resolve) => this.executor.fold(order, resolve));
  }

  /** Prepares the instance of a run that has ended, and calls `onComplete` on it. Returns the failure, if any. */
  async complete(changes: Partial<RecollectOrder>): Promise<unknown> {
    const job = { job: 'collecting-job', name: 'collecting', metadata: '{}', memoryMb: null, run: 1 };
    const order = { ...job, epoch: 7, state: null, outputs: [], allOutputs: [], finishes: true, ...changes };
    const result = await new Promise<RecollectResult>((resolve) => this.executor.recollect(order, resolve));
    if (result.kind === 'failed') return result;
    const progress = { total: 0, done: 0, failed: 0, uncertain: 0, reexecuted: 0 };
    const report = { ...job, start: 0, end: 0, state: 'done', succeeded: true, progress } as const;
    const call = { ...job, kind: 'complete', report, instance: result.instance } as const;
    return new Promise((resolve) => this.executor.oversee(call, resolve));
  }

  /** `start:sum` of each output in a state or a result. */
  async entries(handle: Handle): Promise<string[]> {
    const rows: string[] = [];
    for (const batch of await this.blobs.batches(handle)) {
      for (let row = 0; row < batch.numRows; row++) {
        rows.push(`${batch.getChild('start')?.get(row)}:${batch.getChild('sum')?.get(row)}`);
      }
    }
    return rows;
  }

  /** Files of orders that were not removed. */
  files(): readonly string[] {
    const directory = join(this.dataDir, 'folds');
    return existsSync(directory) ? readdirSync(directory) : [];
  }

  async close(): Promise<void> {
    await new Promise<void>((resolve) => this.executor.stop(resolve));
    rmSync(this.dataDir, { recursive: true, force: true });
  }
}

/** The state of a successful order. */
export function stateOf(ending: CollectResult): Handle {
  if (ending.kind !== 'folded' || ending.state === null)
    throw new Error(`the outputs were not collected: ${JSON.stringify(ending)}`);
  return ending.state;
}

export function tooFewCopies(): PolarisError {
  return new PolarisError('TOO_FEW_COPIES', 'two of three voters are down');
}
