// @module-tag process
/** `polaris run --run-name`, in a folder and on a cluster. */

import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { PROGRAM } from '../../chaos/cluster.ts';
import { runNameKey } from '../../src/protocol/api/named-run.ts';
import { cleanUp } from '../../src/run/folder/clean-up.ts';
import { RunFolder } from '../../src/run/folder/run-folder.ts';
import { namespacePerTest } from '../cluster/namespaces.ts';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';
import { Call } from './calls.ts';
import { polarisIn } from './in-process.ts';

const cluster = namespacePerTest();

function folder(...common: string[]) {
  const dir = testDirectory();
  const [log, script] = [join(dir, 'calls'), join(dir, 'work.sh')];
  const edit = (version: string) => writeFileSync(script, `echo $1 >> ${log}; printf ${version}$1,`);
  edit('old-');
  const lineOf = (rows: string, words: readonly string[]) => [
    'run',
    ...common,
    ...words,
    '--',
    'sh',
    script,
    rows === '' ? '{point}' : '{}',
  ];
  const stdinOf = (rows: string) => ({ stdin: [...rows].join('\n') });
  return {
    dir,
    edit,
    run: (rows: string, ...words: string[]) => polarisIn(dir, lineOf(rows, words), stdinOf(rows)),
    start: (rows: string, ...words: string[]) =>
      new Call(dir, [process.execPath, PROGRAM, ...lineOf(rows, words)], stdinOf(rows)),
    /** Returns the rows that have run since its last call, sorted. */
    calls(): string {
      const rows = existsSync(log) ? readFileSync(log, 'utf8').split('\n') : [];
      rmSync(log, { force: true });
      return rows.sort().join('');
    },
  };
}

test('a name keeps its rows across a spot check, an amended script and the clean-up', nightly(), async () => {
  const { dir, run, edit, calls } = folder('--run-name', '../a b');
  await run('abc');
  edit('new-');
  expect((await run('bd')).stderr).toContain('work.sh has changed');
  await run('bd', '--amend');
  const runs = new RunFolder(dir);
  await cleanUp(runs, Number.MAX_SAFE_INTEGER);
  expect(await run('dcbaa')).toMatchObject({ exit: 0, stdout: 'new-d,old-c,old-b,old-a,new-a,' });
  expect(calls()).toBe('aabcd');
  expect(runs.read(runNameKey('../a b'), 'jobs.json')?.jobs).toHaveLength(2);
});

test('a finished range asks once about a changed script', async () => {
  const { run, edit, calls } = folder('--run-name', 'range', '--start', '0', '--end', '2');
  await run('');
  edit('new-');
  expect((await run('')).stderr).toContain('work.sh has changed');
  await run('', '--amend');
  expect(await run('')).toMatchObject({ exit: 0, stdout: 'old-0,old-1,' });
  expect(calls()).toBe('01');
});

test('the rest of a range does not run with code that an amended trial has replaced', nightly(), async () => {
  const dir = testDirectory();
  const run = (version: string, ...words: string[]) => {
    writeFileSync(join(dir, 'f.mjs'), `export default () => '${version}';`);
    const range = ['--run-name', 'trial', '--start', '0', '--end', '2'];
    return polarisIn(dir, ['run', './f.mjs', ...range, ...words]);
  };
  await run('old', '--option', 'pauseAfter=1');
  await run('new', '--option', 'pauseAfter=1', '--amend');
  expect((await run('new')).stderr).toContain('the code has changed');
  expect((await run('new', '--amend')).stdout.match(/old|new/g)).toEqual(['old', 'new']);
});

test('two commands with one name share a job on a cluster, and a command without it has its own', async () => {
  const { run, start, edit, calls } = folder('--url', cluster().url, '--namespace', cluster().namespace);
  const both = await Promise.all([start('ab', '--run-name', 'mails').ended, start('ab', '--run-name', 'mails').ended]);
  expect(both.map(({ stdout }) => stdout)).toEqual(['old-a,old-b,', 'old-a,old-b,']);
  expect(calls()).toBe('ab');
  await run('abc', '--reuse');
  expect(calls()).toBe('abc');
  await run('bc', '--run-name', 'mails');
  expect(calls()).toBe('c');
  edit('new-');
  expect((await run('bc', '--run-name', 'mails')).stderr).toMatch(/work.sh has changed.*nothing ran/);
  expect([(await run('abc')).stdout, calls()]).toEqual(['new-a,new-b,new-c,', 'abc']);
});

test('rows from an older content of a file on the command line are not kept, unless the job writes that file', async () => {
  const dir = testDirectory();
  const words = ['run', '--run-name', 'n', '--', 'grep {} settings | tee -a log'];
  const run = (stdin: string, settings: string) => {
    writeFileSync(join(dir, 'settings'), settings);
    writeFileSync(join(dir, 'log'), settings);
    return polarisIn(dir, words, { stdin });
  };
  expect((await run('a', 'a=1\nb=1\n')).exit).toBe(0);
  expect(await run('a\nb', 'a=2\nb=2\n')).toMatchObject({
    exit: 1,
    stderr: expect.stringMatching(/: settings has changed.*--amend.*--again/),
  });
});
