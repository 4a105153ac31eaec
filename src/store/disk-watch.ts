/**
 * DiskWatch: measures the file system of a data directory, keeps its ballast, and logs when its room gets low.
 */
import { type DiskSpace, isLow, roomBytes } from '../base/disk-space.ts';
import { errorText } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
import { growBallast } from './ballast.ts';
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
