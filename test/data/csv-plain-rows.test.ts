/** The fast paths of the CSV reader give the same cells, lines and values as the general ones. */
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { writeArrowFile } from '../../src/data/arrow/arrow-file.ts';
import { shortDecimal, smallInteger } from '../../src/data/text/cell-numbers.ts';
import { naturalAt } from '../../src/data/text/cell-words.ts';
import { readCsv } from '../../src/data/text/csv-reader.ts';
import { CsvRecords } from '../../src/data/text/csv-records.ts';
import { CsvTable } from '../../src/data/text/csv-table.ts';
import { isIsoDate } from '../../src/data/text/date-profile.ts';
import { isoSeconds } from '../../src/data/text/spelled/dates.ts';
import { viewOf } from '../../src/data/text/text-buffer.ts';
import { inPieces, valuesOfAll } from './arbitrary.ts';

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
    const natural = naturalAt(viewOf(Buffer.from(`-${text}${'1'.repeat(8)}`)), 1, text.length);
    expect(natural).toBe(/^(0|[1-9]\d{0,7})$/.test(text) ? Number(text) : -1);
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

test('floats with up to nine digits on each side of the point have the value of their text', async () => {
  const digits = fc.string({ unit: fc.constantFrom(...'0123456789'), minLength: 1, maxLength: 9, size: 'max' });
  const float = fc
    .tuple(fc.constantFrom('', '-'), digits, fc.option(digits))
    .map(([sign, whole, fraction]) => `${sign}${Number(whole)}${fraction === null ? '' : `.${fraction}`}`)
    .filter((text) => text.length < 17);
  // The next cell has a point, which must not count for this one.
  const cells = ['0.5', ...fc.sample(float, { seed: SEED, numRuns: 5_000 })];
  const text = `x,y\n${cells.map((cell) => `${cell},1.5\n`).join('')}`;
  const [values] = await valuesOfAll(readCsv(inPieces(Buffer.from(text), 4_096)));
  expect(values).toEqual(cells.map(Number));
});

test('the check of an ISO date agrees with its parser', () => {
  const parts = fc.tuple(
    fc.constantFrom('2024', '2023', '1900', '2000', '0000', '20a4', '-024'),
    fc.constantFrom(...'-----/'),
    fc.constantFrom('00', '01', '02', '04', '12', '13', '1:', ' 1'),
    fc.constantFrom(...'-----/'),
    fc.constantFrom('00', '01', '28', '29', '30', '31', '32', '1/'),
  );
  const property = fc.property(parts, (texts) => {
    const bytes = Buffer.from(`${texts.join('')},1234`);
    expect(isIsoDate({ bytes, view: viewOf(bytes) }, 0)).toBe(!Number.isNaN(isoSeconds(bytes, 0, 10)));
  });
  fc.assert(property, { seed: SEED, numRuns: 2_000 });
});

test('batches that reuse their memory are stored with the same bytes, from pieces of any size', async () => {
  const lineOf = (row: number): string => {
    const batch = Math.floor(row / 5_000);
    const text = row % 10 === 3 ? '"é, ""x"" y"' : 'x'.repeat(row % (batch % 3 === 1 ? 90 : 5));
    return `${row % 7 === batch ? '' : batch % 2 === 0 ? -row : row},${row % 5 === batch ? '' : row / 8},${text}\n`;
  };
  const body = Buffer.from(`n,x,text\n${Array.from({ length: 40_000 }, (_, row) => lineOf(row)).join('')}`);
  const fileOf = async (lends: boolean, pieceBytes: number): Promise<Buffer> => {
    const chunks: Buffer[] = [];
    const batches = readCsv(inPieces(body, pieceBytes), {}, undefined, undefined, { lends });
    for await (const chunk of writeArrowFile(batches)) chunks.push(Buffer.from(chunk));
    return Buffer.concat(chunks);
  };
  expect((await fileOf(true, body.length)).equals(await fileOf(false, 1_001))).toBe(true);
});

test('two short lines after long rows are not taken for one row', async () => {
  const long = `${'x'.repeat(40_000)},1\n`;
  const { rows, error } = await outcomeOf(`a,b\n${`1,2\n${long}`.repeat(3)}1\n2\n`, 1_000_000);
  expect([rows, error]).toEqual([[], expect.stringContaining('Line 8 has 1 cell')]);
});
