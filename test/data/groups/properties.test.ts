// @module-tag process
/**
 * The groups equal those of a plain loop, however the rows are divided among tasks and threads.
 */
import {
  type DataType,
  Field,
  Float32,
  Float64,
  Int8,
  Int64,
  type RecordBatch,
  TimestampMillisecond,
  Uint32,
  Uint64,
  Utf8,
} from 'apache-arrow';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { arrayOf } from '../../../src/client/whole-reads.ts';
import { batchOfColumns, dataOf } from '../../../src/data/arrow/column-builder.ts';
import type { Value } from '../../../src/data/arrow/column-values.ts';
import { Combiner } from '../../../src/data/groups/combiner.ts';
import { type GroupAggregate, type GroupsSpec, planGroups } from '../../../src/data/groups/group-spec.ts';
import { GroupTable } from '../../../src/data/groups/group-table.ts';
import { KeyList } from '../../../src/data/groups/key-list.ts';
import { Reducer } from '../../../src/data/groups/reducer.ts';
import { tableRows } from '../../../src/data/rows/original-rows.ts';
import { PlainRows } from '../../../src/data/rows/plain-rows.ts';
import { batchesOfRows } from '../../../src/data/rows/row-batches.ts';
import { eachBatch } from '../../../src/worker/jobhost/masters/master-batches.ts';
import { groupInLoop, type Row } from './plain-loop.ts';

const SEED = 138;
const ONE_THREAD = { threads: 1, groupsMin: 0 };

const small = fc.integer({ min: -3, max: 3 });
const text = fc.constantFrom('', 'a', 'ab', 'abc', 'abcd', 'é', '😀', '\0', 'x'.repeat(50), 'null');
const date = small.map((ms) => new Date(ms));
const float = fc.oneof(
  small,
  fc.double(),
  fc.double({ min: -1e3, max: 1e3, noNaN: true }),
  fc.constantFrom(0.1, 1e308, -0),
);
const bigint = fc.oneof(small.map(BigInt), fc.bigInt(-(2n ** 54n), 2n ** 54n), fc.bigInt(-(2n ** 62n), 2n ** 62n));
const anyKey = fc.oneof(
  small,
  small.map(BigInt),
  text,
  date,
  fc.boolean(),
  fc.constantFrom(Number.NaN, -0, 0.5, 2 ** 53, 2n ** 53n, 2n ** 53n + 1n, '1', '\ud800', Buffer.of(255), Buffer.of()),
);
const anyValue = fc.oneof(
  anyKey,
  fc.array(anyKey, { maxLength: 2 }),
  fc.record({ inner: anyKey }, { noNullPrototype: true }),
);

/** The values of each column, and the functions that take them. */
const COLUMNS = {
  whole: { value: fc.oneof(small, fc.maxSafeInteger()), fns: ['count', 'sum', 'mean', 'min', 'max', 'first', 'last'] },
  float: { value: float, fns: ['sum', 'mean', 'min', 'max', 'last'] },
  bigint: { value: bigint, fns: ['sum', 'mean', 'min', 'max', 'first'] },
  text: { value: text, fns: ['count', 'min', 'max', 'first', 'last'] },
  date: { value: date, fns: ['min', 'max', 'first'] },
  constructor: { value: anyValue, fns: ['count', 'first', 'last'] },
} as const;
const KEYS = { word: text, id: small, any: anyKey, ['__proto__']: fc.boolean() };
const VALUES = { ...KEYS, ...Object.fromEntries(Object.entries(COLUMNS).map(([name, { value }]) => [name, value])) };

const AGGREGATES: GroupAggregate[] = [
  { fn: 'count', as: 'rows' },
  ...Object.entries(COLUMNS).flatMap(([column, { fns }]) => fns.map((fn) => ({ fn, column, as: `${fn} ${column}` }))),
];
const arbitrarySpec = fc
  .record({ keys: fc.shuffledSubarray(Object.keys(KEYS)), aggregates: fc.subarray(AGGREGATES, { maxLength: 4 }) })
  .filter(({ keys, aggregates }) => keys.length + aggregates.length > 0);

/** A row lacks some columns, and has null in others. */
const arbitraryRow = fc
  .tuple(
    ...Object.entries(VALUES).map(([name, value]) =>
      fc.option(fc.tuple(fc.constant(name), fc.option(value as fc.Arbitrary<unknown>)), { freq: 12 }),
    ),
  )
  .map((entries): Row => Object.fromEntries(entries.filter((entry) => entry !== null)));
const ROW_OF_NULLS: Row = Object.fromEntries(Object.keys(VALUES).map((name) => [name, null]));

interface Task {
  readonly rows: readonly Row[];
  readonly combines: boolean;
}
const arbitraryTasks = fc
  .array(fc.record({ rows: fc.array(arbitraryRow, { maxLength: 40, size: 'max' }), combines: fc.boolean() }), {
    maxLength: 6,
  })
  .map((tasks): Task[] => [...tasks, { rows: [ROW_OF_NULLS], combines: true }]);

