/**
 * CollectStep: runs one order to collect outputs or to finish. It gives the Master each blob as a file, and stores what
 * the Master writes. An output on this node's disk is linked instead of downloaded, and small ones share a
 * message.
 *
 * The next output is downloaded while the Master collects the current one. A state or result is returned once it is
 * stored on enough voters.
 *
 * Invariant: no file of an order remains after it.
 */

import { open, unlink } from 'node:fs/promises';
import { groupLength } from '../../../base/async/group-collector.ts';
import { errorText, PolarisError } from '../../../base/errors.ts';
import { hasCode } from '../../../base/failures/expected-errors.ts';
import type { DroppedRows } from '../../../base/tables/dropped-rows.ts';
import { type Handle, sameHandle } from '../../../base/tables/handle.ts';
import { rangeText } from '../../../base/text/range-text.ts';
import type { LogIndex } from '../../../base/types.ts';
import { bytesOf } from '../../../data/arrow/sources.ts';
import { writeAll } from '../../../data/spool.ts';
import type {
  CollectFailure,
  CollectOrder,
  CollectResult,
  RecollectOrder,
  TaskBlobs,
} from '../../../protocol/interfaces/env.ts';
import type { Output } from '../../../state/model/job-types.ts';
import type {
  CollectReturn,
  FetchedOutput,
  MasterOrder,
  MasterReturn,
  MasterStatus,
  WriteReturn,
} from '../protocol/host-messages.ts';
import { HELD_SEGMENT_BYTES_MAX } from '../protocol/spool-files.ts';

/** A round trip to the Master's thread costs more than collecting a small output, and this many make up for it. */
const GROUP_LIMITS = { items: 64, bytes: HELD_SEGMENT_BYTES_MAX };

/** A job host that stays alive until `release`. */
export interface HostReference {
  /** Identifies the process, while it runs this job. */
  readonly host: object;
  run(order: MasterOrder, signal: AbortSignal): Promise<MasterReturn>;
  release(): void;
}

/** An instance of a Master, and the state in the log that it matches. */
export interface MasterInstance {
  readonly number: number;
  readonly epoch: LogIndex;
  readonly state: Handle | null;
  /** The value of `kept` that the next order must have to continue with this instance. */
  readonly kept: number | undefined;
  /** The same for `unsaved`. */
  readonly unsaved?: number | undefined;
  /** The instance has called `endJob`, so it may continue only if the log has recorded that. */
  readonly hasEndedJob?: boolean;
  /**
   * Present if the instance is ahead of the log and only serves `onComplete`: it has finished, or it has collected the
   * remaining outputs of the run with this number.
   */
  readonly ended?: 'finished' | number;
}

export interface CollectRequest<Order = CollectOrder> {
  readonly order: Order;
  readonly hostReference: HostReference;
  readonly blobs: TaskBlobs;
}

interface CollectStepOptions extends CollectRequest {
  /** Aborts when the order is cancelled. */
  readonly signal: AbortSignal;
  /** Returns the path of a new file. */
  readonly file: () => string;
}

type Culprit = CollectFailure['culprit'];

class CollectError extends Error {
  readonly culprit: Culprit;

  constructor(culprit: Culprit, error: string) {
    super(error);
    this.culprit = culprit;
  }
}

export function failureOf(thrown: unknown): CollectFailure {
  const ofStore = hasCode(thrown, 'BLOB_MISSING', 'BLOB_DAMAGED') ? 'blob' : 'node';
  const culprit = thrown instanceof CollectError ? thrown.culprit : ofStore;
  return { kind: 'failed', culprit, error: errorText(thrown) };
}

interface StoredFile {
  readonly handle: Handle | null;
  readonly stamp: LogIndex;
  readonly dropped?: DroppedRows;
}

export class CollectStep {
  readonly #options: CollectStepOptions;

  constructor(options: CollectStepOptions) {
    this.#options = options;
  }

