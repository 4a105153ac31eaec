/**
 * A target is what the calls of a story reach: a service, or the table of a backfill. It records the calls, fails the
 * rows that must fail, and holds the call during which the command is to be killed.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import pg from 'pg';
import type { JobJson, RangesJson } from '../../src/protocol/api/jobs.ts';
import { BAD, type Command, type Row, rowName } from './story.ts';

export interface Call {
  readonly row: string;
  readonly outcome: 'done' | 'failed' | 'held';
}

export interface Effects {
  /** Each call since `prepare`, once per row of its chunk. A table sees only the committed ones. */
  readonly calls: readonly Call[];
  /** The rows that were called since `prepare`, sorted. */
  readonly called: readonly string[];
  /** The content of the table after a backfill. */
  readonly table?: readonly string[];
}

export interface NodeAddress {
  readonly url: string;
  readonly token?: string;
}

export interface Target {
  readonly url: string;
  prepare(command: Command): Promise<void>;
  /**
   * Returns true once a call is held and all earlier calls are committed, so that none of them may run again. An
   * at-most-once call is recorded before it begins.
   */
  isHolding(node: NodeAddress): Promise<boolean>;
  /** Answers the held calls and holds no more, for a job that outlives its command. */
  release?(): void;
  effects(): Promise<Effects>;
  close(): Promise<void>;
}

/** Longer than any story. */
const HOLD_SECONDS = 3_600;
const JSON_TYPE = { 'content-type': 'application/json' };

/** A request names its rows as `/ID:TEXT/ID:TEXT`. The quote in the answer has the price, and the account of the key. */
export async function startService(): Promise<Target> {
  let command: Command;
  let calls: Call[] = [];
  let heldPosition: number | null = null;
  let heldAnswers: (() => void)[] = [];
  const server = createServer(({ url = '', headers }, response) => {
    const names = url.split('/').slice(1);
    const positions = names.map((name) => command.rows.findIndex((row) => name === rowName(row)));
    const answer = positions.some((position) => fails(command, command.rows[position])) ? 'failed' : 'done';
    const outcome = positions.some((position) => isHeld(command, position)) ? 'held' : answer;
    const first = calls.length;
    for (const row of names) calls.push({ row, outcome });
    const account = /sk_(test|live)_/.exec(headers.authorization ?? '')?.[1] ?? 'test';
    const body = JSON.stringify({ quote: `price${command.price} account-${account}`, row: names[0] });
    const respond = (): void => {
      calls.splice(first, names.length, ...names.map((row): Call => ({ row, outcome: answer })));
      response.writeHead(answer === 'done' ? 200 : 422, JSON_TYPE).end(body);
    };
    if (outcome !== 'held') return respond();
    heldPosition = Math.min(...positions);
    heldAnswers.push(respond);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    async prepare(next) {
      command = next;
      calls = [];
      heldPosition = null;
      heldAnswers = [];
    },
    release() {
      command = { ...command, killPosition: null };
      for (const respond of heldAnswers) respond();
    },
    isHolding: async (node) =>
      heldPosition !== null && (command.flags.includes('at-most-once') || (await isSettledBelow(node, heldPosition))),
    effects: async () => ({ calls, called: [...new Set(calls.map(({ row }) => row))].sort() }),
    close: async () => server.close().closeAllConnections(),
  };
}

/** The statement of the backfill fails where `divisor` is 0, and sleeps for `delay` seconds. */
export async function createTable(url: string): Promise<Target> {
  const client = new pg.Client(url);
  await client.connect();
  await client.query(
    'CREATE TABLE story (id int PRIMARY KEY, text text, divisor int, delay int, calls int DEFAULT 0, answer text)',
  );
  const SLEEPERS = "FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'";
  const read = async () => (await client.query('SELECT id, text, calls, answer FROM story ORDER BY id')).rows;
  let callsBefore = new Map<number, number>();
  return {
    url,
    async prepare(command) {
      const rows = command.rows.toSorted((one, other) => one.id - other.id);
      await client.query('DELETE FROM story WHERE id <> ALL ($1)', [rows.map(({ id }) => id)]);
      for (const [position, row] of rows.entries()) {
        await client.query(
          'INSERT INTO story VALUES ($1, $2, $3, $4) ON CONFLICT (id) DO UPDATE SET text = $2, divisor = $3, delay = $4',
          [row.id, row.text, fails(command, row) ? 0 : 1, isHeld(command, position) ? HOLD_SECONDS : 0],
        );
      }
      callsBefore = new Map((await read()).map(({ id, calls }) => [id, calls]));
    },
    // The table has the progress of a backfill, so a kill loses no batch that has ended.
    isHolding: async () => (await client.query(`SELECT ${SLEEPERS}`)).rowCount !== 0,
    async effects() {
      await client.query(`SELECT pg_terminate_backend(pid) ${SLEEPERS}`);
      const rows = await read();
      const changed = rows.filter(({ id, calls }) => calls !== callsBefore.get(id));
      return {
        calls: changed.flatMap((row) =>
          Array<Call>(row.calls - callsBefore.get(row.id)!).fill({ row: rowName(row), outcome: 'done' }),
        ),
        called: changed.map(rowName).sort(),
        table: rows.map(({ id, calls, answer }) => `${id} ×${calls} ${answer}`),
      };
    },
    close: () => client.end(),
  };
}

function fails({ failingId }: Command, row: Row | undefined): boolean {
  return row?.text === BAD || row?.id === failingId;
}

function isHeld({ killPosition }: Command, position: number): boolean {
  return killPosition !== null && position >= killPosition;
}

/** Returns true if each point below the position is done or has failed in the newest job of the node. */
async function isSettledBelow({ url, token }: NodeAddress, position: number): Promise<boolean> {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const get = async (path: string): Promise<unknown> => (await fetch(`${url}/v1/jobs${path}`, { headers })).json();
  const [job] = ((await get('')) as { readonly jobs: readonly JobJson[] }).jobs;
  if (job === undefined) return false;
  const { done, failed } = (await get(`/${job.id}/ranges`)) as RangesJson;
  const settled = [...done, ...failed.map(({ start, end }) => [start, end] as const)];
  return settled.reduce((sum, [start, end]) => sum + Math.max(0, Math.min(end, position) - start), 0) === position;
}
