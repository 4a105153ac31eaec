/**
 * Reading and writing CSV.
 */
import {
  Binary,
  Bool,
  DateDay,
  Decimal,
  Duration,
  Field,
  Float64,
  Int64,
  List,
  Struct,
  Timestamp,
  TimeUnit,
  Utf8,
} from 'apache-arrow';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { LINE_BYTES_MAX } from '../../src/base/limits.ts';
import { structOf } from '../../src/data/arrow/column-values.ts';
import { describeSchema } from '../../src/data/arrow/table-schema.ts';
import { readCsv } from '../../src/data/text/csv-reader.ts';
import { writeCsv } from '../../src/data/text/csv-writer.ts';
import { INFER_ROWS_MAX } from '../../src/data/text/row-chunks.ts';
import { cellKind, type GivenTypes, mergeKinds, parseCell, typeOfKind } from '../../src/data/text/text-cells.ts';
import { nightly, runsOfTier } from '../support/tiers.ts';
import {
  batchesOf,
  bytesOfAll,
  collect,
  inPieces,
  LEAVES,
  SEED,
  stored,
  type Table,
  tableOf,
  tables,
  valuesOfAll,
} from './arbitrary.ts';

async function read(text: string, types?: GivenTypes, size = 5) {
  const batches = await collect(readCsv(inPieces(Buffer.from(text), size), types));
  return { schema: describeSchema(batches[0]!.schema), values: await valuesOfAll(batchesOf(...batches)) };
}

const writeTable = async ({ batch }: Table) => Buffer.from(await bytesOfAll(writeCsv(batchesOf(batch)))).toString();

