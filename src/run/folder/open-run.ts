/**
 * Opens the node on which a local `polaris run` works, in `.polaris/runs/ID` of the current folder.
 *
 * Invariants: one process at a time works on a run · a command that only visits the run gives way · a run that was
 * cleaned up starts over only on request.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { PolarisError } from '../../base/errors.ts';
import { unless } from '../../base/failures/expected-errors.ts';
import type { Settings } from '../../node/config.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import type { LostFiles } from '../durability/lost-files.ts';
import type { RunClient, RunHost } from '../model/host.ts';
import { claimRun } from './claim-run.ts';
import { cleanUp, discard, removeFinished, warnOfCleanUp } from './clean-up.ts';
import { RUNS } from './local-runs.ts';
import type { Ownership } from './ownership.ts';
import { type PrivateNode, type PrivateNodeOptions, startPrivateNode } from './private-node.ts';
import { type RunDescription, RunFolder, thisProcess } from './run-folder.ts';
import { inheritLostFiles } from './unsynced-rows.ts';
import { LOCK_POLL_MS, LOCK_WAIT_MS, REMOTE_WAIT_MS } from './visit-run.ts';

/** `--again` empties a run with this many jobs. Its node runs too briefly to collect their data. */
export const JOBS_PER_RUN_MAX = 10;
/** Most unfinished runs are never removed, so from this number on each run mentions them. */
export const UNFINISHED_RUNS_QUIET = 100;

/**
 * Delay before the user is told of a wait. A visiting command releases the run at once unless it is suspended, and
 * VISIT_WAIT_MS gives the user time to end it.
 */
const VISIT_NOTICE_MS = 100 * LOCK_POLL_MS;
const VISIT_WAIT_MS = 600_000;
/** Many workers may keep the node so busy that it answers its own command late, which must not end the run. */
const BUSY_NODE_MS = 600_000;

export interface RunOptions extends Pick<PrivateNodeOptions, 'expectsWorkers' | 'executorOf'>, Partial<RunDescription> {
  /** A UUID that is the same for the same command. */
  readonly id: string;
  readonly settings?: Settings;
  /** Overrides `slots` of the settings. */
  readonly slots?: number | undefined;
  /** The caller will submit a new job whatever the run has, so its node may be empty. */
  readonly again?: boolean;
  /** A job of this type is expected to run, so its job host starts beside the node. */
  readonly jobType?: string | undefined;
  /** Ends the wait for another process. */
  readonly signal?: AbortSignal | undefined;
  readonly folder?: RunFolder;
  /** The caller owns the run already. */
  readonly ownership?: Ownership | undefined;
  /** Called when the work starts. The function that it returns gets the jobs after the node has stopped. */
  readonly watch?: (jobs: () => readonly JobJson[]) => (last: readonly JobJson[]) => void;
}

export interface OpenRun extends Pick<PrivateNode, 'drain' | 'closeKept' | 'started' | 'jobs' | 'startWork'> {
  readonly client: RunClient;
  /** The run has never had a job, not even one that was deleted since. */
  readonly isNew: boolean;
  /** The address of the web page of a job. It has the secret of the node. */
  pageOf(job: string): string;
  /** Opens another run, whose jobs this node can compare and reuse while `use` runs. No task of that run is granted. */
  withOther<T>(id: string, use: (client: RunClient, started: PrivateNode['started']) => Promise<T>): Promise<T>;
  /** Names the rows of a job whose files may be lost. It can still be called after `close`. */
  lostFiles(job: string, isAccepted: boolean): Promise<LostFiles | null>;
  /** Drains the node and stops it, then cleans up old runs. */
  close(): Promise<void>;
  /** Closes the run and removes it. */
  discard(): Promise<void>;
}

