/**
 * Tasks of runners, with a leader whose log commits when the test says so.
 */

import { beforeEach, describe, expect, test } from 'vitest';
import { PolarisError } from '../../src/base/errors.ts';
import { runnerId } from '../../src/base/ids/runner-id.ts';
import { PACE_MS_MIN } from '../../src/leader/fleet-pace.ts';
import type { RunnerAnswer } from '../../src/protocol/api/runner-api.ts';
import { jobId, MAIL } from '../state/fixtures.ts';
import { LeaderBench, TTL } from './leader-bench.ts';
import { answerOf, codeOf, requestsFor, WORKER } from './runner-requests.ts';

let bench: LeaderBench;
beforeEach(() => {
  bench = new LeaderBench();
  bench.lead();
});

const { join, claim, report, work } = requestsFor(() => bench);

describe('a claim', () => {
  test('without moving windows is noted for the job types of its runner', () => {
    const { runners } = bench.leader;
    const [session, other] = [join(), join({ worker: runnerId('other') })];
    claim(session, { movingWindows: true });
    expect(runners.hasFixedWindows(MAIL)).toBe(false);
    claim(other, { worker: runnerId('other') });
    expect([runners.hasFixedWindows(MAIL), runners.hasFixedWindows('resize')]).toEqual([true, false]);
  });

  test('waits for work, and is answered in the turn in which it is granted', () => {
    const session = join();
    const pending = claim(session);
    bench.run();
    expect(pending.result).toBeNull();
    bench.submit({ options: { taskSize: 20 } });
    bench.run();
    const { orders } = answerOf(pending);
    expect(orders).toMatchObject([{ job: jobId(1), start: 0, end: 20, cursor: 0 }]);
  });

  test('waits only as long as a silent worker is granted tasks, if there is a job of its type', () => {
    bench.submit({ options: { taskSize: 10, maxConcurrency: 1 } });
    work(join({ worker: runnerId('other') }), { worker: runnerId('other') });
    const session = join();
    const pending = claim(session);
    bench.pass((TTL * 3) / 10 - 1);
    expect(pending.result).toBeNull();
    bench.pass(1);
    expect(answerOf(pending)).toMatchObject({ orders: [], stop: [], drain: false });
  });

  test.each([
    [0.6 * TTL, 0.6 * TTL],
    [6 * TTL, TTL],
  ])('for %i ms waits %i ms while no job needs its runner, and creates no log entry', (waitMs, waitedMs) => {
    const pending = claim(join(), { waitMs });
    for (let ms = 0; ms < waitedMs; ms += TTL / 10) {
      expect(pending.result).toBeNull();
      bench.pass(TTL / 10);
    }
    expect(answerOf(pending).orders).toEqual([]);
    expect(bench.commit()).toEqual([]);
  });

  test('is answered with a pace once there are many runners, which also holds for the reports of its task', () => {
    bench.submit({ options: { commitIntervalMs: 10 } });
    const session = join();
    expect(answerOf(claim(session, { tasksMax: 0, waitMs: 0 })).paceMs).toBeUndefined();
    const count = PACE_MS_MIN;
    for (let at = 1; at < count; at++) join({ worker: runnerId(`other-${at}`) });
    expect(work(session).options.commitIntervalMs).toBe(count);
    expect(answerOf(claim(session, { tasksMax: 0, waitMs: 0 })).paceMs).toBe(count);
  });

  test('that is dormant is granted nothing, and is answered in the turn of a submit', () => {
    const session = join();
    const pending = claim(session);
    bench.pass(TTL / 2);
    bench.submit();
    bench.run();
    expect(answerOf(pending).orders).toEqual([]);
    expect(bench.pen.table.worker(WORKER)?.leaseCount).toBe(0);
    expect(work(session).start).toBe(0);
  });

  test('that was withdrawn while it was dormant no longer keeps its session', () => {
    const pending = claim(join());
    bench.pass(TTL / 2);
    pending.withdraw();
    bench.pass(TTL);
    bench.run();
    expect(bench.pen.table.worker(WORKER)).toBeUndefined();
  });

  test('without a wait is answered at once', () => {
    expect(answerOf(claim(join(), { waitMs: 0 })).orders).toEqual([]);
  });

  test('that does not wait is granted nothing', () => {
    const session = join();
    answerOf(claim(session, { waitMs: 0 }));
    bench.submit();
    expect(bench.run()).toEqual([]);
    expect(work(session)).toMatchObject({ start: 0 });
  });

  test('that was withdrawn is granted nothing', () => {
    const session = join();
    const pending = claim(session);
    bench.run();
    pending.withdraw();
    bench.submit();
    expect(bench.run()).toEqual([]);
    expect(pending.result).toBeNull();
  });

  test('returns the task that was granted to a withdrawn claim', () => {
    const session = join();
    const pending = claim(session);
    bench.submit({ options: { taskSize: 20 } });
    bench.leader.flush();
    pending.withdraw();
    bench.run();
    expect(bench.pen.job().tasks).toHaveLength(1);
    expect(answerOf(claim(session)).orders).toMatchObject([{ start: 0, end: 20 }]);
  });

  test('gets no more tasks than it asks for, and no more than there are slots', () => {
    bench.submit({ options: { taskSize: 5 } });
    const session = join({ slots: 3 });
    const two = claim(session, { tasksMax: 2 });
    bench.run();
    const epochs = answerOf(two).orders.map(({ epoch }) => epoch);
    expect(epochs).toHaveLength(2);
    const rest = claim(session, { epochs, tasksMax: 9 });
    bench.run();
    expect(answerOf(rest).orders).toHaveLength(1);
    const none = claim(session, { epochs, tasksMax: 0, waitMs: 0 });
    bench.run();
    expect(bench.pen.job().tasks).toHaveLength(3);
    // The claim did not name the third task, so it is returned again.
    expect(answerOf(none).orders).toHaveLength(1);
  });

  test('is told which of its leases are over', () => {
    bench.submit({ options: { taskSize: 20 } });
    const session = join();
    const { epoch } = work(session);
    const waiting = claim(session, { epochs: [epoch] });
    bench.control('cancel');
    bench.run();
    expect(answerOf(waiting).stop).toEqual([epoch]);
  });

  test('is answered when a newer one of its session arrives, so that no task is granted twice', () => {
    const session = join();
    const former = claim(session);
    const newer = claim(session);
    expect(answerOf(former).orders).toEqual([]);
    bench.submit({ options: { taskSize: 20 } });
    bench.run();
    expect(answerOf(newer).orders).toHaveLength(1);
  });

  test('continues to wait while its session is renewed', () => {
    const session = join();
    const waiting = claim(session);
    expect(answerOf(claim(session, { tasksMax: 0, waitMs: 0 })).orders).toEqual([]);
    expect(waiting.result).toBeNull();
    bench.submit({ options: { taskSize: 20 } });
    bench.run();
    expect(answerOf(waiting).orders).toHaveLength(1);
  });

  test('fails when the leader loses its term', () => {
    const pending = claim(join());
    bench.lead();
    expect(codeOf(pending)).toBe('OUTCOME_UNKNOWN');
  });

  test('is granted no exactly-once task, which only job types of nodes support', () => {
    bench.submit({ options: { delivery: 'exactly-once' } });
    const waiting = claim(join());
    bench.run();
    expect(waiting.result).toBeNull();
    expect(bench.pen.job().tasks).toEqual([]);
  });
});

