// @module-tag process
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';
import { polarisIn } from './in-process.ts';

const TRIAL = ['--option', 'pauseAfter=1'];

/** Writes a job type that emits the only value of its table for each point. */
function writeType(dir: string, expression: string): void {
  mkdirSync(join(dir, 'lookup'), { recursive: true });
  const source = `import { readFileSync } from 'node:fs';
export class Client {
  async work(task) {
    const [{ value }] = await task.table('rates');
    for await (const _ of task.points()) await task.emit({ value });
  }
}
export class Master { broadcastTables() { return { rates: [{ value: ${expression} }], none: [] }; } }`;
  writeFileSync(join(dir, 'lookup/index.js'), source);
}

function run(dir: string, ...flags: string[]): ReturnType<typeof polarisIn> {
  return polarisIn(dir, ['run', './lookup', '--start', '0', '--end', '2', '-o', 'csv', ...flags]);
}

function printed(value: string, notice: string): object {
  return { exit: 0, stdout: `value\n${value}\n${value}\n`, stderr: expect.stringContaining(notice) };
}

function refused(text: RegExp): object {
  return { stdout: '', stderr: expect.stringMatching(text) };
}

test('a job whose table has changed is kept only with --amend, and gives way once it is finished', async () => {
  const dir = testDirectory();
  const file = join(dir, 'rate.txt');
  writeType(dir, `readFileSync(${JSON.stringify(file)}, 'utf8')`);
  writeFileSync(file, 'old');
  await run(dir, ...TRIAL);
  writeFileSync(file, 'new');
  expect(await run(dir)).toMatchObject(refused(/"rates" has changed.*--again/s));
  const amended = await run(dir, '--amend');
  expect(amended).toMatchObject(printed('old', 'use the old'));
  expect(amended.stderr).toMatch(/Verified: .*kept the rows from before a change of the table "rates".*\n$/);
  expect(await run(dir)).toMatchObject(printed('new', 'Started'));
  const named = ['--run-name', 'rates'];
  expect(await run(dir, ...named)).toMatchObject(printed('new', 'NOTHING RAN'));
  rmSync(file);
  expect(await run(dir, ...named)).toMatchObject(refused(/cannot be compared.*ENOENT/s));
  expect(await run(dir, ...named, '--amend')).toMatchObject(printed('new', 'cannot be compared'));
});

test('--amend takes new code only if it makes the same tables', nightly(), async () => {
  const dir = testDirectory();
  writeType(dir, "'old'");
  await run(dir, ...TRIAL);
  writeType(dir, "'new'");
  expect(await run(dir, '--amend')).toMatchObject(refused(/"rates" has changed.*--again/s));
  writeType(dir, "'OLD'.toLowerCase()");
  expect(await run(dir, '--amend')).toMatchObject(printed('old', 'Verified'));
});
