/**
 * An output path that is no regular file stays what it is.
 */
import { execFileSync } from 'node:child_process';
import { lstatSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { writeFileAtomic } from '../../../src/data/blobs/files/atomic-file.ts';
import { testDirectory } from '../../support/test-directory.ts';

const ROWS = [Buffer.from('new')];

test('the reader of a named pipe gets the data', { tags: 'process' }, async () => {
  const pipe = join(testDirectory(), 'pipe');
  execFileSync('mkfifo', [pipe]);
  const [read] = await Promise.all([readFile(pipe, 'utf8'), writeFileAtomic(pipe, ROWS)]);
  expect([read, lstatSync(pipe).isFIFO()]).toEqual(['new', true]);
});

test('the target of links is made, and is replaced only by complete data', async () => {
  const directory = testDirectory();
  const [link, target] = [join(directory, 'link'), join(directory, 'target')];
  mkdirSync(join(directory, 'sub'));
  symlinkSync('../target', join(directory, 'sub/link'));
  symlinkSync('sub/link', link);
  await writeFileAtomic(link, ROWS);
  expect(readFileSync(target, 'utf8')).toBe('new');
  writeFileSync(target, 'old');
  function* broken(): Generator<Uint8Array> {
    yield* ROWS;
    throw new Error('broken');
  }
  await expect(writeFileAtomic(link, broken())).rejects.toThrow('broken');
  expect(readFileSync(target, 'utf8')).toBe('old');
  await writeFileAtomic(link, ROWS);
  expect([readFileSync(target, 'utf8'), lstatSync(link).isSymbolicLink()]).toEqual(['new', true]);
});

test('a long file has all chunks of a source that reuses its memory', async () => {
  const path = join(testDirectory(), 'long');
  const [memory, count] = [Buffer.alloc(700_001), 14];
  function* lent(): Generator<Uint8Array> {
    for (let at = 0; at < count; at++) yield memory.fill(at);
  }
  await writeFileAtomic(path, lent());
  const expected = Buffer.concat(Array.from({ length: count }, (_, at) => Buffer.alloc(memory.length, at)));
  expect(readFileSync(path).equals(expected)).toBe(true);
});

test('a directory and a loop of links are refused', async () => {
  const directory = testDirectory();
  symlinkSync('loop', join(directory, 'loop'));
  for (const path of [directory, join(directory, 'loop')]) {
    await expect(writeFileAtomic(path, ROWS)).rejects.toMatchObject({ code: 'FILE_FAILED' });
  }
});
