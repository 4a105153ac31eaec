/**
 * RepeatProbe: decides whether rows are worth combining. If their keys hardly repeat, a task would only do the Master's
 * work a second time. The decision changes no result.
 *
 * The first probe is short, and estimates the repeats of a full table: among random keys, their share grows with the
 * size of the table. That misjudges keys that come in a long cycle, so all later probes fill the table.
 */

/** A combiner's table is full with this many groups. */
export const COMBINED_GROUPS_MAX = 2 ** 18;
const FIRST_PROBE_GROUPS = 2 ** 15;
/** A full table must save this share of its rows. */
const SAVED_SHARE_MIN = 1 / 4;
/** After a failed probe, this many rows per probed group are not combined. Probes then take 3 % of the rows. */
const SKIPPED_ROWS_PER_GROUP = 32;

export class RepeatProbe {
  #probeGroups = FIRST_PROBE_GROUPS;
  /** The number of rows in the table. */
  #rowCount = 0;
  #rowsToSkip = 0;

  /** Returns true if the next rows should not be combined. */
  skips(rowCount: number): boolean {
    if (this.#rowsToSkip <= 0) return false;
    this.#rowsToSkip -= rowCount;
    return true;
  }

  /** The table has taken further rows, and now has this many groups. */
  combined(rowCount: number, groupCount: number): void {
    this.#rowCount += rowCount;
    if (groupCount < this.#probeGroups) return;
    const savedShare = 1 - groupCount / this.#rowCount;
    if (savedShare < (SAVED_SHARE_MIN * this.#probeGroups) / COMBINED_GROUPS_MAX)
      this.#rowsToSkip = SKIPPED_ROWS_PER_GROUP * this.#probeGroups;
    this.#probeGroups = COMBINED_GROUPS_MAX;
  }

  /** The table is empty again. */
  cleared(): void {
    this.#rowCount = 0;
  }
}
