/** How long a backfill holds a row lock at most, when its workers fall silent between a statement and its COMMIT. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from 'pg';
import { type Front, startFront } from '../../jobs/sql/faults-front.ts';
import type { Benchmark, Session } from '../benchmark.ts';
import { missing, startUsers, startWorkers, TITLE } from '../users-table.ts';

/** With the default `batchSeconds`; see docs/reference/sql-job.md. */
const LIMIT_SECONDS = 12;
const LOOK_MS = 20;
/** A transaction has its locks for no longer than its own age. */
const WRITERS = `SELECT extract(epoch FROM clock_timestamp() - xact_start)::float AS seconds
  FROM pg_stat_activity a JOIN pg_locks l USING (pid)
  WHERE application_name = 'polaris' AND relation = 'users'::regclass AND mode = 'RowExclusiveLock'`;

let usualSeconds = 0;

/** Returns the age in seconds of the oldest transaction that has written to the table, or null if there is none. */
async function ageOf(client: Client): Promise<number | null> {
  const { rows } = await client.query<{ seconds: number }>(WRITERS);
  return rows.length === 0 ? null : Math.max(...rows.map(({ seconds }) => seconds));
}

/** Whether a batch is committed. Earlier transactions are trials of the submit. */
async function hasBegun(client: Client): Promise<boolean> {
  return (await client.query('SELECT 1 FROM users WHERE id = 1 AND changes > 0')).rows.length > 0;
}

/** Holds the traffic until the server has ended all transactions. @returns the age of the last */
async function silence(client: Client, front: Front): Promise<number> {
  front.hold();
  let longest = 0;
  // A lock that is never freed would show as twice the limit.
  for (let age = await ageOf(client); age !== null && longest < 2 * LIMIT_SECONDS; age = await ageOf(client)) {
    longest = age;
    await sleep(LOOK_MS);
  }
  front.release();
  return longest;
}

async function open(dir: string): Promise<Session> {
  const users = await startUsers();
  const workers = await startWorkers(dir);
  const front = await startFront(users.port);
  const url = users.url.replace(`:${users.port}/`, `:${front.port}/`);
  const watched = async (): Promise<number> => {
    let [longest, isOver] = [0, false];
    const job = workers.backfill({ url }).finally(() => {
      isOver = true;
    });
    const watch = async () => {
      for (; !isOver; await sleep(LOOK_MS)) {
        const age = await ageOf(users.client);
        usualSeconds = Math.max(usualSeconds, age ?? 0);
        // The transaction that was seen may have sent its COMMIT already.
        if (age !== null && longest < 1 && (await hasBegun(users.client))) longest = await silence(users.client, front);
      }
    };
    await Promise.all([job, watch()]);
    if (longest < 1) throw new Error('no worker fell silent in a transaction');
    return longest;
  };
  return {
    async sample() {
      let seconds = 0;
      await users.measure(async () => {
        seconds = await watched();
      });
      return seconds;
    },
    async close() {
      await workers.stop();
      front.stop();
      await users.stop();
    },
  };
}

export const benchmark: Benchmark = {
  title: `${TITLE}: longest row lock of a worker that falls silent`,
  unit: 's',
  goal: ['at-most', LIMIT_SECONDS],
  isLong: true,
  polaris: { name: 'Polaris', missing, open },
  peer: null,
  remark: () => `otherwise ${usualSeconds.toFixed(2)} s`,
};
