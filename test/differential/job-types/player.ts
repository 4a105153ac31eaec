/**
 * Runs generated job types on three real nodes, each once without a crash and once with its crash.
 *
 * The jobs share one cluster and one kill of its leader. Jobs that need no such kill end first. The others then run up
 * to the event of their crash, and wait there. Of the voters, only the first leader has slots, so that a job needs few
 * job hosts. It has few of them, since a node with many slots lowers the priority of job code. A worker joins if more
 * tasks wait.
 */

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type Table, tableFromIPC } from 'apache-arrow';
import { LocalCluster } from '../../../chaos/cluster.ts';
import { PolarisClient } from '../../../src/client/polaris-client.ts';
import { isJoinWarning } from '../../../src/jobtype/join-warning.ts';
import type { JobJson } from '../../../src/protocol/api/jobs.ts';
import type { Doubt } from '../../../src/state/model/doubts.ts';
import type { Reexecuted } from '../../../src/state/model/views.ts';
import { programOf } from '../../proof/release.ts';
import { planOf } from './client-code.ts';
import { INPUT, INPUT_COLUMNS, INPUT_ROWS, PRICE_COLUMNS, PRICE_ROWS, PRICES } from './datasets.ts';
import { decode, encode } from './formats.ts';
import { type Entry, Journal } from './journal.ts';
import { NONE_DROPPED } from './plain-loop.ts';
import { type Crash, PLANNED_ERROR, type Row, type Spec } from './spec.ts';

export interface Run {
  readonly spec: Spec;
  readonly crash: Crash | null;
}

export interface Observation extends Run {
  readonly state: JobJson['state'];
  /** The reason of the job, and the errors of its points. */
  readonly errors: readonly string[];
  readonly warnings: readonly string[];
  readonly isCovered: boolean;
  /** The ranges that may have run again, according to the proof. */
  readonly repeated: readonly Pick<Reexecuted, 'start' | 'end' | 'times'>[];
  /** A busy machine may cause an election even without a crash. The next leader collects some outputs again. */
  readonly hadElection: boolean;
  /** The rows of the result, or the error of the request for them. */
  readonly result: readonly Row[] | string;
  /** The number of points that did not run, according to the proof of a job that ended early. */
  readonly notRun?: number | undefined;
  /** The field `dropped` of the job, and that of its proof. */
  readonly dropped: readonly unknown[];
  /** The doubts of the job, and those of its proof. */
  readonly doubts: readonly (readonly Doubt[])[];
  readonly journal: readonly Entry[];
}

interface Job extends Run {
  readonly submitted: JobJson;
  readonly termAtSubmit: number;
  readonly journal: Journal;
}

const CLIENT_CODE = fileURLToPath(new URL('./client-code.ts', import.meta.url));
const MASTER_CODE = fileURLToPath(new URL('./master-code.ts', import.meta.url));
const FIRST_LEADER = 'n1';
const VOTERS = [FIRST_LEADER, 'n2', 'n3'];
const WORKER = 'w1';
/** The jobs that run at once, and the slots of the first leader. Jobs also wait, so three keep two cores busy. */
const LANES = 3;
/** So long that a busy machine costs the worker no session, which would repeat points. */
const SESSION_TTL_MS = 60_000;
/** Long enough for an election on a busy machine. */
const REQUEST_MS = 60_000;

