/**
 * CSV as people and spreadsheets save it: without a header, with empty rows, and with their spellings of numbers and
 * dates.
 */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { RecordCutter } from '../../src/client/record-groups.ts';
import type { BatchSource } from '../../src/data/arrow/sources.ts';
import { describeSchema } from '../../src/data/arrow/table-schema.ts';
import type { Reading } from '../../src/data/text/as-written.ts';
import { inferCsv, readCsv } from '../../src/data/text/csv-reader.ts';
import { writeCsv } from '../../src/data/text/csv-writer.ts';
import { readJsonLines } from '../../src/data/text/json-reader.ts';
import { LateTypeError } from '../../src/data/text/late-type.ts';
import { parseTypes } from '../../src/data/text/parse-types.ts';
import { INFER_ROWS_MAX } from '../../src/data/text/row-chunks.ts';
import { batchesOf, bytesOfAll, collect, inPieces, SEED } from './arbitrary.ts';

type Options = Reading & { readonly types?: string };
const ALL = { detect: 'all' } as const;

async function tableOf(source: BatchSource) {
  const batches = await collect(source);
  const text = Buffer.from(await bytesOfAll(writeCsv(batchesOf(...batches)))).toString();
  return { schema: describeSchema(batches[0]!.schema), rows: text.split('\n').slice(1, -1) };
}

/** The schema, and the rows as Polaris writes them. The file is read again after a late type, as for a put. */
async function read(text: string, { types, ...options }: Options = {}) {
  let warnings: readonly string[] = [];
  const onWarnings = (found: readonly string[]): void => {
    warnings = found;
  };
  const [given, reading] = [parseTypes(types ?? null), { ...options, onWarnings }];
  const source = () => inPieces(Buffer.from(text), 4_096);
  const table = await tableOf(readCsv(source(), given, undefined, undefined, reading)).catch(async (error) => {
    if (!(error instanceof LateTypeError)) throw error;
    return tableOf(readCsv(source(), given, await inferCsv(source(), given, reading), undefined, reading));
  });
  return { ...table, warnings };
}

/** One column beside an id. @param cells with `|` between them. */
async function column(cells: string, options: Options = ALL, separator = ',') {
  const lines = cells.split('|').map((cell) => `1${separator}"${cell}"\n`);
  const { schema, rows, warnings } = await read(`id${separator}x\n${lines.join('')}`, options);
  return { type: schema.replace('id: int64, x: ', ''), values: rows.map((row) => row.slice(2)).join('|'), warnings };
}

