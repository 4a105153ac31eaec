/**
 * The lists of docs/reference/cli.md are those that bin/reference.ts makes from the declarations of commands and
 * settings.
 */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { CLI_PAGE, withLists } from '../../bin/reference.ts';
import { COMMANDS } from '../../src/cli/commands.ts';
import { connectionFlagsOf } from '../../src/cli/terminal/command.ts';
import { environmentName, SETTING_KEYS, SETTINGS } from '../../src/node/config.ts';

const PAGE = readFileSync(CLI_PAGE, 'utf8');

test('the page is current', () => {
  expect(PAGE, 'run: npx tsx bin/reference.ts').toBe(withLists(PAGE));
});

test('the page names every flag with its command', () => {
  const parts = PAGE.split('\n- **`polaris ').slice(1);
  const commands = COMMANDS.flatMap((entry) => ('noun' in entry ? entry.verbs : [entry]));
  expect(parts).toHaveLength(commands.length);
  const missing = commands.flatMap((command, at) => {
    // test/cli/chaos.test.ts compares the flags of this command with its own page.
    if (command.command.startsWith('chaos ')) return [];
    const { options } = command;
    const isTableOrJson = (flag: string) => flag === 'output' && options[flag]?.choices?.join() === 'table,json';
    const shown = Object.keys(options).filter((flag) => options[flag]?.hidden !== true && !isTableOrJson(flag));
    const flags = shown.filter((flag) => !connectionFlagsOf(options).includes(flag));
    return flags.filter((flag) => !parts[at]?.includes(`\`--${flag}\``)).map((flag) => `${command.command} --${flag}`);
  });
  expect(missing).toEqual([]);
});

test.each(SETTING_KEYS)(
  'the setting %s is listed, and its variable and key follow from its flag as the page says',
  (key) => {
    const { flag } = SETTINGS[key];
    expect(PAGE).toContain(`\n- \`--${flag}\`: `);
    expect(environmentName(key)).toBe(`POLARIS_${flag.toUpperCase().replaceAll('-', '_')}`);
    expect(key).toBe(flag.replaceAll(/-(\w)/g, (_, letter: string) => letter.toUpperCase()));
  },
);

test('a page without the marks of a list is refused', () => {
  expect(() => withLists(PAGE.replace('<!-- settings: end -->', ''))).toThrow('<!-- settings: end -->');
});
