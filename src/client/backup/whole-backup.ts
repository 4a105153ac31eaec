/**
 * Collects a backup with all its data in memory, for `PolarisClient.backup`.
 */
import { PolarisError } from '../../base/errors.ts';
import { GIB } from '../../base/units.ts';
import { referencedBlobs } from '../../node/core/backup.ts';
import { shortList } from '../../protocol/api/message-text.ts';
import { ownersOf } from '../../state/blob-owners.ts';
import { ArchiveSource, type BackupSource, type BlobChoice, readState } from './archive-source.ts';

/** The pieces and their concatenation are in memory together, so a backup needs twice its size. */
const MEMORY_BACKUP_BYTES_MAX = GIB;
/** This many names keep an error readable; `polaris doctor` names more. */
const OWNERS_SHOWN = 10;

/** @throws PolarisError BLOB_MISSING unless `isPartial`, BLOB_TOO_LARGE, BAD_BACKUP, and errors of the source */
export async function wholeBackup(source: BackupSource, isPartial: boolean): Promise<Uint8Array> {
  const archive = new ArchiveSource(source, allBlobs, await readState(source, allBlobs));
  const pieces: Uint8Array[] = [];
  for await (const piece of archive.read(() => {})) pieces.push(piece);
  if (archive.missing.size > 0 && !isPartial) {
    const owners = Array.from(ownersOf(archive.state.table, archive.missing), ({ kind, name }) => `${kind} ${name}`);
    const detail = `no node has all the data of ${shortList(owners, OWNERS_SHOWN)}. To back up the rest, pass { partial: true }`;
    throw new PolarisError('BLOB_MISSING', detail);
  }
  return Buffer.concat(pieces);
}

const allBlobs: BlobChoice = (table) => {
  const { bytes } = referencedBlobs(table);
  if ([...bytes.values()].reduce((sum, each) => sum + each, 0) <= MEMORY_BACKUP_BYTES_MAX) return bytes;
  const cause = `the cluster has more than ${MEMORY_BACKUP_BYTES_MAX / GIB} GiB of data, too much for a backup in memory`;
  throw new PolarisError('BLOB_TOO_LARGE', `${cause}: use polaris cluster backup FILE`);
};
