/**
 * Parses the option `types`.
 */
import { PolarisError } from '../../base/errors.ts';
import { CELL_TYPES, type CellType, type GivenTypes } from './text-cells.ts';

/** `column:type,…`, or a JSON object if names contain commas; null for none. @throws PolarisError BAD_REQUEST */
export function parseTypes(text: string | null): GivenTypes {
  if (text === null) return {};
  const pairs = text.startsWith('{') ? jsonPairs(text) : text.split(',').map(splitPair);
  for (const [column, type] of pairs) {
    if (CELL_TYPES.some((known) => known === type)) continue;
    throw new PolarisError('BAD_REQUEST', `types: "${column}" has type ${type}; use one of ${CELL_TYPES.join(', ')}`);
  }
  return Object.fromEntries(pairs) as Record<string, CellType>;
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
