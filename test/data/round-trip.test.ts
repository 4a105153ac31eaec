/**
 * Tables on their way through a function: read as the input of a job, answered in several outputs, put beside their
 * input, and written.
 */

import { randomUUID } from 'node:crypto';
import { realpathSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  DateDay,
  Decimal,
  DurationSecond,
  Field,
  Float32,
  Int8,
  List,
  type RecordBatch,
  TimestampMicrosecond,
} from 'apache-arrow';
import fc from 'fast-check';
import { describe, expect, onTestFinished, test } from 'vitest';
import { readArrowFile, writeArrowFile } from '../../src/data/arrow/arrow-file.ts';
import { typeText } from '../../src/data/arrow/column-type.ts';
import { batchValues, valuesOf } from '../../src/data/arrow/column-values.ts';
import { concatBatches } from '../../src/data/arrow/row-copies.ts';
import { withFirstColumns, writeFollowedCsv } from '../../src/data/first-columns.ts';
import { type FormatName, formatNamed } from '../../src/data/formats.ts';
import { pairedFor } from '../../src/data/paired-text.ts';
import { readWarnings } from '../../src/data/read-warnings.ts';
import { rowReader } from '../../src/data/rows/input-values.ts';
import { PlainRows } from '../../src/data/rows/plain-rows.ts';
import { asOrdinary, batchesOfRows, fitted, withCleared } from '../../src/data/rows/row-batches.ts';
import { RowShape } from '../../src/data/rows/row-shape.ts';
import { shownAs, typedBatch } from '../../src/data/rows/shown-columns.ts';
import { storeTable } from '../../src/data/store-table.ts';
import type { CsvStyle } from '../../src/data/text/csv-style.ts';
import { writeCsv } from '../../src/data/text/csv-writer.ts';
import type { GivenTypes } from '../../src/data/text/text-cells.ts';
import { sheetCellOf } from '../../src/data/xlsx/sheet-cells.ts';
import { writeXlsx } from '../../src/data/xlsx/xlsx-writer.ts';
import type { JobInput } from '../../src/http/results/job-input.ts';
import { partialColumns, withInput } from '../../src/http/results/with-input.ts';
import type { CallingTask, FunctionCallee } from '../../src/jobtype/calls/function-callee.ts';
import { LocalCallee } from '../../src/jobtype/calls/local-callee.ts';
import { openPython } from '../../src/worker/jobhost/function/python-callee.ts';
import { rowOf } from '../../src/worker/jobhost/process/program-output.ts';
import { needs } from '../support/needs.ts';
import { barePython } from '../support/python-interpreter.ts';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';
import { SURROUNDINGS } from '../worker/jobhost/function/surroundings.ts';
import { batchesOf, bytesOfAll, collect, inPieces, KINDS, rangesOf, SEED, tableOf, tables } from './arbitrary.ts';
import { rowsOf, styled, workbookOf } from './xlsx/workbooks.ts';

type Row = Record<string, unknown>;

/** FC_RUNS sets more for a long search. */
const RUNS = Number(process.env['FC_RUNS'] ?? 12);

async function read(format: FormatName, file: Uint8Array | string, types: GivenTypes = {}) {
  const { listeners, all } = readWarnings();
  const options = { ...listeners, types, asWritten: true, spoolPath: join(tmpdir(), randomUUID()), spoolBytesMax: 1e7 };
  const batches = await storeTable(formatNamed(format)!, inPieces(Buffer.from(file), 4_096), options, collect);
  return { input: await stored(batches), warnings: all() };
}

async function stored(batches: Iterable<RecordBatch>): Promise<RecordBatch> {
  const bytes = await bytesOfAll(writeArrowFile(batchesOf(...batches)));
  return concatBatches(await collect((await readArrowFile(rangesOf(bytes).read, bytes.length)).batches()));
}

