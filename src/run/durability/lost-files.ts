/**
 * Names the rows whose files were not known to be durable when their machine went down, or when a sync failed.
 */
import { pointsText } from '../../base/text/range-text.ts';
import type { Range } from '../../base/types.ts';

/** So many ranges fit into a line. */
const RANGES_SHOWN = 10;

/** Returns at most `countMax` ranges that contain the given ascending ones. The last one spans all the rest. */
export function coarsened(ranges: Iterable<Range>, countMax: number): Range[] {
  const kept: Range[] = [];
  for (const { start, end } of ranges) kept.push({ start: kept.length < countMax ? start : kept.pop()!.start, end });
  return kept;
}

export function rowsAtText(ranges: readonly Range[]): string {
  const shown = coarsened(ranges, RANGES_SHOWN).map(({ start, end }) => pointsText(start, end));
  return `the rows ${shown.join(', ')} (counted from 0)`;
}

export interface LostFiles {
  /** Names the rows. */
  readonly rows: string;
  readonly hasFailedSync: boolean;
}

/** The parameters are what the user passes to start from scratch, and to accept the files. */
export function lostFilesAdvice(again: string, amend: string): string {
  return `${again} runs all rows, and once all are done, ${amend} accepts their files as they are`;
}

export function lostFilesText({ rows, hasFailedSync }: LostFiles, advice: string): string {
  const cause = hasFailedSync
    ? 'a sync failed, as on a full or faulty disk'
    : 'the machine went down before they were synced';
  return `files written by ${rows} may be lost, since ${cause}; ${advice}`;
}
