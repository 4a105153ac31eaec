/**
 * How the columns of a file are written, so that the files of one table are not read in ways that contradict each other.
 *
 * Files may differ where their own cells are clear. A cell such as `2.500` is refused if another file shows the other meaning.
 */
import { PolarisError } from '../../base/errors.ts';
import type { PlacedCell } from './spelled/conventions.ts';
import { excerpt, typesHint } from './text-cells.ts';

export interface ColumnSpelling {
  readonly column: string;
  /** The option that chooses among the conventions. */
  readonly option: '--decimal-mark' | '--date-order';
  /** The conventions that fit all cells. The first one was used. */
  readonly possible: readonly string[];
  /** The first cell that has another value with another of them. */
  readonly doubt: PlacedCell | undefined;
  /** A currency, `%`, or empty for plain numbers; null without a number. */
  readonly unit: string | null;
}

type Placed = ColumnSpelling & { readonly path: string };

export class TableSpellings {
  /** By column, the first file with each of the few spellings that agree. */
  readonly #known = new Map<string, Map<string, Placed>>();

  /** @throws PolarisError BAD_DATA if the file contradicts an earlier one */
  add(path: string, spellings: readonly ColumnSpelling[]): void {
    for (const spelling of spellings) {
      const { column, possible, doubt, unit } = spelling;
      const own = { ...spelling, path };
      const known = this.#known.get(column) ?? new Map<string, Placed>();
      for (const other of known.values()) {
        const why = otherUnit(other, own) ?? contradiction(own, other) ?? contradiction(other, own);
        if (why !== null) throw new PolarisError('BAD_DATA', `${why}; ${typesHint(column, 'utf8')}.`);
      }
      const key = JSON.stringify([possible, doubt === undefined, unit]);
      if (!known.has(key)) this.#known.set(column, known.set(key, own));
    }
  }
}

/** As in one file, a plain number may stand beside a currency, but not beside percentages. */
function otherUnit(one: Placed, other: Placed): string | null {
  const units = [one.unit, other.unit];
  if (one.unit === other.unit || units.includes(null) || (units.includes('') && !units.includes('%'))) return null;
  const has = ({ unit, path }: Placed): string => `${unit || 'no unit'} in ${path}`;
  return `Column ${excerpt(one.column)} has ${has(one)} and ${has(other)}; write all alike`;
}

function contradiction({ path, column, option, possible, doubt }: Placed, other: Placed): string | null {
  if (doubt === undefined || option !== other.option || other.possible.includes(possible[0]!)) return null;
  const cell = `${path}: Line ${doubt.line}, column ${excerpt(column)}: ${excerpt(doubt.cell)}`;
  return `${cell} has another value if it is written as in ${other.path}; add ${option} ${other.possible[0]}, or write all files alike`;
}
