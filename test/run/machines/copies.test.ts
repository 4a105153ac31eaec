/** Which files `--on` compares, and what counts as a difference. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { type Disk, differenceOf, type Scope } from '../../../src/run/machines/copy-comparison.ts';
import { listFiles } from '../../../src/run/machines/file-list.ts';
import { pathsInRows, pathsInText } from '../../../src/run/machines/named-paths.ts';
import { digestAt, digestsOf } from '../../../src/run/machines/needs.ts';
import { testDirectory } from '../../support/test-directory.ts';

type Files = Readonly<Record<string, string>>;

function folderWith(files: Files): string {
  const dir = testDirectory();
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(dir, path)), { recursive: true });
    writeFileSync(join(dir, path), text);
  }
  return dir;
}

function diskWith(files: Files, changedMs: number, isWhole = true): Disk {
  const dir = folderWith(files);
  return {
    async list(roots) {
      const list = await listFiles(dir, roots);
      return { ...list, isWhole, files: list.files.map(([path, bytes]) => [path, bytes, 0, changedMs]) };
    },
    digests: (paths) => digestsOf(paths, (path) => digestAt(join(dir, path))),
  };
}

const ALL: Scope = { roots: ['.'], mayLack: false, isExempt: () => false, sinceMs: Date.now() };

test.each<[string, Files, Files, Partial<Scope>, string | undefined]>([
  ['a hidden file counts', { '.env': 'A=1' }, { '.env': 'A=2' }, {}, 'differs there'],
  ['a missing file counts', { 'a/b': '' }, {}, {}, 'is missing there'],
  ['a file that was removed here counts', {}, { old: '' }, {}, 'exists only there'],
  ['an output of the job does not count', {}, { out: '' }, { sinceMs: 0 }, undefined],
  ['the files of tools do not count', { a: '1', '.git/HEAD': '', 'env/pyvenv.cfg': '' }, { a: '1' }, {}, undefined],
  ['a function may lack files', { a: '1', b: '' }, { a: '1', c: '' }, { mayLack: true }, undefined],
  ['a function may not have other content', { a: '1' }, { a: '2' }, { mayLack: true }, 'differs there'],
])('in a copy, %s', async (_, ours, theirs, scope, how) => {
  expect((await differenceOf(diskWith(ours, 1), diskWith(theirs, 2), { ...ALL, ...scope }))?.how).toBe(how);
});

test('a folder that is too large to list must be shared', async () => {
  const large = (changedMs: number) => diskWith({ a: '1' }, changedMs, false);
  expect(await differenceOf(large(1), large(1), ALL)).toBeNull();
  expect((await differenceOf(large(1), large(2), ALL))?.how).toContain('too many to compare');
});

test('a shared file that a row removes during the comparison is no difference', async () => {
  const dir = folderWith({ a: '' });
  const there: Disk = {
    list: (roots) => listFiles(dir, roots).finally(() => rmSync(join(dir, 'a'), { force: true })),
    digests: async () => [],
  };
  expect(await differenceOf(there, there, { ...ALL, sinceMs: Number.POSITIVE_INFINITY })).toBeNull();
});

test('the files and folders of all rows are found, also in JSON', async () => {
  const dir = folderWith({ a: '', ä: '', 'sub/b': '' });
  const cells = [...new Array(100).fill('text'), '/', '..', null, `${dir}/a`, `["${dir}/\\u00e4"]`, `${dir}/sub`];
  const found = await pathsInRows(Readable.from(cells.map((cell) => ({ cell }))), '.', true);
  expect(found).toEqual(['a', 'ä', 'sub'].map((name) => relative('.', join(dir, name))));
});

test('the paths in code are found, without outputs and files of the system', () => {
  const dir = folderWith({ model: '', 'in/a': '', 'out/a': '' });
  expect(pathsInText(`tool "${dir}/model" /etc/passwd / ${dir}/in/x{}.txt > ${dir}/out/{}`, null, false)).toEqual({
    files: [relative('.', `${dir}/model`)],
    folders: [relative('.', `${dir}/in`)],
  });
});
