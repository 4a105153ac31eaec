/** A job of type `trades`, and its expected result, computed in one loop. */
import { naiveTurnover, type Turnover } from '../jobs/naive-turnover.ts';
import type { Submission } from './harness.ts';

const SEED = 11;
const SECONDS = 120;

export const TRADES_JOB: Submission = { name: 'trades', start: 0, end: SECONDS, metadata: { seed: SEED } };

export function expectedTurnover(end = SECONDS): Turnover[] {
  return naiveTurnover(SEED, 0, end);
}

/** Parses the lines of a result in CSV. */
export function parseTurnover(lines: readonly string[]): Turnover[] {
  const rows = lines.map((line) => {
    const [start = '', , product = '', region = '', orders, pieces, euroCents = '', largest = ''] = line.split(',');
    return {
      ...{ windowStart: Date.parse(start), product, region, orders: Number(orders), pieces: Number(pieces) },
      ...{ euroCents: BigInt(euroCents), largest: BigInt(largest) },
    };
  });
  const textOf = ({ product, region }: Turnover) => `${product}/${region}`;
  return rows.sort((one, other) => one.windowStart - other.windowStart || (textOf(one) < textOf(other) ? -1 : 1));
}
