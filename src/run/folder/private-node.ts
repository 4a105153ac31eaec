/**
 * The node of one run, in the process of a command: a cluster of one, on a free loopback port that only its owner can
 * use. It accepts no peer there, and campaigns without an election timeout.
 *
 * Only the owner of the run starts it. That process announces the address in `node.json`, and writes `jobs.json`
 * from the final state when it stops.
 *
 * Invariants: a write is acknowledged only if the process still owns the run after it · no task is granted before
 * `startWork` · `jobs.json` exists only while it agrees with the log · of the settings for a cluster, none applies that
 * could lead the node out of its directory or off loopback.
 */

import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';
import { type Logger, openLog } from '../../base/logging/logger.ts';
import { availableCores } from '../../base/system/available-cores.ts';
import { jobJson } from '../../http/jobs/job-json.ts';
import type { EarlierNode } from '../../http/request/context.ts';
import { type NodeProcessConfig, nodeProcessConfig, SESSION_TTL_MS_MAX, type Settings } from '../../node/config.ts';
import type { Node } from '../../node/core/node.ts';
import { type DataDir, openDataDir } from '../../node/data-dir.ts';
import { type NodeSurroundings, type StartedNode, startNode } from '../../node/start-node.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { FOREGROUND_LABEL } from '../../state/model/suspects.ts';
import { shownClipped } from '../../state/model/text.ts';
import type { LostFiles } from '../durability/lost-files.ts';
import type { CutOff } from '../model/backend.ts';
import type { RunHost } from '../model/host.ts';
import { GuardedLog } from './guarded-log.ts';
import { LogFile } from './log-file.ts';
import { followMovedCode } from './moved-code.ts';
import type { Ownership } from './ownership.ts';
import { type Holder, type RunFolder, thisProcess, unusable } from './run-folder.ts';
import { dropWrittenSources, lastLogWriteMs } from './written-sources.ts';

const NODE_ID = 'local';
/** The settings that mean the same for a run as for a node of a cluster. */
const SHARED_KEYS = ['jobs', 'slots', 'stopGraceMs', 'logLevel', 'cacheMb'];
/**
 * Timeout for the node to become leader and its worker to join. That takes about five syncs, so it allows for a very
 * slow disk.
 */
const READY_WAIT_MS = 60_000;
const READY_POLL_MS = 1;

export interface PrivateNodeOptions extends Pick<NodeSurroundings, 'executorOf' | 'importResult'> {
  readonly folder: RunFolder;
  readonly id: string;
  readonly settings: Settings;
  readonly isWorking: boolean;
  readonly expectedType?: string | undefined;
  /** Only a run with `--on` has this. It has the same meaning as in `Env`. */
  readonly expectsWorkers?: (() => boolean) | undefined;
  /** This has the same meaning as in `HttpContext`. */
  readonly earlierNode?: (() => EarlierNode | null) | undefined;
}

export interface PrivateNode extends EarlierNode {
  readonly holder: Holder;
  readonly started: StartedNode;
  /** Returns the jobs, the newest first. */
  jobs(): readonly JobJson[];
  startWork(): void;
  /**
   * Resolves with null if no task of the job was running.
   * @param others resolves when the other workers have drained
   */
  drain(jobId: string, others?: Promise<void>): Promise<CutOff | null>;
  closeKept(): Promise<void>;
  /** Names the rows of a job whose files may be lost. It can still be called after `stop`. */
  lostFiles(job: string, isAccepted: boolean): Promise<LostFiles | null>;
  /** @param last runs while the process still owns the run */
  stop(last?: (jobs: readonly JobJson[]) => void): Promise<void>;
}

/**
 * Resolves when the node leads and its worker has joined, which ends the session of a process that was killed.
 * The ownership is released when the node stops or fails to start.
 *
 * @throws PolarisError DATA_DIR_BUSY if another process has the log; LOG_DAMAGED, FOLDER_UNUSABLE, USAGE
 */
export async function startPrivateNode(
  host: RunHost,
  options: PrivateNodeOptions,
  ownership: Ownership,
): Promise<PrivateNode> {
  try {
    return await startOwned(host, options, ownership);
  } catch (thrown) {
    const isHeld = ownership.isHeld;
    ownership.release();
    if (!isHeld) throw new PolarisError('DATA_DIR_BUSY', 'another process has taken the run over', { cause: thrown });
    throw hasCode(thrown, 'DISK_FAILED') ? unusable(options.folder.runsDir, thrown) : thrown;
  }
}