/** Returns a reducer that has collected the stored outputs of the tasks. */
async function reduce(spec: GroupsSpec, tasks: readonly Task[], spreading = ONE_THREAD): Promise<Reducer> {
  const plan = planGroups(spec);
  const reducer = new Reducer(plan, spreading);
  const combiner = new Combiner(plan);
  for (const { rows, combines } of tasks) {
    for (const row of combines ? rows : []) combiner.addRows(row);
    const output = new PlainRows(combines ? combiner.output('rows') : rows, 'originals');
    combiner.clear();
    for (const batch of batchesOfRows(() => [output])) await reducer.collect(batch);
  }
  return reducer;
}

/** Unlike `toStrictEqual`, this also works for rows with a key `constructor`, and compares the order of keys. */
function expectRows(rows: readonly Row[], expected: readonly Row[]): void {
  expect(rows.map(Object.entries)).toStrictEqual(expected.map(Object.entries));
}

test('the groups are those of a plain loop, whatever the tasks are and whichever of them combine', async () => {
  await fc.assert(
    fc.asyncProperty(arbitrarySpec, arbitraryTasks, async (spec, tasks) => {
      const all = tasks.flatMap(({ rows }) => rows);
      expectRows(await (await reduce(spec, tasks)).rows(), groupInLoop(spec, all));
    }),
    { seed: SEED, numRuns: 300 },
  );
});

test('the stored result is the table that the same rows give as plain objects', async () => {
  const simple = AGGREGATES.filter(({ column = 'whole' }) => ['whole', 'float', 'text'].includes(column));
  const simpleSpec = fc.record({
    keys: fc.subarray(['word', 'id']),
    aggregates: fc.subarray(simple, { minLength: 1 }),
  });
  await fc.assert(
    fc.asyncProperty(fc.oneof(simpleSpec, arbitrarySpec), arbitraryTasks, async (spec, tasks) => {
      const reducer = await reduce(spec, tasks);
      const read = async (result: unknown) => {
        const batches = await arrayOf(eachBatch(result, { isPlain: true, isExact: true }));
        const fields = batches[0]!.schema.fields.map(({ name, type, metadata }) => [name, String(type), metadata]);
        return { fields, rows: (batches.flatMap(tableRows) as Row[]).map(Object.entries) };
      };
      expect(await read(await reducer.stored())).toStrictEqual(await read(await reducer.rows()));
    }),
    { seed: SEED, numRuns: 100 },
  );
});

test('threads that reduce hash partitions give the same groups in the same order', async () => {
  const spec = { keys: Object.keys(KEYS), aggregates: AGGREGATES };
  for (const [at, tasks] of fc.sample(arbitraryTasks, { seed: SEED, numRuns: 4 }).entries()) {
    const all = tasks.flatMap(({ rows }) => rows);
    const reducer = await reduce(spec, tasks, { threads: 2 + (at % 2), groupsMin: 10 * at });
    expectRows(await reducer.rows(), groupInLoop(spec, all));
  }
});

test.each([1, 3])('many groups span several partials and batches, in %i threads', async (threads) => {
  const aggregates = AGGREGATES.filter(({ as }) => ['rows', 'sum float', 'last text'].includes(as));
  const spec = { keys: ['word'], aggregates };
  const rows = Array.from({ length: 90_000 }, (_, at) => ({
    word: `w${(at * at) % 70_001}`,
    float: at / 10,
    text: `t${at}`,
  }));
  const tasks = [rows.slice(0, 50_000), rows.slice(50_000)].map((some) => ({ rows: some, combines: true }));
  const reducer = await reduce(spec, tasks, { threads, groupsMin: 20_000 });
  const expected = groupInLoop(spec, rows);
  expect(expected.length).toBeGreaterThan(30_000);
  const stored = [...(await reducer.stored())] as RecordBatch[];
  expect(JSON.stringify(stored.flatMap(tableRows))).toBe(JSON.stringify(expected));
});

test.each([1, 3])(
  'rows whose keys hardly repeat stay uncombined, and give the same groups in %i threads',
  async (threads) => {
    const spec = { keys: ['id', 'any'], aggregates: AGGREGATES };
    const plan = planGroups(spec);
    const samples = fc.sample(arbitraryRow, { seed: SEED, numRuns: 503 });
    const distinct = Array.from({ length: 34_000 }, (_, at) => ({ id: at, whole: at }));
    const repeated = Array.from({ length: 9_000 }, (_, at) => ({
      ...samples[at % 503],
      id: at % 7 === 0 ? at : at % 3,
    }));
    const rows = [...distinct, ...repeated];
    const combiner = new Combiner(plan);
    for (const row of rows) combiner.addRows(row);
    const contents = combiner
      .partials()
      .map((partial) => new GroupTable(plan).open(partial, new KeyList(plan.keys)).content);
    expect([...new Set(contents)]).toEqual(['groups', 'rows']);
    const reducer = new Reducer(plan, { threads, groupsMin: 0 });
    await reducer.collect(combiner.output('batch') as RecordBatch);
    const some = (groups: readonly Row[]) => groups.filter(({ id }, at) => at >= 34_000 || (id as number) % 100 < 3);
    expectRows(some(await reducer.rows()), some(groupInLoop(spec, rows)));
  },
);

