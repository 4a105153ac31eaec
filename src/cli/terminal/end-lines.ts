/**
 * The lines that qualify the end of a job: its notes and its flaws.
 */

import { droppedText } from '../../protocol/api/dropped-text.ts';
import { endNotes, uncountedFlawTexts } from '../../protocol/api/end-texts.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { sinkProblem } from '../../state/model/sink-problem.ts';
import type { CoveredFacts } from '../../state/model/success.ts';
import type { CliIo } from './io.ts';
import type { Field } from './render.ts';

/** @param heading is printed first, unless the job has neither notes nor flaws */
export function printEndLines(io: CliIo, job: JobJson, heading = ''): void {
  const lines = [
    ...endNotes(job).map(
      (text) => `Note: ${text}
`,
    ),
    ...uncountedFlawTexts(job).map(
      (text) => `Not verified: ${text}
`,
    ),
  ];
  if (lines.length > 0) io.stderr.write(heading + lines.join(''));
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
