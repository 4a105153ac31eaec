/**
 * What do a key that does not exist, and rows that each have another key, cost a node?
 *
 *   tsx test/proof/look-ups.ts [KEYS]
 *
 * A job counts a million keys. The absent keys look like the others, and some are parts of them. All times are CPU
 * time.
 */
import { childPids, cpuMs } from '../bench/cpu-time.ts';
import { type CappedNodes, say, withCappedNodes } from './capped-nodes.ts';

const HEAP_MIB = 256;
const RESIDENT_MIB_MAX = 512;
const LOOK_UPS = 200;
const LOOK_UP_MS_MAX = 10;
/** Time limit for the first look-up on a node, which reads all keys. */
const FIRST_MS_MAX = 3_000;
const REFUSAL_MS_MAX = 1_000;
const TYPES = {
  counts: `
    export class Counts {
      static key = 'key';
      apply(rows, counts) {
        for (const { key } of rows) counts.set(key, (counts.get(key) ?? 0) + 1);
      }
    }`,
  spread: `
    export class Spread {
      async work(task) {
        for await (const point of task.points()) await task.emit({ ['user-' + point]: 1 });
      }
    }`,
};

const keyCount = Number(process.argv[2] ?? 1e6);

function linesOf(line: (number: number) => string): string {
  return Array.from({ length: keyCount }, (_, number) => `${line(number)}\n`).join('');
}

async function measure({ cluster, client, peakMib }: CappedNodes): Promise<boolean> {
  const pid = cluster.pid('n1');
  const msOf = async (run: () => Promise<void>): Promise<number> => {
    const before = cpuMs([pid]);
    await run();
    return cpuMs([pid]) - before;
  };
  const put = (name: string, body: string): Promise<Response> => {
    const headers = { 'content-type': 'application/x-ndjson' };
    return fetch(`${cluster.url('n1')}/v1/datasets/${name}`, { method: 'PUT', headers, body });
  };
  const stored = await put(
    'users',
    linesOf((number) => `{"key":"user-${number}"}`),
  );
  if (!stored.ok) throw new Error(await stored.text());
  const { id } = await client.submit({ name: 'counts', input: 'users', options: { commitEvery: 10_000 } });
  await client.wait(id);
  const lookUp = async (key: string, expected?: number): Promise<void> => {
    const value = await client.keys.value(id, key);
    if (value !== expected) throw new Error(`${key} has the value ${JSON.stringify(value)}`);
  };
  const firstMs = await msOf(() => lookUp('user-'));
  const absentMs = await msOf(async () => {
    for (let at = 0; at < LOOK_UPS; at++) await lookUp(at % 2 === 0 ? String(at) : `user-${keyCount + at}`);
  });
  const presentMs = await msOf(async () => {
    for (let at = 0; at < LOOK_UPS; at++) await lookUp(`user-${Math.floor((at * keyCount) / LOOK_UPS)}`, 1);
  });
  const refusalsMs: number[] = [];
  for (const line of [(at: number) => `{"user-${at}":1}`, (at: number) => `{"by":{"user-${at}":1}}`]) {
    const body = linesOf(line);
    const refuse = async (): Promise<void> => {
      const answer = await (await put('spread', body)).text();
      if (!answer.includes('make the keys values of a column')) throw new Error(answer);
    };
    refusalsMs.push(await msOf(refuse));
  }
  const hostsMs = () => cpuMs([pid, ...childPids(pid)]);
  const before = hostsMs();
  const spread = await client.submit({ name: 'spread', start: 0, end: keyCount });
  const stopped = await cluster.until('the job to stop', async () => {
    const job = await client.show(spread.id);
    return job.state === 'pending' || job.state === 'running' ? null : job;
  });
  const emittedMs = hostsMs() - before;
  say(`emitted rows: the job is ${stopped.state}: ${stopped.reason}`);
  const refusalMs = Math.max(...refusalsMs);
  say(
    `an absent key among ${keyCount.toLocaleString('en')} costs ${firstMs} ms the first time, then ${absentMs / LOOK_UPS} ms, ` +
      `and a present one ${presentMs / LOOK_UPS} ms; as many rows with another key each are refused after ${refusalMs} ms, ` +
      `emitted ones after ${emittedMs} ms; ${peakMib()} MiB resident`,
  );
  const isQuick = absentMs / LOOK_UPS <= LOOK_UP_MS_MAX && firstMs <= FIRST_MS_MAX && refusalMs <= REFUSAL_MS_MAX;
  return isQuick && stopped.state === 'paused' && peakMib() <= RESIDENT_MIB_MAX;
}

process.exitCode = (await withCappedNodes({ count: 1, slots: 2, heapMib: HEAP_MIB, types: TYPES }, measure)) ? 0 : 1;
