/**
 * Finds test files for the configuration. All paths are relative to the clone.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const ROOT = join(import.meta.dirname, '../..');

export const TEST_FILES: readonly string[] = readdirSync(join(ROOT, 'test'), { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.test.ts'))
  .map((name) => join('test', name));

/**
 * Each entry is a file, or a folder with a final slash. One that matches nothing is an error, so that no list outlives
 * a move.
 */
export function testFilesAt(entries: readonly string[]): string[] {
  return entries.flatMap((entry) => {
    const files = TEST_FILES.filter((file) => (entry.endsWith('/') ? file.startsWith(entry) : file === entry));
    if (files.length === 0) throw new Error(`${entry} matches no test file`);
    return files;
  });
}

export function testFilesWith(matches: (text: string) => boolean): string[] {
  return TEST_FILES.filter((file) => matches(readFileSync(join(ROOT, file), 'utf8')));
}
