/** Runs pytest/normalized_cases.py. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { needs, PANDAS_PYTHON } from '../../support/needs.ts';
import { ENVIRONMENT, KEY_MODES, LOGS, MASKED_TEXTS, MODE_CHANGES, VARIABLES } from '../loop/masked-texts.ts';

function expectToPass(python: string): void {
  const cases = JSON.stringify([MASKED_TEXTS, VARIABLES, KEY_MODES, MODE_CHANGES, LOGS]);
  const args = ['-B', join(import.meta.dirname, 'pytest/normalized_cases.py'), cases];
  const env = { ...process.env, ...ENVIRONMENT, PYTHONPATH: join(import.meta.dirname, '../../../src/client/python') };
  const { status, stderr } = spawnSync(python, args, { env, encoding: 'utf8' });
  expect(status, stderr).toBe(0);
}

test('Python leaves out only what cannot change an answer', needs('pytest'), () => {
  expectToPass(PANDAS_PYTHON);
});

test('the bytecode of the oldest and the newest Python shows the same reads', needs('pythons'), () => {
  for (const version of ['oldest', 'newest']) expectToPass(join(process.env['PYTHONS']!, version, 'bin/python'));
});
