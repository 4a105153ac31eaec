/** A lease of a loop, with a script that ends its rows in any order, and is released or lost at any moment. */
import fc from 'fast-check';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Range } from '../../../src/base/types.ts';
import { encodeAnswers } from '../../../src/client/loop/protocol.ts';
import type { ExecutorEnding, ExecutorHandler } from '../../../src/protocol/interfaces/env.ts';
import type { TaskOrder } from '../../../src/protocol/wire/messages.ts';
import { LoopTask } from '../../../src/run/loop/loop-task.ts';
import { RowLedger } from '../../../src/run/loop/row-ledger.ts';
import type { StampedOutput } from '../../../src/state/model/job-types.ts';

const [ROWS, WINDOW] = [60, 16];
const STEPS = fc.array(
  fc.oneof(
    {
      weight: 30,
      arbitrary: fc.record({
        kind: fc.constantFrom('begin', 'begin', 'end', 'end', 'end', 'fail', 'wait'),
        pick: fc.nat(),
      }),
    },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant('release'), pick: fc.nat() }) },
  ),
  { maxLength: 200, size: 'max' },
);

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const rowsOf = ({ start, end }: Range): number[] => Array.from({ length: end - start }, (_, at) => start + at);

test('each row is settled once, as the script has left it, and a done row has its answer in an output', async () => {
  await fc.assert(
    fc.asyncProperty(STEPS, async (steps) => {
      const [credit, running, replies] = [[] as number[], [] as number[], [] as Range[]];
      const [expected, settled, stored] = [
        new Map<number, string>(),
        new Map<number, string>(),
        new Map<number, number>(),
      ];
      const ledger = new RowLedger(
        ROWS,
        (type, range) => void (type === 'run' ? credit.push(...rowsOf(range)) : replies.push(range)),
      );
      let [cursor, passed] = [0, 0];
      let ending: ExecutorEnding | undefined;
      const settle = (range: Range, how: string): void => {
        for (const row of rowsOf(range)) {
          expect(settled.has(row)).toBe(false);
          settled.set(row, how === 'done' ? `done ${stored.get(row)}` : how);
        }
      };
      const handler: Partial<ExecutorHandler> = {
        setAside(_, range) {
          expect(range.start).toBe(cursor);
          passed = range.end;
          if (!range.isOvertaken) settle(range, range.how);
        },
        progress(_, end, __, outputs) {
          expect(outputs).toMatchObject(end === passed ? [] : [{ start: cursor, end }]);
          if (end !== passed) settle({ start: cursor, end }, 'done');
          cursor = end;
          task.raiseLimit(end + WINDOW);
        },
        settleLate: (_, outcome) => settle(outcome, outcome.output === undefined ? outcome.how : 'done'),
        ended: (given) => {
          ending = given;
        },
      };
      const order = {
        epoch: 1,
        start: 0,
        cursor: 0,
        claimed: 0,
        end: ROWS,
        options: { delivery: 'at-least-once', commitEvery: WINDOW },
      };
      const task = new LoopTask({
        ...{ ledger, order: order as TaskOrder, handler: handler as ExecutorHandler },
        async store(range, runs) {
          for (const run of runs) for (const row of rowsOf(run)) stored.set(row, run.bytes[row - run.start]!);
          return range as StampedOutput;
        },
      });
      const done = task.run();
      const report = { type: 'rows', call: 0, begun: [], failed: [], count: 0 } as const;
      for (const { kind, pick } of steps) {
        const [row] =
          kind === 'begin'
            ? credit.splice(0, 1)
            : kind === 'end' || kind === 'fail'
              ? running.splice(pick % running.length, 1)
              : [];
        if (kind === 'release') task.release();
        for (const range of kind === 'wait' ? replies.splice(0) : []) {
          credit.length = 0;
          ledger.revoked(range);
        }
        await vi.advanceTimersByTimeAsync(kind === 'wait' ? 600 : pick % 2);
        if (row === undefined) continue;
        if (kind === 'begin') running.push(row);
        expected.set(row, kind === 'begin' ? 'release' : kind === 'end' ? `done ${row + 1}` : 'fail');
        const news =
          kind === 'begin'
            ? { begun: [[row, row + 1] as const] }
            : kind === 'end'
              ? { count: 1 }
              : { failed: [[row, 'bad', true] as const] };
        ledger.receive({ ...report, ...news }, new Uint8Array(encodeAnswers([[row, Uint8Array.of(row + 1)]])));
      }
      ledger.close();
      task.release();
      await vi.runAllTimersAsync();
      await done;
      for (const row of rowsOf({ start: 0, end: ROWS })) {
        expect(settled.get(row)).toBe(expected.get(row) ?? (row < cursor ? 'unsent' : undefined));
      }
      expect(ending).toMatchObject({ cursor, ending: cursor === ROWS ? 'complete' : 'release' });
    }),
  );
});
