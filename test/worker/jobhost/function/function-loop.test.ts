/** The calls of a function within one task. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { Table, tableFromArrays, Utf8, vectorFromArray } from 'apache-arrow';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { OUTPUT_SEAL_BYTES } from '../../../../src/base/limits.ts';
import { createPrng } from '../../../../src/base/prng.ts';
import type { FunctionCallee } from '../../../../src/jobtype/calls/function-callee.ts';
import type { FunctionContext } from '../../../../src/jobtype/calls/function-context.ts';
import { collecting } from '../../../../src/jobtype/calls/generator-function.ts';
import { SERIES_MS } from '../../../../src/jobtype/calls/series-sizer.ts';
import { decodeValue, encodeValue } from '../../../../src/jobtype/code/map-values.ts';
import { mapped } from '../../../../src/worker/jobhost/function/mapped-function.ts';
import { CalledTask, called, JOB } from './called-task.ts';

const upTo = (end: number, start = 0) => Array.from({ length: end - start }, (_, at) => start + at);
const ids = (...batches: number[][]) => batches.flatMap((id) => tableFromArrays({ id: Int32Array.from(id) }).batches);
const never = () => new Promise(() => {});

function gate(): { readonly promise: Promise<void>; resolve(): void } {
  let resolve = () => {};
  const promise = new Promise<void>((opened) => {
    resolve = opened;
  });
  return { promise, resolve };
}

afterEach(() => void vi.useRealTimers());

/** Time passes only while a call blocks the thread. */
function blockingClock(): (ms: number) => void {
  vi.useFakeTimers({ toFake: ['Date', 'performance'] });
  return (ms) => void vi.advanceTimersByTime(ms);
}

describe('answers', () => {
  test.each<[unknown, object[]]>([
    [undefined, []],
    [null, []],
    [[], []],
    [0, [{ result: 0 }]],
    [false, [{ result: false }]],
    ['', [{ result: '' }]],
    [new Date(5), [{ result: new Date(5) }]],
    [new URL('http://a/'), [{ result: 'http://a/' }]],
    [[1, null], [{ result: [1, null] }]],
    [{ a: 1n }, [{ a: 1n }]],
    [
      [{ a: 1 }, { b: 2 }],
      [{ a: 1 }, { b: 2 }],
    ],
  ])('%o is the rows %o', async (answer, rows) => {
    for (const answering of [() => answer, async () => answer]) {
      expect((await called(answering, { end: 1, input: ids([7]) })).rows).toEqual(rows.map((row) => [0, row]));
    }
  });

  test('a typed array is one row with a list', async () => {
    const { rows } = await called(() => Float32Array.of(0.5), { end: 1, input: ids([7]) });
    expect(JSON.stringify(rows)).toBe('[[0,{"result":[0.5]}]]');
  });

  test('without an input the function gets the point, and its rows name it', async () => {
    const { rows } = await called((point: number) => point * 2, { start: -1, end: 1 });
    expect(rows.map(([, row]) => JSON.stringify(row))).toEqual(['{"point":-1,"result":-2}', '{"point":0,"result":0}']);
  });

  test('a field "point" that is not the point fails its row', async () => {
    const { rows, bypassed } = await called((point: number) => ({ point: point * point }), { start: 1, end: 3 });
    expect(rows).toEqual([[1, { point: 1 }]]);
    expect(bypassed).toMatchObject([{ start: 2, how: 'reject', error: expect.stringContaining('another name') }]);
  });

  test('a generator gives the rows that it yields, and none if it throws', async () => {
    function* plain(point: unknown) {
      yield { a: 1 };
      if (point === 1) throw new Error('no');
      yield { a: 2 };
    }
    async function* later(point: unknown) {
      yield* plain(point);
    }
    for (const generator of [plain, later]) {
      const { rows, bypassed } = await called(collecting(generator), { end: 2 });
      expect(rows.map(([, row]) => row)).toEqual([1, 2].map((a) => ({ point: 0, a })));
      expect(bypassed).toMatchObject([{ start: 1, how: 'retry' }]);
    }
  });

  test('a row that a generator yields again is stored as it was at each yield', async () => {
    function* plain() {
      const row = { n: 0, seen: [] as number[], at: new Date(0) };
      for (const n of [1, 2]) {
        row.seen.push(n);
        row.at.setTime(n);
        yield Object.assign(row, { n });
      }
    }
    async function* later() {
      yield* plain();
    }
    for (const generator of [plain, later]) {
      const { rows } = await called(collecting(generator), { end: 1 });
      expect(rows.map(([, row]) => row)).toEqual([
        { point: 0, n: 1, seen: [1], at: new Date(1) },
        { point: 0, n: 2, seen: [1, 2], at: new Date(2) },
      ]);
    }
  });

  test('a value does not take the place of an input column "result"', async () => {
    const input = tableFromArrays({ result: Int32Array.of(1) }).batches;
    expect((await called(() => 2, { end: 1, input })).rows).toEqual([[0, { result_result: 2 }]]);
  });

  test('an object that the function uses again is stored as each call left it', async () => {
    const row = { n: 0 };
    const { rows } = await called((n: number) => Object.assign(row, { n }), { end: 50 });
    expect(rows.map(([, { n }]) => n)).toEqual(upTo(50));
  });

  test.each([
    [[{ a: 1 }, null], 'only some items are rows'],
    [[{ a: 1 }, { f() {} }], 'column "f" has a function'],
    [new Map([[1, 2]]), 'an object of Map'],
  ])('%o fails its point at once, and leaves no row', async (answer, why) => {
    const task = await called((point: number) => (point === 7 ? answer : point));
    expect(task.bypassed).toEqual([{ start: 7, end: 8, how: 'reject', error: expect.stringContaining(why) }]);
    expect(task.points).toEqual([...upTo(7), 8, 9]);
  });

  test('the members of the context work when they are taken apart', async () => {
    const { rows, lines } = await called(
      (_: number, { job, point, params, attempts, idempotencyKey, secret, log }: FunctionContext) => {
        log('hello');
        return { job, at: point, k: params['k'], attempts, idempotencyKey, secret: secret('s') };
      },
      { start: 4, end: 5, attempts: 1, metadata: { params: { k: 'v' } } },
    );
    const row = { point: 4, job: JOB, at: 4, k: 'v', attempts: 1, idempotencyKey: `${JOB}/4`, secret: 'value of s' };
    expect([rows, lines]).toEqual([[[4, row]], ['hello']]);
  });
});