describe('the first row', () => {
  test.each([
    '1001\n1002\n',
    '1001\n',
    '00501\n10001\n',
    'ann@example.com\nbob@example.org\n',
    'https://example.com/a\nhttp://example.org\n',
    'example.com\nexample.org\n',
    '3f2504e0-4f89-41d3-9a0c-0305e82c3301\n9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d\n',
    'd41d8cd98f00b204e9800998ecf8427e\n0cc175b9c0f1b6a831c399e269772661\n',
    '2026-01-05\n2026-01-06\n',
    '/data/a\n/data/b c\n',
    'C:\\data\\a\nC:\\data\\b\n',
    'cat.jpg\ndog.png\n',
    '10.0.0.1\n10.0.0.22\n',
    '+49 30 1234\n+1 (555) 123-4567\n',
    'SKU-7\nSKU-204\n',
    'cus_9sK2x4\ncus_Lm3pQz\n',
    '1001,Ann Lee,12.50\n1002,Bob Miller,80.00\n',
    '1001;NA\n1002;7\n',
    'Ann,NA\nBob,41\n',
    'Ann,\nBob,41\n',
    'ann@example.com,unknown\nbob@example.org,7\n',
    '2024,2025\n1,2\n',
  ])('of %j is refused, and is a row or the header as the user says', async (text) => {
    const rows = text.split('\n').length - 1;
    for (const options of [{}, ALL, { asWritten: true }, { isAppend: true, names: ['id'] }]) {
      await expect(read(text, options)).rejects.toThrow(/Line 1 looks like data.*--no-header.*--header/);
    }
    expect((await read(text, { header: false })).rows).toHaveLength(rows);
    expect((await read(text, { header: true })).rows).toHaveLength(rows - 1);
  });

  test.each([
    'name\nAnn\nBob\n',
    'name,city\n',
    ',city\n0,Rome\n1,Oslo\n',
    'year,NA\n2025,7\n',
    'email\nann@example.com\n',
    'id,2024,2025\n1,5,6\n',
    'address1,address2\nHighway1,Flat 2\n',
    'field10\nvalue10\n',
    'user.name,km/h\nann.lee,n/a\n',
    'sha256\nd41d8cd98f00b204e9800998ecf8427e\n',
    'name,city\nAnn,Rome\nname,city\nBob,Oslo\n',
  ])('of %j is the header', async (text) => {
    expect((await read(text)).rows).toHaveLength(text.split('\n').length - 2);
  });

  test.each([
    ['Shop,,Sales\ncity,day,sum\nRome,2026-01-02,1\nOslo,2026-01-03,2\n', 'Line 2 ("city,day,sum")'],
    [
      `Konto;DE12;\n${'Saldo;12,50;\n'.repeat(25)};;\nTag;Text;Betrag\n02.01.2026;a;-3\n03.01.2026;b;1\n`,
      'Line 28 ("Tag,Text,Betrag")',
    ],
  ])('of %j is refused as a title, unless --header confirms it', async (text, line) => {
    await expect(read(text)).rejects.toThrow(`${line} looks like the header`);
    expect((await read(text, { header: true })).warnings).toEqual([]);
  });

  test.each([
    ['Report\n\nemail\nann@example.com\nbob@example.org\n', 'Line 3 ("email") looks like the header'],
    ['X1,5\n12,41\n13,3\n', 'although it has the number "5"; add --no-header'],
    ['Ann,DE\nBob,DE\n', 'although its "DE" is also a value below; add --no-header'],
    ['Name,News,Offers\nAnn,News,\nBob,,Offers\n', 'although its "News" is also a value below'],
    ['Export\nid;x\n1;a\n', 'the lines from 2 on have ";" between cells'],
  ])('of %j is the header with a warning, which --header ends', async (text, why) => {
    expect((await read(text)).warnings).toEqual([expect.stringContaining(why)]);
    expect((await read(text, { header: true })).warnings).toEqual([]);
  });

  test('is the header if types or the stream have one of its names', async () => {
    expect((await read('2024,2025\n1,2\n', { types: '2024:utf8' })).rows).toEqual(['1,2']);
    expect((await read('2024,2025\n1,2\n', { isAppend: true, names: ['2024', '2025'] })).rows).toEqual(['1,2']);
  });

  test('without a header, columns are named by position, or are those of the stream', async () => {
    expect(await read('\n1,5;2,5\n3,5;4,5\n', { header: false, types: 'column_2:utf8' })).toMatchObject({
      schema: 'column_1: float64, column_2: utf8',
      rows: ['1.5,"2,5"', '3.5,"4,5"'],
    });
    const append = { header: false, isAppend: true, names: ['tag', 'note'] };
    expect(await read('#1,a;b;c\n', append)).toMatchObject({ schema: 'tag: utf8, note: utf8', rows: ['#1,a;b;c'] });
    expect((await read(',\n', append)).rows).toEqual([]);
    await expect(read('a,b,c\n', append)).rejects.toThrow('needs one for each column');
  });

  test('a pipe without a header sends its first row once, and one with a header waits for a row with a value', () => {
    const groups = (hasHeader: boolean, ...pieces: string[]) => {
      const cutter = new RecordCutter(true, hasHeader);
      return pieces.map((piece) => {
        cutter.add(Buffer.from(piece));
        return cutter.take()?.toString() ?? null;
      });
    };
    expect(groups(false, '1,a\n', '2,"b\n', 'c"\n')).toEqual(['1,a\n', null, '2,"b\nc"\n']);
    expect(groups(true, 'a,b\n,\n', '1,2\n', '3,4\n')).toEqual([null, 'a,b\n,\n1,2\n', 'a,b\n3,4\n']);
  });
});

test.each(['a,b\r\n1,x\r\n,\r\n2,y\r\n,\r\n,\r\n', 'a;b\n1;x\n2;y\n;;;\n ; \n', '"a","b"\n"1","x"\n"2","y"\n"",""\n'])(
  'rows without a value are skipped in %j',
  async (text) => {
    for (const options of [{}, ALL, { isAppend: true, types: 'a:int64,b:utf8' }]) {
      expect((await read(text, options)).rows).toEqual(['1,x', '2,y']);
    }
  },
);

