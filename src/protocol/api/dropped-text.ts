/**
 * Describes the rows that the windows of a job have dropped, for the proof, `job show` and the web page.
 */
import type { DroppedRows } from '../../base/tables/dropped-rows.ts';
import { countOf } from './point-names.ts';

export function droppedText({ late, untimed, isPerWindow }: DroppedRows): string {
  const rows = (count: number): string => (count === 1 ? 'row' : 'rows');
  const parts = [
    ...(late > 0 ? [`${countOf(late)} late ${rows(late)}${isPerWindow ? ', counted once per window' : ''}`] : []),
    ...(untimed > 0 ? [`${countOf(untimed)} ${rows(untimed)} without a time`] : []),
  ];
  return `the windows dropped ${parts.join(isPerWindow ? ', and ' : ' and ')}`;
}
