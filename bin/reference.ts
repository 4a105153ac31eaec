/**
 * Writes the table of commands in docs/reference/cli.md from their declarations. The flags are left to `--help`. A
 * test checks that the page is current.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { assert } from '../src/base/assert.ts';
import { HELP_SECTIONS } from '../src/cli/commands.ts';
import { nameOf } from '../src/cli/terminal/command.ts';

export const CLI_PAGE = join(import.meta.dirname, '../docs/reference/cli.md');

const BEGIN = '<!-- commands: begin. `npx tsx bin/reference.ts` writes this part. -->';
const END = '<!-- commands: end -->';

/** Returns the page with a current table between its two marks. */
export function withCommands(page: string): string {
  const [begin, end] = [page.indexOf(BEGIN), page.indexOf(END)];
  assert(begin !== -1 && end > begin, 'the page has both marks, in order');
  return `${page.slice(0, begin)}${BEGIN}\n\n${commandTable()}\n\n${page.slice(end)}`;
}

/** Each command or group becomes one row, in the order of `polaris --help`. */
function commandTable(): string {
  const rows = HELP_SECTIONS.flatMap(({ commands }) => commands).map((entry) => {
    const verbs = 'noun' in entry ? `: ${entry.verbs.map((verb) => `\`${nameOf(verb)}\``).join(', ')}` : '';
    return `| \`${nameOf(entry)}\` | ${entry.describe}${verbs} |`;
  });
  return ['| command | purpose and subcommands |', '|---|---|', ...rows].join('\n');
}

if (process.argv[1] === import.meta.filename) writeFileSync(CLI_PAGE, withCommands(readFileSync(CLI_PAGE, 'utf8')));
