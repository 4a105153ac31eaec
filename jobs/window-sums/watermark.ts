/**
 * The watermark of a partition: the largest event time that it has accepted. It depends on the order of the rows alone.
 *
 * With a bound, a row that is further ahead does not move it, since the clock of its source may be wrong. After a real gap all
 * rows are ahead, so an unbroken run of such rows moves it to the earliest of them.
 */

/** More than the burst of a usual device, and few enough that windows close soon after a gap. */
export const AHEAD_RUN_ROWS = 100;
/** The first row has no other to be compared with, so time begins with the earlier of two. */
const FIRST_RUN_ROWS = 2;

export type Watermark = {
  /** Epoch ms; null before the first accepted row. */
  readonly time: number | null;
  /** The last rows, as far as all of them were ahead. */
  readonly run: { readonly rows: number; readonly earliest: number } | null;
};

export const NO_WATERMARK: Watermark = { time: null, run: null };

/** The watermark after one more row. @param aheadMs null: no bound */
export function advanced({ time, run }: Watermark, rowTime: number, aheadMs: number | null): Watermark {
  if (aheadMs === null || (time !== null && rowTime <= time + aheadMs)) {
    return { time: Math.max(time ?? rowTime, rowTime), run: null };
  }
  const rows = (run?.rows ?? 0) + 1;
  const earliest = Math.min(run?.earliest ?? rowTime, rowTime);
  const isConfirmed = rows >= (time === null ? FIRST_RUN_ROWS : AHEAD_RUN_ROWS);
  return isConfirmed ? { time: earliest, run: null } : { time, run: { rows, earliest } };
}
