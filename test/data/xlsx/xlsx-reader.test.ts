/** Workbooks: values, the table in a sheet, the choice of the sheet, and files that are damaged or hostile. */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text as readText } from 'node:stream/consumers';
import type { RecordBatch } from 'apache-arrow';
import { afterAll, describe, expect, test } from 'vitest';
import { MIB } from '../../../src/base/units.ts';
import { typeText } from '../../../src/data/arrow/column-type.ts';
import { sourceOf } from '../../../src/data/arrow/sources.ts';
import { writeJsonLines } from '../../../src/data/text/json-writer.ts';
import { parseTypes } from '../../../src/data/text/parse-types.ts';
import { builtInFormat, numberValue, parseFormat } from '../../../src/data/xlsx/cell-values.ts';
import { readXlsx, type XlsxOptions } from '../../../src/data/xlsx-reader.ts';
import { type Cell, partsOf, rowsOf, styled, type WorkbookParts, workbookOf, zipOf } from './workbooks.ts';

const directory = mkdtempSync(join(tmpdir(), 'polaris-xlsx-'));
afterAll(() => rmSync(directory, { recursive: true }));

async function read(file: Uint8Array, options: Partial<XlsxOptions> = {}) {
  let warnings: readonly string[] = [];
  const onWarnings = (all: readonly string[]): void => {
    warnings = all;
  };
  const all = { spoolPath: join(directory, 'file'), spoolBytesMax: 1_024 * MIB, onWarnings, ...options };
  const batches: RecordBatch[] = [];
  try {
    for await (const batch of readXlsx(sourceOf(file), all)) batches.push(batch);
  } finally {
    expect(readdirSync(directory)).toEqual([]);
  }
  const lines = (await readText(writeJsonLines(sourceOf(...batches)))).split('\n').filter(Boolean);
  const types = batches[0]!.schema.fields.map(({ type }) => typeText(type));
  return { rows: lines.map((line) => JSON.parse(line) as Record<string, unknown>), types, warnings };
}

function sheet(rows: readonly (readonly Cell[])[], parts: Partial<WorkbookParts> = {}): Buffer {
  return workbookOf({ sheets: { Data: rowsOf(...rows) }, ...parts });
}

describe('a number with a format', () => {
  test.each<[string | number, number | string, string, string]>([
    [14, 46_027, 'date', '2026-01-05'],
    [14, 46_027.5, 'timestamp', '2026-01-05T12:00:00'],
    [22, '46027.5729166667', 'timestamp', '2026-01-05T13:45:00'],
    [22, 46_027.999_999_999_9, 'timestamp', '2026-01-06'],
    ['dd/mm/yyyy\\ hh:mm:ss.000', 46_027.000_001_423_6, 'timestamp', '2026-01-05T00:00:00.123'],
    ['[$-F800]dddd\\,\\ mmmm\\ dd\\,\\ yyyy', 46_027, 'date', '2026-01-05'],
    ['YYYY-MM-DD;@', 46_027, 'date', '2026-01-05'],
    ['mmmm', 46_027, 'date', '2026-01-05'],
    [31, 46_027, 'date', '2026-01-05'],
    [14, 1, 'date', '1900-01-01'],
    [14, 59, 'date', '1900-02-28'],
    [14, 60, 'text', '1900-02-29'],
    [14, 61, 'date', '1900-03-01'],
    [14, -1, 'date', '1899-12-29'],
    [14, 20_260_105, 'integer', '20260105'],
    ['h:mm AM/PM', 0.75, 'text', '18:00:00'],
    [21, 0, 'text', '00:00:00'],
    ['[h]:mm', 1.5, 'text', '36:00:00'],
    [46, -0.25, 'text', '-06:00:00'],
    ['00000', 2_134, 'text', '02134'],
    ['000\\-00\\-0000', 12_345_678, 'text', '012-34-5678'],
    ['h:mm', 1.5, 'text', '36:00:00'],
    ['h:mm', 46_027.5, 'timestamp', '2026-01-05T12:00:00'],
    ['[<=99999]00000;00000\\-0000', 2_134, 'text', '02134'],
    ['[<=99999]00000;00000\\-0000', 21_341_234, 'text', '02134-1234'],
    ['[$-407]00000_)', 1_067, 'text', '01067'],
    ['[$€-407]00', 7, 'integer', '7'],
    ['0.0;00', 7, 'integer', '7'],
    ['000', 12_345, 'text', '12345'],
    ['000', 1.5, 'float', '1.5'],
    ['0.0%', 0.125, 'float', '0.125'],
    ['#,##0.00 "days";[Red]\\-#,##0.00', 3, 'integer', '3'],
    ['0.0 m', 3, 'integer', '3'],
    ['General" h"', 3, 'integer', '3'],
    ['_-* "-"_-;[$USD]@', 3, 'integer', '3'],
    [0, '1200.4999999999999999', 'float', '1200.5'],
    [0, '1.0', 'integer', '1'],
    [0, '1234567890123456789', 'long', '1234567890123456789'],
    [0, '1E+20', 'float', '1e+20'],
  ])('%s of %s is the %s %s', (code, stored, kind, text) => {
    const format = typeof code === 'number' ? builtInFormat(code) : parseFormat(code);
    expect(numberValue(String(stored), format, false)).toMatchObject({ kind, text });
  });

  test('counts from 1904 if the workbook says so', async () => {
    const file = sheet([['day'], [styled(44_565)], [styled(0)]], { formats: [14], is1904: true });
    expect((await read(file)).rows).toEqual([{ day: '2026-01-05' }, { day: '1904-01-01' }]);
  });
});

