/**
 * HostPool: the job hosts of a node. It finds a host for each job, evicts idle hosts, and kills those that exceed their
 * memory or the deadline of the leases.
 *
 * A host stays alive for a while after its last task, for the next task of the job or the next job of the same type and
 * namespace. A host of sent code runs one job and one version only.
 *
 * Invariants:
 * - A host with the instance of a retained Master is neither evicted nor given to another job.
 * - At the deadline every task stops: the host enforces it with its own clock, and the pool kills a host that does
 *   not.
 */

import { must } from '../../../../base/assert.ts';
import { ABORT_GRACE_MS } from '../../../../base/limits.ts';
import { uptimeMs } from '../../../../base/system/uptime.ts';
import type { JobId } from '../../../../base/types.ts';
import type { Coded } from '../../../../state/model/job-code.ts';
import { DEFAULT_NAMESPACE } from '../../../../state/namespaces/namespace.ts';
import { DeadlineTimer } from '../../protocol/deadline-timer.ts';
import { watchMemory } from '../../protocol/memory-watch.ts';
import type { HostedJob, HostProcess } from '../host/host-process.ts';
import { type HostedType, hostedType } from '../hosted-type.ts';
import type { LoadedTypes } from '../type-loader.ts';
import type { HostLauncher, HostLauncherOptions } from './host-launcher.ts';

/** How long a job host stays alive after its last task. */
const HOST_IDLE_MS = 10_000;
/** A host that is idle for this long has probably ended its job. Shorter pauses are waits for a commit. */
const JOB_OVER_MS = 50;
/** Idle hosts that may stay alive in addition to one per slot; the one that was idle longest is killed first. */
export const HOSTS_SPARE = 4;
/**
 * The limit on hosts that stay alive for the instance of a Master. Each takes some 80 MB. The Masters of further jobs
 * are rebuilt after their host was idle, as after a crash.
 */
export const MASTERS_RETAINED_MAX = 32;

export class HostPool {
  readonly #options: HostLauncherOptions;
  readonly #types: LoadedTypes;
  readonly #launcher: HostLauncher;
  /** Each idle host has a timer. Hosts are in order of last use: the one that was idle longest comes first. */
  readonly #hosts = new Map<HostProcess, NodeJS.Timeout | undefined>();
  /** The jobs whose Master is retained, each with the host of its last order. */
  readonly #masterHosts = new Map<JobId, HostProcess | null>();
  #deadline = Number.POSITIVE_INFINITY;
  readonly #overdueTimer = new DeadlineTimer(() => this.#killOverdue());
  #endMemoryWatch: (() => void) | null = null;
  #stopped: (() => void) | null = null;
  /** Checks of pending `closeKept` calls. Each runs whenever a host ends, until it removes itself. */
  readonly #waits = new Set<() => void>();

  /** @param types the installed job types, which may grow */
  constructor(options: HostLauncherOptions, types: LoadedTypes, launcher: HostLauncher) {
    this.#options = options;
    this.#types = types;
    this.#launcher = launcher;
  }

  get hosts(): Iterable<HostProcess> {
    return this.#hosts.keys();
  }

  get isStopped(): boolean {
    return this.#stopped !== null;
  }

