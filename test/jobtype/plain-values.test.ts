/** What a job type gets by default. `runJobType` restores its Master after the output. */
import { deepStrictEqual } from 'node:assert';
import { DateDay, Field, Int64, List, Table, tableFromArrays, Utf8, vectorFromArray } from 'apache-arrow';
import { expect, test } from 'vitest';
import { runJobType } from '../../src/client/testing/run-job-type.ts';
import { tumbling } from '../../src/data/windows/window-spec.ts';
import type { TaskContext } from '../../src/jobtype/client.ts';
import { windows } from '../../src/jobtype/windows-master.ts';
import { eachBatch } from '../../src/worker/jobhost/masters/master-batches.ts';
import { readTable } from '../../src/worker/jobhost/thread/data/table-cache.ts';

// biome-ignore lint/suspicious/noExplicitAny: job code in JavaScript has no types
type Loose = any;

function clientOf(work: (task: TaskContext<Loose, Loose>) => Promise<void>) {
  return class {
    work(task: TaskContext<Loose, Loose>) {
      return work(task);
    }
  };
}

function emitting(...rows: object[]) {
  return clientOf(async (task) => {
    for await (const point of task.points()) await task.emit(rows[point]!);
  });
}

const ORDERS = new Table({
  article: vectorFromArray([1n, 2n ** 60n], new Int64()),
  day: vectorFromArray([new Date('2026-03-01'), null], new DateDay()),
  tags: vectorFromArray([['new'], ['old', 'rare']], new List(new Field('item', new Utf8()))),
});

test('an input row is an object with the values of a function, and a day stays a day in the result', async () => {
  const got: unknown[] = [];
  const Client = clientOf(async (task) => {
    for await (const { row } of task.rows()) {
      got.push(structuredClone(row));
      row.tags.push('seen');
      await task.emit(row);
    }
  });
  const { rows } = await runJobType(Client, { input: ORDERS });
  expect(got).toStrictEqual([
    { article: 1, day: new Date('2026-03-01'), tags: ['new'] },
    { article: 2n ** 60n, day: null, tags: ['old', 'rare'] },
  ]);
  expect(JSON.stringify([rows[0]?.['day'], rows[0]?.['tags']])).toBe('["2026-03-01",["new","seen"]]');
});

test.each([
  ['rows', [{ article: 1, cents: 250 }]],
  ['an Arrow table', tableFromArrays({ article: BigInt64Array.of(1n), cents: [250] })],
  ['a dataset', 'prices'],
])('the ids of an input find those of a table that is sent as %s', async (_, prices) => {
  const Client = clientOf(async (task) => {
    const cents = new Map((await task.table<Loose>('prices')).map((row) => [row.article, row.cents]));
    for await (const { row } of task.rows()) await task.emit({ cents: cents.get(row.article) });
  });
  class Master {
    broadcastTables() {
      return { prices };
    }
  }
  const run = await runJobType(
    { Client, Master },
    { input: ORDERS, datasets: { prices: [{ article: 1, cents: 250 }] } },
  );
  expect([run.rows, run.warnings]).toEqual([[{ cents: 250 }, { cents: null }], undefined]);
});

test.each([
  ['numbers', [1, 2 ** 53 + 4], true],
  ['bigints', [1n, 2n ** 60n], false],
  ['fractions', [1, 1.5], false],
])(
  'with arrowValues, the bigints of an input and the %s of a table get a warning if they differ',
  async (_, ids, isNamed) => {
    class Client {
      static arrowValues = true;
      async work(task: TaskContext) {
        await task.table('prices');
        for await (const _ of task.rows());
      }
    }
    class Master {
      broadcastTables() {
        return { prices: ids.map((article) => ({ article })) };
      }
    }
    const { warnings = [] } = await runJobType({ Client, Master }, { input: ORDERS });
    expect(warnings).toEqual(isNamed ? [expect.stringContaining('"article" is a bigint in the input')] : []);
  },
);

test('the rows of a table arrive as the Master has returned them, and only their call of work sees its changes', async () => {
  const sent = [{ id: 1n, at: new Date(5) }, { id: 'two' }];
  const seen: unknown[] = [];
  const Client = clientOf(async (task) => {
    for await (const _ of task.points()) seen.push((await task.table('sent')).pop());
  });
  class Master {
    broadcastTables() {
      return { sent };
    }
  }
  await runJobType({ Client, Master }, { end: 3 });
  // The second call has two points.
  expect(seen).toStrictEqual([sent[1], sent[1], sent[0]]);
});

