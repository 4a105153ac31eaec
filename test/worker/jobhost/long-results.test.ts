/**
 * A long array that a Master returns gives the same table on the fast path as on the usual one.
 */
import { expect, test } from 'vitest';
import { BATCH_ROWS } from '../../../src/base/limits.ts';
import { arrayOf } from '../../../src/client/whole-reads.ts';
import { allTableRows } from '../../../src/data/rows/original-rows.ts';
import { eachBatch, uniformRowsOf } from '../../../src/worker/jobhost/masters/master-batches.ts';

const TEXTS = ['', 'a', 'é', '😀', '\ufffd', '\ufeffa', null, 'x'.repeat(41), '1'];
const COUNT = BATCH_ROWS + 300;

function rowAt(at: number): Record<string, unknown> {
  return {
    text: TEXTS[at % TEXTS.length],
    whole: at % 5 === 0 ? null : (at % 2 === 0 ? -at : at) * 2 ** 31,
    fraction: at + 0.5,
    number: at === COUNT - 1 ? -0 : at,
    none: null,
    isOdd: at % 2 === 1,
    lateText: at < BATCH_ROWS + 256 ? null : 'late',
    earlyText: at === 3 ? 'early' : null,
    emptyText: at === 3 ? '' : null,
    lateNumber: at === BATCH_ROWS ? 1 : null,
    7: at,
  };
}

async function tableOf(result: unknown, isPlain: boolean): Promise<object> {
  const batches = await arrayOf(eachBatch(result, { isPlain, isExact: isPlain }));
  const { fields, metadata } = batches[0]!.schema;
  const rows = allTableRows(batches);
  return {
    metadata,
    fields: fields.map(({ name, type, nullable, metadata }) => [name, String(type), nullable, metadata]),
    text: JSON.stringify(rows, (_, value) => (typeof value === 'bigint' ? `${value}n` : value)),
    last: rows.at(-1),
  };
}

test.each([true, false])('uniform rows give the table of the usual way (plain values: %s)', async (isPlain) => {
  const rows = Array.from({ length: COUNT }, (_, at) => rowAt(at));
  expect(uniformRowsOf(rows)).not.toBeNull();
  // A sequence of arrays takes the usual way.
  expect(await tableOf(rows, isPlain)).toStrictEqual(await tableOf([rows].values(), isPlain));
});

const { text, ...withoutText } = rowAt(1);
const { lateNumber: _, ...withoutLast } = rowAt(1);

test.each(
  Object.entries({
    'a further key': { ...rowAt(1), more: 1 },
    'a missing key': withoutLast,
    'another order of keys': { ...withoutText, text },
    undefined: { ...rowAt(1), text: undefined },
    'a bigint': { ...rowAt(1), whole: 1n },
    'a Date': { ...rowAt(1), none: new Date(0) },
    'text among numbers': { ...rowAt(1), whole: '1' },
    'a number among texts': { ...rowAt(1), text: 1 },
    'half a surrogate pair': { ...rowAt(1), text: '\ud800' },
    'a long text': { ...rowAt(1), text: 'x'.repeat(70_000) },
    'no prototype': Object.setPrototypeOf(rowAt(1), null),
    'a hidden toJSON': Object.defineProperty(rowAt(1), 'toJSON', { value: () => ({}) }),
    'no object': null,
  }),
)('one row with %s leaves all to the usual way', (_, odd) => {
  expect(uniformRowsOf(Array.from({ length: COUNT }, (_, at) => (at === COUNT - 2 ? odd : rowAt(at))))).toBeNull();
});

test('rows that share a long string are not copied', () => {
  expect(uniformRowsOf(Array(COUNT).fill({ text: 'x'.repeat(2_000) }))).toBeNull();
});

test('a reserved name is treated as on the usual way', async () => {
  const rows = Array(COUNT).fill({ 'polaris.cleared': 'a', 'polaris.exact': 'b' });
  const outcomeOf = (result: unknown) => tableOf(result, true).catch(String);
  expect(await outcomeOf(rows)).toStrictEqual(await outcomeOf([rows].values()));
});
