/**
 * What the sink of a job has said, as sentences for the command line and the web page.
 */

import type { JobJson, SinkJson, VerifyJson } from './jobs.ts';
import { countOf, countText } from './point-names.ts';

/** `1,000 rows changed, 2 rows read and not written`; null without a count. */
export function changedText(sink: Pick<SinkJson, 'changed' | 'unwritten' | 'details'> | undefined): string | null {
  const { changed = null, unwritten = 0, details } = sink ?? {};
  const each = details?.statements?.map((rows, at) => `${countOf(rows)} by statement ${at + 1}`).join(', ');
  const parts = [
    changed !== null && `${countText(changed, 'row')} changed${each === undefined ? '' : ` (${each})`}`,
    details?.isUnwrittenUnknown ? unwrittenText(null) : unwritten > 0 && unwrittenText(unwritten),
  ];
  return parts.filter(Boolean).join(', ') || null;
}

/**
 * Describes the rows that a backfill with `select` did not write, because they changed meanwhile or its code left them
 * out.
 */
export function unwrittenText(rows: number | null): string {
  return `${rows === null ? 'an unknown number of rows' : countText(rows, 'row')} read and not written`;
}

/** Describes the rows that were inserted into the table of a confirmed backfill since its plan. */
export function newRowsTexts(sink: SinkJson | undefined): readonly string[] {
  const { beyond, gained = 0 } = sink?.details ?? {};
  return [
    gained > 0 && `at least ${countText(gained, 'row')} inserted between the planned keys after the start`,
    beyond?.rows &&
      `not in this job: ${beyond.isLowerBound ? 'at least ' : ''}${countText(beyond.rows, 'row')} inserted beyond the plan (${beyond.keys})`,
  ].filter((text) => typeof text === 'string');
}

/** Warns about a done job that changed no row, which usually has a wrong condition or the wrong database. */
export function noChangeWarning({ state, sink }: Pick<JobJson, 'state' | 'sink'>): string | null {
  if (state !== 'done' || sink?.changed !== 0) return null;
  const unwritten = sink.unwritten ? ` (${unwrittenText(sink.unwritten)})` : '';
  return `The job changed no row${unwritten}. If it should have, check its condition and its database.`;
}

/** Returns the word for a job's sink: "database" for a backfill, whose sink always has details. */
export function sinkName({ sink }: { readonly sink?: SinkJson | undefined }): string {
  return sink?.details === undefined ? 'sink' : 'database';
}

/** Stored reasons never change, so they are reworded when they are shown. */
export function withSinkName(job: Pick<JobJson, 'sink'>, text: string): string {
  return text.replace(/(?<=^its |^waits for its |lost by the )sink\b/, sinkName(job));
}

const EARLIER_PROGRESS = 'has the progress of an earlier job with the id';

/** The error with which a sink refuses a reused job id. `polaris run` recognises it, since its job ids can repeat. */
export function earlierProgressText(sink: string, id: string): string {
  return `${sink} ${EARLIER_PROGRESS} ${id}; submit with another id or key`;
}

export function isEarlierProgress(text: string): boolean {
  return text.includes(EARLIER_PROGRESS);
}

/** Which proof `verify` has. */
export function proofText({ proof, sink, dryRun }: Pick<VerifyJson, 'proof' | 'sink' | 'dryRun'>): string {
  if (dryRun) return 'none: a dry run';
  if (proof?.by === 'sink') return `confirmed by the ${sinkName({ sink })} at ${proof.at}`;
  return `acknowledged by workers${proof?.at ? ` until ${proof.at}` : ''}, not confirmed by a ${sinkName({ sink })}`;
}