/** Calls the function for each row, and stores one output for each `size` rows. */
async function outputsOf(callee: FunctionCallee, input: RecordBatch, size: number): Promise<RecordBatch[]> {
  const task = { job: 'job', attempts: 0, delivery: 'at-least-once', metadata: {}, log() {} } as unknown as CallingTask;
  const names = input.schema.fields.map(({ name }) => name);
  const outputs: RecordBatch[] = [];
  for (let start = 0; start < input.numRows; start += size) {
    const [end, rows, errors] = [Math.min(start + size, input.numRows), new PlainRows([]), [] as unknown[]];
    await callee.call({
      ...{ task, start, end, width: 1, budgetMs: 1e9, signal: new AbortController().signal },
      batches: [input.slice(start, end)],
      take: () => expect.unreachable(),
      returned: (row) => rows.add(row as object, rows.count, null, names),
      threw: (thrown) => errors.push(thrown),
      lost: () => expect.unreachable(),
    });
    expect(errors).toEqual([]);
    outputs.push(await stored(batchesOfRows(() => [rows])));
  }
  return outputs;
}

/** The rows of one response, which has these outputs from the point `start` on. */
async function* pageOf(format: FormatName, input: RecordBatch, outputs: readonly RecordBatch[], start = 0) {
  const shape = new RowShape();
  for (const { schema } of outputs) shape.addFields(schema.fields);
  const columns = withCleared(asOrdinary(shape.schema()));
  const answers = outputs.map((output) => fitted(output, columns));
  let point = start;
  async function* attributed() {
    for (const batch of answers)
      yield { batch, points: Array.from({ length: batch.numRows }, () => ({ start: point, end: ++point })) };
  }
  const source = { batchWith: async () => ({ start: 0, batch: input }) } as unknown as JobInput;
  const survey = partialColumns(() => batchesOf(...answers));
  const paired = withInput(attributed(), source, { isChunked: false, hidden: [], replaces: true }, survey);
  yield* pairedFor(format, false, shownAs(formatNamed(format)!, paired));
}

/** What a finished run prints. */
function printed(
  format: FormatName,
  input: RecordBatch,
  outputs: readonly RecordBatch[],
  style?: CsvStyle,
): Promise<Uint8Array> {
  const rows = pageOf(format, input, outputs);
  if (format === 'xlsx') return bytesOfAll(writeXlsx(rows));
  return bytesOfAll(format === 'csv' ? writeCsv(rows, style) : formatNamed(format)!.write!(rows));
}

/** What a run prints that gets each output as soon as it is committed. */
function followed(format: 'csv' | 'jsonl', input: RecordBatch, outputs: readonly RecordBatch[]): Promise<Uint8Array> {
  async function* pages() {
    for (let [at, start] = [0, 0]; at < outputs.length; start += outputs[at++]!.numRows)
      yield* pageOf(format, input, [outputs[at]!], start);
  }
  return bytesOfAll(format === 'csv' ? writeFollowedCsv(pages()) : formatNamed(format)!.write!(pages()));
}

const textOf = (bytes: Uint8Array) => Buffer.from(bytes).toString();
const typesOf = ({ schema }: RecordBatch) => schema.fields.map(({ name, type }) => `${name}: ${typeText(type)}`);
const contentOf = (table: RecordBatch) => ({ types: typesOf(table), values: batchValues(table) });

async function python(body: string): Promise<FunctionCallee> {
  const directory = realpathSync(testDirectory());
  writeFileSync(
    join(directory, 'f.py'),
    `from datetime import *\nfrom decimal import Decimal\ndef f(row):\n    ${body}\n`,
  );
  const manifest = { kind: 'python', entry: 'f.py:f', label: 'f.py' } as const;
  const surroundings = { ...SURROUNDINGS, memoryMb: 1_024, output: () => {} };
  const callee = await openPython(
    { directory, cwd: directory, manifest, version: '' },
    { python: barePython() },
    surroundings,
  );
  onTestFinished(() => callee.close());
  return callee;
}

const javaScript = (called: (row: Row) => unknown) => new LocalCallee(called as never);

// ---- random files ----

/** Each column draws its cells from one or two families. */
function grids<Cell>(families: readonly fc.Arbitrary<Cell>[]): fc.Arbitrary<Cell[][]> {
  const column = fc.shuffledSubarray([...families], { minLength: 1, maxLength: 2 }).map((some) => fc.oneof(...some));
  return fc
    .array(column, { minLength: 4, maxLength: 8 })
    .chain((columns) => fc.array(fc.tuple(...columns), { minLength: 1, maxLength: 8 }));
}

