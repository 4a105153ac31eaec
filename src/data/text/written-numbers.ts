/**
 * The numbers in a column that is text only to keep their spelling, for writers that spell numbers in their own way.
 */
import type { Field } from 'apache-arrow';
import { kindOf } from '../arrow/column-type.ts';
import { hasWrittenNumbers, meaningOf } from './as-written.ts';
import { cellKind, isCommaFloat } from './text-cells.ts';

/** Returns a function that gives the digits of a cell with a decimal point, or null for other text; null for any other column. */
export function writtenDigits(field: Field): ((cell: string) => string | null) | null {
  const meaning = meaningOf(field);
  if (kindOf(field.type) !== 'utf8' || meaning === 'bool' || (meaning === null && !hasWrittenNumbers(field)))
    return null;
  return (cell) => {
    if (meaning === 'comma-float' && isCommaFloat(cell)) return cell.replaceAll('.', '').replace(',', '.');
    return ['int', 'wide-int', 'float'].includes(cellKind(cell)) ? cell : null;
  };
}
