/**
 * Keeps the decimals of a mixed column, which has them as numbers of JSON, for a Python function of the next job. They
 * are listed beside the keys of python-keys.ts, each as its path and its tagged JSON.
 */
import type { Field } from 'apache-arrow';
import { elementOf, fieldsOf, kindOf } from '../arrow/column-type.ts';
import type { StructValue, Value } from '../arrow/column-values.ts';
import { isSpelled } from '../text/spelled-cell.ts';
import { type Cell, EXACT_COLUMN } from './plain-rows.ts';
import { kindOfField } from './row-shape.ts';

type Path = readonly (string | number)[];
type FoundDecimal = readonly [path: Path, text: string];

export function decimalsInCell(cell: Cell, path: Path): FoundDecimal[] {
  if (cell instanceof Map) return [...cell].flatMap(([name, item]) => decimalsInCell(item, [...path, name]));
  if (Array.isArray(cell)) return cell.flatMap((item, at) => decimalsInCell(item, [...path, at]));
  return isSpelled(cell) && cell.kind === 'decimal' ? [[path, cell.text]] : [];
}

export function hasDecimals(field: Field): boolean {
  return kindOfField(field) === 'decimal' || fieldsOf(field.type).some(hasDecimals);
}

/** @param value as an output stores it, in which a decimal is text */
export function decimalsInColumn(field: Field, value: Value, path: Path): FoundDecimal[] {
  if (typeof value === 'string') return kindOfField(field) === 'decimal' ? [[path, value]] : [];
  if (kindOf(field.type) === 'list' && Array.isArray(value))
    return value.flatMap((item, at) => decimalsInColumn(elementOf(field.type), item, [...path, at]));
  if (kindOf(field.type) !== 'struct' || value === null) return [];
  return fieldsOf(field.type).flatMap((child) =>
    decimalsInColumn(child, (value as StructValue)[child.name] ?? null, [...path, child.name]),
  );
}

/** Lists the decimals before the keys, since their paths have the names that those replace. */
export function addDecimals(row: Record<string, unknown>, decimals: readonly FoundDecimal[]): void {
  if (decimals.length === 0) return;
  const added = decimals.map(([path, text]) => [path, JSON.stringify({ $decimal: text })]);
  row[EXACT_COLUMN] = JSON.stringify([...added, ...JSON.parse((row[EXACT_COLUMN] as string | undefined) ?? '[]')]);
}