/** `tree` is a built checkout. `dir` gets the job types, the journals, and the data and logs of the nodes. */
export async function play(specs: readonly Spec[], tree: string, dir: string): Promise<Observation[]> {
  for (const spec of specs) install(spec, join(dir, 'jobs'));
  const runs = specs.flatMap((spec) => [null, spec.crash].map((crash) => ({ spec, crash })));
  const withKill = runs.filter(({ crash }) => crash?.victim === 'leader');
  const withoutKill = runs.filter((run) => !withKill.includes(run));
  const extraSlots = withKill.reduce((sum, { spec }) => sum + spec.options.maxConcurrency, 0) - LANES;
  const cluster = await LocalCluster.create({
    dir,
    program: programOf(tree),
    nodes: [
      ...VOTERS.map((id) => ({ id, role: 'voter' as const, slots: id === FIRST_LEADER ? LANES : 0 })),
      { id: WORKER, role: 'worker', slots: extraSlots },
    ],
    flags: ['--jobs', join(dir, 'jobs'), '--session-ttl-ms', String(SESSION_TTL_MS)],
  });
  try {
    const player = new Player(cluster, dir);
    await player.startCluster();
    const observations = await inLanes(withoutKill, async (run) => player.observe(await player.startJob(run)));
    if (extraSlots > 0) cluster.start(WORKER);
    const waiting = await inLanes(withKill, (run) => player.startJob(run));
    if (waiting.length > 0) await player.killLeader(waiting);
    return [...observations, ...(await inLanes(waiting, (job) => player.observe(job)))];
  } finally {
    await cluster.stop();
  }
}

function nameOf({ seed }: Spec): string {
  return `seed-${seed}`;
}

function install(spec: Spec, jobsDir: string): void {
  const lines = [
    // Each thread would spend a fifth of its CPU time on loading the SDK, which only windows need.
    spec.master?.reduction.kind === 'windows' ? "import * as sdk from 'polarisd';" : 'const sdk = {};',
    `import { createClient } from ${JSON.stringify(CLIENT_CODE)};`,
    `import { createMaster } from ${JSON.stringify(MASTER_CODE)};`,
    `const spec = ${JSON.stringify(spec)};`,
    'export const Client = createClient(spec);',
  ];
  if (spec.master !== null) lines.push('export const Master = createMaster(spec, spec.master, sdk);');
  mkdirSync(join(jobsDir, nameOf(spec)), { recursive: true });
  writeFileSync(join(jobsDir, nameOf(spec), 'index.ts'), lines.join('\n'));
}

async function inLanes<T, R>(items: readonly T[], map: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  const left = items.entries();
  const lane = async (): Promise<void> => {
    for (const [at, item] of left) results[at] = await map(item);
  };
  await Promise.all(Array.from({ length: LANES }, lane));
  return results;
}

class Player {
  readonly #cluster: LocalCluster;
  readonly #client: PolarisClient;
  readonly #dir: string;

  constructor(cluster: LocalCluster, dir: string) {
    this.#cluster = cluster;
    this.#client = new PolarisClient({ urls: VOTERS.map((id) => cluster.url(id)), timeoutMs: REQUEST_MS });
    this.#dir = dir;
  }

  async startCluster(): Promise<void> {
    for (const id of VOTERS) this.#cluster.start(id);
    await this.#cluster.until(
      'the worker',
      async () => (await this.#cluster.status(FIRST_LEADER))?.workers?.[0] ?? null,
    );
    await this.#cluster.until(`${FIRST_LEADER} to lead`, async () => {
      if ((await this.#cluster.leader()) === FIRST_LEADER) return true;
      // A transfer fails if it takes longer than an election timeout.
      await this.#client.transfer(FIRST_LEADER).catch(() => {});
      return null;
    });
    await this.#client.store(INPUT, encode(INPUT_ROWS, INPUT_COLUMNS, 'typed table') as Table);
    await this.#client.store(PRICES, encode(PRICE_ROWS, PRICE_COLUMNS, 'typed table') as Table);
  }

  /** Submits a job, and waits for the event of its crash. */
  async startJob({ spec, crash }: Run): Promise<Job> {
    const journal = new Journal(join(this.#dir, `${nameOf(spec)}${crash === null ? '' : '-crash'}.jsonl`));
    const termAtSubmit = await this.#term();
    const submitted = await this.#client.submit({
      name: nameOf(spec),
      ...(spec.master?.hasPlan ? {} : planOf(spec)),
      metadata: { journal: journal.path, crash: crash && { ...crash } },
      options: { ...spec.options, backoffMs: 10 },
    });
    const job = { spec, crash, submitted, termAtSubmit, journal };
    if (crash === null) return job;
    await this.#waitFor(job, async () => journal.has('crash due') || (await this.#errors(job)).length > 0);
    // A job with errors may never reach the event, so its Client must stop waiting for the crash.
    if (!journal.has('crash due')) journal.append({ kind: 'crashed' });
    return job;
  }

