/**
 * What the last line of a run says about the answers of its job.
 */

import { PolarisError } from '../../base/errors.ts';
import { abridged } from '../../base/text/cut-text.ts';
import type { AnswersJson, JobJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { countOf, countText } from '../../protocol/api/point-names.ts';
import { isFunction } from '../../state/model/job-code.ts';
import { traitsOf } from '../../state/model/job-traits.ts';
import type { CliClient } from './io.ts';

/** A field is named if it is empty in this share of the answers. Fewer gaps are usual in real data. */
const EMPTY_SHARE_MIN = 0.1;
/** This many fields with names of this length fit into a line. */
const FIELDS_SHOWN = 3;
const NAME_CHARACTERS_SHOWN = 40;

/**
 * Counts the empty answers of done rows. They are what the callee has answered, and no doubt about the result: a row
 * whose answer is rejected, lost or still open has failed. If counting fails, the proof is printed without the counts.
 */
export async function answerParts(client: CliClient, job: JobJson, signal: AbortSignal): Promise<readonly string[]> {
  const { callPoints, runsPrograms } = traitsOf({ name: job.name, metadata: JSON.stringify(job.metadata) });
  const makesCalls = callPoints !== null || isFunction(job.code);
  if (!makesCalls || job.progress.done === 0) return [];
  try {
    const counts = await client.answers(job.id, { signal });
    // A program such as `gzip {}` is run for its effect, and never prints.
    return runsPrograms && counts.answers === 0 ? [] : partsOf(counts);
  } catch (thrown) {
    if (!(thrown instanceof PolarisError)) throw thrown;
    return [];
  }
}

function partsOf({ unanswered, answers, emptyFields }: AnswersJson): readonly string[] {
  const often = emptyFields.filter(({ empty }) => empty >= EMPTY_SHARE_MIN * answers);
  const shown = often.toSorted((one, other) => other.empty - one.empty).slice(0, FIELDS_SHOWN);
  const more = often.length - shown.length;
  return [
    ...(unanswered > 0 ? [`${countOf(unanswered)} without an answer`] : []),
    ...shown.map(
      ({ name, empty }) => `"${plainText(abridged(name, NAME_CHARACTERS_SHOWN))}" empty in ${countOf(empty)}`,
    ),
    ...(more > 0 ? [`${countText(more, 'more field')} often empty`] : []),
  ];
}