test('a Master keeps and changes the rows that it collects, across a restore', async () => {
  class Master {
    latest = new Map<string, Loose>();
    collect(rows: Loose[]) {
      for (const row of rows) this.latest.set(row.device, Object.assign(this.latest.get(row.device) ?? row, row));
    }
    state() {
      return this.latest;
    }
    restore(saved: Map<string, Loose>) {
      this.latest = saved;
    }
    finish() {
      return [...this.latest.values()].map((row) => ({ ...row, total: typeof row.total }));
    }
  }
  const Client = emitting({ device: 'pump', status: 'ok', total: 1n }, { device: 'pump', status: 'overheated' });
  const { result, warnings } = await runJobType({ Client, Master }, { end: 2 });
  expect([result, warnings]).toEqual([[{ device: 'pump', status: 'overheated', total: 'bigint' }], undefined]);
});

test.each([
  ['an object', { sum: 2n ** 80n, counts: { tea: 1 } }],
  ['an object without keys', {}],
  ['one row', [{ sum: 1 }]],
  ['an empty list', []],
  ['pairs', [['tea', 1]]],
  ['a typed array', Float64Array.of(1.5)],
  ['a number', 0],
  ['null', null],
])('restore gets %s as state has returned it', async (_, state) => {
  const restored: unknown[] = [];
  class Master {
    collect() {}
    state() {
      return state;
    }
    restore(saved: unknown) {
      restored.push(saved);
    }
  }
  await runJobType({ Client: emitting({ n: 1 }), Master }, { end: 1 });
  expect(restored).toStrictEqual([state]);
});

test('a wrong restore is named by the key of the state', async () => {
  class Master {
    sum = 0;
    collect(rows: Loose[]) {
      for (const { n } of rows) this.sum += n;
    }
    state() {
      return { sum: this.sum };
    }
    restore(saved: Loose) {
      this.sum = saved.total ?? 0;
    }
  }
  const { warnings } = await runJobType({ Client: emitting({ n: 1 }), Master }, { end: 1 });
  expect(warnings).toEqual([expect.stringContaining('other values of "sum" than were saved. restore() gets what')]);
});

test.each([
  ['an object', (open: Loose, all: Loose) => ({ open, all }), (saved: Loose) => saved],
  ['a list of rows', (open: Loose, all: Loose) => [{ open }, { all }], (saved: Loose) => Object.assign({}, ...saved)],
])('an object that is in two places of %s is one object after a restore', async (_, save, read) => {
  class Master {
    open = new Map();
    all: Loose[] = [];
    collect() {
      this.all.push({ edits: 1 });
      this.open.set('ada', this.all[0]);
    }
    state() {
      return save(this.open, this.all);
    }
    restore(saved: Loose) {
      Object.assign(this, read(saved));
    }
    finish() {
      this.open.get('ada').edits++;
      return this.all;
    }
  }
  const { result, warnings } = await runJobType({ Client: emitting({ n: 1 }), Master }, { end: 1 });
  expect([result, warnings]).toEqual([[{ edits: 2 }], undefined]);
});

test('a generator of a state is refused if it yields one object twice', async () => {
  class Master {
    session = { edits: 1 };
    collect() {}
    *state() {
      yield { open: this.session };
      yield { all: [this.session] };
    }
    restore() {}
  }
  await expect(runJobType({ Client: emitting({ n: 1 }), Master }, { end: 1 })).rejects.toThrow('in two places');
});

class Mean {
  sum = 4;
  get mean() {
    return this.sum / 2;
  }
}

class Data {
  sum = 4;
}

test.each([
  ['a class with a getter', Mean, (saved: Loose) => saved, true],
  [
    'a class that restore creates again',
    Mean,
    (saved: Loose) => saved.map((one: Loose) => Object.assign(new Mean(), one)),
    false,
  ],
  ['a class without methods', Data, (saved: Loose) => saved, false],
])('a state with instances of %s gets a warning only if they lose something', async (_, type, read, isNamed) => {
  class Master {
    means = [new type()];
    collect() {}
    state() {
      return this.means;
    }
    restore(saved: Loose) {
      this.means = read(saved);
    }
  }
  const { warnings = [] } = await runJobType({ Client: emitting({ n: 1 }), Master }, { end: 1 });
  expect(warnings).toEqual(isNamed ? [expect.stringContaining('the instances of Mean lack their methods')] : []);
});

test.each([new Set([1]), new Map(), new Date(0)])('the metadata of a plan is refused if it has %s', async (value) => {
  class Master {
    plan() {
      return { start: 0, end: 1, metadata: { nested: [value] } as Loose };
    }
  }
  await expect(runJobType({ Client: emitting({ n: 1 }), Master }, {})).rejects.toThrow('in the plan, metadata.');
});

