/**
 * Does a backfill with the defaults fail a transaction of the application?
 *
 *   tsx test/proof/beside-pgbench.ts [RUNS [FIELD=VALUE]…]
 *
 * pgbench's own transaction locks one row per table, so it cannot deadlock with a batch. Half of the transactions are
 * therefore transfers, which lock two nearby accounts against the order of the key. All lock in descending order, so
 * they never deadlock with each other. With `lockSeconds=2` the measurement fails.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { PROGRAM } from '../../chaos/cluster.ts';
import { startPostgres } from '../../chaos/servers.ts';
import { connect } from '../../jobs/sql/connection/connect.ts';
import { parseAddress } from '../../jobs/sql/connection/read-address.ts';

const RUNS_DEFAULT = 10;
const SCALE = 3;
const TABLES = { pgbench_accounts: 'aid', pgbench_tellers: 'tid', pgbench_branches: 'bid' };
/** A run takes a tenth of this. */
const RUN_SECONDS_MAX = 180;
const TRANSFER = `\\set low random(1, ${100_000 * SCALE - 2_000})
\\set high :low + random(1, 2000)
BEGIN;
UPDATE pgbench_accounts SET abalance = abalance - 1 WHERE aid = :high;
\\sleep 5 ms
UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid = :low;
END;
`;

const [runs = RUNS_DEFAULT, ...fields] = process.argv.slice(2);
const dir = mkdtempSync(join(tmpdir(), 'polaris-pgbench-'));
const server = await startPostgres(dir);
const env = { PATH: process.env['PATH'], HOME: dir };
const run = (program: string, args: readonly string[]) =>
  promisify(execFile)(program, args, { cwd: dir, env, timeout: 1_000 * RUN_SECONDS_MAX });
const pgbench = (...args: readonly string[]) => run(join(server.binDir, 'pgbench'), [...args, server.url]);

async function query(text: string): Promise<number> {
  const session = await connect(parseAddress(server.url));
  const { rows } = await session.query(text).finally(() => session.close());
  return Number(Object.values(rows[0] ?? {})[0]);
}

async function backfillAll(round: number): Promise<void> {
  for (const [table, key] of Object.entries(TABLES)) {
    const statement = `statement=UPDATE ${table} SET n = n + 1 WHERE ${key} >= :start AND ${key} < :end`;
    await run(process.execPath, [
      PROGRAM,
      'run',
      'sql',
      '--again',
      `url=${server.url}`,
      `table=${table}`,
      statement,
      ...fields,
    ]);
    const wrong = await query(`SELECT count(*) FROM ${table} WHERE n <> ${round}`);
    if (wrong > 0) throw new Error(`run ${round}: ${wrong} rows of ${table} were not changed once`);
  }
}

/** @returns the transactions that pgbench has committed */
async function measure(round: number): Promise<number> {
  const load = pgbench('-n', '-c8', `-T${RUN_SECONDS_MAX}`, `--random-seed=${round}`, '-btpcb-like', '-ftransfer.sql');
  // This signal tells pgbench that its time is over, so it prints its report.
  const [{ stdout }] = await Promise.all([load, backfillAll(round).finally(() => load.child.kill('SIGALRM'))]);
  const committed = Number(/actually processed: (\d+)/.exec(stdout)?.[1]);
  // Before version 15, pgbench has no such line, and exits with an error.
  const failed = Number(/failed transactions: (\d+)/.exec(stdout)?.[1] ?? 0);
  const line = `run ${round}: ${committed} transactions of pgbench committed, ${failed} failed`;
  if (failed > 0 || !(committed > 0)) throw new Error(line);
  process.stdout.write(`${line}\n`);
  return committed;
}

try {
  writeFileSync(join(dir, 'transfer.sql'), TRANSFER);
  await pgbench('-i', '-q', `-s${SCALE}`);
  for (const table of Object.keys(TABLES)) await query(`ALTER TABLE ${table} ADD n int NOT NULL DEFAULT 0`);
  let committed = 0;
  for (let round = 1; round <= Number(runs); round++) committed += await measure(round);
  process.stdout.write(
    `${runs} runs: none of ${committed.toLocaleString('en-US')} transactions of pgbench failed, and each run changed each row once\n`,
  );
} finally {
  await server.stop();
  rmSync(dir, { recursive: true, force: true });
}