test.each(['a,b\n1,2,\n3,4,\n', 'a;b\n1;2;\n3;4;\n'])(
  'a separator at the end of each row of %j is named',
  async (text) => {
    await expect(read(text)).rejects.toThrow(/Line 2 has 3 cells.*ends with a separator/);
  },
);

describe('detection', () => {
  test.each([
    ['1,200.50|80.25|NA|', 'float64', '1200.5|80.25||'],
    ['1.200,50|1.200|7', 'float64', '1200.5|1200.0|7.0'],
    ['1,200|1,200,000|n/a|#N/A|NULL|-', 'int64', '1200|1200000||||'],
    ['1\u00a0200,5| 3,5 ', 'float64', '1200.5|3.5'],
    ["1'200.5|1,20,000.5", 'float64', '1200.5|120000.5'],
    ['$1,200.50|($80)|-$3|$-4|5-|−6|１２', 'float64', '1200.5|-80.0|-3.0|-4.0|-5.0|-6.0|12.0'],
    [' $ -   |$ 1,200.50|$-', 'float64', '0.0|1200.5|0.0'],
    ['-   €|1,5 €', 'float64', '0.0|1.5'],
    ['12,5 %|7%', 'float64', '0.125|0.07'],
    ['WAHR|falsch|NA', 'bool', 'true|false|'],
    ['2026-01-05|2026/2/3|NA|0099-12-31', 'date32', '2026-01-05|2026-02-03||0099-12-31'],
    ['01/02/2026|13/02/2026', 'date32', '2026-02-01|2026-02-13'],
    ['1/2/26|2/13/99', 'date32', '2026-01-02|1999-02-13'],
    ['01.02.2026|01/01/2026', 'date32', '2026-02-01|2026-01-01'],
    [
      '5 Jan 2026|Monday, March 2nd, 2026|29-Feb-24|2026年1月5日',
      'date32',
      '2026-01-05|2026-03-02|2024-02-29|2026-01-05',
    ],
    ['2026-02-01 09:30:00|2026-02-02', 'timestamp(us)', '2026-02-01T09:30:00.000000|2026-02-02T00:00:00.000000'],
    [
      '1/31/2026 12:05 AM|1/2/2026 9:30:01.25 pm',
      'timestamp(us)',
      '2026-01-31T00:05:00.000000|2026-01-02T21:30:01.250000',
    ],
    [
      '2026-02-01T00:30:00+01:00|1969-12-31 23:59Z',
      'timestamp(us, UTC)',
      '2026-01-31T23:30:00.000000Z|1969-12-31T23:59:00.000000Z',
    ],
  ])('reads %s as %s', async (cells, type, values) => {
    expect(await column(cells)).toEqual({ type, values, warnings: [] });
  });

  test.each([
    '007|12',
    '+4930123|+1555123',
    '192.168.100.200',
    '1.2.10|1.3.11',
    '10-11-12',
    'NA|DE|None',
    'yes|no',
    'EUR5|EUR6',
    '12345678901234567890123|1',
    '9007199254740993|0.5',
  ])('leaves %s as text', async (cells) => {
    expect(await column(cells)).toEqual({ type: 'utf8', values: cells, warnings: [] });
  });

  test.each([
    ['1|2|#DIV/0!', '"#DIV/0!" in line 4 is not a number'],
    ['kg|1|2', '"kg" in line 2 is not a number'],
    ['$1|€2', '"€2" in line 3 has another unit'],
    ['1.5|2,5', '"2,5" in line 3 has a decimal comma'],
    ['2026-02-28|2026-02-30', '"2026-02-30" in line 3 is not a date'],
    ['13/01/2026|01/13/2026', '"01/13/2026" in line 3 is not a date in the order dmy, which line 2 has'],
    ['2026-02-01 09:30|2026-02-01 09:30Z', 'in line 3 has a time zone'],
  ])('names the cell that makes text of %s', async (cells, why) => {
    expect(await column(cells)).toMatchObject({ type: 'utf8', warnings: [expect.stringContaining(why)] });
  });

  test.each([
    [
      '01/01/2026|01/02/2026',
      /Line 3.*"01\/02\/2026" may be 2026-02-01 or 2026-01-02.*--date-order mdy/,
      { dateOrder: 'mdy' },
      '2026-01-01|2026-01-02',
    ],
    ['26/01/05', /Line 2.*may be 2005-01-26 or 2026-01-05.*--date-order ymd/, { dateOrder: 'ymd' }, '2026-01-05'],
    ['7|1,200', /Line 3.*"1,200" may be 1.200 or 1200.*--decimal-mark point/, { decimalMark: 'point' }, '7|1200'],
    ['7|1.200', /Line 3.*"1.200" may be 1.200 or 1200.*--decimal-mark comma/, { decimalMark: 'comma' }, '7|1200'],
  ] as const)('refuses %s, with an option that reads it', async (cells, message, fix, values) => {
    await expect(column(cells, ALL, ';')).rejects.toThrow(message);
    expect(await column(cells, { ...ALL, ...fix }, ';')).toMatchObject({ values });
    expect(await column(cells, { ...ALL, types: 'x:utf8' }, ';')).toMatchObject({ type: 'utf8' });
  });

  test.each([
    ['01/02/2026', '01/13/2026', '2026-01-02'],
    ['1.200', '1,5', '1200.0'],
    ['01/02/2026', 'soon', '01/02/2026'],
    ['2026-01-02', '2026-01-02 10:00:00', '2026-01-02T00:00:00.000000'],
  ])('reads many %s as a late %s shows', async (early, late, first) => {
    const { values } = await column(`${early}|`.repeat(INFER_ROWS_MAX + 1) + late);
    expect(values.split('|')[0]).toBe(first);
  });

  test('a point before three digits of money is refused with any separator', async () => {
    await expect(column('1.200 €|750 €')).rejects.toThrow(/"1.200 €" may be.*--decimal-mark comma/);
    expect((await column('1.200 €|750 €', { ...ALL, decimalMark: 'comma' })).values).toBe('1200|750');
  });

  test('a date with the name of its month begins with the year only in the order ymd', async () => {
    expect((await column('26-Jan-31')).values).toBe('2031-01-26');
    expect((await column('26-Jan-31|99-Feb-1', { ...ALL, dateOrder: 'ymd' })).values).toBe('2026-01-31|1999-02-01');
  });

  test('the decimal points of another column explain a comma', async () => {
    expect((await read('a,b\n"1,200",0.5\n', ALL)).rows).toEqual(['1200,0.5']);
  });

  test('an empty text is null unless only it has quotes', async () => {
    expect((await read('a,b\n1,\n2,""\n3,x\n', ALL)).rows).toEqual(['1,', '2,""', '3,x']);
    expect((await read('"a","b"\n"1",""\n"3","x"\n', ALL)).rows).toEqual(['1,', '3,x']);
  });

  test('day numbers of a spreadsheet are reported in a column that is named like a date', async () => {
    const { warnings } = await read('orderDate,salary\n46023,46023\n', ALL);
    expect(warnings).toEqual([expect.stringContaining('numbers: "orderDate" ("46023" in line 2).')]);
  });

  test('a last row of totals is reported', async () => {
    const { warnings } = await read('name,n\na,1\nb,2\nTotal,3\n', ALL);
    expect(warnings).toEqual([expect.stringContaining('Line 4 ("Total")')]);
  });

  test('without it the types stay, and a warning names what it would change', async () => {
    expect(
      await read('id,day,sum,note,name\n1,2026-01-05,NA,,a\n2,2026-01-06,5,x,b\n', { suggestsDetect: true }),
    ).toMatchObject({
      schema: 'id: int64, day: utf8, sum: utf8, note: utf8, name: utf8',
      warnings: [
        expect.stringMatching(/--detect all.*"day" as date, "sum" as int64, and the empty cells of "note" as null\.$/),
      ],
    });
    expect((await read('id,name\n1,a\n', { suggestsDetect: true })).warnings).toEqual([]);
  });

  test('amounts and days are read as Intl writes them for a country', async () => {
    const countries = ['en-US', 'en-GB', 'de-DE', 'de-CH', 'fr-FR', 'en-IN', 'sv-SE', 'ja-JP', 'nl-NL'].map(
      (locale) => ({
        number: new Intl.NumberFormat(locale, { minimumFractionDigits: 2 }),
        date: new Intl.DateTimeFormat(locale, { timeZone: 'UTC' }),
      }),
    );
    const row = fc.tuple(fc.integer({ min: -2e9, max: 2e9 }), fc.integer({ min: -20_000, max: 40_000 }));
    const property = fc.asyncProperty(fc.constantFrom(...countries), fc.array(row), async ({ number, date }, drawn) => {
      // The 31st shows the order.
      const rows = [...drawn, [1, 30] as const].map(
        ([cents, day]) => [cents / 100, new Date(day * 86_400_000)] as const,
      );
      const text = rows.map(([amount, day]) => `${number.format(amount)};${date.format(day)}\n`).join('');
      const found = (await read(`amount;day\n${text}`, ALL)).rows.map((line) => line.split(','));
      expect(found.map(([amount, day]) => [Number(amount), new Date(day!)])).toEqual(rows);
    });
    await fc.assert(property, { seed: SEED, numRuns: 60 });
  });
});

