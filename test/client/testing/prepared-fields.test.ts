/** A Master fails if it reads a field that an earlier call has set on another instance, and only then. */
import { expect, test } from 'vitest';
import { runJobType } from '../../../src/client/testing/index.ts';
import type { TaskContext } from '../../../src/index.ts';

class Client {
  async work(task: TaskContext): Promise<void> {
    for await (const n of task.points()) await task.emit({ n });
  }
}

/** Runs a Master with these members, whose `plan` begins with `planning`. */
function run(planning: string, members: string) {
  const plan = `plan() { ${planning}; return { start: 0, end: 3 }; }`;
  const Master = new Function(
    `return class { count = 0; ${plan} finish() { return { count: this.count }; } ${members} }`,
  )();
  return runJobType({ Client, Master });
}

const SAVING = 'state() { return { ...this }; } restore(saved) { Object.assign(this, saved); }';

test.each([
  [
    'a number with a default',
    'this.from = 2',
    'from = 0; collect([{ n }]) { this.count += n >= this.from; }',
    'collect',
  ],
  ['a number without one', 'this.from = 2', 'collect([{ n }]) { this.count += n >= this.from; }', 'collect'],
  ['a number that is updated', 'this.from = 2', 'from = 0; collect() { this.from += 1; }', 'collect'],
  [
    'a Map that is filled in place',
    'this.from.set(1, 2)',
    'from = new Map(); collect() { this.from.get(1); }',
    'collect',
  ],
  ['an object whose absence throws', 'this.from = { at: 1 }', 'collect() { this.from.at; }', 'collect'],
  ['a number that state saves', 'this.from = 2', `from = 0; ${SAVING} collect() {} finish() { this.from; }`, 'finish'],
  [
    'a number for the tables',
    'this.from = 2',
    'collect() {} broadcastTables() { return { t: [{ at: this.from ?? 0 }] }; }',
    'broadcastTables',
  ],
])('%s is named', async (_what, planning, members, reader) => {
  await expect(run(planning, members)).rejects.toThrow(`${reader}() reads this.from, which plan() has set`);
});

test.each(['preflight', 'broadcastTables'])('a field of %s is named', async (method) => {
  const members = `${method}() { this.from = 2; return {}; } collect() { this.from; }`;
  await expect(run('', members)).rejects.toThrow(`collect() reads this.from, which ${method}() has set`);
});

test('a field whose name is no identifier is named', async () => {
  const running = run('this["a.b-c"] = 2', 'collect() { this["a.b-c"]; }');
  await expect(running).rejects.toThrow('collect() reads this.a.b-c, which plan() has set');
});

test('a call fails if it sets more fields than can be guarded', async () => {
  const setting = (count: number) => run(`for (let at = 0; at < ${count}; at++) this["f" + at] = 1`, 'collect() {}');
  await expect(setting(33)).rejects.toThrow('plan() sets more than 32 fields');
  expect((await setting(32)).result).toEqual([{ count: 0 }]);
});

const COUNT = 'this.count += rows.length';

test.each([
  ['a value that nothing reads', 'this.files = [1, 2]', `collect(rows) { ${COUNT}; }`],
  ['a value that only state reads', 'this.size = 2', `size = 0; ${SAVING} collect(rows) { ${COUNT}; }`],
  [
    'a connection that each instance opens',
    'this.db ??= new URL("a:b")',
    `collect(rows) { this.db ??= new URL("a:b"); this.db.href; ${COUNT}; }`,
  ],
  [
    'a flag that each instance sets',
    'this.isOpen = true',
    `isOpen = false; collect(rows) { if (!this.isOpen) this.isOpen = true; ${COUNT}; }`,
  ],
  [
    'a pool that changes with its use',
    'this.pool.append("a", "b")',
    `pool = new URLSearchParams(); collect(rows) { this.pool.size; ${COUNT}; }`,
  ],
  [
    'a cache that each instance fills',
    'this.seen.add(9)',
    `seen = new Set(); collect(rows) { this.seen.add(1); ${COUNT}; }`,
  ],
  [
    'the values of the constructor',
    'this.count = 0; this.skip = []',
    `skip = []; collect(rows) { this.skip.length; ${COUNT}; }`,
  ],
  [
    'a field that collect sets first',
    'this.from = 2',
    `from = 0; collect(rows) { this.from = 0; ${COUNT} + this.from; }`,
  ],
  ['a cycle', 'this.self = []; this.self.push(this.self)', `collect(rows) { ${COUNT}; }`],
])('a plan may set %s', async (_what, planning, members) => {
  expect((await run(planning, members)).result).toEqual([{ count: 3 }]);
});

test('endJob needs finish or onComplete', async () => {
  class Search {
    collect(_: unknown, task: { endJob(): void }): void {
      task.endJob();
    }
  }
  class Reporting extends Search {
    onComplete(): void {}
  }
  await expect(runJobType({ Client, Search }, { end: 3 })).rejects.toThrow('has no finish()');
  expect((await runJobType({ Client, Reporting }, { end: 3 })).result).toEqual([]);
});