/** @throws PolarisError ALREADY_RUNNING, FOLDER_UNUSABLE, RUN_REMOVED; as `startPrivateNode` */
export async function openRun(host: RunHost, options: RunOptions): Promise<OpenRun> {
  const { id, name, slots, again = false, isTemporary = false, folder = new RunFolder() } = options;
  folder.create();
  const [stored, known] = [folder.read(id, 'run.json'), folder.storedJobs(id)];
  if (again && name === undefined && known.length >= JOBS_PER_RUN_MAX) await removeFinished(folder, id);
  const settings = { ...options.settings, ...(slots !== undefined && { slots }) };
  const expectedType = again || known[0]?.state !== 'done' ? options.jobType : undefined;
  let other: PrivateNode | null = null;
  const othersStopped = new Map<string, Promise<void>>();
  const nodeOptions = { folder, settings, isWorking: true };
  const { expectsWorkers, executorOf } = options;
  const own = { ...nodeOptions, id, expectedType, expectsWorkers, executorOf, earlierNode: () => other };
  const node = await startOwnNode(host, own, options);
  const inherit = () => inheritFromReused(folder, id, node, [id, ...othersStopped.keys()]);
  let endWatch: ((last: readonly JobJson[]) => void) | undefined;
  const stop = async (isSpent = isTemporary): Promise<void> => {
    if (name !== undefined) await collectGarbage(host, node);
    await node.stop((jobs) => {
      // A job that reuses all its rows starts no work.
      inherit();
      endWatch?.(jobs);
      // The journals of a script may have answers before its node has a job.
      if (isSpent || (jobs.length === 0 && folder.read(id, 'script.json') === null)) discard(folder, id);
    });
    await Promise.all(othersStopped.values());
    await tidy(host, folder);
  };
  let stopped: Promise<void> | undefined;
  try {
    const isEmpty = node.jobs().length === 0;
    if (isEmpty && !again && name === undefined) refuseCleanedUp(folder, id);
    describeRun(host, folder, options, isEmpty ? null : stored);
    const { url, token } = node.holder;
    const access = { token, ...(expectsWorkers && { timeoutMs: BUSY_NODE_MS }) };
    return {
      client: await host.connect([url], access),
      isNew: isEmpty && stored === null,
      pageOf: (job) => `${url}/run-${token}/#/jobs/${job}`,
      async withOther(otherId, use) {
        await othersStopped.get(otherId);
        const opened = await takeNode(host, { ...nodeOptions, id: otherId }, options.signal);
        other = opened;
        try {
          return await use(await host.connect([opened.holder.url], { token: opened.holder.token }), opened.started);
        } finally {
          other = null;
          // Stop the other node in the background, since the new job does not need it. After a failure its log still
          // has everything.
          const stopping = opened.stop().catch(() => {});
          othersStopped.set(otherId, stopping);
        }
      },
      started: node.started,
      jobs: node.jobs,
      startWork() {
        inherit();
        endWatch ??= options.watch?.(node.jobs);
        node.startWork();
      },
      lostFiles: node.lostFiles,
      drain: node.drain,
      closeKept: node.closeKept,
      close: () => (stopped ??= stop()),
      discard: () => (stopped ??= stop(true)),
    };
  } catch (thrown) {
    await stop();
    throw thrown;
  }
}

/** Starts the node of the run, whose Masters may name the results of the folder's other runs. */
function startOwnNode(
  host: RunHost,
  given: PrivateNodeOptions,
  { ownership, signal }: RunOptions,
): Promise<PrivateNode> {
  const importResult = async (name: string): Promise<boolean> => {
    const { url, token } = (await starting).holder;
    const { copyRunResult } = await import('./run-result.ts');
    return copyRunResult(host, given.folder, name, await host.connect([url], { token }));
  };
  const options = { ...given, importResult };
  const starting = ownership ? startPrivateNode(host, options, ownership) : takeNode(host, options, signal);
  return starting;
}

/** Writes `run.json`, unless the stored description is still right. */
function describeRun(host: RunHost, folder: RunFolder, options: RunOptions, stored: RunDescription | null): void {
  const { id, name, note = null, isTemporary = false, command, reuses = false } = options;
  const isSame = JSON.stringify([stored?.note, stored?.name]) === JSON.stringify([note, name]);
  if (!isSame || (reuses && stored?.reuses !== true))
    folder.write(id, 'run.json', {
      note,
      name,
      isTemporary,
      command,
      createdAt: host.now(),
      ...(reuses && { reuses }),
    });
}

