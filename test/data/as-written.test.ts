/** Values of CSV and JSON that keep their spelling. */
import { randomUUID } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Table, tableFromArrays, Utf8, vectorFromArray } from 'apache-arrow';
import { expect, test } from 'vitest';
import { fillBody } from '../../jobs/http/bodies.ts';
import { rowsOf } from '../../jobs/http/rows.ts';
import { textOf } from '../../jobs/http/template.ts';
import { readArrowFile, writeArrowFile } from '../../src/data/arrow/arrow-file.ts';
import { typeText } from '../../src/data/arrow/column-type.ts';
import { formatNamed } from '../../src/data/formats.ts';
import { storeTable } from '../../src/data/store-table.ts';
import { readCsv } from '../../src/data/text/csv-reader.ts';
import { writeCsv } from '../../src/data/text/csv-writer.ts';
import { INFER_ROWS_MAX } from '../../src/data/text/row-chunks.ts';
import type { GivenTypes } from '../../src/data/text/text-cells.ts';
import { batchesOf, bytesOfAll, collect, inPieces, rangesOf } from './arbitrary.ts';

/** The column `v` after it was stored: its type, and its values in a JSON body, in a URL and in CSV. */
async function stored(format: string, text: string, types: GivenTypes = {}) {
  const options = { types, asWritten: true, spoolPath: join(tmpdir(), randomUUID()), spoolBytesMax: 1e7 };
  const source = inPieces(Buffer.from(text), 4_096);
  const bytes = await storeTable(formatNamed(format)!, source, options, (batches) =>
    bytesOfAll(writeArrowFile(batches)),
  );
  const file = await readArrowFile(rangesOf(bytes).read, bytes.length);
  const batches = await collect(file.batches());
  const json = batches.flatMap(rowsOf).map((row) => row.value('v'));
  const csv = Buffer.from(await bytesOfAll(writeCsv(batchesOf(...batches)))).toString();
  return { type: typeText(file.schema.fields[0]!.type), json, texts: json.map(textOf), csv };
}

const csvOf = (cells: readonly string[]): string => `v,w\n${cells.map((cell) => `${cell},x\n`).join('')}`;
const linesOf = (values: readonly string[]): string => values.map((value) => `{"v":${value}}\n`).join('');

const SPELLINGS = '007|1.50|1e3|.5|5.|-0|+49 30|NULL|NA|nan|inf|0.0000001|2026-01-31|1/2/26| 7'.split('|');
const LONG_NUMBERS = ['0.12345678901234567890', '12345678901234567890123'];

test.each<[string[], string]>([
  ...[...SPELLINGS, ...LONG_NUMBERS].map((cell): [string[], string] => [['1.5', cell], 'utf8']),
  [['true', 'TRUE'], 'utf8'],
  [['true', 'false'], 'bool'],
  [['7', '', '9007199254740993'], 'int64'],
  [['2', '1.5'], 'float64'],
])('the cells %j of CSV are %s', async (cells, type) => {
  expect(await stored('csv', csvOf(cells))).toMatchObject({ type, texts: cells, csv: csvOf(cells) });
});

test('numbers of CSV are numbers in JSON only if that is their spelling', async () => {
  expect((await stored('csv', csvOf(['2', '1.5']))).json).toEqual(['2', '1.5']);
  expect((await stored('csv', csvOf(['2', '1.50']))).json).toEqual(['"2"', '"1.50"']);
});

test.each([[['1,50', '2,5']], [['1,234']], [['1.234', '12']]])('%j beside semicolons is text', async (cells) => {
  const text = `v;w\n${cells.map((cell) => `${cell};x\n`).join('')}`;
  expect(await stored('csv', text)).toMatchObject({ type: 'utf8', texts: cells });
});

test.each([
  [['"007"', '"1.50"', '"1234567890123456"'], 'utf8'],
  [['1.5', '2', 'null'], 'float64'],
  [['7', '9007199254740993'], 'int64'],
  [['1.50', '1e3', '10.0', '-0', '2', 'null'], 'utf8'],
  [['1.5', '9007199254740993'], 'utf8'],
  [['1.5', '1000000000000000000000'], 'utf8'],
  [['true', 'null'], 'bool'],
])('the values %j of JSON are %s, and the same JSON again', async (values, type) => {
  expect(await stored('jsonl', linesOf(values))).toMatchObject({ type, json: values });
});

test.each([
  [['{"a":1,"b":["x"]}', '{"a":1.5,"b":[]}', '{"a":null,"b":null}', 'null'], /^struct/],
  [['[1,2]', '[]', '[null,2.5]'], /^list/],
  [['{"a":1}', '{"b":1}', 'null'], /^utf8/],
  [['{"a":1,"b":2}', '{"b":2,"a":1}'], /^utf8/],
  [['{"a":1}', '{}'], /^utf8/],
  [['[{"a":1},{"b":1}]'], /^utf8/],
  [['{"n":12345678901234567890123,"f":0.1234567890123456789}'], /^utf8/],
  [['[9007199254740993]'], /^utf8/],
  [['[1.50,1e3,10.0]'], /^utf8/],
  [['[1]', '["1234567890123456"]'], /^utf8/],
  [['[1,"a b"]', '[]', '7', '1.50', '"7"', '"[]"', 'true'], /^utf8/],
  [['7', '"x"', '{"2":1,"1":2}'], /^utf8/],
])('the nested values %j are %s, and the same JSON again', async (values, type) => {
  expect(await stored('jsonl', linesOf(values))).toMatchObject({ type: expect.stringMatching(type), json: values });
});

