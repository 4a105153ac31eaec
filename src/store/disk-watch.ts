/**
 * DiskWatch: measures the file system of a data directory, keeps its ballast, and logs when its room gets low.
 */
import { join } from 'node:path';
import { admitsJobs, type DiskSpace, isLow, isTight, roomBytes } from '../base/disk-space.ts';
import { errorText, PolarisError } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
import { MIB } from '../base/units.ts';
import { bytesIn, growBallast } from './ballast.ts';
import { measureDisk } from './disk-room.ts';

/** A look takes some ten system calls. */
const LOOK_EVERY_MS = 1_000;

export class DiskWatch {
  readonly #dataDir: string;
  readonly #log: Logger;
  #space: DiskSpace | null = null;
  #wasLow = false;
  #hasFailed = false;
  #timer: NodeJS.Timeout | null = null;
  #looking: Promise<void> = Promise.resolve();
  #stopped = false;

  constructor(dataDir: string, log: Logger) {
    this.#dataDir = dataDir;
    this.#log = log;
  }

  /** At the last look; null before the first, and if the file system does not tell. */
  get space(): DiskSpace | null {
    return this.#space;
  }

  /** Why the log takes no further job, or null. On a tight disk it is measured now, since submits can fill that between two looks. */
  async refusalOfJobs(): Promise<PolarisError | null> {
    if (this.#space === null || !isTight(this.#space)) return null;
    const [space, logBytes] = await Promise.all([measureDisk(this.#dataDir), bytesIn(join(this.#dataDir, 'log'))]);
    if (space === null || admitsJobs(space, logBytes)) return null;
    const [log, free] = [logBytes, space.freeBytes].map((bytes) => (bytes / MIB).toFixed(1));
    const detail = `the disk of the leader has no room for more jobs: its log has ${log} MiB, and ${free} MiB are free`;
    return new PolarisError('BLOB_STORE_FULL', detail);
  }

  /** Resolves after the first look. */
  async start(): Promise<void> {
    this.#looking = this.#look();
    await this.#looking;
    if (!this.#stopped) this.#timer = setTimeout(() => void this.start(), LOOK_EVERY_MS).unref();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
    await this.#looking;
  }

  async #look(): Promise<void> {
    const space = await measureDisk(this.#dataDir);
    this.#space = space;
    if (space === null) return;
    if (isLow(space) && !this.#wasLow) this.#log.warn({ ...space, roomBytes: roomBytes(space) }, 'disk-low');
    this.#wasLow = isLow(space);
    // Each look tries again, so only the first failure is logged.
    await growBallast(this.#dataDir, space).catch((cause: unknown) => {
      if (!this.#hasFailed) this.#log.warn({ error: errorText(cause) }, 'ballast-not-written');
      this.#hasFailed = true;
    });
  }
}