describe('chunks', () => {
  const options = { start: 1, end: 7, input: ids([0, 1, 2, 3], [4, 5, 6]), metadata: { chunk: 3 } };
  type Rows = { id: number }[];

  test('lists end at multiples of the chunk, across batches, and each answer belongs to its row', async () => {
    const keys: string[] = [];
    const { rows } = await called((list: Rows, { idempotencyKey }) => {
      keys.push(idempotencyKey.slice(JOB.length));
      return list.map(({ id }) => (id === 2 ? null : id === 4 ? [{ id }, { id }] : { id }));
    }, options);
    expect(keys).toEqual(['/1-3', '/3-6', '/6-7']);
    expect(rows).toEqual([1, 3, 4, 4, 5, 6].map((id) => [id, { id }]));
  });

  test.each([
    [(list: Rows) => list.slice(1), 'a list of 2'],
    [(list: Rows) => [...list, null], 'a list of 4'],
    [() => [], 'a list of 0'],
    [() => 'abc', 'no list'],
  ])('an answer that does not fit its list is refused (%#)', async (answer, returned) => {
    const task = await called((list: Rows) => (list.length === 3 ? answer(list) : list), options);
    const error = expect.stringContaining(`got a list of 3 and returned ${returned}`);
    expect(task.bypassed).toEqual([{ start: 3, end: 6, how: 'reject', error }]);
    expect(task.points).toEqual([1, 2, 6]);
  });

  test('answers that echo the ids in another order fail their chunk, which is not halved', async () => {
    const task = await called((list: Rows) => list.toReversed().map(({ id }) => ({ id })), options);
    const refused = { how: 'reject', error: expect.stringContaining('add match=id') };
    expect([task.bypassed, task.points]).toMatchObject([[refused, refused], [6]]);
  });

  test('with match, a function may sort its list and leave out rows, and only those fail', async () => {
    const answer = (list: Rows) => list.reverse().flatMap(({ id }) => (id === 3 || id === 4 ? [] : { id: String(id) }));
    const task = await called(answer, { ...options, metadata: { chunk: 6, match: 'id' } });
    expect(task.rows).toEqual([1, 2, 5, 6].map((id) => [id, { id: String(id) }]));
    expect(task.bypassed).toMatchObject([{ start: 3, end: 5, how: 'reject' }]);
  });

  test('map matches its answers to items without fields, and gives null to one that may be missing', async () => {
    const item = vectorFromArray([5, 6, 7].map(encodeValue), new Utf8());
    const metadata = { map: true, chunk: 3, match: { row: 'id', missing: 'empty' } } as const;
    const answer = mapped(() => [{ id: 7n }, { id: 5 }], true);
    const { rows } = await called(answer, { end: 3, input: new Table({ item }).batches, metadata });
    expect(rows.map(([, row]) => decodeValue(row['answer'] as string))).toEqual([{ id: 5 }, null, { id: 7n }]);
  });

  test('a chunk with a value that cannot be stored leaves no row, and may be halved', async () => {
    const task = await called((list: Rows) => list.map(({ id }) => (id === 5 ? Symbol() : id)), options);
    expect(task.bypassed).toMatchObject([{ start: 3, end: 6, how: 'fail' }]);
    expect(task.points).toEqual([1, 2, 6]);
  });
});

