// @module-tag process
/** A run names a loss in its last line, and does not succeed. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';
import { polarisIn } from './in-process.ts';

async function run(code: string, cwd = testDirectory(), succeeds = true) {
  mkdirSync(join(cwd, 'type'), { recursive: true });
  writeFileSync(join(cwd, 'type/index.js'), code);
  writeFileSync(join(cwd, 'rows.csv'), 'id,price\n1,9.50\n2,1.00\n');
  const words = ['run', './type', '--input', 'rows.csv', '--slots', '1', '--option', 'taskSize=2'];
  const { exit, stdout, stderr } = await polarisIn(cwd, words);
  expect(exit === 0, stderr).toBe(succeeds);
  return { stdout, stderr, lastLine: stderr.trim().split('\n').at(-1)! };
}

const lookUp = (field: string) => `
export class Client {
  ${field}
  async work(task) {
    const names = new Map(Array.from(await task.table('names'), ({ id, name }) => [id, name]));
    for await (const { row } of task.rows()) await task.emit({ name: names.get(row.id), price: row.price });
  }
}`;

test('a search without finish pauses its job', async () => {
  const { lastLine } = await run(
    `${lookUp('')}
    export class Master { broadcastTables() { return { names: [] }; } collect(_, task) { task.endJob(); } }`,
    testDirectory(),
    false,
  );
  expect(lastLine).toMatch(/^Not verified: .*has no finish\(\)/);
});

test('a join of different integer types gets one line in the log, and no doubt', async () => {
  const cwd = testDirectory();
  const code = `${lookUp('static arrowValues = true;')}
    export class Master { broadcastTables() { return { names: [{ id: 1, name: 'Ada' }] }; } }`;
  const { stderr, lastLine } = await run(code, cwd);
  expect(lastLine).toMatch(/^Verified: [^;]*$/);
  expect(stderr.match(/^warning: "id" is a bigint in the input and a number/gm)).toHaveLength(1);
});

test('the same lookup finds its rows with plain values, and gets no warning', async () => {
  const { stdout, stderr } = await run(`${lookUp('')}
    export class Master {
      sums = {};
      broadcastTables() { return { names: [{ id: 1, name: 'Ada' }] }; }
      collect(rows) { for (const { name = 'unknown', price } of rows) this.sums[name] = price + 1; }
      finish() { return this.sums; }
    }`);
  expect(stdout).toBe('Ada,unknown\n10.5,2\n');
  expect(stderr).not.toMatch(/warning|; but/i);
});

test('an emit that comes after its task is named, even if the job would be done before it', async () => {
  const { stdout, lastLine } = await run(
    `export class Client {
    async work(task) {
      for await (const { batch } of task.batches()) {
        batch.toArray().forEach(async (row) => { await new Promise((go) => setTimeout(go, 300)); await task.emit(row); });
      }
    }
  }`,
    testDirectory(),
    false,
  );
  expect([stdout, lastLine]).toEqual([
    '',
    expect.stringMatching(/^Not verified: .*; the result lacks rows, because emit/),
  ]);
});

test('a refused emit is named if the code swallows its error', nightly(), async () => {
  const { lastLine } = await run(
    `export class Client {
    async work(task) { for await (const _ of task.points()) task.acknowledge(); await task.emit({ total: 2 }).catch(() => {}); }
  }`,
    testDirectory(),
    false,
  );
  expect(lastLine).toMatch(/^Not verified: .*the result lacks rows/);
});

test('a search that finds nothing and leaves a timer gets no doubt', nightly(), async () => {
  const { lastLine } = await run(`let pool;
  export class Client {
    async work(task) { pool ??= setInterval(() => {}, 1e6); for await (const n of task.points()) if (n > 5) await task.emit({ n }); }
  }`);
  expect(lastLine).toMatch(/^Verified: [^;]*$/);
});

test('plain values warn of numbers that a batch has as text', async () => {
  const cwd = testDirectory();
  const code = `export class Client {
    async work(task) { for await (const { batch } of task.batches()) await task.emit({ rows: batch.numRows }); }
  }`;
  expect((await run(code, cwd)).stderr).toContain('in Arrow batches, the job type gets price as text');
});

test('an empty result is an empty table and an empty input for the next job', async () => {
  const cwd = testDirectory();
  const code = `export class Client {
    async work(task) { for await (const _ of task.points()) await task.emit({ known: (await task.table('known')).length }); }
  }
  export class Master {
    rows = [];
    broadcastTables({ metadata }) { return { known: metadata.previous ?? [{ id: 1 }] }; }
    collect(rows) { this.rows.push(...rows.filter(({ known }) => known === 0)); }
    finish() { return this.rows; }
  }`;
  const { stdout, lastLine } = await run(code, cwd);
  const result = `${/\(job (\S+)\)$/.exec(lastLine)![1]}.result`;
  const next = await polarisIn(cwd, [
    'run',
    './type',
    '--start',
    '0',
    '--end',
    '1',
    `previous=${result}`,
    '-o',
    'jsonl',
  ]);
  expect([stdout, next.stdout]).toEqual(['', '{"known":0}\n']);
  const over = await polarisIn(cwd, ['run', './type', '--input', result]);
  expect([over.exit, over.stdout], over.stderr).toEqual([0, '']);
});