async function startOwned(host: RunHost, options: PrivateNodeOptions, ownership: Ownership): Promise<PrivateNode> {
  const { folder, id, isWorking, expectedType, earlierNode, expectsWorkers, executorOf, importResult } = options;
  const config = configOf(options, await ownership.prepareData());
  const file = new LogFile(join(folder.dirOf(id), 'node.log'));
  const { log } = openLog({ level: config.logLevel, node: NODE_ID }, file);
  const checkOwnership = () => ownership.isHeld || host.fatal(takenOver(folder.dirOf(id)), log);
  const lastWriteMs = lastLogWriteMs(folder, id);
  // Ballast would take megabytes for each of many runs.
  const dir = await openDataDir(config.dataDir, log, null, { hasBallast: false });
  let isGranting = false;
  const guarded = new GuardedLog(dir.store, folder, id, log);
  const secret = randomBytes(16).toString('base64url');
  const owner = { secret, mayGrant: () => isGranting, expectsWorkers, beforeReports: () => guarded.expectReports() };
  // Check ownership first: files that disappear after a takeover must not be reported as a disk failure.
  const fatal = (error: Error) => checkOwnership() && host.fatal(error, log);
  let started: StartedNode | null = null;
  try {
    checkOwnership();
    ownership.onLost = checkOwnership;
    dropOutdatedRecords(options, lastWriteMs);
    followMovedCode(config.dataDir);
    started = await startNode(config, withOwnershipCheck(dir, guarded, checkOwnership), {
      log,
      fatal,
      firstTokenHash: null,
      owner,
      ...{ expectedType, earlierNode, executorOf, importResult },
      localCwd: process.cwd(),
      writtenDir: folder.writtenDir,
    });
    await hasJoined(started.node);
    // The rows of a loop run in its script, and its journal commits them.
    if (isWorking && executorOf === undefined) guarded.start(started.node);
    const { node, data, address, closeKept, stop } = started;
    const holder = announce(options, address, secret, log);
    return {
      ...{ holder, started, api: node.api, data, closeKept },
      jobs: () => jobsOf(node),
      lostFiles: (job, isAccepted) => guarded.lostFiles(job, isAccepted),
      startWork() {
        isGranting = true;
        node.wake();
      },
      drain(jobId, others) {
        // The ranges that one worker returns must not begin on another.
        isGranting = false;
        return drain({ node, data, closeKept }, jobId, others);
      },
      async stop(last) {
        try {
          await guarded.stop(stop);
          checkOwnership();
          ownership.onLost = () => {};
          const jobs = jobsOf(node);
          storeJobs(options, jobs, log);
          last?.(jobs);
        } finally {
          file.close();
          await dir.store.close();
          ownership.release();
        }
      },
    };
  } catch (thrown) {
    await guarded.stop(async () => started?.stop() ?? dir.disk.stop());
    file.close();
    await dir.store.close();
    throw thrown;
  }
}

function dropOutdatedRecords({ folder, id }: PrivateNodeOptions, lastWriteMs: number): void {
  const wasKilled = folder.read(id, 'node.json') !== null;
  if (wasKilled) dropWrittenSources(folder, id, lastWriteMs);
  folder.remove(id, 'jobs.json');
}

function announce({ folder, id, isWorking }: PrivateNodeOptions, address: string, token: string, log: Logger): Holder {
  const holder = { ...thisProcess(), url: `http://${address}`, token, isWorking };
  folder.write(id, 'node.json', holder);
  log.info({ address, pid: holder.pid, isWorking }, 'listening');
  return holder;
}

async function drain(
  { node, data, closeKept }: Pick<StartedNode, 'node' | 'data' | 'closeKept'>,
  jobId: string,
  others?: Promise<void>,
): Promise<CutOff | null> {
  const jobNow = () => node.replica?.table.job(jobId);
  const tasks = [...(jobNow()?.tasks ?? [])];
  await new Promise((done) => node.drain(done));
  await Promise.all([closeKept(), others]);
  const job = jobNow();
  if (job === undefined || tasks.length === 0) return null;
  return (await import('./cut-off-rows.ts')).cutOffRows({ api: node.api, data }, job, tasks);
}

function takenOver(runDir: string): PolarisError {
  return new PolarisError('ALREADY_RUNNING', `another process has taken over or removed ${runDir}, so this one stops`);
}

function withOwnershipCheck(dir: DataDir, guarded: GuardedLog, checkOwnership: () => void): DataDir {
  const { store } = dir;
  const write: typeof store.write = (batch, done) =>
    guarded.write(batch, (error) => {
      checkOwnership();
      done(error);
    });
  return { ...dir, store: { write, compact: () => store.compact(), close: () => store.close() } };
}

function configOf({ settings }: PrivateNodeOptions, dataDir: string): NodeProcessConfig {
  const shared = Object.fromEntries(Object.entries(settings).filter(([key]) => SHARED_KEYS.includes(key)));
  if (shared['slots'] === 0) delete shared['slots'];
  const labels = [...(settings.labels ?? []), FOREGROUND_LABEL];
  // The worker ends only with its leader, so a stopped or suspended process may keep its points for long.
  const own = { id: NODE_ID, listen: '127.0.0.1:0', dataDir, sessionTtlMs: SESSION_TTL_MS_MAX };
  return nodeProcessConfig({ logLevel: 'warn', ...shared, ...own, labels }, { cores: availableCores() });
}

/**
 * Waits until the worker has job types, which proves that a keep-alive of this process has arrived.
 * @throws PolarisError TIMED_OUT
 */
async function hasJoined({ api }: Node): Promise<void> {
  for (let waitedMs = 0; api.workers()?.some(({ types }) => types !== null) !== true; waitedMs += READY_POLL_MS) {
    if (waitedMs >= READY_WAIT_MS) throw new PolarisError('TIMED_OUT', 'the node of this run did not start');
    await sleep(READY_POLL_MS);
  }
}

function jobsOf({ replica }: Node): readonly JobJson[] {
  const { table } = must(replica, 'a node that has led has a state');
  return Array.from(table.newestJobs(null, {}), (job) => {
    const reason = job.reason === null ? null : shownClipped(job.reason);
    return jobJson(job, { speed: null, reason, undelivered: null, lag: null });
  });
}

/** Without the file, as on a full disk, the next command opens the node instead. */
function storeJobs({ folder, id, isWorking }: PrivateNodeOptions, jobs: readonly JobJson[], log: Logger): void {
  try {
    if (isWorking) dropWrittenSources(folder, id, Number.POSITIVE_INFINITY);
    folder.remove(id, 'node.json');
    folder.write(id, 'jobs.json', { jobs });
  } catch (thrown) {
    log.warn({ error: String(thrown) }, 'jobs-not-stored');
  }
}
