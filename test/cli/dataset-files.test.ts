/** polaris dataset put with many files and with workbooks, pipes of CSV, and what put and show print. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import type { ClientRequest } from 'node:http';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { PassThrough } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { deflateRawSync } from 'node:zlib';
import {
  type DataType,
  DateDay,
  Decimal,
  Field,
  Float64,
  Int32,
  Int64,
  Schema,
  TimestampMillisecond,
  TimestampNanosecond,
  Utf8,
} from 'apache-arrow';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { COLUMNS_MAX } from '../../src/base/limits.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import type { SendOptions } from '../../src/client/stream-producer.ts';
import { DirectAgent } from '../../src/client/transport/direct-agent.ts';
import { batchOf, dataOf } from '../../src/data/arrow/column-builder.ts';
import type { Value } from '../../src/data/arrow/column-values.ts';
import { sourceOf } from '../../src/data/arrow/sources.ts';
import { writeParquet } from '../../src/data/parquet/parquet-writer.ts';
import { TableSpellings } from '../../src/data/text/column-spelling.ts';
import { REPEATABLE_HEADER } from '../../src/protocol/api/upload-progress.ts';
import { DataCluster } from '../data/blobs/cluster/cluster.ts';
import { rowsOf, workbookOf } from '../data/xlsx/workbooks.ts';
import { type Ran, run } from './fake-io.ts';

let cluster: DataCluster;
let client: PolarisClient;
const root = mkdtempSync(join(tmpdir(), 'polaris-files-'));
beforeAll(async () => {
  cluster = await DataCluster.open(1);
  client = new PolarisClient({ urls: cluster.nodes.map(({ address }) => `http://${address}`) });
});
afterAll(async () => {
  rmSync(root, { recursive: true });
  await cluster.close();
});

type Files = Readonly<Record<string, string | Buffer>>;

/** `@` stands for a new folder with these files. */
async function polaris(words: string, files: Files = {}, tty = false): Promise<Ran> {
  const folder = mkdtempSync(join(root, 'f'));
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), content);
  }
  const ran = await run(words.replaceAll('@', folder).split(' '), { client, tty });
  return { ...ran, stderr: ran.stderr.replaceAll(folder, '@') };
}

async function stored(given: string, files: Files): Promise<{ csv: string; types: string[]; stderr: string }> {
  const { exit, stdout, stderr } = await polaris(`dataset put t ${given} -o json`, files);
  expect(exit, stderr).toBe(0);
  const types = (JSON.parse(stdout) as { columns: { type: string }[] }).columns.map(({ type }) => type);
  return { csv: (await polaris('dataset get t -o csv')).stdout, types, stderr };
}

function parquet(...columns: [name: string, type: DataType, value: Value][]): Promise<Buffer> {
  const schema = new Schema(columns.map(([name, type]) => new Field(name, type, true)));
  const data = columns.map(([, type, value]) => dataOf(type, [value]));
  return buffer(writeParquet(sourceOf(batchOf(schema, data, 1))));
}

