/**
 * A doubt is a loss that Polaris has seen, so a job that has one does not succeed. The log stores the index of its kind,
 * so the order must not change.
 * - `emit`: the result lacks rows that the code has made.
 * - `error`: an error came after its points were acknowledged, or a runner has reported a loss.
 * - `restore`, `finish` and `field`: a mistake of a Master. Only nodes of protocols 12 and 13 report these, and newer
 *   ones pause the job.
 * - `join`: a broadcast column and an input column hold their integers in different types. Only workers of protocol 12
 *   report it, and newer ones log a warning.
 */
export const DOUBT_KINDS = ['restore', 'emit', 'finish', 'field', 'join', 'error'] as const;
export type DoubtKind = (typeof DOUBT_KINDS)[number];

/** The limit on the text of a doubt, since it is part of the last line of a run. */
export const DOUBT_LENGTH_MAX = 400;

export interface Doubt {
  readonly kind: DoubtKind;
  /** What has happened, and the remedy. */
  readonly text: string;
}

export const NO_DOUBTS: readonly Doubt[] = Object.freeze([]);

export function hasDoubt(doubts: readonly Doubt[], kind: DoubtKind): boolean {
  return doubts.some((doubt) => doubt.kind === kind);
}
