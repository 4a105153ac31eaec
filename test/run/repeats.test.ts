// @module-tag process
/** What `kill -9` of a run repeats, what its proof counts, and which rows `job verify` lists. */

import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { PROGRAM } from '../../chaos/cluster.ts';
import { testDirectory } from '../support/test-directory.ts';
import { Call, lastLine } from './calls.ts';
import { polarisIn } from './in-process.ts';

const ROWS = 60;
/** This row hangs while the file `hold` exists. */
const HELD = 20;
/** A slow machine lengthens the window, which without a claim has all rows of the task. */
const COUNTED_MAX = 20;

const FILES = {
  'rows.csv': `id\n${Array.from({ length: ROWS }, (_, at) => `r${at}\n`).join('')}`,
  'work.sh': `echo $1 >> calls; if test $1 = r${HELD} -a -e hold; then sleep 1000; fi; test ! -e hold || sleep 0.1; echo $1`,
  'f.mjs': `import { appendFileSync, existsSync } from 'node:fs';
    export default async ({ id }) => {
      appendFileSync('calls', id + '\\n');
      if (existsSync('hold')) await new Promise((done) => setTimeout(done, id === 'r${HELD}' ? 1e6 : 100));
      return id;
    };`,
  hold: '',
};

test.for(['-- sh work.sh {row.id}', './f.mjs'])(
  'the proof of %s lists few rows, and all that ran twice',
  async (work) => {
    const dir = testDirectory();
    for (const [name, text] of Object.entries(FILES)) writeFileSync(join(dir, name), text);
    const calls = () => (existsSync(join(dir, 'calls')) ? readFileSync(join(dir, 'calls'), 'utf8').split('\n') : []);
    const words = ['run', '--input', 'rows.csv', '-j', '1', '--option', `taskSize=${ROWS}`, ...work.split(' ')];
    const killed = new Call(dir, [process.execPath, PROGRAM, ...words]);
    await killed.until(() => calls().includes(`r${HELD}`));
    await killed.signalGroup('SIGKILL');
    rmSync(join(dir, 'hold'));

    const proof = lastLine((await polarisIn(dir, words)).stderr);
    const [, counted = '', id = ''] = /^Verified.* up to (\d+) ran again.*\(job (\S+)\)/.exec(proof) ?? [];
    const { stdout } = await polarisIn(dir, ['job', 'verify', id, '-o', 'csv']);
    const listed = stdout.match(/r\d+(?=\r\n)/g) ?? [];
    expect(listed, proof).toHaveLength(Number(counted));
    expect(listed.length).toBeLessThanOrEqual(COUNTED_MAX);
    const repeated = calls().filter((row, at, all) => all.indexOf(row) < at);
    expect(listed).toEqual(expect.arrayContaining([`r${HELD}`, ...repeated]));
    expect((await polarisIn(dir, ['job', 'verify', id])).stdout).toMatch(new RegExp(`^check +\\S+ ${listed[0]} `, 'm'));
  },
);
