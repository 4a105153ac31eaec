/**
 * Conventions: which decimal marks, or which orders of a date, fit all cells of a column so far.
 *
 * Invariant: at least one is possible, and each possible one reads every accepted cell.
 */

export interface PlacedCell {
  readonly line: number;
  readonly cell: string;
}

type Readings<Convention extends string, Value> = Readonly<Record<Convention, Value | undefined>>;

/** A cell that has several values. */
export interface Doubt<Convention extends string, Value> extends PlacedCell {
  readonly readings: Readings<Convention, Value>;
}

export class Conventions<Convention extends string, Value> {
  possible: readonly Convention[];
  /** The last cell that has ruled one out. */
  witness: PlacedCell | null = null;
  /** For each pair of conventions and each form of a cell, the first one on which they differ. */
  readonly #doubts = new Map<string, Doubt<Convention, Value>>();

  constructor(possible: readonly Convention[]) {
    this.possible = possible;
  }

  /** The cells that still have several values, in the order of their lines. */
  get doubts(): readonly Doubt<Convention, Value>[] {
    return [...this.#doubts.values()].filter(
      ({ readings }) => new Set(this.possible.map((one) => readings[one])).size > 1,
    );
  }

  /** Whether the value of a cell has depended on the convention. */
  get hasMattered(): boolean {
    return this.#doubts.size > 0;
  }

  /** @param form one of a few names. @returns false, without a change, if no possible convention reads the cell. */
  accepts(readings: Readings<Convention, Value>, place: PlacedCell, form = ''): boolean {
    const fitting = this.possible.filter((one) => readings[one] !== undefined);
    if (fitting.length === 0) return false;
    if (fitting.length < this.possible.length) [this.possible, this.witness] = [fitting, place];
    for (const one of fitting) {
      for (const other of fitting) {
        if (one >= other || readings[one] === readings[other]) continue;
        const key = `${one} ${other} ${form}`;
        if (!this.#doubts.has(key)) this.#doubts.set(key, { ...place, readings });
      }
    }
    return true;
  }
}
