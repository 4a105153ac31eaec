/**
 * `groupBy` as a job type uses it: its specification, its values, its subclasses, and the tasks that combine for it.
 */
import { type RecordBatch, tableFromArrays } from 'apache-arrow';
import { describe, expect, test } from 'vitest';
import { MemoryData } from '../../src/client/testing/memory-data.ts';
import { runJobType } from '../../src/client/testing/run-job-type.ts';
import { resultOf } from '../../src/client/testing/tested-master.ts';
import { copyRows } from '../../src/data/arrow/row-copies.ts';
import { PlainRows } from '../../src/data/rows/plain-rows.ts';
import { spelledDate } from '../../src/data/rows/tagged-json.ts';
import { type GroupAggregate, type GroupsSpec, groupBy, type TaskContext } from '../../src/index.ts';
import { describeExports, exportedType } from '../../src/jobtype/exported-type.ts';
import { groupingOf } from '../../src/jobtype/grouping.ts';
import { SharedProgress } from '../../src/worker/jobhost/protocol/shared-progress.ts';
import { combineFor } from '../../src/worker/jobhost/thread/task/combined-emits.ts';
import { type Combine, RunningTask } from '../../src/worker/jobhost/thread/task/running-task.ts';

const COUNT: GroupAggregate = { fn: 'count', as: 'count' };
const SUM: GroupAggregate = { fn: 'sum', column: 'value', as: 'sum' };
const SPEC = { keys: ['key'], aggregates: [COUNT, SUM] };

function emitting(rows: readonly object[], arrowValues = false) {
  return class Client {
    static readonly arrowValues = arrowValues;
    async work(task: TaskContext): Promise<void> {
      for await (const point of task.points()) await task.emit(rows[point]!);
    }
  };
}

async function grouped(Master: unknown, rows: readonly object[]): Promise<unknown> {
  return (await runJobType({ Client: emitting(rows), Master }, { end: rows.length })).result;
}

async function aggregated(fn: GroupAggregate['fn'], ...values: unknown[]): Promise<unknown> {
  const Master = groupBy({ aggregates: [{ fn, column: 'value', as: 'result' }] });
  const rows = values.map((value) => ({ value }));
  return ((await grouped(Master, rows)) as { result: unknown }[])[0]!.result;
}

describe('the specification', () => {
  test.each([
    [undefined, 'it takes an object such as'],
    [{}, 'it needs keys or aggregates'],
    [{ key: 'a' }, 'it has no field "key", only keys, aggregates'],
    [{ keys: ['a'], reduce: () => {} }, 'For a function of your own, write a Master with collect()'],
    [{ keys: 'a' }, "keys must list names of columns, such as ['product'], not 'a'"],
    [{ keys: [() => 1] }, 'Compute a key in work()'],
    [{ aggregates: { sum: 'a' } }, 'aggregates must be a list'],
    [{ aggregates: ['count'] }, 'an aggregate is an object such as'],
    [{ aggregates: [{ fn: 'count' }] }, "the aggregate { fn: 'count' } needs a name"],
    [{ aggregates: [{ ...SUM, fn: 'avg' }] }, "fn must be one of count, sum, min, max, mean, first, last, not 'avg'"],
    [{ aggregates: [{ fn: 'sum', as: 'a' }] }, 'aggregate "a": sum needs the name of a column'],
    [{ aggregates: [{ ...COUNT, colum: 'a' }] }, 'an aggregate has no field "colum"'],
    [{ keys: ['sum'], aggregates: [SUM] }, 'the result would have two columns "sum"'],
    [{ keys: ['polaris.groups'] }, 'are reserved'],
    [{ keys: Array.from({ length: 65 }, (_, at) => `k${at}`) }, 'it has 65 keys; 64 are allowed'],
  ])('%o is refused when the job type loads', (spec, message) => {
    expect(() => groupBy(spec as GroupsSpec)).toThrow(message);
  });

  test('keys alone list the distinct ones, and aggregates alone give one row', async () => {
    const rows = [{ key: 'b' }, { key: 'a' }, { key: 'b' }];
    expect(await grouped(groupBy({ keys: ['key'] }), rows)).toEqual([{ key: 'b' }, { key: 'a' }]);
    expect(await grouped(groupBy({ aggregates: [COUNT] }).Master, rows)).toEqual([{ count: 3 }]);
    expect(await grouped(groupBy(SPEC), [[]])).toEqual([]);
  });

  test('a column that no row has fails the job, but one that is always null does not', async () => {
    await expect(grouped(groupBy(SPEC), [{ key: 1, valeu: 1 }])).rejects.toThrow('no emitted row has a column "value"');
    await expect(grouped(groupBy(SPEC), [{ key: undefined, value: 1 }])).rejects.toThrow('has a column "key"');
    expect(await grouped(groupBy(SPEC), [{ key: null, value: null }, {}])).toEqual([
      { key: null, count: 2, sum: null },
    ]);
  });
});

