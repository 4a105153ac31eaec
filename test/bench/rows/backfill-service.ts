/** Embeddings for a PostgreSQL table, beside a script with as many calls at a time that keeps no progress. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { Client } from 'pg';
import { PolarisClient } from '../../../src/index.ts';
import { type Benchmark, type Session, timed } from '../benchmark.ts';
import { startNodes } from '../nodes.ts';
import { missing, RANGE, startUsers } from '../users-table.ts';

const ROWS = 1_000_000;
const CHUNK = 256;
const CALLS = 8;
const DELAY_MS = 100;
const SERVICE = fileURLToPath(new URL('../embedding-service.ts', import.meta.url));
const SET = 'UPDATE docs d SET embedding = r.vector, changes = changes + 1';

interface Places {
  readonly database: string;
  readonly service: string;
}

/** @param embed gives each row its vector */
async function startSide(embed: (places: Places) => Promise<void>, stop = async () => {}): Promise<Session> {
  const server = await startUsers();
  const child = fork(SERVICE, [String(DELAY_MS)]);
  const [port] = await once(child, 'message');
  const { client } = server;
  return {
    async sample() {
      await client.query(`DROP TABLE IF EXISTS docs;
        CREATE TABLE docs (id bigint PRIMARY KEY, body text, embedding real[], changes int NOT NULL DEFAULT 0);
        INSERT INTO docs SELECT i, repeat(md5(i::text), 4) FROM generate_series(1, ${ROWS}) i`);
      await client.query('VACUUM ANALYZE docs');
      await client.query('CHECKPOINT');
      const ms = await timed(() => embed({ database: server.url, service: `http://127.0.0.1:${port}/` }));
      const { rows } = await client.query('SELECT count(embedding) AS count FROM docs WHERE changes = 1');
      if (Number(rows[0]?.count) !== ROWS) throw new Error(`${rows[0]?.count} rows got their vector once`);
      return ROWS / (ms / 1_000);
    },
    async close() {
      await stop();
      child.disconnect();
      await server.stop();
    },
  };
}

async function startPolaris(dir: string): Promise<Session> {
  const { cluster, url } = await startNodes(dir, CALLS, { count: 1 });
  const client = new PolarisClient({ urls: [url] });
  const embed = async ({ database, service }: Places) => {
    const http = {
      url: service,
      chunk: CHUNK,
      body: { input: '{rows.body}' },
      each: 'data',
      result: { vector: 'embedding' },
    };
    const metadata = {
      ...{ url: database, table: 'docs', http },
      select: `SELECT id, body FROM docs WHERE ${RANGE}`,
      statement: `${SET} FROM :rows r WHERE d.id = r.id`,
    };
    const job = await client.submit({ name: 'sql', metadata, options: { parallel: CALLS } });
    const { state } = await client.wait(job.id);
    if (state !== 'done') throw new Error(`the job is ${state}`);
  };
  return startSide(embed, () => cluster.stop());
}

async function embedInLoops({ database, service }: Places): Promise<void> {
  let next = 1;
  const loop = async () => {
    const client = new Client({ connectionString: database });
    await client.connect();
    while (next <= ROWS) {
      const start = next;
      next += CHUNK;
      const { rows } = await client.query('SELECT id, body FROM docs WHERE id >= $1 AND id < $2', [start, next]);
      const response = await fetch(service, {
        method: 'POST',
        body: JSON.stringify({ input: rows.map(({ body }) => body) }),
      });
      const { data } = (await response.json()) as { readonly data: readonly { readonly embedding: number[] }[] };
      const answered = JSON.stringify(rows.map(({ id }, at) => ({ id, vector: data[at]?.embedding })));
      await client.query(`${SET} FROM json_to_recordset($1) AS r (id bigint, vector real[]) WHERE d.id = r.id`, [
        answered,
      ]);
    }
    await client.end();
  };
  await Promise.all(Array.from({ length: CALLS }, loop));
}

export const benchmark: Benchmark = {
  title: `Backfill of ${ROWS.toLocaleString('en-US')} embeddings with ${CALLS} concurrent calls. A call has ${CHUNK} rows and takes ${DELAY_MS} ms`,
  unit: 'rows/s',
  goal: ['at-least', 0.9],
  isLong: true,
  polaris: { name: 'Polaris', missing, open: startPolaris },
  peer: { name: 'script without crash safety', missing, open: () => startSide(embedInLoops) },
};
