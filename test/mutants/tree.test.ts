import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { testDirectory } from '../support/test-directory.ts';
import { Tree } from './tree.ts';

test('a mutant leaves neither its edits nor its build to the next one', async () => {
  const original = testDirectory();
  writeFileSync(join(original, 'a.ts'), 'one two');
  const tree = new Tree(original);
  onTestFinished(() => tree.close());
  const textIn = (folder: string) => readFileSync(join(folder, 'a.ts'), 'utf8');
  const edit = (find: string) => ({ file: 'a.ts', find, replace: find.toUpperCase() });

  const texts = await tree.withEdits([edit('one'), edit('two')], async () => {
    mkdirSync(join(tree.path, 'dist'));
    return [textIn(tree.path), textIn(original)];
  });
  expect(texts).toEqual(['ONE TWO', 'one two']);
  expect(textIn(tree.path)).toBe('one two');
  expect(existsSync(join(tree.path, 'dist'))).toBe(false);

  await expect(tree.withEdits([edit('one'), edit('three')], async () => {})).rejects.toThrow('0 times');
  expect(textIn(tree.path)).toBe('one two');
});
