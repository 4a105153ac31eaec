/**
 * Is each row of a large table written once with its own answer, while nodes and connections are killed? And what is
 * paid twice?
 *
 *   tsx test/proof/computed-backfill.ts [ROWS]
 *
 * Three nodes with two slots each send the rows of a PostgreSQL table to a service in this process. The service refuses
 * five planted rows, and a constraint refuses the answers for five others.
 */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from 'pg';
import { LocalCluster } from '../../chaos/cluster.ts';
import { startPostgres } from '../../chaos/servers.ts';
import { PolarisClient } from '../../src/index.ts';

const ROWS = Number(process.argv[2] ?? 1_000_000);
const BATCH_ROWS = 250;
const SLOTS = 2;
const DELAY_MS = 10;
const TRANSACTION_MS_MAX = 200;
/** More samples would take the CPU from the job. A transaction may be so much longer than it was seen. */
const SAMPLE_MS = 10;
const KINDS = ['worker', 'leader', 'connections'] as const;
const FAULTS = Array.from({ length: 20 }, (_, at) => KINDS[at % KINDS.length]!);
const PLANTED = Array.from({ length: 10 }, (_, at) => Math.floor(((at + 0.37) * ROWS) / 10));
const REFUSED = new Set(PLANTED.filter((_, at) => at % 2 === 0));

/** Row n has this key, so that there are gaps. */
const KEY = 'n * 13 / 10';
const TABLE = `CREATE TABLE docs (id bigint PRIMARY KEY, n int NOT NULL, answer int, writes int NOT NULL DEFAULT 0,
    CHECK (answer IS NULL OR n NOT IN (${PLANTED.join()})));
  INSERT INTO docs SELECT ${KEY}, n FROM generate_series(1, ${ROWS}) n; ANALYZE docs`;
/** The age of the oldest transaction of the job, sampled in the server for half a second. */
const SAMPLER = `CREATE FUNCTION longest_ms() RETURNS float8 LANGUAGE plpgsql AS $$ DECLARE longest float8 := 0; BEGIN
  WHILE clock_timestamp() < now() + interval '500 ms' LOOP
    PERFORM pg_stat_clear_snapshot(), pg_sleep(${SAMPLE_MS / 1_000});
    SELECT greatest(longest, 1000 * extract(epoch FROM max(clock_timestamp() - xact_start))) INTO longest
      FROM pg_stat_get_activity(NULL) WHERE application_name = 'polaris';
  END LOOP; RETURN longest + ${SAMPLE_MS}; END $$`;

/** By row: how often the service has accepted it. */
const accepted = new Uint8Array(ROWS + 1);
const counts = { rows: 0, underWay: 0 };
const service = createServer(async (request, response) => {
  counts.underWay++;
  response.once('close', () => counts.underWay--);
  const { input } = (await json(request).catch(() => ({ input: [] }))) as { readonly input: readonly number[] };
  if (input.some((n) => REFUSED.has(n))) return void response.writeHead(400).end('refused');
  for (const n of input) counts.rows += accepted[n]!++ === 0 ? 1 : 0;
  await sleep(DELAY_MS);
  response.end(JSON.stringify({ data: input.map((n) => ({ answer: 7 * n })) }));
});

/** @returns the slots that have lost their task or their call */
async function inject(fault: (typeof KINDS)[number], cluster: LocalCluster, database: Client): Promise<number> {
  const leader = await cluster.leader();
  if (fault === 'connections') {
    const cut = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'polaris'";
    await cluster.until('a connection of the job', async () => (await database.query(cut)).rowCount || null);
    const { underWay } = counts;
    service.closeAllConnections();
    return underWay;
  }
  const victim = fault === 'leader' ? leader : cluster.ids.find((id) => id !== leader)!;
  await cluster.signal(victim, 'SIGKILL');
  cluster.start(victim);
  await cluster.until(`${victim} to answer`, () => cluster.status(victim));
  return SLOTS;
}