describe('many files are one table', () => {
  const parts = { 'p10.csv': 'id,name\n3,c\n', 'p2.csv': 'name;id\nb;2\n', 'p1.csv': 'id,name\n1,a\n' };

  test.each([
    ['@', '1,a\n2,b\n3,c\n'],
    ['@/p*.csv', '1,a\n2,b\n3,c\n'],
    ['@/p10.csv @/p?.csv', '3,c\n1,a\n2,b\n'],
  ])('as %s, each with its own header', async (given, rows) => {
    const others = { _SUCCESS: 'x', '.p1.csv.crc': 'x', '~$p.csv': 'x', '_temporary/p.csv': 'x', 'empty.csv2': '' };
    expect(await stored(given, { ...parts, ...others })).toMatchObject({ csv: `id,name\n${rows}`, stderr: '' });
  });

  test('with the types that they would have in one file', async () => {
    const files = { 'a.csv': 'zip,n,late\n10115,1,\n', 'b.csv': 'zip,n,late\n02134,1.5,7\n', 'c.csv': 'zip,n,late\n' };
    expect(await stored('@', files)).toMatchObject({
      types: ['utf8', 'float64', 'int64'],
      csv: 'zip,n,late\n10115,1.0,\n02134,1.5,7\n',
    });
    expect((await stored('@ --types n:utf8', files)).csv).toContain('10115,1,');
    expect((await stored('@ --no-header', { 'a.csv': '1\n2\n', 'b.csv': '3\n' })).csv).toBe('column_1\n1\n2\n3\n');
  });

  test('in which a file with only missing values has no type, and one with a text is named', async () => {
    const files = { 'a.csv': 'n,day,x\n1.5,2026-01-01,1\n', 'b.csv': 'n,day,x\nNA,n/a,tbd\n' };
    expect(await stored('@ --detect all', files)).toEqual({
      types: ['float64', 'date32', 'utf8'],
      csv: 'n,day,x\n1.5,2026-01-01,1\n,,tbd\n',
      stderr: expect.stringContaining('"x" is stored as text, since it is int64 in @/a.csv and utf8 in @/b.csv'),
    });
  });

  test.each([
    ['1.200,50', '2.500', ' --types x:float64', '2500.0'],
    ['1,50', '1,250', '', '1.25'],
    ['1,200.50', '1,200', ' --detect all', '1200.0'],
    ['01.13.2026', '01.02.2026', ' --detect all', '2026-01-02'],
    ['13/01/2026', '01/02/2026', ' --detect all', '2026-02-01'],
  ])('in which %s settles %s%s', async (clear, doubtful, options, value) => {
    const files = { 'a.csv': `id;x\n1;${doubtful}\n`, 'b.csv': `id;x\n2;${clear}\n` };
    expect((await stored(`@${options}`, files)).csv).toContain(`1,${value}\n`);
  });

  test.each([
    ['id;x\n1;1.200,50\n', '2.500', '', 'has another value if it is written as in @/a.csv; add --decimal-mark comma'],
    ['id;x\n1;750\n', '2.500', '', 'may be 2.5 or 2500'],
    ['id,x\n1,01.13.2026\n', '01.02.2026', ' --detect all', 'has another value if it is written as in @/a.csv'],
    ['id,x\n1,01/13/2026\n', '01/02/2026', ' --detect all', 'may be 2026-02-01 or 2026-01-02'],
  ])('in which %j leaves %s ambiguous%s', async (other, doubtful, options, why) => {
    const files = { 'a.csv': other, 'b.csv': `id;x\n2;${doubtful}\n` };
    for (const given of ['@', '@/b.csv @/a.csv']) {
      const { stderr } = await polaris(`dataset put never ${given}${options}`, files);
      expect(stderr).toContain(`@/b.csv: Line 2, column "x": "${doubtful}" ${why}`);
    }
    await expect(client.datasets.info('never')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  test('in which the partition NULL is text beside another name for null, and otherwise reported', async () => {
    const files = { 'c=NULL/a.csv': 'n\n1\n' };
    const both = { ...files, 'c=__HIVE_DEFAULT_PARTITION__/a.csv': 'n\n2\n' };
    expect(await stored('@', both)).toMatchObject({ csv: 'n,c\n2,\n1,NULL\n', stderr: '' });
    expect(await stored('@', files)).toMatchObject({ csv: 'n,c\n1,\n', stderr: expect.stringContaining('"c=NULL"') });
  });

  test('whose decimal marks may differ where each is clear', async () => {
    const files = { 'a.csv': 'id;x\n1;1,5\n', 'b.csv': 'id,x\n2,2.5\n' };
    expect((await stored('@', files)).csv).toBe('id,x\n1,1.5\n2,2.5\n');
  });

  test('with given types for partitions, and for columns that a file lacks', async () => {
    const files = { 'm=01/day=2026-01-05/a.csv': 'id\n1\n', 'm=02/b.csv': 'id,zip\n2,123\n' };
    expect(await stored('@ --types zip:utf8,m:int64,day:date', files)).toMatchObject({
      types: ['int64', 'utf8', 'int64', 'date32'],
      csv: 'id,zip,m,day\n1,,1,2026-01-05\n2,123,2,\n',
    });
  });

  test('but a single file keeps its columns, and a warning names its partitions', async () => {
    const files = { 'year=2026/a.csv': 'n\n1\n' };
    expect(await stored('@/year=2026/a.csv', files)).toMatchObject({
      csv: 'n\n1\n',
      stderr: expect.stringContaining('"year" is not stored'),
    });
  });

  test('with the wider of two types of Parquet', async () => {
    const files = {
      'a.parquet': await parquet(['n', new Int32(), 1], ['sum', new Decimal(1, 5), 15n], ['at', new DateDay(), 1]),
      'b.parquet': await parquet(
        ['n', new Int64(), 2n],
        ['sum', new Decimal(2, 9), 1n],
        ['at', new TimestampMillisecond(), 1n],
      ),
      'c.parquet': await parquet(
        ['n', new Utf8(), null],
        ['sum', new Int32(), 7],
        ['at', new TimestampNanosecond(), 1n],
      ),
    };
    expect((await stored('@', files)).csv).toBe(
      'n,sum,at\n1,1.50,1970-01-02T00:00:00.000000000\n2,0.01,1970-01-01T00:00:00.001000000\n,7.00,1970-01-01T00:00:00.000000001\n',
    );
  });

  test('with all keys of JSON', async () => {
    await stored('@', { 'a.jsonl': '{"a":1,"o":{"x":1}}\n', 'b.jsonl': '{"b":2,"o":{"y":[1]}}\n' });
    expect((await polaris('dataset get t -o jsonl')).stdout).toBe(
      '{"a":1,"o":{"x":1,"y":null}}\n{"o":{"x":null,"y":[1]},"b":2}\n',
    );
  });

  test('with the types of the values in the names of their folders', async () => {
    const files = { 'paid=False/rate=0.5/v=1.10/0.csv': 'n\n1\n', 'paid=true/rate=2/v=1.2/0.csv': 'n\n2\n' };
    expect(await stored('@', files)).toMatchObject({
      types: ['int64', 'bool', 'float64', 'utf8'],
      csv: 'n,paid,rate,v\n1,false,0.5,1.10\n2,true,2.0,1.2\n',
    });
  });

  test('with a decimal for the amounts that a float would round', async () => {
    const files = { 'a.csv': 'n\n1.123456789012345678\n', 'b.csv': 'n\n0.1\n' };
    expect((await stored('@', files)).csv).toBe('n\n1.123456789012345678\n0.100000000000000000\n');
  });

  test('with each cell of a column that is mixed in one workbook', async () => {
    const [a, b] = [rowsOf(['v'], [1], ['5']), rowsOf(['v'], [2.5])].map((a) => workbookOf({ sheets: { a } }));
    expect(await stored('@', { 'a.xlsx': a!, 'b.xlsx': b! })).toMatchObject({ csv: 'v\n1\n5\n2.5\n' });
    expect((await polaris('dataset get t -o jsonl')).stdout).toBe('{"v":1}\n{"v":"5"}\n{"v":2.5}\n');
  });

  test('with the columns of their partitions', async () => {
    const files = {
      'year=2025/city=New%20York/0.csv': 'n\n1\n',
      'year=2026/city=__HIVE_DEFAULT_PARTITION__/0.csv': 'n\n2\n',
    };
    expect(await stored('@', files)).toMatchObject({
      types: ['int64', 'int64', 'utf8'],
      csv: 'n,year,city\n1,2025,New York\n2,2026,\n',
    });
  });

  test('and what is missing or left out is named', async () => {
    const { csv, stderr } = await stored('@', { 'a.csv': 'n\n1\n', 'b.csv': 'n,x\n2,12E3\n', 'README.md': 'x' });
    expect(csv).toBe('n,x\n1,\n2,12000.0\n');
    expect(stderr).toMatch(/@\/README.md is left out.*\n.*@\/a.csv has no column "x".*\n.*@\/b.csv: .*"12E3" as 12000/);
  });

  test.each<[string, string, () => Promise<Files> | Files, string]>([
    [
      'other columns',
      '@',
      () => ({ 'a.csv': 'id\n1\n', 'b.csv': 'ID\n2\n' }),
      '@/b.csv has a column "ID", and @/a.csv has "id"',
    ],
    [
      'two currencies',
      '@ --detect all',
      () => ({ 'a.csv': 'x\n$12\n', 'b.csv': 'x\n¥1200\n' }),
      '$ in @/a.csv and ¥ in @/b.csv',
    ],
    ['a type of no column', '@ --types y:utf8', () => ({ 'a.csv': 'x\n1\n' }), 'no column "y"'],
    [
      'a partition of another type',
      '@ --types m:int64',
      () => ({ 'm=May/a.csv': 'x\n1\n' }),
      'in its path: "May" is not int64',
    ],
    ['a broken file', '@', () => ({ 'a.csv': 'a,b\n1,2\n', 'b.csv': 'a,b\n1,2\n1,2\n3\n' }), '@/b.csv: Line 4'],
    ['two formats', '@', () => ({ 'a.csv': 'x', 'b.jsonl': 'x' }), 'files in csv and jsonl; add --type'],
    ['a file twice', '@ @/a.csv', () => ({ 'a.csv': 'n\n1\n' }), '@/a.csv is given twice'],
    ['a missing file', '@/a.csv @/b.csv', () => ({ 'a.csv': 'n\n1\n' }), '@/b.csv cannot be read'],
    ['a pattern without files', '@/*.csv', () => ({}), 'no file matches @/*.csv'],
    ['an empty folder', '@', () => ({}), '@ has no files'],
    ['stdin beside a file', '@/a.csv -', () => ({}), 'stdin cannot be stored together'],
    ['a Delta table', '@', () => ({ '_delta_log/0.json': '{}' }), 'include deleted rows'],
    [
      'text beside numbers',
      '@',
      async () => ({
        'a.parquet': await parquet(['n', new Int32(), 1]),
        'b.parquet': await parquet(['n', new Utf8(), 'x']),
      }),
      'column "n" is int32 in @/a.parquet and utf8 in @/b.parquet',
    ],
    [
      'an integer that a float would round',
      '@',
      async () => ({
        'a.parquet': await parquet(['n', new Float64(), 1.5]),
        'b.parquet': await parquet(['n', new Int64(), 2n ** 60n + 1n]),
      }),
      '@/b.parquet: column "n" is float64 because of other files',
    ],
  ])('and nothing is stored for %s', async (_, given, files, why) => {
    const ran = await polaris(`dataset put never ${given}`, await files());
    expect(ran).toMatchObject({ stdout: '', stderr: expect.stringContaining(why) });
    expect(ran.exit).not.toBe(0);
    await expect(client.datasets.info('never')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });
});

describe('the groups of a pipe are one file', () => {
  let count = 0;

  /** Each piece is written once the one before it is stored. */
  async function piped(pieces: readonly string[], options: Partial<SendOptions> = {}): Promise<string> {
    const name = `pipe-${count++}`;
    const [first, ...others] = pieces;
    const source = new PassThrough();
    source.write(first);
    for await (const answer of client.streams.appendPipe(name, source, { contentType: 'text/csv', ...options })) {
      expect(answer).not.toHaveProperty('spellings');
      if (others.length > 0) source.write(others.shift());
      else source.end();
    }
    return (await polaris(`stream get ${name} -o csv`)).stdout;
  }
  const cells = (...all: string[]): string[] => all.map((cell, at) => `${at === 0 ? 'n;x\n' : ''}a;${cell}\n`);

  test.each<[string[], Partial<SendOptions>, string]>([
    [['01.13.2026', '2026-03-04', '01.02.2026'], { detect: 'all' }, '2026-01-02'],
    [['01/13/2026', '01/02/2026'], { detect: 'all' }, '2026-01-02'],
    [['1.200,50', '2.500'], {}, '2500.0'],
    [['1,5', '1,250'], {}, '1.25'],
    [['1.5', '750', '2.500'], {}, '2.5'],
    [['1.5', '2,5'], {}, '2.5'],
  ])('in which %j with %j ends with %s', async (all, options, value) => {
    expect((await piped(cells(...all), options)).split('\n').at(-2)).toBe(`a,${value}`);
  });

  test.each<[string[], Partial<SendOptions>, string]>([
    [['01.02.2026', '01.13.2026'], { detect: 'all' }, '--date-order dmy in earlier rows'],
    [['2.500', '1.200,50'], {}, 'add --decimal-mark comma'],
    [['2.500', '750'], {}, 'may separate thousands'],
    [['$1.5', '¥12'], { detect: 'all' }, '$ in earlier rows and ¥ in these rows'],
    [['1\na;2', '3', '4\na;line 2'], {}, 'Line 6, column "x": "line 2"'],
  ])('in which %j with %j is refused', async (all, options, why) => {
    await expect(piped(cells(...all), options)).rejects.toThrow(why);
  });

  test('also for the lines of JSON', async () => {
    const pieces = ['{"n":1}\n{"n":2}\n', '{"n":"x"}\n'];
    await expect(piped(pieces, { contentType: 'application/x-ndjson' })).rejects.toThrow('Line 3');
  });

  test('whose spellings are checked, and fit into a header for the widest table', () => {
    for (const summary of ['', 'x', deflateRawSync('{}').toString('base64url')])
      expect(() => TableSpellings.ofPipe(summary)).toThrow('BAD_REQUEST');
    const wide = TableSpellings.ofPipe('none');
    const column = (at: number) => ({ column: `c${at}`, facts: [`unit ${'$€%'[at % 3]}` as const], doubt: undefined });
    wide.part('rows').accept(
      Array.from({ length: COLUMNS_MAX }, (_, at) => column(at)),
      ',',
    );
    expect(wide.summary.length).toBeLessThan(1_000);
    expect(
      TableSpellings.ofPipe(wide.summary)
        .part('next')
        .shown('', COLUMNS_MAX - 2, ','),
    ).toEqual(['unit %']);
  });
});

describe('a workbook', () => {
  const book = workbookOf({ sheets: { Notes: rowsOf(['note'], ['x']), March: rowsOf(['id', 'zip'], [1, '02134']) } });

  test('is stored alone or with others, and appended to a stream', async () => {
    expect((await stored('@/a.XLSX --sheet March', { 'a.XLSX': book })).csv).toBe('id,zip\n1,02134\n');
    expect((await stored('@ --sheet 2', { 'a.xlsx': book, 'b.xlsm': book })).csv).toBe('id,zip\n1,02134\n1,02134\n');
    for (const _ of ['creates', 'continues'])
      expect((await polaris('stream append s @/a.xlsx --sheet March', { 'a.xlsx': book })).stdout).toBe(
        '1 row appended\n',
      );
  });

  test.each([
    ['a.ods', 'save it as xlsx or CSV'],
    ['a.xls', 'save it as xlsx or CSV'],
    ['a.csv --sheet March', 'sheet is only for xlsx'],
  ])('is not %s', async (given, why) => {
    expect((await polaris(`dataset put never @/${given}`, { 'a.csv': 'n\n1\n' })).stderr).toContain(why);
  });
});

describe('columns', () => {
  const files = { 'a.csv': 'id,city\n1,Ulm\n', 'b.csv': 'id,city\n2,"Rom, \u001b[2JItaly"\n' };

  test('are shown on a terminal after a put, where a script gets only the version', async () => {
    expect((await polaris('dataset put c @', files, true)).stdout).toMatch(
      /^c: 2 rows from 2 files, \d+ B, version \d+\n\nCOLUMN +TYPE\nid +int64\ncity +utf8\n$/,
    );
    expect(await polaris('dataset put c @', files)).toMatchObject({
      stdout: expect.stringMatching(/^\d+\n$/),
      stderr: '',
    });
  });

  test('are shown with the first rows on a terminal, and after the other fields for a script', async () => {
    await polaris('dataset put c @', files);
    expect((await polaris('dataset show c', {}, true)).stdout).toMatch(
      /rows +2\n.*\n\nCOLUMN +TYPE +ROW 0 +ROW 1\nid +int64 +1 +2\ncity +utf8 +"Ulm" +"Rom, \\u001b\[2JItaly"\n$/s,
    );
    expect((await polaris('dataset show c')).stdout).toMatch(
      /\nschema +\w{16}\n.*\npinned +no\ncolumns {2}id: int64, city: utf8\n$/s,
    );
    expect(JSON.parse((await polaris('dataset show c -o json')).stdout)).toEqual({
      ...(await client.datasets.info('c')),
      columns: [
        { name: 'id', type: 'int64' },
        { name: 'city', type: 'utf8' },
      ],
    });
  });

  test('that cannot be read leave the other fields', async () => {
    await polaris('dataset put c @', files);
    const get = vi.spyOn(client.datasets, 'get').mockRejectedValue(new Error('no copy'));
    const ran = await polaris('dataset show c').finally(() => get.mockRestore());
    expect(ran).toMatchObject({
      exit: 0,
      stdout: expect.stringMatching(/pinned +no\n$/),
      stderr: expect.stringContaining('no copy'),
    });
  });
});

test('a file whose last row changes a type is sent again, and only then', async () => {
  const rows = `id\n${'1\n'.repeat(50_000)}`;
  using requests = vi.spyOn(
    DirectAgent.prototype as unknown as { addRequest(sent: ClientRequest): void },
    'addRequest',
  );
  const offers = () =>
    requests.mock.calls.flatMap(([sent]) => (sent.method === 'PUT' ? [sent.hasHeader(REPEATABLE_HEADER)] : []));
  await polaris('dataset put once @/rows.csv', { 'rows.csv': rows });
  expect(offers()).toEqual([true]);
  const { stdout } = await polaris('dataset put twice @/rows.csv -o json', { 'rows.csv': `${rows}0.5\n` });
  expect(offers()).toEqual([true, true, false]);
  expect(JSON.parse(stdout)).toMatchObject({ handle: { rows: 50_001 }, columns: [{ name: 'id', type: 'float64' }] });
});