test.each([false, true])('map gives each item one row with its answer as it is (in chunks: %s)', async (isChunked) => {
  const items = [7n, [{ a: 1 }, { a: 2 }], null, 'text'];
  const item = vectorFromArray(
    items.map((one) => encodeValue(one)),
    new Utf8(),
  );
  const metadata = { map: true, ...(isChunked && { chunk: 3 }) };
  const { rows } = await called(
    mapped(async (given) => given, isChunked),
    { end: 4, input: new Table({ item }).batches, metadata },
  );
  expect(rows.map(([, { point, answer }]) => [point, decodeValue(answer as string)])).toEqual([...items.entries()]);
});

describe('failures', () => {
  test.each([1, 2, 3, 4, 5, 6])('each point is called once, and done or bypassed (seed %i)', async (seed) => {
    const pass = blockingClock();
    const prng = createPrng(seed);
    const width = [1, 3, 16][seed % 3]!;
    const [calls, failed]: [number[], number[]] = [[], []];
    let [running, most] = [0, 0];
    const task = await called(
      async ({ id }: { id: number }) => {
        calls.push(id);
        most = Math.max(most, ++running);
        if (prng.next() < 0.02) pass(15);
        while (prng.next() < 0.3) await nextTurn();
        running--;
        if (prng.next() > 0.02) return { id };
        failed.push(id);
        throw new Error('no');
      },
      { end: 900, width, input: ids(upTo(300), upTo(900, 300)), delivery: seed > 3 ? 'at-most-once' : 'at-least-once' },
    );
    expect(calls.toSorted((a, b) => a - b)).toEqual(upTo(900));
    expect(most).toBeLessThanOrEqual(width);
    const lost = upTo(900).filter((id) => failed.includes(id));
    expect(task.bypassed).toEqual(
      lost.map((start) => ({ start, end: start + 1, how: 'retry', error: expect.stringMatching(/: no$/) })),
    );
    expect(task.rows).toEqual(upTo(900).flatMap((id) => (failed.includes(id) ? [] : [[id, { id }]])));
  });

  test('a stack trace is logged with its point, and nonRetryable asks for no further attempt', async () => {
    const task = await called((point: number, { nonRetryable }) => {
      if (point === 2) throw new TypeError('bad');
      if (point === 3) throw nonRetryable('gone');
      if (point === 4) throw Object.create(null);
    });
    expect(task.bypassed.map(({ how, error }) => `${how} ${error}`)).toEqual([
      expect.stringMatching(/^retry function-loop.test.ts:\d+: bad$/),
      'fail gone',
      'retry the function threw something without a message',
    ]);
    expect(task.lines).toEqual([expect.stringMatching(/^point 2: TypeError: bad\n\s+at .*function-loop.test.ts.*$/)]);
  });

  test('retryAfter ends the task, and only its own point may have run', async () => {
    blockingClock();
    const task = new CalledTask(
      (point: number, { retryAfter }) => {
        if (point === 30) throw retryAfter(5, 'busy');
        return point;
      },
      { end: 1_000 },
    );
    expect(await task.run()).toContain('busy');
    expect(task.points).toEqual(upTo(30));
    expect(task.bypassed).toMatchObject([
      { start: 30, end: 31, how: 'release' },
      { start: 31, end: task.progress.begun, how: 'unsent' },
    ]);
  });

  test('a call that never returns times out alone, and its signal aborts', async () => {
    vi.useFakeTimers({ toFake: ['Date', 'performance', 'setTimeout', 'clearTimeout'] });
    let signal: AbortSignal | undefined;
    let calls = 0;
    const running = called(
      (point: number, context) => {
        calls++;
        if (point !== 1) return point;
        signal = context.signal;
        return never();
      },
      { end: 4, width: 4, taskTimeoutMs: 1_000 },
    );
    do await nextTurn();
    while (calls < 4);
    vi.advanceTimersByTime(1_100);
    const task = await running;
    expect(task.bypassed).toEqual([{ start: 1, end: 2, how: 'retry', error: expect.stringContaining('timed out') }]);
    expect([task.points, signal?.reason.name]).toEqual([[0, 2, 3], 'TimeoutError']);
  });

  test('few calls are made behind one that hangs and is not overtaken yet, since a crash would repeat them', async () => {
    const pass = blockingClock();
    const hanging = gate();
    let calls = 0;
    const task = new CalledTask(
      (point: number) => {
        calls++;
        pass(SERIES_MS);
        return point === 0 ? hanging.promise : undefined;
      },
      { end: 100, width: 2 },
    );
    const ending = task.run();
    for (let turn = 0; turn < 200; turn++) await nextTurn();
    expect(calls).toBe(32);
    hanging.resolve();
    expect([await ending, calls]).toEqual(['complete', 100]);
  });

  test('after a stop a call counts unless it has used the signal', async () => {
    const stopped = gate();
    const task: CalledTask = new CalledTask(
      async (point: number, context) => {
        if (point === 1) context.signal.addEventListener('abort', () => stopped.resolve());
        if (point === 2) task.task.stop();
        await stopped.promise;
        return point;
      },
      { width: 3 },
    );
    expect(await task.run()).toBe('the task must stop');
    expect([task.points, task.bypassed]).toEqual([[0, 2], [{ start: 1, end: 2, how: 'release', error: '' }]]);
  });

  test('an interrupted last call is not done', async () => {
    const stopping = (_: number, { signal }: FunctionContext) => {
      task.task.stop();
      return signal.aborted;
    };
    const task: CalledTask = new CalledTask(stopping, { end: 1 });
    await task.run();
    expect([task.bypassed, task.rows]).toEqual([[{ start: 0, end: 1, how: 'release', error: '' }], []]);
  });

  test('answers that a process has lost run again, and what it has not begun is not touched', async () => {
    blockingClock();
    const callee: FunctionCallee = {
      async call(series) {
        if (series.start === 0) return series.returned(1);
        series.lost();
        series.lost();
        throw new Error('no interpreter');
      },
      abandon() {},
    };
    const task = new CalledTask(callee);
    expect(await task.run()).toBe('no interpreter');
    expect(task.bypassed).toMatchObject([
      { start: 1, end: 3, how: 'release' },
      { start: 3, end: 5, how: 'unsent' },
    ]);
  });
});

