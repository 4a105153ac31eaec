/**
 * The first query of a node, which starts its engine and loads the rows. `BENCH_RELEASE` names a built checkout of
 * e3ef97b.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { always, type Benchmark, type Session, timed } from '../benchmark.ts';
import { startWithTrades } from '../trades.ts';

const RELEASE = process.env['BENCH_RELEASE'];

async function open(dir: string, program?: string): Promise<Session> {
  const sample = async (): Promise<number> => {
    const own = await mkdtemp(join(dir, 'node-'));
    const { ask, close } = await startWithTrades(own, program);
    try {
      return await timed(ask);
    } finally {
      await close();
      await rm(own, { recursive: true });
    }
  };
  return { sample, close: async () => undefined };
}

export const benchmark: Benchmark = {
  title: 'The first GROUP BY over 10,000,000 rows',
  unit: 'ms',
  goal: ['at-most', 3],
  polaris: { name: 'Polaris', missing: always, open },
  peer: {
    name: 'Polaris of protocol version 6',
    missing: async () => (RELEASE === undefined ? 'BENCH_RELEASE is not set' : null),
    open: (dir) => open(dir, join(RELEASE ?? '', 'dist/bin/polaris.js')),
  },
};
