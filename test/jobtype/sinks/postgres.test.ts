// @module-tag process
/**
 * PostgresSink: the conformance suite on a real server, and its locks.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Pool, type PoolClient } from 'pg';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type PostgresServer, startPostgres } from '../../../chaos/servers.ts';
import { must } from '../../../src/base/assert.ts';
import { PostgresSink } from '../../../src/jobtype/sinks/postgres.ts';
import { needs } from '../../support/needs.ts';
import { testSink } from './conformance.ts';
import { POINTS, type SinkUnderTest } from './lease-schedule.ts';

describe(`in PostgreSQL`, needs('postgres'), () => {
  const dir = mkdtempSync(join(tmpdir(), 'polaris-postgres-'));
  let server: PostgresServer | null = null;
  let opened: Pool | null = null;
  let jobs = 0;

  beforeAll(async () => {
    server = await startPostgres(dir);
    opened = new Pool({ connectionString: server.url, max: 5 });
    await Promise.all([PostgresSink.createTables(opened), PostgresSink.createTables(opened)]);
    await opened.query('CREATE TABLE effects (job text NOT NULL, value text NOT NULL)');
  });

  afterAll(async () => {
    await opened?.end();
    await server?.stop();
    rmSync(dir, { recursive: true, force: true });
  });

  function pool(): Pool {
    return must(opened, 'the server is up');
  }

  function nextJob(): string {
    jobs += 1;
    return `job-${jobs}`;
  }

  function sinkOf(job: string): PostgresSink<string> {
    return new PostgresSink({
      pool: pool(),
      job,
      effect: async (client, points) => {
        const values = points.map(({ value }) => value);
        await client.query('INSERT INTO effects SELECT $1, unnest($2::text[])', [job, values]);
      },
    });
  }

  async function effectsOf(job: string): Promise<readonly string[]> {
    const { rows } = await pool().query('SELECT value FROM effects WHERE job = $1', [job]);
    return rows.map(({ value }) => value);
  }

  async function make(): Promise<SinkUnderTest> {
    const job = nextJob();
    return {
      sink: sinkOf(job),
      effects: () => effectsOf(job),
      segments: async () => {
        const text = 'SELECT count(*) AS count FROM polaris_fence_segment WHERE job = $1';
        return Number((await pool().query(text, [job])).rows[0]?.count);
      },
      // Done segments are merged by the next open.
      finishedSegmentsMax: POINTS,
    };
  }

  testSink(() => ({ make, runs: 25 }));

  test('a failed effect rolls the cursor back', async () => {
    const job = nextJob();
    let broken = true;
    const sink = new PostgresSink<string>({
      pool: pool(),
      job,
      effect: async (client, points) => {
        await client.query('INSERT INTO effects VALUES ($1, $2)', [job, String(points[0]?.point)]);
        if (broken) throw new Error('failed effect');
      },
    });
    const task = await sink.open({ start: 0, end: 2 }, 1);
    await expect(task.push(0, '')).rejects.toThrow('failed effect');
    expect(await effectsOf(job)).toEqual([]);
    broken = false;
    expect(await task.push(0, '')).toBe('pushed');
    expect(await effectsOf(job)).toEqual(['0']);
  });

  test('a caught error of a statement is no success, unless it was rolled back to a savepoint', async () => {
    await pool().query('CREATE TABLE keys (key text PRIMARY KEY)');
    await pool().query("INSERT INTO keys VALUES ('taken')");
    const insert = "INSERT INTO keys VALUES ('taken')";
    const careless = new PostgresSink<string>({
      pool: pool(),
      job: nextJob(),
      effect: async (client) => void (await client.query(insert).catch(() => {})),
    });
    const refused = (await careless.open({ start: 0, end: 2 }, 1)).push(0, '');
    await expect(refused).rejects.toMatchObject({ code: 'ROLLED_BACK' });
    const careful = new PostgresSink<string>({
      pool: pool(),
      job: nextJob(),
      effect: async (client) => {
        await client.query('SAVEPOINT before');
        await client.query(insert).catch(() => client.query('ROLLBACK TO before'));
      },
    });
    expect(await (await careful.open({ start: 0, end: 2 }, 1)).push(0, '')).toBe('pushed');
  });

  test('a session that the server ends between two statements of a push costs that push only', async () => {
    const job = nextJob();
    let isFirst = true;
    const sink = new PostgresSink<string>({
      pool: pool(),
      job,
      effect: async (client, points) => {
        const { rows } = await client.query('SELECT pg_backend_pid() AS pid');
        const ended = new Promise<void>((resolve) => client.once('end', resolve));
        if (isFirst) await pool().query('SELECT pg_terminate_backend($1)', [rows[0]?.pid]);
        if (isFirst) await ended;
        isFirst = false;
        await client.query('INSERT INTO effects SELECT $1, unnest($2::text[])', [job, points.map((one) => one.value)]);
      },
    });
    const task = await sink.open({ start: 0, end: 2 }, 1);
    await expect(task.push(0, '0')).rejects.toMatchObject({
      code: 'SERVICE_UNAVAILABLE',
      detail: expect.stringContaining('terminating connection due to administrator command'),
    });
    expect(await task.push(0, '0')).toBe('pushed');
    expect(await effectsOf(job)).toEqual(['0']);
  });

  test('two pushes that lock the same rows in another order both take effect', async () => {
    await pool().query('CREATE TABLE counters (id int PRIMARY KEY, total int NOT NULL)');
    await pool().query('INSERT INTO counters VALUES (1, 0), (2, 0)');
    const bothLocked = gate();
    let lockedCount = 0;
    const pushInOrder = async (ids: readonly number[]) => {
      const effect = async (client: PoolClient): Promise<void> => {
        for (const id of ids) {
          await client.query('UPDATE counters SET total = total + 1 WHERE id = $1', [id]);
          lockedCount += 1;
          if (lockedCount === 2) bothLocked.open();
          await bothLocked.passed;
        }
      };
      const task = await new PostgresSink<string>({ pool: pool(), job: nextJob(), effect }).open(
        { start: 0, end: 1 },
        1,
      );
      return task.push(0, '');
    };
    expect(await Promise.all([pushInOrder([1, 2]), pushInOrder([2, 1])])).toEqual(['pushed', 'pushed']);
    expect((await pool().query('SELECT total FROM counters')).rows).toEqual([{ total: 2 }, { total: 2 }]);
  });

  test('open waits for a running push in its range, and returns its point as done', async () => {
    const job = nextJob();
    const started = gate();
    const proceed = gate();
    const slow = new PostgresSink<string>({
      pool: pool(),
      job,
      effect: async () => {
        started.open();
        await proceed.passed;
      },
    });
    const older = await slow.open({ start: 0, end: 4 }, 1);
    const pushing = older.push(0, '0');
    await started.passed;
    const opening = sinkOf(job).open({ start: 0, end: 2 }, 2);
    await waitsForLock();
    proceed.open();
    expect(await pushing).toBe('pushed');
    expect((await opening).done).toEqual([{ start: 0, end: 1 }]);
  });

  test('an open that waited for the open of a newer lease in its range is rejected', async () => {
    const job = nextJob();
    await sinkOf(job).open({ start: 0, end: 2 }, 1);
    const client = await pool().connect();
    try {
      // An open that has locked the row of the job and written its segment, but not committed.
      await client.query('BEGIN');
      await client.query('SELECT 1 FROM polaris_fence_job WHERE job = $1 FOR UPDATE', [job]);
      await client.query('INSERT INTO polaris_fence_segment VALUES ($1, 2, 2, 6, 3)', [job]);
      const refused = expect(sinkOf(job).open({ start: 2, end: 4 }, 2)).rejects.toMatchObject({ code: 'STALE_EPOCH' });
      await waitsForLock();
      await client.query('COMMIT');
      await refused;
    } finally {
      client.release();
    }
  });

  test('a push that waited for the open of a newer lease is rejected', async () => {
    const job = nextJob();
    const older = await sinkOf(job).open({ start: 0, end: 4 }, 1);
    const client = await pool().connect();
    try {
      // An open that has changed the row but not committed.
      await client.query('BEGIN');
      await client.query('UPDATE polaris_fence_segment SET epoch = 2 WHERE job = $1', [job]);
      const pushing = older.push(0, '0');
      const refused = expect(pushing).rejects.toMatchObject({ code: 'STALE_EPOCH' });
      await waitsForLock();
      await client.query('COMMIT');
      await refused;
    } finally {
      client.release();
    }
    expect(await effectsOf(job)).toEqual([]);
  });

  test('pushes of two workers of one job do not wait for each other', async () => {
    const job = nextJob();
    const started = gate();
    const proceed = gate();
    const slow = new PostgresSink<string>({
      pool: pool(),
      job,
      effect: async () => {
        started.open();
        await proceed.passed;
      },
    });
    const left = await slow.open({ start: 0, end: 2 }, 1);
    const right = await sinkOf(job).open({ start: 2, end: 4 }, 2);
    const pushing = left.push(0, '0');
    await started.passed;
    expect(await right.push(2, '2')).toBe('pushed');
    // Opening an adjacent range does not wait either.
    expect((await sinkOf(job).open({ start: 4, end: 6 }, 3)).done).toEqual([]);
    proceed.open();
    expect(await pushing).toBe('pushed');
  });

  test('with a unique key, as in the guide, a repeated point leaves one row', async () => {
    await pool().query('CREATE TABLE mail (job text, point bigint, body text, PRIMARY KEY (job, point))');
    const insert = 'INSERT INTO mail VALUES ($1, $2, $3) ON CONFLICT DO NOTHING';
    for (let times = 0; times < 2; times++) await pool().query(insert, ['job', 7, `try ${times}`]);
    expect((await pool().query('SELECT body FROM mail')).rows).toEqual([{ body: 'try 0' }]);
  });

  /** Resolves once a session of the server waits for a lock. */
  async function waitsForLock(): Promise<void> {
    for (;;) {
      const text = "SELECT count(*) AS count FROM pg_stat_activity WHERE wait_event_type = 'Lock'";
      if (Number((await pool().query(text)).rows[0]?.count) > 0) return;
    }
  }
});

function gate(): { readonly passed: Promise<void>; readonly open: () => void } {
  let open = () => {};
  const passed = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { passed, open: () => open() };
}
