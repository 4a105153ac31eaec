/**
 * A cluster of real processes for one test, with access to its jobs, the command line, the logs of the nodes, and the
 * lines that the job type `append` writes.
 *
 * Tests wait for events. Times are printed and never checked, since machines differ.
 */
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, afterEach, beforeAll, onTestFinished } from 'vitest';
import { type Answer, LocalCluster, type NodeSpec, PROGRAM } from '../../chaos/cluster.ts';
import { must } from '../../src/base/assert.ts';
import type { WorkerJson } from '../../src/protocol/api/cluster.ts';
import type { JobJson, RangesJson, VerifyJson } from '../../src/protocol/api/jobs.ts';
import type { Ended } from '../run/calls.ts';
import { type Line, readLines } from './append-lines.ts';

const JOBS_DIR = fileURLToPath(new URL('./jobs', import.meta.url));
/** The flags for the job types of one test. Each type costs a process at the start of every node. */
export function jobsFor(test: string): readonly string[] {
  return ['--jobs', join(JOBS_DIR, test)];
}
const TTL_FLAG = '--session-ttl-ms';
/**
 * So long that a slow machine costs no worker its session. Half of the longest wait, for a worker that was killed
 * before the leader could prove it.
 */
const TTL_MS = 60_000;
/** The first job starts the job hosts, so the tasks of a later one begin together. */
const SUBMITS_MAX = 5;
/**
 * A job with a rate limit has no task that is split for a free slot or that waits for one. This limit is never reached.
 */
export const UNSPLIT = { pointsPerSecond: 1_000_000 };

/** For tests in which a session has to end by its timeout. */
export function sessionTtl(ttlMs: number): readonly string[] {
  return [TTL_FLAG, String(ttlMs)];
}

export interface Submission {
  readonly id?: string;
  readonly name: string;
  /** Omitted if the Master of the job type plans the range. */
  readonly start?: number;
  readonly end?: number;
  readonly input?: string;
  readonly metadata?: object;
  readonly options?: object;
}

export type Task = RangesJson['tasks'][number];
type RangesTest = (ranges: RangesJson) => boolean;

/** One record of a node's log. */
export interface LogRecord {
  readonly msg: string;
  readonly [field: string]: unknown;
}

export interface CommandResult {
  readonly exit: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Prints a measured time or count. */
export function report(text: string): void {
  process.stdout.write(`    ${text}\n`);
}

export function voters(slots: number, ids: readonly string[] = ['n1', 'n2', 'n3']): NodeSpec[] {
  return ids.map((id) => ({ id, role: 'voter', slots }));
}

export function worker(id: string, slots: number): NodeSpec {
  return { id, role: 'worker', slots };
}

/** Starts the nodes. They are stopped after the test, and their directory is deleted if it has passed. */
export async function startCluster(nodes: readonly NodeSpec[], flags: readonly string[] = []): Promise<ClusterFixture> {
  const fixture = await prepareCluster(nodes, flags);
  fixture.cluster.start();
  await fixture.cluster.leader();
  return fixture;
}

/**
 * Like `startCluster`, but does not start the nodes. `dir` may hold the data of another fixture, whose nodes then get
 * new addresses.
 */
export async function prepareCluster(
  nodes: readonly NodeSpec[],
  flags: readonly string[] = [],
  dir?: string,
): Promise<ClusterFixture> {
  const fixture = await createFixture(nodes, flags, dir);
  onTestFinished(({ task }) => fixture.dispose(task.result?.state === 'fail'));
  return fixture;
}

/** Starts one cluster for all tests of a file, in their order: its start takes longer than most of them. */
export function shareCluster(nodes: readonly NodeSpec[], flags: readonly string[] = []): () => ClusterFixture {
  let shared: ClusterFixture | null = null;
  let hasFailed = false;
  beforeAll(async () => {
    shared = await createFixture(nodes, flags);
    shared.cluster.start();
    await shared.cluster.leader();
  });
  afterEach(({ task }) => {
    hasFailed ||= task.result?.state === 'fail';
  });
  afterAll(() => shared?.dispose(hasFailed));
  return () => must(shared, 'the cluster is started before the first test');
}

async function createFixture(
  nodes: readonly NodeSpec[],
  flags: readonly string[],
  dir = mkdtempSync(join(tmpdir(), 'polaris-cluster-')),
): Promise<ClusterFixture> {
  const ttl = flags.includes(TTL_FLAG) ? [] : sessionTtl(TTL_MS);
  return new ClusterFixture(await LocalCluster.create({ dir, nodes, flags: [...ttl, ...flags] }), dir);
}

export class ClusterFixture {
  readonly cluster: LocalCluster;
  readonly dir: string;

