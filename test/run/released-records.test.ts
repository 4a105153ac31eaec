// @module-tag process
/** The records of files that the last release has written still tell a touched file from an edited one. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { needs } from '../support/needs.ts';
import { testDirectory } from '../support/test-directory.ts';
import { Call } from './calls.ts';
import { polarisIn } from './in-process.ts';

const READS_MODEL = "import fs from 'node:fs'; export default () => ({ model: fs.readFileSync('model', 'utf8') });";

const RECORDS = [
  { record: 'sources', words: ['--', 'cat', '{}'], afterEdit: 'Not verified: model has changed' },
  { record: 'digests', words: ['--files', '{}', '--', 'cat', '{}'], afterEdit: 'Started: ' },
  {
    record: 'opened files',
    words: ['./read.mjs', '--start', '0', '--end', '1'],
    afterEdit: 'model, which the function has read, has changed',
  },
];

for (const { record, words, afterEdit } of RECORDS) {
  test(`the ${record} of the last release are compared by content`, needs('release'), async () => {
    const dir = testDirectory();
    const stdin = 'model\n';
    const runWith = (model: string) => {
      writeFileSync(join(dir, 'model'), model);
      return polarisIn(dir, ['run', ...words], { stdin });
    };
    writeFileSync(join(dir, 'read.mjs'), READS_MODEL);
    writeFileSync(join(dir, 'model'), 'one');
    const released = join(process.env['RELEASE'] ?? '', 'dist/bin/polaris.js');
    const { stdout } = await new Call(dir, [process.execPath, released, 'run', ...words], { stdin }).ended;
    expect(await runWith('one')).toMatchObject({ exit: 0, stdout, stderr: expect.stringContaining('NOTHING RAN') });
    expect((await runWith('two')).stderr).toContain(afterEdit);
  });
}
