import { chmodSync, mkdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createPrng } from '../../../src/base/prng.ts';
import { openLevelStore } from '../../../src/raft/store/level-store.ts';
import { makePrivate } from '../../../src/raft/store/private-directory.ts';
import { testDirectory } from '../../support/test-directory.ts';

const modesOf = (dir: string): string[] =>
  [dir, join(dir, 'log')].map((path) => (statSync(path).mode & 0o7777).toString(8));

/** As an earlier release left it. */
function openDirectory(mode = 0o755): string {
  const dir = testDirectory();
  mkdirSync(join(dir, 'log'));
  chmodSync(join(dir, 'log'), 0o755);
  chmodSync(dir, mode);
  return dir;
}

test('a new data directory is private from the start', async () => {
  const dir = join(testDirectory(), 'n1');
  expect(makePrivate(dir)).toEqual([]);
  await (await openLevelStore(dir, { prng: createPrng(1) })).store.close();
  expect(modesOf(dir)).toEqual(['700', '700']);
});

test('one of an earlier release becomes private', () => {
  const dir = openDirectory();
  expect([makePrivate(dir), modesOf(dir)]).toEqual([[], ['700', '700']]);
});

test('a directory with other files, or for all users, keeps its mode, and the log in it is private', () => {
  const [home, shared] = [openDirectory(), openDirectory(0o1777)];
  writeFileSync(join(home, 'notes.txt'), '');
  expect([makePrivate(home), modesOf(home)]).toEqual([[], ['755', '700']]);
  expect([makePrivate(shared), modesOf(shared)]).toEqual([[], ['1777', '700']]);
});

test('what belongs to another owner is no error, and is named if others can read it', () => {
  const [volume, all] = [openDirectory(0o775), openDirectory(0o775)];
  // Root, which runs the tests in CI, may change any mode.
  const chmod = (path: string, mode: number): void => {
    if ([volume, all, join(all, 'log')].includes(path)) throw new Error('EPERM');
    chmodSync(path, mode);
  };
  expect([makePrivate(volume, chmod), modesOf(volume)]).toEqual([[], ['775', '700']]);
  expect(makePrivate(all, chmod)).toEqual(['log']);
});