const among = fc.constantFrom;
const NUMBERS = [
  fc.integer().map(String),
  fc.double({ noNaN: true, noDefaultInfinity: true }).map(String),
  among('1.50', '2.0', '1.10', '12E3', '1e-7', '-0', '0.10000000000000001'),
  among('9007199254740993', '-9223372036854775808', '12345678901234567890123'),
];
const WORDS = among('Ada', 'ä 😀', 'a,b', 'a;b', '27"', 'two\nlines', '007', '+49', '2026-01-05', 'n/a', '=1+1');
const CSV_CELLS = [...NUMBERS, WORDS, among(''), among('true', 'false'), among('TRUE', 'False'), among('NaN', '-inf')];
const JSON_CELLS = [
  ...[...NUMBERS, WORDS.map((word) => JSON.stringify(word)), among('null'), among('true', 'false'), among('""')],
  among('[]', '[1,2]', '[1.0,2.5]', '[1,"a",null]', '[[true],[]]', '["5",5]'),
  among('{}', '{"a":1,"b":"x"}', '{"b":"y","a":2.0}', '{"a":null}', '{"a":{"c":[1.50]}}', '{"$int":"ff"}'),
];
const SHEET_CELLS = [
  ...[fc.integer(), fc.double({ min: -1e9, max: 1e9, noNaN: true }), WORDS, among(null)],
  fc.integer({ min: 100, max: 60_000 }).map((day) => styled(day, 1)),
  fc.integer({ min: 100_000, max: 6_000_000 }).map((time) => styled(time / 96, 2)),
  among('<c t="b"><v>0</v></c>', '<c t="b"><v>1</v></c>'),
] as fc.Arbitrary<string | number | null>[];

const headed = <Cell>(rows: Cell[][]) => [
  ['id', ...rows[0]!.map((_, at) => `c${at}`)],
  ...rows.map((row, at) => [at, ...row]),
];

function separated(separator: string): fc.Arbitrary<string> {
  const quoted = (cell: unknown) =>
    new RegExp(`["\n${separator}]`).test(`${cell}`) ? `"${`${cell}`.replaceAll('"', '""')}"` : cell;
  return grids(CSV_CELLS).map((rows) =>
    headed(rows)
      .map((row) => `${row.map(quoted).join(separator)}\n`)
      .join(''),
  );
}

function typed(format: FormatName): fc.Arbitrary<Promise<Uint8Array>> {
  return fc
    .shuffledSubarray(Object.entries(KINDS), { minLength: 12, maxLength: 12 })
    .chain((kinds) => tables(Object.fromEntries(kinds), { minRows: 1, maxRows: 6 }))
    .map(({ batch }) => bytesOfAll(formatNamed(format)!.write!(batchesOf(batch))));
}

interface Sample {
  readonly name: string;
  readonly format: FormatName;
  readonly style?: CsvStyle;
  readonly files: fc.Arbitrary<string | Uint8Array | Promise<Uint8Array>>;
  /** The round trip preserves the exact bytes, and not only the table. */
  readonly isVerbatim?: true;
}

const SAMPLES: readonly Sample[] = [
  { name: 'CSV', format: 'csv', files: separated(','), isVerbatim: true },
  { name: 'TSV', format: 'csv', files: separated('\t'), style: { separator: '\t' } },
  {
    name: 'JSON lines',
    format: 'jsonl',
    files: grids(JSON_CELLS).map((rows) =>
      rows.map((row) => `{${row.map((cell, at) => `"c${at}":${cell}`)}}\n`).join(''),
    ),
    isVerbatim: true,
  },
  { name: 'Parquet', format: 'parquet', files: typed('parquet') },
  { name: 'Arrow', format: 'arrow', files: typed('arrow') },
  { name: 'an Arrow file', format: 'arrow-file', files: typed('arrow-file') },
  {
    name: 'xlsx',
    format: 'xlsx',
    files: grids(SHEET_CELLS).map((rows) =>
      workbookOf({ sheets: { one: rowsOf(...headed(rows)) }, formats: [14, 22] }),
    ),
  },
];

