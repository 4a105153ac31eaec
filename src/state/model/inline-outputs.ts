/**
 * Inline outputs: small outputs whose bytes travel in their report and its log entry, so that a commit needs one round
 * of syncs instead of two.
 *
 * The state keeps only the handle. Each replica gives the bytes to its blob store when it applies the entry, with the
 * entry's index as the stamp. From then on they are an ordinary blob.
 *
 * Invariant: a replica syncs these blobs before a snapshot replaces their entries.
 */

import type { StampedOutput } from './job-types.ts';
import type { Headway } from './lease-types.ts';
import { loadOf } from './set-aside.ts';

/** The approximate encoded size of a reference to an output. */
const REFERENCE_BYTES = 160;

export type InlineOutput = Required<StampedOutput>;

type Reported = Pick<Headway, 'outputs' | 'setAside' | 'late'>;

export function inlineOutputsOf({ outputs, late = [] }: Reported): InlineOutput[] {
  const all = [...outputs, ...late.map(({ output }) => output)];
  return all.filter((output): output is InlineOutput => output?.content !== undefined);
}

/** Returns the size of a report in a message or log entry, in units of one output reference. */
export function sizeOf(reported: Reported): number {
  const bytes = inlineOutputsOf(reported).reduce((sum, { content }) => sum + content.length, 0);
  return loadOf(reported) + Math.ceil(bytes / REFERENCE_BYTES);
}
