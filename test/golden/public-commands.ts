/**
 * The commands and flags of the command line, as its help prints them.
 */

/** The flags of a command with their types and choices, such as `--output` with `choices: "table", "json"`. */
export interface RecordedCommand {
  readonly usage: string;
  readonly flags: { readonly [flag: string]: string };
}

export type RecordedCli = { readonly [command: string]: RecordedCommand };

/** @param help prints the help of a command, given as the words behind `polaris`. */
export async function recordCli(help: (words: readonly string[]) => Promise<string>): Promise<RecordedCli> {
  const recorded: Record<string, RecordedCommand> = {};
  const visit = async (words: readonly string[]): Promise<void> => {
    const text = await help(words);
    recorded[['polaris', ...words].join(' ')] = { usage: text.split('\n')[0] ?? '', flags: flagsOf(text) };
    // The first page lists its commands under several titles.
    const lines =
      words.length === 0 ? text.slice(0, text.indexOf('\nOptions:')).split('\n') : sectionOf(text, 'Commands');
    for (const command of lines) {
      const name = /^ {2}polaris ((?:[a-z][a-z-]* ?)+)/.exec(command)?.[1]?.trim();
      if (name !== undefined && name !== 'completion') await visit(name.split(' '));
    }
  };
  await visit([]);
  return recorded;
}

function sectionOf(text: string, title: string): readonly string[] {
  const lines = text.split('\n');
  const start = lines.indexOf(`${title}:`);
  if (start < 0) return [];
  const end = lines.indexOf('', start);
  return lines.slice(start + 1, end < 0 ? undefined : end);
}

function flagsOf(text: string): Record<string, string> {
  const flags: Record<string, string> = {};
  let flag = '';
  for (const line of sectionOf(text, 'Options')) {
    const named = /^ {2}(?:-\w, | {4})(--[a-z-]+)/.exec(line)?.[1];
    if (named !== undefined) flag = named;
    const kind = /\[(string|number|boolean|array|count|choices: [^\]]*)\]/.exec(line)?.[1];
    flags[flag] ??= '';
    if (kind !== undefined) flags[flag] = kind;
  }
  return flags;
}
