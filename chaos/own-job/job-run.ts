/**
 * Runs a user's job once on the testbed, with or without strikes, and gathers what happened.
 */
import { randomUUID } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { PolarisError } from '../../src/base/errors.ts';
import type { Range } from '../../src/base/types.ts';
import { MIB } from '../../src/base/units.ts';
import type { PolarisClient } from '../../src/client/polaris-client.ts';
import { comparableRows } from '../../src/client/testing/result-difference.ts';
import { arrayOf } from '../../src/client/whole-reads.ts';
import type { Value } from '../../src/data/arrow/column-values.ts';
import type { JobJson, RangeJson } from '../../src/protocol/api/jobs.ts';
import { IntervalSet } from '../../src/state/model/interval-set.ts';
import type { JobOptions } from '../../src/state/model/job-types.ts';
import { reasonText } from '../../src/state/model/reasons.ts';
import type { JobPoints } from '../../src/state/model/selection.ts';
import { type JournalEntry, readJournals } from '../../src/worker/jobhost/chaos/point-journal.ts';
import type { FaultTarget } from '../fault-target.ts';
import { counted } from '../report.ts';
import { countJournal, type PointCount } from './point-count.ts';
import type { PlannedStrike } from './strike-plan.ts';
import { Striker } from './striker.ts';

const POLL_MS = 100;
/** Two results are compared in memory, where a row takes several times its stored size. */
const RESULT_ROWS_MAX = 1_000_000;
const RESULT_BYTES_MAX = 128 * MIB;

export type OptionChanges = Partial<Pick<JobOptions, 'taskSize' | 'taskTimeoutMs' | 'maxAttempts'>>;

export interface OwnJob {
  /** Submits the job under this id. The changes replace the user's options. */
  submit(client: PolarisClient, id: string, changes: OptionChanges): Promise<unknown>;
  /** Reads the job. If it has paused at its start for lack of the user's data, copies the data and resumes it. */
  show(client: PolarisClient, id: string): Promise<JobJson>;
  readonly points: JobPoints;
  /** Whether its Master collects in order, so that the order of the result counts. */
  readonly isOrdered: boolean;
}

export interface JobRunOptions {
  readonly target: FaultTarget;
  readonly client: PolarisClient;
  /** The directory in which the probes expect a folder for each job. */
  readonly dir: string;
  readonly job: OwnJob;
  readonly strikes: readonly PlannedStrike[];
  readonly changes: OptionChanges;
  /** The job counts as stuck after this time. */
  readonly timeoutMs: number;
  readonly onProgress: (job: JobJson, kills: number) => void;
}

export interface JobRun extends PointCount {
  readonly job: JobJson;
  /** Null if the job is done, else its state with the reason, such as `is paused: …`. */
  readonly unfinished: string | null;
  readonly endedEarly: boolean;
  readonly journal: readonly JournalEntry[];
  readonly rows: readonly Value[];
  readonly landed: readonly PlannedStrike[];
  readonly hasSavedState: boolean;
  readonly kills: number;
  readonly leaderKills: number;
  readonly seconds: number;
}

export async function runJob(options: JobRunOptions): Promise<JobRun> {
  const { target, client, strikes } = options;
  const id = randomUUID();
  const dir = join(options.dir, id);
  mkdirSync(dir);
  const striker = new Striker({ target, client, job: id, dir, strikes });
  const { kills, leaderKills } = target;
  await options.job.submit(client, id, options.changes);
  const startedAt = performance.now();
  let job = await options.job.show(client, id);
  while (isActive(job) && performance.now() - startedAt < options.timeoutMs) {
    options.onProgress(job, target.kills - kills);
    await striker.poll();
    await target.sleep(POLL_MS);
    requireAlive(target);
    job = await options.job.show(client, id);
  }
  const seconds = Math.round((performance.now() - startedAt) / 100) / 10;
  const unfinished = job.state === 'done' ? null : await describeStop(client, job, seconds);
  const endedEarly = job.endedEarly !== undefined;
  const expected = await expectedPoints(client, job, unfinished === null && !endedEarly);
  const journal = readJournals(dir);
  if (job.finishedAt === null) await client.cancel(id);
  return {
    job,
    unfinished,
    endedEarly,
    journal,
    ...countJournal(journal, expected, options.job.points),
    rows: unfinished === null ? await readResult(client, id) : [],
    landed: striker.landed,
    hasSavedState: striker.hasSavedState,
    kills: target.kills - kills,
    leaderKills: target.leaderKills - leaderKills,
    seconds,
  };
}

/** @throws if the test was interrupted, or a node has ended without a strike */
export function requireAlive(target: FaultTarget): void {
  target.over.throwIfAborted();
  const [ended] = target.unexpectedExits();
  if (ended === undefined) return;
  throw new PolarisError('INTERNAL', `node ${ended} has ended without a strike; see ${target.cluster.logFile(ended)}`);
}

function isActive({ state }: JobJson): boolean {
  return state === 'pending' || state === 'running';
}

async function describeStop(client: PolarisClient, job: JobJson, seconds: number): Promise<string> {
  const state = isActive(job)
    ? `is not done after ${seconds} s`
    : `${job.state === 'failed' ? 'has' : 'is'} ${job.state}`;
  const [failed] = (await client.failures(job.id)).failed;
  if (failed !== undefined) return `${state}, with this error at point ${failed.start}: ${failed.error}`;
  return job.reason === null ? state : `${state}: ${reasonText(job.reason)}`;
}

/** Returns the points that job code must have got. A job that has stopped short is held to those that it calls done. */
async function expectedPoints(client: PolarisClient, job: JobJson, isWhole: boolean): Promise<readonly Range[]> {
  const claimed: readonly RangeJson[] = isWhole ? [[job.start, job.end]] : (await client.ranges(job.id)).done;
  const { uncertain, failed } = await client.verify(job.id);
  const excused = IntervalSet.from([...uncertain, ...failed].map(([start, end]) => ({ start, end })));
  return claimed.flatMap(([start, end]) => [...excused.gaps(start, end)]);
}

async function readResult({ results }: PolarisClient, id: string): Promise<Value[]> {
  const { rows, bytes } = await results.info(id);
  if (rows > RESULT_ROWS_MAX || bytes > RESULT_BYTES_MAX) {
    const limit = `${counted(RESULT_ROWS_MAX)} rows and ${RESULT_BYTES_MAX / MIB} MiB`;
    throw new PolarisError('BAD_RANGE', `results can be compared up to ${limit}: test fewer points`);
  }
  return rows === 0 ? [] : comparableRows(await arrayOf(results.loadStream(id, { partial: true })));
}
