import { expect, test } from 'vitest';
import { createPrng } from '../../../src/base/prng.ts';
import {
  THROTTLE_HOLD_MS_MAX,
  THROTTLES_ASKING_MAX,
  ThrottleMonitor,
} from '../../../src/leader/dispatch/throttle-monitor.ts';
import type { HookAnswer } from '../../../src/protocol/interfaces/hook-client.ts';
import type { Throttle } from '../../../src/state/model/job-types.ts';
import { answered, FakeHookClient, ManualTime } from '../../node/core/fakes.ts';
import { jobId, Pen } from '../../state/fixtures.ts';

const INTERVAL = 1_000;
const throttle = { kind: 'url', url: 'http://db/', intervalMs: INTERVAL } as const;
const GO = answered(200);
const HOLD = answered(503);

/** The throttles of a leader, with jobs of a state machine. */
class MonitorBench {
  readonly time = new ManualTime();
  readonly hooks = new FakeHookClient();
  readonly pen = new Pen();
  readonly changed: string[] = [];
  readonly idle = new Set<string>();
  readonly throttleMonitor = new ThrottleMonitor({
    clock: this.time,
    prng: createPrng(1),
    hooks: this.hooks,
    changed: (job) => void this.changed.push(job),
  });

  submit(id = jobId(1), hook: Throttle = throttle): void {
    this.pen.submit({ id, options: { throttle: hook } });
    this.throttleMonitor.follow(this.pen.job(id));
  }

  /** Lets time pass in ticks, and returns the number of requests. */
  pass(ms: number): number {
    const before = this.hooks.asked.length;
    for (let left = ms; left > 0; left -= 20) {
      this.time.pass(Math.min(20, left));
      this.tick();
    }
    return this.hooks.asked.length - before;
  }

  tick(): void {
    this.throttleMonitor.tick((job) => this.idle.has(job));
  }

  hold(): string | null {
    return this.throttleMonitor.hold(jobId(1), ['http']);
  }
}

test('a job is held until its hook has allowed it, and the hook is asked at once', () => {
  const bench = new MonitorBench();
  bench.submit();
  expect(bench.hold()).toMatch(/^held by the throttle: .*not answered/);
  bench.tick();
  bench.tick();
  expect(bench.hooks.asked).toHaveLength(1);
  bench.hooks.reply(GO);
  expect(bench.hold()).toBeNull();
  expect(bench.changed).toEqual([jobId(1)]);
});

test('a job without a hook is never held', () => {
  const bench = new MonitorBench();
  bench.pen.submit();
  bench.throttleMonitor.follow(bench.pen.job());
  bench.tick();
  expect(bench.hooks.asked).toEqual([]);
  expect(bench.hold()).toBeNull();
});

test('while it allows the job, the hook is asked at its interval without further effects', () => {
  const bench = new MonitorBench();
  bench.submit();
  bench.tick();
  bench.hooks.reply(GO);
  expect(bench.pass(INTERVAL - 20)).toBe(0);
  expect(bench.pass(20)).toBe(1);
  bench.hooks.reply(GO);
  expect(bench.changed).toHaveLength(1);
});

test('a hold has a reason, takes effect at once, and ends when the hook allows the job', () => {
  const bench = new MonitorBench();
  bench.submit();
  bench.tick();
  bench.hooks.reply(GO);
  bench.pass(INTERVAL);
  bench.hooks.reply(answered(503, 'replica lag'));
  expect(bench.hold()).toBe('held by the throttle: it answered 503: replica lag');
  expect(bench.changed).toHaveLength(2);
  bench.pass(INTERVAL);
  bench.hooks.reply(GO);
  expect(bench.hold()).toBeNull();
  expect(bench.changed).toHaveLength(3);
});

