/**
 * polaris job verify ID [--sink]
 */

import { ERRORS } from '../../base/errors.ts';
import { rangeText } from '../../base/text/range-text.ts';
import { shellWord } from '../../base/text/shell.ts';
import { codeChangeText, versionsText } from '../../protocol/api/code.ts';
import { fieldChangesText, LISTED_RANGES_MAX, type ReexecutedJson, type VerifyJson } from '../../protocol/api/jobs.ts';
import { plainText, shortList } from '../../protocol/api/message-text.ts';
import { skippedText } from '../../protocol/api/partitions.ts';
import { isProven } from '../../protocol/api/proven.ts';
import { changedText, newRowsTexts, proofText, sinkName } from '../../protocol/api/sink-text.ts';
import {
  CLIENT_OPTIONS,
  type CliCommand,
  clientOf,
  JOB_ID,
  positionalOf,
  textOf,
  wantsJson,
} from '../terminal/command.ts';
import { flawFields } from '../terminal/end-lines.ts';
import { hint, writeAll } from '../terminal/io.ts';
import { type Field, renderFields, renderJson, renderRanges } from '../terminal/render.ts';
import { csv, inputCell } from './job-failures.ts';

/** Maximum ranges per line; `-o json` has more. */
const RANGES_SHOWN = 10;

export const jobVerify: CliCommand = {
  command: 'verify <id>',
  describe: 'Check that every point of a job is acknowledged',
  operands: { id: JOB_ID },
  options: {
    sink: {
      type: 'boolean',
      describe:
        'For a finished exactly-once job: ask the target system which points it has stored, and mark missing ones as failed',
    },
    output: {
      alias: 'o',
      choices: ['table', 'json', 'csv'],
      default: 'table',
      describe: 'Output format; csv lists each point that may have run twice, with its input row',
    },
    ...CLIENT_OPTIONS,
  },
  epilogue:
    'The line "claim" says how often points may have run. A sink is a target system that can confirm its writes. Exit codes: 0 every point is acknowledged, 3 points are missing, failed, uncertain, skipped or not confirmed yet, the result is in doubt, or the job is a dry run.',
  async run(io, args) {
    const client = await clientOf(io, args);
    const id = positionalOf(args, 'id');
    const verified = await (args['sink'] === true ? client.verify(id, { sink: true }) : client.verify(id));
    if (wantsJson(args)) io.stdout.write(renderJson(verified));
    else if (textOf(args, 'output') === 'csv') {
      const repeats = await client.failures(id, { reexecuted: true, input: true });
      await writeAll(io.stdout, csv(repeats, [repeats]));
    } else {
      const options = { reexecuted: true, input: 'first', limit: RANGES_SHOWN } as const;
      const { reexecuted = [] } = verified.reexecuted.length === 0 ? {} : await client.failures(id, options);
      const rows = reexecuted.filter(({ inputText }) => inputText !== undefined);
      io.stdout.write(renderFields(fieldsOf(verified, rows)));
      if (rows.length > 0)
        io.stderr.write(hint(io, `All rows that may have run twice: polaris job verify ${shellWord(id)} -o csv\n`));
    }
    const hasLost = verified.failed.length > 0 && (verified.sink?.lostPoints ?? 0) > 0;
    if (hasLost)
      io.stderr.write(
        hint(
          io,
          `The ${sinkName(verified)} has lost points. To run the failed ones again: polaris job retry ${shellWord(id)}\n`,
        ),
      );
    return isProven(verified) ? 0 : ERRORS.FAILED_RANGES.exit;
  },
};

/** @param rows the first repeated ranges, each with its first input row */
function fieldsOf(verified: VerifyJson, rows: readonly ReexecutedJson[]): readonly Field[] {
  const again = verified.reexecuted.map(({ start, end, times, workers }) => {
    return `${rangeText(start, end)} (x${times} by ${workers.join(',')})`;
  });
  const { versions = [], codeChange } = verified;
  const none = verified.restoredPoints === undefined ? 'none' : 'unknown: the job was restored from a backup';
  const rangesCell = (ranges: VerifyJson['failed']): string =>
    verified.hasMoreRanges && ranges.length === LISTED_RANGES_MAX
      ? `${renderRanges(ranges.slice(0, RANGES_SHOWN), RANGES_SHOWN)} and at least ${ranges.length - RANGES_SHOWN} more`
      : renderRanges(ranges, RANGES_SHOWN);
  return [
    ['covered', verified.covered ? 'yes' : 'no'],
    ['missing', rangesCell(verified.missing)],
    ['failed', rangesCell(verified.failed)],
    ['uncertain', renderRanges(verified.uncertain, RANGES_SHOWN)],
    ...skippedLines(verified).map((line) => ['skipped', line] as const),
    ['reexecuted', again.length === 0 ? none : shortList(again, RANGES_SHOWN, ' ')],
    ...rows.map((range) => ['check', `${rangeText(range.start, range.end)} ${plainText(inputCell(range))}`] as const),
    ['end', verified.isOpenEnded === true ? 'open: more rows can come' : null],
    ...reusedFields(verified),
    ['ran', [versionsText(versions), codeChange && codeChangeText(codeChange)].filter(Boolean).join('; ') || null],
    ['changed', verified.fieldChanges && plainText(fieldChangesText(verified))],
    ...sinkFields(verified),
    ...flawFields({ ...verified, progress: { uncertain: 0 } }),
    ...newRowsTexts(verified.sink).map((text) => ['new rows', plainText(text)] as const),
    ['proof', proofText(verified)],
    ['claim', verified.claim],
  ];
}

function reusedFields({ reused }: VerifyJson): readonly Field[] {
  if (reused === undefined) return [];
  const repeats = reused.reexecuted === 0 ? '' : `; up to ${reused.reexecuted} that it had begun ran again`;
  return [['reused', `${reused.points} points of job ${reused.job}${repeats}`]];
}

function sinkFields({ sink }: VerifyJson): readonly Field[] {
  if (sink === undefined) return [];
  const changed = sink.changed === 0 && !sink.unwritten ? 'NO ROW CHANGED' : changedText(sink);
  return [
    [`lost by the ${sinkName({ sink })}`, renderRanges(sink.lost, RANGES_SHOWN)],
    ['effect', changed],
  ];
}

function skippedLines({ skipped }: VerifyJson): readonly string[] {
  if (skipped === undefined) return [];
  if (skipped.length === 0) return ['none'];
  const lines = skipped
    .slice(0, RANGES_SHOWN)
    .map((one) => `${rangeText(one.start, one.end)} ${plainText(skippedText(one))}`);
  return skipped.length > RANGES_SHOWN ? [...lines, `and ${skipped.length - RANGES_SHOWN} more`] : lines;
}
