/** What people who look on cost: CPU time of the leader for 50 open pages of a running job, in percent of one core. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { Agent, get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { always, type Benchmark, type Session } from '../benchmark.ts';
import { cpuMs } from '../cpu-time.ts';
import { startNodes } from '../nodes.ts';

const PAGES = 50;
const SAMPLE_MS = 8_000;
/** Pages stay open for hours. Code that runs for each of them is compiled in this time. */
const SETTLE_MS = 15_000;
/** Each page draws the job again. */
const DRAW_MS = 1_000;

const CODE = `export class Slow {
  async work(task) {
    for await (const point of task.points()) await new Promise((resolve) => setTimeout(resolve, 5));
  }
}`;

async function start(dir: string): Promise<Session> {
  const types = join(dir, 'types');
  mkdirSync(join(types, 'slow'), { recursive: true });
  writeFileSync(join(types, 'package.json'), '{"type":"module"}');
  writeFileSync(join(types, 'slow', 'index.js'), CODE);
  const { cluster, leader, url } = await startNodes(dir, 1, { flags: ['--jobs', types] });
  const job = { name: 'slow', start: 0, end: 1_000_000_000, options: { taskSize: 100 } };
  const submitted = await cluster.request(leader, 'POST', '/v1/jobs', job);
  if (submitted.status !== 201) throw new Error(JSON.stringify(submitted.body));
  const { id } = submitted.body as { readonly id: string };
  await cluster.until('the first points', async () => {
    const { body } = await cluster.request(leader, 'GET', `/v1/jobs/${id}`);
    return (body as { readonly progress: { readonly done: number } }).progress.done > 0 ? true : null;
  });
  const share = async (): Promise<number> => {
    await pause(SETTLE_MS);
    const before = cpuMs([cluster.pid(leader)]);
    await pause(SAMPLE_MS);
    return (100 * (cpuMs([cluster.pid(leader)]) - before)) / SAMPLE_MS;
  };
  return {
    sample: async () => {
      const alone = await share();
      const close = openPages(url, id);
      try {
        return (await share()) - alone;
      } finally {
        close();
      }
    },
    close: () => cluster.stop(),
  };
}

/**
 * Each has an event stream with the progress of the job, reads its map once per second, and the rest of it every five.
 */
function openPages(url: string, job: string): () => void {
  const agent = new Agent({ keepAlive: true, maxSockets: 3 * PAGES });
  const read = (path: string): void => {
    const request = get(`${url}${path}`, { agent }, (response: IncomingMessage) => response.resume());
    // The connections close at the end.
    request.on('error', () => {});
  };
  const timers: NodeJS.Timeout[] = [];
  for (let page = 0; page < PAGES; page++) {
    read(`/v1/events?job=${job}&topic=jobs,progress`);
    let drawn = 0;
    const draw = () => {
      if (++drawn % 5 === 0) read(`/v1/jobs/${job}?consistency=local`);
      read(`/v1/jobs/${job}/map?buckets=1000&consistency=local`);
    };
    // Pages are not opened at the same moment.
    timers.push(setTimeout(() => timers.push(setInterval(draw, DRAW_MS)), (page * DRAW_MS) / PAGES));
  }
  return () => {
    for (const timer of timers) clearTimeout(timer);
    agent.destroy();
  };
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

export const benchmark: Benchmark = {
  title: '50 open pages of a running job, CPU of the leader',
  unit: '% of a core',
  goal: ['at-most', 5],
  isLong: true,
  polaris: { name: 'Polaris', missing: always, open: start },
  peer: null,
};
