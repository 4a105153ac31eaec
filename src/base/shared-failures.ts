/**
 * When failures count as one that all rows share, such as an expired key or a full disk (state/job/failure-streak.ts).
 */

/** So many calls in a row with the same error pause a job. Fewer bad rows in a row are common in sorted data. */
export const SHARED_CALLS = 20;
/** Each resume that brings no success doubles that number up to this one, at which the default `tolerate` pauses a job anyway. */
export const SHARED_CALLS_MAX = 1_280;
/** So many of these calls must have a single row, since one bad row in each of many chunks fails them all alike. */
const SHARED_ROWS = 10;
/** After so many, chunks give way to single rows, and a task ends, so that the leader counts before further calls are made. */
export const SUSPICIOUS_CALLS = 4;

/** With these words a service refuses a key or an account, whichever row or balance the error names beside them. */
const OF_ACCOUNT =
  /unauthori[sz]ed|unauthenticated|payment required|quota|billing|credit balance|\b(?:key|token|session) (?:has |is )?(?:expired|invalid|revoked)|(?:expired|invalid)[ _](?:api|access)[ _]?(?:key|token)/i;

/** Errors are the same if they differ only in long words with digits, such as request ids and times. A short number may name a row. */
export function gistOf(error: string): string {
  const words = OF_ACCOUNT.test(error) ? /[\w:.+-]+/g : /[\w:.+-]{8,}/g;
  return error.replace(words, (word) => (/\d/.test(word) ? '#' : word));
}

/**
 * Whether a program has exited with 1 and printed nothing. That is how `grep`, `test` and `cmp -s` reject a row, so it says nothing
 * about the other rows. A program that is broken prints an error or has another exit code.
 */
export function isFilteredOut(error: string): boolean {
  return error === 'exit 1';
}

/** The calls that have failed with the same error since the last success. */
export interface Streak {
  readonly gist: string;
  readonly calls: number;
  /** So many of the calls had a single row. */
  readonly rows: number;
}

export function withFailure(streak: Streak | null, error: string, rowCount: number): Streak {
  const gist = gistOf(error);
  const { calls = 0, rows = 0 } = streak?.gist === gist ? streak : {};
  return { gist, calls: calls + 1, rows: rows + (rowCount === 1 ? 1 : 0) };
}

export function isSuspicious(streak: Streak | null): boolean {
  return streak !== null && streak.calls >= SUSPICIOUS_CALLS;
}

export function isShared(streak: Streak | null, sharedCalls: number): boolean {
  return streak !== null && streak.calls >= sharedCalls && streak.rows >= SHARED_ROWS;
}
