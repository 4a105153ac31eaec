/**
 * The oracle: computes the result of a job type in one loop. It shares no code with Polaris or with the generated job
 * code.
 */
import { INPUT_ROWS, PRICE_ROWS } from './datasets.ts';
import type { Join, Reduction, Row, Spec } from './spec.ts';

export interface Dropped {
  readonly late: number;
  readonly untimed: number;
}

export interface Expected {
  readonly result: readonly Row[];
  /** Whether the order of the result is specified. */
  readonly isOrdered: boolean;
  readonly dropped: Dropped;
}

export const NONE_DROPPED: Dropped = { late: 0, untimed: 0 };

export function rowsUntilBreak({ master, rowsByPoint }: Pick<Spec, 'master' | 'rowsByPoint'>): Row[] {
  const rows: Row[] = [];
  for (const row of rowsByPoint.flat()) {
    rows.push(master?.join === undefined ? row : { ...row, price: priceOf(row, master.join) });
    if (row['point'] === master?.hit) break;
  }
  return rows;
}

/** Returns the points that have an effect if the loop runs to its end. */
export function pointsWithEffect({ client, rowsByPoint }: Pick<Spec, 'client' | 'rowsByPoint'>): number[] {
  return rowsByPoint.flatMap((rows, point) => (client.form?.skips && rows.length === 0 ? [] : point));
}

export function runPlainLoop({ master, rowsByPoint }: Pick<Spec, 'master' | 'rowsByPoint'>): Expected {
  const rows = rowsUntilBreak({ master, rowsByPoint });
  const reduction = master?.reduction ?? { kind: 'list' };
  switch (reduction.kind) {
    case 'list':
      return { result: rows, isOrdered: master?.isOrdered ?? true, dropped: NONE_DROPPED };
    case 'sum': {
      const sum = rows.reduce((total, { point }) => total + Number(point), 0);
      return { result: [{ count: rows.length, sum }], isOrdered: true, dropped: NONE_DROPPED };
    }
    case 'merge':
      return { result: merge(rows, reduction.keyCount), isOrdered: true, dropped: NONE_DROPPED };
    case 'windows':
      return tumble(rows, reduction);
  }
}

function priceOf({ point }: Row, { key }: Join): Row[string] {
  const wanted = INPUT_ROWS[Number(point)]![key];
  return PRICE_ROWS.find((row) => row[key] === wanted)?.['price'] ?? null;
}

function merge(rows: readonly Row[], keyCount: number): Row[] {
  const groups = new Map<number, Row[]>();
  for (const row of rows) {
    const key = Number(row['point']) % keyCount;
    groups.set(key, [...(groups.get(key) ?? []), row]);
  }
  return Array.from(groups.values(), (group) => {
    const present = (name: string) => group.map((row) => row[name] ?? null).filter((value) => value !== null);
    const mergeColumn = (name: string): Row[string] => {
      if (name === 'irregular') return group[0]![name] ?? null;
      return name === 'text' && present(name).length > 0 ? present(name).join('') : (present(name)[0] ?? null);
    };
    return Object.fromEntries(Object.keys(group[0]!).map((name) => [name, mergeColumn(name)]));
  });
}

function tumble(rows: readonly Row[], { sizeMs }: Extract<Reduction, { kind: 'windows' }>): Expected {
  const windows = new Map<string, Row>();
  let watermark = Number.NEGATIVE_INFINITY;
  for (const { at, shop = null, point } of rows) {
    if (typeof at !== 'number') throw new Error('a row of windows has no time');
    const start = at - (at % sizeMs);
    const end = start + sizeMs;
    const key = `${start} ${shop}`;
    const { count = 0, sum = 0 } = windows.get(key) ?? {};
    windows.set(key, {
      window_start: start,
      window_end: end,
      shop,
      count: Number(count) + 1,
      sum: Number(sum) + Number(point),
      late: end <= watermark,
    });
    watermark = Math.max(watermark, at);
  }
  return { result: [...windows.values()], isOrdered: false, dropped: NONE_DROPPED };
}
