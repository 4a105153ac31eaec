// @module-tag process
/**
 * A disk that another program fills: the node stops with an error, starts again on the full disk, and has lost nothing.
 */
import { closeSync, openSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { mountSmall, unmount } from '../../chaos/disk-faults.ts';
import type { JobJson } from '../../src/protocol/api/jobs.ts';
import { needs } from '../support/needs.ts';
import {
  acknowledge,
  endOf,
  expectCaughtUp,
  expectJobCompletes,
  expectJobsStored,
  expectServesQuorum,
  smallJob,
} from './disk-checks.ts';
import { type ClusterFixture, prepareCluster, report, voters } from './harness.ts';

const DISK_KIBIBYTES = 16_384;
/** Two pages: more than the free part of the last page of the log. */
const JOB_BYTES = 8_192;

test(
  `a node with a full disk stops with DISK_FAILED, the others continue, and it starts again with all entries`,
  needs('mount'),
  async () => {
    const fixture = await prepareCluster(voters(1));
    const { cluster } = fixture;
    const disk = cluster.dataDir('n3');
    mountSmall(disk, DISK_KIBIBYTES);
    try {
      cluster.start();
      await cluster.leader();
      const jobs = await acknowledge(fixture, 5);
      await expectCaughtUp(fixture, 'n3', jobs);

      const ballast = join(disk, 'ballast');
      const ending = endOf(fixture, 'n3');
      fillUp(ballast);
      jobs.push(...(await submitUntilEnded(fixture, 'n3')));
      const end = await ending;
      expect(end).toMatchObject({ code: 1, signal: null });
      expect(end.errorLine).toMatch(/^polaris: DISK_FAILED: .*No space left on device/);
      expect(end.lines.at(-1)).toBe(end.errorLine);

      await expectJobsStored(fixture, jobs);
      await expectJobCompletes(fixture, 'without');

      cluster.start('n3');
      await expectCaughtUp(fixture, 'n3', jobs);
      rmSync(ballast);
      await expectServesQuorum(fixture, 'n3', jobs);
    } finally {
      // The directory of the fixture cannot be removed while the disk is mounted.
      await cluster.stop();
      unmount(disk);
    }
  },
);

/** Writes zeros until the disk is full. */
function fillUp(path: string): void {
  const file = openSync(path, 'w');
  const zeros = Buffer.alloc(4_096);
  try {
    while (writeSync(file, zeros) > 0);
  } catch (thrown) {
    expect(thrown).toMatchObject({ code: 'ENOSPC' });
  } finally {
    closeSync(file);
  }
}

/** Submits jobs until the node has ended. The other two acknowledge at least one of them. */
async function submitUntilEnded(fixture: ClusterFixture, id: string): Promise<JobJson[]> {
  const jobs: JobJson[] = [];
  do jobs.push(await fixture.submit(smallJob(JOB_BYTES)));
  while (fixture.cluster.running(id));
  report(`${id} ended after ${jobs.length} jobs of ${JOB_BYTES} bytes`);
  return jobs;
}
