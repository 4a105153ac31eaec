/**
 * Completes a help page of yargs: commands grouped by task, examples that can be pasted, the connection options in one
 * place, and the page of a job type.
 */
import { PolarisError } from '../base/errors.ts';
import { HELP_SECTIONS } from './commands.ts';
import { namesCode } from './job/job-code.ts';
import { typeHelp } from './job/job-types.ts';
import {
  CLIENT_OPTIONS,
  type CliArguments,
  type CliCommand,
  COMPLETION,
  type Commands,
  connectionFlagsOf,
  findCommand,
  nameOf,
} from './terminal/command.ts';
import { type Example, helpWidth, renderExamples, renderTerms, wrapped } from './terminal/help-text.ts';
import type { CliIo } from './terminal/io.ts';
import { warn } from './terminal/warnings.ts';

/** yargs cannot group commands, so this part of its first page is replaced. */
const COMMAND_LIST = /^Commands:\n.*?(?=\n\nOptions:)/ms;

const EXIT_CODES =
  'Exit codes: 0 ok, 1 failed, 2 usage, 3 failed ranges or missing data, 4 not allowed, 5 no leader, 6 timed out, 7 paused, 70 invariant broken.';

const FIRST_STEPS: readonly Example[] = [
  {
    line: 'ls in/* | polaris run -- sha256sum {} > sums',
    purpose: 'a program for each line; after a crash, the same command continues',
  },
  { line: 'polaris run ./score.ts --input customers.csv > scored.csv', purpose: 'a function for each row' },
  { line: 'polaris run sql --help', purpose: 'a backfill: the fields of a job type, and an example' },
  { line: 'polaris job types', purpose: 'what else can run' },
  { line: 'polaris dev', purpose: 'a cluster of three nodes on this machine, for job submit' },
];

/** @param page the help that yargs has rendered for these arguments */
export async function helpOf(
  commands: Commands,
  io: CliIo,
  args: CliArguments & { readonly _: readonly unknown[] },
  page: string,
): Promise<string> {
  const width = helpWidth(io.stdout);
  const paragraph = (text: string): string => wrapped(text, width).join('\n');
  const words = args._.map(String);
  const { path, command } = findCommand(commands, words);
  if (path.length === 0) {
    const options = Object.entries(CLIENT_OPTIONS);
    const terms = options.map(([flag, { describe = '' }]) => [`--${flag}`, describe] as const);
    const connection = `Connection options, of all commands that use a cluster:\n${renderTerms(terms, width)}`;
    const overview = page.replace(COMMAND_LIST, () => renderSections(width));
    // The examples come last, so that they stay on the screen.
    return [overview, connection, paragraph(EXIT_CODES), renderExamples(FIRST_STEPS)].join('\n\n');
  }
  if (command === null) return page;
  const called = ['polaris', ...path].join(' ');
  const operands = command.command.split(' ').slice(1);
  const name = words[path.length + operands.findIndex((operand) => /^.name.$/.test(operand))];
  if (command.describesType === true && name !== undefined && (/^\w[\w.-]*$/.test(name) || namesCode(name))) {
    // A schedule has more words before the type, and takes no input.
    const start = operands[0]?.includes('name') ? called : 'polaris job submit';
    try {
      return `${await typeHelp(io, args, name, start)}\n\nFor the options: ${called} --help`;
    } catch (thrown) {
      if (!(thrown instanceof PolarisError)) throw thrown;
      warn(io, thrown.detail);
    }
  }
  const examples = examplesOf(command);
  const flags = connectionFlagsOf(command.options);
  return [
    page,
    ...(flags.length === 0
      ? []
      : [paragraph('For --url (POLARIS_URL) and the other connection options: polaris --help')]),
    ...(examples.length === 0 ? [] : [renderExamples(examples)]),
  ].join('\n\n');
}

function renderSections(width: number): string {
  const sections = HELP_SECTIONS.map(({ title, commands }) => ({
    title,
    entries: commands.map((command) => ({ name: nameOf(command), describe: command.describe })),
  }));
  sections.push({ title: 'Set up the shell', entries: [COMPLETION] });
  const nameWidth = Math.max(...sections.flatMap(({ entries }) => entries.map(({ name }) => name.length)));
  const blocks = sections.map(({ title, entries }) => {
    const terms = entries.map(({ name, describe }) => [`polaris ${name.padEnd(nameWidth)}`, describe] as const);
    return `${title}:\n${renderTerms(terms, width)}`;
  });
  return blocks.join('\n\n');
}

export function examplesOf({ examples = [] }: CliCommand): readonly Example[] {
  return examples.map(([line, purpose]) => ({ line: line.replaceAll(/(?<=^|\s)\$0(?= )/g, 'polaris'), purpose }));
}
