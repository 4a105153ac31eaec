// @module-tag process
import { execFileSync } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { TERMINATE_GRACE_MS } from '../../../src/base/limits.ts';
import { needs } from '../../support/needs.ts';
import { LONGER_THAN_STALL_MS } from '../../support/stalls.ts';
import { testDirectory } from '../../support/test-directory.ts';
import { inMs, isRunning, openBench, processEnd, processStart, processStop } from './harness.ts';

/** Runs job code that fails at point 4 of 10 in the given way. */
async function ended(how: string) {
  const bench = await openBench({ commit: true });
  const epoch = bench.run('misbehave', { metadata: { at: 4, how }, commitEvery: 100 });
  return { bench, epoch, ending: await bench.ending(epoch) };
}

describe('job code that fails', () => {
  it('a throw fails the task at the point that threw', async () => {
    const { epoch, ending } = await ended('throw');
    expect(ending).toEqual({ epoch, cursor: 4, begun: 5, ending: 'fail', error: 'no such user' });
  });

  it('code can say that no further attempt can succeed', async () => {
    const { epoch, ending } = await ended('throw-for-good');
    expect(ending).toEqual({ epoch, cursor: 4, begun: 5, ending: 'fail', error: 'no such user', nonRetryable: true });
  });

  it('a thread goes on after such an error, unless the code has left something running', async () => {
    const bench = await openBench({ commit: true });
    const errors: string[] = [];
    for (const leavesTimer of [false, true, false]) {
      const epoch = bench.run('misbehave', { metadata: { at: 4, how: 'count-refusals', leavesTimer } });
      errors.push((await bench.ending(epoch)).error);
    }
    expect(errors).toEqual([1, 2, 1].map((count) => `refusal ${count} of this thread`));
    expect(bench.lines().join()).not.toContain('refusal');
  });

  /** Runs these attempts in one slot, and returns how many errors its thread had seen at each of them. */
  async function errorCounts(...attempts: readonly object[]): Promise<number[]> {
    const bench = await openBench({ commit: true, slots: 1 });
    const counts: number[] = [];
    for (const fields of attempts) {
      const epoch = bench.run('misbehave', { metadata: { at: 0, how: 'count-errors', ...fields } });
      counts.push(Number(/error (\d) of/.exec((await bench.ending(epoch)).error)?.[1] ?? 0));
    }
    return counts;
  }

  it('a thread ends at its second error in a row, and a done point between them keeps it', async () => {
    expect(await errorCounts({}, { at: 4 }, { at: -1 }, {}, {}, {})).toEqual([1, 2, 0, 3, 4, 1]);
  });

  it('a thread outlasts any number of requests to wait, but neither a pause nor work that is left', async () => {
    const [wait, pause] = [{ asks: 'wait' }, { asks: 'pause' }];
    const counts = await errorCounts(wait, wait, wait, pause, { ...wait, leavesTimer: true }, wait);
    expect(counts).toEqual([1, 2, 3, 4, 1, 1]);
  });

  it('an open socket ends the thread after an error, unless the code has asked to wait', async () => {
    expect(await errorCounts({ how: 'open-pool' }, { asks: 'wait' }, {}, {})).toEqual([0, 1, 2, 1]);
  });

  it.each(['miss-service', 'miss-service-unawaited'])(
    'code that cannot reach a service gives its task back, with the reason: %s',
    async (how) => {
      const { epoch, ending } = await ended(how);
      expect(ending).toEqual({ epoch, cursor: 4, begun: 5, ending: 'release', error: 'the mail server is away' });
    },
  );

  it('code that was asked to wait gives its task back, with the time', async () => {
    const { epoch, ending } = await ended('asked-to-wait');
    const error = 'retry after 30 s: the mail server answered 429';
    expect(ending).toEqual({ epoch, cursor: 4, begun: 5, ending: 'release', error });
  });

  it('a wait without a time is an error of the code', async () => {
    const { ending } = await ended('asked-to-wait-for-nothing');
    const error = 'BAD_OPTION: retryAfter(NaN): the time must be a number of seconds';
    expect(ending).toMatchObject({ ending: 'fail', error });
  });

  it('a failed attempt ends only when none of its code runs any more', async () => {
    const bench = await openBench({ commit: true });
    const epoch = bench.run('misbehave', { metadata: { at: 4, how: 'keep-running' } });
    expect(await bench.ending(epoch)).toMatchObject({ cursor: 4, ending: 'fail', error: 'half of it failed' });
    const lineCount = bench.lines().length;
    const sink = `file:${bench.dataDir}/lines`;
    await bench.ending(bench.run('append', { end: 5, metadata: { sink, intervalMs: 20 } }));
    expect(bench.lines().slice(lineCount)).toEqual([]);
  });

  it('a rejection is not uncaught if the code awaits it after a loop that has waited for a claim', async () => {
    const bench = await openBench({ commit: false });
    const epoch = bench.run('misbehave', { delivery: 'at-most-once', metadata: { at: 1, how: 'reject-early' } });
    bench.commit(epoch, 0, 2);
    await Promise.race([bench.line('the loop waits'), bench.ending(epoch)]);
    bench.commit(epoch, 0, 10);
    expect(await bench.ending(epoch)).toMatchObject({ begun: 10, ending: 'fail', error: 'no' });
  });

  it('an uncaught error ends the attempt, not the host', async () => {
    const { bench, ending } = await ended('uncaught');
    expect(ending).toMatchObject({
      cursor: 4,
      begun: 5,
      ending: 'fail',
      error: expect.stringMatching(/not caught/),
    });
    expect(await bench.ending(bench.run('misbehave', { metadata: { at: -1 } }))).toMatchObject({ ending: 'complete' });
    expect(bench.hostStarts()).toHaveLength(1);
  });

  it('process.exit ends the attempt, not another one in the same host', async () => {
    const bench = await openBench({ commit: true });
    const other = bench.run('misbehave', { metadata: { at: 4, how: 'stop-on-signal' } });
    await bench.line('now at 4');
    const epoch = bench.run('misbehave', { start: 100, end: 110, metadata: { at: 104, how: 'exit' } });
    const error = 'job code ended its thread: process.exit(3)';
    expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 104, begun: 105, ending: 'fail', error });
    bench.executor.release(other);
    expect(await bench.ending(other)).toMatchObject({ ending: 'release', cursor: 4 });
    expect(bench.hostStarts()).toHaveLength(1);
  });

  it('a SIGKILL to its own process fails the attempts of this job only, and the next task gets another host', async () => {
    const bench = await openBench({ commit: true });
    const other = bench.run('misbehave', { job: 'b-job', metadata: { at: 4, how: 'stop-on-signal' } });
    await bench.line('now at 4');
    const epoch = bench.run('misbehave', { end: 1_000, metadata: { at: 4, how: 'kill' } });
    const { begun, ...ending } = await bench.ending(epoch);
    expect(ending).toMatchObject({ ending: 'fail', error: 'job host was killed by SIGKILL' });
    // The node does not know the last position, so it reports everything that the window allowed.
    expect(begun).toBeGreaterThanOrEqual(100);
    expect(ending.cursor).toBeLessThanOrEqual(4);
    expect(await bench.ending(bench.run('misbehave', { metadata: { at: -1 } }))).toMatchObject({ ending: 'complete' });
    bench.executor.release(other);
    expect(await bench.ending(other)).toMatchObject({ ending: 'release' });
  });

  it('a full heap ends the attempt, not the host', async () => {
    const { bench, ending } = await ended('heap');
    expect(ending).toMatchObject({
      cursor: 4,
      begun: 5,
      ending: 'fail',
      error: expect.stringMatching(/more than 512 MB of heap/),
    });
    expect(await bench.ending(bench.run('misbehave', { metadata: { at: -1 } }))).toMatchObject({ ending: 'complete' });
    expect(bench.hostStarts()).toHaveLength(1);
  });

  it('two gigabytes of Buffers end the host, and the attempt fails with the reason', async () => {
    const bench = await openBench({ commit: true, slots: 1 });
    expect(await bench.ending(bench.run('misbehave', { metadata: { at: 4, how: 'buffers' } }))).toMatchObject({
      ending: 'fail',
      error: expect.stringMatching(/memory of this job's code on this node passed 1024 MB/),
    });
  });

  it('memoryMb limits the heap of a thread', async () => {
    const bench = await openBench({ commit: true });
    const epoch = bench.run('misbehave', { metadata: { at: 4, how: 'heap' }, memoryMb: 32 });
    const error = expect.stringMatching(/^job code used more than 32 MB of heap; the option memoryMb=\d+ allows more$/);
    expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 4, begun: 5, ending: 'fail', error });
  });

  it('memoryMb limits the memory of the host', async () => {
    const bench = await openBench({ commit: true, slots: 2 });
    const epoch = bench.run('misbehave', { metadata: { at: 4, how: 'buffers' }, memoryMb: 64 });
    expect(await bench.ending(epoch)).toMatchObject({
      ending: 'fail',
      error: expect.stringMatching(/memory of this job's code on this node passed 384 MB; the option memoryMb=/),
    });
  });

  it('a module that cannot be loaded in a thread fails the task with the reason', async () => {
    const bench = await openBench({ commit: true });
    const epoch = bench.run('broken', {});
    const error = 'cannot run in a thread';
    expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 0, begun: 0, ending: 'fail', error });
  });

  it('SIGINT, SIGTERM and SIGHUP end neither a host nor its tasks', async () => {
    const bench = await openBench({ commit: true });
    const epoch = bench.run('misbehave', { metadata: { at: 4, how: 'stop-on-signal' } });
    await bench.line('now at 4');
    const [host = 0] = bench.hostStarts();
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.kill(host, signal);
    await bench.ending(bench.run('misbehave', { metadata: { at: -1 } }));
    bench.executor.release(epoch);
    expect(await bench.ending(epoch)).toMatchObject({ ending: 'release', cursor: 4 });
    expect(bench.hostStarts()).toEqual([host]);
  });
});

