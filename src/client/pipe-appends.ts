/**
 * Appends the record groups of a pipe as if they were one file. Each group is parsed with the value spellings found in
 * earlier groups, and line numbers in messages count from the start of the pipe.
 */

import { PolarisError } from '../base/errors.ts';
import type { ByteSource } from '../data/arrow/sources.ts';
import { lineFeedsIn } from '../data/text/line-reader.ts';
import { withEmptiedLines } from '../data/text/skipped-lines.ts';
import { MEDIA_TYPES } from '../protocol/api/media-types.ts';
import type { AppendJson } from '../protocol/api/streams.ts';
import { RecordCutter, recordGroups } from './record-groups.ts';
import { isMisfit, type SendOptions, type StreamProducer } from './stream-producer.ts';

/** Matches line numbers in a message. Quoted cells are matched too, so that their content stays unchanged. */
const LINE_NUMBER = /"(?:[^"\\]|\\.)*"|\b([Ll]ine) (\d+)/g;

/** @throws PolarisError as an append, and any error of the source */
export async function* appendGroups(
  producer: Pick<StreamProducer, 'send'>,
  source: ByteSource,
  options: SendOptions,
): AsyncGenerator<AppendJson, void, void> {
  const isCsv = options.contentType.startsWith(MEDIA_TYPES.csv);
  const cutter = new RecordCutter(isCsv, options.header, options.quotes);
  // `skipRows` applies once to the whole pipe, not to each group.
  const { skipRows = 0, ...ofGroups } = options;
  const rows = isCsv && skipRows > 0 ? withEmptiedLines(source, skipRows) : source;
  const sent = isCsv ? ofGroups : options;
  let spellings = isCsv ? 'none' : undefined;
  let linesBefore = 0;
  let isEmpty = true;
  for await (const group of recordGroups(rows, cutter)) {
    const headerLines = lineFeedsIn(group.subarray(0, cutter.headerBytes));
    const inPipe = (message: string): string =>
      message.replace(LINE_NUMBER, (found, word?: string, line?: string) =>
        Number(line) > headerLines ? `${word} ${Number(line) + linesBefore}` : found,
      );
    const { spellings: shown, ...answer } = await producer.send(group, { ...sent, spellings }).catch((cause) => {
      throw isMisfit(cause) ? new PolarisError(cause.code, inPipe(cause.detail), { cause }) : cause;
    });
    yield answer.warnings === undefined ? answer : { ...answer, warnings: answer.warnings.map(inPipe) };
    spellings = shown;
    linesBefore += lineFeedsIn(group) - headerLines;
    isEmpty = false;
  }
  // A pipe without rows creates the stream too, so that its producer can seal it.
  if (isEmpty) await producer.send(new Uint8Array(), { contentType: MEDIA_TYPES.jsonl, signal: options.signal });
}