test('while it holds the job, the hook is asked with a growing delay up to a limit, which is then reset', () => {
  const bench = new MonitorBench();
  bench.submit();
  bench.tick();
  const gaps: number[] = [];
  for (let holds = 0; holds < 12; holds++) {
    bench.hooks.reply(HOLD);
    const from = bench.time.now();
    while (bench.pass(20) === 0);
    gaps.push(bench.time.now() - from);
  }
  for (const [holds, gap] of gaps.entries()) {
    const full = Math.min(INTERVAL * 2 ** holds, THROTTLE_HOLD_MS_MAX);
    expect(gap).toBeGreaterThanOrEqual(full / 2);
    expect(gap).toBeLessThanOrEqual(full + 20);
  }
  bench.hooks.reply(GO);
  expect(bench.pass(INTERVAL)).toBe(1);
  bench.hooks.reply(HOLD);
  expect(bench.pass(INTERVAL)).toBe(1);
});

test('an unreachable hook holds the job', () => {
  const bench = new MonitorBench();
  bench.submit();
  bench.tick();
  bench.hooks.reply({ kind: 'unreachable', why: 'connect ECONNREFUSED' });
  expect(bench.hold()).toBe('held by the throttle: it is unreachable: connect ECONNREFUSED');
});

test('the hook of a paused job is not asked, and is asked at once after a resume', () => {
  const bench = new MonitorBench();
  bench.submit();
  bench.tick();
  bench.hooks.reply(GO);
  bench.pen.control('pause');
  bench.throttleMonitor.follow(bench.pen.job());
  expect(bench.pass(5 * INTERVAL)).toBe(0);
  bench.pen.control('resume');
  bench.throttleMonitor.follow(bench.pen.job());
  expect(bench.hold()).not.toBeNull();
  expect(bench.pass(20)).toBe(1);
});

test('an answer for an evicted job has no effect', () => {
  const bench = new MonitorBench();
  bench.submit();
  bench.tick();
  bench.throttleMonitor.forget(jobId(1));
  bench.hooks.reply(GO);
  expect(bench.changed).toEqual([]);
});

test('the hook of a job that waits for another reason is not asked', () => {
  const bench = new MonitorBench();
  bench.idle.add(jobId(1));
  bench.submit();
  expect(bench.pass(INTERVAL)).toBe(0);
  bench.idle.clear();
  expect(bench.pass(20)).toBe(1);
});

test('the number of concurrent requests is limited, and all hooks are asked in turn', () => {
  const bench = new MonitorBench();
  const jobs = THROTTLES_ASKING_MAX + 5;
  for (let number = 1; number <= jobs; number++) bench.submit(jobId(number));
  bench.tick();
  expect(bench.hooks.asked).toHaveLength(THROTTLES_ASKING_MAX);
  for (let turns = 0; turns < jobs; turns++) {
    if (bench.hooks.asked.length > 0) bench.hooks.reply(GO);
    bench.tick();
  }
  expect(new Set(bench.changed).size).toBe(jobs);
});

const COMMAND = { kind: 'command', command: ['check'], intervalMs: INTERVAL } as const;
const QUERY = { ...throttle, kind: 'prometheus', query: 'up', holdAbove: 1 } as const;

test.each<[Throttle, HookAnswer, string, readonly boolean[]]>([
  [throttle, answered(418, 'inner'), '418', [false, true, false]],
  [throttle, { kind: 'unreachable', why: 'ECONNREFUSED' }, 'unreachable', [false, true, false]],
  [
    QUERY,
    answered(200, '{"status":"success","data":{"resultType":"scalar","result":[1,"42"]}}'),
    '42',
    [false, true, false],
  ],
  [COMMAND, answered(1, 'inner'), 'exited', [false, false, true]],
  [throttle, { kind: 'refused', why: 'no such secret' }, 'no such secret', [true, true, true]],
])('of %j and %j, "%s" is shown without a right, with http, with throttle:command: %j', (hook, answer, part, shown) => {
  const bench = new MonitorBench();
  bench.submit(jobId(1), hook);
  bench.tick();
  bench.hooks.reply(answer);
  const readers = [undefined, ['http'], ['throttle:command']] as const;
  expect(readers.map((rights) => bench.throttleMonitor.hold(jobId(1), rights)?.includes(part))).toEqual(shown);
});
