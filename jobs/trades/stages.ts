/**
 * The stages of the job type trades: `validate` drops invalid orders, and `enrich` adds their value in euros.
 *
 * All arithmetic uses integers, so that sums do not depend on the order of additions.
 */
import { Field, Int64, type RecordBatch, Schema } from 'apache-arrow';
import { must } from '../../src/base/assert.ts';
import { buildBatch, type Cell, rowsOf } from '../../src/data/windows/window-columns.ts';
import { CURRENCIES, ORDER_SCHEMA, REGIONS } from './generate.ts';

/** Exchange rates in millionths of a euro cent for the smallest unit of each currency. */
export const RATES: Readonly<Record<(typeof CURRENCIES)[number], bigint>> = {
  EUR: 1_000_000n,
  USD: 920_000n,
  GBP: 1_170_000n,
  JPY: 610_000n,
  CHF: 1_050_000n,
};

const MILLION = 1_000_000n;
const COLUMN = { at: 1, product: 2, region: 3, currency: 4, quantity: 5, price: 6 } as const;

export const VALID_SCHEMA = new Schema(ORDER_SCHEMA.fields.map(({ name, type }) => new Field(name, type, false)));
export const ENRICHED_SCHEMA = new Schema([...VALID_SCHEMA.fields, new Field('euro_cents', new Int64(), false)]);

/** Drops orders with missing or unknown values. */
export function validate(orders: RecordBatch): RecordBatch {
  const rows = [...rowsOf(orders)].filter(isValid);
  return buildBatch(VALID_SCHEMA, rows);
}

/** Adds the value of each order in euro cents, rounded half up. */
export function enrich(orders: RecordBatch): RecordBatch {
  const rows = [...rowsOf(orders)].map((row) => {
    const currency = CURRENCIES.find((each) => each === row[COLUMN.currency]);
    const rate = RATES[must(currency, 'a valid order has a known currency')];
    const minor = BigInt(Number(row[COLUMN.quantity])) * BigInt(String(row[COLUMN.price]));
    return [...row, (minor * rate + MILLION / 2n) / MILLION];
  });
  return buildBatch(ENRICHED_SCHEMA, rows);
}

function isValid(row: readonly Cell[]): boolean {
  if (row.includes(null) || row[COLUMN.product] === '') return false;
  const isKnown =
    REGIONS.some((each) => each === row[COLUMN.region]) && CURRENCIES.some((each) => each === row[COLUMN.currency]);
  return isKnown && Number(row[COLUMN.quantity]) > 0 && Number(row[COLUMN.price]) > 0;
}
