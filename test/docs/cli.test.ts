/**
 * docs/reference/cli.md names every command, as bin/reference.ts writes them, and leaves flags and settings to `--help`.
 */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { CLI_PAGE, withCommands } from '../../bin/reference.ts';
import { COMMANDS } from '../../src/cli/commands.ts';
import { CLIENT_OPTIONS, findCommand, nameOf } from '../../src/cli/terminal/command.ts';
import { environmentName, SETTING_KEYS, SETTINGS } from '../../src/node/config.ts';

const PAGE = readFileSync(CLI_PAGE, 'utf8');

test('the page is current', () => {
  expect(PAGE, 'run: npx tsx bin/reference.ts').toBe(withCommands(PAGE));
});

test('the page names every command, with the verbs of a group in its row', () => {
  const missing = COMMANDS.flatMap((entry) => {
    const row = PAGE.split('\n').find((line) => line.startsWith(`| \`${nameOf(entry)}\` |`)) ?? '';
    const names = [entry, ...('noun' in entry ? entry.verbs : [])].map(nameOf);
    return names.filter((name) => !row.includes(`\`${name}\``));
  });
  expect(missing).toEqual([]);
});

test.each(SETTING_KEYS)(
  'the setting %s is in the help, and its variable and key follow from its flag as the page says',
  (key) => {
    const { flag } = SETTINGS[key];
    const option = findCommand(COMMANDS, ['node']).command?.options[flag] ?? CLIENT_OPTIONS[flag];
    expect(option?.describe).toContain(environmentName(key));
    expect(option?.hidden).toBeUndefined();
    expect(environmentName(key)).toBe(`POLARIS_${flag.toUpperCase().replaceAll('-', '_')}`);
    expect(key).toBe(flag.replaceAll(/-(\w)/g, (_, letter: string) => letter.toUpperCase()));
  },
);

test('a page without the marks of the table is refused', () => {
  expect(() => withCommands(PAGE.replace('<!-- commands: end -->', ''))).toThrow('both marks');
});
