/**
 * The job type `http` beside a loop in Node.js: both keep 200 calls in progress, and collect a field of each answer.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { Agent, get, type IncomingMessage } from 'node:http';
import { json } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { PolarisClient } from '../../src/index.ts';
import { always, type Benchmark, type Session, timed } from './benchmark.ts';
import { startNodes } from './nodes.ts';

const SERVICE_MAIN = fileURLToPath(new URL('./http-service.ts', import.meta.url));
const PARALLEL = 200;
/** The best possible time of a sample. */
const SAMPLE_MS = 10_000;

interface Service {
  /** Base URL of the customers. A request appends a customer's id. */
  readonly url: string;
  readonly close: () => void;
}

export function httpCalls(delayMs: number, ratioMin: number): Benchmark {
  const calls = (PARALLEL * SAMPLE_MS) / delayMs;
  return {
    title: `\`http\` with \`-j ${PARALLEL}\`, answers after ${delayMs.toLocaleString('en-US')} ms, collected`,
    unit: 'calls/s',
    goal: ['at-least', ratioMin],
    isLong: true,
    polaris: { name: 'Polaris', missing: always, open: async (dir) => job(dir, await startService(delayMs), calls) },
    peer: { name: 'a loop in Node.js', missing: always, open: async () => loop(await startService(delayMs), calls) },
  };
}

export async function startService(delayMs: number): Promise<Service> {
  const child = fork(SERVICE_MAIN, [String(delayMs)]);
  const [port] = await once(child, 'message');
  return { url: `http://127.0.0.1:${port}/customers`, close: () => child.disconnect() };
}

async function job(dir: string, service: Service, calls: number): Promise<Session> {
  const { cluster, url } = await startNodes(dir, 1);
  const client = new PolarisClient({ urls: [url] });
  const metadata = { url: `${service.url}/{point}`, result: { score: 'score' } };
  const run = async (): Promise<void> => {
    const { id } = await client.submit({
      name: 'http',
      start: 0,
      end: calls,
      metadata,
      options: { parallel: PARALLEL },
    });
    const { state } = await client.wait(id);
    if (state !== 'done') throw new Error(`job ${id} is ${state}`);
  };
  return {
    sample: async () => (1_000 * calls) / (await timed(run)),
    close: async () => {
      await cluster.stop();
      service.close();
    },
  };
}

/** With `node:http`, which is faster than `fetch`. */
function loop(service: Service, calls: number): Session {
  const run = async (): Promise<void> => {
    const agent = new Agent({ keepAlive: true });
    const scores: number[] = [];
    let next = 0;
    const callAll = async (): Promise<void> => {
      for (let id = next++; id < calls; id = next++) {
        const answer = await new Promise<IncomingMessage>((resolve, reject) => {
          get(`${service.url}/${id}`, { agent }, resolve).once('error', reject);
        });
        scores[id] = ((await json(answer)) as { readonly score: number }).score;
      }
    };
    await Promise.all(Array.from({ length: PARALLEL }, callAll));
    agent.destroy();
  };
  return { sample: async () => (1_000 * calls) / (await timed(run)), close: async () => service.close() };
}
