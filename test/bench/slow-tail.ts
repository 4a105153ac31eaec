/**
 * 600 programs on 12 slots, of which the last 120 take 200 times as long as the others. The best possible time is
 * 10.2 s.
 */
import { PolarisClient } from '../../src/index.ts';
import { always, type Benchmark, type Session, timed } from './benchmark.ts';
import { runIn } from './local-run.ts';
import { startNodes } from './nodes.ts';
import { lines } from './programs.ts';
import { programVersion } from './versions.ts';

type Metadata = NonNullable<Parameters<PolarisClient['submit']>[0]['metadata']>;

const POINTS = 600;
const NODES = 3;
const SLOTS = 12;

/** A line of `sh` that works this point. */
export function sleepOf(point: string): string {
  return `if [ ${point} -lt 480 ]; then sleep 0.005; else sleep 1; fi`;
}

export function slowTail(each: 'row' | 'range', metadata: Metadata, ratioMax: number): Benchmark {
  return {
    title: `480 points of 5 ms, then 120 of 1 s, on 12 slots: one program per ${each}`,
    unit: 'ms',
    goal: ['at-most', ratioMax],
    isLong: true,
    polaris: { name: 'Polaris', missing: always, open: (dir) => job(dir, metadata) },
    peer: {
      name: `\`parallel -j${SLOTS}\``,
      missing: async () => (programVersion('parallel') === null ? 'GNU parallel is not installed' : null),
      open: async (dir) => ({
        sample: () => timed(() => runIn(dir, 'parallel', [`-j${SLOTS}`, sleepOf('{}')], lines(POINTS))),
        close: async () => undefined,
      }),
    },
  };
}

async function job(dir: string, metadata: Metadata): Promise<Session> {
  const { cluster, leader, url } = await startNodes(dir, SLOTS / NODES, { count: NODES });
  await cluster.until('all workers', async () =>
    (await cluster.status(leader))?.workers.length === NODES ? true : null,
  );
  const client = new PolarisClient({ urls: [url] });
  const run = async (): Promise<void> => {
    const { id } = await client.submit({ name: 'exec', start: 0, end: POINTS, metadata });
    const { state } = await client.wait(id);
    if (state !== 'done') throw new Error(`job ${id} is ${state}`);
  };
  return { sample: () => timed(run), close: () => cluster.stop() };
}
