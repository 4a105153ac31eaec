/**
 * CollectStep: runs one order to collect outputs or to finish. It gives the Master each blob as a file, and stores what
 * the Master writes. An output on this node's disk is linked instead of downloaded, and a small one is part of its order.
 *
 * The next output is downloaded while the Master collects the current one. A state or result is returned once it is
 * stored on enough voters.
 *
 * Invariant: no file of an order remains after it.
 */

import { open, unlink } from 'node:fs/promises';
import { errorText, PolarisError } from '../../../base/errors.ts';
import { type Handle, sameHandle } from '../../../base/handle.ts';
import { rangeText } from '../../../base/range-text.ts';
import type { LogIndex } from '../../../base/types.ts';
import { bytesOf } from '../../../data/arrow/sources.ts';
import { writeAll } from '../../../data/spool.ts';
import type { CollectOrder, CollectResult, TaskBlobs } from '../../../protocol/interfaces/env.ts';
import type { Output } from '../../../state/model/job-types.ts';
import type { MasterOrder, MasterReturn } from '../protocol/host-messages.ts';
import { HELD_SEGMENT_BYTES_MAX } from '../protocol/spool-files.ts';

/** A job host that stays alive until `release`. */
export interface HostReference {
  /** Identifies the process, while it runs this job. */
  readonly host: object;
  run(order: MasterOrder): Promise<MasterReturn>;
  release(): void;
}

/** An instance of a Master, and the state in the log that it matches. */
export interface MasterInstance {
  readonly number: number;
  readonly host: object;
  readonly epoch: LogIndex;
  readonly state: Handle | null;
  /** As in its next order. */
  readonly kept: number | undefined;
}

export interface CollectRequest {
  readonly order: CollectOrder;
  readonly hostReference: HostReference;
  readonly blobs: TaskBlobs;
}

interface CollectStepOptions extends CollectRequest {
  /** Aborts when the order is cancelled. */
  readonly signal: AbortSignal;
  /** Returns the path of a new file. */
  readonly file: () => string;
}

type Culprit = Extract<CollectResult, { kind: 'failed' }>['culprit'];

class CollectFailure extends Error {
  readonly culprit: Culprit;

  constructor(culprit: Culprit, error: string) {
    super(error);
    this.culprit = culprit;
  }
}

export function failureOf(thrown: unknown): CollectResult {
  const culprit = thrown instanceof CollectFailure ? thrown.culprit : 'node';
  return { kind: 'failed', culprit, error: errorText(thrown) };
}

interface StoredFile {
  readonly handle: Handle | null;
  readonly stamp: LogIndex;
}

export class CollectStep {
  readonly #options: CollectStepOptions;

  constructor(options: CollectStepOptions) {
    this.#options = options;
  }

  /** The previous instance if it matches the state of the order, or else a new one with the given number. */
  async instance(previous: MasterInstance | undefined, number: number): Promise<MasterInstance> {
    const { order, hostReference } = this.#options;
    const { epoch, state, kept } = order;
    const isAlive = previous?.host === hostReference.host && previous.epoch === epoch;
    if (isAlive && sameHandle(previous.state, state) && previous.kept === kept) return previous;
    if (kept !== undefined && kept > 0) throw new CollectFailure('idle', 'its process ended between two calls');
    const path = state === null ? null : await this.#download(state);
    const create = { kind: 'create', instance: number, job: order.job, metadata: order.metadata, state: path } as const;
    await this.#run(create).finally(() => discard(path));
    return { number, host: hostReference.host, epoch, state, kept };
  }

  async run({ number: instance }: MasterInstance): Promise<CollectResult> {
    const { order } = this.#options;
    if (order.outputs === null) {
      const { handle: result, stamp } = await this.#storeWritten('finish', instance, 'finish()');
      return { kind: 'finished', result, stamp };
    }
    await this.#collect(instance, order.outputs);
    if (order.kept !== undefined) return { kind: 'collected' };
    const { handle: state, stamp } = await this.#storeWritten('save', instance, 'state()');
    return { kind: 'folded', state, stamp };
  }

  async #collect(instance: number, outputs: readonly Output[]): Promise<void> {
    let next: Promise<string | Uint8Array> | null = null;
    try {
      for (const [at, { start, end, handle }] of outputs.entries()) {
        const output: string | Uint8Array = await (next ?? this.#fetch(handle));
        const following = outputs[at + 1];
        next = following === undefined ? null : this.#fetch(following.handle);
        // If `collect` fails first, nothing awaits the download, and its error must not be an unhandled rejection.
        next?.catch(() => {});
        await this.#run({ kind: 'collect', instance, output, bytes: handle.bytes, start, end }).finally(() =>
          discard(output),
        );
      }
    } finally {
      await next?.then(discard, () => {});
    }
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
      const { value } = await this.#run({ kind, instance, path });
      return value === true ? await this.#store(path, method) : { handle: null, stamp: 0 };
    } finally {
      await discard(path);
    }
  }

  async #run(order: MasterOrder): Promise<MasterReturn> {
    if (this.#options.signal.aborted) throw new CollectFailure('node', 'the order was cancelled');
    const returned = await this.#options.hostReference.run(order);
    if (returned.error === null) return returned;
    // A Master whose database is away is tried again, like one whose blobs cannot be read.
    const culprit = returned.code === 'SERVICE_UNAVAILABLE' ? 'node' : 'master';
    throw new CollectFailure(returned.lost ? 'host' : culprit, whereItFailed(order, returned.error));
  }

  /** Validates and stores the file that the Master wrote. */
  async #store(path: string, method: string): Promise<StoredFile> {
    try {
      return await this.#options.blobs.storeFile(path, this.#options.signal);
    } catch (thrown) {
      // An error that a retry cannot fix is caused by the content.
      const isInvalid = thrown instanceof PolarisError && !thrown.row.retry && thrown.row.status < 500;
      throw new CollectFailure(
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

/** A file that the Master should have written may not exist. */
async function discard(output: string | Uint8Array | null): Promise<void> {
  if (typeof output === 'string') await unlink(output).catch(() => {});
}

function whereItFailed(order: MasterOrder, error: string): string {
  switch (order.kind) {
    case 'create':
      return `it could not be started: ${error}`;
    case 'collect':
      return `collect of the points ${rangeText(order.start, order.end)}: ${error}`;
    case 'save':
      return `state: ${error}`;
    case 'finish':
      return `finish: ${error}`;
    default:
      return error;
  }
}