describe('a given type', () => {
  test.each([
    ['decimal', '1,200.5|0.125|NA', 'decimal128(38, 3)', '1200.500|0.125|'],
    ['decimal(20,2)', '123456789012345678,90|-1e2|0,100', 'decimal128(20, 2)', '123456789012345678.90|-100.00|0.10'],
    ['float64', '1.200,50|NA|007', 'float64', '1200.5||7.0'],
    ['int64', '1,200|12.0|NaN', 'int64', '1200|12|'],
    ['bool', 'yes|N|1|', 'bool', 'true|false|true|'],
    ['date', '20260131|2026-02-01 00:00:00', 'date32', '2026-01-31|2026-02-01'],
    ['timestamp', '2026-02-01', 'timestamp(us)', '2026-02-01T00:00:00.000000'],
    ['timestamp', '2026-02-01T10:00:00Z', 'timestamp(us, UTC)', '2026-02-01T10:00:00.000000Z'],
  ])('%s reads %s', async (given, cells, type, values) => {
    expect(await column(cells, { types: `x:${given},id:int64` })).toMatchObject({ type, values });
  });

  test.each([
    ['decimal(4,2)', '0.125', 'is not decimal(4,2)'],
    ['decimal(4,2)', '100', 'is not decimal(4,2)'],
    ['decimal', '1e999999999', 'is not decimal'],
    ['int64', '1.23457E+11', 'is not int64'],
    ['int64', '1.200', '--decimal-mark comma'],
    ['int64', '1.000', '--decimal-mark'],
    ['date', '2026-02-01 10:00:00', 'x:timestamp'],
    ['date', '46023', 'format the column there as a date'],
    ['date', '01/02/2026', '--date-order'],
    ['timestamptz', '2026-02-01 10:00:00', 'x:timestamp'],
    ['timestamp', '2026-02-01 10:00:00.123456789', 'is not timestamp'],
  ])('%s refuses %s', async (given, cell, why) => {
    await expect(column(cell, { types: `x:${given}` })).rejects.toThrow(why);
  });

  test('the integers of a stream do not explain a comma', async () => {
    await expect(column('1,200', { types: 'x:int64', isAppend: true })).rejects.toThrow('--decimal-mark');
  });

  test('the floats of a stream explain a point no more than inferred ones', async () => {
    const append = { types: 'x:float64', isAppend: true };
    await expect(column('2.500|NA|750', append, ';')).rejects.toThrow('"2.500" may be 2.5 or 2500');
    expect((await column('2.125|750', append, ';')).values).toBe('2.125|750.0');
    expect((await column('2.500|750', { ...append, asked: { x: 'float64' } }, ';')).values).toBe('2.5|750.0');
    expect((await column('2.500|750', { ...append, decimalMark: 'comma' }, ';')).values).toBe('2500.0|750.0');
  });

  test.each(['x:decimal(39,2)', 'x:decimal(2,3)', 'x:decimal(0,0)', 'x:time'])('%s is unknown', (types) => {
    expect(() => parseTypes(types)).toThrow('use one of');
  });

  test('of JSON keeps all digits of a decimal, and refuses what is ambiguous', async () => {
    const json = (line: string, types: string) =>
      tableOf(readJsonLines(inPieces(Buffer.from(line)), parseTypes(types)));
    const line = '{"a":12345678901234567.89,"b":"2026-01-05","c":"2026-01-05T10:00:00Z"}';
    expect((await json(line, 'a:decimal(20,2),b:date,c:timestamptz')).rows).toEqual([
      '12345678901234567.89,2026-01-05,2026-01-05T10:00:00.000000Z',
    ]);
    await expect(json('{"b":"01/02/2026"}', 'b:date')).rejects.toThrow('--date-order');
    await expect(json('{"a":"1,200"}', 'a:decimal(9,3)')).rejects.toThrow('--decimal-mark');
  });
});
