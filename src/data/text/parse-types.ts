/**
 * Parses the option `types`.
 */
import { PolarisError } from '../../base/errors.ts';
import { CELL_TYPES, type CellType, DECIMAL_DIGITS_MAX, type GivenTypes } from './text-cells.ts';

/** `column:type,…`, or a JSON object if names contain commas; null for none. @throws PolarisError BAD_REQUEST */
export function parseTypes(text: string | null): GivenTypes {
  if (text === null) return {};
  // The comma of `decimal(12,2)` separates no columns.
  const pairs = text.startsWith('{') ? jsonPairs(text) : text.split(/(?<!:decimal\( ?\d+ ?),/).map(splitPair);
  return Object.fromEntries(pairs.map(([column, type]) => [column, cellTypeOf(column, type)]));
}

function cellTypeOf(column: string, type: string): CellType {
  const known = CELL_TYPES.find((one) => one === type);
  if (known !== undefined) return known;
  const [precision = 0, scale = 0] = /^decimal\( ?(\d+) ?, ?(\d+) ?\)$/.exec(type)?.slice(1).map(Number) ?? [];
  if (precision >= 1 && precision <= DECIMAL_DIGITS_MAX && scale <= precision) return `decimal(${precision},${scale})`;
  const decimal = `decimal(12,2) with at most ${DECIMAL_DIGITS_MAX} digits, of which the second number are after the point`;
  throw new PolarisError(
    'BAD_REQUEST',
    `types: "${column}" has type ${type}; use one of ${CELL_TYPES.join(', ')}, or ${decimal}`,
  );
}

function splitPair(text: string): [string, string] {
  const colon = text.lastIndexOf(':');
  if (colon < 1) throw new PolarisError('BAD_REQUEST', `types: "${text}" is not column:type`);
  return [text.slice(0, colon), text.slice(colon + 1)];
}

function jsonPairs(text: string): [string, string][] {
  try {
    return Object.entries(JSON.parse(text) as object).map(([column, type]) => [column, String(type)]);
  } catch (cause) {
    throw new PolarisError('BAD_REQUEST', 'types must be column:type,… or a JSON object', { cause });
  }
}