  typeOf(job: Coded): HostedType {
    return must(hostedType(this.#types, job), 'only nodes with the job type run its code');
  }

  /** Starts an idle host for the default namespace, which loads the modules that most tasks need. */
  preload(name: string, type: HostedType): void {
    const host = this.#spawn({ job: '', name, namespace: DEFAULT_NAMESPACE, memoryMb: null }, type);
    host.supervisor.send({ type: 'preload' });
    this.#idle(host);
  }

  hostOfJob(job: HostedJob, type: HostedType): HostProcess | null {
    for (const host of this.#hosts.keys()) if (host.runs(job, type)) return host;
    return null;
  }

  /** Returns the job's own host, or else an idle or a new one. The caller must `use` it. */
  hostFor(order: HostedJob, type: HostedType): HostProcess {
    const own = this.hostOfJob(order, type);
    if (own !== null) return own;
    for (const host of this.#hosts.keys()) {
      if (!host.canTake(order, type) || this.#hasMaster(host)) continue;
      host.take(order);
      return host;
    }
    if (this.#hosts.size >= this.#options.slots + HOSTS_SPARE) this.#endLongestIdle();
    return this.#spawn(order, type);
  }

  /** Returns a host for the job, which no longer counts as idle. */
  occupy(job: HostedJob): HostProcess {
    const host = this.hostFor(job, this.typeOf(job));
    this.use(host);
    return host;
  }

  /** Like `occupy`, and records that the host has the instance of the job's Master, if that is retained. */
  occupyForMaster(hosted: HostedJob): HostProcess {
    const host = this.occupy(hosted);
    if (this.#masterHosts.has(hosted.job)) this.#masterHosts.set(hosted.job, host);
    return host;
  }

  retainMaster(job: JobId): () => void {
    if (this.#masterHosts.size < MASTERS_RETAINED_MAX) this.#masterHosts.set(job, null);
    return () => void this.#masterHosts.delete(job);
  }

  /** Moves the host to the end of the order of use. */
  use(host: HostProcess, idleTimer?: NodeJS.Timeout): void {
    clearTimeout(this.#hosts.get(host));
    this.#hosts.delete(host);
    this.#hosts.set(host, idleTimer);
  }

  /** Sends the lease deadline, in monotonic milliseconds, to all hosts. */
  deadline(at: number): void {
    this.#deadline = at;
    for (const host of this.#hosts.keys()) host.supervisor.send({ type: 'deadline', at });
    if (this.#hosts.size > 0) this.#overdueTimer.move(at + ABORT_GRACE_MS);
  }

  /** Lets the processes of idle hosts exit, such as Python, and resolves when they have. */
  closeKept(): Promise<void> {
    // A host that runs an order of its Master is closed with the executor.
    const idle = [...this.#hosts.keys()].filter((host) => host.supervisor.needsClose && host.isIdle);
    for (const host of idle) host.close('its work is over');
    return new Promise((resolve) => {
      const check = (): void => {
        if (idle.some((host) => this.#hosts.has(host))) return;
        this.#waits.delete(check);
        resolve();
      };
      this.#waits.add(check);
      check();
    });
  }

  /** Closes all hosts, and calls `stopped` in a later turn, when they have ended. */
  stop(stopped: () => void): void {
    this.#stopped = stopped;
    this.#overdueTimer.cancel();
    for (const host of this.#hosts.keys()) host.close('the node stops');
    this.#launcher.stop();
    if (this.#hosts.size === 0) setImmediate(this.#stopped);
  }

  #spawn(order: HostedJob, type: HostedType): HostProcess {
    const host: HostProcess = this.#launcher.launch(order, type, this.#deadline, {
      idle: () => this.#idle(host),
      exited: (reason) => this.#hostExited(host, reason),
    });
    // Neither timer runs on an idle node, since each wakes it several times a second.
    this.#endMemoryWatch ??= watchMemory(() =>
      Math.min(...Array.from(this.#hosts.keys(), (one) => one.supervisor.checkMemory())),
    );
    if (uptimeMs() < this.#deadline) this.#overdueTimer.move(this.#deadline + ABORT_GRACE_MS);
    return host;
  }

  #idle(host: HostProcess): void {
    const close = (): void => (this.#hasMaster(host) ? void this.#hosts.get(host)?.refresh() : host.close('idle'));
    const over = (): void => {
      if (!this.isStopped) this.#launcher.expectJobAfter(host, HOST_IDLE_MS);
      this.#hosts.set(host, setTimeout(close, HOST_IDLE_MS));
    };
    this.use(host, setTimeout(over, JOB_OVER_MS));
  }

  /** Returns true if the host has the instance of a retained Master. */
  #hasMaster(host: HostProcess): boolean {
    return this.#masterHosts.get(host.job) === host;
  }

  #endLongestIdle(): void {
    for (const [host, idleTimer] of this.#hosts) {
      if (idleTimer === undefined || !host.supervisor.open || this.#hasMaster(host)) continue;
      clearTimeout(idleTimer);
      host.close('idle, and its place is needed');
      return;
    }
  }

  #hostExited(host: HostProcess, reason: string): void {
    clearTimeout(this.#hosts.get(host));
    this.#hosts.delete(host);
    for (const check of this.#waits) check();
    this.#options.log.info({ jobId: host.job, pid: host.supervisor.pid, reason }, 'job host ended');
    if (this.#hosts.size > 0) return;
    this.#endMemoryWatch?.();
    this.#endMemoryWatch = null;
    this.#overdueTimer.cancel();
    this.#stopped?.();
  }

  /** Hosts stop their tasks at the deadline themselves; one that did not is killed ABORT_GRACE_MS later. */
  #killOverdue(): void {
    for (const host of this.#hosts.keys()) {
      if (host.tasks.count > 0)
        host.supervisor.kill('job host was killed: it worked beyond the deadline of its leases');
    }
  }
}