describe.each([
  { language: 'JavaScript', options: {}, open: async () => javaScript((row) => ({ ...row })) },
  { language: 'Python', options: nightly(needs('python3')), open: () => python('return {**row}') },
])('a function in $language that returns its row', ({ options, open }) => {
  test.for(SAMPLES)('gives back any table of $name', options, async ({ format, style, files, isVerbatim }) => {
    const callee = await open();
    const property = fc.asyncProperty(files, fc.integer({ min: 1, max: 8 }), async (drawn, size) => {
      const file = await drawn;
      const { input } = await read(format, file);
      const outputs = await outputsOf(callee, input, size);
      const result = await printed(format, input, outputs, style);
      if (isVerbatim) expect(textOf(result)).toBe(file);
      else expect(contentOf((await read(format, result)).input)).toEqual(contentOf(input));
      for (const text of ['csv', 'jsonl'] as const)
        expect(textOf(await followed(text, input, outputs))).toBe(textOf(await printed(text, input, outputs)));
    });
    await fc.assert(property, { seed: SEED, numRuns: RUNS });
  });
});

// ---- values that a function has made ----

/** The column `v` of a result, which is the same in CSV and JSON lines however the rows are divided among outputs. */
async function columnV(callee: FunctionCallee, input: RecordBatch) {
  const outputs = await outputsOf(callee, input, input.numRows);
  const single = await outputsOf(callee, input, 1);
  const [csv, jsonl] = [textOf(await printed('csv', input, outputs)), textOf(await printed('jsonl', input, outputs))];
  for (const print of [printed, followed]) {
    expect(textOf(await print('csv', input, single))).toBe(csv);
    expect(textOf(await print('jsonl', input, single))).toBe(jsonl);
  }
  const { input: table } = await read('parquet', await printed('parquet', input, single));
  return {
    csv: csv
      .trim()
      .split('\n')
      .slice(1)
      .map((line) => line.replace(/^\d+,/, ''))
      .join(' '),
    json: Array.from(jsonl.matchAll(/"v":(.*)\}/g), ([, value]) => value).join(' '),
    type: typeText(table.schema.fields.at(-1)!.type),
  };
}

const counted = async (count: number) =>
  (await read('csv', `n\n${Array.from({ length: count }, (_, n) => n).join('\n')}`)).input;

test.each<[unknown[], string, string, string]>([
  [[2, 2.5], '2 2.5', '2 2.5', 'float64'],
  [[false, '5', 5, 'x'], 'false 5 5 x', 'false "5" 5 "x"', 'utf8'],
  [[[1, 'a'], ['2']], '"[1,""a""]" "[""2""]"', '[1,"a"] ["2"]', 'list<utf8>'],
])('the JavaScript values %j each keep their spelling', async (values, csv, json, type) => {
  const callee = javaScript(({ n }) => ({ v: values[n as number] }));
  expect(await columnV(callee, await counted(values.length))).toEqual({ csv, json, type });
});

test('the floats, dates and decimals of Python keep their spelling and their type', needs('python3'), async () => {
  const cases: [values: string[], csv: string, type: string][] = [
    [['2.0', '3.0'], '2.0 3.0', 'float64'],
    [['0', '2.0', '2.5'], '0 2.0 2.5', 'float64'],
    [['date(2026, 1, 5)'], '2026-01-05', 'date32'],
    [['date(2026, 1, 5)', "'7'"], '2026-01-05 7', 'utf8'],
    [['datetime(2026, 1, 5, 9, 30)'], '2026-01-05T09:30:00', 'timestamp(us)'],
    [['datetime(2026, 1, 5, tzinfo=timezone(timedelta(hours=2)))'], '2026-01-05T00:00:00+02:00', 'timestamp(us, UTC)'],
    [['Decimal(3) / 2', 'Decimal(1) / 8'], '1.5 0.125', 'decimal128(38, 3)'],
  ];
  const callee = await python(`return {'v': [${cases.flatMap(([values]) => values)}][row['n']]}`);
  let n = 0;
  for (const [values, csv, type] of cases) {
    const { input } = await read('csv', ['n', ...values.map(() => n++)].join('\n'));
    expect(await columnV(callee, input)).toMatchObject({ csv, type });
  }
});

test('computed numbers get a decimal comma, and a sheet has each value of a mixed column with its type', async () => {
  const input = await counted(2);
  const outputs = await outputsOf(
    javaScript(({ n }) => ({ half: Number(n) / 2, v: n === 0 ? '5' : 5 })),
    input,
    2,
  );
  const style = { separator: ';', decimalMark: 'comma' } as const;
  expect(textOf(await printed('csv', input, outputs, style))).toBe('n;half;v\n0;0;5\n1;0,5;5\n');
  const { schema, data } = concatBatches(await collect(pageOf('xlsx', input, outputs)));
  expect(valuesOf(data.children[2]!).map(sheetCellOf(schema.fields[2]!))).toMatchObject(['5', { digits: '5' }]);
});

