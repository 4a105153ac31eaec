/**
 * Puts the blobs of a backup into the blob store of the restored cluster, and makes that cluster the store's owner.
 *
 * A directory or bucket belongs to one cluster (`data/blobs/store/cluster-marks.ts`). The old cluster's store is taken
 * over only on request: otherwise a test restore would take the data of a cluster that still runs.
 */
import { join } from 'node:path';
import { PolarisError } from '../../base/errors.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';
import type { ClusterId } from '../../base/types.ts';
import type { BackupFile } from '../../client/backup/blob-archive.ts';
import { allEnded, groupsOf } from '../../client/backup/blob-groups.ts';
import { openFileBlobs } from '../../data/blobs/files/file-blobs.ts';
import type { NodeProcessConfig } from '../../node/config.ts';
import { badBackup, referencedBlobs } from '../../node/core/backup.ts';
import { openBlobStore } from '../../node/node-storage.ts';
import type { NewData } from './new-data-dir.ts';

interface BlobRestorer extends NewData {
  /** Makes the new cluster the owner of a shared store. A node marks its own directory when it starts. */
  giveTo(cluster: ClusterId): Promise<void>;
}

/**
 * Prepares the restore without changing anything.
 * @throws PolarisError USAGE if the blob store belongs to another cluster and `takes` is false.
 */
export async function openRestorer(
  file: BackupFile,
  config: NodeProcessConfig,
  takes: boolean,
  onProgress: (copiedBytes: number) => void,
): Promise<BlobRestorer> {
  // The node's own directory does not exist yet.
  const shared = config.blobs.kind === 'local' ? null : await openBlobStore(config);
  const [owner] = (await shared?.marks.list()) ?? [];
  if (shared !== null && owner !== undefined && !takes) {
    throw new PolarisError(
      'USAGE',
      `${shared.marks.place} belongs to cluster ${owner}. If that cluster does not run any more, add --take-blobs; otherwise name another place with --blobs`,
    );
  }
  const { blobs, lost } = file;
  return {
    /** Finds the blobs of the state that are neither in the backup nor in the shared store. */
    async absent(table) {
      const missing = new Set([...referencedBlobs(table).bytes.keys()].filter((hash) => !blobs.has(hash)));
      if (shared !== null && missing.size > 0) {
        for await (const { hash } of shared.list()) missing.delete(hash);
      }
      return { missing, lost: new Set([...lost].filter((hash) => missing.has(hash))) };
    },

    /** @throws PolarisError BAD_BACKUP when a blob does not match its hash, and errors of the blob store. */
    async add(unfinished, stamp) {
      if (blobs.size === 0) return;
      const store = shared ?? (await openFileBlobs(join(unfinished, 'blobs'), { owner: config.id }));
      let copied = 0;
      const counted = async function* (source: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
        for await (const chunk of source) {
          copied += chunk.length;
          onProgress(copied);
          yield chunk;
        }
      };
      for (const group of groupsOf(blobs, ([, { bytes }]) => bytes)) {
        const puts = group.map(async ([hash, blob]) =>
          store.put(counted(file.read(blob)), { stamp, maxBytes: blob.bytes, expected: hash }),
        );
        await allEnded(puts).catch(rethrow);
      }
    },

    async giveTo(cluster) {
      if (shared === null) return;
      const { marks } = shared;
      const former = await marks.list();
      await marks.add(cluster);
      for (const other of former) await marks.remove(other);
    },
  };
}

function rethrow(cause: unknown): never {
  throw hasCode(cause, 'BLOB_DAMAGED') ? badBackup(cause.detail, cause) : cause;
}