test('a huge emit is combined, even after keys that hardly repeat', () => {
  const combiner = new Combiner(planGroups({ keys: ['id'] }));
  combiner.addRows(Array.from({ length: 34_000 }, (_, id) => ({ id })));
  combiner.partials();
  combiner.clear();
  expect(combiner.isOversized).toBe(false);
  combiner.addRows(Array(300_000).fill({ id: 1 }));
  expect(combiner.partials()).toHaveLength(1);
  expect(combiner.isOversized).toBe(true);
});

test('a cleared combiner has forgotten the columns of its rows', async () => {
  const plan = planGroups({ keys: ['word'] });
  const combiner = new Combiner(plan);
  combiner.addRows({ word: 'a' });
  combiner.partials();
  combiner.clear();
  combiner.addRows({ wrod: 'a' });
  const reducer = new Reducer(plan);
  await reducer.collect(combiner.output('rows') as Row[]);
  await expect(reducer.rows()).rejects.toThrow('no emitted row has a column "word"');
});

const ARROW_COLUMNS: readonly (readonly [DataType, fc.Arbitrary<Value>])[] = [
  [new Float64(), float],
  [new Float32(), fc.constantFrom(0.1, 1, -2.5)],
  [new Int8(), small],
  [new Uint32(), fc.constantFrom(0, 1, 2 ** 32 - 1)],
  [new Int64(), fc.constantFrom(0n, -1n, 2n ** 31n, -(2n ** 32n) - 1n, 2n ** 53n - 1n)],
  [new Int64(), fc.constantFrom(1n, 2n ** 53n + 1n, -(2n ** 53n) - 1n)],
  [new Uint64(), fc.constantFrom(1n, 2n ** 64n - 1n)],
  [new TimestampMillisecond('UTC'), small.map(BigInt)],
];

test.each(ARROW_COLUMNS)(
  'a batch with one text key and a column of %s is grouped like its rows',
  async (type, value) => {
    const spec = {
      keys: ['word'],
      aggregates: (['count', 'min', 'first', 'last'] as const).map((fn) => ({ fn, column: 'value', as: fn })),
    };
    const cells = fc.array(fc.tuple(fc.oneof(text, fc.string({ maxLength: 9 })), fc.option(value, { freq: 20 })), {
      minLength: 1,
      maxLength: 40,
    });
    await fc.assert(
      fc.asyncProperty(cells, fc.nat(9), async (pairs, cut) => {
        const columns = [new Field('word', new Utf8(), true), new Field('value', type, true)].map((field, at) => ({
          field,
          data: dataOf(
            field.type,
            pairs.map((pair) => pair[at]),
          ),
        }));
        const whole = batchOfColumns(columns);
        const batches = [whole, whole.slice(cut % pairs.length)];
        const [ofBatches, ofRows] = [new Reducer(planGroups(spec)), new Reducer(planGroups(spec))];
        for (const batch of batches) await ofBatches.collect(batch);
        await ofRows.collect(batches.flatMap(tableRows) as Row[]);
        expectRows(await ofBatches.rows(), await ofRows.rows());
      }),
      { seed: SEED, numRuns: 30 },
    );
  },
);

test('an Arrow batch is grouped like its rows as an input, also in slices', async () => {
  const aggregates = AGGREGATES.filter(({ column }) => ['whole', 'text', undefined].includes(column));
  const arbitrary = fc.record({ word: fc.option(text), id: small, whole: small, text });
  await fc.assert(
    fc.asyncProperty(fc.array(arbitrary, { minLength: 1, size: 'medium' }), fc.nat(20), async (rows, cut) => {
      const spec = { keys: ['word', 'id'], aggregates };
      const [batch] = await arrayOf(eachBatch(rows));
      const reducer = new Reducer(planGroups(spec));
      const combiner = new Combiner(planGroups(spec));
      combiner.addBatches([batch!.slice(0, Math.min(cut, rows.length))]);
      await reducer.collect(combiner.output('batch') as RecordBatch);
      await reducer.collect(batch!.slice(Math.min(cut, rows.length)));
      expectRows(await reducer.rows(), groupInLoop(spec, rows));
    }),
    { seed: SEED, numRuns: 50 },
  );
});
