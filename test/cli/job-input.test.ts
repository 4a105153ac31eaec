/** `--input FILE`, with the datasets of a real node. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { PolarisError } from '../../src/base/errors.ts';
import { readInput } from '../../src/cli/job/job-input.ts';
import { INPUT_MEMORY_BYTES, KeptBytes } from '../../src/cli/job/request/kept-bytes.ts';
import { processIo } from '../../src/cli/terminal/io.ts';
import { PolarisClient, type SubmitRequest } from '../../src/client/polaris-client.ts';
import { MEDIA_TYPES } from '../../src/protocol/api/media-types.ts';
import { bytesOfAll, inPieces } from '../data/arbitrary.ts';
import { DataCluster } from '../data/blobs/cluster/cluster.ts';
import { rowsOf, workbookOf } from '../data/xlsx/workbooks.ts';
import { FakeClient, jobOf, run } from './fake-io.ts';

let cluster: DataCluster;
let datasets: PolarisClient['datasets'];
const folder = mkdtempSync(join(tmpdir(), 'polaris-input-'));
beforeAll(async () => {
  cluster = await DataCluster.open(1);
  ({ datasets } = new PolarisClient({ urls: cluster.nodes.map(({ address }) => `http://${address}`) }));
});
afterAll(async () => {
  rmSync(folder, { recursive: true });
  await cluster.close();
});

function file(name: string, content: string | Uint8Array): string {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

/** With the name and the rows of the dataset at the time of the submit. */
async function submit(words: readonly string[], stdin: string | Uint8Array = '') {
  const seen = { input: '', rows: [] as Record<string, unknown>[] };
  const client = Object.assign(new FakeClient(), {
    datasets,
    streams: { info: () => Promise.reject(new PolarisError('NOT_FOUND')) },
    async submit({ input }: SubmitRequest) {
      seen.input = String(input);
      const lines = await text((await datasets.get(seen.input, { accept: MEDIA_TYPES.jsonl })).body);
      seen.rows = lines
        .split('\n')
        .slice(0, -1)
        .map((line) => JSON.parse(line));
      return jobOf();
    },
  });
  const ran = await run(['job', 'submit', 'exec', ...words], { client, stdin: inPieces(Buffer.from(stdin), 3) });
  return { ...ran, ...seen };
}

test('the texts of a workbook stay as written beside its numbers', async () => {
  const book = file('skus.xlsx', workbookOf({ sheets: { Data: rowsOf(['sku'], [100], ['1E3'], ['2.50']) } }));
  expect((await submit(['--input', book])).rows).toEqual([{ sku: 100 }, { sku: '1E3' }, { sku: '2.50' }]);
});

const NAMES = [' a, b ', '"c\' d', '-e\\n', '{"f":007}', 'é\t😀'];

test.each<[string, string[], string | Uint8Array, string[]]>([
  ['spaces, quotes and backslashes stay', [], `${NAMES.join('\n')}\n`, NAMES],
  ['CRLF, a byte order mark and empty lines do not count', [], '\ufeffa\r\n\r\n\n \r\nb\rc', ['a', ' ', 'b\rc']],
  ['CR alone ends lines', [], 'a\rb\r', ['a', 'b']],
  ['compressed', [], gzipSync('007\n1.50\n'), ['007', '1.50']],
  ['UTF-16', [], Buffer.from('\ufeffa\r\nb\r\n', 'utf16le'), ['a', 'b']],
  ['a code page', ['--charset', 'windows-1252'], Buffer.from('café\n', 'latin1'), ['café']],
  ['nothing', [], '', []],
  ['NUL, which looks like UTF-16', ['-0'], 'a\0b\0c\0d\0', ['a', 'b', 'c', 'd']],
  ['NUL keeps line ends and empty values', ['-0'], 'a\r\n\0\0b', ['a\r\n', '', 'b']],
])('stdin is a list: %s', async (title, flags, stdin, values) => {
  expect(await submit(['--input', '-', ...flags], stdin)).toMatchObject({
    exit: 0,
    stderr: title.includes('empty lines') ? expect.stringContaining('left out 2 empty lines of stdin') : '',
    rows: values.map((line) => ({ line })),
  });
});