describe('reading CSV', () => {
  test.each([
    ['12E3', '12000'],
    ...['1.10', '2.0', '.5', '0.0000001', 'inf', '1,5', 'tRUE', '007', '+1', '10', '-0', '1e+3'].map((cell) => [
      cell,
      null,
    ]),
  ])('the cell %s is reported as a code that is read as %s', async (cell, read) => {
    let changed: readonly unknown[] | null = null;
    const source = inPieces(Buffer.from(`n;a\n1;\n2;${cell}\n3;${cell}\n`), 5);
    await collect(
      readCsv(source, {}, undefined, (cells) => {
        changed = cells;
      }),
    );
    expect(changed).toMatchObject(read === null ? [] : [{ column: 'a', line: 3, cell, read }]);
  });

  test('column types are inferred from the cells', async () => {
    expect(await read('i,f,b,t,zip,e\n1,1,true,x,007,\n-2,2.5,FALSE,y,1,\n"",,,,,\n')).toEqual({
      schema: 'i: int64, f: float64, b: bool, t: utf8, zip: utf8, e: utf8',
      values: [
        [1n, -2n, null],
        [1, 2.5, null],
        [true, false, null],
        ['x', 'y', ''],
        ['007', '1', ''],
        ['', '', ''],
      ],
    });
  });

  test.each([
    ['9223372036854775807', 'int64'],
    ['-9223372036854775808', 'int64'],
    ['9223372036854775808', 'utf8'],
    ['-0', 'float64'],
    ['+1', 'utf8'],
    ['1e5', 'float64'],
    ['NaN', 'float64'],
    ['-inf', 'float64'],
    ['00.5', 'utf8'],
    ['0x10', 'utf8'],
    ['1_000', 'utf8'],
    ['yes', 'utf8'],
    [' 1', 'utf8'],
    ['2026-11-21', 'utf8'],
  ])('%s is inferred as %s', async (cell, type) => {
    expect((await read(`x\n${cell}\n`)).schema).toBe(`x: ${type}`);
  });

  test('given types are used instead of inferred ones', async () => {
    const types = { a: 'utf8', b: 'float64', c: 'int64' } as const;
    expect(await read('a,b,c\n1,2,+007\n', types)).toEqual({
      schema: 'a: utf8, b: float64, c: int64',
      values: [['1'], [2], [7n]],
    });
  });

  test('quoted cells may contain commas, line ends and quotes, or be empty', async () => {
    const text = 'a,"b ""c"""\r\n"1,2","x\r\ny"\r\n"","z""z"\r\n5" pipe,q\r\n';
    for (let size = 1; size < 12; size++) {
      expect(await read(text, {}, size)).toEqual({
        schema: 'a: utf8, "b \\"c\\"": utf8',
        values: [
          ['1,2', '', '5" pipe'],
          ['x\r\ny', 'z"z', 'q'],
        ],
      });
    }
  });

  // Each differs from a comma or a line feed in one bit.
  test.each(['-', '\u000b', '¬', 'Ċ'])(
    'cells of any length end at the first separator, also beside %j',
    async (like) => {
      const cells = Array.from({ length: 10 }, (_, length) => like.repeat(length));
      const rows = cells.flatMap((one) => cells.map((other) => [one, other, like]));
      const text = ['a,b,c', ...rows.map((row) => row.join(','))].join('\n');
      const { values } = await read(text, { a: 'utf8', b: 'utf8', c: 'utf8' }, 1_000);
      expect(values).toEqual([0, 1, 2].map((column) => rows.map((row) => row[column])));
    },
  );

  test('an empty line is a null in a table of one column, and is skipped in others', async () => {
    expect((await read('a\n\n1\n\r\n2\n')).values).toEqual([[null, 1n, null, 2n]]);
    expect((await read('a,b\n\n1,2\n\r\n3,4\n\n')).values).toEqual([
      [1n, 3n],
      [2n, 4n],
    ]);
  });

  test('the last line needs no line end', async () => {
    expect((await read('a\n1\n2')).values).toEqual([[1n, 2n]]);
    expect((await read('a,b\n1,')).values).toEqual([[1n], ['']]);
    expect(await read('a,b')).toEqual({ schema: 'a: utf8, b: utf8', values: [[], []] });
    expect(await read('\ufeffa\n1')).toEqual({ schema: 'a: int64', values: [[1n]] });
  });

  test.each([',', ';'])('a header may end with the separator %s although no row does', async (separator) => {
    const text = 'a,b,\n1,x\n2,y\n'.replaceAll(',', separator);
    expect(await read(text)).toEqual(await read('a,b\n1,x\n2,y\n'));
  });

  test.each([
    [
      '"Card:";"0";\n\n"Balance:";"0 EUR";\n"Day";"Text";"Amount";\n"02.01.2019";"Tea";"-3,50";\n"03.01.2019";"Tea";"-2,50";\n',
      'The table seems to begin in line 4 ("Day,Text,Amount,"); pass over the text above it with --skip-rows 3 (skipRows in HTTP and the SDK).',
    ],
    [
      'a,b\n1,2\n3\n',
      'Line 3 has 1 cell, but the header in line 1 ("a,b") has 2; check for missing separators or quotes, and pass over text above the header with --skip-rows.',
    ],
    [
      'Report\na,b\n1,2\n',
      'Line 2 has 2 cells, but the header in line 1 ("Report") has 1; check for missing separators or quotes, and pass over text above the header with --skip-rows.',
    ],
    [
      'a,b\n1,"2\n\n',
      'Line 2: a quoted cell of this row has no closing quote; add --no-quotes if quotes are ordinary characters (quotes=false in HTTP and the SDK).',
    ],
    [
      'a,b\n\n1,"2" 3\n',
      'Line 3: there is text after the closing quote of a cell; write quotes inside a cell twice, or add --no-quotes if quotes are ordinary characters (quotes=false in HTTP and the SDK).',
    ],
  ])('%j is refused with the line number', async (text, detail) => {
    for (const size of [1, 3, 100])
      await expect(read(text, {}, size)).rejects.toMatchObject({ code: 'BAD_DATA', detail });
  });

  test('columns without a name or with a repeated one get a name of their own', async () => {
    expect((await read(',id,id,id_2,\n1,2,3,4,\n')).schema).toBe(
      'column_1: int64, id: int64, id_3: int64, id_2: int64, column_5: utf8',
    );
  });

  test('a table that was copied with its Markdown fence is refused', async () => {
    const detail = expect.stringContaining('Markdown');
    await expect(read('```tsv\na\tb\n1\t2\n```\n')).rejects.toMatchObject({ code: 'BAD_DATA', detail });
  });

  test('types for unknown columns are refused', async () => {
    await expect(read('a\n1\n', { b: 'int64' })).rejects.toMatchObject({ code: 'BAD_DATA' });
  });

  test.each([
    ['semicolons', 'id;name\n1;x\n2;y\n', 'id: int64, name: utf8', 2],
    ['semicolons and commas', 'id;name, first\n1;x, y\n2;z, a\n', 'id: int64, "name, first": utf8', 2],
    ['decimal commas', 'id;price\n1;1,50\n2;7,25\n', 'id: int64, price: float64', 2],
    ['a row that is too short', 'id;name;x\n1;x;3\n2;y;4\n', 'id: int64, name: utf8, x: int64', 2],
    ['a space after each separator', 'id, name, x\n1, "x, y", 2\n', 'id: int64, name: utf8, x: int64', 1],
    ['spaces around names', 'id ;" name "; x\n1;x;2\n', 'id: int64, " name ": utf8, x: int64', 1],
    ['a line of spaces', 'id,name\n1,x\n  \n', 'id: int64, name: utf8', 1],
    ['tabs', 'id\tname\n1\tx, y\n', 'id: int64, name: utf8', 1],
    ['bars', 'id|name\n1|x\n', 'id: int64, name: utf8', 1],
    ['commas and a semicolon', 'id,name\n1,x;y\n2,"z\n;"\n', 'id: int64, name: utf8', 2],
    ['one column of sentences', 'note\n"x, y"\na; b\n', 'note: utf8', 2],
    ['the separator in the first line', 'sep=;\r\nid;name\r\n1;x\r\n', 'id: int64, name: utf8', 1],
    ['CR as line end', 'id,name\r1,x\r2,"y\rz"\r', 'id: int64, name: utf8', 2],
    ['CR CR LF as line end', 'id\r\r\n1\r\r\n"2"\r\r\n', 'id: int64', 2],
    ['a title', 'Report 2024\n\nid,name\n1,x\n', 'id: int64, name: utf8', 1],
    ['a title in a spreadsheet', 'Report 2024;\nall regions;\n;\nid;name\n1;x\n', 'id: int64, name: utf8', 1],
    ['comments', '# made by x\n## v2\nid,name\n1,x\n', 'id: int64, name: utf8', 1],
    ['a name that begins with #', '#,name\n1,x\n', '"#": int64, name: utf8', 1],
    ['a name that begins with # above an empty row', '#,name\n\n1,x\n', '"#": int64, name: utf8', 1],
    ['comments above a name that begins with #', '##by=x,y\n##v2\n#id\tname\n1\tx\n', '"#id": int64, name: utf8', 1],
    ['an empty row among sentences', 'note\nx\n\na; b\nc; d\n', 'note: utf8', 4],
    ['an empty row above a list', 'note\nx\n\na|b\n', 'note: utf8', 3],
    ['an empty first row', 'id,name\n\n1,x\n', 'id: int64, name: utf8', 1],
    ['an empty first row below an index', ',name\n\n1,x\n', 'column_1: int64, name: utf8', 1],
  ])('a file with %s is read', async (_what, text, schema, rows) => {
    for (const size of [1, 3, 100]) {
      const table = await read(text, {}, size);
      expect([table.schema, table.values[0]!.length]).toEqual([schema, rows]);
    }
  });

  test.each([
    ['007', 'utf8', '1', '007'],
    ['1.5', 'float64', 1, 1.5],
    ['x', 'utf8', '1', 'x'],
    ['true', 'utf8', '1', 'true'],
  ])('a later %s gives the whole column the type %s', async (cell, type, first, last) => {
    const text = `n,e\n${'1,\n'.repeat(INFER_ROWS_MAX)}${cell},2\n`;
    const table = await stored('csv', text);
    expect(table.schema).toBe(`n: ${type}, e: int64`);
    const [n, e] = table.values;
    expect([n!.length, n![0], n!.at(-1)]).toEqual([INFER_ROWS_MAX + 1, first, last]);
    expect([e![0], e!.at(-1)]).toEqual([null, 2n]);
  });

  test('a long file with a late type is read to its end', async () => {
    const rows = 300_000;
    const { schema, values } = await stored('csv', `n\n${'12345\n'.repeat(rows)}1.5\n`);
    expect([schema, values[0]!.length]).toEqual(['n: float64', rows + 1]);
  });

  test('a later cell that does not fit a given type is refused with line, column, value and solution', async () => {
    const text = `n,t\n${'1,x\n'.repeat(INFER_ROWS_MAX)}1.5,x\n`;
    await expect(stored('csv', text, { n: 'int64' })).rejects.toMatchObject({
      code: 'BAD_DATA',
      detail:
        `Line ${INFER_ROWS_MAX + 2}, column "n": "1.5" is not int64; ` +
        'set the type of the column with types, for example "n:float64".',
    });
  });

  test.each([
    ['3,25', '1,234', '1000', [3.25, 1.234, 1000]],
    ['1.234,5', '-0,125', '1,5e3', [1234.5, -0.125, 1500]],
    ['1,234', 'x', '', ['1,234', 'x', '']],
    ['1,5', '1.5', '', ['1,5', '1.5', '']],
    ['1,5', '1.234', '', ['1,5', '1.234', '']],
    ['1,234,567', '1,5', '', ['1,234,567', '1,5', '']],
    ['00,5', '1,5', '', ['00,5', '1,5', '']],
    ['1,5', '12345678901234567', '', ['1,5', '12345678901234567', '']],
  ])('where the comma is no separator, %s, %s and %s become %j', async (one, two, three, values) => {
    expect((await read(`x;y\n${one};1\n${two};1\n${three};1\n`)).values[0]).toEqual(values);
    expect((await read(`x,y\n"${one}",1\n"${two}",1\n"${three}",1\n`)).values[0]).toEqual([one, two, three]);
  });

  test('a column that leaves the meaning of its commas open is refused, unless it is given as text', async () => {
    const text = 'x;y\n5;1\n1,234;1\n;1\n';
    await expect(stored('csv', text)).rejects.toMatchObject({
      code: 'BAD_DATA',
      detail: expect.stringMatching(/^Line 3, column "x": "1,234" may be 1.234 or 1234, .* "x:utf8"\.$/),
    });
    expect((await stored('csv', text, { x: 'utf8' })).values[0]).toEqual(['5', '1,234', '']);
  });

  test.each([
    ['beside integers', 'x;y\n750;a\n;a\n2.500;a\n', 4],
    ['beside decimal commas', 'x;y\n2.500;0,5\n1.000;1\n', 2],
    ['beside decimal commas and tabs', 'x\ty\n750\t0,5\n2.500\t1\n', 3],
    ['after many integers', `x;y\n${'750;a\n'.repeat(INFER_ROWS_MAX)}2.500;a\n`, INFER_ROWS_MAX + 2],
  ])('with semicolons, points that may separate thousands are refused %s', async (_, text, line) => {
    await expect(stored('csv', text)).rejects.toMatchObject({
      code: 'BAD_DATA',
      detail:
        `Line ${line}, column "x": "2.500" may be 2.5 or 2500; for points between thousands add --decimal-mark comma (decimalMark in HTTP and the SDK), ` +
        'or for a decimal point set the type of the column with types, for example "x:float64".',
    });
    expect((await stored('csv', text, { x: 'float64' })).values[0]).toContain(2.5);
  });

  test.each([
    ['x;y\n1.659;a\n1.720;a\n', [1.659, 1.72]],
    ['x;y\n750;a\n2.500;a\n0.500;a\n', [750, 2.5, 0.5]],
    ['x;y\n5;a\n1.234;a\n', [5, 1.234]],
    ['x;y\n1000;a\n2.500;a\n', [1000, 2.5]],
    ['x,y\n750,a\n2.500,a\n', [750, 2.5]],
    ['x\ty\n750\ta\n2.500\ta\n', [750, 2.5]],
  ])('the points of %j are decimal ones', async (text, values) => {
    expect((await stored('csv', text)).values[0]).toEqual(values);
  });

  test('a column given as float64 may have decimal commas if other cells tell what they mean', async () => {
    const types = { x: 'float64' } as const;
    expect((await stored('csv', 'x,y\n"1,5",1\n"1,234",1\n', types)).values[0]).toEqual([1.5, 1.234]);
    const late = `x;y\n${'1,234;1\n'.repeat(INFER_ROWS_MAX)}0,5;1\n`;
    expect((await stored('csv', late, types)).values[0]!.slice(-2)).toEqual([1.234, 0.5]);
    await expect(stored('csv', 'x;y\n7;1\n1,234;1\n', types)).rejects.toMatchObject({
      detail:
        'Line 3, column "x": "1,234" may be 1.234 or 1234, and no other cell of the column tells which; ' +
        'add --decimal-mark point or --decimal-mark comma (decimalMark in HTTP and the SDK); set the type of the column with types, for example "x:utf8".',
    });
    await expect(stored('csv', 'x;y\n1.5;1\n1,5;1\n', types)).rejects.toMatchObject({
      detail: expect.stringMatching(/^Line 3, column "x": "1,5" has a decimal comma, and other cells /),
    });
  });

  test('each cell has the value that its text has alone, whatever stands around it', async () => {
    const cell = fc.oneof(
      fc.constantFrom('', '0', '-0', '-', '.5', '5.', '007', '+1', '1e5', 'nan', '-inf', 'TRUE', 'false', 'é😀', '1-2'),
      fc.constantFrom('123456789012345', '-12345678901234567', '9223372036854775807', '9223372036854775808'),
      fc.constantFrom(
        'a"b',
        'a,b',
        'x\ny',
        '0.1',
        '-0.0',
        '99999999999999.9',
        '123456789.0123456',
        '12345678901234.56',
      ),
      fc.integer().map(String),
      fc.double().map(String),
      fc.integer().map((cents) => (cents / 100).toFixed(2)),
    );
    const column = fc.tuple(fc.array(cell, { minLength: 1, maxLength: 2 }), fc.array(cell, { maxLength: 1 }));
    const options = fc.record({ rows: fc.integer({ min: 2, max: 9 }), size: fc.integer({ min: 1, max: 40 }) });
    await fc.assert(
      fc.asyncProperty(fc.array(column, { minLength: 2, maxLength: 4 }), options, async (columns, { rows, size }) => {
        const cells = columns.map(([common, last]) =>
          Array.from(
            { length: rows },
            (_, row) => (row === rows - 1 ? last[0] : undefined) ?? common[row % common.length]!,
          ),
        );
        const lines = Array.from({ length: rows }, (_, row) =>
          cells.map((texts) => `"${texts[row]!.replaceAll('"', '""')}"`.replace(/^"([^",\n]+)"$/, '$1')).join(','),
        );
        const names = cells.map((_, at) => `c${at}`);
        const table = await read([names.join(','), ...lines].join('\r\n'), {}, size);
        const types = cells.map((texts) => typeOfKind(texts.map((text) => cellKind(text)).reduce(mergeKinds)));
        expect(table.schema).toBe(names.map((name, at) => `${name}: ${types[at]}`).join(', '));
        expect(table.values).toEqual(cells.map((texts, at) => texts.map((text) => parseCell(types[at]!, text))));
      }),
      { seed: SEED, numRuns: runsOfTier(500) },
    );
  });

  test('integers that a float cannot hold stay text beside floats', async () => {
    expect(await read('a,b\n1234567890123456789,1\nnan,nan\n')).toMatchObject({
      schema: 'a: utf8, b: float64',
      values: [
        ['1234567890123456789', 'nan'],
        [1, Number.NaN],
      ],
    });
  });

  // In the gate, limits.test.ts checks this limit with a line of text.
  test('a quoted cell above the maximum length of a row is refused', nightly(), async () => {
    await expect(
      read(`a\n"${`${'x'.repeat(1_023)}\n`.repeat(LINE_BYTES_MAX / 1_000)}`, {}, 1 << 20),
    ).rejects.toMatchObject({
      code: 'BAD_DATA',
      detail: expect.stringMatching(/^Line 2: .* a closing quote may be missing, or add --no-quotes/),
    });
  });

  test('invalid UTF-8 is refused with the line number', async () => {
    // With lines inside cells, and more than the layout is found by.
    const rows = '"1\n2"\n\n3\n'.repeat(20_000);
    for (const [text, line] of [
      ['a\nb\n', 3],
      [`a\n${rows}`, 80_002],
      [`a\n${rows}4`, 80_002],
    ] as const) {
      const bytes = Buffer.concat([Buffer.from(text), Buffer.of(0xff, 0x0a)]);
      for (const size of [1_000, 70_000, bytes.length]) {
        await expect(collect(readCsv(inPieces(bytes, size)))).rejects.toMatchObject({
          detail: expect.stringMatching(new RegExp(`^Line ${line} is not valid UTF-8; `)),
        });
      }
    }
  });
});

