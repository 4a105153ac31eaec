/**
 * The words for the end of a job: why it has not succeeded (state/model/success.ts), and notes that only explain its
 * counts. Each text is a clause without passwords and control characters.
 */
import { unreachable } from '../../base/assert.ts';
import type { EarlyEnd } from '../../state/model/early-end.ts';
import { type CoveredFacts, type Flaw, flawsOf } from '../../state/model/success.ts';
import { droppedText } from './dropped-text.ts';
import { earlyEndText } from './early-end-text.ts';
import { plainText } from './message-text.ts';
import { countOf } from './point-names.ts';

export function flawTexts(job: CoveredFacts): readonly string[] {
  return flawsOf(job).map(flawText);
}

/** Describes the flaws that the counts of a job's points do not show. */
export function uncountedFlawTexts(job: CoveredFacts): readonly string[] {
  return flawsOf(job)
    .filter(({ kind }) => kind !== 'uncertain' && kind !== 'skipped')
    .map(flawText);
}

export function endNotes(job: CoveredFacts & { readonly endedEarly?: EarlyEnd | undefined }): readonly string[] {
  const { endedEarly, dropped } = job;
  const isHarmless = dropped !== undefined && flawsOf(job).every(({ kind }) => kind !== 'dropped');
  return [
    ...(endedEarly === undefined ? [] : [earlyEndText(endedEarly)]),
    ...(isHarmless ? [droppedText(dropped)] : []),
  ];
}

function flawText(flaw: Flaw): string {
  switch (flaw.kind) {
    case 'uncertain':
      return `${countOf(flaw.points)} ${flaw.points === 1 ? 'point is' : 'points are'} uncertain`;
    case 'skipped':
      return 'failed rows were skipped';
    case 'dropped':
      return droppedText(flaw.dropped);
    case 'doubt':
    case 'sink':
      return plainText(flaw.text);
    default:
      return unreachable(flaw);
  }
}
