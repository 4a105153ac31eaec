// @module-tag process
/**
 * The job type `sql` in a cluster: kill -9 of a worker and of the leader, a failover to a lagging replica and a crash
 * of the database leave each row changed exactly once.
 */

import { expect, test } from 'vitest';
import { report, shareCluster, voters } from '../../cluster/harness.ts';
import { needs } from '../../support/needs.ts';
import { nightly } from '../../support/tiers.ts';
import { LAZY_SERVERS, runUnderFaults } from './faults.ts';

const ROWS = 30_000;

const fixture = shareCluster(voters(1));

for (const server of LAZY_SERVERS) {
  // In the gate, fence.test.ts loses commits of MySQL, without a cluster.
  const options = server.need === 'postgres' ? needs(server.need) : nightly(needs(server.need));
  test(`each row of ${server.name} is changed once, although commits are lost`, options, async () => {
    const faults = ['worker', 'leader', 'failover', 'crash'] as const;
    const { cluster } = fixture();
    const { job, changes, injected } = await runUnderFaults({ cluster, server, rows: ROWS, batchRows: 200, faults });
    report(injected.map(({ fault, lost }) => `${fault} lost ${lost}`).join(', '));
    expect(injected.find(({ fault }) => fault === 'failover')?.lost).toBeGreaterThan(0);
    expect(changes).toEqual({ 1: ROWS });
    expect(job).toMatchObject({ state: 'done', sink: { changed: ROWS, confirmedAt: expect.any(String) } });
  });
}