describe('progress', () => {
  test('is answered when it is committed, and raises the limit', () => {
    bench.submit({ options: { taskSize: 50 } });
    const session = join();
    const { epoch } = work(session);
    const pending = report(session, epoch, { cursor: 10 });
    bench.leader.flush();
    expect(pending.result).toBeNull();
    bench.run();
    expect(answerOf(pending).task).toEqual({
      epoch,
      cursor: 10,
      claimed: 10,
      end: 50,
      state: 'live',
      limit: 20,
      checkpoint: null,
    });
    expect(bench.pen.job().coveredPoints).toBe(10);
  });

  test('of several tasks at once is committed together, and each report is answered', () => {
    bench.submit({ options: { taskSize: 20 } });
    const session = join({ slots: 2 });
    const orders = claim(session);
    bench.run();
    const [one, two] = answerOf(orders).orders.map(({ epoch }) => epoch) as [number, number];
    const pendings = [report(session, one, { cursor: 1 }), report(session, two, { cursor: 22 })];
    pendings.push(report(session, one, { cursor: 2 }));
    bench.run();
    expect(pendings.map((pending) => answerOf(pending).task?.cursor)).toEqual([2, 22, 2]);
  });

  test('that the leader ignored is repeated', () => {
    bench.submit({ options: { taskSize: 20 } });
    const session = join();
    const { epoch } = work(session);
    // The leader wants to end the session, but its log does not accept that.
    for (let passed = 0; passed < TTL; passed += TTL / 8) bench.pass(TTL / 8);
    const ending = bench.proposed.pop();
    expect(ending?.command.kind).toBe('worker-expire');
    const pending = report(session, epoch, { cursor: 5 });
    bench.run();
    ending?.done({ ok: false, error: new PolarisError('OVERLOADED') });
    for (let passed = 0; passed < TTL / 2; passed += TTL / 40) {
      claim(session, { tasksMax: 0, waitMs: 0 });
      bench.pass(TTL / 40);
      bench.run();
    }
    expect(answerOf(pending).task).toMatchObject({ cursor: 5, state: 'live' });
  });

  test('without news is a keep-alive, and creates no log entry', () => {
    bench.submit({ options: { taskSize: 20 } });
    const session = join();
    const { epoch } = work(session);
    for (let passed = 0; passed < 3 * TTL; passed += 100) {
      bench.pass(100);
      const pending = report(session, epoch, { epochs: [epoch] });
      expect(bench.run()).toEqual([]);
      expect(answerOf(pending)).toMatchObject({ task: { state: 'live' }, stop: [] });
    }
  });

  test('that moves the cursor back is answered with the committed cursor', () => {
    bench.submit({ options: { taskSize: 20 } });
    const session = join();
    const { epoch } = work(session);
    report(session, epoch, { cursor: 7 });
    bench.run();
    const pending = report(session, epoch, { cursor: 3 });
    bench.run();
    expect(answerOf(pending).task).toMatchObject({ cursor: 7, limit: 17 });
    expect(bench.pen.job().coveredPoints).toBe(7);
  });

  test.each([
    ['beyond the limit', { cursor: 11 }, /points from 10/],
    ['begun beyond the limit', { cursor: 5, begun: 11 }, /points from 10/],
    ['outside of the task', { cursor: 51 }, /outside/],
    ['before the task', { cursor: -1 }, /outside/],
    ['begun before the cursor', { cursor: 5, begun: 4 }, /before the cursor/],
    ['claimed before the cursor', { cursor: 5, claimed: 4 }, /claimed/],
    ['claimed beyond the end', { cursor: 5, claimed: 51 }, /claimed/],
    ['an end that it cannot keep', { cursor: 5, keep: 4 }, /keep/],
  ] as const)('%s is refused, and changes nothing', (_what, changes, words) => {
    bench.submit({ options: { taskSize: 50 } });
    const session = join();
    const { epoch } = work(session);
    const { result } = report(session, epoch, changes);
    expect(result).toMatchObject({ ok: false, error: { code: 'BAD_REQUEST', detail: expect.stringMatching(words) } });
    expect(bench.run()).toEqual([]);
  });

  test('of the task of another runner is stale, and changes nothing', () => {
    bench.submit({ options: { taskSize: 20 } });
    const session = join();
    const { epoch } = work(session);
    const thief = runnerId('thief');
    const theirs = join({ worker: thief });
    for (const ending of [null, 'complete', 'fail', 'release'] as const) {
      const pending = report(theirs, epoch, { worker: thief, cursor: 20, ending, keep: ending === null ? 1 : null });
      bench.run();
      expect(codeOf(pending)).toBe('STALE_EPOCH');
    }
    expect(bench.pen.table.task(epoch)).toMatchObject({ worker: WORKER, cursor: 0, end: 20 });
  });

  test('of an unknown epoch is stale', () => {
    const session = join();
    const pending = report(session, 2 ** 40);
    bench.run();
    expect(codeOf(pending)).toBe('STALE_EPOCH');
  });

  test('of an at-most-once task claims a window before its points are begun', () => {
    bench.submit({ options: { taskSize: 50, delivery: 'at-most-once' } });
    const session = join();
    const { epoch, claimed } = work(session);
    expect(claimed).toBe(0);
    expect(codeOf(report(session, epoch, { cursor: 1 }))).toBe('BAD_REQUEST');
    const first = report(session, epoch);
    bench.run();
    expect(answerOf(first).task).toMatchObject({ cursor: 0, limit: 10 });
    const second = report(session, epoch, { cursor: 4 });
    bench.run();
    expect(answerOf(second).task).toMatchObject({ cursor: 4, limit: 14 });
    const last = report(session, epoch, { cursor: 14, claimed: 14 });
    bench.run();
    expect(answerOf(last).task).toMatchObject({ cursor: 14, limit: 14 });
  });
});