  constructor(cluster: LocalCluster, dir: string) {
    this.cluster = cluster;
    this.dir = dir;
  }

  /** Ends all nodes, and deletes their files unless someone has to look at them. */
  async dispose(hasFailed: boolean): Promise<void> {
    await this.cluster.stop();
    if (hasFailed) report(`logs and files are in ${this.dir}`);
    else rmSync(this.dir, { recursive: true, force: true });
  }

  // ---- jobs -------------------------------------------------------------------------------------------------------

  /** Metadata of an append job that writes to the file `name`. */
  sink(name: string, intervalMs = 0): { readonly sink: string; readonly intervalMs: number } {
    return { sink: `file:${join(this.dir, name)}`, intervalMs };
  }

  lines(name: string): Line[] {
    return readLines(join(this.dir, name));
  }

  /** Submits through any running node, and retries while there is no leader. Throws other errors. */
  async submit(submission: Submission): Promise<JobJson> {
    // Without an id, a request that is repeated after an election could create a second job.
    const answer = await this.ask('POST', '/v1/jobs', { id: randomUUID(), ...submission });
    if (answer.status >= 300) throw new Error(`${answer.status}: ${JSON.stringify(answer.body)}`);
    return answer.body as JobJson;
  }

  async job(id: string): Promise<JobJson> {
    return (await this.ask('GET', `/v1/jobs/${id}`)).body as JobJson;
  }

  async ranges(id: string): Promise<RangesJson> {
    return (await this.ask('GET', `/v1/jobs/${id}/ranges`)).body as RangesJson;
  }

  async verify(id: string): Promise<VerifyJson> {
    return (await this.ask('GET', `/v1/jobs/${id}/verify`)).body as VerifyJson;
  }

  async cancel(id: string): Promise<void> {
    const answer = await this.ask('POST', `/v1/jobs/${id}/cancel`);
    if (answer.status !== 200) throw new Error(`${answer.status}: ${JSON.stringify(answer.body)}`);
  }

  /** The job once it is done, failed or cancelled. */
  async finished(id: string): Promise<JobJson> {
    return this.cluster.until(`job ${id} to finish`, async () => {
      const job = await this.job(id);
      return ['done', 'failed', 'cancelled'].includes(job.state) ? job : null;
    });
  }

  /** Waits until the ranges of a job match. @throws Error if all its points are worked before */
  async untilRanges(id: string, what: string, matches: RangesTest): Promise<RangesJson> {
    const ranges = await this.#matchingOrLast(id, what, matches);
    if (!matches(ranges)) throw new Error(`job ${id} ended without ${what}`);
    return ranges;
  }

  /**
   * Submits a job of `append` and waits until its ranges match. On a busy machine a short state can pass between two
   * polls, or one task can end before another begins. Then the job ends, and is submitted again with an empty file.
   */
  async submitUntil(
    submission: Submission & { readonly metadata: { readonly sink: string } },
    what: string,
    matches: RangesTest,
  ): Promise<{ readonly id: string; readonly ranges: RangesJson }> {
    for (let submits = 0; submits < SUBMITS_MAX; submits++) {
      const { id } = await this.submit(submission);
      const ranges = await this.#matchingOrLast(id, what, matches);
      if (matches(ranges)) return { id, ranges };
      rmSync(submission.metadata.sink.slice('file:'.length));
    }
    throw new Error(`${SUBMITS_MAX} jobs ended without ${what}`);
  }

