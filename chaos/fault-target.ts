/**
 * FaultTarget: the cluster as the nemeses see it.
 *
 * Two faults at one node at the same time would interfere (a frozen process that is killed is no longer frozen), so a
 * nemesis locks the node until it has repaired it. A node that ends without a lock ended unexpectedly.
 *
 * Invariants: signals go only to processes of this cluster, by id · every wait ends with the run · every lock is
 * released.
 */
import { readFileSync } from 'node:fs';
import type { ClusterStatus, LocalCluster } from './cluster.ts';
import type { Links } from './links.ts';
import type { Regrants } from './regrants.ts';
import { chosen } from './schedule.ts';

export interface FaultTargetOptions {
  readonly cluster: LocalCluster;
  readonly voters: readonly string[];
  readonly workers: readonly string[];
  readonly sessionTtlMs: number;
  /** The proxies between nodes; null if no nemesis needs them. */
  readonly links: Links | null;
  readonly regrants: Regrants;
  /** Aborts when the run is over: each nemesis then repairs its damage and ends. */
  readonly over: AbortSignal;
  /** A command that starts the program of a node, such as strace. */
  readonly wrap: (id: string) => readonly string[];
}

/** Timeout of a request to a node, which may be frozen. */
const REQUEST_MS = 1_000;
const POLL_MS = 50;

export class FaultTarget {
  readonly cluster: LocalCluster;
  readonly voters: readonly string[];
  readonly workers: readonly string[];
  readonly sessionTtlMs: number;
  readonly links: Links | null;
  readonly over: AbortSignal;
  kills = 0;
  leaderKills = 0;
  strikes = 0;
  readonly #regrants: Regrants;
  readonly #wrap: (id: string) => readonly string[];
  readonly #locked = new Set<string>();
  #lockAllRequests = 0;

  constructor(options: FaultTargetOptions) {
    this.cluster = options.cluster;
    this.voters = options.voters;
    this.workers = options.workers;
    this.sessionTtlMs = options.sessionTtlMs;
    this.links = options.links;
    this.over = options.over;
    this.#regrants = options.regrants;
    this.#wrap = options.wrap;
  }

  get nodes(): readonly string[] {
    return [...this.voters, ...this.workers];
  }

  /** Running and not locked. */
  isFree(id: string): boolean {
    return !this.#locked.has(id) && this.cluster.running(id);
  }

  /** Nodes that ended without a lock. */
  unexpectedExits(): readonly string[] {
    return this.nodes.filter((id) => !this.#locked.has(id) && !this.cluster.running(id));
  }

  /** Locks the free node that `share` selects and runs `act` on it. Returns false if none is free. */
  async withOne(ids: readonly string[], share: number, act: (id: string) => Promise<void>): Promise<boolean> {
    const free = this.#lockAllRequests > 0 || this.over.aborted ? [] : ids.filter((id) => this.isFree(id));
    const id = chosen(free, share);
    if (id === null) return false;
    this.#locked.add(id);
    try {
      await act(id);
      return true;
    } finally {
      this.#locked.delete(id);
    }
  }

  /** Waits until no node is locked, locks all, and runs `act`. Returns false if the run ends first. */
  async withAll(act: () => Promise<void>): Promise<boolean> {
    this.#lockAllRequests++;
    await this.until(() => this.#locked.size === 0);
    this.#lockAllRequests--;
    if (this.#locked.size > 0 || this.over.aborted) return false;
    for (const id of this.nodes) this.#locked.add(id);
    try {
      await act();
      return true;
    } finally {
      this.#locked.clear();
    }
  }

  /** kill -9 of the node process. Its job hosts end with it. */
  async kill(id: string): Promise<void> {
    if (!this.cluster.running(id)) return;
    this.kills++;
    this.strikes++;
    this.#regrants.workerLost(id, Date.now());
    await this.cluster.signal(id, 'SIGKILL');
  }

  start(id: string): void {
    this.cluster.start(id, this.#wrap(id));
  }

  /** Signals a node and, with `family` on Linux, all its descendants. Returns the process ids. */
  signalAll(id: string, signal: NodeJS.Signals, family: boolean): readonly number[] {
    if (!this.cluster.running(id)) return [];
    const pid = this.cluster.pid(id);
    const pids = family ? [pid, ...descendants(pid)] : [pid];
    for (const one of pids) signalIfThere(one, signal);
    return pids;
  }

  signalPids(pids: readonly number[], signal: NodeJS.Signals): void {
    for (const pid of pids) signalIfThere(pid, signal);
  }

  /** Returns early when the run is over. */
  async sleep(delayMs: number): Promise<void> {
    if (this.over.aborted) return;
    await new Promise<void>((resolve) => {
      const wake = (): void => {
        clearTimeout(timer);
        this.over.removeEventListener('abort', wake);
        resolve();
      };
      const timer = setTimeout(wake, delayMs);
      this.over.addEventListener('abort', wake);
    });
  }

  /** Polls until the condition holds or the run is over. */
  async until(holds: () => boolean | Promise<boolean>): Promise<void> {
    while (!this.over.aborted && !(await holds())) await this.sleep(POLL_MS);
  }

  /** The leader, according to the first running voter that knows one. */
  async leader(): Promise<string | null> {
    for (const id of this.voters) {
      if (!this.cluster.running(id)) continue;
      const named = ((await this.ask(id, '/v1/cluster')) as ClusterStatus | null)?.leader ?? null;
      if (named !== null) return named;
    }
    return null;
  }

  /** Waits until a worker holds a lease other than these, or the run is over. */
  async untilWorking(worker: string, lost: readonly number[]): Promise<void> {
    await this.until(() => this.heldBy(worker).some((epoch) => !lost.includes(epoch)));
  }

  heldBy(worker: string): readonly number[] {
    return this.#regrants.heldBy(worker);
  }

  /** Waits until a restarted node is ready, or the run is over. */
  async untilReady(id: string): Promise<void> {
    await this.until(async () => {
      try {
        const options = { signal: AbortSignal.timeout(REQUEST_MS) };
        return (await fetch(`${this.cluster.url(id)}/readyz`, options)).status === 200;
      } catch {
        return false;
      }
    });
  }

  /** The JSON of an answer with status 200, else null. */
  async ask(id: string, path: string): Promise<unknown> {
    try {
      const options = { headers: this.cluster.headers(id), signal: AbortSignal.timeout(REQUEST_MS) };
      const response = await fetch(`${this.cluster.url(id)}${path}`, options);
      return response.status === 200 ? await response.json() : null;
    } catch {
      return null;
    }
  }
}

/** All descendants of a process, on Linux; none elsewhere. */
function descendants(pid: number): number[] {
  let text: string;
  try {
    text = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8');
  } catch {
    return [];
  }
  const children = text.split(' ').filter((one) => one !== '');
  return children.flatMap((child) => [Number(child), ...descendants(Number(child))]);
}

function signalIfThere(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch {
    // The process has already ended.
  }
}
