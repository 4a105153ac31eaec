/**
 * Files as people have them: notes above the header, TSV without quoting, and tables that are written back in their
 * style.
 */
import { randomUUID } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import {
  Bool,
  type DataType,
  DateDay,
  Decimal,
  Float64,
  Int64,
  type RecordBatch,
  TimeMicrosecond,
  Timestamp,
  TimeUnit,
  Utf8,
} from 'apache-arrow';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { MIB } from '../../src/base/units.ts';
import type { Value } from '../../src/data/arrow/column-values.ts';
import { sourceOf } from '../../src/data/arrow/sources.ts';
import { rowReader } from '../../src/data/rows/input-values.ts';
import type { Reading } from '../../src/data/text/as-written.ts';
import { readCsv } from '../../src/data/text/csv-reader.ts';
import { type CsvStyle, styleOf } from '../../src/data/text/csv-style.ts';
import { writeCsv } from '../../src/data/text/csv-writer.ts';
import { writeJsonLines } from '../../src/data/text/json-writer.ts';
import { tableFormatOf } from '../../src/data/text/list-or-table.ts';
import { sheetCellOf } from '../../src/data/xlsx/sheet-cells.ts';
import { writeXlsx } from '../../src/data/xlsx/xlsx-writer.ts';
import { readXlsx } from '../../src/data/xlsx-reader.ts';
import { bytesOfAll, collect, inPieces, SEED, tableOf } from './arbitrary.ts';
import { rowsOf, workbookOf } from './xlsx/workbooks.ts';

async function read(file: string | Uint8Array, reading: Reading = {}) {
  const warnings: string[] = [];
  const options = { ...reading, onWarnings: (all: readonly string[]) => void warnings.push(...all) };
  const spool = { spoolPath: join(tmpdir(), `polaris-${randomUUID()}`), spoolBytesMax: 64 * MIB };
  const batches = await collect(
    typeof file === 'string'
      ? readCsv(inPieces(Buffer.from(file), 3), {}, undefined, undefined, options)
      : readXlsx(sourceOf(file), { ...options, ...spool }),
  );
  const lines = (await text(writeJsonLines(sourceOf(...batches)))).split('\n').slice(0, -1);
  return { batches, warnings, rows: lines.map((line) => Object.values(JSON.parse(line))) };
}

const csvOf = async (batches: readonly RecordBatch[], style: CsvStyle) =>
  Buffer.from(await bytesOfAll(writeCsv(sourceOf(...batches), style))).toString();
const batchOf = (columns: Record<string, [DataType, Value[]]>): RecordBatch =>
  tableOf(Object.fromEntries(Object.entries(columns).map(([name, [type, values]]) => [name, { type, values }]))).batch;
const xlsxOf = (...batches: RecordBatch[]) => bytesOfAll(writeXlsx(sourceOf(...batches)));

describe('a stray quote', () => {
  const ITEMS = 'id\ttitle\tstock\n1\t"Classic lamp\t7\n2\tchair\t2\n3\tmonitor 27"\t9\n';

  test('that joins rows of TSV is refused until the user says what it is', async () => {
    await expect(read(ITEMS)).rejects.toThrow(/one row of lines 2 to 4.*--no-quotes/);
    expect((await read(ITEMS, { quotes: false })).rows).toEqual([
      [1, '"Classic lamp', 7],
      [2, 'chair', 2],
      [3, 'monitor 27"', 9],
    ]);
    expect(await read(ITEMS, { quotes: true })).toMatchObject({ rows: { length: 1 }, warnings: [] });
  });

  test.each([
    ['commas', ITEMS.replaceAll('\t', ',')],
    ['semicolons and CRLF', ITEMS.replaceAll('\t', ';').replaceAll('\n', '\r\n')],
    ['one column', 'title\n"Classic lamp\nchair\nmonitor 27"\n'],
    ['tabs and a real cell of two lines', `${ITEMS}4\t"two\nlines"\t1\n`],
  ])('is refused with %s', async (_, file) => {
    await expect(read(file)).rejects.toThrow(/one row of lines 2 to 4.*--no-quotes/);
    expect((await read(file, { quotes: true })).warnings).toEqual([]);
  });

  test.each([
    'id\tnote\n1\t"two\nlines\twith\ttabs"\n',
    'id,address\n1,"Main St\nSpringfield, IL"\n',
    'id,name,note\n1,Ann,"call\n"\n',
    'id,name,address\n1,Ann,"Via Appia 1\nRome, Lazio, Italy"\n',
    'id,name,note\n1,Ann,"one\ntwo, three"\n',
  ])('is not seen in the cell of several lines of %j', async (file) => {
    expect(await read(file)).toMatchObject({ rows: { length: 1 }, warnings: [] });
  });

  test.each(['a\tb\n1\t"x\n2\ty\n', 'a\tb\n1\t"x" y\n', 'a\tb\tc\n1\t"x\t2\n3\t4\t5"\n'])(
    'that breaks %j names the flag',
    async (file) => {
      await expect(read(file)).rejects.toThrow('--no-quotes');
    },
  );
});

