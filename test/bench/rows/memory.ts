/**
 * What a leader keeps after many jobs, of which it has the last ones. V8 returns garbage once it has seen little
 * allocation in its last ten samples, which an idle process takes every 8 s.
 */
import { always, type Benchmark, type Session } from '../benchmark.ts';
import { startNodes } from '../nodes.ts';
import { RawConnection } from '../raw-connection.ts';
import { residentMb } from './memory-idle.ts';

const JOBS = 10_000;
const IN_FLIGHT = 32;
const SETTLE_MS = 120_000;

/** A job without points is done at once. */
function jobOf(customer: number): object {
  const metadata = { command: ['notify', `customer-${customer}@example.org`] };
  return { name: 'exec', start: 0, end: 0, metadata };
}

async function startPolaris(dir: string): Promise<Session> {
  const { cluster, leader, url } = await startNodes(dir, 0);
  // The first voter to lead raises the protocol version once it knows the others.
  await cluster.until('a job without points', async () => {
    const { status } = await cluster.request(leader, 'POST', '/v1/jobs', jobOf(0));
    return status === 201 ? true : null;
  });
  let left = JOBS;
  await Promise.all(
    Array.from({ length: IN_FLIGHT }, async () => {
      const connection = await RawConnection.open(url);
      while (left > 0) {
        left -= 1;
        await connection.post('/v1/jobs', jobOf(left));
      }
      connection.close();
    }),
  );
  await new Promise((resolve) => setTimeout(resolve, SETTLE_MS));
  return { sample: async () => residentMb(cluster.pid(leader)), close: () => cluster.stop() };
}

export const benchmark: Benchmark = {
  title: 'Resident memory of a leader, two minutes after 10,000 jobs',
  unit: 'MB',
  goal: ['at-most', 120],
  isLong: true,
  polaris: { name: 'Polaris', missing: always, open: startPolaris },
  peer: null,
};