describe('values', () => {
  test('a sum is exact and rounded once, and a sum of bigints is one', async () => {
    expect(await aggregated('sum', 1e100, 1, 1e-100, -1e100, -1)).toBe(1e-100);
    expect(await aggregated('sum', ...Array(10).fill(0.1))).toBe(1);
    expect(await aggregated('mean', 1e308, 1e308)).toBe(1e308);
    expect(await aggregated('sum', 1n, 2n)).toBe(3n);
    expect(await aggregated('sum', 2n ** 60n, 1)).toBe(2n ** 60n + 1n);
  });

  test('an aggregate refuses what it cannot take, and names the value', async () => {
    await expect(aggregated('sum', 1, 'n/a')).rejects.toThrow(`sum takes numbers, and column "value" has 'n/a'`);
    await expect(aggregated('max', '9', '10')).rejects.toThrow("max would put the text '10' before '9'");
    await expect(aggregated('max', true)).rejects.toThrow('max takes numbers, Dates or text');
    await expect(aggregated('min', 1, new Date(0))).rejects.toThrow(
      'min cannot compare the numbers and Dates of "value"',
    );
    expect(await aggregated('max', '2024-01-31', null, '2024-02-01')).toBe('2024-02-01');
    expect(await aggregated('min', 2, 1n)).toBe(1n);
  });

  test('first and last give the value of their row, even null', async () => {
    expect([await aggregated('first', null, 1), await aggregated('last', 1, undefined)]).toEqual([null, null]);
    expect(await aggregated('last', null, { tags: ['a'] })).toEqual({ tags: ['a'] });
  });

  test('a date of the input keeps its text, and its microseconds count', async () => {
    const day = spelledDate(0, '1970-01-01');
    const later = spelledDate(0, '1970-01-01T00:00:00.000002Z');
    const master = new (groupBy({ keys: ['key'], aggregates: [COUNT, { fn: 'max', column: 'at', as: 'at' }] }))();
    await master.collect([{ key: day, at: day }, { key: later }, { key: new Date(0), at: later }]);
    expect(JSON.parse(JSON.stringify(await master.finish()))).toEqual([
      { key: '1970-01-01', count: 2, at: later.toJSON() },
      { key: later.toJSON(), count: 1, at: null },
    ]);
  });

  test('a key is no object, unless its toJSON gives a value', async () => {
    const Master = groupBy({ keys: ['key'] });
    await expect(grouped(Master, [{ key: [1] }])).rejects.toThrow('the key "key" is [ 1 ], but must be text');
    const master = new Master();
    await master.collect([{ key: new URL('https://a.example') }, { key: 'https://a.example/' }]);
    expect(await master.finish()).toEqual([{ key: 'https://a.example/' }]);
  });

  test.each([false, true])('emitted tables are grouped (arrowValues: %s)', async (arrowValues) => {
    const table = tableFromArrays({ key: ['a', 'b', 'a'], value: BigInt64Array.of(1n, 2n, 3n) });
    const { result } = await runJobType({ Client: emitting([table], arrowValues), Master: groupBy(SPEC) }, { end: 1 });
    expect(result!.map(({ key, sum }) => [key, Number(sum)])).toEqual([
      ['a', 4],
      ['b', 2],
    ]);
  });
});

describe('a subclass', () => {
  const rows = [1, 2, 3, 4].map((value) => ({ key: value % 2, value }));

  test('gets the groups in its finish, and the emitted rows in its collect', async () => {
    class Sorted extends groupBy<{ key: number }>(SPEC) {
      override collect(emitted: typeof rows): Promise<void> {
        return super.collect(emitted.filter(({ value }) => value > 1));
      }

      override async finish() {
        return (await super.finish()).sort((a, b) => b.key - a.key);
      }
    }
    expect(await grouped(Sorted, rows)).toEqual([
      { key: 1, count: 1, sum: 3 },
      { key: 0, count: 2, sum: 6 },
    ]);
  });

  test('cannot save a state, which would lack the groups', () => {
    class Saving extends groupBy(SPEC) {
      state() {
        return [];
      }
    }
    expect(() => describeExports({ Client: emitting([]), Saving })).toThrow('remove state() and restore()');
    expect(describeExports({ Client: emitting([]), Master: groupBy(SPEC) })).toMatchObject({
      collects: 'in-order',
      isStateless: true,
    });
  });
});

/** Like the outputs of a job host, it has copied a batch when `emit` returns. */
class CopyingData extends MemoryData {
  override emit(given: unknown, work: { start: number; end: number }): Promise<void> {
    const batch = given as RecordBatch;
    return super.emit(given instanceof PlainRows ? given : copyRows(batch, 0, batch.numRows), work);
  }
}

