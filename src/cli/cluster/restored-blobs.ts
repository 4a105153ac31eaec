/**
 * Puts the blobs of a backup where the restored cluster looks for them, and gives it the place.
 *
 * A directory or bucket belongs to one cluster (`data/blobs/store/cluster-marks.ts`). That of the old cluster is taken over only on
 * request: otherwise a restore for a test would take the data of a cluster that still runs.
 */
import { join } from 'node:path';
import { PolarisError } from '../../base/errors.ts';
import { hasCode } from '../../base/expected-errors.ts';
import type { ClusterId, LogIndex } from '../../base/types.ts';
import { openFileBlobs } from '../../data/blobs/files/file-blobs.ts';
import type { BlobStore } from '../../data/blobs/store/blob-store.ts';
import type { NodeProcessConfig } from '../../node/config.ts';
import { badBackup, referencedBlobs } from '../../node/core/backup.ts';
import { openBlobStore } from '../../node/node-storage.ts';
import type { StateView } from '../../state/model/views.ts';
import type { AbsentBlobs } from '../../state/restored-state.ts';
import type { BackupFile } from './blob-archive.ts';
import { allEnded, groupsOf } from './blob-groups.ts';

export class BlobRestorer {
  readonly #file: BackupFile;
  readonly #config: NodeProcessConfig;
  /** Null for the node's own directory, which does not exist yet. */
  readonly #shared: BlobStore | null;

  private constructor(file: BackupFile, config: NodeProcessConfig, shared: BlobStore | null) {
    this.#file = file;
    this.#config = config;
    this.#shared = shared;
  }

  /** Changes nothing yet. @throws PolarisError USAGE when the place belongs to another cluster and `takes` is false. */
  static async open(file: BackupFile, config: NodeProcessConfig, takes: boolean): Promise<BlobRestorer> {
    if (config.blobs.kind === 'local') return new BlobRestorer(file, config, null);
    const shared = await openBlobStore(config);
    const [owner] = await shared.marks.list();
    if (owner === undefined || takes) return new BlobRestorer(file, config, shared);
    throw new PolarisError(
      'USAGE',
      `${shared.marks.place} belongs to cluster ${owner}. If that cluster does not run any more, add --take-blobs; otherwise name another place with --blobs`,
    );
  }

  /** Finds the blobs of the state that are neither in the backup nor in the place. */
  async absent(table: StateView): Promise<AbsentBlobs> {
    const { blobs, lost } = this.#file;
    const missing = new Set([...referencedBlobs(table).bytes.keys()].filter((hash) => !blobs.has(hash)));
    if (this.#shared !== null && missing.size > 0) {
      for await (const { hash } of this.#shared.list()) missing.delete(hash);
    }
    return { missing, lost: new Set([...lost].filter((hash) => missing.has(hash))) };
  }

  /** @throws PolarisError BAD_BACKUP when a blob does not match its hash, and errors of the place. */
  async restore(unfinished: string, stamp: LogIndex, onProgress: (copiedBytes: number) => void): Promise<void> {
    const archived = this.#file.blobs;
    const store = this.#shared ?? (archived.size === 0 ? null : await this.#openOwn(unfinished));
    let copied = 0;
    const counted = async function* (source: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
      for await (const chunk of source) {
        copied += chunk.length;
        onProgress(copied);
        yield chunk;
      }
    };
    for (const group of groupsOf(archived, ([, { bytes }]) => bytes)) {
      const puts = group.map(async ([hash, blob]) =>
        store?.put(counted(this.#file.read(blob)), { stamp, maxBytes: blob.bytes, expected: hash }),
      );
      await allEnded(puts).catch(rethrow);
    }
  }

  /** Gives the place to the new cluster. The node marks its own directory when it starts. */
  async giveTo(cluster: ClusterId): Promise<void> {
    if (this.#shared === null) return;
    const { marks } = this.#shared;
    const former = await marks.list();
    await marks.add(cluster);
    for (const other of former) await marks.remove(other);
  }

  #openOwn(unfinished: string): Promise<BlobStore> {
    return openFileBlobs(join(unfinished, 'blobs'), { owner: this.#config.id });
  }
}

function rethrow(cause: unknown): never {
  const isDamaged = hasCode(cause, 'BLOB_DAMAGED');
  throw isDamaged ? badBackup(cause.detail, cause) : cause;
}