test.each<[string[], string | Uint8Array, string]>([
  [['--input', '-'], Buffer.from('a\n\ncafé.txt\n', 'latin1'), 'stdin: line 3 is not UTF-8: caf\\xe9.txt'],
  [['--input', '-'], 'a\0b\0c\0d\0', 'add -0'],
  [['--input', '-', '--type', 'csv'], 'a,b\n1,2\n1,2,3\n', 'stdin: Line 3 has 3 cells'],
  [['--input', '-', '--type', 'jsonl'], '[1]\n[2]\n', 'add --type text'],
  [['--input', '-', '--type', 'csv', '-0'], '', '-0 is not for --type csv'],
  [['--input', '-', '--points', '-'], '', 'cannot both read stdin'],
  [['--input', 'no/such.csv'], '', 'no/such.csv cannot be read'],
  [['--input', folder], '', 'it is a directory. For the rows of several files'],
  [['-0'], '', '--null needs --input'],
])('%j is refused', async (words, stdin, detail) => {
  expect(await submit(words, stdin)).toMatchObject({ input: '', stderr: expect.stringContaining(detail) });
});

test('a table on stdin stays a list, with a warning that --type text confirms', async () => {
  const csv = 'id,name\n1,Ada\n';
  const rows = [{ line: 'id,name' }, { line: '1,Ada' }];
  expect(await submit(['--input', '-'], csv)).toMatchObject({ rows, stderr: expect.stringContaining('--type csv') });
  expect(await submit(['--input', '-', '--type', 'text'], csv)).toMatchObject({ rows, stderr: '' });
});

test('a table keeps its values, is named after its content, and leaves no dataset', async () => {
  const content = 'id,n,price\n007,1,1.50\n';
  const first = await submit(['--input', file('a.csv', content)]);
  expect(first).toMatchObject({ exit: 0, stderr: '', rows: [{ id: '007', n: 1, price: '1.50' }] });
  expect((await submit(['--input', '-', '--type', 'csv'], content)).input).toBe(first.input);
  expect((await submit(['--input', file('b.CSV.gz', gzipSync(content))])).rows).toEqual(first.rows);
  const typed = await submit(['--input', file('a.csv', content), '--types', 'price:float64']);
  expect([typed.rows[0]?.['price'], typed.input === first.input]).toEqual([1.5, false]);
  expect((await submit(['--input', file('list', content)])).rows).toHaveLength(2);
  expect(await datasets.list()).toEqual([]);
});

test('a name that is a file and a dataset means the dataset', async () => {
  // The tests run in the folder of the package.
  await datasets.put('LICENSE', Buffer.from('stored\n'), { contentType: MEDIA_TYPES.text });
  onTestFinished(() => datasets.drop('LICENSE'));
  const both = await submit(['--input', 'LICENSE']);
  expect(both).toMatchObject({ input: 'LICENSE', stderr: expect.stringContaining('write ./LICENSE for the file') });
  for (const given of ['./LICENSE', 'Dockerfile']) {
    expect(await submit(['--input', given, '--empty-lines'])).toMatchObject({
      input: expect.stringMatching(/^input-/),
      stderr: '',
    });
  }
  expect(await submit(['--input', 'src'])).toMatchObject({
    input: 'src',
    stderr: expect.stringContaining('find src -type f'),
  });
});

test('an input that another submit has removed is stored again', async () => {
  const input = await readInput(processIo(), {}, file('shared.txt', 'a\n'));
  let isFirst = true;
  const rows = await input.store({ datasets }, async (name) => {
    if (isFirst) await input.store({ datasets }, async () => (isFirst = false));
    return (await datasets.info(name)).handle.rows;
  });
  expect([rows, await datasets.list()]).toEqual([1, []]);
});

test('a file that changes after it was hashed is not stored', async () => {
  const input = await readInput(processIo(), {}, file('changing.csv', 'a\n1\n'));
  file('changing.csv', 'a\n2\n');
  await expect(input.store({ datasets }, async () => {})).rejects.toThrow('has changed while it was read');
  expect(await datasets.list()).toEqual([]);
});

test('a pipe that is larger than its memory can be read many times', async () => {
  const kept = new KeptBytes();
  onTestFinished(() => kept.close());
  const pieces = [1, 2, 3, 4, 5].map((byte) => Buffer.alloc(INPUT_MEMORY_BYTES / 2 + byte, byte));
  for (const piece of pieces) await kept.add(piece);
  for (const _ of [1, 2]) expect(Buffer.concat(pieces).equals(await bytesOfAll(kept.read()))).toBe(true);
});
