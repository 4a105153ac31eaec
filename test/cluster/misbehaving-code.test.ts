// @module-tag process
/**
 * Job code that exits, kills its process, loops or uses too much memory, next to a normal job on the same node.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { needs } from '../support/needs.ts';
import { expectExactlyOnce } from './append-lines.ts';
import { jobsFor, report, startCluster, voters, worker } from './harness.ts';

const MAX_ATTEMPTS = 2;
/** Half a second of CPU time at 100 ticks per second: more than a thread needs to start. */
const LOOPING_TICKS = 50;

/** The error of each job type. */
const ERRORS = {
  exiting: /process\.exit\(7\)/,
  killing: /job host was killed by SIGKILL/,
  hoarding: /memory|MB|MiB/i,
  looping: /taskTimeoutMs of 500 ms/,
} as const;
const OPTIONS: { readonly [name: string]: object } = {
  // The only one that never ends.
  looping: { taskTimeoutMs: 500 },
  // A low limit is reached sooner.
  hoarding: { memoryMb: 32 },
};

test('misbehaving code fails its own job only', async () => {
  const fixture = await startCluster(voters(4, ['n1']), jobsFor('misbehaving'));
  const { cluster } = fixture;
  const pids = cluster.ids.map((id) => cluster.pid(id));
  const good = await fixture.submit({
    ...{ name: 'append', start: 0, end: 600, metadata: fixture.sink('out', 10) },
    options: { taskSize: 100 },
  });
  const options = { taskSize: 2, maxAttempts: MAX_ATTEMPTS };
  const bad = [];
  for (const name of Object.keys(ERRORS)) {
    bad.push(await fixture.submit({ name, start: 0, end: 2, options: { ...options, ...OPTIONS[name] } }));
  }

  for (const { id, name } of bad) {
    const job = await fixture.finished(id);
    expect([name, job.state, job.progress.failed]).toEqual([name, 'failed', 2]);
    const { failed } = await fixture.ranges(id);
    expect(failed.map(({ start, end, attempts }) => [start, end, attempts])).toEqual([[0, 2, MAX_ATTEMPTS]]);
    const error = failed[0]?.error ?? '';
    expect(error).toMatch(ERRORS[name as keyof typeof ERRORS]);
    report(`${name}: ${error}`);
    expect((await fixture.polaris(['job', 'verify', id])).exit).toBe(3);
  }

  expect((await fixture.finished(good.id)).state).toBe('done');
  expect(await fixture.verify(good.id)).toMatchObject({ covered: true, missing: [], failed: [], reexecuted: [] });
  expectExactlyOnce(fixture.lines('out'), 600);
  expect(cluster.ids.map((id) => cluster.pid(id))).toEqual(pids);
});

test('cancelling a job with an endless loop ends its thread and frees its slot', needs('/proc'), async () => {
  const nodes = [...voters(0, ['n1']), worker('w1', 1)];
  const fixture = await startCluster(nodes, jobsFor('misbehaving'));
  const { cluster } = fixture;
  const pids = cluster.ids.map((id) => cluster.pid(id));
  const loop = await fixture.submit({ name: 'looping', start: 0, end: 10 });
  await fixture.untilRanges(loop.id, 'a task', ({ tasks }) => tasks.length === 1);
  const host = Number((await fixture.logged('w1', 'its job host', isHostOf(loop.id)))['pid']);
  const thread = await cluster.until('the looping thread', async () => loopingThread(host));
  // The only slot is in use, so this job waits.
  const next = await fixture.submit({ name: 'append', start: 0, end: 50, metadata: fixture.sink('out') });

  await fixture.cancel(loop.id);
  expect((await fixture.finished(next.id)).state).toBe('done');
  expectExactlyOnce(fixture.lines('out'), 50);
  expect(threadsOf(host)).not.toContain(thread);
  expect(await fixture.job(loop.id)).toMatchObject({ state: 'cancelled', progress: { done: 0, leased: 0 } });
  await cluster.until('an idle worker', async () => {
    const workers = (await cluster.status('n1'))?.workers;
    return workers?.every(({ busy }) => busy === 0) ? true : null;
  });
  expect(cluster.ids.map((id) => cluster.pid(id))).toEqual(pids);
});

function isHostOf(job: string): (record: { readonly [field: string]: unknown }) => boolean {
  return (record) => record['msg'] === 'job host started' && record['jobId'] === job;
}

/** Thread ids of a process; empty if it has ended. */
function threadsOf(pid: number): string[] {
  try {
    return readdirSync(`/proc/${pid}/task`);
  } catch {
    return [];
  }
}

/** A thread of a process, other than its main one, that has used much CPU time. */
function loopingThread(pid: number): string | null {
  const found = threadsOf(pid).find((thread) => {
    const stat = readFileSync(`/proc/${pid}/task/${thread}/stat`, 'utf8');
    // utime is the 14th field of proc(5); the second is a name in parentheses, which may have spaces.
    const utime = Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[11]);
    return thread !== String(pid) && utime >= LOOPING_TICKS;
  });
  return found ?? null;
}