describe('the order of an at-most-once task', () => {
  let session: number;
  let epoch: number;
  beforeEach(() => {
    bench.submit({ options: { taskSize: 50, delivery: 'at-most-once' } });
    session = join();
    ({ epoch } = work(session));
  });

  /** Claims of a process that does not hold the task, for so long. Returns the epochs that it gets. */
  function claimedWithin(ms: number, holder: () => void = () => {}): number[] {
    const epochs: number[] = [];
    for (let passed = 0; passed < ms && epochs.length === 0; passed += TTL / 10) {
      holder();
      const pending = claim(session, { waitMs: TTL / 20 });
      bench.run();
      bench.pass(TTL / 10);
      bench.run();
      epochs.push(...answerOf(pending).orders.map((order) => order.epoch));
    }
    return epochs;
  }

  test('is not sent again while another process names the task, also by a new leader', () => {
    const holder = () => claim(session, { epochs: [epoch], tasksMax: 0, waitMs: 0 });
    expect(claimedWithin(2 * TTL, holder)).toEqual([]);
    bench.lead();
    expect(claimedWithin(2 * TTL, holder)).toEqual([]);
    expect(bench.pen.job().tasks).toMatchObject([{ epoch }]);
  });

  test('is replaced by one of a new epoch if its answer was lost, and no point is uncertain', () => {
    expect(claimedWithin(TTL / 2)).toEqual([expect.toSatisfy((next: number) => next > epoch)]);
    expect(bench.pen.job()).toMatchObject({ uncertain: [], tasks: [{ start: 0 }] });
    const late = report(session, epoch);
    bench.run();
    expect(codeOf(late)).toBe('STALE_EPOCH');
  });

  test('leaves its claimed points uncertain if its process ends while a copy renews the session', () => {
    report(session, epoch);
    bench.run();
    expect(claimedWithin(0.9 * TTL)).toEqual([]);
    expect(claimedWithin(TTL)).toHaveLength(1);
    expect(bench.pen.job()).toMatchObject({ uncertain: [{ start: 0, end: 10 }], tasks: [{ start: 10 }] });
  });
});

