/**
 * Both ends of a stream, for the rows that append and follow at the same time: Polaris on three nodes, and Redis
 * Streams.
 */
import { Redis } from 'ioredis';
import { redisServerPath, startRedis } from '../../chaos/servers.ts';
import { PolarisClient } from '../../src/index.ts';
import type { Contender } from './benchmark.ts';
import { startNodes } from './nodes.ts';

/** A new stream, and the number of rows that its follower has. */
export interface Ends {
  readonly append: (lines: readonly string[]) => Promise<unknown>;
  /** Resolves when the follower has so many rows. */
  readonly followed: (rows: number) => Promise<void>;
  readonly end: () => Promise<void>;
}

/** Counts rows for one waiter. */
class Counter {
  #rows = 0;
  #waiting: { readonly rows: number; readonly done: () => void } | null = null;

  add(rows: number): void {
    this.#rows += rows;
    if (this.#waiting !== null && this.#rows >= this.#waiting.rows) this.#waiting.done();
  }

  reached(rows: number): Promise<void> {
    if (this.#rows >= rows) return Promise.resolve();
    return new Promise((done) => {
      this.#waiting = { rows, done };
    });
  }
}

/** @param measure gets a stream without rows for each sample */
export function polarisStreams(measure: (ends: Ends) => Promise<number>): Contender {
  return {
    name: 'Polaris',
    missing: async () => null,
    open: async (dir) => {
      const { cluster, url } = await startNodes(dir, 0);
      const { streams } = new PolarisClient({ urls: [url] });
      let count = 0;
      return {
        sample: async () => {
          const name = `lines-${++count}`;
          await streams.append(name, { line: ['first'] });
          const counter = new Counter();
          const follow = async (): Promise<void> => {
            for await (const { batch } of streams.read(name, { follow: true, from: 1 })) counter.add(batch.numRows);
          };
          const following = follow();
          const end = async (): Promise<void> => {
            await streams.seal(name);
            await following;
          };
          return measure({
            append: (line) => streams.append(name, { line }),
            followed: (rows) => counter.reached(rows),
            end,
          });
        },
        close: () => cluster.stop(),
      };
    },
  };
}

/** Each write is synced, as those of Polaris are; there is one copy instead of two. */
export function redisStreams(measure: (ends: Ends) => Promise<number>): Contender {
  return {
    name: 'Redis Streams, one synced copy',
    missing: async () => (redisServerPath() === null ? 'redis-server is not installed' : null),
    open: async (dir) => {
      const server = await startRedis(dir);
      const [producer, reader] = [new Redis(server.port), new Redis(server.port)];
      await producer.config('SET', 'appendonly', 'yes');
      await producer.config('SET', 'appendfsync', 'always');
      let count = 0;
      return {
        sample: async () => {
          const key = `lines-${++count}`;
          const counter = new Counter();
          let isOver = false;
          const follow = async (): Promise<void> => {
            for (let last = '0'; !isOver; ) {
              const found = await reader.xread('COUNT', 1_000, 'BLOCK', 1_000, 'STREAMS', key, last);
              const rows = found?.[0]?.[1] ?? [];
              last = rows.at(-1)?.[0] ?? last;
              counter.add(rows.length);
            }
          };
          const following = follow();
          const append = async (lines: readonly string[]): Promise<void> => {
            const pipeline = producer.pipeline();
            for (const line of lines) pipeline.xadd(key, '*', 'line', line);
            await pipeline.exec();
          };
          const end = async (): Promise<void> => {
            isOver = true;
            await following;
          };
          return measure({ append, followed: (rows) => counter.reached(rows), end });
        },
        close: async () => {
          producer.disconnect();
          reader.disconnect();
          await server.stop();
        },
      };
    },
  };
}
