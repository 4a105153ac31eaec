/**
 * How long is the longest turn of the event loop with as many open jobs as a cluster allows?
 *
 *   tsx test/proof/stalls.ts [JOBS]
 *
 * Of three nodes, one is down while the jobs are submitted, and the others take snapshots and compare hashes. Then it
 * gets a snapshot, another one starts from its own, and the leader is killed. Turns are measured in CPU time
 * (turn-meter.mjs).
 */
import { readFileSync } from 'node:fs';
import type { LocalCluster } from '../../chaos/cluster.ts';
import { must } from '../../src/base/assert.ts';
import { OPEN_JOBS_MAX } from '../../src/base/limits.ts';
import { type CappedNodes, say, withCappedNodes } from './capped-nodes.ts';

const TURN_MS_MAX = 100;
const HEAP_MIB = 768;
const RESIDENT_MIB_MAX = 1_280;
const JOBS_PER_CALL = 100;
const METER = new URL('turn-meter.mjs', import.meta.url).href;
const JOB = { name: 'exec', start: 0, end: 1_000, metadata: { command: ['echo', '{start}', 'x'.repeat(100)] } };

const jobCount = Number(process.argv[2] ?? OPEN_JOBS_MAX);

/** Reads the logs of all nodes, phase after phase. */
class Logs {
  readonly #cluster: LocalCluster;
  readonly #offsets = new Map<string, number>();

  constructor(cluster: LocalCluster) {
    this.#cluster = cluster;
  }

  /** What the node has logged since the last call. */
  take(id: string): string {
    const bytes = readFileSync(this.#cluster.logFile(id));
    const offset = this.#offsets.get(id) ?? 0;
    this.#offsets.set(id, bytes.length);
    return bytes.toString('utf8', offset);
  }
}

/** When the node logged this event; 0 if it has not. */
function timeOf(log: string, event: string): number {
  const [, time] = new RegExp(`"time":"([^"]+)".*"msg":"${event}"`).exec(log) ?? [];
  return time === undefined ? 0 : Date.parse(time);
}

/**
 * Before it listens, a node counts only while it loads its snapshot: the other turns load the program, whatever the
 * jobs.
 */
function longestTurnMs(log: string): number {
  const [loading, loaded] = [timeOf(log, 'snapshot-loading'), timeOf(log, 'snapshot-loaded')];
  const listening = timeOf(log, 'listening');
  const turns = [...log.matchAll(/"turnMs":(\d+),"beganAt":(\d+)/g)].map(
    ([, ms, at]) => [Number(ms), Number(at)] as const,
  );
  const counted = turns.filter(([ms, at]) => at >= listening || (at >= loading && at + ms < loaded));
  return counted.reduce((longest, [ms]) => Math.max(longest, ms), 0);
}

async function caughtUp(cluster: LocalCluster, id: string): Promise<void> {
  const wanted = must(await cluster.status(await cluster.leader()), 'the leader answers').commitIndex;
  await cluster.until(
    `${id} to catch up`,
    async () => ((await cluster.status(id))?.appliedIndex ?? 0) >= wanted || null,
  );
}

async function measure({ cluster, client, start, peakMib }: CappedNodes): Promise<boolean> {
  const logs = new Logs(cluster);
  const results: string[] = [];
  let [longestMs, residentMib] = [0, 0];
  const phase = async (name: string, run: () => Promise<void>, expected = ''): Promise<void> => {
    await run();
    const texts = cluster.ids.map((id) => logs.take(id));
    if (!texts.some((text) => text.includes(expected))) throw new Error(`${name}: no node has logged ${expected}`);
    if (texts.some((text) => text.includes('state-differs'))) throw new Error(`${name}: the states differ`);
    const turnsMs = texts.map(longestTurnMs);
    say(`${name}: longest turns ${turnsMs.join(', ')} ms; at most ${peakMib()} MiB resident`);
    results.push(`${name} ${Math.max(...turnsMs)} ms`);
    longestMs = Math.max(longestMs, ...turnsMs);
    residentMib = Math.max(residentMib, peakMib());
  };
  const follower = async (but = ''): Promise<string> => {
    const leader = await cluster.leader();
    return must(
      cluster.ids.find((id) => id !== leader && id !== but),
      'one of three follows',
    );
  };
  // The first submit of a type compiles the schema of its metadata.
  await client.submit(JOB);
  for (const id of cluster.ids) logs.take(id);
  const late = await follower();
  await cluster.signal(late, 'SIGKILL');
  await phase('submits, snapshots and hashes', async () => {
    for (let left = jobCount - 1; left > 0; left -= JOBS_PER_CALL) {
      const batch = await client.submitBatch(Array.from({ length: Math.min(left, JOBS_PER_CALL) }, () => JOB));
      for (const { error } of batch) if (error !== null) throw error;
    }
  });
  const catchUp = async (id: string): Promise<void> => {
    if (cluster.running(id)) await cluster.signal(id, 'SIGKILL');
    start(id);
    await caughtUp(cluster, id);
  };
  await phase('sending and installing a snapshot', () => catchUp(late), 'snapshot-received');
  await phase('a start', async () => catchUp(await follower(late)), 'snapshot-loaded');
  const failOver = async (): Promise<void> => {
    await cluster.signal(await cluster.leader(), 'SIGKILL');
    const [newest] = await client.list({ limit: 1 });
    await client.pause(must(newest, 'there are jobs').id);
    await caughtUp(cluster, await follower(cluster.ids.find((id) => !cluster.running(id))));
  };
  await phase('a new leader', failOver, 'became-leader');
  say(
    `longest turn with ${jobCount.toLocaleString('en')} open jobs: ${results.join('; ')}. ${residentMib} MiB resident`,
  );
  return longestMs <= TURN_MS_MAX && residentMib <= RESIDENT_MIB_MAX;
}

// The nodes have no slots, so no program runs.
const options = { count: 3, slots: 0, heapMib: HEAP_MIB, nodeOptions: [`--import=${METER}`] };
process.exitCode = (await withCappedNodes(options, measure)) ? 0 : 1;
