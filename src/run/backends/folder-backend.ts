/**
 * A run in the current folder: each command has a node of its own there, which lives in this process and stops with it.
 */

import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { MASTER_CALL_MS_MAX } from '../../base/limits.ts';
import { availableCores } from '../../base/system/available-cores.ts';
import type { Settings } from '../../node/config.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { isFunction } from '../../state/model/job-code.ts';
import { ANY_FUNCTION } from '../../worker/jobhost/protocol/code-entries.ts';
import { tableOf } from '../backfill/backfills.ts';
import { atMostOnceKey } from '../folder/clean-up.ts';
import { nameRun } from '../folder/name-run.ts';
import { previousRuns } from '../folder/previous-runs.ts';
import { RunFolder, runsAnew, tombstoneFor } from '../folder/run-folder.ts';
import { jobsOfRun, Visit } from '../folder/visit-run.ts';
import type { Backend, Engine, KnownRuns } from '../model/backend.ts';
import type { RunClient, RunHost } from '../model/host.ts';
import { keyOf, keyOfJob } from '../model/identity.ts';
import { mayBeAdopted } from '../model/previous.ts';
import { runIdOf, type Work } from '../model/work.ts';
import { stoppedAtCredentials } from '../previous/changes.ts';
import { watchScratch } from '../versions/job-scratch.ts';
import { watchOpenedFiles } from '../versions/opened-files.ts';
import { usedVariables } from '../versions/variables.ts';
import { chosenSlots, localSlots, slotsOfEachMachine } from './slots.ts';

/** How long a run waits for its completion notices: enough for a few attempts at a webhook. */
const NOTICE_WAIT_MS = 10_000;
const NOTICE_POLL_MS = 20;

/** Every local run needs these modules, in this order. They take a fifth of its start. */
const NODE_MODULES = [
  () => import('../folder/open-run.ts'),
  () => import('../../http/server.ts'),
  () => import('../../client/polaris-client.ts'),
  () => import('../../http/datasets/table-bytes.ts'),
];
/**
 * Pause before each preload. If the command's wait ends within it, the remaining modules load while the job host
 * starts, instead of delaying it.
 */
const PRELOAD_PAUSE_MS = 10;

export function folderBackend(host: RunHost, settings: Settings): Backend {
  const folder = new RunFolder();
  let isOpened = false;
  void preload(() => isOpened);
  return {
    scope: null,
    runs: runsOfFolder(host, folder),
    async previousJobs(work) {
      const command = must(commandOf(work), 'a local command with rows has an input');
      const found = await previousRuns(host, folder, runIdOf(work), command, work.source);
      const removed = folder.tombstoneOf(atMostOnceKey(work.request));
      return { ...found, atMostOnceRemovedAt: removed?.finishedAt ?? undefined };
    },
    async backfills(table, work) {
      const jobs: JobJson[] = [];
      for (const { id, note, isLive } of folder.list()) {
        if (note !== table || id === runIdOf(work)) continue;
        const ofRun = await jobsOfRun(host, folder, id);
        // The job of a stopped command is still stored as `running`, although its node is down.
        jobs.push(
          ...ofRun.map((job) => (job.state === 'running' && !isLive ? { ...job, state: 'paused' as const } : job)),
        );
      }
      return jobs;
    },
    open(work, signal) {
      isOpened = true;
      return openEngine(host, folder, settings, work, signal);
    },
  };
}

/**
 * Loads the node while the command waits for its input, the bundler or the check of Python code. The node reports any
 * error later.
 */
export async function preload(isOpened: () => boolean): Promise<void> {
  for (const load of NODE_MODULES) {
    await sleep(PRELOAD_PAUSE_MS, undefined, { ref: false });
    if (isOpened()) return;
    await load().catch(() => {});
  }
}

/** Returns a key that is equal for commands that differ only in the content of their input. */
function commandOf({ request, input, isDryRun, runName }: Work): string | undefined {
  return input === null || isDryRun || runName !== undefined ? undefined : keyOf(request, `from ${input.label}`);
}

