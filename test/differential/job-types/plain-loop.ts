/**
 * The oracle: computes the result of a job type in one loop. It shares no code with Polaris or with the generated job
 * code.
 */
import type { Reduction, Row, Spec } from './spec.ts';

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
    rows.push(row);
    if (row['point'] === master?.hit) break;
  }
  return rows;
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
    case 'windows':
      return tumble(rows, reduction);
  }
}

function tumble(rows: readonly Row[], { sizeMs, latenessMs }: Extract<Reduction, { kind: 'windows' }>): Expected {
  const windows = new Map<string, Row>();
  const dropped = { late: 0, untimed: 0 };
  let watermark = Number.NEGATIVE_INFINITY;
  for (const { at, shop = null, point } of rows) {
    if (typeof at !== 'number') {
      dropped.untimed++;
      continue;
    }
    const start = at - (at % sizeMs);
    const end = start + sizeMs;
    if (end + latenessMs <= watermark) {
      dropped.late++;
      continue;
    }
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
  return { result: [...windows.values()], isOrdered: false, dropped };
}
