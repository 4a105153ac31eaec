/**
 * Both ends of running totals: sentences go in, and a follower counts the totals that come out. Polaris runs
 * `running-totals` on three nodes. Redis has a consumer group, whose consumer commits counts, totals and
 * acknowledgement by one script, so it is exact as well.
 */
import { EventEmitter, once } from 'node:events';
import { Redis } from 'ioredis';
import { redisServerPath, startRedis } from '../../chaos/servers.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { always, type Contender } from './benchmark.ts';
import { childPids } from './cpu-time.ts';
import { startNodes } from './nodes.ts';
import { residentMb } from './rows/memory-idle.ts';

export const WORDS_PER_LINE = 5;

/** Appends lines, and resolves when the follower has as many totals as all lines so far have words. */
export type Count = (lines: readonly string[]) => Promise<void>;

class Totals extends EventEmitter {
  #expected = 0;
  #followed = 0;

  add(rows: number): void {
    this.#followed += rows;
    this.emit('rows');
  }

  counting(append: (lines: readonly string[]) => Promise<unknown>): Count {
    this.setMaxListeners(0);
    return async (lines) => {
      this.#expected += lines.length * WORDS_PER_LINE;
      const expected = this.#expected;
      await append(lines);
      while (this.#followed < expected) await once(this, 'rows');
    };
  }
}

/** All samples go through one stream and one job. @param memory gets the MB of all processes after each */
export function polarisTotals(measure: (count: Count) => Promise<number>, memory: number[] = []): Contender {
  return {
    name: 'Polaris',
    missing: always,
    open: async (dir) => {
      const { cluster, url } = await startNodes(dir, 1);
      const client = new PolarisClient({ urls: [url] });
      await cluster.until('streams', () => client.streams.set('lines').catch(() => null));
      const { id } = await client.submit({ name: 'running-totals', input: 'lines' });
      const totals = new Totals();
      const follow = async (): Promise<void> => {
        for await (const batch of client.results.loadStream(id, { follow: true })) totals.add(batch.numRows);
      };
      const following = follow();
      const count = totals.counting((line) => client.streams.append('lines', { line }));
      return {
        sample: async () => {
          const figure = await Promise.race([measure(count), following.then(() => Number.NaN)]);
          const pids = cluster.ids.flatMap((node) => [cluster.pid(node), ...childPids(cluster.pid(node))]);
          memory.push(pids.reduce((sum, pid) => sum + residentMb(pid), 0));
          return figure;
        },
        close: () =>
          Promise.all([client.streams.seal('lines'), following])
            .then(() => {})
            .finally(() => cluster.stop()),
      };
    },
  };
}

/**
 * Arguments: the id of a line, then its words, and so on. One entry has the totals of a line, which is cheaper than one
 * for each.
 */
const COMMIT = `
for at = 1, #ARGV, 2 do
  if redis.call('XACK', 'lines', 'counters', ARGV[at]) == 1 then
    local fields = {}
    for word in string.gmatch(ARGV[at + 1], '%S+') do
      fields[#fields + 1] = word
      fields[#fields + 1] = redis.call('HINCRBY', 'counts', word, 1)
    end
    redis.call('XADD', 'totals', '*', unpack(fields))
  end
end`;
const READ = ['COUNT', 1_000, 'BLOCK', 1_000, 'STREAMS'] as const;

/**
 * One consumer, since several would count the lines out of order. Each write is synced; there is one copy instead of
 * two.
 */
export function redisTotals(measure: (count: Count) => Promise<number>): Contender {
  return {
    name: 'Redis Streams with a consumer group, one synced copy',
    missing: async () => (redisServerPath() === null ? 'redis-server is not installed' : null),
    open: async (dir) => {
      const server = await startRedis(dir);
      const [producer, consumer, reader] = [new Redis(server.port), new Redis(server.port), new Redis(server.port)];
      await producer.config('SET', 'appendonly', 'yes', 'appendfsync', 'always', 'auto-aof-rewrite-percentage', '0');
      await producer.xgroup('CREATE', 'lines', 'counters', '$', 'MKSTREAM');
      const totals = new Totals();
      let isOver = false;
      const consume = async (): Promise<void> => {
        while (!isOver) {
          const found = (await consumer.xreadgroup('GROUP', 'counters', 'one', ...READ, 'lines', '>')) as
            | [string, [string, string[]][]][]
            | null;
          const words = (found?.[0]?.[1] ?? []).flatMap(([id, [, line = '']]) => [
            id,
            line
              .toLowerCase()
              .match(/\p{L}+/gu)
              ?.join(' ') ?? '',
          ]);
          if (words.length > 0) await consumer.eval(COMMIT, 0, ...words);
        }
      };
      const follow = async (): Promise<void> => {
        for (let last = '0'; !isOver; ) {
          const entries = (await reader.xread(...READ, 'totals', last))?.[0]?.[1] ?? [];
          last = entries.at(-1)?.[0] ?? last;
          totals.add(entries.reduce((sum, [, fields]) => sum + fields.length / 2, 0));
        }
      };
      const running = Promise.all([consume(), follow()]);
      const count = totals.counting((lines) =>
        producer.pipeline(lines.map((line) => ['xadd', 'lines', '*', 'line', line])).exec(),
      );
      return {
        sample: () => measure(count),
        close: async () => {
          isOver = true;
          await running;
          for (const connection of [producer, consumer, reader]) connection.disconnect();
          await server.stop();
        },
      };
    },
  };
}
