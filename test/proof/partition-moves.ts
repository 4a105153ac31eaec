/**
 * npx tsx test/proof/partition-moves.ts [RUNS [APPEND_MS]]: the gaps in the output of partitions while workers come and
 * go.
 *
 * Three nodes count a line with a word for each of the 27 partitions at a steady rate. The last partition has 10 MB of
 * keys, and is the first that its owner gives away. Each event is compared with the time just before it.
 *
 * While the fourth worker joins, it has the last core to itself, as it would have a machine of its own: the start of
 * its processes would take CPU time from the others, whether or not a partition moves. The rate falls with their cores,
 * so their load stays.
 */

import { ok } from 'node:assert';
import { execFileSync } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { LocalCluster } from '../../chaos/cluster.ts';
import { SESSION_TTL_MS } from '../../src/base/limits.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { valuesNamed } from '../../src/data/keyed/named-columns.ts';
import { median } from '../bench/benchmark.ts';
import { childPids } from '../bench/cpu-time.ts';
import { ownersOf } from '../cluster/running-totals.ts';
import { wordOf } from '../support/sentences.ts';

const [RUNS = 5, APPEND_MS = 250] = process.argv.slice(2).map(Number);
/** Duration of each measurement, unless its moves take longer. */
const WINDOW_MS = 10_000;
/** One after the other, until V8 has compiled what the nodes run. */
const WARM_UP_ROWS = 1_000;
/** For the merges of their blobs. */
const SETTLE_MS = 10_000;
/** Until the gap has passed that the change of cores causes. */
const PINNING_MS = 1_000;
const WORDS = [...'abcdefghijklmnopqrstuvwxyzé'];
const LARGE = WORDS.length - 1;
/** The number of keys in the large partition. Each has 25 bytes. */
const LARGE_KEYS = 400_000;

const dir = mkdtempSync(join(tmpdir(), 'polaris-moves-'));
const voters = ['n1', 'n2', 'n3'];
const workers = Array.from({ length: RUNS }, (_, at) => `w${at}`);
const nodes = [...voters, ...workers].map(
  (id) => ({ id, role: voters.includes(id) ? 'voter' : 'worker', slots: 1 }) as const,
);
const cluster = await LocalCluster.create({ dir, nodes });
const lastCore = availableParallelism() - 1;

/** By partition: when its last row came, and its longest gap in this window. */
const seenAt = WORDS.map(() => 0);
const gaps = WORDS.map(() => 0);
const arrivals = new EventEmitter();
let appendMs = APPEND_MS;
let isOver = false;

async function follow(client: PolarisClient, id: string): Promise<void> {
  for await (const batch of client.results.loadStream(id, { follow: true })) {
    const now = performance.now();
    for (const partition of valuesNamed(batch, 'word').map((word) => WORDS.indexOf(String(word)))) {
      if (partition < 0) continue;
      gaps[partition] = Math.max(gaps[partition]!, now - seenAt[partition]!);
      seenAt[partition] = now;
      if (partition === 0) arrivals.emit('rows');
    }
  }
}

function appendLine({ streams }: PolarisClient): Promise<unknown> {
  return streams.append('lines', { line: [WORDS.join(' ')] });
}

async function produce(client: PolarisClient): Promise<void> {
  while (!isOver) {
    await appendLine(client);
    await sleep(appendMs - (performance.now() % appendMs) + 2);
  }
  await client.streams.seal('lines');
}

/** For this process, the voters and their hosts. */
function useCoresUpTo(core: number): void {
  appendMs = (APPEND_MS * (lastCore + 1)) / (core + 1);
  const nodePids = voters.map((id) => cluster.pid(id));
  for (const pid of [process.pid, ...nodePids, ...nodePids.flatMap((node) => childPids(node))]) {
    execFileSync('taskset', ['--all-tasks', '--cpu-list', '--pid', `0-${core}`, String(pid)]);
  }
}