/** @param runs may have the job whose rows the newest job of the node has reused */
function inheritFromReused(folder: RunFolder, id: string, node: PrivateNode, runs: readonly string[]): void {
  const [job] = node.jobs();
  if (job?.reused === undefined) return;
  for (const run of runs) inheritLostFiles(folder, { run, job: job.reused.job }, { run: id, job: job.id });
}

async function takeNode(host: RunHost, nodeOptions: PrivateNodeOptions, signal?: AbortSignal): Promise<PrivateNode> {
  const { folder, id } = nodeOptions;
  let isWaiting = false;
  let hasSeenVisit = false;
  try {
    for (let waitedMs = 0; ; waitedMs += LOCK_POLL_MS) {
      folder.createRun(id);
      const claim = await claimRun(folder, id, { purpose: 'work', host, signal });
      if (claim.kind === 'remote') throw runningAs(claim.owner);
      const node =
        claim.kind === 'busy'
          ? null
          : await startPrivateNode(host, nodeOptions, claim.ownership).catch(unless('DATA_DIR_BUSY'));
      if (node !== null) return node;
      const holder = folder.holderOf(id);
      if (holder?.isWorking === true) throw runningAs(`process ${holder.pid}`);
      const remote = claim.kind === 'busy' || waitedMs < REMOTE_WAIT_MS ? null : folder.remoteHolderOf(id);
      if (remote !== null) throw runningAs(remote);
      hasSeenVisit ||= holder !== null;
      const who = holder === null ? 'another process' : `process ${holder.pid}`;
      if (waitedMs === VISIT_NOTICE_MS)
        host.notify(`polaris: waiting for ${who}, which has this run open and may be suspended`);
      if (waitedMs >= (hasSeenVisit ? VISIT_WAIT_MS : LOCK_WAIT_MS)) {
        throw new PolarisError('DATA_DIR_BUSY', `${who} does not release ${folder.dirOf(id)}`);
      }
      isWaiting = true;
      folder.write(id, 'wanted.json', thisProcess());
      await sleep(LOCK_POLL_MS);
      signal?.throwIfAborted();
    }
  } finally {
    if (isWaiting) folder.remove(id, 'wanted.json');
  }
}

function runningAs(owner: string): PolarisError {
  return new PolarisError('ALREADY_RUNNING', `the same command is running in this folder, as ${owner}`);
}

/** @throws PolarisError RUN_REMOVED */
function refuseCleanedUp(folder: RunFolder, id: string): void {
  const last = folder.tombstoneOf(id);
  if (last === null) return;
  throw new PolarisError(
    'RUN_REMOVED',
    `this command ${last.state === 'failed' ? 'failed' : `was ${last.state}`} at ${last.finishedAt}, and its result was cleaned up; nothing ran`,
  );
}

/**
 * A named run is never emptied, so it deletes the data of its evicted jobs. An interrupted run stops without that
 * delay.
 */
async function collectGarbage(host: RunHost, node: PrivateNode): Promise<void> {
  const [newest] = node.jobs();
  if (newest?.named?.isNewest !== true || newest.finishedAt === null) return;
  try {
    await node.started.data.copies?.reconciler.collectNow();
  } catch (thrown) {
    warnOfCleanUp(host, thrown);
  }
}

async function tidy(host: RunHost, folder: RunFolder): Promise<void> {
  try {
    const unfinished = await cleanUp(folder, host.now());
    if (unfinished <= UNFINISHED_RUNS_QUIET) return;
    host.notify(
      `polaris: ${RUNS} keeps ${unfinished} unfinished runs; polaris runs lists them, and polaris runs remove frees them`,
    );
  } catch (thrown) {
    warnOfCleanUp(host, thrown);
  }
}
