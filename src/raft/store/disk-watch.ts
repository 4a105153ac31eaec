/**
 * DiskWatch: measures the file system of a data directory, keeps its ballast, and logs when its room gets low. A log that has no
 * room for more jobs is made smaller, since no new entry may come that would cause that.
 */
import { join } from 'node:path';
import {
  admitsJobs,
  type DiskSpace,
  freeText,
  isLow,
  isTight,
  roomBytes,
  shrinkingSnapshotBytes,
} from '../../base/disk-space.ts';
import { errorText, PolarisError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { MIB } from '../../base/units.ts';
import { bytesIn, growBallast } from './ballast.ts';
import { measureDisk } from './disk-room.ts';

/** A look takes some ten system calls. */
const POLL_INTERVAL_MS = 1_000;

/** Between two attempts to make the log smaller, each of which encodes the state. */
const SHRINK_EVERY_POLLS = 10;

/** The two steps that make a log smaller. */
export interface ShrinkingLog {
  /** Starts to replace the entries by a snapshot, unless that has more bytes. */
  snapshot(bytesMax: number): void;
  compact(): Promise<void>;
}

export class DiskWatch {
  readonly #dataDir: string;
  readonly #log: Logger;
  #space: DiskSpace | null = null;
  readonly #blobDir: string | null;
  readonly #hasBallast: boolean;
  #blobSpace: DiskSpace | null = null;
  #refusal: PolarisError | null = null;
  #shrinking: ShrinkingLog | null = null;
  /** Looks in a row at which jobs were refused. */
  #refusedPolls = 0;
  /** Size of the log after its last compaction. */
  #compactedBytes = 0;
  /** The directories whose room was low at the last look. */
  readonly #low = new Set<string>();
  #hasFailed = false;
  #timer: NodeJS.Timeout | null = null;
  #polling: Promise<void> = Promise.resolve();
  #stopped = false;

  /** @param blobDir of `--blobs dir:PATH` */
  constructor(dataDir: string, log: Logger, blobDir: string | null = null, { hasBallast = true } = {}) {
    this.#hasBallast = hasBallast;
    this.#blobDir = blobDir;
    this.#dataDir = dataDir;
    this.#log = log;
  }

  /** At the last look; null before the first, and if the file system does not tell. */
  get space(): DiskSpace | null {
    return this.#space;
  }

  /** The same for the directory of the blobs; null if they are elsewhere. */
  get blobSpace(): DiskSpace | null {
    return this.#blobSpace;
  }

  /** `refusalOfJobs` at the last look. */
  get refusal(): PolarisError | null {
    return this.#refusal;
  }

  shrinkWith(log: ShrinkingLog): void {
    this.#shrinking = log;
  }

  /** Why the log takes no further job, or null. On a tight disk it is measured now, since submits can fill that between two looks. */
  async refusalOfJobs(): Promise<PolarisError | null> {
    if (this.#space === null || !isTight(this.#space)) return null;
    const [space, logBytes] = await Promise.all([measureDisk(this.#dataDir), this.#logBytes()]);
    if (space === null || admitsJobs(space, logBytes)) return null;
    const log = (logBytes / MIB).toFixed(1);
    const detail = `the disk of the leader has no room for more jobs: its log has ${log} MiB, and ${freeText(space)}`;
    return new PolarisError('BLOB_STORE_FULL', detail);
  }

  /** Resolves after the first look. */
  async start(): Promise<void> {
    this.#polling = this.#poll();
    await this.#polling;
    if (!this.#stopped) this.#timer = setTimeout(() => void this.start(), POLL_INTERVAL_MS).unref();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
    await this.#polling;
  }

  async #poll(): Promise<void> {
    const space = await measureDisk(this.#dataDir);
    this.#space = space;
    if (space !== null) {
      this.#warn(this.#dataDir, space);
      if (this.#hasBallast) await this.#growBallast(space);
      this.#refusal = await this.refusalOfJobs();
      if (this.#refusal === null) this.#refusedPolls = 0;
      else await this.#shrink(space);
    }
    if (this.#blobDir === null) return;
    this.#blobSpace = await measureDisk(this.#blobDir);
    if (this.#blobSpace !== null) this.#warn(this.#blobDir, this.#blobSpace);
  }

  /** Each look tries again, so only the first failure is logged. */
  #growBallast(space: DiskSpace): Promise<void> {
    return growBallast(this.#dataDir, space).catch((cause: unknown) => {
      if (!this.#hasFailed) this.#log.warn({ error: errorText(cause) }, 'ballast-not-written');
      this.#hasFailed = true;
    });
  }

  #warn(path: string, space: DiskSpace): void {
    if (!isLow(space)) return void this.#low.delete(path);
    if (!this.#low.has(path)) this.#log.warn({ path, ...space, roomBytes: roomBytes(space) }, 'disk-low');
    this.#low.add(path);
  }

  /** A snapshot at one look, and the compaction at the next, when it is written. */
  async #shrink(space: DiskSpace): Promise<void> {
    if (this.#shrinking === null) return;
    const step = this.#refusedPolls++ % SHRINK_EVERY_POLLS;
    const logBytes = await this.#logBytes();
    const bytesMax = shrinkingSnapshotBytes(space, logBytes);
    if (bytesMax === null) return;
    if (step === 0) this.#shrinking.snapshot(bytesMax);
    if (step !== 1 || logBytes === this.#compactedBytes) return;
    // LevelDB reports a failed compaction with the next write.
    await this.#shrinking.compact().catch(() => {});
    this.#compactedBytes = await this.#logBytes();
  }

  #logBytes(): Promise<number> {
    return bytesIn(join(this.#dataDir, 'log'));
  }
}
