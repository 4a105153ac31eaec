// @module-tag process
/** `polaris run` of a function whose answers exceed the limit of a row. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ROW_VALUES_BYTES_MAX } from '../../src/base/limits.ts';
import { testDirectory } from '../support/test-directory.ts';
import { polarisIn } from './in-process.ts';

test('the first answer that is too large pauses the job, and the reason names the cure', async () => {
  const dir = testDirectory();
  const code = `import { appendFileSync } from 'node:fs';
    export default (point) => (appendFileSync('calls', String(point)), { text: 'x'.repeat(${1.1 * ROW_VALUES_BYTES_MAX}) });`;
  writeFileSync(join(dir, 'large.js'), code);
  const words = ['run', './large.js', '--start', '0', '--end', '30', '-j', '1'];
  const { stderr } = await polarisIn(dir, words);
  expect(stderr).toMatch(/The job is paused: .*Write such a value to a file/);
  expect(readFileSync(join(dir, 'calls'), 'utf8')).toBe('0');
});