describe('writing CSV', () => {
  test('every type has a text form', async () => {
    const table = tableOf({
      'a,b': { type: new Utf8(), values: ['x', '', null, '"'] },
      f: { type: new Float64(), values: [1, -0, 1e21, Number.NaN] },
      i: { type: new Int64(), values: [2n ** 63n - 1n, null, 0n, -1n] },
      t: { type: new Timestamp(TimeUnit.NANOSECOND, 'UTC'), values: [1n, -1n, null, 1_700_000_000_123_456_789n] },
      d: { type: new DateDay(), values: [0, -1, 11_016, -719_528] },
      m: { type: new Decimal(2, 10, 128), values: [-5n, 12_345n, 0n, null] },
      y: { type: new Binary(), values: [Uint8Array.of(1, 2), Uint8Array.of(), null, null] },
      l: { type: new List(new Field('item', new Utf8(), true)), values: [['a', null], [], null, ['"']] },
      u: { type: new Duration(TimeUnit.MILLISECOND), values: [5n, null, null, null] },
    });
    expect(await writeTable(table)).toBe(
      [
        '"a,b",f,i,t,d,m,y,l,u',
        'x,1.0,9223372036854775807,1970-01-01T00:00:00.000000001Z,1970-01-01,-0.05,AQI=,"[""a"",null]",5',
        '"",-0.0,,1969-12-31T23:59:59.999999999Z,1969-12-31,123.45,,[],',
        ',1e+21,0,,2000-02-29,0.00,,,',
        '"""",NaN,-1,2023-11-14T22:13:20.123456789Z,0000-01-01,,,"[""\\""""]",',
        '',
      ].join('\n'),
    );
  });

  test('infinite dates and timestamps, as DuckDB exports them, are written by name', async () => {
    const table = tableOf({
      d: { type: new DateDay(), values: [2 ** 31 - 1, -(2 ** 31 - 1)] },
      t: { type: new Timestamp(TimeUnit.MICROSECOND, 'UTC'), values: [2n ** 63n - 1n, 1n - 2n ** 63n] },
    });
    expect(await writeTable(table)).toBe('d,t\ninfinity,infinity\n-infinity,-infinity\n');
  });

  test('text, 64-bit integers, floats and booleans are read back unchanged, except that null text becomes empty', async () => {
    const { utf8, int64, float64, bool } = LEAVES as Required<typeof LEAVES>;
    const kinds = { utf8: utf8!, int64: int64!, float64: float64!, bool: bool! };
    await fc.assert(
      fc.asyncProperty(tables(kinds), async (table) => {
        const [texts, ...others] = table.values;
        const bytes = await bytesOfAll(writeCsv(batchesOf(table.batch)));
        const types = { utf8: 'utf8', int64: 'int64', float64: 'float64', bool: 'bool' } as const;
        const back = await valuesOfAll(readCsv(inPieces(bytes), types));
        expect(back).toEqual([texts!.map((text) => text ?? ''), ...others]);
      }),
      { seed: SEED, numRuns: runsOfTier(100) },
    );
  });

  test('written names and texts are read back, whatever separators they contain', async () => {
    const word = fc.string({ unit: fc.constantFrom(...'ab ;|#\t,\n'), minLength: 1, maxLength: 6 });
    const table = fc.integer({ min: 2, max: 4 }).chain((columns) =>
      fc.tuple(
        fc.uniqueArray(word, { minLength: columns, maxLength: columns }),
        fc.array(fc.array(fc.oneof(word, fc.constant('')), { minLength: columns, maxLength: columns }), {
          maxLength: 6,
        }),
      ),
    );
    await fc.assert(
      fc.asyncProperty(table, async ([names, rows]) => {
        const columns = names.map((name, at) => [name, { type: new Utf8(), values: rows.map((row) => row[at]!) }]);
        const { batch, values } = tableOf(Object.fromEntries(columns));
        const source = inPieces(await bytesOfAll(writeCsv(batchesOf(batch))));
        // The lines of a cell may look like rows.
        const batches = await collect(readCsv(source, {}, undefined, undefined, { quotes: true }));
        expect(batches[0]!.schema.fields.map((field) => field.name)).toEqual(names);
        expect(await valuesOfAll(batchesOf(...batches))).toEqual(values);
      }),
      { seed: SEED, numRuns: runsOfTier(1_000) },
    );
  });

  test('written floats and integers are inferred as the same types', async () => {
    const { int64, float64 } = LEAVES as Required<typeof LEAVES>;
    await fc.assert(
      fc.asyncProperty(tables({ i: int64!, f: float64! }, { minRows: 1 }), async (table) => {
        if (table.values.some((column) => column.every((value) => value === null))) return;
        const batches = await collect(readCsv(inPieces(await bytesOfAll(writeCsv(batchesOf(table.batch))))));
        expect(describeSchema(batches[0]!.schema)).toBe('i: int64, f: float64');
        expect(await valuesOfAll(batchesOf(...batches))).toEqual(table.values);
      }),
      { seed: SEED, numRuns: runsOfTier(100) },
    );
  });

  test('a null in a table of one column is not an empty line', async () => {
    const table = tableOf({ x: { type: new Bool(), values: [null, true, null] } });
    const text = await writeTable(table);
    expect(text).toBe('x\n""\ntrue\n""\n');
    expect((await read(text)).values).toEqual([[null, true, null]]);
  });

  test('structs are JSON in a cell', async () => {
    const type = new Struct([new Field('a', new Int64(), true), new Field('b', new Utf8(), true)]);
    const struct = structOf(['a', 'b'], (at) => [2n ** 60n, 'x'][at]!);
    expect(await writeTable(tableOf({ s: { type, values: [struct] } }))).toBe(
      's\n"{""a"":""1152921504606846976"",""b"":""x""}"\n',
    );
  });
});