  /** The previous instance if it matches the state of the order, or else a new one with the given number. */
  async instance(previous: MasterInstance | undefined, number: number): Promise<MasterInstance> {
    if (previous !== undefined && this.#continues(previous)) return previous;
    const { kept = 0, unsaved = 0 } = this.#options.order;
    if (kept + unsaved > 0) throw new CollectError('idle', 'its process ended between two calls');
    return this.#create(number);
  }

  async run({ number: instance }: MasterInstance): Promise<CollectResult> {
    const { order } = this.#options;
    if (order.outputs === null) {
      const { handle: result, ...stored } = await this.#storeWritten('finish', instance, 'finish()');
      return { kind: 'finished', result, ...stored };
    }
    const count = await this.#collect(instance, order.outputs);
    if (count === null && (order.kept !== undefined || order.defersSave)) return { kind: 'collected' };
    if (count !== null && order.kept !== undefined) return { kind: 'ended', count, state: null, stamp: 0 };
    const began = performance.now();
    const { handle: state, ...stored } = await this.#storeWritten('save', instance, 'state()');
    if (count !== null) return { kind: 'ended', count, state, ...stored };
    return { kind: 'folded', state, saveMs: performance.now() - began, ...stored };
  }

  /** Returns the instance for `onComplete`, or null if the Master lacks that method or has nothing to collect. */
  async recollect(
    order: RecollectOrder,
    previous: MasterInstance | undefined,
    number: number,
  ): Promise<MasterInstance | null> {
    const { state, outputs, allOutputs, finishes, run } = order;
    if (!finishes && state === null && allOutputs.length === 0) return null;
    const status = (await this.#run({ kind: 'status' })).value as MasterStatus;
    if (!status.hasOnComplete) return null;
    const live = previous?.number === status.instance && previous.epoch === order.epoch ? previous : undefined;
    const ended = finishes ? 'finished' : run;
    if (live?.ended === ended) return live;
    const instance = live !== undefined && this.#continues(live) ? live : await this.#create(number);
    if (instance === live && outputs.length === 0 && !finishes) return live;
    await this.#collect(instance.number, instance === live ? outputs : allOutputs);
    if (finishes) {
      const path = this.#options.file();
      await this.#run({ kind: 'finish', instance: instance.number, path }).finally(() => discard(path));
    }
    return { ...instance, ended };
  }

  #continues({ epoch, state, kept, unsaved, ended, hasEndedJob }: MasterInstance): boolean {
    const { order } = this.#options;
    if (hasEndedJob && !order.isEnded) return false;
    if (kept !== order.kept || unsaved !== order.unsaved) return false;
    return ended === undefined && epoch === order.epoch && sameHandle(state, order.state);
  }

  async #create(number: number): Promise<MasterInstance> {
    const { job, metadata, epoch, state, kept, checksRestore, edition, readsStream, preparedFields } =
      this.#options.order;
    const path = state === null ? null : await this.#download(state);
    const guarded = checksRestore && preparedFields && { preparedFields };
    const create = {
      kind: 'create',
      instance: number,
      job,
      metadata,
      edition,
      readsStream,
      state: path,
      ...guarded,
    } as const;
    const { value: loss } = await this.#run(create).finally(() => discard(path));
    if (loss !== null && checksRestore) throw this.#loss(String(loss));
    return { number, epoch, state, kept };
  }