test('a whole float that a program prints stays a float', async () => {
  const rows = new PlainRows(['{"a":2.0,"b":2}', '{"a":3.0,"b":3}'].map(rowOf));
  const output = await stored(batchesOfRows(() => [rows]));
  expect(typesOf(typedBatch(fitted(output, asOrdinary(output.schema))))).toEqual(['a: float64', 'b: int64']);
});

const TYPED = {
  small: { type: new Int8(), values: [1, 2] },
  single: { type: new Float32(), values: [1, 2] },
  day: { type: new DateDay(), values: [0, null] },
  time: { type: new TimestampMicrosecond(), values: [1n, null] },
  price: { type: new Decimal(2, 10, 128), values: [150n, 200n] },
};

test.each<[keyof typeof TYPED, (value: never) => unknown, string, string]>([
  ['small', (value: number) => value * 2, '2 4', 'int8'],
  ['small', (value: number) => value * 100, '100 200', 'int64'],
  ['small', (value: number) => value / 2, '0.5 1', 'float64'],
  ['single', (value: number) => (value === 1 ? value : 1 / 3), '1.0 0.3333333333333333', 'float64'],
  ['day', (value: Date | null) => value ?? new Date('2026-01-05'), '1970-01-01 2026-01-05', 'date32'],
  ['day', (value: Date | null) => (value ?? new Date(0)).toISOString().slice(0, 10), '1970-01-01 1970-01-01', 'utf8'],
  [
    'time',
    (value: Date | null) => value ?? new Date(0),
    '1970-01-01T00:00:00.000001 1970-01-01T00:00:00.000000',
    'timestamp(us)',
  ],
  ['price', (value: number) => (value === 2 ? 2.25 : value), '1.50 2.25', 'decimal128(10, 2)'],
  ['price', (value: number) => (value === 2 ? 2.125 : value), '1.50 2.125', 'float64'],
])('the column %s, changed by %s, keeps its type only if all values fit', async (name, change, csv, type) => {
  const callee = javaScript(({ v }) => ({ v: change(v as never) }));
  expect(await columnV(callee, tableOf({ v: TYPED[name] }).batch)).toMatchObject({ csv, type });
});

test('a decimal of Python with more places than its column stays a decimal', needs('python3'), async () => {
  const callee = await python("return {'v': row['v'] * Decimal('1.19')}");
  const column = await columnV(callee, tableOf({ v: TYPED.price }).batch);
  expect(column).toMatchObject({ csv: '1.7850 2.3800', type: 'decimal128(38, 4)' });
});

test('integers are floats if only some answers name their column, with a fraction', async () => {
  const { batch } = tableOf({ v: TYPED.small });
  const outputs = await outputsOf(
    javaScript(({ v }) => (v === 1 ? { v: 0.5 } : { other: true })),
    batch,
    1,
  );
  const { input } = await read('parquet', await printed('parquet', batch, outputs));
  expect(contentOf(input)).toEqual({
    types: ['v: float64', 'other: bool'],
    values: [
      [0.5, 2],
      [null, true],
    ],
  });
});

test('a whole float of a typed input keeps its point in JSON lines', async () => {
  const callee = javaScript((row) => row);
  expect(await columnV(callee, tableOf({ v: TYPED.single }).batch)).toMatchObject({ json: '1.0 2.0' });
});

test('a whole float in a list keeps its point, and an integer of JSON gets none', async () => {
  const callee = javaScript((row) => row);
  const typed = tableOf({ v: { type: new List(new Field('item', new Float32(), true)), values: [[1, 2.5]] } }).batch;
  const { input: written } = await read('jsonl', '{"v":[1,2.5]}\n');
  for (const [input, list] of [
    [typed, '[1.0,2.5]'],
    [written, '[1,2.5]'],
  ] as const) {
    const outputs = await outputsOf(callee, input, 1);
    expect(textOf(await printed('jsonl', input, outputs))).toBe(`{"v":${list}}\n`);
    expect(textOf(await printed('csv', input, outputs))).toBe(`v\n"${list}"\n`);
  }
});

