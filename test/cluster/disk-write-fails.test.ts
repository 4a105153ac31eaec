// @module-tag process
/**
 * A disk that fails a sync: the node stops at once, and recovers from its disk.
 *
 * Only one sync fails. The kernel may have dropped the pages, and reports success for the next sync, so a node that
 * tried again would acknowledge entries that are not on disk.
 */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { tamperWithSync } from '../../chaos/disk-faults.ts';
import { needs } from '../support/needs.ts';
import { nightly } from '../support/tiers.ts';
import {
  acknowledge,
  endOf,
  expectCaughtUp,
  expectJobCompletes,
  expectJobsStored,
  expectServesQuorum,
  smallJob,
} from './disk-checks.ts';
import { report, startCluster, voters } from './harness.ts';

test(
  `a leader whose fdatasync fails with EIO stops with DISK_FAILED without another sync, and recovers when it is restarted`,
  nightly(needs('strace -p')),
  async () => {
    const fixture = await startCluster(voters(1));
    const { cluster } = fixture;
    const jobs = await acknowledge(fixture, 5);
    const leader = await cluster.leader();
    const ending = endOf(fixture, leader);
    await using tampering = await tamperWithSync(cluster.pid(leader), 'error=EIO:when=1', join(fixture.dir, 'trace'));
    const failedAt = Date.now();
    // The job has an id, so its submit is retried safely until a node answers.
    jobs.push(await fixture.submit(smallJob()));

    const end = await ending;
    report(`${leader} ended ${Date.now() - failedAt} ms after the fault was set`);
    expect(end).toMatchObject({ code: 1, signal: null });
    expect(end.errorLine).toMatch(/^polaris: DISK_FAILED: .*Input\/output error/);
    expect(end.lines.at(-1)).toBe(end.errorLine);
    await tampering.end();
    const syncs = tampering
      .trace()
      .split('\n')
      // A node whose program has no code cache yet writes and syncs one when it ends.
      .filter((line) => /\bf(data)?sync\(/.test(line) && line.includes(cluster.dataDir(leader)))
      // A new blob store syncs the id of its cluster, which nothing here waits for.
      .filter((line) => !line.includes(join(cluster.dataDir(leader), 'blobs')));
    expect(syncs[0]).toContain('EIO (Input/output error) (INJECTED)');
    expect(syncs.slice(1)).toEqual([]);

    const next = await cluster.leader();
    expect(next).not.toBe(leader);
    await expectJobsStored(fixture, jobs);
    await expectJobCompletes(fixture, 'without');

    cluster.start(leader);
    await expectCaughtUp(fixture, leader, jobs);
    await expectServesQuorum(fixture, leader, jobs);
  },
);
