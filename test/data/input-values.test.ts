/** The values that a function gets, and how they are written when it returns them. */
import { randomUUID } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  Binary,
  type DataType,
  DateDay,
  Decimal,
  Field,
  Float32,
  Int64,
  List,
  type RecordBatch,
  Schema,
  Struct,
  TimeMicrosecond,
  TimestampMicrosecond,
  TimestampMillisecond,
} from 'apache-arrow';
import { describe, expect, test } from 'vitest';
import { readArrowFile, writeArrowFile } from '../../src/data/arrow/arrow-file.ts';
import { batchOf, dataOf } from '../../src/data/arrow/column-builder.ts';
import type { Value } from '../../src/data/arrow/column-values.ts';
import { concatBatches } from '../../src/data/arrow/row-copies.ts';
import { formatNamed } from '../../src/data/formats.ts';
import { pairedFor } from '../../src/data/paired-text.ts';
import { rowReader } from '../../src/data/rows/input-values.ts';
import { PlainRows } from '../../src/data/rows/plain-rows.ts';
import {
  isDecidedByTypes,
  ReplacementSurvey,
  replacedColumn,
  resultColumns,
} from '../../src/data/rows/replaced-column.ts';
import { asOrdinary, batchesOfRows, fitted, withCleared } from '../../src/data/rows/row-batches.ts';
import { shownAs } from '../../src/data/rows/shown-columns.ts';
import { storeTable } from '../../src/data/store-table.ts';
import { readCsv } from '../../src/data/text/csv-reader.ts';
import { writeCsv } from '../../src/data/text/csv-writer.ts';
import { writeJsonLines } from '../../src/data/text/json-writer.ts';
import { INFER_ROWS_MAX } from '../../src/data/text/row-chunks.ts';
import type { GivenTypes } from '../../src/data/text/text-cells.ts';
import { batchesOf, bytesOfAll, collect, inPieces, rangesOf } from './arbitrary.ts';

type Row = Record<string, unknown>;

/** As the input of a job is stored. */
async function stored(format: string, text: string, types: GivenTypes = {}): Promise<RecordBatch> {
  const options = { types, asWritten: true, spoolPath: join(tmpdir(), randomUUID()), spoolBytesMax: 1e7 };
  const source = inPieces(Buffer.from(text), 4_096);
  const bytes = await storeTable(formatNamed(format)!, source, options, (read) => bytesOfAll(writeArrowFile(read)));
  return concatBatches(await collect((await readArrowFile(rangesOf(bytes).read, bytes.length)).batches()));
}

const csvOf = (cells: readonly string[], separator = ',') =>
  stored('csv', `v${separator}w\n${cells.map((cell) => `${cell}${separator}x\n`).join('')}`);
const columnOf = (type: DataType, values: Value[]) =>
  batchOf(new Schema([new Field('v', type, true)]), [dataOf(type, values)], values.length);
const rowsOf = (batch: RecordBatch): Row[] => Array.from({ length: batch.numRows }, (_, at) => rowReader(batch)(at));
const valuesOf = (batch: RecordBatch): unknown[] => rowsOf(batch).map((row) => row['v']);

async function textOf(batch: RecordBatch, format: 'csv' | 'jsonl'): Promise<string> {
  const write = format === 'csv' ? writeCsv : writeJsonLines;
  return Buffer.from(
    await bytesOfAll(write(shownAs(formatNamed(format)!, pairedFor(format, false, batchesOf(batch))))),
  ).toString();
}

/** The result of a function that returns the columns of its input. */
function returned(input: RecordBatch, change: (row: Row) => Row = (row) => ({ ...row })): RecordBatch {
  const rows = new PlainRows([]);
  for (const row of rowsOf(input)) rows.add(change(row), 0, null, Object.keys(row));
  const output = concatBatches([...batchesOfRows(() => [rows])]);
  const result = fitted(output, withCleared(asOrdinary(output.schema)));
  const columnAt = ({ schema, data }: RecordBatch, at: number) => ({
    field: schema.fields[at]!,
    data: data.children[at]!,
  });
  const survey = new ReplacementSurvey(input.schema.fields);
  survey.add(result);
  const columns = resultColumns(result).map((column, at) => {
    const given = columnAt(input, at);
    return replacedColumn(
      given,
      column,
      isDecidedByTypes(given.field, column.field) ? null : survey.of(column.field.name),
    );
  });
  return batchOf(
    new Schema(columns.map(({ field }) => field)),
    columns.map(({ data }) => data),
    input.numRows,
  );
}