async function openEngine(
  host: RunHost,
  folder: RunFolder,
  settings: Settings,
  work: Work,
  signal?: AbortSignal,
): Promise<Engine> {
  const { openRun } = await import('../folder/open-run.ts');
  const { request, isAgain, isDryRun, machines } = work;
  const id = isDryRun ? randomUUID() : runIdOf(work);
  const cores = settings.slots || availableCores();
  const threads = chosenSlots(request, settings.slots);
  const remote = machines && { ...machines, slotsMin: slotsOfEachMachine(request), sharesFolder: work.files !== null };
  const variables = await usedVariables(work, host.environment);
  const options = {
    id,
    folder,
    settings,
    signal,
    note: isDryRun ? null : noteOf(work),
    command: commandOf(work),
    name: work.runName ?? work.partOfRun,
    slots: threads ?? (remote === undefined ? localSlots(host, request, cores) : Math.max(remote.slotsMin, cores)),
    again: isAgain,
    reuses: work.isReuse,
    isTemporary: isDryRun,
    jobType: isFunction(request.code?.manifest) ? ANY_FUNCTION : request.name,
    watch: (jobs: () => readonly JobJson[]) =>
      watchScratch({ folder, runId: id, environment: host.environment }, variables, jobs),
  };
  const run =
    remote === undefined || isDryRun
      ? await openRun(host, options)
      : await (await import('../machines/run-machines.ts')).openRunOn(host, options, remote);
  watchOpenedFiles(id, work.codePaths, work.input?.label);
  if (work.adopted !== undefined) folder.write(id, 'amended.json', { key: work.adopted.ownKey });
  const local = { folder, id, started: run.started, work, environment: host.environment, now: () => host.now() };
  let recordImports = (): void => {};
  return {
    ...run,
    cores: remote === undefined ? cores : null,
    threads: remote === undefined ? threads : undefined,
    async changesOf(previous, isOwn) {
      const { localChanges } = await import('../versions/local-changes.ts');
      const other = previous.run ?? id;
      return localChanges(local, { ...previous, isOwn }, (use) =>
        other === id ? use(run.started) : run.withOther(other, (_, started) => use(started)),
      );
    },
    async acceptChanges(start) {
      const { acceptLocalChanges } = await import('../versions/local-changes.ts');
      const { recordLateImports } = await import('../versions/check-sources.ts');
      if (run.started.importsOf(start.job.name).length > 0) recordImports = () => recordLateImports(local, start.job);
      await acceptLocalChanges(local, start);
    },
    withPrevious: (previous, use) => (previous.run === id ? use(run.client) : run.withOther(previous.run!, use)),
    awaitNotices: (job, stopped) => awaitNotices(run.client, job, stopped),
    async finish() {
      recordImports();
      const [job] = work.adopted === undefined ? [] : await run.client.list({ limit: 1 });
      // The clean-up leaves a tombstone only for the command that began the run. A backfill may yet run in another
      // database.
      if (work.adopted !== undefined && job?.state === 'done' && job.name !== 'sql')
        folder.writeTombstone(work.adopted.ownKey, tombstoneFor(job));
      await run.close();
    },
    async stop(job) {
      recordImports();
      await run.close();
      return (await jobsOfRun(host, folder, id)).find((one) => one.id === job.id) ?? job;
    },
  };
}

async function awaitNotices(client: RunClient, id: string, stopped: AbortSignal): Promise<string | null> {
  const late = AbortSignal.timeout(NOTICE_WAIT_MS);
  const veryLate = AbortSignal.timeout(MASTER_CALL_MS_MAX + NOTICE_WAIT_MS);
  for (;;) {
    const jobs = await client.list({ notices: 'undelivered' });
    const own = jobs.find((one) => one.id === id);
    const job = own ?? jobs[0];
    if (job === undefined) return null;
    // The first call of `onComplete` may take as long as its Master declares. Its time limit ends this wait too.
    const isInFirstCall = job.undelivered === undefined && !veryLate.aborted;
    if ((late.aborted && !isInFirstCall) || stopped.aborted) {
      const error = job.undelivered?.error ?? null;
      return own === undefined ? null : `the notice of the end is undelivered${error === null ? '' : ` (${error})`}`;
    }
    await sleep(late.aborted ? 10 * NOTICE_POLL_MS : NOTICE_POLL_MS);
  }
}

function runsOfFolder(host: RunHost, folder: RunFolder): KnownRuns {
  /** A damaged run must not keep another one from starting. */
  const jobsOf = (run: string): Promise<readonly JobJson[]> =>
    jobsOfRun(host, folder, run).catch((thrown: unknown) => {
      if (!(thrown instanceof PolarisError)) throw thrown;
      host.warn(`the run ${run} may be over the same rows, and cannot be read (${thrown.code})`);
      return [];
    });
  return {
    async has(key, id) {
      if (id === undefined) return folder.ids().includes(key);
      return folder.ids().includes(id) && (await jobsOf(id)).some((job) => keyOfJob(job) === key);
    },
    isRemoved: (key) => folder.tombstoneOf(key) !== null,
    mayRunAnew(key) {
      const tombstone = folder.tombstoneOf(key);
      return tombstone !== null && runsAnew(tombstone);
    },
    async name(key, nameKey) {
      if (folder.isLive(key))
        throw new PolarisError('ALREADY_RUNNING', 'the same command is running in this folder, without the name');
      const [job] = await jobsOfRun(host, folder, key);
      if (job !== undefined && mayBeAdopted(job)) await nameRun(folder, key, nameKey, host.now());
    },
    lastJob: (key) => folder.storedJobs(key)[0] ?? null,
    async candidates(work) {
      const note = noteOf(work);
      const jobs: JobJson[] = [];
      for (const run of folder.list()) {
        // A stored run may lack its note. A live one is not asked without need, since it may be suspended.
        if (run.note !== note && (run.note !== null || run.isLive)) continue;
        const stored = folder.read(run.id, 'run.json');
        if (stored === null || stored.isTemporary === true) continue;
        const [newest] = await jobsOf(run.id);
        if (newest !== undefined) jobs.push(newest);
      }
      return jobs;
    },
    stoppedAtCredentials: (job, run) =>
      new Visit(host, folder, run ?? job.id).during((client) => stoppedAtCredentials(client, job)),
    adopt: async () => {},
  };
}

/**
 * Returns a note that is equal for runs that may differ only in their fields: the table of a backfill, or else the job
 * type with its input or range.
 */
function noteOf({ request, content, runName }: Work): string {
  if (runName !== undefined) return tableOf(request) ?? 'named';
  return tableOf(request) ?? `rows ${keyOf({ ...request, metadata: {} }, content)}`;
}
