/**
 * docs/reference/cli.md has the rows of the table of settings.
 */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { expect, test } from 'vitest';
import { environmentName, SETTING_KEYS, SETTINGS } from '../../src/node/config.ts';

const PAGE = readFileSync(resolve(import.meta.dirname ?? '.', '../../docs/reference/cli.md'), 'utf8');

test('the page has the row of each setting, and no other', () => {
  const rows = PAGE.split('\n').filter((line) => line.includes('| `POLARIS_'));
  const expected = SETTING_KEYS.map((key) => {
    const { flag, defaultText } = SETTINGS[key];
    return `| \`--${flag}\` | \`${environmentName(key)}\` | \`${key}\` | ${defaultText} |`;
  });
  expect(rows).toEqual(expected);
});