  #matchingOrLast(id: string, what: string, matches: RangesTest): Promise<RangesJson> {
    return this.cluster.until(what, async () => {
      const ranges = await this.ranges(id);
      const isOver = ranges.done.length > 0 && ranges.pending.length + ranges.tasks.length === 0;
      return isOver || matches(ranges) ? ranges : null;
    });
  }

  /** Waits until these workers have sessions. A slow one would otherwise come too late for the tasks of a test. */
  async joined(...workers: readonly string[]): Promise<void> {
    await this.cluster.until(`sessions of ${workers.join(', ')}`, async () => {
      const { body } = await this.ask('GET', '/v1/workers');
      const found = (body as { readonly workers: readonly WorkerJson[] }).workers.map(({ id }) => id);
      return workers.every((id) => found.includes(id)) || null;
    });
  }

  /**
   * Sends a request to the running nodes in turn until one answers with something other than 503: on a busy machine a
   * cluster may be without a leader at any time.
   */
  async ask(method: string, path: string, body?: unknown, nodes = this.cluster.ids): Promise<Answer> {
    return this.cluster.until(`${method} ${path}`, async () => {
      for (const id of nodes) {
        if (!this.cluster.running(id)) continue;
        const answer = await this.cluster.request(id, method, path, body).catch(() => null);
        if (answer !== null && answer.status !== 503) return answer;
      }
      return null;
    });
  }

  // ---- nodes ------------------------------------------------------------------------------------------------------

  /** Runs `polaris …` against the given nodes. */
  polaris(args: readonly string[], nodes: readonly string[] = this.cluster.ids): Promise<CommandResult> {
    const env = { ...process.env, POLARIS_URL: nodes.map((id) => this.cluster.url(id)).join(','), NO_COLOR: '1' };
    return new Promise((resolve) => {
      execFile(process.execPath, [PROGRAM, ...args], { env }, (error, stdout, stderr) => {
        resolve({ exit: error === null ? 0 : Number(error.code), stdout, stderr });
      });
    });
  }

  /** Like `polaris`, but in the process of the test. That costs far less CPU time, but commands cannot overlap. */
  async polarisInProcess(args: readonly string[], nodes: readonly string[] = this.cluster.ids): Promise<Ended> {
    const { polarisIn } = await import('../run/in-process.ts');
    return polarisIn(process.cwd(), args, { env: { POLARIS_URL: nodes.map((id) => this.cluster.url(id)).join(',') } });
  }

  /** The stderr of a node since its first start. The file appears shortly after that. */
  logText(id: string): string {
    const path = this.cluster.logFile(id);
    return existsSync(path) ? readFileSync(path, 'utf8') : '';
  }

  /** The log records of a node since its first start. */
  log(id: string): LogRecord[] {
    const complete = this.logText(id).split('\n').slice(0, -1);
    return complete.filter((line) => line.startsWith('{')).map((line) => JSON.parse(line) as LogRecord);
  }

  /** Waits for the first log record that matches. */
  async logged(id: string, what: string, matches: (record: LogRecord) => boolean): Promise<LogRecord> {
    return this.cluster.until(`${what} in the log of ${id}`, async () => this.log(id).find(matches) ?? null);
  }

  /** Like `logged`, but searches the logs of all nodes, since the leader may change during the wait. */
  async loggedByAny(what: string, matches: (record: LogRecord) => boolean): Promise<LogRecord> {
    const { cluster } = this;
    return cluster.until(
      `${what} in a log`,
      async () => cluster.ids.flatMap((id) => this.log(id)).find(matches) ?? null,
    );
  }
}

export function epochsOf(tasks: readonly Task[]): number[] {
  return tasks.map((task) => task.epoch);
}

/** Tasks on a node that have acknowledged some of their points, but not all. */
export function inProgress(ranges: RangesJson, node: string): Task[] {
  return ranges.tasks.filter(
    ({ worker: holder, start, cursor, end }) => holder === node && cursor > start && cursor < end,
  );
}
