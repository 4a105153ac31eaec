/**
 * Checks for tests with disk faults: how a node ended, whether acknowledged jobs are stored, whether the cluster still
 * works, and whether a restarted node has caught up.
 */
import { randomUUID } from 'node:crypto';
import { expect } from 'vitest';
import type { JobJson } from '../../src/protocol/api/jobs.ts';
import { expectExactlyOnce } from './append-lines.ts';
import type { ClusterFixture, Submission } from './harness.ts';

const POINTS = 100;

/** How a process ended. */
export interface End {
  readonly code: number | null;
  readonly signal: string | null;
  /** Its stderr since the call. */
  readonly lines: readonly string[];
  /** The line `polaris: CODE: detail`. */
  readonly errorLine: string;
}

/** Waits until a running node has ended. */
export async function endOf(fixture: ClusterFixture, id: string): Promise<End> {
  const before = fixture.logText(id).length;
  const end = await fixture.cluster.ended(id);
  const lines = fixture.logText(id).slice(before).trimEnd().split('\n');
  return { ...end, lines, errorLine: lines.find((line) => line.startsWith('polaris: ')) ?? '' };
}

/** Starts a node that is expected to fail, and returns how it ended. */
export function startAndFail(fixture: ClusterFixture, id: string): Promise<End> {
  fixture.cluster.start(id);
  return endOf(fixture, id);
}

/** A job with one point and a record of at least `paddingBytes`. */
export function smallJob(paddingBytes = 0): Submission {
  const metadata = { command: ['true', 'x'.repeat(paddingBytes)] };
  return { id: randomUUID(), name: 'exec', start: 0, end: 1, metadata };
}

/** Submits small jobs one after the other, and returns them as they were acknowledged. */
export async function acknowledge(fixture: ClusterFixture, count: number): Promise<JobJson[]> {
  const jobs: JobJson[] = [];
  while (jobs.length < count) jobs.push(await fixture.submit(smallJob()));
  return jobs;
}

/** The cluster returns all acknowledged jobs unchanged. */
export async function expectJobsStored(fixture: ClusterFixture, jobs: readonly JobJson[]): Promise<void> {
  expect(jobs.length).toBeGreaterThan(0);
  for (const job of jobs) expect(await fixture.job(job.id)).toMatchObject(specOf(job));
}

/**
 * The node has applied all entries that were committed before the call, and its own state has all acknowledged jobs.
 */
export async function expectCaughtUp(fixture: ClusterFixture, id: string, jobs: readonly JobJson[]): Promise<void> {
  const { cluster } = fixture;
  const commitIndex = (await cluster.status(await cluster.leader()))?.commitIndex ?? Number.POSITIVE_INFINITY;
  await cluster.until(`${id} at index ${commitIndex}`, async () => {
    const status = await cluster.status(id);
    return status !== null && status.appliedIndex >= commitIndex ? status : null;
  });
  for (const job of jobs) {
    const answer = await cluster.request(id, 'GET', `/v1/jobs/${job.id}?consistency=local`);
    expect(answer.body).toMatchObject(specOf(job));
  }
}

/** A new job completes on the running nodes. */
export async function expectJobCompletes(fixture: ClusterFixture, name: string): Promise<void> {
  const { id } = await fixture.submit({ name: 'append', start: 0, end: POINTS, metadata: fixture.sink(name) });
  expect((await fixture.finished(id)).state).toBe('done');
  expectExactlyOnce(fixture.lines(name), POINTS);
}

/** Kills another of three voters, so that no entry can be committed without the disk of `id`. */
export async function expectServesQuorum(fixture: ClusterFixture, id: string, jobs: readonly JobJson[]): Promise<void> {
  const { cluster } = fixture;
  const leader = await cluster.leader();
  const victim = leader === id ? cluster.ids.find((other) => other !== id && cluster.running(other)) : leader;
  await cluster.signal(victim ?? leader, 'SIGKILL');
  await cluster.leader();
  await expectJobCompletes(fixture, `quorum-with-${id}`);
  await expectJobsStored(fixture, jobs);
}

function specOf({ id, name, start, end, metadata, options }: JobJson): object {
  return { id, name, start, end, metadata, options };
}