describe('each variant of a sample gives its values', () => {
  const CELLS = [
    ['id', 'name', 'amount', 'zip'],
    ['1', 'Chloé', '1200.5', '02134'],
    ['2', 'Bob', '7.25', '10115'],
  ];
  const VALUES = [
    [1, 'Chloé', 1200.5, '02134'],
    [2, 'Bob', 7.25, '10115'],
  ];
  const joined = (separator: string, end = '\n'): string => CELLS.map((row) => row.join(separator) + end).join('');

  test.each<[string, string, Reading]>([
    ['semicolons and decimal commas', joined(';').replaceAll('.', ','), {}],
    ['tabs, CRLF and a byte order mark', `\ufeff${joined('\t', '\r\n')}`, { quotes: false }],
    ['a title and an empty row', `Sales\n\n${joined('\t')}`, {}],
    ['a header of two rows', `Details,,Values,\n${joined(',')}`, { skipRows: 1 }],
  ])('%s', async (_, file, reading) => {
    expect((await read(file, reading)).rows).toEqual(VALUES);
  });

  test('a header of two rows without the option names it', async () => {
    await expect(read(`Details,,Values,\n${joined(',')}`)).rejects.toThrow('--skip-rows 1');
  });
});

describe('skipRows', () => {
  const NOTES = 'Account;"4711\nPeriod;2026;Q1\nid;name\n1;Ada\n';

  test.each(['\n', '\r\n', '\r'])('passes over any notes in lines that end with %j', async (end) => {
    expect(await read(NOTES.replaceAll('\n', end), { skipRows: 2 })).toMatchObject({
      rows: [[1, 'Ada']],
      warnings: [],
    });
  });

  test('keeps the numbers of lines in messages', async () => {
    await expect(read(`${NOTES}2;Bob;x\n`, { skipRows: 2 })).rejects.toThrow('Line 5 has 3 cells');
  });

  test.each([4, 5])('of %i leaves nothing, and says so', async (skipRows) => {
    await expect(read(NOTES, { skipRows })).rejects.toThrow(`nothing below line ${skipRows}`);
  });

  test('counts the rows of a sheet, and does not go on to the next sheet', async () => {
    const book = workbookOf({
      sheets: { A: rowsOf(['Account', 4711], [], ['id', 'name'], [1, 'Ada']), B: rowsOf(['x']) },
    });
    expect((await read(book, { skipRows: 2 })).rows).toEqual([[1, 'Ada']]);
    await expect(read(book, { skipRows: 4 })).rejects.toThrow('nothing below row 4 of the sheet "A"');
  });
});

describe('a style of CSV', () => {
  test.each<[string, Reading]>([
    ['id;name;price;rate\r\n1;A, B;1.200,50;0.5\r\n2;"x;y";2,00;2\r\n', {}],
    ['id\ttitle\n1\tmonitor 27"\n2\t"two\nlines"\n3\t\n', {}],
    ['id\ttitle\n1\t"Classic lamp\n2\tmonitor 27"\n', { quotes: false }],
    ['id\ttitle\n1\t \n', {}],
    ['name\ttitle\na\tb\n" "\t" "\n', {}],
    ['id|price\n007|1.50\n', {}],
  ])('gives %j back', async (file, reading) => {
    const { batches } = await read(file, { ...reading, asWritten: true });
    expect(await csvOf(batches, styleOf(Buffer.from(file), true, reading))).toBe(file);
  });

  test.each([
    ['a;b\n1;2\n', 'comma'],
    ['a;b\n1.5;2\n', 'point'],
    ['a\tb\n1,5\t2.500\n', 'comma'],
    ['a\tb\n1\t2\n', 'point'],
  ])('finds in %j the decimal %s', (file, mark) => {
    expect(styleOf(Buffer.from(file), true, {}).decimalMark).toBe(mark);
  });

  test('with a mark of the user changes all numbers, and no text', async () => {
    const { batches } = await read('a;b;c;d\n1.5;2.50;1.200,50;v1.2\n', { asWritten: true });
    expect(await csvOf(batches, { decimalMark: 'comma', respells: true })).toBe(
      'a,b,c,d\n"1,5","2,50","1200,50",v1.2\n',
    );
    expect(await csvOf(batches, { decimalMark: 'point', respells: true })).toBe('a,b,c,d\n1.5,2.50,1200.50,v1.2\n');
  });

  test('without quotes refuses a cell that would become two rows', async () => {
    const { batches } = await read('id,note\n1,"a\nb"\n');
    await expect(csvOf(batches, { separator: '\t', hasQuotes: false })).rejects.toThrow('Column "note"');
  });
});

