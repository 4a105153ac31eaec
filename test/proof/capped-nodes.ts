/** Clusters for the measurements of cliffs: each node has a cap on its heap, and its resident memory is checked. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LocalCluster } from '../../chaos/cluster.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { peakMib } from '../cluster/large-content.ts';

export interface CappedOptions {
  readonly count: number;
  readonly slots: number;
  readonly heapMib: number;
  /** The code of job types, by name. */
  readonly types?: Readonly<Record<string, string>>;
  /** Further options of Node.js. */
  readonly nodeOptions?: readonly string[];
}

export interface CappedNodes {
  readonly cluster: LocalCluster;
  readonly client: PolarisClient;
  /** Starts a node again. */
  readonly start: (id: string) => void;
  /** The most resident memory that a running node has had. */
  readonly peakMib: () => number;
}

export function say(text: string): void {
  process.stdout.write(`${text}\n`);
}

export async function withCappedNodes<T>(options: CappedOptions, run: (nodes: CappedNodes) => Promise<T>): Promise<T> {
  const { count, slots, heapMib, types = {}, nodeOptions = [] } = options;
  const dir = mkdtempSync(join(tmpdir(), 'polaris-cliff-'));
  const jobs = join(dir, 'types');
  mkdirSync(jobs);
  writeFileSync(join(jobs, 'package.json'), '{"type":"module"}');
  for (const [name, code] of Object.entries(types)) {
    mkdirSync(join(jobs, name));
    writeFileSync(join(jobs, name, 'index.js'), code);
  }
  const nodes = Array.from({ length: count }, (_, at) => ({ id: `n${at + 1}`, role: 'voter' as const, slots }));
  const cluster = await LocalCluster.create({ dir, nodes, flags: ['--jobs', jobs] });
  const wrap = ['env', `NODE_OPTIONS=--max-old-space-size=${heapMib} ${nodeOptions.join(' ')}`];
  try {
    cluster.start(undefined, wrap);
    await cluster.leader();
    return await run({
      cluster,
      client: new PolarisClient({ urls: cluster.ids.map((id) => cluster.url(id)), timeoutMs: 120_000 }),
      start: (id) => cluster.start(id, wrap),
      peakMib: () =>
        Math.round(Math.max(...cluster.ids.filter((id) => cluster.running(id)).map((id) => peakMib(cluster.pid(id))))),
    });
  } finally {
    await cluster.stop();
    rmSync(dir, { recursive: true, force: true });
  }
}