describe('commits', () => {
  test('fast calls share their emits', async () => {
    blockingClock();
    const task = await called((point: number) => point, { end: 20_000 });
    expect([task.rows.length, task.emits < 15]).toEqual([20_000, true]);
  });

  test('calls of 6 ms share their emits, and so their messages to a process', async () => {
    const pass = blockingClock();
    const task = await called((point: number) => pass(6) ?? point, { end: 1_000 });
    expect([task.rows.length, task.emits < 100]).toEqual([1_000, true]);
  });

  test('a series ends when its answers fill an output', async () => {
    blockingClock();
    const text = 'x'.repeat(OUTPUT_SEAL_BYTES / 2);
    const task = await called(() => text, { end: 21 });
    expect([task.rows.length, task.emits]).toEqual([21, 11]);
  });

  test('no call begins after a stop whose message the blocked thread has not read', async () => {
    blockingClock();
    const task: CalledTask = new CalledTask((point: number) => (point === 30 && task.progress.stop()) || point, {
      end: 1_000,
    });
    expect([await task.run(), task.points]).toEqual(['release', upTo(31)]);
  });

  test.each([
    [1, 1],
    [1, 8],
    [300, 1],
    [10_000, 1],
    [10_000, 8],
  ])('calls that block for %i ms at a width of %i leave at most a second uncommitted', async (callMs, width) => {
    const pass = blockingClock();
    // The first ones take no time, so that a long series is under way when they turn slow.
    const [fast, end] = [500, 500 + Math.max(20, Math.ceil(3_000 / callMs))];
    const slow: number[] = [];
    let mostMs = 0;
    const task: CalledTask = new CalledTask(
      (point: number) => {
        if (point < fast) return;
        mostMs = Math.max(mostMs, callMs * slow.filter((other) => other >= task.progress.committed).length);
        slow.push(point);
        pass(callMs);
      },
      { end, width },
    );
    expect(await task.run()).toBe('complete');
    expect(mostMs).toBeLessThanOrEqual(1_000);
  });

  test('calls wait when nothing is committed for a second', async () => {
    const pass = blockingClock();
    let calls = 0;
    const slow = () => {
      calls++;
      pass(100);
    };
    const task = new CalledTask(slow, { end: 30 });
    task.commits = false;
    const ending = task.run();
    while (!task.progress.waiting) await nextTurn();
    expect(calls).toBe(10);
    task.commits = true;
    task.commit();
    expect([await ending, calls]).toEqual(['complete', 30]);
  });

  test('calls that all fail wait for a commit after few of them', async () => {
    blockingClock();
    const task = new CalledTask(() => Promise.reject(new Error('no')), { end: 1_000 });
    task.commits = false;
    const ending = task.run();
    while (!task.progress.waiting) await nextTurn();
    task.task.stop();
    expect([await ending, task.bypassed.filter(({ how }) => how === 'retry').length]).toEqual(['release', 16]);
  });

  test('with at-most-once no call is made beyond the claim', async () => {
    let calls = 0;
    const task = new CalledTask(() => void calls++, { end: 1_000, delivery: 'at-most-once', width: 3 });
    task.commits = false;
    const ending = task.run();
    while (task.progress.cursor < 6) await nextTurn();
    task.task.stop();
    expect([await ending, calls]).toEqual(['release', 6]);
  });

  test.each([
    ['the first retry has the full width', true, 4],
    ['the first retry makes one call at a time if calls settle in order', false, 1],
  ])('%s', async (_, mayOvertake, width) => {
    let running = 0;
    let runningMax = 0;
    const counted = async () => {
      runningMax = Math.max(runningMax, ++running);
      // The other calls of a round begin within a few turns.
      for (let turn = 0; turn < 20; turn++) await nextTurn();
      running--;
    };
    await called(counted, { attempts: 1, width: 4, mayOvertake });
    expect(runningMax).toBe(width);
  });

  test('after two failed attempts each call is alone and committed, so that a crash has one suspect', async () => {
    const task: CalledTask = new CalledTask(() => task.progress.begun - task.progress.committed, {
      attempts: 2,
      width: 4,
    });
    await task.run();
    expect(task.rows.map(([, { result }]) => result)).toEqual(Array(10).fill(1));
  });
});

test('points that were begun with fast ones go back to the job once their calls are slow', async () => {
  const block = blockingClock();
  const calls: number[] = [];
  const slowFrom100 = (point: number) => {
    calls.push(point);
    if (point >= 100) block(400);
    return { point };
  };
  const task = await called(slowFrom100, { end: 200 });
  expect(task.bypassed).toEqual([{ start: 103, end: 200, how: 'unsent', error: '' }]);
  expect([calls.length, task.points.length]).toEqual([103, 103]);
});
