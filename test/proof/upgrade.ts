/**
 * Does a cluster of an earlier release keep working while its voters are upgraded one by one?
 *
 *   tsx test/proof/upgrade.ts [COMMIT…]
 *
 * Each release is built from the git history in a temporary folder, with its own dependencies. A job whose Master
 * collects runs throughout, over a stream if the release has streams. One node of the role `worker` is never upgraded.
 */

import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Answer, LocalCluster } from '../../chaos/cluster.ts';
import { PROTOCOL } from '../../src/base/protocol.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import type { JobJson } from '../../src/protocol/api/jobs.ts';
import type { Problem } from '../../src/protocol/api/problem.ts';
import { installRelease, programOf, startRelease } from './release.ts';

const RELEASES = [
  { commit: 'c1b8854', hasStreams: false },
  { commit: 'bbac676e', hasStreams: true },
];
const VOTERS = ['n1', 'n2', 'n3'];
const OLD_WORKER = 'w1';
const TIMEOUT_MS = 240_000;
const LINES = Array.from({ length: 100_000 }, (_, at) => `all a${at % 97} b${at % 1_009}`);
/** So slow that the job outlasts the upgrade. */
const POINTS_PER_SECOND = 50;
/** Rows that a stream gets in each phase. */
const APPENDED_ROWS = 5_000;

const KEYED = { name: 'running-totals', input: 'few' };
const PIPELINE = { name: 'trades', start: 0, end: 10, metadata: { seed: 42 } };
const WITH_CHECKPOINTS = { ...PIPELINE, options: { checkpoints: 2 } };

