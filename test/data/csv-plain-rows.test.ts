/** The fast paths of the CSV reader give the same cells, lines and values as the general ones. */
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { shortDecimal, smallInteger } from '../../src/data/text/cell-numbers.ts';
import { CsvRecords } from '../../src/data/text/csv-records.ts';
import { CsvTable } from '../../src/data/text/csv-table.ts';
import { isoSeconds } from '../../src/data/text/spelled/dates.ts';
import { inPieces } from './arbitrary.ts';

const SEED = 20_270_104;

async function outcomeOf(text: string, pieceBytes: number) {
  const table = new CsvTable({}, { asWritten: true });
  const rows: string[] = [];
  try {
    for await (const { bytes, bounds, width, count, lines } of table.rows(inPieces(Buffer.from(text), pieceBytes))) {
      for (let cell = 0; cell < count * width; cell++) {
        const line = lines[Math.floor(cell / width)];
        rows.push(`${count} ${line} ${bytes.toString('utf8', bounds[2 * cell], bounds[2 * cell + 1])}`);
      }
    }
    return { rows, names: table.names, skipped: table.skipped };
  } catch (thrown) {
    return { rows, error: String(thrown) };
  }
}

const plainCell = fc.constantFrom('1', '-2.5', 'abc', 'a longer cell', 'é', 'a"b');
const otherCell = fc.constantFrom('', ' ', ' x', 'x\r', '""', '"a,b"', '"a\nb"', '"a""b"');
const cell = fc.oneof({ arbitrary: plainCell, weight: 8 }, otherCell);

const files = fc
  .record({
    width: fc.integer({ min: 1, max: 4 }),
    separator: fc.constantFrom(',', ';', '\t', ', '),
    lineEnd: fc.constantFrom('\n', '\r\n', '\r\r\n', '\r'),
    // The long start puts the generated rows behind the layout sample, where the pieces cut them.
    startRows: fc.constantFrom(0, 0, 0, 1_100),
    rows: fc.array(fc.array(cell, { minLength: 5, maxLength: 5 }), { minLength: 5, maxLength: 40 }),
    last: fc.record({ extraCells: fc.constantFrom(0, 0, -1, 1), isEnded: fc.boolean() }),
  })
  .map(({ width, separator, lineEnd, startRows, rows, last }) => {
    const header = ['a', 'b', 'c', 'd'].slice(0, width);
    const start = Array.from({ length: startRows }, () => header.with(0, 'x'.repeat(60)));
    const body = rows.map((row, at) => row.slice(0, width + (at === rows.length - 1 ? last.extraCells : 0)));
    const lines = [header, ...start, ...body].map((row) => row.join(separator));
    return lines.join(lineEnd) + (last.isEnded ? lineEnd : '');
  });

test('plain rows are read as they are one by one', async () => {
  const property = fc.asyncProperty(files, fc.integer({ min: 100, max: 300 }), async (text, pieceBytes) => {
    const outcome = await outcomeOf(text, pieceBytes);
    const nextPlain = vi.spyOn(CsvRecords.prototype, 'nextPlain').mockReturnValue(0);
    const expected = await outcomeOf(text, pieceBytes).finally(() => nextPlain.mockRestore());
    expect(outcome).toEqual(expected);
  });
  await fc.assert(property, { seed: SEED, numRuns: 150 });
});

test('numbers that are parsed from bytes have the value of their text', () => {
  const texts = fc.string({ unit: fc.constantFrom(...'00123456789-./:'), maxLength: 11, size: 'max' });
  const property = fc.property(texts, (text) => {
    const bytes = Buffer.from(`-${text}1`);
    expect(smallInteger(bytes, 1, 1 + text.length)).toBe(/^(0|[1-9]\d{0,8})$/.test(text) ? Number(text) : -1);
    const isDecimal = /^-?(0|[1-9]\d*)(\.\d+)?$/.test(text);
    expect(shortDecimal(bytes, 1, 1 + text.length, 0x2e)).toBe(isDecimal ? Number(text) : Number.NaN);
  });
  fc.assert(property, { seed: SEED, numRuns: 2_000, examples: [['-0'], ['-0.0'], ['999999999'], ['2147483648']] });
});

test('ISO dates have the days of the calendar in every year', () => {
  const wrong: string[] = [];
  for (let year = 0; year <= 9_999; year++) {
    const month = String(1 + (year % 12)).padStart(2, '0');
    for (const day of ['02-28', '03-01', `${month}-15`]) {
      const text = `${String(year).padStart(4, '0')}-${day}`;
      if (isoSeconds(Buffer.from(text), 0, text.length) !== Date.parse(text) / 1_000) wrong.push(text);
    }
  }
  expect(wrong).toEqual([]);
});
