/**
 * MemoryRange: runs a pipeline in memory, attempt after attempt, with one input, one output and durable checkpoints. An
 * attempt can crash at a given place.
 *
 * A crash is an error that ends the attempt; what was stored before it remains, as on a disk.
 */
import { RecordBatch, RecordBatchReader, RecordBatchStreamWriter } from 'apache-arrow';
import type { Range } from '../../src/base/types.ts';
import type { BatchTask, Checkpoint, CheckpointStore } from '../../src/jobtype/pipeline.ts';

export class Crash extends Error {}

/** Where the next attempt crashes. `batch` counts from 0. */
export type CrashPoint =
  | { readonly at: 'stage'; readonly stage: number; readonly batch: number }
  | { readonly at: 'before-save' | 'after-save'; readonly stage: number }
  | { readonly at: 'in-save'; readonly stage: number; readonly batch: number }
  | { readonly at: 'emit'; readonly batch: number }
  | { readonly at: 'acknowledge' };

interface StoredCheckpoint {
  readonly stage: number;
  readonly fingerprint: string;
  readonly batches: readonly Uint8Array[];
}

export class MemoryRange {
  readonly #input: readonly RecordBatch[];
  /** Durable. */
  #checkpoint: StoredCheckpoint | null = null;
  /** Emitted batches; null until the points are committed. */
  committed: readonly RecordBatch[] | null = null;
  codeHash = 'code-1';
  readonly log: string[] = [];
  readonly saves: number[] = [];
  readonly abort = new AbortController();
  /** Highest number of batches between the input and a durable place. */
  inFlightMax = 0;
  #inFlight = 0;

  constructor(input: readonly RecordBatch[]) {
    this.#input = input;
  }

  get checkpointStage(): number | null {
    return this.#checkpoint?.stage ?? null;
  }

  forgetCheckpoint(): void {
    this.#checkpoint = null;
  }

  /** A task of the range `[0, 10)`. */
  task(crash: CrashPoint | null): BatchTask {
    const emitted: RecordBatch[] = [];
    const store = this.#store(crash);
    return {
      job: '00000000-0000-4000-8000-000000000000',
      start: 0,
      end: 10,
      epoch: 7,
      attempts: 0,
      each: () => Promise.reject(new Error('a pipeline has no each')),
      table: () => Promise.reject(new Error('this job has no tables')),
      lookup: () => Promise.reject(new Error('this job has no tables')),
      delivery: 'at-least-once',
      commitEvery: 100,
      pointsPerSecond: null,
      dryRun: false,
      worker: 'w1',
      metadata: {},
      traceparent: null,
      codeHash: this.codeHash,
      signal: this.abort.signal,
      checkpoint: store,
      headers: () => ({}),
      take: async () => ({ settle: () => {}, refused: () => {} }),
      retryAfter: () => unused(),
      pauseJob: () => unused(),
      nonRetryable: () => unused(),
      log: (line) => this.log.push(line),
      secret: String,
      points: () => unused(),
      chunks: (size) => this.#chunks(size, crash, emitted),
      skipTo: () => unused(),
      acknowledge: () => {},
      commit: async () => {},
      input: () => this.#entering(this.#input),
      rows: () => unused(),
      batches: () => unused(),
      emit: async (batch) => {
        if (!(batch instanceof RecordBatch)) throw new Error('a pipeline emits batches');
        if (crash?.at === 'emit' && crash.batch === emitted.length) throw new Crash();
        emitted.push(batch);
        this.#inFlight--;
      },
    };
  }

  #store(crash: CrashPoint | null): CheckpointStore {
    return {
      load: async (): Promise<Checkpoint | null> => {
        const checkpoint = this.#checkpoint;
        if (checkpoint === null) return null;
        const { stage, fingerprint } = checkpoint;
        return { stage, fingerprint, batches: this.#entering(checkpoint.batches.map(read)) };
      },
      save: async (stage, fingerprint, batches) => {
        if (crash?.at === 'before-save' && crash.stage === stage) throw new Crash();
        const written: Uint8Array[] = [];
        for await (const batch of batches) {
          if (crash?.at === 'in-save' && crash.stage === stage && crash.batch === written.length) throw new Crash();
          written.push(RecordBatchStreamWriter.writeAll([batch]).toUint8Array(true));
          this.#inFlight--;
        }
        this.#checkpoint = { stage, fingerprint, batches: written };
        this.saves.push(stage);
        if (crash?.at === 'after-save' && crash.stage === stage) throw new Crash();
      },
    };
  }

  async *#entering(batches: readonly RecordBatch[]): AsyncGenerator<RecordBatch> {
    for (const batch of batches) {
      this.#inFlight++;
      this.inFlightMax = Math.max(this.inFlightMax, this.#inFlight);
      yield batch;
    }
  }

  async *#chunks(size: number, crash: CrashPoint | null, emitted: readonly RecordBatch[]): AsyncGenerator<Range> {
    yield { start: 0, end: Math.min(size, 10) };
    if (crash?.at === 'acknowledge') throw new Crash();
    this.committed = emitted;
  }
}

function read(bytes: Uint8Array): RecordBatch {
  const [batch] = RecordBatchReader.from(bytes);
  if (batch === undefined) throw new Error('the stream has no batch');
  return batch;
}

function unused(): never {
  throw new Error('a pipeline only uses chunks()');
}