function wordcount(input: string) {
  return { name: 'wordcount', input, metadata: { dataset: input, column: 'line' } };
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

interface Scene {
  readonly cluster: LocalCluster;
  readonly oldProgram: string;
  readonly hasStreams: boolean;
  /** Job types of the old worker. */
  readonly jobsDir: string;
}

class Upgrade {
  readonly #scene: Scene;
  readonly #cluster: LocalCluster;
  readonly #client: PolarisClient;
  readonly #upgraded = new Set<string>();
  #job = '';
  #appended = 0;
  #refused = 0;
  #failed = 0;

  constructor(scene: Scene) {
    this.#scene = scene;
    this.#cluster = scene.cluster;
    this.#client = new PolarisClient({ urls: VOTERS.map((id) => scene.cluster.url(id)), timeoutMs: TIMEOUT_MS });
  }

  async run(): Promise<string> {
    await this.#begin();
    await this.#workUnder('n3');
    for (const id of ['n1', 'n2']) {
      await this.#upgrade(id);
      for (const leader of [id, 'n3']) {
        await this.#workUnder(leader);
        for (const asked of VOTERS) await this.#checkRefusals(asked, leader);
      }
    }
    await this.#upgrade('n3');
    await this.#until('the new version', async () => (await this.#client.cluster()).protocol === PROTOCOL);
    await this.#workUnder('n3');
    await this.#checkResult();
    await this.#checkNewJobs();
    return `the word counts were exact, and all ${this.#refused + this.#failed} premature requests for new features ended with an error`;
  }

  async #begin(): Promise<void> {
    for (const id of this.#cluster.ids) this.#startOld(id);
    await this.#cluster.leader();
    await this.#until('all workers', async () => (await this.#client.workers()).length === this.#cluster.ids.length);
    await this.#client.store('few', { line: ['a rose is a rose'] });
    if (this.#scene.hasStreams) await this.#append(APPENDED_ROWS);
    else await this.#client.store('book', { line: LINES });
    const options = { pointsPerSecond: POINTS_PER_SECOND };
    this.#job = (await this.#client.submit({ ...wordcount('book'), options })).id;
  }

  #startOld(id: string): void {
    startRelease(this.#cluster, id, this.#scene.oldProgram);
  }

  async #upgrade(id: string): Promise<void> {
    await this.#cluster.signal(id, 'SIGTERM');
    this.#cluster.start(id);
    this.#upgraded.add(id);
    await this.#untilOffersKeyed(id);
  }

  async #append(rows: number): Promise<void> {
    if (!this.#scene.hasStreams) return;
    await this.#client.streams.append('book', { line: LINES.slice(this.#appended, this.#appended + rows) });
    this.#appended += rows;
  }

  /** The job makes progress for some seconds while this node leads. */
  async #workUnder(leader: string): Promise<void> {
    await this.#until(`${leader} to lead`, async () => {
      const present = await this.#cluster.leader();
      if (present !== leader) await this.#cluster.request(present, 'POST', '/v1/cluster/transfer', { to: leader });
      return present === leader;
    });
    await this.#append(APPENDED_ROWS);
    const wanted = (await this.#client.show(this.#job)).progress.done + 4 * POINTS_PER_SECOND;
    await this.#until('progress', async () => (await this.#client.show(this.#job)).progress.done >= wanted);
    const { state, progress } = await this.#client.show(this.#job);
    assert.equal(state, 'running');
    assert.equal(await this.#cluster.leader(), leader, 'an election has disturbed the run');
    say(`${this.#upgraded.size} upgraded, ${this.#named(leader)} leads: ${progress.done} rows done`);
  }

  async #checkRefusals(asked: string, leader: string): Promise<void> {
    const submit = (job: object) => this.#cluster.request(asked, 'POST', '/v1/jobs', job);
    const isNew = this.#upgraded.has(asked);
    const tooEarly = /^NOT_UNDERSTOOD: .*upgrade/;
    const expectRefusal = (what: string, { body }: Answer, expected: RegExp): void => {
      const { code, detail } = body as Problem;
      assert.match(`${code}: ${detail}`, expected);
      say(`  ${what} at ${this.#named(asked)}: ${code}: ${detail.slice(0, 80)}`);
      this.#refused++;
    };
    if (!this.#scene.hasStreams) {
      const answer = await this.#cluster.request(asked, 'PATCH', '/v1/streams/early', {});
      expectRefusal('stream', answer, isNew ? tooEarly : /^NOT_FOUND/);
    }
    expectRefusal('checkpoints', await submit(WITH_CHECKPOINTS), isNew ? tooEarly : /no option "checkpoints"/);
    const answer = await submit(KEYED);
    if (isNew || this.#upgraded.has(leader)) expectRefusal(KEYED.name, answer, tooEarly);
    else await this.#checkStopped((answer.body as JobJson).id);
  }

  /** No upgraded node saw the submit, so the job has no partitions. It must not end as done. */
  async #checkStopped(id: string): Promise<void> {
    await this.#until(
      'the job to stop',
      async () => !['pending', 'running'].includes((await this.#client.show(id)).state),
    );
    const { state, progress } = await this.#client.show(id);
    const error = (await this.#client.ranges(id)).failed[0]?.error ?? '';
    say(`  ${KEYED.name} at an old node: ${state}: ${error}`);
    assert.deepEqual([state, progress.done], ['failed', 0]);
    assert.match(error, /the job has no partitions/);
    this.#failed++;
  }

  async #checkResult(): Promise<void> {
    await this.#append(LINES.length);
    if (this.#scene.hasStreams) await this.#client.streams.seal('book');
    await this.#client.set(this.#job, { pointsPerSecond: null });
    await this.#expectDone(this.#job);
    const expected = new Map<string, number>();
    for (const word of LINES.flatMap((line) => line.split(' '))) expected.set(word, (expected.get(word) ?? 0) + 1);
    const rows = (await this.#client.results.load(this.#job)).toArray();
    assert.deepEqual(rows.map(({ word, count }) => [word, Number(count)]).sort(), [...expected].sort());
  }

  /** They wait while only the old worker takes tasks, although it offers their types, and end on the upgraded nodes. */
  async #checkNewJobs(): Promise<void> {
    const client = this.#client;
    await this.#cluster.signal(OLD_WORKER, 'SIGTERM');
    const folder = join(this.#scene.jobsDir, KEYED.name);
    mkdirSync(folder);
    writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
    writeFileSync(join(folder, 'index.js'), 'export class Old { work() { throw new Error("on the old worker"); } }');
    this.#startOld(OLD_WORKER);
    await this.#untilOffersKeyed(OLD_WORKER);
    for (const id of VOTERS) await client.drainWorker(id);
    await client.streams.append('later', { line: LINES.slice(0, 1_000) });
    await client.streams.seal('later');
    const overStream = this.#scene.hasStreams ? [] : [wordcount('later')];
    const jobs: string[] = [];
    for (const job of [KEYED, { ...KEYED, input: 'later' }, WITH_CHECKPOINTS, ...overStream]) {
      jobs.push((await client.submit(job)).id);
    }
    await this.#expectDone((await client.submit(PIPELINE)).id);
    for (const id of jobs) assert.equal((await client.show(id)).state, 'pending');
    for (const id of VOTERS) await client.drainWorker(id, false);
    // A partition on the old worker would never finish.
    for (const id of jobs) await this.#expectDone(id);
    say(`${jobs.length} new jobs waited beside the old worker, and are done`);
  }

  async #expectDone(id: string): Promise<void> {
    const { state, name, reason } = await this.#client.wait(id, { timeoutMs: TIMEOUT_MS });
    assert.equal(state, 'done', `${name} is ${state}: ${reason}`);
  }

  #untilOffersKeyed(worker: string): Promise<void> {
    return this.#until(`${worker} to join`, async () => {
      return (await this.#client.workers()).some(({ id, jobTypes }) => id === worker && jobTypes.includes(KEYED.name));
    });
  }

  async #until(what: string, isReached: () => Promise<boolean>): Promise<void> {
    await this.#cluster.until(what, async () => (await isReached()) || null);
  }

  #named(id: string): string {
    return `${this.#upgraded.has(id) ? 'new' : 'old'} ${id}`;
  }
}

async function upgradeFrom({ commit, hasStreams }: (typeof RELEASES)[number]): Promise<string> {
  const dir = mkdtempSync(join(tmpdir(), 'polaris-release-'));
  say(`${commit} in ${dir}, which stays after a failure`);
  const oldProgram = programOf(installRelease(commit));
  const jobsDir = join(dir, 'jobs');
  mkdirSync(jobsDir);
  const cluster = await LocalCluster.create({
    dir,
    nodes: [
      ...VOTERS.map((id) => ({ id, role: 'voter' as const, slots: 1 })),
      { id: OLD_WORKER, role: 'worker', slots: 1, flags: ['--jobs', jobsDir] },
    ],
  });
  const result = await new Upgrade({ cluster, oldProgram, hasStreams, jobsDir }).run().finally(() => cluster.stop());
  rmSync(dir, { recursive: true, force: true, maxRetries: 3 });
  return `from ${commit}: ${result}`;
}

const named = process.argv.slice(2);
const chosen = RELEASES.filter(({ commit }) => named.length === 0 || named.includes(commit));
assert.ok(chosen.length > 0, `the releases are ${RELEASES.map(({ commit }) => commit).join(', ')}`);
const results: string[] = [];
for (const release of chosen) results.push(await upgradeFrom(release));
say(results.join('; '));
