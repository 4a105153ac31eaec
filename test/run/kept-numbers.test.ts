// @module-tag process
/** The number in a pair stays a number from one step to the next. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { emittedRows } from '../../src/client/testing/tested-job.ts';
import { PlainRows } from '../../src/data/rows/plain-rows.ts';
import { batchesOfRows } from '../../src/data/rows/row-batches.ts';
import { namespacePerTest } from '../cluster/namespaces.ts';
import { needs } from '../support/needs.ts';
import { testDirectory } from '../support/test-directory.ts';
import { polarisIn } from './in-process.ts';

const namespace = namespacePerTest();
const PAIRS = '[["word",3],["2020",1.5]]';

async function run(file: string, code: string, words: readonly string[]) {
  const dir = testDirectory();
  mkdirSync(join(dir, 'type'));
  writeFileSync(join(dir, file), code);
  writeFileSync(join(dir, 'in.csv'), 'd\n1.000000000000000001\n');
  const { exit, stdout, stderr } = await polarisIn(dir, ['run', ...words, '-o', 'jsonl'], { env: namespace().env });
  expect(exit, stderr).toBe(0);
  return { row: JSON.parse(stdout), stderr, result: `${/\(job (\S+)\)\n$/.exec(stderr)?.[1]}.result` };
}

test('functions in both languages get the pairs of an earlier result with their types', needs('python3'), async () => {
  const top = JSON.parse(PAIRS);
  const python = (body: string, input: string) =>
    run('f.py', `def f(row): return ${body}`, ['./f.py:f', '--input', input]);
  const { result } = await python(`{"top": [tuple(pair) for pair in ${PAIRS}]}`, 'in.csv');
  expect((await python('{"seen": repr(row["top"])}', result)).row).toEqual({
    top,
    seen: "[['word', 3], ['2020', 1.5]]",
  });
  const code = 'export default ({ top }) => ({ seen: JSON.stringify(top) });';
  expect((await run('f.mjs', code, ['./f.mjs', '--input', result])).row).toEqual({ top, seen: PAIRS });
});

test.each(['every-stage', 'none'])('pairs pass the stages of a pipeline with the checkpoints %s', async (policy) => {
  const code = `import { pipeline } from 'polarisd';
    export const Pairs = pipeline('pairs').checkpoints('${policy}')
      .stage('make', () => [{ top: ${PAIRS} }])
      .stage('pass', (batch) => batch)
      .stage('copy', (batch) => [{ top: [...batch.get(0).top].map((pair) => [...pair]) }])
      .stage('end', (batch) => batch);`;
  const { row } = await run('type/index.js', code, ['./type', '--input', 'in.csv']);
  expect(JSON.stringify(row.top)).toBe(PAIRS);
});

test('a test of a job type gets the pairs as they were emitted', async () => {
  const rows = [{ top: [...JSON.parse(PAIRS), ['object', { a: 1 }]] }];
  expect(await emittedRows([...batchesOfRows(() => [new PlainRows(rows)])])).toEqual(rows);
});

test('a JavaScript function gets the nearest number for a decimal, without a warning', async () => {
  const words = ['./f.mjs', '--input', 'in.csv', '--types', 'd:decimal(38,18)'];
  const { row, stderr } = await run('f.mjs', 'export default ({ d }) => ({ seen: d });', words);
  expect(row.seen).toBe(1);
  expect(stderr).not.toContain('warning');
});