describe('a workbook that is written', () => {
  test('keeps any text as text', async () => {
    const pieces = fc.constantFrom(
      '007',
      '12E3',
      '=1+1',
      '_x0041_',
      '_x',
      '<&>',
      '\r',
      '\n',
      '\0',
      ' ',
      '😀',
      '"',
      ',',
    );
    const texts = fc.array(
      fc.array(pieces, { minLength: 1 }).map((some) => some.join('')),
      { minLength: 1 },
    );
    const isKept = async (cells: string[]): Promise<void> => {
      const batch = batchOf({ note: [new Utf8(), cells], id: [new Int64(), cells.map(() => 1n)] });
      expect((await read(await xlsxOf(batch), { header: true })).rows.map(([note]) => note)).toEqual(cells);
    };
    await fc.assert(fc.asyncProperty(texts, isKept), { seed: SEED, numRuns: 20 });
  });

  test('has numbers, booleans and dates, and text for what a spreadsheet would change', async () => {
    const batch = batchOf({
      int: [new Int64(), [-7n]],
      long: [new Int64(), [1234567890123456n]],
      float: [new Float64(), [0.1 + 0.2]],
      nan: [new Float64(), [Number.NaN]],
      decimal: [new Decimal(2, 12), [120050n]],
      bool: [new Bool(), [false]],
      day: [new DateDay(), [20_484]],
      early: [new DateDay(), [-25_567]],
      at: [new Timestamp(TimeUnit.MICROSECOND), [1_769_851_800_123_000n]],
      zoned: [new Timestamp(TimeUnit.SECOND, 'UTC'), [0n]],
    });
    const { rows, batches } = await read(await xlsxOf(batch));
    expect(rows).toEqual([
      [
        -7,
        '1234567890123456',
        0.1 + 0.2,
        'NaN',
        1200.5,
        false,
        '2026-01-31',
        '1900-01-01',
        '2026-01-31T09:30:00.123000',
        '1970-01-01T00:00:00.000000',
      ],
    ]);
    const texts = batches[0]!.schema.fields.filter(({ type }) => type instanceof Utf8);
    expect(texts.map(({ name }) => name)).toEqual(['long', 'nan', 'early']);
  });

  test('has the numbers of CSV as numbers, and the same bytes each time', async () => {
    const { batches } = await read('zip;price;ok\n007;1.200,50;TRUE\n', { asWritten: true });
    const book = await xlsxOf(...batches);
    expect((await read(book)).rows).toEqual([['007', 1200.5, true]]);
    expect(await xlsxOf(batchOf({ n: [new Float64(), [2]] }))).toEqual(
      await xlsxOf(batchOf({ n: [new Int64(), [2n]] })),
    );
    // The first entry has its time and date here, which are the start of 1980.
    expect(Buffer.from(book).toString('hex', 10, 14)).toBe('00002100');
  });

  test('has the numbers of a sheet again that stand beside a text, as job code has', async () => {
    const book = workbookOf({ sheets: { A: rowsOf(['amount', 'sku'], [1.5, 100], ['n/a', '200'], [2, 300]) } });
    const { batches, rows, warnings } = await read(book, { asWritten: true });
    expect([0, 1, 2].map(rowReader(batches[0]!))).toMatchObject([{ amount: 1.5 }, { amount: 'n/a' }, { amount: 2 }]);
    expect(rows[0]).toEqual([1.5, 100]);
    expect([rowReader(batches[0]!)(1)['sku'], warnings]).toEqual(['200', []]);
    expect(await read(await xlsxOf(...batches), { asWritten: true })).toMatchObject({ rows, warnings: [] });
  });

  test('has the times and durations of a sheet again, and texts that look like them as texts', async () => {
    const columns = { time: [new TimeMicrosecond(), [57_600_000_000n]], note: [new Utf8(), ['16:00:00']] };
    const { batches, rows } = await read(await xlsxOf(batchOf(columns as never)), { asWritten: true, header: true });
    expect(rows).toEqual([['16:00:00', '16:00:00']]);
    const [time, note] = batches[0]!.schema.fields.map(sheetCellOf);
    expect([time!('16:00:00'), time!('36:00:00'), note!('16:00:00')]).toMatchObject([
      { digits: String(2 / 3), format: 'hh:mm:ss' },
      { digits: '1.5', format: '[hh]:mm:ss' },
      '16:00:00',
    ]);
  });

  test('is refused with the cell that Excel would cut', async () => {
    const batch = batchOf({ note: [new Utf8(), ['a', 'x'.repeat(32_768)]] });
    await expect(xlsxOf(batch)).rejects.toThrow(/Column "note" has more than .* in row 3/);
  });
});

test.each([
  ['id,name\n1,Ada\n2,"Bob\nJr."', 'csv'],
  ['name\tcity\nAda\tParis', 'csv'],
  ['email\nada@example.com', 'csv'],
  ['{"id": 1}', 'jsonl'],
  ['[\n  {', 'jsonl'],
  ['README\na.txt\nb.txt', null],
  ['Smith, A.pdf\nJones, B.pdf', null],
  ['2026-01-31 09:30:00,123 start\n2026-01-31 09:30:01,456 stop', null],
  ['1\n2\n3', null],
  ['{a,b}\n"c', null],
])('the lines %j look like %s', (lines, format) => {
  expect(tableFormatOf(lines.split('\n'))).toBe(format);
});

test('the input of a job warns of a last row with totals', async () => {
  const { rows, warnings } = await read('name,amount\nAda,2\nBo,3\nTotal,5\n', { asWritten: true });
  expect(rows).toHaveLength(3);
  expect(warnings).toEqual([expect.stringMatching(/^Line 4 .* totals of the others/)]);
});
