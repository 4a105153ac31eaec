/**
 * GuardedLog: passes the writes of a run's log through a CommitBarrier, if they may mark rows as done.
 *
 * A row has ended before its report is proposed. So it is enough to delay the first write after that proposal.
 */
import type { Logger } from '../../base/logging/logger.ts';
import type { Node } from '../../node/core/node.ts';
import type { Store, StoreBatch } from '../../raft/store/types.ts';
import type { JobView } from '../../state/model/views.ts';
import { CommitBarrier } from '../durability/commit-barrier.ts';
import { createFileSyncer } from '../durability/file-syncer.ts';
import type { LostFiles } from '../durability/lost-files.ts';
import type { RunFolder } from './run-folder.ts';
import { acceptLostFiles, lostFilesOf, mayWriteFiles, storedLostPoints, UnsyncedRows } from './unsynced-rows.ts';

export class GuardedLog {
  readonly #store: Store;
  readonly #folder: RunFolder;
  readonly #id: string;
  readonly #log: Logger;
  #jobs = (): readonly JobView[] => [];
  #mark: UnsyncedRows | null = null;
  #barrier: CommitBarrier | null = null;
  #hasReports = false;
  #delayed: Promise<void> | undefined;

  constructor(store: Store, folder: RunFolder, id: string, log: Logger) {
    this.#store = store;
    this.#folder = folder;
    this.#id = id;
    this.#log = log;
  }

  /** Call it when the node leads, and before it grants a task. @throws PolarisError FOLDER_UNUSABLE */
  start(node: Node): void {
    this.#jobs = () => [...(node.replica?.table.newestJobs(null, {}) ?? [])];
    const failed = (thrown: unknown) => this.#log.warn({ error: String(thrown) }, 'unsynced-rows-not-stored');
    this.#mark = new UnsyncedRows({ folder: this.#folder, id: this.#id, jobs: this.#jobs, failed });
    this.#barrier = new CommitBarrier(createFileSyncer(process.pid), this.#mark);
  }

  expectReports(): void {
    this.#hasReports ||= this.#jobs().some(mayWriteFiles);
  }

  write(batch: StoreBatch, done: (error: Error | null) => void): void {
    if (this.#barrier === null || !this.#hasReports) return this.#store.write(batch, done);
    this.#hasReports = false;
    this.#delayed = this.#barrier.pass().then(() => this.#store.write(batch, done));
  }

  /**
   * Syncs the files of the committed rows, and names those of a job that may be lost. It also works after `stop`.
   * @param isAccepted the user has accepted the recorded loss, which is then forgotten
   */
  async lostFiles(job: string, isAccepted: boolean): Promise<LostFiles | null> {
    if (isAccepted) acceptLostFiles(this.#folder, this.#id, job);
    await this.#barrier?.flush();
    return lostFilesOf(this.#mark?.unstoredPointsOf(job) ?? storedLostPoints(this.#folder, this.#id, job));
  }

  /** Stops the node with the given function, and syncs the files of its last commits. */
  async stop(stopNode: () => Promise<void>): Promise<void> {
    // Once the job hosts have ended, it is unknown whether they have written, and even a job without files needs a
    // sync.
    const isFinished = this.#jobs().every(({ finishedAt }) => finishedAt !== null);
    try {
      if (isFinished) await this.#barrier?.catchUp();
      await stopNode();
      await this.#delayed;
      if (!isFinished) await this.#barrier?.catchUp();
    } finally {
      this.#barrier?.close();
    }
  }
}