test('strings of digits in a table and numbers in the input get a warning', async () => {
  const Client = clientOf(async (task) => {
    await task.table('prices');
    for await (const _ of task.rows());
  });
  class Master {
    broadcastTables() {
      return { prices: [{ article: '01' }, { article: '1' }] };
    }
  }
  const { warnings } = await runJobType({ Client, Master }, { input: ORDERS });
  expect(warnings).toEqual([expect.stringContaining('"article" is a number in the input and a string in the table')]);
});

test('batches stay Arrow, and collect gets an emitted batch as objects', async () => {
  const collected: unknown[] = [];
  const Client = clientOf(async (task) => {
    for await (const { batch } of task.batches()) await task.emit(batch.selectAt([0, 2]).slice(0, 1));
  });
  class Master {
    collect(rows: unknown[]) {
      collected.push(rows);
    }
  }
  await runJobType({ Client, Master }, { input: ORDERS });
  expect(collected).toStrictEqual([[{ article: 1n, tags: ['new'] }]]);
});

test('the Master of windows gets batches from a Client with plain values', async () => {
  const { Master } = windows({ time: 'at', keys: [], window: tumbling(10), aggregates: [{ fn: 'count', as: 'n' }] });
  const Client = emitting({ at: new Date(1) }, { at: new Date(2), note: undefined });
  expect((await runJobType({ Client, Master }, { end: 2 })).result).toMatchObject([{ n: expect.anything() }]);
});

test('a table of a Master of windows reaches a Client with plain values as it was', async () => {
  const rows = [{ id: 1 }, { id: 2, name: 'Ada' }];
  let got: unknown;
  const Client = clientOf(async (task) => {
    got = await task.table('names');
    for await (const _ of task.points()) await task.emit({ at: new Date(0) });
  });
  const counts = windows({ time: 'at', keys: [], window: tumbling(10), aggregates: [{ fn: 'count', as: 'n' }] });
  class Master extends counts.Master {}
  Master.prototype.broadcastTables = () => ({ names: rows });
  await runJobType({ Client, Master }, { end: 1 });
  expect(got).toStrictEqual(rows);
});

test('arrowValues must be a boolean', async () => {
  const Client = Object.assign(emitting({}), { arrowValues: 'yes' });
  await expect(runJobType(Client, { end: 1 })).rejects.toThrow('static arrowValues must be true or false');
});

const TABLE = [{ id: 1 }, { id: 2 }];

/** Passes what `task.table`, `collect` and `restore` get to `read`. */
function reading(read: (place: string, rows: Loose) => unknown) {
  const Client = clientOf(async (task) => {
    const table = await task.table('ids');
    read('table', table);
    for await (const _ of task.points()) await task.emit(table);
  });
  class Master {
    rows: object[] = [];
    broadcastTables() {
      return { ids: TABLE };
    }
    collect(rows: object[]) {
      read('collect', rows);
      this.rows = rows;
    }
    state() {
      return this.rows;
    }
    restore(rows: object[]) {
      read('restore', rows);
      this.rows = rows;
    }
    finish() {
      return this.rows;
    }
  }
  return { Client, Master };
}

test.each(['table', 'collect', 'restore'])('a member of Arrow throws on the array of %s', async (place) => {
  for (const member of ['numRows', 'getChild', 'toArray', 'schema']) {
    const type = reading((given, rows) => given === place && rows[member]);
    await expect(runJobType(type, { end: 1 })).rejects.toThrow(new RegExp(`"${member}".*static arrowValues = true`));
  }
});

test('a restore that iterates over batches gets an error that names the field', async () => {
  const type = reading((place, batches) => place === 'restore' && [...batches[0]]);
  await expect(runJobType(type, { end: 1 })).rejects.toThrow('static arrowValues = true');
});

test('the arrays are compared, copied, emitted and returned like any other', async () => {
  const type = reading((_, rows) => {
    for (const same of [rows, structuredClone(rows), JSON.parse(JSON.stringify(rows))]) deepStrictEqual(same, TABLE);
  });
  expect((await runJobType(type, { end: 1 })).result).toEqual(TABLE);
});

test('a type with arrowValues gets a table, a batch and a list of batches', async () => {
  const counts: Record<string, number> = {};
  const type = reading((place, rows) => {
    counts[place] = (place === 'restore' ? rows[0] : rows).numRows;
  });
  await runJobType({ ...type, Client: Object.assign(type.Client, { arrowValues: true }) }, { end: 1 });
  expect(counts).toEqual({ table: 2, collect: 2, restore: 2 });
});

test.each([[{ id: 1 }], [{ id: 1, tags: ['new'] }]])('each reader of a table gets its own copy of %j', async (row) => {
  const table = await readTable(eachBatch([row], { use: 'table', isPlain: true }));
  for (let reads = 0; reads < 3; reads++) {
    const rows: Loose[] = table.rows();
    expect(rows).toEqual([row]);
    rows[0].id++;
    rows[0].tags?.pop();
    rows.pop();
  }
});
