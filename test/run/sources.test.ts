/** Which changes of scripts and of the files that rows name keep a run from continuing. */

import {
  appendFileSync,
  chmodSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { tableFromArrays } from 'apache-arrow';
import { describe, expect, test } from 'vitest';
import { PROGRAM } from '../../chaos/cluster.ts';
import { RunFolder } from '../../src/run/folder/run-folder.ts';
import { dropWrittenSources } from '../../src/run/folder/written-sources.ts';
import { changedPaths, HASHED_SOURCE_BYTES_MAX, renewSources } from '../../src/run/versions/compare-sources.ts';
import { findNamedFiles, ROWS_WITHOUT_FILE_MAX } from '../../src/run/versions/named-files.ts';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';
import { Call, lastLine, writeScript } from './calls.ts';
import { polarisIn } from './in-process.ts';

/** In seconds. No file of a test is as new. */
const LATER = 2 ** 32;

/** A run over the files `a` and `b`, without a node. */
function recordedRun() {
  const dir = testDirectory();
  const folder = new RunFolder(dir);
  folder.create();
  folder.createRun('run');
  const path = (name: string) => join(dir, name);
  for (const name of ['a', 'b']) writeFileSync(path(name), 'one');
  return {
    path,
    /** Returns the changed files of done rows, and accepts them. Each letter of `done` and `left` is a row. */
    async begin({ done = '', left = '' }) {
      const [batch] = tableFromArrays({ line: [...done, ...left] }).batches;
      const rows = {
        ...{ start: 0, end: batch!.numRows, command: '', cwd: dir },
        batchWith: async () => ({ batch: batch!, start: 0 }),
        isDone: (point: number) => point < done.length,
      };
      const files = await findNamedFiles(rows, () => 0);
      const record = folder.read('run', 'sources.json');
      const changed = changedPaths(record?.files ?? []).map((one) => basename(one));
      folder.write('run', 'sources.json', { jobId: 'job', ...renewSources(record, { scripts: [], files }, () => 0) });
      return changed.filter((name) => done.includes(name));
    },
    end: () => dropWrittenSources(folder, 'run', Number.POSITIVE_INFINITY),
    /** Notices that the job was killed at this time. */
    recover: (killedAtMs: number) => dropWrittenSources(folder, 'run', killedAtMs),
    record: join(folder.dirOf('run'), 'sources.json'),
    /** Waits until the clock of the file system shows the write. */
    edit(name: string, text: string) {
      const before = statSync(path(name), { throwIfNoEntry: false })?.ctimeMs;
      do writeFileSync(path(name), text);
      while (statSync(path(name)).ctimeMs === before);
    },
  };
}

test('other content is a change unless it is restored, and an accepted file can change again', async () => {
  const { begin, end, edit } = recordedRun();
  await begin({ left: 'ab' });
  end();
  edit('a', 'two');
  edit('b', 'two');
  edit('b', 'one');
  expect(await begin({ done: 'ab' })).toEqual(['a']);
  expect(await begin({ done: 'ab' })).toEqual([]);
  edit('a', 'one');
  expect(await begin({ done: 'ab' })).toEqual(['a']);
});

test('files that the job has rewritten, removed or created never count', async () => {
  const { begin, end, edit, path } = recordedRun();
  await begin({ left: 'abc' });
  edit('a', 'rewritten');
  rmSync(path('b'));
  edit('c', 'created');
  end();
  expect(await begin({ done: 'abc' })).toEqual([]);
  for (const name of 'abc') edit(name, 'edited later');
  expect(await begin({ done: 'abc' })).toEqual([]);
});

test('the record keeps the file of a row that one input has left out', async () => {
  const { begin, end, edit } = recordedRun();
  await begin({ left: 'a' });
  end();
  edit('a', 'two');
  expect(await begin({ left: 'b' })).toEqual([]);
  end();
  expect(await begin({ done: 'ab' })).toEqual(['a']);
});

test('a file that is too large to hash has changed if it has a new size, and not if it has a new time', async () => {
  const { begin, end, path } = recordedRun();
  truncateSync(path('a'), HASHED_SOURCE_BYTES_MAX + 1);
  await begin({ left: 'a' });
  end();
  const before = statSync(path('a')).ctimeMs;
  while (statSync(path('a')).ctimeMs === before) utimesSync(path('a'), LATER, LATER);
  expect(await begin({ done: 'a' })).toEqual([]);
  truncateSync(path('a'), 1);
  expect(await begin({ done: 'a' })).toEqual(['a']);
});

test.for([
  { other: 'an older file', seconds: 1, changed: ['a'] },
  { other: 'a newer file', seconds: LATER, changed: [] },
  { other: 'a copy with its time', seconds: 2, changed: [] },
])('$other in place of one that is too large to hash changes $changed', async ({ seconds, changed }) => {
  const { begin, end, path } = recordedRun();
  for (const name of ['a', 'b']) truncateSync(path(name), HASHED_SOURCE_BYTES_MAX + 1);
  utimesSync(path('a'), 2, 2);
  await begin({ left: 'a' });
  end();
  utimesSync(path('b'), seconds, seconds);
  renameSync(path('b'), path('a'));
  expect(await begin({ done: 'a' })).toEqual(changed);
});

test('a recorded digest decides even beyond the bound of one command', async () => {
  const { begin, end, path } = recordedRun();
  const create = (name: string, text: string) => {
    writeFileSync(path('new'), text);
    truncateSync(path('new'), HASHED_SOURCE_BYTES_MAX / 2 + 1);
    utimesSync(path('new'), 1, 1);
    renameSync(path('new'), path(name));
  };
  for (const name of 'ab') create(name, 'one');
  await begin({ left: 'a' });
  await begin({ done: 'a', left: 'b' });
  end();
  for (const name of 'ab') create(name, 'two');
  expect(await begin({ done: 'ab' })).toEqual(['a', 'b']);
});

test('a file in a folder that was moved there after a kill has changed', async () => {
  const { begin, recover, path, edit } = recordedRun();
  for (const name of ['d', 'e']) mkdirSync(path(name));
  writeFileSync(path('d/a'), 'one');
  writeFileSync(path('e/a'), 'two');
  while (statSync(path('b')).ctimeMs <= statSync(path('e/a')).ctimeMs) edit('b', 'one');
  rmSync(path('a'));
  symlinkSync('d/a', path('a'));
  await begin({ left: 'a' });
  renameSync(path('d'), path('old'));
  renameSync(path('e'), path('d'));
  recover(Date.now() + 1);
  expect(await begin({ done: 'a' })).toEqual(['a']);
});

test('a file that a killed job has written is no change in a copy of its folder', async () => {
  const { begin, recover, path, edit, record } = recordedRun();
  await begin({ left: 'ab' });
  edit('a', 'two');
  const killedAtMs = statSync(path('a')).ctimeMs;
  // Like a copy, this renews only the change time.
  for (const file of [record, path('a'), path('b')])
    while (statSync(file).ctimeMs <= killedAtMs) chmodSync(file, 0o600);
  edit('b', 'two');
  recover(killedAtMs);
  expect(await begin({ done: 'ab' })).toEqual(['b']);
});

test('the search finds a path in a word of the command, and soon leaves rows that name no files', async () => {
  const cwd = testDirectory();
  writeFileSync(join(cwd, '7.jpg'), '');
  const [batch] = tableFromArrays({ id: Int32Array.from({ length: 50_000 }, (_, id) => id) }).batches;
  let lastPoint = 0;
  const batchWith = async (point: number) => {
    lastPoint = point;
    return { batch: batch!, start: 0 };
  };
  const rows = { start: 0, end: 50_000, command: 'show --in="{row.id}.jpg"', cwd, batchWith, isDone: () => true };
  expect(await findNamedFiles(rows, () => 0)).toMatchObject([{ path: join(cwd, '7.jpg'), template: '{row.id}.jpg' }]);
  expect(lastPoint).toBeLessThan(2 * ROWS_WITHOUT_FILE_MAX);
});

describe('polaris run', { tags: 'process' }, () => {
  const refusalFor = (why: string) => ({
    exit: 1,
    stdout: '',
    stderr: expect.stringMatching(new RegExp(`: ${why}.*nothing ran.*--amend.*--again`)),
  });
  const runIn = (dir: string, words: readonly string[], stdin = '') =>
    polarisIn(dir, ['run', '-j', '1', ...words], { stdin });
  const start = (dir: string, words: readonly string[], stdin = '') =>
    new Call(dir, [process.execPath, PROGRAM, 'run', '-j', '1', ...words], { stdin });

  test('an edited script over a range runs no further point until --amend', async () => {
    const dir = testDirectory();
    const run = (...flags: string[]) => runIn(dir, [...flags, '--start', '0', '--end', '2', '--', './work', '{point}']);
    writeScript(dir, 'work', 'test $1 = 0 && echo first');
    await run();
    writeScript(dir, 'work', 'echo second');
    expect(await run()).toMatchObject(refusalFor('work has changed'));
    const amended = await run('--amend');
    expect(amended).toMatchObject({ exit: 0, stdout: 'first\nsecond\n' });
    expect(lastLine(amended.stderr)).toContain('--amend kept the rows from before a change of work');
  });

  test('an edit of another file of the command line is refused until it is undone', async () => {
    const dir = testDirectory();
    const run = () => runIn(dir, ['--', 'grep', '{}', 'c'], 'a\nb\n');
    writeFileSync(join(dir, 'c'), 'a old\n');
    expect(await run()).toMatchObject({ exit: 3, stdout: 'a old\n' });
    writeFileSync(join(dir, 'c'), 'a new\nb new\n');
    expect(await run()).toMatchObject(refusalFor('c has changed'));
    writeFileSync(join(dir, 'c'), 'a old\n');
    expect(await run()).toMatchObject({ exit: 3, stdout: 'a old\n' });
  });

  test('the file of a failed row may be repaired, and that of a done row may not', async () => {
    const dir = testDirectory();
    const run = (rows: string) => runIn(dir, ['--', 'grep', 'good', '{}'], rows);
    const write = (files: object) => {
      for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), `${text}\n`);
    };
    write({ a: 'good', b: 'bad', c: 'bad' });
    await run('a\nb\nc\n');
    write({ a: 'good again', b: 'good now' });
    expect(await run('a\nb\nc\n')).toMatchObject(refusalFor('a, which a done row names, has changed'));
    expect(await run('a\nb\n')).toMatchObject(refusalFor('a, which a done row names, has changed'));
    write({ a: 'good' });
    expect(await run('a\nb\n')).toMatchObject({ exit: 0, stdout: 'good\ngood now\n' });
  });

  test('a script that is edited while its job runs is not verified, and then runs anew', async () => {
    const dir = testDirectory();
    const run = () => runIn(dir, ['--', 'sh', 'work', '{}'], 'a\nb\n');
    writeFileSync(join(dir, 'next'), 'echo new');
    writeFileSync(join(dir, 'work'), 'mv next work; echo old');
    const mixed = await run();
    expect(mixed).toMatchObject({ exit: 3, stdout: 'old\nnew\n' });
    expect(lastLine(mixed.stderr)).toMatch(/^Not verified: the program was edited while the job ran.*--amend.*--again/);
    expect(await run()).toMatchObject({ exit: 0, stdout: 'new\nnew\n' });
  });

  test('a script that the rows create is no edit', async () => {
    const dir = testDirectory();
    writeFileSync(join(dir, 'build'), 'echo "echo built" > tool');
    expect(await runIn(dir, ['--', 'sh build && sh tool {}'], 'a\n')).toMatchObject({ exit: 0, stdout: 'built\n' });
  });

  test('--reuse compares a file of the command line by its content', async () => {
    const dir = testDirectory();
    const run = (rows: string) => runIn(dir, ['--reuse', '--', 'grep', '{}', 'd/list'], rows);
    for (const name of ['d', 'e']) mkdirSync(join(dir, name));
    writeFileSync(join(dir, 'd/list'), 'a1\nb1\nc1\n');
    writeFileSync(join(dir, 'e/list'), 'a2\nb2\nc2\n');
    await run('a\n');
    chmodSync(join(dir, 'd/list'), 0o600);
    expect(lastLine((await run('a\nb\n')).stderr)).toContain('1 reused');
    renameSync(join(dir, 'd'), join(dir, 'old'));
    renameSync(join(dir, 'e'), join(dir, 'd'));
    expect((await run('a\nb\nc\n')).stdout).toBe('a2\nb2\nc2\n');
  });

  test('a file that all rows write is no change after a kill, and one that they read is', async () => {
    const dir = testDirectory();
    for (const name of ['read', 'written', 'hold']) writeFileSync(join(dir, name), 'one');
    writeScript(dir, 'work', 'echo $1 >> $3; if test $1 = held && test -e hold; then sleep 60; fi; echo $1');
    const words = ['--option', 'commitEvery=1', '--option', 'taskSize=1', '--', './work', '{}', 'read', 'written'];
    const killed = start(dir, words, 'first\nheld\n');
    await killed.until(() => killed.stdout.includes('first'));
    await killed.signalGroup('SIGKILL');
    const killedAtMs = Date.now();
    // A call that is in progress writes after the last commit.
    for (const file of [join(dir, 'written'), join(dir, 'read')]) {
      while (statSync(file).ctimeMs <= killedAtMs + 1) appendFileSync(file, 'more');
    }
    rmSync(join(dir, 'hold'));
    expect(await runIn(dir, words, 'first\nheld\n')).toMatchObject(refusalFor('read has changed'));
  });

  test(
    'rows that are reused from a killed job are refused for a later edit, and not for what that job wrote',
    nightly(),
    async () => {
      const dir = testDirectory();
      for (const name of ['read', 'written']) writeFileSync(join(dir, name), 'one');
      writeScript(dir, 'work', 'case $1 in written) echo more >> $1;; held) sleep 60;; esac; echo $1');
      const words = ['--option', 'commitEvery=1', '--option', 'taskSize=1', '--', './work', '{}'];
      const killed = start(dir, words, 'read\nwritten\nheld\n');
      await killed.until(() => killed.stdout.includes('written'));
      await killed.signalGroup('SIGKILL');
      const killedAtMs = Date.now();
      while (statSync(join(dir, 'read')).ctimeMs <= killedAtMs + 1) writeFileSync(join(dir, 'read'), 'two');
      const repaired = await runIn(dir, words, 'read\nwritten\nrepaired\n');
      expect(repaired).toMatchObject(refusalFor('read, which a done row names, has changed'));
      expect(readFileSync(join(dir, 'written'), 'utf8')).toBe('onemore\n');
    },
  );
});