describe('a task that combines', () => {
  const Master = groupBy(SPEC);
  const END = 1_000;

  /** Runs a task, and returns its stored rows, its cursor, and what a Master makes of the rows. */
  async function run(work: (task: TaskContext) => Promise<void>, shared?: Combine) {
    const progress = SharedProgress.create(0, END, END, Number.POSITIVE_INFINITY);
    const data = new CopyingData(null);
    const options = { delivery: 'at-least-once', commitEvery: 2 * END } as const;
    const order = {
      job: 'j',
      epoch: 1,
      attempts: 0,
      start: 0,
      cursor: 0,
      end: END,
      metadata: '{}',
      options,
      isCollected: true,
    };
    const task = new RunningTask({
      order,
      progress,
      worker: 'w',
      codeHash: '',
      isWhole: false,
      nudge() {},
      log() {},
      data: () => data,
    });
    const combine = shared ?? (await combineFor(groupingOf(Master.prototype)!));
    const performing = task.perform(work, { isPlain: true, isRepeatable: true, combine });
    const error = await performing.then(() => void task.finish(), String);
    task.close();
    const outputs = await data.outputs();
    const job = { job: 'j', metadata: {}, log() {}, secret: String };
    return {
      error,
      cursor: progress.cursor,
      storedRows: outputs.reduce((sum, { batch }) => sum + batch.numRows, 0),
      resultOf: (master: unknown = Master) =>
        resultOf(exportedType({ Client: emitting([]), master }), outputs, job, () => {}),
    };
  }

  const sumBelow = (end: number) => [{ key: 'k', count: end, sum: (end * (end - 1)) / 2 }];
  const FORMS = {
    rows: (value: number) => ({ key: 'k', value }),
    batches: (value: number): RecordBatch => tableFromArrays({ key: ['k'], value: [value] }).batches[0]!,
  };

  test.each(['rows', 'batches'] as const)('stores one row per call of work for its %s', async (form) => {
    let calls = 0;
    const { storedRows, resultOf } = await run(async (task) => {
      calls++;
      for await (const point of task.points()) await task.emit(FORMS[form](point));
    });
    expect(storedRows).toBe(calls);
    expect(await resultOf()).toEqual(sumBelow(END));
  });

  test.each([false, true])(
    'stores only the rows of acknowledged points if a call throws (acknowledge: %s)',
    async (acknowledges) => {
      const { error, cursor, resultOf } = await run(async (task) => {
        for await (const point of task.points()) {
          await task.emit(FORMS.rows(point));
          if (point === 100) throw new Error('bad point');
          if (acknowledges && point === 90) task.acknowledge();
        }
      });
      expect([error, cursor]).toEqual(['Error: bad point', acknowledges ? 91 : 63]);
      expect(await resultOf()).toEqual(sumBelow(cursor));
    },
  );

  test('gets no rows of a failed task, nor of one that runs beside it in its thread', async () => {
    const combine = await combineFor(groupingOf(Master.prototype)!);
    const work = (badPoint: number) => async (task: TaskContext) => {
      for await (const point of task.points()) {
        await task.emit(FORMS.rows(point));
        if (point === badPoint) throw new Error('bad point');
      }
    };
    expect((await run(work(100), combine)).error).toBe('Error: bad point');
    for (const { resultOf } of await Promise.all([run(work(-1), combine), run(work(-1), combine)]))
      expect(await resultOf()).toEqual(sumBelow(END));
  });

  test('keeps nothing of a rejected emit, and copies a row that the code changes', async () => {
    const row = { key: 'k', value: 0 };
    const { resultOf } = await run(async (task) => {
      for await (const point of task.points()) {
        await expect(task.emit([row, { key: 'other', value: 'text' }])).rejects.toThrow('sum takes numbers');
        await task.emit(Object.assign(row, { value: point }));
      }
    });
    expect(await resultOf()).toEqual(sumBelow(END));
  });

  test('refuses rows beside batches, like any task', async () => {
    const { error } = await run(async (task) => {
      for await (const point of task.points()) {
        await task.emit([]);
        await task.emit(FORMS.batches(point));
        if (point === 5) await task.emit(FORMS.rows(point));
      }
    });
    expect(error).toContain('either plain objects or Arrow batches');
  });

  test('is not misread by a Master of other code', async () => {
    const { resultOf } = await run(async (task) => {
      for await (const point of task.points()) await task.emit(FORMS.rows(point));
    });
    class Own {
      collect(): void {}
    }
    await expect(resultOf(Own)).rejects.toThrow('tasks have combined their rows for groupBy()');
    await expect(resultOf(groupBy({ keys: ['key'] }))).rejects.toThrow('by other keys or aggregates');
    const renamed = groupBy({ keys: ['key'], aggregates: [{ ...COUNT, as: 'rows' }, SUM] });
    expect(await resultOf(renamed)).toMatchObject([{ rows: END }]);
  });
});
