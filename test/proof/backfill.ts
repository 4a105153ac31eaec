/**
 * Is each row of a large table changed exactly once, and counted, while nodes are killed and the database loses
 * commits?
 *
 *   [PG_BIN=DIR] [MYSQLD=FILE] tsx test/proof/backfill.ts [ROWS [SERVER]]
 *
 * PostgreSQL and MariaDB, and with the variables a second PostgreSQL and MySQL. Each has a table with gaps, one of them
 * of 10⁹ ids. Three nodes work on it with a slot each.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LocalCluster } from '../../chaos/cluster.ts';
import { type Fault, type FaultyResult, LAZY_SERVERS, type LazyServer, runUnderFaults } from '../jobs/sql/faults.ts';
import { isMissing } from '../support/needs.ts';

const ROWS_DEFAULT = 1_000_000;
/** At least, so that there are many between two faults. */
const BATCHES = 500;
const FAULTS: readonly Fault[] = [
  'worker',
  'leader',
  'failover',
  'connections',
  'worker',
  'failover',
  'leader',
  'crash',
];

/** @returns the name and version of the database */
async function backfill(server: LazyServer, rows: number): Promise<string> {
  const dir = mkdtempSync(join(tmpdir(), 'polaris-backfill-'));
  const nodes = ['n1', 'n2', 'n3'].map((id) => ({ id, role: 'voter' as const, slots: 1 }));
  const cluster = await LocalCluster.create({ dir, nodes });
  try {
    cluster.start();
    await cluster.leader();
    const result = await runUnderFaults({
      cluster,
      server,
      rows,
      batchRows: Math.ceil(rows / BATCHES),
      faults: FAULTS,
    });
    const name = `${server.name.split(' ')[0]} ${result.version}`;
    const flaw = flawOf(result, rows);
    if (flaw !== null) throw new Error(`${name}: ${flaw}: ${JSON.stringify(result)}`);
    const lost = (kind: Fault) => result.injected.flatMap(({ fault, lost }) => (fault === kind ? [text(lost)] : []));
    const losses = `the failovers lost ${lost('failover').join(' and ')}, the crash ${lost('crash').join()}`;
    process.stdout.write(`${name}: ${text(rows)} rows changed once and counted (${losses})\n`);
    return name;
  } finally {
    await cluster.stop();
    rmSync(dir, { recursive: true, force: true });
  }
}

function flawOf({ job, changes, injected }: FaultyResult, rows: number): string | null {
  if (job.state !== 'done') return `the job is ${job.state}`;
  if (changes['1'] !== rows) return 'not every counter is 1';
  if (job.sink?.changed !== rows) return 'the job has counted another number of changed rows';
  if (job.sink.confirmedAt === null) return 'the database has not confirmed the job';
  if (job.sink.lostPoints === 0) return 'no acknowledged point was lost';
  if (injected.some(({ changed }) => changed === 0 || changed >= rows)) return 'a fault was not during the job';
  const harmless = injected.find(({ fault, lost }) => (fault === 'failover' || fault === 'crash') && lost <= 0);
  return harmless === undefined ? null : `a ${harmless.fault} lost no commit`;
}

function text(count: number): string {
  return count.toLocaleString('en-US');
}

const [rows = ROWS_DEFAULT, only] = process.argv.slice(2);
const passed: string[] = [];
for (const server of LAZY_SERVERS.filter(({ name }) => only === undefined || name === only)) {
  if (isMissing(server.need) && /^(PostgreSQL|MariaDB)$/.test(server.name))
    throw new Error(`${server.name} is not installed`);
  if (isMissing(server.need)) process.stdout.write(`${server.name}: not installed\n`);
  else passed.push(await backfill(server, Number(rows)));
}
process.stdout.write(`each row was changed exactly once on ${passed.join(', ') || 'no database'}\n`);
