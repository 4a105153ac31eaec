// @module-tag process
/** The values of a file or of an earlier result reach the code of a local run as they were. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { needs } from '../support/needs.ts';
import { testDirectory } from '../support/test-directory.ts';
import { polarisIn } from './in-process.ts';

async function column(cwd: string, name: string, words: readonly string[]): Promise<unknown[]> {
  const { exit, stdout, stderr } = await polarisIn(cwd, ['run', ...words, '-o', 'jsonl']);
  expect(exit, stderr).toBe(0);
  return stdout.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)[name]]));
}

/** Runs a job type over four points, and returns the name of its result. */
async function resultOf(cwd: string, emit: string): Promise<string> {
  mkdirSync(join(cwd, 'type'));
  const code = `export class Client { async work(task) { for await (const n of task.points()) ${emit}; } }`;
  writeFileSync(join(cwd, 'type/index.js'), code);
  const words = ['run', './type', '--start', '0', '--end', '4', '--option', 'taskSize=1', '-o', 'jsonl'];
  const { exit, stderr } = await polarisIn(cwd, words);
  expect(exit, stderr).toBe(0);
  return `${/\(job (\S+)\)$/.exec(stderr.trim())![1]}.result`;
}

test('a Python function does not get a key that its JSON line lacks', needs('python3'), async () => {
  const cwd = testDirectory();
  writeFileSync(join(cwd, 'rows.jsonl'), '{"count":2,"note":null}\n{"note":null}\n{}\n');
  writeFileSync(join(cwd, 'keys.py'), 'def keys(row):\n    return {"keys": " ".join(row)}\n');
  expect(await column(cwd, 'keys', ['./keys.py:keys', '--input', 'rows.jsonl'])).toEqual(['count note', 'note', '']);
});

test('the next run gets the mixed values and typed arrays of a result', async () => {
  const cwd = testDirectory();
  const result = await resultOf(cwd, "await task.emit({ v: [1, 'n/a', '5', true][n], list: Float32Array.of(n, 2) })");
  writeFileSync(join(cwd, 'kinds.mjs'), 'export default ({ v, list }) => ({ is: [typeof v, list.constructor.name] });');
  expect(await column(cwd, 'is', ['./kinds.mjs', '--input', result])).toEqual(
    ['number', 'string', 'string', 'boolean'].map((type) => [type, 'Float32Array']),
  );
});

test('the next run gets the Dates, bigints and missing keys of a result, and a program gets its columns', async () => {
  const cwd = testDirectory();
  const result = await resultOf(cwd, 'await task.emit([{ v: new Date(5) }, { v: 2n }, { v: null }, { w: 1 }][n])');
  const source = "import { inspect } from 'node:util'; export default (row) => ({ is: inspect(row) });";
  writeFileSync(join(cwd, 'show.mjs'), source);
  const shown = ['{ v: 1970-01-01T00:00:00.005Z }', '{ v: 2n }', '{ v: null }', '{ w: 1 }'];
  expect(await column(cwd, 'is', ['./show.mjs', '--input', result])).toEqual(shown);
  const { stdout, stderr } = await polarisIn(cwd, ['run', '--input', result, 'stdin=jsonl', '--', 'cat']);
  expect(stdout, stderr).toContain('1970');
  expect(stdout).not.toContain('polaris.');
});

test('the result of a run that has emitted nothing is an input without rows', async () => {
  const cwd = testDirectory();
  const result = await resultOf(cwd, 'if (n > 9) await task.emit({ n })');
  writeFileSync(join(cwd, 'same.mjs'), 'export default (row) => row;');
  expect(await column(cwd, 'n', ['./same.mjs', '--input', result])).toEqual([]);
});
