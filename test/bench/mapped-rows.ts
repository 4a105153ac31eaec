/**
 * Rows through a function with one answer for each, in Polaris and in its peers. The rows are stored before the time
 * begins.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { must } from '../../src/base/assert.ts';
import { PolarisClient } from '../../src/index.ts';
import { always, type Contender, type Session, timed } from './benchmark.ts';
import { startNodes } from './nodes.ts';
import { condaVersion, rayProgram, startRay } from './ray.ts';
import { programVersion } from './versions.ts';

const ROWS = 500_000;
export const TITLE = `${ROWS.toLocaleString('en-US')} rows through a`;
const PYTHON = rayProgram('python') ?? 'python3';

const sourceOf = (name: string): string => fileURLToPath(new URL(`./mapped-rows/${name}`, import.meta.url));
const missingPython = async () => (programVersion(PYTHON) === null ? 'Python is not installed' : null);

async function openPolaris(dir: string, code: string, metadata: Readonly<Record<string, string>>): Promise<Session> {
  const { cluster, url } = await startNodes(dir, 1);
  const client = new PolarisClient({ urls: [url] });
  // As in peer.py.
  const lines = Array.from({ length: ROWS }, (_, at) => `${at},customer ${at},${(at % 1_000) + 0.25}\n`);
  const body = `id,name,amount\n${lines.join('')}`;
  const put = await fetch(`${url}/v1/datasets/rows`, { method: 'PUT', headers: { 'content-type': 'text/csv' }, body });
  if (!put.ok) throw new Error(await put.text());
  const sample = async (): Promise<number> => {
    let id = '';
    const ms = await timed(async () => {
      ({ id } = await client.submit({ code: sourceOf(code), input: 'rows', metadata }));
      await client.wait(id);
    });
    const { numRows } = await client.results.load(id);
    if (numRows !== ROWS) throw new Error(`the result has ${numRows} rows`);
    return (1_000 * ROWS) / ms;
  };
  await sample();
  return { sample, close: () => cluster.stop() };
}

async function openPeer(name: 'pool' | 'ray', env: NodeJS.ProcessEnv): Promise<Session> {
  // -B: no `__pycache__` beside the script.
  const args = ['-B', sourceOf('peer.py'), name, String(ROWS)];
  const child = spawn(PYTHON, args, { env, stdio: ['pipe', 'pipe', 'inherit'] });
  const closed = once(child, 'close');
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  child.stdin.on('error', () => {});
  const sample = async (): Promise<number> => {
    child.stdin.write('\n');
    for (let line = await lines.next(); line.done !== true; line = await lines.next()) {
      const seconds = /^seconds (.+)/.exec(line.value)?.[1];
      if (seconds !== undefined) return ROWS / Number(seconds);
    }
    throw new Error(`peer.py ${name} has ended`);
  };
  await sample();
  return {
    sample,
    async close() {
      child.stdin.end();
      await closed;
    },
  };
}

export const javascript: Contender = {
  name: 'Polaris',
  missing: always,
  open: (dir) => openPolaris(dir, 'score.js', {}),
};

export const python: Contender = {
  name: 'Polaris',
  missing: missingPython,
  open: (dir) => openPolaris(dir, 'score.py:score', { python: PYTHON }),
};

export const pool: Contender = {
  name: '`multiprocessing.Pool(2)`',
  missing: missingPython,
  open: () => openPeer('pool', process.env),
};

export const rayData: Contender = {
  name: '`map` of Ray Data',
  missing: async () => (condaVersion('ray-core') && condaVersion('pyarrow-core') ? null : 'Ray Data is not installed'),
  async open(dir) {
    const nodes = await startRay(must(rayProgram('python'), 'it is installed'), dir);
    const driver = await openPeer('ray', { ...nodes.environment, RAY_ADDRESS: nodes.driverAddress });
    return { sample: driver.sample, close: () => driver.close().finally(nodes.stop) };
  },
};
