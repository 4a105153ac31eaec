/**
 * The lines on stderr that qualify the end of a job: its notes, and the warnings of its tasks about joins.
 */

import { joinWarningIn } from '../../jobtype/join-warning.ts';
import { droppedText } from '../../protocol/api/dropped-text.ts';
import { endNotes, uncountedFlawTexts } from '../../protocol/api/end-texts.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { sinkProblem } from '../../state/model/sink-problem.ts';
import type { CoveredFacts } from '../../state/model/success.ts';
import type { CliClient, CliIo } from './io.ts';
import type { Field } from './render.ts';

/** A task warns once it has a table and its first rows, so the warning is near the start of a log of any length. */
export const SEARCHED_LINES_MAX = 2_000;
/** The search outlasts the 5 s for which a node waits for the log of an unreachable worker. */
const SEARCH_MS = 7_000;

type LogReader = Pick<CliClient, 'logs'>;

/** @param heading is printed first, unless the job has neither notes nor warnings */
export async function printEndLines(io: CliIo, client: LogReader, job: JobJson, heading = ''): Promise<void> {
  const notes = [
    ...endNotes(job).map((text) => `Note: ${text}\n`),
    ...uncountedFlawTexts(job).map((text) => `Not verified: ${text}\n`),
  ];
  const warnings = (await joinWarnings(client, job)).map((text) => `warning: ${text}\n`);
  const lines = [...warnings, ...notes];
  if (lines.length > 0) io.stderr.write(heading + lines.join(''));
}

/** Reads the warnings about joins from the log. Only a job with rows and broadcast tables costs a request. */
export async function joinWarnings(client: LogReader, job: JobJson): Promise<readonly string[]> {
  const { id, tables = [], input, stream } = job;
  const hasRows = input !== null || stream !== undefined;
  if (tables.length === 0 || !hasRows) return [];
  const warnings = new Set<string>();
  let count = 0;
  try {
    for await (const line of client.logs(id, { signal: AbortSignal.timeout(SEARCH_MS) })) {
      const warning = line.stream === 'log' ? joinWarningIn(line.text) : null;
      if (warning !== null) warnings.add(plainText(warning));
      if (++count === SEARCHED_LINES_MAX) break;
    }
  } catch {
    // An unreadable log must not replace the exit code of the job.
  }
  return [...warnings];
}

/** Returns the fields of `job show` and `job verify` about what the counts of points do not tell. */
export function flawFields(job: CoveredFacts): readonly Field[] {
  const finding = sinkProblem(job.sink);
  return [
    ['dropped', job.dropped && droppedText(job.dropped)],
    ...(job.doubts ?? []).map(({ text }) => ['doubt', plainText(text)] as const),
    ['finding', finding && plainText(finding)],
  ];
}
