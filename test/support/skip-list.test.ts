import { expect, test } from 'vitest';
import { skipList, uninstalledNeeds } from './skip-list.ts';

test('skipped tests are counted by what they miss, and by file', () => {
  const list = skipList([
    { file: 'b.test.ts', missing: ['tini', 'chromium'] },
    { file: 'a.test.ts', missing: ['tini'] },
    { file: 'a.test.ts', missing: ['tini'] },
  ]);
  expect(list).toBe(`Skipped tests, by what would run them:
  chromium (on the PATH or named by CHROMIUM)
    1 in b.test.ts
  tini
    2 in a.test.ts
    1 in b.test.ts
`);
});

test('tests that a filter left out are not listed', () => {
  expect(skipList([{ file: 'a.test.ts', missing: [] }])).toBe('');
});

test('only a program that was to be installed fails the run', () => {
  const skipped = [{ file: 'a.test.ts', missing: ['postgres', 'mount', 'mariadbd'] as const }];
  expect(uninstalledNeeds(skipped, undefined)).toEqual([]);
  expect(uninstalledNeeds(skipped, 'gate')).toEqual(['postgres']);
  expect(uninstalledNeeds(skipped, 'all')).toEqual(['mariadbd', 'postgres']);
});
