import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { PACKAGE_DIR } from '../../../src/base/system/package.ts';
import { DIFFERENCES, GROUPS } from './differences.ts';
import { UPGRADE_STEPS } from './upgrade-steps.ts';

test('each listed break and each upgrade step has its entry in the changelog', () => {
  const changelog = readFileSync(join(PACKAGE_DIR, 'CHANGELOG.md'), 'utf8');
  const entries = [...GROUPS, ...UPGRADE_STEPS].flatMap((one) => ('changelog' in one ? [one.changelog] : []));
  expect(entries.filter((entry) => !changelog.includes(`\n- **${entry}`))).toEqual([]);
});

test('no test is listed twice', () => {
  const names = DIFFERENCES.map(({ file, test }) => `${file}: ${test}`);
  expect(names.filter((name, at) => names.indexOf(name) !== at)).toEqual([]);
});
