/**
 * RedisSink when commands fail or the server may evict the fence, without a server.
 */
import { expect, test } from 'vitest';
import { RedisSink } from '../../../src/jobtype/sinks/redis.ts';

const RANGE = { start: 0, end: 4 };

/** A server that answers all scripts with `reply`, and the one that reads its memory with `info`. */
function sinkWith(reply: () => readonly string[], info = ''): RedisSink {
  const evalsha = async (): Promise<never> => {
    throw replyError('NOSCRIPT No matching script');
  };
  const run = async (text: string) => (text.includes("'INFO'") ? [info] : reply());
  return new RedisSink({ redis: { evalsha, eval: run }, job: 'job', command: 'RPUSH', key: 'lines' });
}

function replyError(text: string): Error {
  return Object.assign(new Error(text), { name: 'ReplyError' });
}

const memory = (limit: number, policy: string): string =>
  `# Memory\r\nused_memory:912384\r\nmaxmemory:${limit}\r\nmaxmemory_human:0B\r\nmaxmemory_policy:${policy}\r\n`;

test.each(['allkeys-lru', 'allkeys-lfu', 'allkeys-random'])(
  'a server with a memory limit and the policy %s is refused, with the setting to change',
  async (policy) => {
    const opening = sinkWith(() => ['done'], memory(1_000_000, policy)).open(RANGE, 1);
    await expect(opening).rejects.toMatchObject({ code: 'BAD_OPTION' });
    await expect(opening).rejects.toThrow(`set maxmemory-policy to noeviction instead of ${policy}`);
  },
);

test.each([
  ['without a limit', memory(0, 'allkeys-lru')],
  ['that refuses writes when it is full', memory(1_000_000, 'noeviction')],
  ['that evicts only keys with a time to live', memory(1_000_000, 'volatile-lru')],
  ['that does not tell', ''],
])('a server %s is accepted', async (_, info) => {
  expect((await sinkWith(() => ['done'], info).open(RANGE, 1)).done).toEqual([]);
});

test.each([
  new Error('Connection is closed.'),
  new Error('Command timed out'),
  Object.assign(new Error('Reached the max retries per request limit'), { name: 'MaxRetriesPerRequestError' }),
  replyError('LOADING Redis is loading the dataset in memory'),
  replyError("READONLY You can't write against a read only replica."),
  replyError(
    "ERR Error running script (call to f_1): @user_script:1: -OOM command not allowed when used memory > 'max",
  ),
])('a server is unavailable after "$message"', async (error) => {
  const opening = sinkWith(() => {
    throw error;
  }).open(RANGE, 1);
  await expect(opening).rejects.toMatchObject({ code: 'SERVICE_UNAVAILABLE' });
});

test.each(['WRONGTYPE Operation against a key', 'NOAUTH Authentication required.'])(
  'the refusal of a command stays what it is: %s',
  async (text) => {
    const opening = sinkWith(() => {
      throw replyError(text);
    }).open(RANGE, 1);
    await expect(opening).rejects.toThrow(text);
    await expect(opening).rejects.not.toHaveProperty('code');
  },
);