describe('CSV', () => {
  test.each<[string[], unknown[], string?]>([
    [
      ['7', '', '-3'],
      [7, null, -3],
    ],
    [
      ['1.50', '', '2', '1e3'],
      [1.5, null, 2, 1_000],
    ],
    [
      ['2', '0.25'],
      [2, 0.25],
    ],
    [
      ['10.00', '20.00'],
      [10, 20],
    ],
    [
      ['007', '12', ''],
      ['007', '12', ''],
    ],
    [
      ['+49', '1.50'],
      ['+49', '1.50'],
    ],
    [
      ['1', '9007199254740993'],
      [1, 9007199254740993n],
    ],
    [
      ['1', '12345678901234567890123'],
      ['1', '12345678901234567890123'],
    ],
    [
      ['0.10000000000000001', '0.50000000000000000000', '0.33333333333333333333'],
      [0.1, 0.5, 1 / 3],
    ],
    [
      ['TRUE', 'false', ''],
      [true, false, null],
    ],
    [['2026-01-31'], ['2026-01-31']],
    [['1,50', '1.234,5', '3'], [1.5, 1_234.5, 3], ';'],
    [['1,234'], ['1,234'], ';'],
    [['1.234', '1.50'], ['1.234', '1.50'], ';'],
  ])('the cells %j are %o, and come back as they were written', async (cells, values, separator = ',') => {
    const input = await csvOf(cells, separator);
    expect(valuesOf(input)).toEqual(values);
    expect(await textOf(returned(input), 'csv')).toBe(await textOf(input, 'csv'));
    const lines = (await textOf(returned(input), 'jsonl')).trim().split('\n');
    if (values.some((value) => typeof value === 'bigint'))
      expect(`${lines.join('\n')}\n`).toBe(await textOf(input, 'jsonl'));
    else expect(lines.map((line) => JSON.parse(line).v)).toEqual(values);
  });

  test('JSON lines have the numbers that a function has computed, and the digits of unchanged ones', async () => {
    const change = (row: Row) => ({ ...row, v: row['v'] && Math.min(row['v'] as number, 2) });
    expect(await textOf(returned(await csvOf(['1.50', '4.25', '', '.5']), change), 'jsonl')).toBe(
      ['1.50', '2', 'null', '0.5'].map((value) => `{"v":${value},"w":"x"}\n`).join(''),
    );
    const nulls = returned(await csvOf(['1.50', '']), (row) => ({ ...row, v: null }));
    expect(await textOf(nulls, 'jsonl')).toBe('{"v":null,"w":"x"}\n'.repeat(2));
  });

  test.each([
    ['750 2.500 1.200', ';', '"2.500" in line 3'],
    ['1,200 750 2,500', ';', '"1,200" in line 2'],
    ['1.25 1,5', ';', '"1,5" in line 3'],
    ['5 1.125 "1,200"', ',', '"1,200" in line 4'],
    ['"1,200.50" "3,000.00"', ',', '"1,200.50" in line 2'],
    ['0.5 9007199254740993', ',', '"9007199254740993" in line 3'],
  ])('the numbers %s beside "%s" are text, with a warning', async (cells, separator, place) => {
    const warnings: string[] = [];
    const reading = { asWritten: true, onWarnings: (all: readonly string[]) => void warnings.push(...all) };
    const text = ['v', ...cells.split(' ')].map((cell) => `${cell}${separator}w\n`).join('');
    await collect(readCsv(inPieces(Buffer.from(text), 4_096), {}, undefined, undefined, reading));
    expect(warnings).toEqual([expect.stringMatching(`${place}.*without thousands separators.*--types "v:utf8"`)]);
  });

  test.each([
    ['1.50', 'n/a', ',', '1.50'],
    ['1.5', '2.50', ',', 1.5],
    ['1,234', '2,5', ';', 1.234],
  ])('a column of %s has the same values in all rows if it ends with %s', async (first, last, separator, value) => {
    const input = await csvOf([...Array<string>(INFER_ROWS_MAX).fill(first), last], separator);
    expect(rowReader(input)(0)['v']).toBe(value);
  });

  test.each<[string[], string | null, GivenTypes?]>([
    [['2.25', '-3', 'n/a'], 'column "v" has "n/a" in line 4'],
    [['-', '1', '', '2'], 'column "v" has "-" in line 2'],
    [['2.25', '3', 'n/a'], null, { v: 'utf8' }],
    [['120', '130', '007'], null],
    [['a', 'b', '1'], null],
    [['1.50', '2'], null],
  ])('the cells %j give the warning: %s', async (cells, warning, types = {}) => {
    const warnings: string[] = [];
    const reading = { asWritten: true, onWarnings: (all: readonly string[]) => void warnings.push(...all) };
    const source = inPieces(Buffer.from(`v,w\n${cells.map((cell) => `${cell},x\n`).join('')}`), 4_096);
    await collect(readCsv(source, types, undefined, undefined, reading));
    expect(warnings).toEqual(warning === null ? [] : [expect.stringMatching(`${warning}.*--types "v:utf8"`)]);
  });

  test('a column that is declared as text stays text', async () => {
    expect(valuesOf(await stored('csv', 'v\n1.10\n', { v: 'utf8' }))).toEqual(['1.10']);
  });

  test('a changed value replaces that of the input, also by null', async () => {
    const change = (row: Row) => ({ v: row['v'] === 1.5 ? 1.5 : row['v'] === 2 ? null : Number(row['v']) / 2, w: 'y' });
    expect(await textOf(returned(await csvOf(['1.50', '2.00', '0.50']), change), 'csv')).toBe(
      'v,w\n1.50,y\n,y\n0.25,y\n',
    );
    expect(await textOf(returned(await csvOf(['1,50', '0,50'], ';'), change), 'csv')).toBe('v,w\n"1,50",y\n"0,25",y\n');
  });

  test('columns named like members of every object are ordinary ones', async () => {
    const text = '__proto__,constructor,toJSON,then\na,b,c,d\n';
    const input = await stored('csv', text);
    const [row] = rowsOf(input);
    expect(Object.getPrototypeOf(row)).toBe(Object.prototype);
    expect(JSON.stringify(row)).toBe('{"__proto__":"a","constructor":"b","toJSON":"c","then":"d"}');
    expect(await textOf(returned(input), 'csv')).toBe(text);
  });
});

