/**
 * polaris job logs ID: what the tasks of a job printed. Remarks about what is missing go to stderr.
 */

import { PolarisError } from '../../base/errors.ts';
import { rangeText } from '../../base/range-text.ts';
import { CLIENT_KEYS } from '../../node/config.ts';
import { type OutputLineJson, outputText, printable } from '../../protocol/api/output-lines.ts';
import {
  type CliArguments,
  type CliCommand,
  clientOf,
  durationOf,
  JOB_ID,
  positionalOf,
  settingOptions,
  textOf,
} from '../terminal/command.ts';
import { styled } from '../terminal/escape-codes.ts';
import { type CliIo, colours, writeAll } from '../terminal/io.ts';
import { EXIT_INTERRUPTED } from '../terminal/job-exit.ts';
import { parseInteger, parseMoment } from '../terminal/typed-values.ts';
import { parseRange } from './job-retry.ts';

/** A node refuses a larger `tail`. */
const TAIL_MAX = 10_000;

export const jobLogs: CliCommand = {
  command: 'logs <id>',
  describe: 'Show what the tasks of a job printed',
  build: (parser) =>
    parser
      .positional('id', JOB_ID)
      .options({
        follow: { alias: 'f', type: 'boolean', default: false, describe: 'Go on until the job ends' },
        failed: { type: 'boolean', default: false, describe: 'Only the output of failed attempts, grouped by attempt' },
        range: { type: 'string', requiresArg: true, describe: 'A:B, only what concerns points A to B-1' },
        tail: { type: 'string', requiresArg: true, describe: `Only the last N lines, at most ${TAIL_MAX}` },
        since: {
          type: 'string',
          requiresArg: true,
          describe: 'Only lines newer than this age or time, such as 10m',
        },
        output: { alias: 'o', choices: ['text', 'json'], default: 'text', describe: 'Format (json is JSON lines)' },
        ...settingOptions(CLIENT_KEYS),
      })
      .example('$0 job logs 0b5b --failed', 'why tasks failed')
      .example('$0 job logs 0b5b --range 400:410', 'the lines of some points'),
  async run(io, args) {
    const client = await clientOf(io, args);
    const { signal, release } = io.interruptible();
    const lines = client.logs(positionalOf(args, 'id'), { ...optionsOf(io, args), signal });
    const render = textOf(args, 'output') === 'json' ? JSON.stringify : lineRenderer(colours(io, io.stdout));
    try {
      await writeAll(io.stdout, rendered(io, lines, render));
      return 0;
    } catch (thrown) {
      if (signal.aborted) return EXIT_INTERRUPTED;
      throw thrown;
    } finally {
      release();
    }
  },
};

/** As text for a terminal, where the range is dim, or for a file. */
export function lineRenderer(isColoured: boolean): (line: OutputLineJson) => string {
  if (!isColoured) return outputText;
  return (line) => {
    const { start, end, stream, text } = line;
    if (stream === 'notice') return styled('dim', outputText(line));
    return start === null || end === null
      ? printable(text)
      : `${styled('dim', rangeText(start, end))} ${printable(text)}`;
  };
}

async function* rendered(
  io: CliIo,
  lines: AsyncIterable<OutputLineJson>,
  render: (line: OutputLineJson) => string,
): AsyncGenerator<Uint8Array> {
  for await (const line of lines) {
    if (line.stream === 'notice') io.stderr.write(`${outputText(line)}\n`);
    else yield Buffer.from(`${render(line)}\n`);
  }
}

/** @throws PolarisError USAGE */
function optionsOf(io: CliIo, args: CliArguments) {
  const range = textOf(args, 'range');
  const tail = textOf(args, 'tail');
  const since = sinceOf(io, args);
  return {
    follow: args['follow'] === true,
    failed: args['failed'] === true,
    ...(range !== null && { range: parseRange(range) }),
    ...(tail !== null && { tail: tailOf(tail) }),
    ...(since !== null && { since }),
  };
}

function tailOf(text: string): number {
  const lines = parseInteger(text);
  if (lines !== null && lines >= 0 && lines <= TAIL_MAX) return lines;
  throw new PolarisError('USAGE', `--tail must be an integer from 0 to ${TAIL_MAX}, not "${text}"`);
}

function sinceOf(io: CliIo, args: CliArguments): string | null {
  const text = textOf(args, 'since');
  if (text === null) return null;
  const at = parseMoment(text) ?? io.now() - (durationOf(args, 'since') ?? 0);
  return new Date(at).toISOString();
}
