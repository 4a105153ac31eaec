/**
 * HostLauncher: starts job hosts, with the settings that follow from the node and the job.
 *
 * A process and its threads take longer to start than a small job takes. So when a job is over, the threads or the host
 * that a similar job would need are started ahead.
 *
 * Invariants:
 * - There is at most one spare host.
 * - Each job of a host causes at most one start ahead.
 */

import { STOP_GRACE_MS, THREAD_HEAP_MB } from '../../../../base/limits.ts';
import type { JobId } from '../../../../base/types.ts';
import { isFunction } from '../../../../state/model/job-code.ts';
import { bundledEntry, FUNCTION_ENTRY, SPARE_THREADS_MAX } from '../../protocol/code-entries.ts';
import type { HostSettings } from '../../protocol/host-messages.ts';
import type { HostModule } from '../../protocol/host-module.ts';
import { machineMb, usableMb } from '../../protocol/memory-limits.ts';
import { heapFlagMb } from '../../protocol/node-options.ts';
import { setUpMsOf } from '../../protocol/set-up.ts';
import type { CodeCacheOptions } from '../code-cache.ts';
import { type HostedJob, type HostListener, HostProcess } from '../host/host-process.ts';
import type { TaskServices } from '../host/task-table.ts';
import type { HostedType } from '../hosted-type.ts';
import { JobLines, type JobLinesOptions } from '../job-lines.ts';
import { keptHost } from '../kept-host.ts';
import { SpareHost } from '../spare-host.ts';

export interface HostLauncherOptions extends Pick<CodeCacheOptions, 'localCwd'>, JobLinesOptions {
  readonly slots: number;
  /** Path of the compiled host-main.js. */
  readonly hostEntry: string;
  /** Time limit for the set-up of sent code in a thread. Shorter in tests. */
  readonly setUpMs?: number;
  /** Time between SIGTERM and SIGKILL. Defaults to STOP_GRACE_MS. */
  readonly stopGraceMs?: number;
  /** The least time that a stop of the node gives the code of a task. */
  readonly drainMs?: number | undefined;
}

/** What the executor provides for each new host. */
interface HostResources extends Pick<HostSettings, 'recordsDir' | 'spoolDir'> {
  readonly openModule: (job: JobId, type: HostedType) => HostModule;
  readonly services: () => TaskServices;
}

export class HostLauncher {
  readonly #options: HostLauncherOptions;
  readonly #resources: HostResources;
  readonly #spare: SpareHost;
  /** The tenures of hosts after which a next job was expected. */
  readonly #followed = new WeakSet<object>();

  constructor(options: HostLauncherOptions, resources: HostResources) {
    this.#options = options;
    this.#resources = resources;
    this.#spare = new SpareHost(options.hostEntry);
  }

  launch(order: HostedJob, type: HostedType, deadline: number, listener: HostListener): HostProcess {
    const { log, nodeId, hostEntry, slots, localCwd } = this.#options;
    const { maxConcurrency, parallel } = order.options ?? {};
    // On a local node, the user's code is the only job, so it may use as much memory as it could in a plain loop.
    const isUnlimited = localCwd !== undefined && (type.code !== undefined || type.info.isBundled !== true);
    const memoryMb = order.memoryMb ?? (isUnlimited ? machineMb() : null);
    const heapMb = order.memoryMb ?? flagMbOf(type) ?? memoryMb ?? THREAD_HEAP_MB;
    const host = new HostProcess({
      ...listener,
      entry: hostEntry,
      forked: takesSpareHost(type) ? this.#spare.take() : undefined,
      job: order,
      type,
      module: this.#resources.openModule(order.job, type),
      services: this.#resources.services(),
      settings: {
        setUpMs:
          type.code === undefined || type.kind === 'program' ? 0 : (this.#options.setUpMs ?? setUpMsOf(type.code)),
        stopGraceMs: this.#options.stopGraceMs ?? STOP_GRACE_MS,
        drainMs: this.#options.drainMs ?? 0,
        isLocal: localCwd !== undefined,
        worker: nodeId,
        recordsDir: this.#resources.recordsDir,
        spoolDir: this.#resources.spoolDir,
        deadline,
        tasksAtOnce: Math.min(slots, maxConcurrency ?? slots, parallel ?? slots),
        heapMb,
        memory: { memoryMb, defaultHeapMb: Math.max(heapMb, THREAD_HEAP_MB), slots, usableMb: usableMb() },
      },
      lines: new JobLines(type.info.name, this.#options),
    });
    log.info({ jobId: order.job, jobType: order.name, pid: host.supervisor.pid }, 'job host started');
    return host;
  }

  /** Starts a spare host for a job that calls a function. */
  expectFunction(): void {
    this.#spare.start(Array(SPARE_THREADS_MAX).fill({ entry: FUNCTION_ENTRY, heapMb: heapFlagMb() ?? machineMb() }));
  }

  /** Starts ahead what another job like that of this host would need. A local run has no other job. */
  expectJobAfter(host: HostProcess, idleMs: number): void {
    if (this.#options.localCwd !== undefined || !host.supervisor.open || this.#followed.has(host.tenure)) return;
    this.#followed.add(host.tenure);
    const { type } = host;
    if (type.code === undefined) return host.supervisor.send({ type: 'expect-job' });
    if (!takesSpareHost(type)) return;
    // One thread, since the host itself takes as much memory as two.
    const entry = isFunction(type.code) ? FUNCTION_ENTRY : bundledEntry('task');
    this.#spare.start([{ entry, heapMb: flagMbOf(type) ?? THREAD_HEAP_MB }], idleMs);
  }

  /** Keeps the spare host for the next node of this process, or kills it. */
  stop(): void {
    keptHost.put(this.#spare.take());
  }
}

/** A heap flag in NODE_OPTIONS replaces the default of `memoryMb`, except where that also limits Python. */
function flagMbOf({ code }: HostedType): number | null {
  return code?.kind === 'python' || code?.kind === 'files' ? null : heapFlagMb();
}

/** Programs and backfills need a host with other flags or another priority, or gain little. */
function takesSpareHost({ code, kind }: HostedType): boolean {
  return code !== undefined && code.kind !== 'files' && kind !== 'program';
}