  async killLeader(waiting: readonly Job[]): Promise<void> {
    const leader = await this.#cluster.leader();
    await this.#cluster.signal(leader, 'SIGKILL');
    for (const { journal } of waiting) journal.append({ kind: 'crashed' });
    await this.#cluster.leader();
    this.#cluster.start(leader);
  }

  async observe(job: Job): Promise<Observation> {
    const { spec, crash, submitted, journal } = job;
    await this.#waitFor(job, async () => false);
    const shown = await this.#client.show(submitted.id);
    const proof = await this.#client.verify(submitted.id);
    // The cancel fails if the job has ended meanwhile.
    if (shown.state === 'running') await this.#client.cancel(submitted.id).catch(() => {});
    return {
      spec,
      crash,
      state: shown.state,
      errors: [...(shown.reason === null ? [] : [shown.reason]), ...(await this.#errors(job))],
      warnings: [...(submitted.warnings ?? []), ...(await this.#joinWarnings(shown))],
      isCovered: proof.covered,
      repeated: proof.reexecuted,
      notRun: proof.endedEarly?.notRun,
      result: shown.state === 'done' ? await this.#result(job).catch(String) : [],
      dropped: [shown, proof].map((json) => ('dropped' in json ? json.dropped : NONE_DROPPED)),
      doubts: [shown, proof].map(({ doubts = [] }) => doubts),
      journal: journal.read(),
      hadElection: (await this.#term()) !== job.termAtSubmit,
    };
  }

  #term(): Promise<number> {
    const cluster = this.#cluster;
    return cluster.until('the term', async () => (await cluster.status(await cluster.leader()))?.term ?? null);
  }

  /** Waits until the condition holds, or the job has stopped. A done job must also have called `onComplete`. */
  async #waitFor({ spec, submitted, journal }: Job, condition: () => Promise<boolean>): Promise<void> {
    await this.#cluster.until(`the job of ${journal.path}`, async () => {
      if (await condition()) return true;
      const { state, progress } = await this.#client.show(submitted.id);
      // One failed point of a right Client is a mismatch, and the retries of the others would take minutes.
      if (progress.failed > 0) return true;
      const isCompleting = state === 'done' && spec.master?.hasOnComplete && !journal.has('completed');
      return state === 'pending' || state === 'running' || isCompleting ? null : true;
    });
  }

  /** Returns the errors of the job's points, except the retries that its specification has planned. */
  async #joinWarnings({ id, tables }: JobJson): Promise<string[]> {
    const texts: string[] = [];
    if (tables !== undefined) for await (const { text } of this.#client.logs(id)) texts.push(text);
    return texts.filter(isJoinWarning).map((text) => text.replace('warning: ', ''));
  }

  async #errors({ spec, submitted }: Job): Promise<string[]> {
    const { failed, retrying = [] } = await this.#client.failures(submitted.id);
    const isPlanned = ({ error }: { error: string }) =>
      error.includes(PLANNED_ERROR) || (spec.client.each !== undefined && error.startsWith('timed out'));
    return [...new Set([...failed, ...retrying.filter((one) => !isPlanned(one))].map(({ error }) => error))];
  }

  async #result({ submitted }: Job): Promise<Row[]> {
    const response = await this.#cluster.until('a leader that answers', async () => {
      const url = `${this.#cluster.url(await this.#cluster.leader())}/v1/jobs/${submitted.id}/result`;
      const answer = await fetch(url, { headers: { accept: 'application/vnd.apache.arrow.stream' } });
      return answer.status === 503 ? null : answer;
    });
    if (!response.ok) throw new Error(await response.text());
    return decode(tableFromIPC(new Uint8Array(await response.arrayBuffer())).batches);
  }
}
