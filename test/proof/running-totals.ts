/**
 * npx tsx test/proof/running-totals.ts: the same totals with any number of workers, through joins, drains and crashes.
 */
import { strictEqual } from 'node:assert';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LocalCluster } from '../../chaos/cluster.ts';
import { nodesFor, totalsUnderFaults } from '../cluster/running-totals.ts';
import { sentences } from '../support/sentences.ts';

const WORKERS = [1, 2, 3, 5, 8];
const [LINES, WORDS] = [300_000, 5];

const lines = sentences(LINES, WORDS, 20_000);
const hashes = new Set<string>();
for (const workers of WORKERS) {
  const dir = mkdtempSync(join(tmpdir(), 'polaris-totals-'));
  const cluster = await LocalCluster.create({ dir, nodes: nodesFor(workers) });
  const hash = await totalsUnderFaults(cluster, workers, lines).finally(() => cluster.stop());
  rmSync(dir, { recursive: true, force: true });
  hashes.add(hash);
  process.stdout.write(`${workers} workers: ${hash}\n`);
}
strictEqual(hashes.size, 1);
const totals = (LINES * WORDS).toLocaleString('en-US');
process.stdout.write(
  `${totals} totals grew by one to the plain count; the same bytes as Arrow, CSV and Parquet with ${WORKERS.join(', ')} workers\n`,
);
