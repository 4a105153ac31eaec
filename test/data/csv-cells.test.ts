/**
 * CSV cells that are written straight from the buffers of a column.
 */
import { Float64, Int32, Int64, LargeUtf8, type RecordBatch, Schema, Uint32, Uint64, Utf8 } from 'apache-arrow';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { KIB } from '../../src/base/units.ts';
import { batchOf } from '../../src/data/arrow/column-builder.ts';
import { fieldOf } from '../../src/data/text/as-written.ts';
import type { CsvStyle } from '../../src/data/text/csv-style.ts';
import { writeCsv } from '../../src/data/text/csv-writer.ts';
import { batchesOf, bytesOfAll, collect, tableOf } from './arbitrary.ts';

async function written(batch: RecordBatch, style: CsvStyle = {}): Promise<Buffer> {
  return Buffer.from(await bytesOfAll(writeCsv(batchesOf(batch), style, false)));
}

const BOUNDS = Array.from({ length: 65 }, (_, power) => [2n ** BigInt(power), 10n ** BigInt(power)]).flat();
const INTEGERS = BOUNDS.flatMap((bound) => [bound - 1n, bound, bound + 1n]).flatMap((value) => [value, -value]);

test.each([new Int32(), new Uint32(), new Int64(), new Uint64()])('integers of %s keep each digit', async (type) => {
  const wrapped = type.isSigned ? BigInt.asIntN : BigInt.asUintN;
  const fitting = INTEGERS.filter((value) => wrapped(type.bitWidth, value) === value);
  const { batch } = tableOf({ n: { type, values: type.bitWidth === 64 ? fitting : fitting.map(Number) } });
  expect(String(await written(batch.slice(1)))).toBe(`${fitting.slice(1).join('\n')}\n`);
});

test.each([
  [',', /[",\r\n]|^[ \t]*$/],
  [';', /[";\r\n]|^[ \t]*$/],
  ['\t', /[\t\r\n]|^ *"/],
])('text has quotes only where the separator %j needs them', async (separator, special) => {
  const short = fc.string({ unit: fc.constantFrom(...'ab \t",;\r\né😀'), maxLength: 5 });
  const text = fc.tuple(short, fc.constantFrom(1, 3, 50)).map(([part, count]) => part.repeat(count));
  const column = fc.array(fc.option(text), { minLength: 2, maxLength: 6 });
  const cellOf = (value: string | null) =>
    value !== null && special.test(value) ? `"${value.replaceAll('"', '""')}"` : (value ?? '');
  await fc.assert(
    fc.asyncProperty(column, fc.constantFrom(new Utf8(), new LargeUtf8()), async (values, type) => {
      const { batch } = tableOf({ text: { type, values }, one: { type: new Int32(), values: values.map(() => 1) } });
      const lines = values.slice(1).map((value) => `${cellOf(value)}${separator}1\n`);
      expect(String(await written(batch.slice(1), { separator }))).toBe(lines.join(''));
    }),
  );
});

test('a character that is split between two cells is replaced in both', async () => {
  const { batch } = tableOf({ text: { type: new Utf8(), values: ['aé', 'b'] } });
  batch.data.children[0]!.valueOffsets[1] = 2;
  expect(await written(batch)).toEqual(Buffer.from('a\ufffd\n\ufffdb\n'));
});

test('pieces stay valid after later ones are written', async () => {
  const values = Array.from({ length: 2_000 }, (_, row) => String(row).padEnd(KIB, 'x'));
  const pieces = await collect(writeCsv(batchesOf(tableOf({ text: { type: new Utf8(), values } }).batch), {}, false));
  expect(pieces.length).toBeGreaterThan(1);
  expect(String(Buffer.concat(pieces))).toBe(`${values.join('\n')}\n`);
});

test('integers of each length keep their digits, also as floats that are written as they were read', async () => {
  const values = Array.from(
    { length: 30_000 },
    (_, at) => (at % 2 === 0 ? 1 : -1) * Math.floor(at < 20_002 ? at / 2 : 1.0012 ** at),
  );
  const { batch } = tableOf({ x: { type: new Float64(), values } });
  const marked = batchOf(new Schema([fieldOf('x', new Float64(), true)]), batch.data.children);
  expect(String(await written(marked))).toBe(`${values.join('\n')}\n`);
});
