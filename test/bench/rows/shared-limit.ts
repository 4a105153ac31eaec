/**
 * Three jobs share the limits of one account, in requests and tokens, while the leader is killed. The tokens are the
 * tighter limit.
 */
import { execFile, fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { PROGRAM } from '../../../chaos/cluster.ts';
import { createPrng } from '../../../src/base/prng.ts';
import { PolarisClient } from '../../../src/index.ts';
import { always, type Benchmark, type Session } from '../benchmark.ts';
import { bullmq, openBullMq } from '../bullmq.ts';
import { startNodes } from '../nodes.ts';
import { Account, PER_MINUTE, tokensOf, type Usage } from '../vendor-limits.ts';

const SERVICE_MAIN = fileURLToPath(new URL('../vendor-service.ts', import.meta.url));
/** What the limits allow in half a minute. */
const CALLS = 4_650;
const JOBS = 3;
const KILLED_AFTER_MS = 10_000;
/** Calls in progress, of each job or worker. */
const PARALLEL = 20;
const REFUSED_SHARE = 0.001;
/**
 * BullMQ starts so many calls in each window of its limiter. With fewer, the time between two windows would lower its
 * rate.
 */
const CALLS_PER_WINDOW = 40;

const prng = createPrng(1);
/** From 40 to 4,000 characters, evenly in the logarithm. */
const TEXTS = Array.from({ length: CALLS }, () =>
  String.fromCharCode(prng.integer(97, 123)).repeat(40 * 100 ** prng.next()),
);

const seen: { polaris?: Usage; bullmq?: Usage } = {};

async function withService(name: keyof typeof seen, callAll: (url: string) => Promise<void>): Promise<number> {
  const child = fork(SERVICE_MAIN);
  try {
    const [port] = await once(child, 'message');
    await callAll(`http://127.0.0.1:${port}/`);
    child.send('usage');
    const [usage] = (await once(child, 'message')) as [Usage];
    seen[name] = usage;
    return usage.percent;
  } finally {
    child.disconnect();
  }
}

async function openPolaris(dir: string): Promise<Session> {
  const { cluster, url } = await startNodes(dir, JOBS);
  const client = new PolarisClient({ urls: cluster.ids.map((id) => cluster.url(id)) });
  const rates = Object.entries(PER_MINUTE).map(([unit, amount]) => `${unit}=${amount}/min`);
  await promisify(execFile)(process.execPath, [PROGRAM, 'limit', 'set', 'models', ...rates, '--url', url]);
  const inputs = Array.from({ length: JOBS }, (_, job) => `texts-${job}`);
  for (const [job, input] of inputs.entries())
    await client.store(input, { text: TEXTS.filter((_, at) => at % JOBS === job) });
  const killLeader = async () => {
    await sleep(KILLED_AFTER_MS);
    const leader = await cluster.leader();
    await cluster.signal(leader, 'SIGKILL');
    cluster.start(leader);
  };
  const run = async (service: string, input: string) => {
    const metadata = { url: service, body: { input: '{row.text}' }, spend: { tokens: 'usage.total_tokens' } };
    const { id } = await client.submit({
      name: 'http',
      input,
      metadata,
      options: { limits: ['models'], parallel: PARALLEL },
    });
    const { state } = await client.wait(id);
    if (state !== 'done') throw new Error(`job ${id} is ${state}`);
  };
  return {
    sample: () =>
      withService('polaris', async (service) => {
        await Promise.all([killLeader(), ...inputs.map((input) => run(service, input))]);
      }),
    close: () => cluster.stop(),
  };
}

/**
 * The shortest window with which the account would refuse few enough of these very calls. No user could know it in
 * advance.
 */
function bestWindowMs(): number {
  for (let windowMs = 1; ; windowMs++) {
    const account = new Account();
    for (const [at, text] of TEXTS.entries())
      account.charge(tokensOf(text), windowMs * Math.floor(at / CALLS_PER_WINDOW));
    if (account.usage.refused <= REFUSED_SHARE * CALLS) return windowMs;
  }
}

async function openPeer(dir: string): Promise<Session> {
  const { Queue, Worker, connection, stop } = await openBullMq(dir);
  const queue = new Queue('calls', { connection });
  const limiter = { max: CALLS_PER_WINDOW, duration: bestWindowMs() };
  const callAll = async (url: string) => {
    await queue.addBulk(
      TEXTS.map((input) => ({ name: 'call', data: { input }, opts: { attempts: 10, removeOnComplete: true } })),
    );
    const call = async ({ data }: { readonly data: unknown }) => {
      const response = await fetch(url, { method: 'POST', body: JSON.stringify(data) });
      await response.arrayBuffer();
      if (!response.ok) throw new Error(`status ${response.status}`);
    };
    const workers = Array.from(
      { length: JOBS },
      () => new Worker('calls', call, { connection, limiter, concurrency: PARALLEL }),
    );
    while (Object.values(await queue.getJobCounts('waiting', 'active')).some((count) => count > 0)) await sleep(100);
    for (const worker of workers) await worker.close();
  };
  return { sample: () => withService('bullmq', callAll), close: () => queue.close().then(stop) };
}

function usageText({ percentWithBucket, refused, calls }: Usage): string {
  return `${percentWithBucket.toFixed(1)} % with the first bucket, 429 for ${((100 * refused) / calls).toFixed(2)} % of the calls`;
}

export const benchmark: Benchmark = {
  title: 'Three jobs under shared limits, costs from 1 to 100, the leader killed once',
  unit: '% of the limit',
  goal: ['at-least', 95, 'figure'],
  isLong: true,
  polaris: { name: 'Polaris', missing: always, open: openPolaris },
  peer: { name: 'BullMQ at its best fixed rate', missing: bullmq.missing, open: openPeer },
  remark: () =>
    [seen.polaris && usageText(seen.polaris), seen.bullmq && `BullMQ ${usageText(seen.bullmq)}`]
      .filter(Boolean)
      .join('; '),
};
