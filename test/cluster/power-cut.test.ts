// @module-tag process
/**
 * All processes are killed at once, as in a power cut, and started again: no acknowledged change is lost.
 */
import { expect, test } from 'vitest';
import type { JobJson } from '../../src/protocol/api/jobs.ts';
import { byPoint, missingAndForeign, repeated } from './append-lines.ts';
import { type ClusterFixture, report, type Submission, startCluster, voters } from './harness.ts';

const COMMIT_EVERY = 10;
const POINTS = 900;

test('kill -9 of all nodes loses no acknowledged submit and repeats no committed point', async () => {
  const fixture = await startCluster(voters(2));
  const { cluster } = fixture;
  const options = { commitEvery: COMMIT_EVERY, taskSize: 100 };
  const { id } = await fixture.submit({
    name: 'append',
    start: 0,
    end: POINTS,
    metadata: fixture.sink('out', 5),
    options,
  });
  const submitting = submitUntilRefused(fixture);
  const before = await fixture.untilRanges(id, 'a third of the points', ({ done }) => pointsOf(done) >= POINTS / 3);

  await Promise.all(cluster.ids.map((node) => cluster.signal(node, 'SIGKILL')));
  const acknowledged = await submitting;
  const startedAt = Date.now();
  cluster.start();
  const leader = await cluster.leader();
  report(`${leader} leads ${Date.now() - startedAt} ms after the start`);

  const resumed = await fixture.ranges(id);
  for (const [start, end] of before.done) {
    expect(resumed.done.some((range) => range[0] <= start && end <= range[1])).toBe(true);
  }
  expect(acknowledged.length).toBeGreaterThan(0);
  for (const job of acknowledged) {
    const { name, start, end, metadata, options: filled } = job;
    expect(await fixture.job(job.id)).toMatchObject({ id: job.id, name, start, end, metadata, options: filled });
  }
  report(`${acknowledged.length} submits were acknowledged before the kill, and all are stored`);

  expect((await fixture.finished(id)).state).toBe('done');
  const verify = await fixture.verify(id);
  expect(verify).toMatchObject({ covered: true, missing: [], failed: [] });
  const lines = fixture.lines('out');
  expect(missingAndForeign(lines, POINTS)).toEqual([]);
  const points = byPoint(lines);
  for (const [start, end] of before.done) {
    for (let point = start; point < end; point++) expect(points.get(point)).toHaveLength(1);
  }
  // Only leases from before the cut were repeated, each point once.
  const again = repeated(lines);
  const repeats = again.map((line) => points.get(line.point) ?? []);
  expect(repeats.filter((executions) => executions.length > 2)).toEqual([]);
  const lastLost = Math.max(...again.map((line) => line.epoch));
  expect(repeats.filter((executions) => (executions.at(-1)?.epoch ?? 0) <= lastLost)).toEqual([]);
  for (const epoch of new Set(again.map((line) => line.epoch))) {
    expect(again.filter((line) => line.epoch === epoch).length).toBeLessThanOrEqual(COMMIT_EVERY);
  }
  for (const line of again) {
    expect(verify.reexecuted.some(({ start, end }) => start <= line.point && line.point < end)).toBe(true);
  }
  report(`${again.length} points ran again`);
});

/** Submits small jobs until no node answers, and returns those that were answered with 201. */
async function submitUntilRefused(fixture: ClusterFixture): Promise<JobJson[]> {
  const created: JobJson[] = [];
  for (let number = 0; number < 500; number++) {
    const node = fixture.cluster.ids[number % fixture.cluster.ids.length] ?? 'n1';
    const submission: Submission = {
      name: 'append',
      start: number,
      end: number + 1,
      metadata: fixture.sink('small'),
      options: { commitEvery: 1 + number },
    };
    const answer = await fixture.cluster.request(node, 'POST', '/v1/jobs', submission).catch(() => null);
    if (answer === null) return created;
    if (answer.status === 201) created.push(answer.body as JobJson);
  }
  return created;
}

function pointsOf(ranges: readonly (readonly [number, number])[]): number {
  return ranges.reduce((sum, [start, end]) => sum + (end - start), 0);
}