/** The longest gaps while something happens that moves so many partitions. */
async function observe(client: PolarisClient, id: string, moves: number, happen: () => unknown, ms = WINDOW_MS) {
  const before = await ownersOf(client, id);
  gaps.fill(0);
  await Promise.all([happen(), sleep(ms)]);
  const hasMoved = await cluster.until(`${moves} moves`, async () => {
    const moved = (await ownersOf(client, id)).map((owner, at) => owner !== before[at]);
    return moved.filter(Boolean).length === moves ? moved : null;
  });
  const found = gaps.map((gap, at) => Math.max(gap, performance.now() - seenAt[at]!));
  ok(hasMoved[LARGE] === moves > 0, 'the large partition is among those that moved');
  return {
    staying: Math.max(...found.filter((_, at) => !hasMoved[at])),
    large: found[LARGE]!,
    all: Math.max(...found),
  };
}

async function measure(client: PolarisClient, id: string): Promise<string> {
  await sleep(SETTLE_MS);
  const runs: Record<'beforeJoin' | 'join' | 'beforeDrain' | 'drain' | 'large' | 'kill', number>[] = [];
  for (const worker of workers) {
    useCoresUpTo(lastCore - 1);
    await sleep(PINNING_MS);
    const beforeJoin = await observe(client, id, 0, () => {});
    const joined = await observe(client, id, 6, () => cluster.start(worker, ['taskset', '-c', String(lastCore)]));
    useCoresUpTo(lastCore);
    await sleep(PINNING_MS);
    const beforeDrain = await observe(client, id, 0, () => {});
    const drained = await observe(client, id, 6, () => client.drainWorker(worker));
    const returned = await observe(client, id, 6, () => client.drainWorker(worker, false));
    const killed = await observe(client, id, 6, () => cluster.signal(worker, 'SIGKILL'), SESSION_TTL_MS);
    runs.push({
      beforeJoin: beforeJoin.all,
      join: joined.staying,
      beforeDrain: beforeDrain.all,
      drain: drained.staying,
      large: Math.max(drained.large, returned.large),
      kill: killed.all,
    });
    process.stdout.write(
      `${JSON.stringify(runs.at(-1), (_, value) => (typeof value === 'number' ? Math.round(value) : value))}\n`,
    );
  }
  const ms = (name: keyof (typeof runs)[number]): number => Math.round(median(runs.map((run) => run[name])));
  const beside = (name: 'join' | 'drain', before: 'beforeJoin' | 'beforeDrain'): string =>
    `${ms(name)} ms in a ${name} and ${ms(before)} ms before it (${(ms(name) / ms(before)).toFixed(2)} ×)`;
  return `Partitions that stay: ${beside('join', 'beforeJoin')}, ${beside('drain', 'beforeDrain')}. The partition of 10 MB that moves: ${ms('large')} ms. After kill -9 of its owner: ${ms('kill')} ms`;
}

try {
  for (const id of voters) cluster.start(id);
  const client = new PolarisClient({ urls: [cluster.url(await cluster.leader())] });
  const line = Array.from({ length: LARGE_KEYS }, (_, at) => `é${wordOf(at).padEnd(22, 'a')}a`);
  await cluster.until('streams', () => client.streams.set('lines').catch(() => null));
  await client.streams.append('lines', { line });
  const { id } = await client.submit({ name: 'running-totals', input: 'lines' });
  await client.wait(id, { row: LARGE_KEYS - 1 });
  const following = follow(client, id);
  for (let row = 0; row < WARM_UP_ROWS; row++) await Promise.all([appendLine(client), once(arrivals, 'rows')]);
  const measured = measure(client, id).finally(() => {
    isOver = true;
  });
  const [text] = await Promise.all([measured, produce(client), following]);
  process.stdout.write(`${text}\n`);
} finally {
  await cluster.stop();
  rmSync(dir, { recursive: true, force: true });
}
