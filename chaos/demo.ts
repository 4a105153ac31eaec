/**
 * The demo: a Client and a Master count primes on three nodes, while a worker and then the leader are killed. The result
 * is compared with that of a plain loop. It works offline, and leaves no process behind.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { builtPath } from '../src/base/system/package.ts';
import type { JobJson } from '../src/protocol/api/jobs.ts';
import { LocalCluster } from './cluster.ts';
import { countLines } from './count.ts';
import { BLOCK, countPrimes, type Master } from './demo-jobs/primes/index.ts';

const POINTS = 2_000;
const KILL_WORKER_AT = 0.2;
const KILL_LEADER_AT = 0.5;

type Result = ReturnType<Master['finish']>;

const shown = (count: number): string => count.toLocaleString('en-US');

function say(text: string): void {
  process.stdout.write(`${text}\n`);
}

/** Waits until this share of the job is done, or the job no longer runs. */
function reach(cluster: LocalCluster, id: string, share: number): Promise<JobJson> {
  return cluster.until('the job', async () => {
    for (const node of cluster.ids) {
      // A node may have been killed, or still be starting.
      const answer = await cluster.request(node, 'GET', `/v1/jobs/${id}`).catch(() => null);
      if (answer?.status !== 200) continue;
      const job = answer.body as JobJson;
      return ['pending', 'running'].includes(job.state) && job.progress.done < share * POINTS ? null : job;
    }
    return null;
  });
}

async function submit(cluster: LocalCluster, journal: string): Promise<string> {
  const job = { name: 'primes', start: 0, end: POINTS, metadata: { journal } };
  const { status, body } = await cluster.request(await cluster.leader(), 'POST', '/v1/jobs', job);
  if (status !== 201) throw new Error(`the submit got the status ${status}: ${JSON.stringify(body)}`);
  return (body as JobJson).id;
}

async function killTwice(cluster: LocalCluster, id: string): Promise<void> {
  const early = await reach(cluster, id, KILL_WORKER_AT);
  const leader = await cluster.leader();
  const worker = cluster.ids.find((one) => one !== leader) ?? leader;
  await cluster.signal(worker, 'SIGKILL');
  cluster.start(worker);
  say(`${shown(early.progress.done)} points are done. Killed the worker ${worker} with SIGKILL, and restarted it.`);

  const later = await reach(cluster, id, KILL_LEADER_AT);
  const deposed = await cluster.leader();
  await cluster.signal(deposed, 'SIGKILL');
  const killedAt = Date.now();
  say(`${shown(later.progress.done)} points are done. Killed the leader ${deposed}, and with it the Master.`);
  say(`${await cluster.leader()} leads after ${Date.now() - killedAt} ms.`);
}

/** Returns whether the result is right. */
async function run(cluster: LocalCluster, journal: string): Promise<boolean> {
  cluster.start();
  say(`Started the nodes ${cluster.ids.join(', ')}. ${await cluster.leader()} leads.`);
  const startedAt = Date.now();
  const id = await submit(cluster, journal);
  say(`Submitted a job of ${shown(POINTS)} points. Its Clients count primes, and its Master adds up the counts.`);
  await killTwice(cluster, id);
  const { state, reason } = await reach(cluster, id, Number.POSITIVE_INFINITY);
  say(`The job is ${state}${reason === null ? '' : `: ${reason}`}.`);
  if (state !== 'done') return false;

  const leader = await cluster.leader();
  const headers = { ...cluster.headers(leader), accept: 'application/x-ndjson' };
  const response = await fetch(`${cluster.url(leader)}/v1/jobs/${id}/result`, { headers });
  if (!response.ok) throw new Error(`the result cannot be read: ${await response.text()}`);
  const { primes, rows } = JSON.parse(await response.text()) as Result;
  const lines = readFileSync(journal, 'utf8').trimEnd().split('\n');
  const { duplicates, missing } = countLines(lines, { length: POINTS, startedAt, endedAt: Date.now() });
  let expected = 0;
  for (let point = 0; point < POINTS; point++) expected += countPrimes(point);
  say('');
  say(`result      ${shown(primes)} primes below ${shown(POINTS * BLOCK)}; a plain loop finds ${shown(expected)}`);
  say(
    `duplicates  ${duplicates.length} points ran twice; the Master got ${shown(rows)} rows for ${shown(POINTS)} points`,
  );
  say(`missing     ${missing.length} points`);
  return primes === expected && rows === POINTS && missing.length === 0;
}

const dir = mkdtempSync(join(tmpdir(), 'polaris-demo-'));
const cluster = await LocalCluster.create({
  dir,
  nodes: ['n1', 'n2', 'n3'].map((id) => ({ id, role: 'voter', slots: 2 })),
  flags: ['--jobs', builtPath('chaos/demo-jobs')],
  // The user's settings, such as a token, are not meant for these nodes.
  environment: Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('POLARIS_'))),
});
const interrupted = new Promise<null>((resolve) => {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => resolve(null));
});
const isRight = await Promise.race([run(cluster, join(dir, 'journal')), interrupted]).catch((thrown: unknown) => {
  say(String(thrown));
  return false;
});
await cluster.stop('SIGTERM');
if (isRight === false) say(`The demo has FAILED. Its logs and data are in ${dir}.`);
else rmSync(dir, { recursive: true, force: true, maxRetries: 3 });
process.exit(isRight === true ? 0 : 1);
