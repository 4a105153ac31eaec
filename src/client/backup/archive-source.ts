/**
 * ArchiveSource: reads a cluster or a stopped node as one backup with blobs.
 *
 * Copying may take hours, and meanwhile datasets are replaced and their old blobs deleted. So the state is read again
 * if a blob was gone, and only the blobs that are new in it are copied. That usually takes less time than nodes wait
 * before they delete unreferenced blobs. If it never does, the backup fails.
 *
 * Invariants: one piece of each blob of a group is in memory · the written state refers to no blob that was deleted
 * during the backup.
 */
import { PolarisError } from '../../base/errors.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';
import type { BlobHash } from '../../base/tables/handle.ts';
import { borrowPieces, cutPieces, DigestList, digestOf, hashOfDigests } from '../../data/blobs/store/pieces.ts';
import { type Backup, decodeBackup, tableOf } from '../../node/core/backup.ts';
import type { StateView } from '../../state/model/views.ts';
import { type ArchivedBlob, archiveEnd, archiveHead, LOST_BLOB } from './blob-archive.ts';
import { allEnded, groupsOf } from './blob-groups.ts';

/** Maximum reads of the state. Usually the second is complete; a blob that is gone in two in a row is lost. */
export const ARCHIVE_STATES_MAX = 5;

export interface BackupSource {
  backup(options: { readonly stateOnly: true }): Promise<Uint8Array>;
  backupBlob(hash: BlobHash): Promise<{ readonly body: AsyncIterable<Uint8Array> }>;
}

/** Returns the length of each blob that belongs in the backup of this state. */
export type BlobChoice = (table: StateView) => ReadonlyMap<BlobHash, number>;

/** The state as its source sent it, and decoded, so that a damaged one is never written. */
interface ReadState {
  readonly bytes: Uint8Array;
  readonly backup: Backup;
  readonly table: StateView;
  readonly chosen: ReadonlyMap<BlobHash, number>;
}

/** @throws PolarisError BAD_BACKUP, and errors of the source */
export async function readState(source: BackupSource, choose: BlobChoice): Promise<ReadState> {
  const bytes = await source.backup({ stateOnly: true });
  const backup = decodeBackup(bytes);
  const table = tableOf(backup);
  return { bytes, backup, table, chosen: choose(table) };
}

export class ArchiveSource {
  readonly #source: BackupSource;
  readonly #choose: BlobChoice;
  readonly #archived = new Map<BlobHash, ArchivedBlob>();
  /** Position in the file. */
  bytes = 0;
  state: ReadState;
  /** The chosen blobs of which no node has a copy. */
  missing: ReadonlySet<BlobHash> = new Set();

  constructor(source: BackupSource, choose: BlobChoice, state: ReadState) {
    this.#source = source;
    this.#choose = choose;
    this.state = state;
  }

  /** Yields the backup file, which is the state alone if no blob is chosen. `state` and `missing` are final when it ends. @throws PolarisError BAD_BACKUP */
  async *read(onProgress: (copiedBytes: number) => void): AsyncGenerator<Uint8Array> {
    if (this.state.chosen.size === 0) {
      yield this.#counted(this.state.bytes);
      return;
    }
    yield this.#counted(archiveHead());
    for (let states = 1; ; states++) {
      const gone = new Set<BlobHash>();
      const wanted = [...this.state.chosen].filter(([hash]) => !this.#archived.has(hash));
      for (const group of groupsOf(wanted, ([, bytes]) => bytes)) {
        const hashes = group.map(([hash]) => hash);
        for await (const piece of this.#copyGroup(hashes, gone)) {
          yield this.#counted(piece);
          onProgress(this.bytes);
        }
      }
      const isComplete = [...gone].every((hash) => this.missing.has(hash));
      this.missing = gone;
      if (isComplete) break;
      if (states === ARCHIVE_STATES_MAX) throw overtaken();
      this.state = await readState(this.#source, this.#choose);
    }
    const index = [...this.state.chosen.keys()].map((hash) => [hash, this.#archived.get(hash) ?? LOST_BLOB] as const);
    yield this.#counted(archiveEnd(new Map(index), this.state.bytes));
  }

  #counted(chunk: Uint8Array): Uint8Array {
    this.bytes += chunk.length;
    return chunk;
  }

  /**
   * Copies a group of blobs, and adds those without a copy to `gone`. Their partial bytes stay in the file, but not in
   * its index.
   */
  async *#copyGroup(hashes: readonly BlobHash[], gone: Set<BlobHash>): AsyncGenerator<Uint8Array> {
    const blobs = hashes.map((hash) => ({ hash, pieces: this.#pieces(hash, gone) }));
    // A small blob is complete with its first piece, so all transfers of the group run at the same time.
    const begun = await allEnded(blobs.map(async (blob) => ({ ...blob, first: await blob.pieces.next() })));
    for (const { hash, pieces, first } of begun) {
      const offset = this.bytes;
      if (first.done !== true) yield first.value;
      yield* pieces;
      if (!gone.has(hash)) this.#archived.set(hash, { offset, bytes: this.bytes - offset });
    }
  }

  /** @throws PolarisError BAD_BACKUP after the last piece, if they do not have the hash */
  async *#pieces(hash: BlobHash, gone: Set<BlobHash>): AsyncGenerator<Uint8Array> {
    const digests = new DigestList();
    using memory = borrowPieces();
    try {
      for await (const piece of cutPieces(
        (await this.#source.backupBlob(hash)).body,
        this.state.chosen.get(hash) ?? 0,
        memory.bytes,
      )) {
        digests.add(await digestOf(piece));
        // Copied, since the next piece uses the same buffer and a pipe may still hold this one.
        yield new Uint8Array(piece);
      }
    } catch (thrown) {
      if (!hasCode(thrown, 'BLOB_MISSING')) throw thrown;
      gone.add(hash);
      return;
    }
    if (hashOfDigests(digests.bytes) !== hash) {
      throw new PolarisError('BAD_BACKUP', `blob ${hash} arrived with other bytes; try again`);
    }
  }
}

function overtaken(): PolarisError {
  const cause = `data was replaced and deleted faster than it was copied, ${ARCHIVE_STATES_MAX} times in a row`;
  return new PolarisError('BAD_BACKUP', `${cause}; write to a faster place, or pause the producers`);
}
