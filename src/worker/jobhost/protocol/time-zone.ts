/**
 * Gives job code the time zone that it sets in `process.env.TZ`.
 *
 * That assignment has no effect in a thread, whose dates keep the zone of the process. So a thread that finds another
 * zone reports it and exits. If it was still loading the code, the host adopts the zone and starts a new thread.
 * Otherwise the job stops, since the threads of a host cannot have different zones.
 *
 * Invariants: a host adopts at most one zone per job · no point is acknowledged after its code has set a zone that the
 * thread lacks.
 */
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';
import { orNull } from '../../../base/failures/or-null.ts';

/** A thread exits after this report. */
export interface ZoneReport {
  readonly type: 'zone';
  /** Undefined if the code has deleted the variable. */
  readonly zone: string | undefined;
  readonly isLoading: boolean;
}

/** Key of a flag in shared memory, which the host sets when it leaves the zone in which a thread has started. */
const IS_OUTDATED = 'polaris.isZoneOutdated';
const { env } = process;
const INHERITED = env['TZ'];

export function zoneError({ zone, isLoading }: ZoneReport): string {
  const action = zone === undefined ? 'deletes TZ' : `sets TZ to ${zone}`;
  return isLoading
    ? `the code ${action} in one thread, and to another zone in another, but all threads of a job have one zone`
    : `the code ${action} while it works, which has no effect in a thread: set TZ while the module loads, or in the environment`;
}

/** The zone of a job host, which its threads have. */
class HostZone {
  #isOutdated: Int32Array | null = null;
  #isAdopted = false;
  #changed = (): void => {};

  /** Call it before any thread starts. @param changed is called when the threads that were started ahead are useless */
  begin(changed: () => void): void {
    this.#changed = changed;
    this.#renewFlag();
  }

  /** Returns true if a new thread will have the zone that the reporting one lacks. */
  adopt({ zone, isLoading }: ZoneReport): boolean {
    if (isLoading && !this.#isAdopted) {
      this.#isAdopted = true;
      this.#change(zone);
    }
    return isLoading && zone === env['TZ'];
  }

  /** Returns to the zone of the node, for the next job. */
  reset(): void {
    if (this.#isAdopted) this.#change(INHERITED);
    this.#isAdopted = false;
  }

  #change(zone: string | undefined): void {
    this.#renewFlag();
    setZone(zone);
    this.#changed();
  }

  #renewFlag(): void {
    if (this.#isOutdated !== null) Atomics.store(this.#isOutdated, 0, 1);
    this.#isOutdated = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
    setEnvironmentData(IS_OUTDATED, this.#isOutdated);
  }
}

export const hostZone = new HostZone();

/** Ends a thread of a job host whose code has set another zone. */
class ThreadZone {
  /** Null outside of such a thread. */
  report: ((report: ZoneReport) => void) | null = null;
  #isWatching = false;
  /** The last value of TZ that was checked. */
  #checked = INHERITED;

  /** Call it after the import of a user's JavaScript. */
  watch(): void {
    if (this.#isWatching || this.report === null) return;
    this.#isWatching = true;
    this.check(true);
    // Also check at each use of `process.env`, since code may set a zone for one date, and restore the old one.
    let current = process.env;
    Object.defineProperty(process, 'env', {
      get: () => {
        this.check();
        return current;
      },
      set: (replacement: NodeJS.ProcessEnv) => {
        current = replacement;
      },
    });
  }

  check(isLoading = false): void {
    if (!this.#isWatching) return;
    const zone = env['TZ'];
    if (zone === this.#checked) return;
    this.#checked = zone;
    if (zone === INHERITED || isOwnZone(zone)) return;
    this.#isWatching = false;
    this.report?.({ type: 'zone', zone, isLoading });
    process.exit(1);
  }
}

export const threadZone = new ThreadZone();

/** Whether this is another name for the zone of the thread, as `Etc/UTC` is for `UTC`. */
function isOwnZone(zone: string | undefined): boolean {
  const nameOf = (timeZone?: string) => new Intl.DateTimeFormat('en', { timeZone }).resolvedOptions().timeZone;
  if (zone === undefined || orNull(() => nameOf(zone)) !== nameOf()) return false;
  // Read the flag last, since the name is that of the host's present zone.
  const isOutdated = getEnvironmentData(IS_OUTDATED);
  return !(isOutdated instanceof Int32Array && Atomics.load(isOutdated, 0) === 1);
}

function setZone(zone: string | undefined): void {
  if (zone === undefined) delete env['TZ'];
  else env['TZ'] = zone;
}

/** Undoes the zone that a module has set in the main thread of this process. */
export function restoreZone(): void {
  if (env['TZ'] !== INHERITED) setZone(INHERITED);
}