  /** Returns the error of an instance that lacks a value of an earlier one. */
  #loss(text: string): CollectError {
    const { job } = this.#options.order;
    return new CollectError('restore', `${text}. Fix the code, or accept the state with \`polaris job resume ${job}\``);
  }

  /** If the Master ends the job now, returns the number of outputs that it got. Otherwise returns null. */
  async #collect(instance: number, outputs: readonly Output[]): Promise<number | null> {
    const { endRefusal, isEnded } = this.#options.order;
    let next: Promise<FetchedOutput[]> | null = null;
    try {
      for (let done = 0; done < outputs.length; ) {
        let group: FetchedOutput[] = await (next ?? this.#fetchGroup(outputs, done));
        next = this.#fetchGroup(outputs, done + group.length);
        // If `collect` fails first, nothing awaits the download, and its error must not be an unhandled rejection.
        next.catch(() => {});
        while (group.length > 0) {
          const order = { kind: 'collect', instance, outputs: group, endRefusal } as const;
          const { value } = await this.#run(order).finally(() => discardGroup(order.outputs));
          const { count, hasEndedJob } = value as CollectReturn;
          if (group[count - 1] === undefined) throw new CollectError('host', 'its answer to collect is invalid');
          done += count;
          if (hasEndedJob && !isEnded) return done;
          group = group.slice(count);
        }
      }
      return null;
    } finally {
      await next?.then(discardGroup, () => {});
    }
  }

  /** Fetches the outputs of the next order: one that needs a file, or several small ones. */
  #fetchGroup(outputs: readonly Output[], from: number): Promise<FetchedOutput[]> {
    const candidates = outputs.slice(from, from + GROUP_LIMITS.items);
    const length = groupLength(
      candidates.map(({ handle }) => handle),
      GROUP_LIMITS,
    );
    return Promise.all(
      candidates.slice(0, length).map(async ({ start, end, handle }) => ({
        output: await this.#fetch(handle),
        bytes: handle.bytes,
        start,
        end,
      })),
    );
  }

  /** Returns the content of a small output, and the path of a new file for any other. */
  async #fetch(output: Handle): Promise<string | Uint8Array> {
    const { blobs, file } = this.#options;
    if (output.bytes <= HELD_SEGMENT_BYTES_MAX) return bytesOf((await blobs.open(output)).read());
    const path = file();
    return (await blobs.link?.(output, path)) ? path : this.#download(output);
  }

  /** Runs an order that writes a file, and stores it. The handle is null when the Master returned nothing. */
  async #storeWritten(kind: 'save' | 'finish', instance: number, method: string): Promise<StoredFile> {
    const path = this.#options.file();
    try {
      const { hasFile, dropped } = (await this.#run({ kind, instance, path })).value as WriteReturn;
      const stored = hasFile ? await this.#store(path, method) : { handle: null, stamp: 0 };
      return { ...stored, ...(dropped && { dropped }) };
    } finally {
      await discard(path);
    }
  }

  async #run(order: MasterOrder): Promise<MasterReturn> {
    if (this.#options.signal.aborted) throw new CollectError('node', 'the order was cancelled');
    const returned = await this.#options.hostReference.run(order, this.#options.signal);
    if (returned.error === null) return returned;
    if (returned.lacksField) throw this.#loss(returned.error);
    // A Master whose database is unavailable or whose disk is full is tried again, like one whose blobs cannot be read.
    const culprit = returned.code === 'SERVICE_UNAVAILABLE' ? 'node' : 'master';
    throw new CollectError(returned.lost ? 'host' : culprit, whereItFailed(order, returned.error, returned.value));
  }

  /** Validates and stores the file that the Master wrote. */
  async #store(path: string, method: string): Promise<StoredFile> {
    try {
      return await this.#options.blobs.storeFile(path, this.#options.signal);
    } catch (thrown) {
      // An error that a retry cannot fix is caused by the content.
      const isInvalid = thrown instanceof PolarisError && !thrown.row.retry && thrown.row.status < 500;
      throw new CollectError(
        isInvalid ? 'master' : 'node',
        `what ${method} returned could not be stored: ${errorText(thrown)}`,
      );
    }
  }

  /** Writes a blob into a new file and returns its path. */
  async #download(blob: Handle): Promise<string> {
    const { blobs, signal, file } = this.#options;
    const path = file();
    await using handle = await open(path, 'wx', 0o600);
    try {
      for await (const piece of (await blobs.open(blob)).read(true)) {
        signal.throwIfAborted();
        await writeAll(handle, path, piece, 'input');
      }
      return path;
    } catch (thrown) {
      await unlink(path);
      throw thrown;
    }
  }
}

/** Deletes an output's file. Errors are ignored, since a file that the Master should have written may not exist. */
async function discard(output: string | Uint8Array | null): Promise<void> {
  if (typeof output === 'string') await unlink(output).catch(() => {});
}

/** Only a group of one output can have a file. */
function discardGroup([first]: readonly FetchedOutput[]): Promise<void> {
  return discard(first?.output ?? null);
}

/** Returns the points of the output that has failed, or those of all if the thread has ended without an answer. */
function failedPoints(outputs: readonly FetchedOutput[], answer: CollectReturn | null): string {
  const failed = answer && outputs[answer.count];
  const suspects = failed ? [failed] : outputs;
  return rangeText(Math.min(...suspects.map(({ start }) => start)), Math.max(...suspects.map(({ end }) => end)));
}

function whereItFailed(order: MasterOrder, error: string, value: unknown): string {
  switch (order.kind) {
    case 'create':
      return `it could not be ${order.state === null ? 'started' : 'started with restore()'}: ${error}`;
    case 'collect':
      return `collect of the points ${failedPoints(order.outputs, value as CollectReturn | null)}: ${error}`;
    case 'save':
      return `state: ${error}`;
    case 'finish':
      return `finish: ${error}`;
    default:
      return error;
  }
}
