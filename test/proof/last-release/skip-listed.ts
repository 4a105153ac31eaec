/**
 * Skips the tests that differences/ lists. The adapter copies this setup file into test/support/ of the release.
 */
import { readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { beforeEach } from 'vitest';
import type { Difference } from './difference.ts';

const ROOT = join(import.meta.dirname, '../..');
const LISTED: readonly Difference[] = JSON.parse(readFileSync(join(ROOT, 'differences.json'), 'utf8'));

beforeEach(({ task, skip }) => {
  const titles = [task.name];
  for (let suite = task.suite; suite !== undefined; suite = suite.suite) titles.unshift(suite.name);
  const [path, title] = [relative(ROOT, task.file.filepath), titles.join(' ')];
  if (LISTED.some(({ file, test }) => file === path && test === title)) skip('it is listed as different');
});
