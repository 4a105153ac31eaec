// @module-tag process
/** No command verifies a job whose code has emitted rows for points that were done already. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { testDirectory } from '../support/test-directory.ts';
import { polarisIn } from './in-process.ts';

const GATHER = 'const hits = []; for await (const { point } of task.rows()) if (point === 1) hits.push({ point });';
const ACKNOWLEDGING = 'const hits = [{ point: 1 }]; for await (const _ of task.rows()) task.acknowledge();';
const FIXED = 'for await (const { point } of task.rows()) if (point === 1) await task.emit({ point });';

function run(cwd: string, body: string, ...flags: string[]): ReturnType<typeof polarisIn> {
  mkdirSync(join(cwd, 'hits'), { recursive: true });
  writeFileSync(join(cwd, 'hits/index.js'), `export class Hits { async work(task) { ${body} } }`);
  writeFileSync(join(cwd, 'rows.csv'), 'n\n1\n2\n3\n');
  return polarisIn(cwd, ['run', './hits', '--input', 'rows.csv', '--option', 'taskSize=3', '-o', 'csv', ...flags]);
}

test('an emit that nothing awaits cancels the job, and only a new job is verified', async () => {
  const cwd = testDirectory();
  const first = await run(cwd, `${ACKNOWLEDGING} hits.forEach(async (hit) => await task.emit(hit));`);
  expect(first.exit).toBe(1);
  expect(first.stderr).toMatch(/^PolarisError: BAD_OPTION: emit.*\n +at .*index\.js:1:/m);
  expect(first.stderr).toMatch(/The job was cancelled, because .* index\.js:1: .* of task\.rows\(\)/);
  expect(first.stderr).toMatch(/\nNot verified: the result lacks rows .*\n$/);
  expect((await run(cwd, FIXED, '--amend')).stderr).toMatch(/was cancelled; nothing ran.*--again/);
  expect(await run(cwd, FIXED)).toMatchObject({ exit: 0, stdout: 'point\n1\n' });
});

test('rows from after the loop are part of the result', async () => {
  const ended = await run(testDirectory(), `${GATHER} await task.emit(hits);`);
  expect(ended).toMatchObject({ exit: 0, stdout: 'point\n1\n', stderr: expect.not.stringContaining('; but') });
});