describe('job code that does not stop', () => {
  it('code that stops on the signal releases the task at its point', async () => {
    const bench = await openBench({ commit: true });
    const epoch = bench.run('misbehave', { metadata: { at: 4, how: 'stop-on-signal' } });
    await bench.line('now at 4');
    bench.executor.release(epoch);
    expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 4, begun: 5, ending: 'release', error: '' });
  });

  it.each(['ignore-signal', 'loop'])('a released task is terminated, and its host lives: %s', async (how) => {
    const bench = await openBench({ commit: true });
    const epoch = bench.run('misbehave', { metadata: { at: 4, how } });
    await bench.line('now at 4');
    bench.executor.release(epoch);
    expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 4, begun: 5, ending: 'release', error: '' });
    expect(await bench.ending(bench.run('misbehave', { metadata: { at: -1 } }))).toMatchObject({ ending: 'complete' });
    expect(bench.hostStarts()).toHaveLength(1);
  });

  it.each(['ignore-signal', 'loop'])('a task fails after taskTimeoutMs: %s', async (how) => {
    const bench = await openBench({ commit: true });
    await bench.warmUp('misbehave', { metadata: { at: -1 } });
    const epoch = bench.run('misbehave', { metadata: { at: 4, how }, taskTimeoutMs: 500 });
    const error = 'timed out: the task ran longer than its taskTimeoutMs of 500 ms';
    // The position depends on the speed of the machine.
    expect(await bench.ending(epoch)).toMatchObject({ ending: 'fail', error });
    expect(await bench.ending(bench.run('misbehave', { metadata: { at: -1 } }))).toMatchObject({ ending: 'complete' });
    expect(bench.hostStarts()).toHaveLength(1);
  });

  it('a stopped host is killed after taskTimeoutMs, and the attempt fails with the reason', async () => {
    const bench = await openBench({ commit: true });
    await bench.warmUp('misbehave', { metadata: { at: -1 } });
    const epoch = bench.run('misbehave', { metadata: { at: 4, how: 'sigstop' }, taskTimeoutMs: 500 });
    expect(await bench.ending(epoch)).toMatchObject({
      ending: 'fail',
      error: 'timed out: the task ran longer than its taskTimeoutMs of 500 ms',
    });
  });

  it('an endless loop is terminated at once when its lease is lost', async () => {
    const bench = await openBench({ commit: true });
    const epoch = bench.run('misbehave', { metadata: { at: 4, how: 'loop' } });
    await bench.line('now at 4');
    bench.executor.abort(epoch);
    expect(await bench.ending(epoch)).toMatchObject({ cursor: 4, begun: 5, ending: 'release' });
  });

  it('a thread that is blocked in a system call ends its host', needs('process list'), async () => {
    const bench = await openBench({ commit: true });
    const epoch = bench.run('misbehave', { metadata: { at: 4, how: 'system-call' } });
    await bench.progressed(epoch, 4);
    await processStart(bench.hostStarts()[0] ?? 0, 'sleep');
    bench.executor.abort(epoch);
    expect(await bench.ending(epoch)).toMatchObject({ cursor: 4, ending: 'release' });
    // Usually the host notices first; on a busy machine the node can be faster.
    expect(await bench.hostEnd()).toMatch(/could not be terminated|did not stop a task in time/);
  });

  it('a throw costs no other task, however long a system call keeps the thread from exiting', async () => {
    const bench = await openBench({ commit: true });
    const path = join(testDirectory(), 'pipe');
    execFileSync('mkfifo', [path]);
    const waiting = bench.run('misbehave', { metadata: { at: 4, how: 'ignore-signal' } });
    await bench.progressed(waiting, 4);
    const throwing = bench.run('misbehave', { metadata: { at: 4, how: 'throw-with-pending-call', path } });
    // The call may not have begun when the thread is terminated. Then nothing keeps it from exiting.
    await Promise.race([bench.progressed(throwing, 4), bench.ending(throwing)]);
    // Far beyond the time after which a host ends whose thread outlives its lease.
    await setTimeout(4 * TERMINATE_GRACE_MS);
    // For reading and writing, since a pipe without a reader would block a writer.
    const pipe = openSync(path, 'r+');
    expect(await bench.ending(throwing)).toMatchObject({ cursor: 4, ending: 'fail', error: 'no such user' });
    expect(bench.hostStarts()).toHaveLength(1);
    bench.executor.release(waiting);
    expect(await bench.ending(waiting)).toMatchObject({ cursor: 4, ending: 'release' });
    closeSync(pipe);
  });

  it('a host that is stopped is killed by its node', needs('process list'), async () => {
    const bench = await openBench({ commit: true });
    const epoch = bench.run('misbehave', { metadata: { at: 4, how: 'sigstop' } });
    await bench.when((event) => (event.kind === 'host-started' ? true : null));
    const [host = 0] = bench.hostStarts();
    await processStop(host);
    bench.executor.abort(epoch);
    const { ending, begun } = await bench.ending(epoch);
    expect(ending).toBe('release');
    expect(begun).toBe(10);
    expect(isRunning(host)).toBe(false);
  });

  it('every task is terminated at the deadline', async () => {
    const bench = await openBench({ commit: true });
    const loop = bench.run('misbehave', { metadata: { at: 4, how: 'loop' } });
    const ignoring = bench.run('misbehave', { metadata: { at: 4, how: 'ignore-signal' } });
    await bench.progressed(loop, 4);
    await bench.progressed(ignoring, 4);
    const at = inMs(50);
    bench.executor.deadline(at);
    for (const epoch of [loop, ignoring]) {
      expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 4, begun: 5, ending: 'release', error: '' });
    }
    expect(inMs(0)).toBeGreaterThanOrEqual(at);
  });

  it('a deadline that is moved in time ends nothing', async () => {
    const bench = await openBench({ commit: true });
    bench.executor.deadline(inMs(60_000));
    const epoch = bench.run('misbehave', { metadata: { at: 4, how: 'stop-on-signal' } });
    await bench.line('now at 4');
    bench.executor.deadline(inMs(LONGER_THAN_STALL_MS));
    bench.executor.deadline(inMs(60_000));
    await setTimeout(LONGER_THAN_STALL_MS);
    const late = bench.run('misbehave', { metadata: { at: 4, how: 'ignore-signal' } });
    await bench.progressed(late, 4);
    expect(await bench.ending(bench.run('misbehave', { metadata: { at: -1 } }))).toMatchObject({ ending: 'complete' });
    expect(bench.events.some((event) => event.kind === 'ended' && event.epoch === epoch)).toBe(false);
  });

  it('a task that starts after the deadline begins no point', async () => {
    const bench = await openBench({ commit: true });
    bench.executor.deadline(inMs(-1));
    const epoch = bench.run('count', { metadata: { log: true } });
    expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 0, begun: 0, ending: 'release', error: '' });
  });

  it('a process that job code started ends with its host', async () => {
    const bench = await openBench({ commit: true });
    const epoch = bench.run('misbehave', { metadata: { at: 4, how: 'child' } });
    const child = Number((await bench.line(/^child/)).split(' ')[1]);
    bench.executor.abort(epoch);
    await bench.ending(epoch);
    await bench.stop();
    await processEnd(child);
  });

  it.each([false, true])(
    'a process of a thread ends with its attempt, also in a session of its own: %s',
    needs('process list'),
    async (detached) => {
      const bench = await openBench({ commit: true });
      const epoch = bench.run('misbehave', { metadata: { at: 4, how: 'child', detached } });
      const child = Number((await bench.line(/^child/)).split(' ')[1]);
      bench.executor.abort(epoch);
      expect(await bench.ending(epoch)).toMatchObject({ ending: 'release' });
      expect(isRunning(child)).toBe(false);
    },
  );
});
