/**
 * The leader while the code of a job cannot reach a service.
 */
import { expect, test } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { OUTAGE_PAUSE_MS_MAX } from '../../src/leader/dispatch/outage-tracker.ts';
import { RETRY_MS_MIN } from '../../src/leader/dispatch/retry-backoff.ts';
import { jobId } from '../state/fixtures.ts';
import { LeaderBench } from './leader-bench.ts';

const AWAY = 'PostgreSQL is not available: connect ECONNREFUSED 127.0.0.1:5432';

/** A leader with two workers that have two slots each, all of them busy with tasks of one job. */
function busy(): LeaderBench {
  const bench = new LeaderBench();
  bench.lead();
  for (const worker of ['w1', 'w2']) {
    bench.join(1, { worker });
    bench.run();
    bench.beat(0, { worker });
  }
  bench.submit({ end: 1e9, options: { taskSize: 100 } });
  bench.run();
  return bench;
}

function epochsOf(bench: LeaderBench, worker = 'w1'): readonly number[] {
  return must(bench.pen.table.worker(worker), 'the worker has joined').epochs;
}

/** All tasks of a worker are given back with the same reason. Returns what the leader proposes then. */
function lose(bench: LeaderBench, worker = 'w1', begun = 0): string[] {
  const epochs = epochsOf(bench, worker);
  return epochs.flatMap((epoch) => {
    const { start } = must(bench.pen.table.task(epoch), 'the task is live');
    bench.report({ epoch, cursor: start, begun: start + begun, ending: 'release', error: AWAY }, { worker });
    return bench.run();
  });
}

/** Lets time pass until the leader grants something. */
function untilGranted(bench: LeaderBench): number {
  for (let ms = 0; ms <= OUTAGE_PAUSE_MS_MAX; ms += 50) {
    for (const worker of ['w1', 'w2'])
      bench.beat(bench.fakes.time.now() + 1, { worker, epochs: epochsOf(bench, worker) });
    bench.pass(50);
    const kinds = bench.run();
    if (kinds.length === 0) continue;
    expect(kinds).toEqual(['grant']);
    return ms + 50;
  }
  throw new Error('nothing was granted');
}

test('a worker whose tasks miss a service gets none for a growing and bounded time, then one at a time', () => {
  const bench = busy();
  expect(lose(bench)).toEqual(['release', 'release']);
  const pauses = Array.from({ length: 8 }, () => {
    const pause = untilGranted(bench);
    expect(epochsOf(bench)).toHaveLength(1);
    expect(lose(bench)).toEqual(['release']);
    return pause;
  });
  expect(pauses[0]).toBeLessThanOrEqual(RETRY_MS_MIN);
  expect(pauses[4]).toBeGreaterThan(4 * RETRY_MS_MIN);
  expect(Math.max(...pauses)).toBeLessThanOrEqual(OUTAGE_PAUSE_MS_MAX);
  expect(bench.pen.job()).toMatchObject({ state: 'running', failedPoints: 0 });
  expect(bench.pen.job().returned.every(({ attempts }) => attempts === 0)).toBe(true);
});

/** The first task of a worker acknowledges a point. Returns what the leader proposes then. */
function advance(bench: LeaderBench, worker: string): string[] {
  const [epoch = 0] = epochsOf(bench, worker);
  bench.report({ epoch, cursor: must(bench.pen.table.task(epoch), 'the task is live').start + 1 }, { worker });
  // Its entry may wait for the next report of the other worker.
  const kinds = bench.run();
  bench.pass(1);
  return [...kinds, ...bench.run()];
}

test('the reason names the service, the workers and the time since when, until a probe makes progress', () => {
  const bench = busy();
  const since = new Date(bench.fakes.env.clock.wall()).toISOString();
  lose(bench);
  expect(bench.leader.blockedReason(jobId(1))).toBe(`held on w1 since ${since}: ${AWAY}`);
  lose(bench, 'w2');
  untilGranted(bench);
  expect(bench.leader.blockedReason(jobId(1))).toBe(`held on w1 and 1 more since ${since}: ${AWAY}`);
  const [first, second] = epochsOf(bench, 'w1').length > 0 ? ['w1', 'w2'] : ['w2', 'w1'];
  // The other worker probes at once, since the service is back.
  expect(advance(bench, first)).toEqual(['progress', 'grant', 'grant']);
  expect([first, second].map((worker) => epochsOf(bench, worker).length)).toEqual([2, 1]);
  expect(bench.leader.blockedReason(jobId(1))).toBe(`held on ${second} since ${since}: ${AWAY}`);
  expect(advance(bench, second)).toEqual(['progress', 'grant']);
  expect(bench.leader.blockedReason(jobId(1))).toBeNull();
});

test('a probe whose first point takes long does not keep the other slots idle', () => {
  const bench = busy();
  lose(bench);
  untilGranted(bench);
  expect(epochsOf(bench)).toHaveLength(1);
  expect(untilGranted(bench)).toBe(OUTAGE_PAUSE_MS_MAX);
  expect(advance(bench, 'w1')).toEqual(['progress']);
  expect(bench.leader.blockedReason(jobId(1))).toBeNull();
});

test('other workers and other jobs continue', () => {
  const bench = busy();
  lose(bench);
  const [task = 0] = epochsOf(bench, 'w2');
  bench.report(
    { epoch: task, cursor: must(bench.pen.table.task(task), 'it is live').end, ending: 'complete' },
    { worker: 'w2' },
  );
  expect(bench.run()).toEqual(['complete', 'grant']);
  expect(epochsOf(bench, 'w2')).toHaveLength(2);
  bench.submit({ id: jobId(2), end: 1e9, options: { taskSize: 100 } });
  expect(bench.run()).toEqual(['grant', 'grant']);
  expect(epochsOf(bench)).toHaveLength(2);
});

test('points that had begun are recorded as re-executed when they run again', () => {
  const bench = busy();
  lose(bench, 'w1', 7);
  expect(bench.pen.job().reexecutedPoints).toBe(0);
  untilGranted(bench);
  expect(bench.pen.job().reexecutedPoints).toBe(7);
});

test('a job that is paused and resumed tries its services at once', () => {
  const bench = busy();
  lose(bench);
  bench.control('pause');
  bench.control('resume');
  expect(bench.leader.blockedReason(jobId(1))).toBeNull();
  expect(bench.run()).toEqual(['grant', 'grant']);
});
