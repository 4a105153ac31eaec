import type { RecordBatch } from 'apache-arrow';
import { expect, test } from 'vitest';
import { runJobType } from '../../../src/client/testing/run-job-type.ts';
import { sliding, tumbling, type WindowsSpec } from '../../../src/data/windows/window-spec.ts';
import type { TaskContext } from '../../../src/jobtype/client.ts';
import { windows } from '../../../src/jobtype/windows-master.ts';

class Client {
  static arrowValues = true;
  async work(task: TaskContext) {
    for await (const { batch } of task.batches()) await task.emit(batch);
  }
}

const input = [{ at: 100 }, { at: 5 }, { at: 6 }];

test.each<[Partial<WindowsSpec>, string | null]>([
  [{}, null],
  [{ late: 'drop' }, '2 late rows'],
  [{ late: 'drop', window: sliding(10, 5) }, '4 late rows, counted once per window'],
  [{ late: 'fire' }, null],
  [{ late: 'side' }, null],
])('windows with %j count the rows that their result lacks', async (spec, text) => {
  const { Master } = windows({ time: 'at', window: tumbling(10), aggregates: [{ fn: 'count', as: 'n' }], ...spec });
  const { warnings = [] } = await runJobType({ Client, Master }, { input });
  expect(warnings).toEqual(text === null ? [] : [`the windows dropped ${text}`]);
});

test('a restore that takes its argument for the saved object fails if the result changes, and otherwise gets a warning', async () => {
  class Master {
    rows = 0;
    collect(batch: RecordBatch) {
      this.rows += batch.numRows;
    }
    state() {
      return { rows: this.rows };
    }
    restore(state: { rows: number }) {
      this.rows = state.rows;
    }
  }
  class Finishing extends Master {
    finish() {
      return { rows: this.rows ?? -1 };
    }
  }
  await expect(runJobType({ Client, Finishing }, { input })).rejects.toThrow(
    'a crash changes the result: after restore()',
  );
  const { warnings } = await runJobType({ Client, Master }, { input });
  expect(warnings).toEqual([expect.stringContaining('after restore(), "rows" is missing or NaN')]);
});

test('a list in a batch can be read by index, and an assignment to it takes effect or throws', async () => {
  class Master {
    sums: number[][] = [];
    collect(batch: RecordBatch) {
      for (const { sums } of batch) this.sums = [...sums];
    }
    finish() {
      const first = this.sums[0]!;
      first[1]!++;
      expect(() => first[2]!++).toThrow('cannot assign to [2] of an Arrow vector');
      return { second: first[1], hasThird: first[2] !== undefined, joined: String([0].concat(first)) };
    }
  }
  const { result } = await runJobType({ Client, Master }, { input: [{ sums: [[1.5, 2.5]] }] });
  expect(result).toEqual([{ second: 3.5, hasThird: false, joined: '0,1.5,3.5' }]);
});