describe('cells', () => {
  test('give their types to the columns, and an empty one is null', async () => {
    const file = sheet(
      [
        ['id', 'price', 'paid', 'day', 'at', 'zip', 'code', 'mixed'],
        [1, 2, '<c t="b"><v>1</v></c>', styled(46_027), styled(46_027, 2), styled(2_134, 3), '1.10', 7],
        [2, 2.5, '<c t="b"><v>0</v></c>', '<c t="d"><v>2026-01-06</v></c>', styled(46_027.5, 2), '10115', '12', 'x'],
        [3, ' '],
      ],
      { formats: [14, 22, '00000'] },
    );
    const { rows, types, warnings } = await read(file);
    expect(types).toEqual([
      'int64',
      'float64',
      'bool',
      'date32',
      expect.stringMatching(/^timestamp/),
      'utf8',
      'utf8',
      'utf8',
    ]);
    expect(rows.map(Object.values)).toEqual([
      [1, 2, true, '2026-01-05', expect.stringMatching(/^2026-01-05T00:00:00/), '02134', '1.10', '7'],
      [2, 2.5, false, '2026-01-06', expect.stringMatching(/^2026-01-05T12:00:00/), '10115', '12', 'x'],
      [3, null, null, null, null, null, null, null],
    ]);
    expect(warnings).toEqual([]);
  });

  test('have shared, inline and rich texts, without their phonetic reading', async () => {
    const rich =
      '<r><rPr><b/></rPr><t>Bob </t></r>\n  <r><t>Müller</t></r><rPh><t>ボ</t></rPh><rPh><r><t>ブ</t></r></rPh>';
    const strings = ['<t>name</t>', rich, '<t>a, "b"\r\nc_x000D_ &amp;lt; &#128512; _x005F_x0041_</t>'];
    const shared = (index: number) => `<c t="s"><v>${index}</v></c>`;
    const inline = [`<c t="inlineStr"><is>${rich}</is></c>`, '<c t="inlineStr"><is><t><![CDATA[<b>]]></t></is></c>'];
    const { rows } = await read(
      sheet(
        [shared(0), shared(1), shared(2), ...inline].map((cell) => [cell]),
        { strings },
      ),
    );
    expect(rows.map(({ name }) => name)).toEqual(['Bob Müller', 'a, "b"\nc\r &lt; 😀 _x0041_', 'Bob Müller', '<b>']);
  });

  test('have the stored result of a formula; errors are null, with a warning', async () => {
    const cells = [
      '<c><f>1+1</f><v>2</v></c>',
      '<c t="e"><f>1/0</f><v>#DIV/0!</v></c>',
      '<c t="e"><v>#N/A</v></c>',
      '<c t="str"><f>""</f><v></v></c>',
    ];
    const { rows, warnings } = await read(sheet([['id', 'n'], ...cells.map((cell, at) => [at, cell])]));
    expect(rows.map(({ n }) => n)).toEqual([2, null, null, null]);
    expect(warnings).toEqual(['Cells with an error have no value: B3 ("#DIV/0!") and 1 more are read as null.']);
  });

  test('with a formula that has no result are refused, unless they stand above the table', async () => {
    const formula = '<c><f>A2</f><v></v></c>';
    const rows = Array.from({ length: 20 }, (_, id) => [id, 1]);
    await expect(
      read(
        sheet([
          ['id', 'n'],
          [1, formula],
        ]),
      ),
    ).rejects.toThrow(/cell B2 has no stored result.*save it/);
    await expect(read(sheet([['id', 'n'], ...rows, [1, formula]]))).rejects.toThrow('cell B22 has no stored result');
    await expect(read(sheet([['id', formula], ...rows]))).rejects.toThrow('cell B1 has no stored result');
    expect((await read(sheet([[formula], [], ['id', 'n'], ...rows]))).rows).toHaveLength(20);
    expect((await read(sheet([['Sum', formula], ['id', 'n'], ...rows]), { skipRows: 1 })).rows).toHaveLength(20);
  });

  test('with an error are a row, even alone', async () => {
    const error = '<c t="e"><v>#N/A</v></c>';
    expect((await read(sheet([['a'], ['x'], [error], ['y']]))).rows).toEqual([{ a: 'x' }, { a: null }, { a: 'y' }]);
    const { rows } = await read(
      sheet([
        [error, error],
        [1, 2],
      ]),
      { header: false },
    );
    expect(rows.map(Object.values)).toEqual([
      [null, null],
      [1, 2],
    ]);
  });

  test('have no result in the 0 of a workbook that was never calculated', async () => {
    const parts = partsOf({
      sheets: { a: rowsOf(['a', 'b', 'c'], [0, '<c><f>1+1</f><v>0</v></c>', '<c><f>2</f><v>2</v></c>']) },
    });
    expect(await read(zipOf(parts))).toMatchObject({ rows: [{ a: 0, b: 0, c: 2 }], warnings: [] });
    const main = parts['xl/workbook.xml']!.replace('</workbook>', '<calcPr fullCalcOnLoad="1"/>$&');
    await expect(read(zipOf({ ...parts, 'xl/workbook.xml': main }))).rejects.toThrow('B2 has no stored result');
  });

  test.each<Partial<XlsxOptions>>([{ detect: 'all' }, { types: { kg: 'float64' } }, { decimalMark: 'comma' }])(
    'with a number keep it beside texts with a decimal comma, with %j',
    async (options) => {
      const { rows, warnings } = await read(sheet([['kg'], [1.125], ['1,5'], ['2.500'], [0.5]]), options);
      expect(rows.map(({ kg }) => kg)).toEqual([1.125, 1.5, 2_500, 0.5]);
      expect(warnings).toEqual([]);
    },
  );

  test('with a number are never ambiguous, and keep their point as text', async () => {
    const file = sheet([
      ['a', 'b'],
      [1.234, '1,5'],
    ]);
    expect((await read(file, { detect: 'all', types: { a: 'decimal' } })).rows).toEqual([{ a: '1.234', b: 1.5 }]);
    expect((await read(file, { decimalMark: 'comma', types: { a: 'utf8' } })).rows[0]).toMatchObject({ a: '1.234' });
  });

  test('of a late row decide the type, and other tasks run meanwhile', async () => {
    const rows = Array.from({ length: 12_000 }, (_, at) => [at]);
    let turns = 0;
    const turn = (): void => {
      turns++;
      next = setImmediate(turn);
    };
    let next = setImmediate(turn);
    const table = await read(workbookOf({ sheets: { a: rowsOf(['n'], ...rows, ['n/a']) } }, { isStored: true }));
    clearImmediate(next);
    expect([table.types, table.rows.length, table.rows.at(-2)]).toEqual([['utf8'], 12_001, { n: '11999' }]);
    expect(turns).toBeGreaterThan(5);
  });

  test('are found with prefixes, in UTF-16, and in parts of any case', async () => {
    const { 'xl/worksheets/sheet0.xml': xml = '', ...parts } = partsOf({ sheets: { a: rowsOf(['ü'], [1]) } });
    const prefixed = Buffer.from(`\uFEFF${xml.replace(/<(\/?)(?=\w)/g, '<$1x:')}`, 'utf16le');
    expect((await read(zipOf({ ...parts, 'XL/Worksheets/Sheet0.xml': prefixed }))).rows).toEqual([{ ü: 1 }]);
  });
});