test.each<[string[], unknown[]]>([
  [
    ['1.50', '9007199254740993', 'null'],
    [1.5, 9007199254740993n, null],
  ],
  [['"1.50"'], ['1.50']],
  [
    ['{"a":1.50}', '{"b":[9007199254740993]}'],
    [{ a: 1.5 }, { b: [9007199254740993n] }],
  ],
  [
    ['{"a":1}', '[2]', '"x"', '3'],
    [{ a: 1 }, [2], 'x', 3],
  ],
  [
    ['{"a":[1,2]}', '{"a":[]}'],
    [{ a: [1, 2] }, { a: [] }],
  ],
])('the values %j of JSON are %o, and come back as they were written', async (texts, values) => {
  const text = texts.map((value) => `{"v":${value}}\n`).join('');
  const input = await stored('jsonl', text);
  expect(valuesOf(input)).toEqual(values);
  expect(await textOf(returned(input), 'jsonl')).toBe(text);
});

test.each<[DataType, Value[], unknown[]]>([
  [new Int64(), [2n ** 63n - 1n, -5n, null], [2n ** 63n - 1n, -5, null]],
  [new Float32(), [Math.fround(0.1)], [0.1]],
  [new Decimal(2, 10, 128), [150n, -7n], [1.5, -0.07]],
  [new Decimal(2, 38, 128), [10n ** 22n + 1n, 150n], [1e20, 1.5]],
  [new Decimal(0, 38, 128), [10n ** 22n + 1n], [10n ** 22n + 1n]],
  [new DateDay(), [19_727, 2 ** 31 - 1], [new Date('2024-01-05'), 'infinity']],
  [new TimestampMillisecond('UTC'), [1_500n], [new Date(1_500)]],
  [new TimestampMicrosecond(), [1_500_001n, -1n], [new Date(1_500), new Date(-1)]],
  [new TimeMicrosecond(), [1_000_001n], ['00:00:01.000001']],
  [new Binary(), [Uint8Array.of(1, 2)], [Buffer.of(1, 2)]],
  [
    new List(new Field('item', new Struct([new Field('n', new Int64(), true)]), true)),
    [[{ n: 1n }, null]],
    [[{ n: 1 }, null]],
  ],
])('a column of %s has ordinary values, which come back exactly', async (type, cells, values) => {
  const input = columnOf(type, cells);
  expect(valuesOf(input)).toEqual(values);
  expect(await textOf(returned(input), 'csv')).toBe(await textOf(input, 'csv'));
});

test('a date that the function has changed is written as the new date', async () => {
  const later = (row: Row) => {
    (row['v'] as Date).setUTCFullYear(2025);
    return row;
  };
  expect(await textOf(returned(columnOf(new DateDay(), [19_727]), later), 'csv')).toBe('v\n2025-01-05\n');
});
