/**
 * PostgresSink when statements fail, sessions end and the server is away, without a server.
 */
import type { PoolClient } from 'pg';
import { expect, test } from 'vitest';
import { must } from '../../../src/base/assert.ts';
import { PostgresSink } from '../../../src/jobtype/sinks/postgres.ts';
import { TRANSACTION_ATTEMPTS_MAX } from '../../../src/jobtype/sinks/postgres-transaction.ts';
import type { FencedTask } from '../../../src/jobtype/sinks/types.ts';
import { StandIn, socketError, sqlError } from './postgres-stand-in.ts';

const UNAVAILABLE = { code: 'SERVICE_UNAVAILABLE' };
const ROLLED_BACK = { code: 'ROLLED_BACK' };

function open(server: StandIn, effect: (client: PoolClient) => Promise<void>): Promise<FencedTask<string>> {
  return new PostgresSink<string>({ pool: server.pool, job: 'job', effect }).open({ start: 0, end: 4 }, 1);
}

/** What Node throws when it has tried all addresses of a host. */
function allRefused(): Error {
  return Object.assign(new AggregateError([socketError('ECONNREFUSED', 'connect')]), { code: 'ECONNREFUSED' });
}

const insert = async (client: PoolClient): Promise<void> => {
  await client.query('INSERT INTO letters VALUES (0)');
};

const duplicateKey = (text: string): void => {
  if (text.startsWith('INSERT INTO letters')) throw sqlError('23505', 'duplicate key');
};

test('a push whose effect caught the error of a statement is no success', async () => {
  const server = new StandIn();
  const task = await open(server, (client) => insert(client).catch(() => {}));
  expect(await task.push(0, 'a')).toBe('pushed');
  server.refuse = duplicateKey;
  await expect(task.push(0, 'a')).rejects.toMatchObject(ROLLED_BACK);
  await expect(task.push(0, 'a')).rejects.toThrow(/its error was caught/);
});

test('a push whose effect ended the transaction is no success', async () => {
  const task = await open(new StandIn(), async (client) => {
    await client.query('ROLLBACK');
  });
  await expect(task.push(0, 'a')).rejects.toMatchObject(ROLLED_BACK);
});

test('the end of a session during a push is an error of the push, and the next push gets another session', async () => {
  const server = new StandIn({ max: 1 });
  let isLost = true;
  const task = await open(server, async (client) => {
    if (isLost) must(server.sessions.at(-1), 'a session is in use').lose();
    await insert(client);
  });
  await expect(task.push(0, 'a')).rejects.toMatchObject(UNAVAILABLE);
  isLost = false;
  expect(await task.push(0, 'a')).toBe('pushed');
  expect(server.sessions).toHaveLength(2);
  // That of the pool, which listens while the session is idle.
  expect(server.sessions[1]?.listenerCount('error')).toBe(1);
  expect(server.crashes).toBe(0);
});

test('the end of an idle session does not end the process, and the next push gets another session', async () => {
  const server = new StandIn();
  const task = await open(server, insert);
  must(server.sessions[0], 'the sink has used a session').lose();
  expect(await task.push(0, 'a')).toBe('pushed');
  expect(server.sessions).toHaveLength(2);
  expect(server.crashes).toBe(0);
});

test.each([
  ['refuses connections', socketError('ECONNREFUSED', 'connect')],
  ['has several addresses, and none of them answers', allRefused()],
  ['has a name that cannot be resolved at the moment', socketError('ENOTFOUND', 'getaddrinfo')],
  ['does not answer in time', new Error('timeout exceeded when trying to connect')],
  ['closes the connection at once', new Error('Connection terminated unexpectedly')],
  ['starts', sqlError('57P03', 'the database system is starting up')],
  ['has no free connections', sqlError('53300', 'sorry, too many clients already')],
])('a server that %s is unavailable', async (_, error) => {
  const server = new StandIn();
  server.connecting = () => {
    throw error;
  };
  await expect(open(server, insert)).rejects.toMatchObject(UNAVAILABLE);
});

test.each([
  ['is a standby', '25006', UNAVAILABLE],
  ['has a full disk', '53100', UNAVAILABLE],
  ['lacks the table', '42P01', { code: '42P01' }],
  ['cancels the statement', '57014', { code: '57014' }],
])('a push to a server that %s throws the error of the right kind', async (_, code, expected) => {
  const server = new StandIn();
  const task = await open(server, insert);
  server.refuse = (text) => {
    if (text.startsWith('INSERT INTO letters')) throw sqlError(code, 'no');
  };
  await expect(task.push(0, 'a')).rejects.toMatchObject(expected);
});

test('a wrong password, a session that idled too long and an error of another service stay what they are', async () => {
  const server = new StandIn();
  server.connecting = () => {
    throw sqlError('28P01', 'password authentication failed');
  };
  await expect(open(server, insert)).rejects.toMatchObject({ code: '28P01' });
  server.connecting = () => {};
  const other = await open(server, async () => {
    throw socketError('ECONNREFUSED', 'connect');
  });
  await expect(other.push(0, 'a')).rejects.toMatchObject({ code: 'ECONNREFUSED' });
  const idle = await open(server, async (client) => {
    must(server.sessions.at(-1), 'a session is in use').lose(sqlError('25P03', 'idle-in-transaction timeout'));
    await insert(client);
  });
  await expect(idle.push(0, 'a')).rejects.toThrow(/not queryable/);
});

test('a statement without an answer is too slow if the server answers others, which otherwise is unavailable', async () => {
  const server = new StandIn({ max: 1 });
  const task = await open(server, insert);
  server.refuse = (text) => {
    if (text.startsWith('INSERT INTO letters') || text === 'ROLLBACK') throw new Error('Query read timeout');
  };
  await expect(task.push(0, 'a')).rejects.toThrow('Query read timeout');
  server.connecting = () => {
    throw socketError('ETIMEDOUT', 'connect');
  };
  // The session of the check is still open.
  await expect(task.push(0, 'a')).rejects.toMatchObject(UNAVAILABLE);
});

test.each(['40P01', '40001'])('a transaction that fails with %s is repeated', async (code) => {
  const server = new StandIn();
  let failures = 2;
  const task = await open(server, insert);
  server.refuse = (text) => {
    if (text.startsWith('INSERT INTO letters') && failures-- > 0) throw sqlError(code, 'conflict');
  };
  expect(await task.push(0, 'a')).toBe('pushed');
  expect(failures).toBe(-1);
});

test('a transaction that always fails with a deadlock is repeated a bounded number of times', async () => {
  const server = new StandIn();
  const task = await open(server, insert);
  server.refuse = (text) => {
    if (text.startsWith('INSERT INTO letters')) throw sqlError('40P01', 'deadlock detected');
  };
  server.statements.length = 0;
  await expect(task.push(0, 'a')).rejects.toMatchObject({ code: '40P01' });
  expect(server.statements.filter((text) => text.startsWith('BEGIN'))).toHaveLength(TRANSACTION_ATTEMPTS_MAX);
});