describe('an ending', () => {
  const granted = (): { session: number; epoch: number } => {
    bench.submit({ end: 20, options: { taskSize: 20, commitEvery: 20 } });
    const session = join();
    return { session, epoch: work(session).epoch };
  };

  test('is answered when it is committed', () => {
    const { session, epoch } = granted();
    const pending = report(session, epoch, { cursor: 20, ending: 'complete', epochs: [epoch] });
    expect(pending.result).toBeNull();
    bench.run();
    expect(answerOf(pending)).toMatchObject({ task: { epoch, state: 'ended', cursor: 20 }, stop: [] });
    expect(bench.pen.job().state).toBe('done');
  });

  test('that is repeated, because its answer was lost, gets the same answer', () => {
    const { session, epoch } = granted();
    report(session, epoch, { cursor: 20, ending: 'complete' });
    bench.run();
    const again = report(session, epoch, { cursor: 20, ending: 'complete' });
    bench.run();
    expect(answerOf(again).task).toMatchObject({ state: 'ended', cursor: 20 });
    const other = report(session, epoch, { cursor: 20, ending: 'release' });
    bench.run();
    expect(codeOf(other)).toBe('STALE_EPOCH');
  });

  test('in one message with progress of the same task is answered, and so is the progress', () => {
    const { session, epoch } = granted();
    const pendings = [
      report(session, epoch, { cursor: 7 }),
      report(session, epoch, { cursor: 20, ending: 'complete' }),
    ];
    bench.run();
    expect(pendings.map((pending) => answerOf(pending).task?.state)).toEqual(['ended', 'ended']);
  });

  test('that the log cannot accept must be sent again', () => {
    const { session, epoch } = granted();
    bench.full = true;
    const pending = report(session, epoch, { cursor: 20, ending: 'complete' });
    bench.run();
    expect(codeOf(pending)).toBe('OVERLOADED');
    bench.full = false;
    const again = report(session, epoch, { cursor: 20, ending: 'complete' });
    bench.run();
    expect(answerOf(again).task?.state).toBe('ended');
  });

  test('release returns the points that were not begun as untouched', () => {
    const { session, epoch } = granted();
    report(session, epoch, { cursor: 5, begun: 6, ending: 'release' });
    bench.run();
    expect(bench.pen.job().returned).toEqual([
      { start: 5, end: 20, touched: 6, attempts: 0, error: '', checkpoint: null },
    ]);
  });

  test('without `begun` means that all allowed points may have been begun', () => {
    bench.submit({ options: { taskSize: 50 } });
    const session = join();
    const { epoch } = work(session);
    report(session, epoch, { cursor: 5, ending: 'release' });
    bench.run();
    expect(bench.pen.job().returned).toMatchObject([{ start: 5, end: 50, touched: 10 }]);
  });

  test('with an error stores its text, and counts the attempt', () => {
    const { session, epoch } = granted();
    report(session, epoch, { cursor: 5, begun: 6, ending: 'fail', error: `boom ${'!'.repeat(9_999)}` });
    bench.run();
    const [failed] = bench.pen.job().returned;
    expect(failed).toMatchObject({ start: 5, end: 6, attempts: 1, error: expect.stringMatching(/^boom !/) });
    expect(failed?.error.length).toBeLessThanOrEqual(1_024);
  });
});

