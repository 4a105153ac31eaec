/** The code that is generated for a schema gives what the loops over its columns give. */
import { Float64, Int64, type RecordBatch, Utf8 } from 'apache-arrow';
import fc from 'fast-check';
import { afterEach, expect, test, vi } from 'vitest';
import { reader, scanningReader } from '../../src/data/arrow/column-values.ts';
import { compiled, INLINED_COLUMNS_MAX } from '../../src/data/arrow/generated-code.ts';
import { rowReader, savedRowReader } from '../../src/data/rows/input-values.ts';
import { PlainRows } from '../../src/data/rows/plain-rows.ts';
import { UniformRows } from '../../src/data/rows/uniform-rows.ts';
import type { CsvStyle } from '../../src/data/text/csv-style.ts';
import { writeCsv } from '../../src/data/text/csv-writer.ts';
import { floatText } from '../../src/data/text/spelled-cell.ts';
import { batchesOf, bytesOfAll, SEED, tableOf } from './arbitrary.ts';

vi.mock('../../src/data/arrow/generated-code.ts', { spy: true });
afterEach(() => vi.unstubAllGlobals());

const NAMES = ['a', '', '7', '__proto__', 'constructor', '"]; throw 1; //', '\\', '\n\u2028', '`${', '*/', 'é😀'];
const TEXTS = fc.oneof(
  fc.string({ unit: fc.constantFrom(...'abc'), maxLength: 14, size: 'max' }),
  fc.string({ unit: fc.constantFrom(...'aaaaab \t",;\r\né😀\ufeff'), maxLength: 8 }),
  fc.string({ unit: fc.constantFrom(...'abc'), minLength: 94, maxLength: 99 }),
);
const INTEGERS = fc.oneof(
  fc.integer().map(BigInt),
  fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
  fc.constantFrom(0n, 2n ** 31n, -(2n ** 31n), 2n ** 32n, 2n ** 53n),
);
const FRACTIONS = fc.tuple(fc.integer(), fc.nat(12)).map(([digits, scale]) => Number(`${digits}e-${scale}`));
const FLOATS = fc.oneof(fc.double(), FRACTIONS);
const COLUMNS = fc.oneof(
  ...[[new Utf8(), TEXTS] as const, [new Int64(), INTEGERS] as const, [new Float64(), FLOATS] as const].flatMap(
    ([type, value]) =>
      [value, fc.option<string | bigint | number>(value)].map((cell) =>
        fc
          .array<string | bigint | number | null>(cell, { minLength: 12, maxLength: 12 })
          .map((values) => ({ type, values })),
      ),
  ),
);
const BATCHES = fc
  .tuple(
    fc.uniqueArray(fc.tuple(fc.constantFrom(...NAMES), COLUMNS), { selector: ([name]) => name, minLength: 1 }),
    fc.nat(10),
  )
  .map(([columns, start]) => tableOf(Object.fromEntries(columns)).batch.slice(start));

async function withoutCode<T>(work: () => T): Promise<Awaited<T>> {
  vi.mocked(compiled).mockClear().mockReturnValue(null);
  try {
    return await work();
  } finally {
    expect(compiled).toHaveBeenCalled();
    vi.mocked(compiled).mockReset();
  }
}

test.each([rowReader, savedRowReader])(
  'rows have the values of their columns, whatever their names',
  async (readerOf) => {
    const entriesIn = (batch: RecordBatch) => {
      const read = readerOf(batch);
      const rows = Array.from({ length: batch.numRows }, (_, at) => read(at));
      expect(rows.map(Object.getPrototypeOf)).toEqual(rows.map(() => Object.prototype));
      return rows.map(Object.entries);
    };
    const property = fc.asyncProperty(BATCHES, async (batch) => {
      expect(entriesIn(batch)).toEqual(await withoutCode(() => entriesIn(batch)));
      for (const data of batch.data.children) {
        const rows = Array.from({ length: data.length }, (_, at) => at);
        expect(rows.map(scanningReader(data))).toEqual(rows.map(reader(data)));
      }
    });
    await fc.assert(property, { seed: SEED, numRuns: 150 });
  },
);

test('CSV has the bytes that its cells have one by one', async () => {
  const styles = fc.constantFrom<CsvStyle>({}, { separator: '\t' }, { separator: ';', lineEnd: '\r\n' });
  const property = fc.asyncProperty(BATCHES, styles, async (batch, style) => {
    const written = async () => String(Buffer.from(await bytesOfAll(writeCsv(batchesOf(batch), style))));
    expect(await written()).toBe(await withoutCode(written));
  });
  await fc.assert(property, { seed: SEED, numRuns: 300 });
});

test('CSV has the shortest text of each float', async () => {
  const edges = [0.1 + 0.2, 1e-6, 1e-7, -0, 0.999999, 99999999.9, 999999999.5, 2 ** 31 + 0.5];
  const values = [...edges, ...fc.sample(FLOATS, { seed: SEED, numRuns: 20_000 })];
  const bytes = await bytesOfAll(writeCsv(batchesOf(tableOf({ x: { type: new Float64(), values } }).batch), {}, false));
  expect(String(Buffer.from(bytes))).toBe(`${values.map(floatText).join('\n')}\n`);
});

test.each([
  ['generated code', NAMES],
  ['a loop, since they are many', Array.from({ length: INLINED_COLUMNS_MAX + 1 }, (_, at) => `c${at}`)],
])('emitted rows keep their names in %s', (_name, names) => {
  const rows = ['a', 'é', null].map((text) => Object.fromEntries(names.map((name, at) => [name, at % 2 ? text : at])));
  const first = new PlainRows(rows[0]!);
  const uniform = new UniformRows(first.keys[0]!);
  uniform.addRows(first);
  expect(uniform.addGiven([rows[1], { ...rows[1], further: 1 }], false, Number.POSITIVE_INFINITY)).toBeNull();
  expect(uniform.addGiven(rows.slice(1), false, Number.POSITIVE_INFINITY)).toBe(new PlainRows(rows.slice(1)).bytes);
  expect(uniform.flat().cells).toEqual(new PlainRows(rows).cells);
});

test('rows are read in a process that forbids generated code', () => {
  const { batch } = tableOf({ forbidden: { type: new Utf8(), values: ['a'] } });
  const refusal = vi.fn(function refuse() {
    throw new EvalError('Code generation from strings disallowed for this context');
  });
  vi.stubGlobal('Function', refusal);
  const row = rowReader(batch)(0);
  vi.unstubAllGlobals();
  expect(refusal).toHaveBeenCalledOnce();
  expect(row).toEqual({ forbidden: 'a' });
});
