// @module-tag process
/** `task.each` in polarisd/testing. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import {
  makeVector,
  type RecordBatch,
  Table,
  TimestampMillisecond,
  tableFromArrays,
  vectorFromArray,
} from 'apache-arrow';
import { expect, test } from 'vitest';
import { checkDelivery, runJobType } from '../../../src/client/testing/index.ts';
import type { PointCall, TaskContext } from '../../../src/jobtype/client.ts';
import { nightly } from '../../support/tiers.ts';

function clientOf(call: (call: PointCall, task: TaskContext) => unknown) {
  return class {
    static each = { concurrency: 3 };
    work(task: TaskContext): Promise<void> {
      return task.each((given) => call(given, task));
    }
  };
}

test('runJobType makes the calls at once, and lists their points and rows in order', async () => {
  const waiting: (() => void)[] = [];
  const client = clientOf(async ({ row }) => {
    await new Promise<void>((resolve) => waiting.unshift(resolve) === 3 && waiting.map((wake) => wake()));
    return row;
  });
  const input = [{ name: 'a' }, { name: 'b' }, { name: 'c' }];
  expect(await runJobType(client, { input })).toMatchObject({ points: [0, 1, 2], rows: input });
});

test.each<[string, unknown, readonly object[]]>([
  ['nothing', null, []],
  ['a list of rows', [{ a: 1 }, { a: 2 }], [{ a: 1 }, { a: 2 }]],
  ['an entity', { toJSON: () => ({ a: 1 }) }, [{ a: 1 }]],
  ['a table', tableFromArrays({ a: [1, 2] }), [{ a: 1 }, { a: 2 }]],
  ['a value', 'sent', [{ result: 'sent' }]],
])('a call may return %s', async (_what, answer, rows) => {
  expect(
    (
      await runJobType(
        clientOf(() => answer),
        { end: 1 },
      )
    ).rows,
  ).toEqual(rows);
});

test('a row is stored as it was returned', async () => {
  const row = { point: 0 };
  const { rows } = await runJobType(
    clientOf(({ point }) => Object.assign(row, { point })),
    { end: 200 },
  );
  expect(rows).toEqual(Array.from({ length: 200 }, (_, point) => ({ point })));
});

test('a table is stored as it was returned, with the types of its columns', async () => {
  const points = new Int32Array(1);
  const at = vectorFromArray([new Date(8_000)], new TimestampMillisecond());
  const table = new Table({ point: makeVector(points), at });
  const client = clientOf(({ point }) => points.fill(point) && table);
  const types = new Set<string>();
  class Master {
    collect({ schema }: RecordBatch): void {
      for (const { type } of schema.fields) types.add(String(type));
    }
  }
  const { rows } = await runJobType(
    { Client: Object.assign(client, { each: { concurrency: 1 }, arrowValues: true }), Master },
    { end: 200 },
  );
  expect(rows).toEqual(Array.from({ length: 200 }, (_, point) => ({ point, at: 8_000 })));
  expect([...types]).toEqual(['Int32', 'Timestamp<MILLISECOND>']);
});

test('runJobType throws the error of a call', async () => {
  const client = clientOf(({ point }) => (point === 1 ? Promise.reject(new Error('550')) : null));
  await expect(runJobType(client, { end: 3 })).rejects.toThrow('550');
});

test('a value of `each` without a concurrency belongs to the Client', async () => {
  class Own {
    static each = 'row';
    static concurrency = 'high';
    async work(task: TaskContext): Promise<void> {
      for await (const _ of task.points()) await task.emit({ commitEvery: task.commitEvery });
    }
  }
  expect((await runJobType(Own, { end: 1 })).rows).toEqual([{ commitEvery: 1_000_000 }]);
  await expect(runJobType(Object.assign(Own, { each: { concurrency: 0 } }), { end: 1 })).rejects.toThrow('from 1 to');
});

test('checkDelivery finds that a crash repeats a call, and loses none', nightly(), async () => {
  const outbox = resolve('outbox');
  mkdirSync('mail');
  writeFileSync(
    'mail/index.ts',
    `import { appendFile } from 'node:fs/promises';
    export class Mail {
      static each = { concurrency: 5 };
      work(task) { return task.each(async ({ point }) => { await appendFile(task.metadata.outbox, point + ' '); return { point }; }); }
    }`,
  );
  const effects = () => (existsSync(outbox) ? readFileSync(outbox, 'utf8').trim().split(' ').map(Number) : []);
  const report = await checkDelivery('mail', { end: 2, metadata: { outbox }, effects });
  expect(report).toMatchObject({ delivery: 'at-least-once', lost: null });
  expect(report.changed).toBeUndefined();
});