async function measure(cluster: LocalCluster, url: string, database: Client, sampler: Client): Promise<string> {
  await database.query(`${TABLE}; ${SAMPLER}`);
  const client = new PolarisClient({ urls: cluster.ids.map((id) => cluster.url(id)) });
  const http = {
    url: `http://127.0.0.1:${(service.address() as AddressInfo).port}/`,
    ...{ chunk: BATCH_ROWS, body: { input: '{rows.n}' }, each: 'data', result: { answer: 'answer' } },
  };
  const metadata = {
    ...{ url, table: 'docs', batchRows: BATCH_ROWS, http },
    select: 'SELECT id, n FROM docs WHERE id >= :start AND id < :end',
    statement: 'UPDATE docs d SET answer = r.answer, writes = writes + 1 FROM :rows r WHERE d.id = r.id',
  };
  const { id } = await client.submit({ name: 'sql', metadata });
  let [longestMs, isOver, lostSlots] = [0, false, 0];
  const sampling = (async () => {
    while (!isOver) longestMs = Math.max(longestMs, (await sampler.query('SELECT longest_ms() AS ms')).rows[0].ms);
  })();
  try {
    for (const [at, fault] of FAULTS.entries()) {
      const goal = Math.max(((at + 1) * ROWS) / (FAULTS.length + 4), counts.rows + BATCH_ROWS);
      await cluster.until(`${goal} rows before fault ${at + 1}`, async () => counts.rows >= goal || null);
      lostSlots += await inject(fault, cluster, database);
    }
    await client.wait(id);
  } finally {
    isOver = true;
    await sampling;
  }
  const job = await client.show(id);
  const keysOf = async (where: string) =>
    (await database.query(`SELECT id FROM docs WHERE ${where} ORDER BY id`)).rows.map((row) => Number(row.id));
  const planted = await keysOf(`n IN (${PLANTED.join()})`);
  const { failed } = await client.verify(id);
  const repeated = accepted.reduce((sum, times) => sum + Math.max(0, times - 1), 0);
  const flaws = {
    'the rows without their answer are not the planted ones':
      `${await keysOf('answer IS DISTINCT FROM 7 * n')}` !== `${planted}`,
    'a row was written twice': (await keysOf('writes > 1')).length > 0,
    'the failed points are not the planted rows': `${failed.flat()}` !== `${planted.flatMap((key) => [key, key + 1])}`,
    'the job has counted another number of rows': job.sink?.changed !== ROWS - planted.length,
    'more than one batch per lost slot was sent again': repeated > lostSlots * BATCH_ROWS,
    'a transaction took too long': longestMs > TRANSACTION_MS_MAX,
  };
  const result =
    `${text(ROWS - planted.length)} rows written once, ${failed.length} failed alone; ${FAULTS.length} faults cost ${lostSlots} slots, ` +
    `and ${text(repeated)} rows were sent again (${(repeated / BATCH_ROWS).toFixed(1)} batches); longest transaction ${Math.round(longestMs)} ms`;
  const found = Object.entries(flaws).flatMap(([flaw, isSo]) => (isSo ? [flaw] : []));
  if (found.length > 0) throw new Error(`${found.join('; ')}. The job is ${job.state}: ${result}`);
  return result;
}

function text(count: number): string {
  return count.toLocaleString('en-US');
}

const [serverDir, dir] = [0, 1].map(() => mkdtempSync(join(tmpdir(), 'polaris-computed-'))) as [string, string];
const server = await startPostgres(serverDir, ['fsync=on', 'max_wal_size=4GB']);
const nodes = ['n1', 'n2', 'n3'].map((id) => ({ id, role: 'voter' as const, slots: SLOTS }));
const cluster = await LocalCluster.create({ dir, nodes });
const [database, sampler] = [new Client(server.url), new Client(server.url)];
try {
  cluster.start();
  await Promise.all([
    cluster.leader(),
    database.connect(),
    sampler.connect(),
    once(service.listen(0, '127.0.0.1'), 'listening'),
  ]);
  process.stdout.write(`${await measure(cluster, server.url, database, sampler)}\n`);
} finally {
  service.close();
  await Promise.all([cluster.stop(), database.end(), sampler.end()]);
  await server.stop();
  for (const path of [serverDir, dir]) rmSync(path, { recursive: true, force: true });
}