describe('the table of a sheet', () => {
  const table: Cell[][] = [['id', 'name', 'city', 'n'], [1, 'Ann'], [], [null, null], [2, 'Bob', 'Ulm', 5]];
  const expected = [
    { id: 1, name: 'Ann', city: null, n: null },
    { id: 2, name: 'Bob', city: 'Ulm', n: 5 },
  ];

  test.each<[string, Cell[][], number]>([
    ['below empty rows, and right of empty columns', [[], [' '], ...table.map((row) => [null, null, ...row])], 0],
    ['directly below a title', [['Customers; all'], ...table], 1],
    ['below titles and an empty row', [['Customers'], ['As of', 46_027], [], ...table], 1],
    ['right of its title', [['Customers'], [], ...table.map((row) => [null, ...row])], 1],
  ])('is found %s', async (_, rows, titles) => {
    const found = await read(sheet(rows));
    expect(found.rows).toEqual(expected);
    expect(found.warnings).toEqual(
      new Array(titles).fill(expect.stringMatching(/^Rows? 1 \("Customers.*skipped as a title/)),
    );
  });

  test('keeps the rows above a note beside a list', async () => {
    const list = sheet([['name'], ['alice'], ['bob'], ['carol', 'left'], ['dave'], ['eve']]);
    expect((await read(list)).rows.map(({ name }) => name)).toEqual(['alice', 'bob', 'carol', 'dave', 'eve']);
    const headless = sheet([['alice'], [], ['bob', 'vip'], ['carol', 'new']]);
    expect((await read(headless, { header: false })).rows).toHaveLength(3);
  });

  test('is refused if its first row may be a title or the header', async () => {
    const file = sheet([['name'], ['alice', 'vip'], ['bob', 'new']]);
    await expect(read(file)).rejects.toThrow(/Row 1 \("name"\) may be the header, or a title.*--header/);
    expect((await read(file, { header: true })).rows.map(({ name }) => name)).toEqual(['alice', 'bob']);
  });

  test('begins in its first row if the user says so, unless that is one cell above an empty row', async () => {
    const notes = sheet([['name'], ['alice', 'vip'], ['bob', 5], ['carol', 6]]);
    expect((await read(notes, { header: true })).rows).toHaveLength(3);
    const apart = sheet([['name', 'city'], [], ['alice', 'Ulm', 'vip', 'call'], ['bob', 'Rom', 'new', 'write']]);
    await expect(read(apart)).rejects.toThrow('may be the header, or a title');
    expect((await read(apart, { header: true })).rows.map(({ name }) => name)).toEqual(['alice', 'bob']);
    expect((await read(sheet([['Customers'], [], ...table]), { header: true })).rows).toEqual(expected);
  });

  test('below the details of an account is named in a refusal', async () => {
    const file = sheet([
      ['Account', 'DE12'],
      ['Balance', 12.5],
      ['Day', 'Text', 'Sum'],
      ['Mon', 'a', -3],
      ['Tue', 'b', 1],
    ]);
    await expect(read(file)).rejects.toThrow('Line 3 ("Day,Text,Sum") looks like the header');
    expect((await read(file, { skipRows: 2 })).rows).toHaveLength(2);
  });

  test('has number cells for which no decimal mark is advised', async () => {
    await expect(read(sheet([['n'], [1.125]]), { types: parseTypes('n:int64') })).rejects.toThrow(
      'is not int64; set the type',
    );
  });

  test('keeps a header that lacks names', async () => {
    expect(
      (
        await read(
          sheet([
            [null, 'city'],
            ['a', 'Ulm'],
            ['b', 'Rom'],
          ]),
        )
      ).rows,
    ).toHaveLength(2);
    expect((await read(sheet([['id'], [1, 'late'], [2]]))).rows).toEqual([
      { id: 1, column_2: 'late' },
      { id: 2, column_2: null },
    ]);
  });

  test('counts the empty rows between its rows, and keeps them on request', async () => {
    const file = sheet([['name'], ['ada'], [], [], ['bob'], []]);
    expect((await read(file, { asWritten: true })).warnings).toEqual([
      expect.stringMatching(/2 empty lines are left out.*empty-lines/),
    ]);
    const { rows, warnings } = await read(file, { asWritten: true, emptyLines: true });
    expect([rows.map(({ name }) => name), warnings]).toEqual([['ada', null, null, 'bob'], []]);
  });

  test('has no row for an empty one, however far the next is', async () => {
    const rows = `${rowsOf(['id'], [1])}<row r="1048576"><c r="A1048576"><v>2</v></c><c r="XFD1048576" s="0"/></row>`;
    expect((await read(workbookOf({ sheets: { a: rows } }))).rows).toEqual([{ id: 1 }, { id: 2 }]);
  });

  test('takes the options of CSV, whose messages count rows', async () => {
    const ids = sheet([[1_001], [1_002], [1_003]]);
    await expect(read(ids)).rejects.toThrow('--no-header');
    expect((await read(ids, { header: false })).rows).toHaveLength(3);
    expect((await read(ids, { header: true })).rows).toEqual([{ 1001: 1_002 }, { 1001: 1_003 }]);
    const file = sheet([['note', 'n', 'sum', 'day'], ['a\nb', 1, 1.234, '2026-01-05'], [], ['c', 2, '1.200,50', 'NA']]);
    const typed = await read(file, { types: parseTypes('n:utf8,sum:float64'), decimalMark: 'comma', detect: 'all' });
    expect(typed.types).toEqual(['utf8', 'utf8', 'float64', 'date32']);
    expect(typed.rows.map(({ sum }) => sum)).toEqual([1.234, 1_200.5]);
    await expect(
      read(sheet([['a', 'n'], ['x\ny', 1], [], ['z', 'q']]), { types: parseTypes('n:int64') }),
    ).rejects.toThrow('Line 4, column "n"');
  });
});

describe('of several sheets', () => {
  const only = (value: number): string => rowsOf(['n'], [value]);
  const file = workbookOf({ sheets: { '.lists': only(0), Empty: '', 'R&amp;D': only(1), March: only(2) } });

  test('the first visible one with values is read, and the others are named', async () => {
    expect(await read(file)).toMatchObject({
      rows: [{ n: 1 }],
      warnings: [expect.stringContaining('The sheet "R&D" is read, and not "March"; choose one with --sheet')],
    });
  });

  test.each([
    ['march', 2],
    ['2', 1],
    ['.lists', 0],
  ])('%s can be chosen', async (name, n) => {
    expect(await read(file, { sheet: name })).toMatchObject({ rows: [{ n }], warnings: [] });
  });

  test.each([['April', 'no sheet "April"; it has ".lists" (hidden), "Empty", "R&D", "March"']])(
    '%s is refused',
    async (name, why) => {
      await expect(read(file, { sheet: name })).rejects.toThrow(why);
    },
  );
});

describe('a file is refused', () => {
  const good = { sheets: { a: rowsOf(['n'], [1]) } };
  const withRows = (rows: string, parts = {}) => workbookOf({ sheets: { a: rows }, ...parts });
  const far = (column: string) => `<row><c r="${column}1"><v>1</v></c></row>`;

  test.each<[string, () => Buffer, string]>([
    ['if it is xls', () => Buffer.from('d0cf11e0a1b11ae1', 'hex'), 'an xls workbook, or has a password; save it'],
    ['if it is ods', () => zipOf({ mimetype: '', 'content.xml': '' }), 'such as ods; save it as xlsx or CSV'],
    ['if it is another archive', () => zipOf({ 'a.csv': 'n\n1\n' }), 'no xlsx workbook; unpack it'],
    ['if it is CSV', () => Buffer.from('n\n1\n'), 'send it as csv'],
    ['if it is empty', () => Buffer.alloc(0), 'no xlsx workbook'],
    ['if it is truncated', () => workbookOf(good).subarray(0, 500), 'damaged or truncated'],
    ['for a wrong checksum', () => workbookOf(good, { checksum: 1 }), 'wrong checksum'],
    ['for a part that claims to be a bomb', () => workbookOf(good, { size: 1_000 * MIB }), 'more than 200 times'],
    ['for a part that is larger than it claims', () => workbookOf(good, { size: 10 }), 'too many bytes'],
    ['for a part beyond the limit', () => workbookOf(good, { size: 2_000 * MIB }), 'more than 1073741824 bytes'],
    [
      'for a cell in the far corner',
      () => withRows('<row r="1048576"><c r="XFD1048576"><v>1</v></c></row>'),
      'Cell XFD1048576',
    ],
    [
      'for many rows that one cell makes wide',
      () => withRows(far('FAN') + far('A').repeat(5_000)),
      'more than 200 times',
    ],
    [
      'for one long text in many cells',
      () => withRows('<row><c t="s"><v>0</v></c></row>'.repeat(600), { strings: [`<t>${'x'.repeat(30_000)}</t>`] }),
      'more than 200 times',
    ],
    ['for an endless text', () => withRows(rowsOf(['x'.repeat(2 * MIB)])), 'more than 1048576 characters'],
    ['for endless nesting', () => withRows('<a>'.repeat(200)), 'more than 100 levels'],
    ['for entities', () => withRows('<!DOCTYPE a [<!ENTITY b "c">]>'), 'a document type'],
    ['for broken XML', () => withRows('<row><c></row>'), 'not valid XML'],
    ['for a missing text', () => withRows('<row><c t="s"><v>7</v></c></row>'), 'cell A1 refers to a text'],
    ['for rows out of order', () => withRows('<row r="2"/><row r="1"/>'), 'follows row 2'],
    ['for cells out of order', () => withRows('<row><c r="B1"/><c r="A1"/></row>'), 'out of order'],
  ])('%s', async (_, file, why) => {
    await expect(read(file())).rejects.toMatchObject({ name: 'PolarisError', detail: expect.stringContaining(why) });
  });
});
