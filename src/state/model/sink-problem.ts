/**
 * What the sink of a job has found wrong with its result, although it holds all points.
 */
import type { SinkDetails } from './sink-types.ts';

/**
 * Stored data of format 13 and earlier has these remarks as warnings, though they report no loss. They follow any
 * finding, so a warning that begins with one has none.
 */
const STORED_REMARK = /^(?:a row whose |the job may have passed over )/;

/**
 * Returns the finding of the sink's last inspection, such as a row that the check of a backfill selects, or null.
 * @param sink the `sink` of a job in the state, of its JSON, or of the answer to `verify`
 */
export function sinkProblem(
  sink: { readonly details?: Pick<SinkDetails, 'warning'> | undefined } | null | undefined,
): string | null {
  const warning = sink?.details?.warning;
  return !warning || STORED_REMARK.test(warning) ? null : warning;
}

const WRONG_ROWS = 'the check now selects';

export function wrongRowsText(rows: string): string {
  return `${WRONG_ROWS} ${rows}, which polaris job check lists`;
}

/**
 * Keeps the finding of a backfill's check until that check has passed, which `gained: 0` shows. A later inspection may
 * give up on the check, as when the table is locked.
 */
export function withOpenFinding(
  details: SinkDetails | undefined,
  before: SinkDetails | undefined,
): SinkDetails | undefined {
  const isOpen = before?.warning?.includes(WRONG_ROWS) && details?.warning === undefined && details?.gained !== 0;
  return isOpen ? { ...details, warning: before?.warning } : details;
}
