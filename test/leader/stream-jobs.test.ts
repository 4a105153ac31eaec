/**
 * The leader and streams: it joins appends, grants their rows at once, and drops rows that are too old.
 */

import { expect, test } from 'vitest';
import type { Result } from '../../src/protocol/interfaces/node-api.ts';
import type { AppendOutcome } from '../../src/state/model/outcomes.ts';
import { OPEN_END } from '../../src/state/model/stream-types.ts';
import { handleOf, jobId } from '../state/fixtures.ts';
import { joined, type LeaderBench } from './leader-bench.ts';

/** A leader with an empty stream, a job that works it, and a worker with two slots. */
function streaming(): LeaderBench {
  const bench = joined();
  bench.pen.apply({ kind: 'set-stream', name: 'lines', changes: {}, create: true, seal: false });
  const stream = bench.pen.table.appliedIndex;
  bench.submit({ end: OPEN_END, stream, inputName: 'lines', options: { taskSize: 100 } });
  bench.run();
  return bench;
}

function append(bench: LeaderBench, rows: number, answers: Result<readonly AppendOutcome[]>[] = []): void {
  const handle = { ...handleOf(rows), rows };
  const appends = [{ producer: null, sequence: 0, rows }];
  const stamp = bench.pen.table.appliedIndex;
  bench.leader.appends.add({ stream: 'lines', handle, stamp, appends }, (result) => answers.push(result));
}

/** Appends two rows, widens a column, and appends two more. */
function widen(bench: LeaderBench): void {
  const groupOf = (schema: string) => {
    const stamp = bench.pen.table.appliedIndex;
    const appends = [{ producer: null, sequence: 0, rows: 2 }];
    return { stream: 'lines', handle: { ...handleOf(stamp, schema), rows: 2 }, stamp, appends };
  };
  const [from, to] = ['a'.repeat(16), 'b'.repeat(16)];
  bench.pen.apply({ kind: 'append-rows', groups: [groupOf(from)] });
  const columns = { from, to, changes: [{ name: 'n', type: 'float64', isNew: false }] } as const;
  bench.pen.apply({ kind: 'set-stream', name: 'lines', changes: {}, create: false, seal: false, columns });
  bench.leader.appends.add(groupOf(to), () => {});
  bench.run();
}

/** The job does not ask for workers of version 14. */
const WITHOUT_KEY_LISTS = { name: 'polaris.exact', type: null };

test('a task ends where a column was widened, and only the later one gets the new type', () => {
  const bench = streaming();
  widen(bench);
  const orders = bench.take('leases').flatMap(({ orders }) => orders);
  expect(orders.map(({ start, end, columns }) => [start, end, columns])).toEqual([
    [0, 2, [WITHOUT_KEY_LISTS]],
    [2, 4, [{ name: 'n', type: 'float64' }, WITHOUT_KEY_LISTS]],
  ]);
});

test('a task with the new rows is granted by the entry behind them, and its order names their blobs', () => {
  const bench = streaming();
  expect(bench.leader.blockedReason(jobId(1))).toBe('waits for rows');
  append(bench, 3);
  bench.leader.flush();
  expect(bench.proposed.map(({ command }) => command.kind)).toEqual(['append-rows', 'grants']);
  bench.commit();
  bench.leader.flush();
  expect(bench.pen.job().tasks).toMatchObject([{ start: 0, end: 3 }]);
  expect(bench.leader.blockedReason(jobId(1))).toBeNull();
  const [order] = bench.take('leases').flatMap(({ orders }) => orders);
  expect(order).toMatchObject({ input: null, slices: [{ start: 0, end: 3, offset: 0, handle: { rows: 3 } }] });
});

test('appends that arrive while an entry is in flight form the next one, and each gets its answer', () => {
  const bench = streaming();
  const answers: Result<readonly AppendOutcome[]>[] = [];
  append(bench, 1, answers);
  bench.leader.flush();
  append(bench, 2, answers);
  append(bench, 3, answers);
  bench.leader.flush();
  expect(bench.proposed.filter(({ command }) => command.kind === 'append-rows')).toHaveLength(1);
  const kinds = [...bench.commit(), ...bench.run()];
  expect(kinds.filter((kind) => kind === 'append-rows')).toHaveLength(2);
  const starts = answers.map((answer) => answer.ok && answer.value.map((one) => 'start' in one && one.start));
  expect(starts).toEqual([[0], [1], [3]]);
});

test('appends that were not proposed when the leadership ends are refused, and can be repeated elsewhere', () => {
  const bench = streaming();
  const answers: Result<readonly AppendOutcome[]>[] = [];
  append(bench, 1);
  bench.leader.flush();
  append(bench, 2, answers);
  bench.leader.close();
  expect(answers).toMatchObject([{ ok: false, error: { code: 'NO_LEADER' } }]);
});

test('rows beyond the limits of their stream are dropped', () => {
  const bench = streaming();
  bench.control('cancel');
  for (let count = 0; count < 3; count++) {
    append(bench, 10);
    bench.run();
  }
  bench.pen.apply({ kind: 'set-stream', name: 'lines', changes: { maxBytes: 1_500 }, create: false, seal: false });
  bench.pass(1_000);
  expect(bench.run()).toContain('trim-stream');
  expect(bench.pen.table.stream('lines')).toMatchObject({ start: 20, end: 30 });
  bench.pass(1_000);
  expect(bench.run()).not.toContain('trim-stream');
});