test('nested JSON becomes one valid line', async () => {
  const { json } = await stored('jsonl', '[{"v": {\n "a \\" NaN": [1.50, NaN],\r\n "b": "\\u00e9" } }]');
  expect(json).toEqual(['{"a \\" NaN":[1.50,"NaN"],"b":"é"}']);
});

test('a list in a form keeps its digits', () => {
  const form = fillBody({ n: '{row.v}' }, 'application/x-www-form-urlencoded', () => '[1.50,9007199254740993]');
  expect(form).toBe('n=1.50&n=9007199254740993');
});

test('a request for a column of lines with commas names --type csv', () => {
  const [row] = new Table({ line: vectorFromArray(['id,name'], new Utf8()) }).batches.flatMap(rowsOf);
  expect(() => row!.value('id')).toThrow('add --type csv');
});

test('a float32 has the digits that it needs', async () => {
  const { batches } = tableFromArrays({ v: Float32Array.of(0.1, 1 / 3, 2 ** 31, -0, 3e38, Number.NaN) });
  const texts = batches.flatMap(rowsOf).map((row) => textOf(row.value('v')));
  expect(texts).toEqual(['0.1', '0.33333334', '2147483648', '-0', '3e+38', 'NaN']);
  expect(Buffer.from(await bytesOfAll(writeCsv(batchesOf(...batches)))).toString()).toMatch(/^v\n0\.1\n/);
});

test.each([
  ['#order,name\n#1001,a\n\n#1002,b\n1003,c\n', 3, /^1 empty line is left out/],
  ['email,\na@x,\n,\nb@x,vip\nc@x,\n', 3, /^1 empty line is left out/],
  ['id,\n1,\n,\n22,vip\nx,\ny,\n', 4, /^1 empty line is left out/],
  ['sep=;\n\nid;name\n1;x\n', 1, null],
  ['# by x\n#order,name\n#1,a\n2,b\n', 2, /^Line 1 \("# by x"\) is skipped .* line 2 \("#order,name"\) is the header/],
  ['name,\nann,\n,\nbob,vip\ncy,\n', 1, /^Lines 1 \("name,"\) to 2 are skipped .* line 4 \("bob,vip"\)/],
  ['Report 2024;\n;\nid;name\n1;x\n', 1, /^Line 1 /],
])('each line of %j is a row, or is named as skipped', async (text, rows, warning) => {
  const warnings: string[] = [];
  const reading = { asWritten: true, onWarnings: (all: readonly string[]) => void warnings.push(...all) };
  const batches = await collect(readCsv(inPieces(Buffer.from(text), 7), {}, undefined, undefined, reading));
  expect(batches.flatMap(rowsOf)).toHaveLength(rows);
  expect(warnings).toEqual(warning === null ? [] : [expect.stringMatching(warning)]);
});

test('JSON values of several types are text', async () => {
  const { texts } = await stored('jsonl', linesOf(['7', '"007"', '1.50', 'true', '[1,"a"]']));
  expect(texts).toEqual(['7', '007', '1.50', 'true', '[1,"a"]']);
});

test.each([
  ['csv', '1.5', '1.50'],
  ['csv', 'true', 'True'],
  ['jsonl', '1', '1.0'],
  ['jsonl', '1.5', '1.50'],
  ['jsonl', '{"a":1,"b":2}', '{"a":1}'],
  ['jsonl', '[1.5]', '[1.50]'],
])('%s: a late %s, %s keeps its spelling', async (format, first, last) => {
  const values = [...Array<string>(INFER_ROWS_MAX + 1).fill(first), last];
  expect((await stored(format, (format === 'csv' ? csvOf : linesOf)(values))).texts).toEqual(values);
});

test('blank rows of CSV are skipped, and a quoted empty cell is a value', async () => {
  expect((await stored('csv', 'v,w\r\n,\r\na,\r\n\r\n"",\r\n,b\r\n,')).texts).toEqual(['a', '', '']);
  expect((await stored('csv', 'v\na\n\n""\nb\n\n')).texts).toEqual(['a', '', 'b']);
});

test('a given type counts', async () => {
  expect((await stored('csv', csvOf(['1.50']), { v: 'float64' })).json).toEqual(['1.5']);
  expect((await stored('jsonl', linesOf(['1.50']), { v: 'float64' })).json).toEqual(['1.5']);
  expect((await stored('jsonl', linesOf(['1.50']), { v: 'utf8' })).json).toEqual(['"1.50"']);
});
