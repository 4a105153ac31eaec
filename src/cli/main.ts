/**
 * The command line: a noun, then a verb. Each command has its own file in the subfolders. An error is
 * printed on stderr with its code and advice from the error table, which also sets the exit code.
 */
import { InvariantError } from '../base/assert.ts';
import { ERRORS, errorText, PolarisError } from '../base/errors.ts';
import { jobList } from './job/job-list.ts';
import { jobShow } from './job/job-show.ts';
import { plainCall } from './plain-call.ts';
import { type CommandGroup, expandDashes } from './terminal/command.ts';
import type { CliIo } from './terminal/io.ts';
import { plainText } from './terminal/render.ts';

/** Scripts call these in loops, so they run without loading all others. */
const FREQUENT: readonly CommandGroup[] = [{ noun: 'job', describe: '', verbs: [jobList, jobShow] }];

/** Runs one command line and resolves with its exit code. Never rejects. */
export async function main(argv: readonly string[], io: CliIo): Promise<number> {
  const parsed: { run: () => Promise<number> } = { run: async () => 0 };
  try {
    const words = expandDashes(argv);
    const frequent = plainCall(FREQUENT, words);
    if (frequent !== null) return await frequent.command.run(io, frequent.args);
    const { COMMANDS } = await import('./commands.ts');
    const plain = plainCall(COMMANDS, words);
    if (plain !== null) return await plain.command.run(io, plain.args);
    const { createParser } = await import('./parser.ts');
    const parser = createParser(COMMANDS, io, (command, args) => {
      parsed.run = () => command.run(io, args);
    });
    // With a callback, yargs passes help and version texts to it instead of printing them.
    await parser.parseAsync(words, {}, (_error: unknown, _args: unknown, output: string) => {
      if (output !== '') io.stdout.write(`${output}\n`);
    });
    return await parsed.run();
  } catch (thrown) {
    return report(io, thrown);
  }
}

/** Prints what happened, and on a second line the advice of the error table. Returns the exit code. */
function report(io: CliIo, thrown: unknown): number {
  if (thrown instanceof PolarisError) {
    // The detail may quote untrusted text.
    io.stderr.write(`polaris: ${thrown.code}: ${plainText(thrown.detail)}\n`);
    const { text, exit } = ERRORS[thrown.code];
    if (text !== thrown.detail) io.stderr.write(`  ${text}\n`);
    return exit;
  }
  // yargs throws its own class for usage errors.
  if (thrown instanceof Error && thrown.name === 'YError') return report(io, new PolarisError('USAGE', thrown.message));
  const kind = thrown instanceof InvariantError ? 'invariant broken: ' : '';
  io.stderr.write(`polaris: INTERNAL: ${kind}${errorText(thrown)}\n`);
  if (thrown instanceof Error && thrown.stack !== undefined) io.stderr.write(`${thrown.stack}\n`);
  return ERRORS.INTERNAL.exit;
}
