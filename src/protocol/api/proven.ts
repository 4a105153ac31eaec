/**
 * Applies the rule of success (state/model/success.ts) to a proof, which an unfinished job has too.
 */
import { flawsOf } from '../../state/model/success.ts';
import type { VerifyJson } from './jobs.ts';

/** Returns true if all points that the job has so far are done, and nothing is known to be wrong with them. */
export function isProven(proof: VerifyJson): boolean {
  const isCovered = proof.endedEarly !== undefined || (proof.covered && proof.failed.length === 0);
  // Skipped rows make `covered` false, and any number of uncertain points is a flaw.
  return isCovered && flawsOf({ ...proof, progress: { uncertain: proof.uncertain.length } }).length === 0;
}