test.each<[FormatName, string, (value: never) => unknown, string, unknown[]]>([
  ['csv', 'v 1.50 2.25', (value: number) => value * 2, 'float64', [3, 4.5]],
  ['csv', 'v;w 1.000,50;a ;b', (value) => value, 'float64', [1000.5, null]],
  ['csv', 'v TRUE FALSE', (value) => !value, 'bool', [false, true]],
  ['csv', 'v 1.50 2.25', (value: number) => (value > 2 ? 'high' : value), 'utf8', ['1.50', 'high']],
  ['jsonl', '{"v":1.0} {"v":2.0}', (value: number) => value * 2, 'float64', [2, 4]],
])(
  'Parquet has the type of what a function returns for the %s lines %s',
  async (format, lines, change, type, values) => {
    const { input } = await read(format, lines.replaceAll(' ', '\n'));
    const outputs = await outputsOf(
      javaScript((row) => ({ v: change(row['v'] as never) })),
      input,
      1,
    );
    const content = contentOf((await read('parquet', await printed('parquet', input, outputs))).input);
    expect([content.types[0], content.values[0]]).toEqual([`v: ${type}`, values]);
  },
);

test('durations and time zones come back in Parquet', async () => {
  const { batch } = tableOf({
    at: { type: new TimestampMicrosecond('Europe/Berlin'), values: [1n] },
    laps: { type: new List(new Field('item', new DurationSecond(), true)), values: [[65n]] },
  });
  const { input } = await read('parquet', await bytesOfAll(formatNamed('parquet')!.write!(batchesOf(batch))));
  const file = await printed(
    'parquet',
    input,
    await outputsOf(
      javaScript((row) => row),
      input,
      1,
    ),
  );
  expect(contentOf((await read('parquet', file)).input)).toEqual(contentOf(batch));
});

test('a followed table takes later integers into the column that its first fractions needed', async () => {
  const { batch } = tableOf({ v: TYPED.small });
  const [first, second] = await outputsOf(
    javaScript(({ v }) => ({ v: Number(v) / 2 })),
    batch,
    1,
  );
  const pages = [await collect(pageOf('arrow', batch, [first!])), await collect(pageOf('arrow', batch, [second!], 1))];
  const table = concatBatches(await collect(withFirstColumns(batchesOf(...pages.flat()))));
  expect(contentOf(table)).toEqual({ types: ['v: float64'], values: [[0.5, 1]] });
});

test('a date of the input is a date under another name too', async () => {
  const { batch } = tableOf({ day: { type: new DateDay(), values: [1] } });
  expect(
    await columnV(
      javaScript(({ day }) => ({ v: day })),
      batch,
    ),
  ).toMatchObject({ type: 'date32' });
});

// ---- what a function gets ----

test('a function gets each value of a JSON key that has several types, and may change its type', async () => {
  const { input, warnings } = await read('jsonl', '{"v":false}\n{"v":"2026-01-05"}\n{"v":5}\n');
  expect({ values: [0, 1, 2].map((at) => rowReader(input)(at)['v']), warnings }).toEqual({
    values: [false, '2026-01-05', 5],
    warnings: [],
  });
  expect(
    await columnV(
      javaScript(({ v }) => ({ v: String(v) })),
      input,
    ),
  ).toEqual({
    csv: 'false 2026-01-05 5',
    json: '"false" "2026-01-05" "5"',
    type: 'utf8',
  });
});

test.each<[FormatName, string, string | null, GivenTypes?]>([
  ['csv', 'v 4711 12E3', '"12E3" as 12000 (line 3, column "v")'],
  ['csv', 'v 4711 12E3', null, { v: 'utf8' }],
  ['csv', 'v 1.10 1.9', null],
  ['csv', 'v 1.5 1234.123456789012345678', null],
  ['csv', 'v 1.5 -0.00012345678901234567', null],
  ['csv', 'v 1.50 2.25 3', null],
  ['csv', 'v 2.0 2.25 1e-07', null],
  ['jsonl', '{"v":"n/a"} {"v":5}', null],
  ['jsonl', '{"v":"6"} {"v":5}', null],
  ['jsonl', '{"v":"6"} {"v":5}', null, { v: 'utf8' }],
])('the %s lines %s give the warning: %s', async (format, lines, warning, types) => {
  const { warnings } = await read(format, lines.replaceAll(' ', '\n'), types);
  expect(warnings).toEqual(warning === null ? [] : [expect.stringContaining(warning)]);
  for (const text of warnings) expect(text).toContain('--types "v:utf8"');
});