describe('instructions of the leader', () => {
  test('are sent with the next answer if no claim waits', () => {
    bench.submit({ options: { taskSize: 20 } });
    const session = join();
    const { epoch } = work(session);
    bench.control('pause');
    bench.run();
    const next = report(session, epoch);
    bench.run();
    expect(answerOf(next).release).toEqual([epoch]);
  });

  test('are answered to a waiting claim when the job is paused', () => {
    bench.submit({ options: { taskSize: 20, maxConcurrency: 1 } });
    const session = join({ slots: 2 });
    const { epoch } = work(session);
    const waiting = claim(session, { epochs: [epoch] });
    expect(waiting.result).toBeNull();
    bench.control('pause');
    bench.run();
    expect(answerOf(waiting)).toMatchObject({ release: [epoch], stop: [] });
  });

  test('make a drained runner release all tasks, and the drain is complete when the runner confirms it', () => {
    bench.submit({ options: { taskSize: 20 } });
    const session = join({ slots: 2 });
    const { epoch } = work(session, { tasksMax: 1 });
    const drained: unknown[] = [];
    bench.leader.drain(WORKER, true, (result) => drained.push(result.ok));
    const told = claim(session, { epochs: [epoch], waitMs: 0 });
    bench.run();
    expect(answerOf(told)).toMatchObject({ drain: true, release: [epoch] });
    expect(drained).toEqual([]);
    report(session, epoch, { cursor: 3, begun: 3, ending: 'release', draining: true });
    bench.run();
    expect(drained).toEqual([true]);
    const idle = claim(session, { draining: true });
    bench.run();
    expect(idle.result).toBeNull();
    expect(bench.pen.job()).toMatchObject({ coveredPoints: 3, tasks: [] });
  });

  test('to split a task cut it at the end that the runner reports, and change nothing without a report', () => {
    bench.submit({ end: 40, options: { taskSize: 40 } });
    const session = join();
    const { epoch } = work(session);
    const other = runnerId('idle');
    const theirs = join({ worker: other });
    const asked = (): RunnerAnswer => {
      for (let turns = 0; turns < 100; turns++) {
        bench.pass(100);
        claim(theirs, { worker: other });
        bench.run();
        const pending = report(session, epoch, { epochs: [epoch] });
        bench.run();
        if (answerOf(pending).shrink.length > 0) return answerOf(pending);
      }
      throw new Error('it was never asked');
    };
    expect(asked().shrink).toEqual([epoch]);
    // Ignored: nothing changes, and the leader asks again later.
    expect(asked().shrink).toEqual([epoch]);
    expect(bench.pen.table.task(epoch)?.end).toBe(40);
    report(session, epoch, { cursor: 0, keep: 20 });
    const waiting = claim(theirs, { worker: other });
    bench.run();
    expect(bench.pen.table.task(epoch)?.end).toBe(20);
    expect(answerOf(waiting).orders).toMatchObject([{ start: 20, end: 40 }]);
  });
});
