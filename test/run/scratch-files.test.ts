import { chmodSync, mkdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { lostScratchFolders, ScratchFiles } from '../../src/run/versions/scratch-files.ts';
import { restagedFolders } from '../../src/run/versions/staged-files.ts';
import { testDirectory } from '../support/test-directory.ts';

function scratch(named: readonly string[] = [], staged: Record<string, string> = {}) {
  const folder = testDirectory();
  for (const [name, text] of Object.entries(staged)) writeFileSync(join(folder, name), text);
  const environment = { SLURM_JOB_ID: '7', TMPDIR: folder };
  const files = ScratchFiles.watch(environment, named, {})!;
  return {
    folder,
    environment,
    write: (name: string, text = 'data') => writeFileSync(join(folder, name), text),
    remove: (name: string) => rmSync(join(folder, name)),
    search: (ended: number, begun = ended + 1, more = {}) => files.search({ begun, ended, isRough: false, ...more }),
  };
}

test('the files of done rows are data, and are lost if they are missing or empty', () => {
  const { environment, write, remove, search } = scratch(['TMPDIR']);
  for (const row of [1, 2, 3]) {
    write(`part-${row}`);
    search(row);
  }
  const record = search(4);
  expect(record['TMPDIR']?.isData).toBe(true);
  expect(lostScratchFolders(record, environment)).toEqual([]);
  expect(lostScratchFolders(record, { ...environment, TMPDIR: testDirectory() })).toEqual(['TMPDIR']);
  write('part-1', '');
  expect(lostScratchFolders(record, environment)).toEqual(['TMPDIR']);
  remove('part-1');
  expect(lostScratchFolders(record, environment)).toEqual(['TMPDIR']);
});

test.each([
  ['appended to', 'header row'],
  ['updated', 'HEADER'],
])('a file that rows have %s is lost if the job creates it again', (_, written) => {
  const { folder, environment, write, search } = scratch(['TMPDIR'], { table: 'header' });
  const changedAt = () => statSync(join(folder, 'table')).ctimeMs;
  // The clock of a file system advances in steps.
  for (const before = changedAt(); changedAt() === before; ) write('table', written);
  const record = search(1, 2, { isRough: true });
  expect([record['TMPDIR']?.isData, lostScratchFolders(record, environment)]).toEqual([true, []]);
  for (const before = changedAt(); changedAt() === before; ) write('table', 'header');
  expect(lostScratchFolders(record, environment)).toEqual(['TMPDIR']);
});

test('the temporary file of a slow row and the logs are not recorded', () => {
  const { folder, write, remove, search } = scratch(['TMPDIR']);
  mkdirSync(join(folder, 'logs'));
  for (const name of ['slow', 'fast', 'run.log', 'slurm-7.out', 'logs/7.txt']) write(name);
  search(0, 2);
  remove('fast');
  for (const begun of [3, 30, 300]) expect(search(0, begun)).toEqual({});
});

test('files are data only if the code names the folder, however many they are', () => {
  for (const named of [[], ['TMPDIR']]) {
    const { write, search } = scratch(named);
    for (const row of [1, 2, 3]) write(`tmp.${row}`);
    search(3);
    expect(search(Infinity, 3)['TMPDIR']?.isData).toBe(named.length > 0);
  }
});

test.each([
  ['parts/1', true],
  ['parts', true],
  ['.', false],
  ['other', false],
])('a recorded write of %s makes the file parts/1 data: %s', (path, isData) => {
  const { folder, write, search } = scratch();
  mkdirSync(join(folder, 'parts'));
  write('parts/1');
  search(1);
  expect(search(Infinity, 1, { written: new Set([join(folder, path)]) })['TMPDIR']?.isData).toBe(isData);
});

test('files that vanish after a kill stay in the record', () => {
  const { write, remove, search } = scratch();
  write('part');
  search(1);
  remove('part');
  expect(search(1, 2, { isKilled: true })['TMPDIR']?.files).toHaveLength(1);
});

test('files that vanish with their folder stay in the record', () => {
  const { folder, write, search } = scratch();
  write('part');
  search(1);
  rmSync(folder, { recursive: true });
  expect(search(2)['TMPDIR']?.files).toHaveLength(1);
  mkdirSync(folder);
});

test('a folder is watched only if the code names it, or a scheduler has made it for one job', () => {
  const TMPDIR = testDirectory();
  expect(ScratchFiles.watch({ TMPDIR }, [], {})).toBeNull();
  expect(ScratchFiles.watch({ TMPDIR }, ['TMPDIR'], {})).not.toBeNull();
  chmodSync(TMPDIR, 0o1777);
  expect(ScratchFiles.watch({ TMPDIR, SLURM_JOB_ID: '7' }, [], {})).toBeNull();
});

test('a large input of the same size is told apart by its beginning', () => {
  const large = (head: string) => head.padEnd(9 << 20);
  const { environment, write, search } = scratch(['TMPDIR'], { 'rates.db': large('old') });
  const record = search(1);
  expect(restagedFolders(record, environment)).toEqual([]);
  write('rates.db', large('new'));
  expect(restagedFolders(record, environment)).toEqual(['TMPDIR']);
});
