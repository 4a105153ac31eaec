/** polaris stream, with real nodes and files. */
import { once } from 'node:events';
import { closeSync, mkdirSync, mkdtempSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { takePorts } from '../../chaos/ports.ts';
import { writeConfirmed } from '../../src/cli/terminal/confirmed-output.ts';
import type { Output } from '../../src/cli/terminal/io.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { DataCluster } from '../data/blobs/cluster/cluster.ts';
import { FakeClient, type Ran, run } from './fake-io.ts';

let cluster: DataCluster;
let client: PolarisClient;
let directory: string;
beforeEach(async () => {
  cluster = await DataCluster.open(1);
  client = new PolarisClient({ urls: cluster.nodes.map(({ address }) => `http://${address}`) });
  directory = mkdtempSync(join(tmpdir(), 'polaris-stream-'));
});
afterEach(async () => {
  rmSync(directory, { recursive: true });
  await cluster.close();
});

function stream(words: string, options: Parameters<typeof run>[1] = {}): Promise<Ran> {
  return run(['stream', ...words.split(' ')], { client, ...options });
}
const pipe = (...pieces: readonly string[]) => Readable.from(pieces.map((piece) => Buffer.from(piece)));

test('stream append stores a file or the rows of a pipe, and says how many', async () => {
  const path = join(directory, 'orders.csv');
  writeFileSync(path, 'article,quantity\npen,3\nink,1\n');
  expect(await stream(`append orders ${path}`)).toEqual({
    exit: 0,
    stdout: '2 rows appended\n',
    stderr: '',
    urls: expect.anything(),
  });
  const more = pipe('{"quantity":5,', '"article":"pen"}\n');
  expect(await stream('append orders - --type jsonl', { stdin: more })).toMatchObject({ stdout: '1 row appended\n' });
  expect((await stream('get orders -o csv')).stdout).toBe('article,quantity\npen,3\nink,1\npen,5\n');
  expect((await stream('get orders -o jsonl --from 2')).stdout).toBe('{"article":"pen","quantity":5}\n');
});

test('--skip-rows counts from the start of a pipe, and --no-quotes holds no rows back', async () => {
  const stdin = new PassThrough();
  const appended = stream('append items - --type csv --skip-rows 1 --no-quotes', { stdin });
  stdin.write('A note\nid\ttitle\n1\t"lamp\n');
  await expect.poll(async () => (await stream('get items -o tsv')).stdout).toBe('id\ttitle\n1\t"""lamp"\n');
  stdin.end('2\tscreen 27"\n');
  expect(await appended).toMatchObject({ exit: 0, stdout: '2 rows appended\n', stderr: '' });
});

test('stream append refuses leading zeros in numbers, warns of other codes, and takes a trailing zero', async () => {
  const append = async (cells: string) =>
    (await stream('append items - --type csv', { stdin: pipe(`zip,price\n${cells}\n`) })).stderr;
  expect(await append('10115,1.10')).toBe('');
  expect(await append('01067,1.10')).toMatch(/BAD_DATA: .*"01067" as 1067 .* with --types "zip:int64"/);
  expect(await append('+49,1.10')).toMatch(/other spellings: "\+49" as 49 .* with --types "zip:int64"/);
});

test('stream append of an empty pipe creates a stream that can be sealed', async () => {
  for (const type of ['text', 'csv', 'jsonl']) {
    const appended = await stream(`append ${type} - --type ${type}`, { stdin: pipe() });
    expect(appended).toMatchObject({ exit: 0, stdout: '0 rows appended\n' });
    expect(await stream(`seal ${type}`)).toMatchObject({ exit: 0 });
  }
});

test('stream append says how many rows of a pipe are stored, also if the others are refused', async () => {
  const isSealed = { exit: 1, stdout: '0 rows appended\n', stderr: expect.stringContaining('STREAM_SEALED: ') };
  await stream('append log -', { stdin: pipe('one\n', 'two') });
  expect(await stream('seal log -o json')).toMatchObject({
    exit: 0,
    stdout: expect.stringContaining('"sealed": true'),
  });
  expect(await stream('append log -', { stdin: pipe('three\n') })).toMatchObject(isSealed);
  expect(await stream('append other -', { stdin: pipe('one\n'), interrupted: true })).toMatchObject({ exit: 130 });
});

test('stream get --reader has only the rows since the last time', async () => {
  await stream('append log -', { stdin: pipe('one\n') });
  expect((await stream('get log -o csv --reader mail')).stdout).toBe('line\none\n');
  await stream('append log -', { stdin: pipe('two\n') });
  expect((await stream('get log -o csv --reader mail')).stdout).toBe('line\ntwo\n');
  expect((await stream('show log')).stdout).toContain('reader mail, from row 2');
});

test('stream get --reader leaves the reader where it was if the file cannot be put in place', async () => {
  await stream('append log -', { stdin: pipe('one\n') });
  mkdirSync(join(directory, 'taken.csv'));
  const failed = await stream(`get log ${join(directory, 'taken.csv')} --reader mail`);
  expect(failed.stderr).toContain('FILE_FAILED');
  expect((await client.streams.info('log')).readers).toEqual([{ name: 'mail', row: 0 }]);
  await stream(`get log ${join(directory, 'free.csv')} --reader mail`);
  expect((await client.streams.info('log')).readers).toEqual([{ name: 'mail', row: 1 }]);
});

test.each([
  ['text/csv', false],
  ['text/csv', true],
  ['application/vnd.apache.parquet', true],
])('a reader stays in front of rows that a broken pipe has not taken: %s, follow %s', async (accept, follow) => {
  await stream('append log -', { stdin: pipe('one\n') });
  await stream('seal log');
  const fd = openSync('/dev/null', 'w');
  const write: Output['write'] = (data, written) => {
    setImmediate(() => written?.(Buffer.from(data).includes('one') ? new Error('EPIPE') : null));
  };
  const { body } = await client.streams.get('log', { accept, follow, reader: 'mail' });
  await expect(writeConfirmed({ fd, write }, body, 'end')).rejects.toMatchObject({ code: 'FILE_FAILED' });
  closeSync(fd);
  expect((await client.streams.info('log')).readers).toEqual([{ name: 'mail', row: 0 }]);
});

test('a follower commits the rows whose bytes it has taken', async () => {
  await stream('append log -', { stdin: pipe('one\n') });
  const { body, commit } = await client.streams.get('log', { accept: 'text/csv', follow: true, reader: 'mail' });
  for await (const chunk of body) {
    if (Buffer.from(chunk).includes('two')) break;
    if (Buffer.from(chunk).includes('one')) await stream('append log -', { stdin: pipe('two\n') });
  }
  await commit();
  expect((await client.streams.info('log')).readers).toEqual([{ name: 'mail', row: 1 }]);
});

test('streams are created, listed and removed', async () => {
  const { stdout } = await stream('set log --max-age 7d --max-bytes 10e9');
  expect(stdout).toMatch(/max age +7d\nmax size +9.3 GiB\n/);
  expect((await stream('set log --max-age none')).stdout).toMatch(/max age +none\nmax size +9.3 GiB\n/);
  expect((await stream('list')).stdout).toMatch(/^NAME.*\nlog +0:0 /);
  expect(await stream('set log --max-bytes many')).toMatchObject({
    exit: 2,
    stderr: expect.stringContaining('--max-bytes'),
  });
  await stream('set log --add-column a:b:int64 --add-column c:bool');
  expect((await stream('set log --add-column c:utf8')).stdout).toMatch(/column +"c" is utf8 since row 0/);
  expect(await stream('set log --add-column c')).toMatchObject({ exit: 2 });
  expect((await stream('rm log')).stdout).toBe('log removed\n');
  expect(await stream('get log')).toMatchObject({
    exit: 1,
    stderr: expect.stringContaining('there is no stream "log"'),
  });
});

test.each(['goes on', 'ends too'])('Ctrl-C leaves out an unfinished line, if the writer %s', async (writer) => {
  const [control, stdin] = [new AbortController(), new PassThrough()];
  stdin.write('whole\nhal');
  const running = stream('append log -', { stdin, interrupt: control.signal });
  await expect.poll(() => cluster.pen.table.stream('log')?.end).toBe(1);
  if (writer === 'ends too') await once(stdin.end(), 'end');
  control.abort();
  expect(await running).toMatchObject({ exit: 130, stdout: '1 row appended\n' });
});

describe('stream listen', () => {
  let address: string;
  let running: Promise<Ran>;
  const control = new AbortController();

  /** Sends text over one connection, and returns what the command answers. */
  async function send(body: string, isEnd = true): Promise<string> {
    const [host, port] = address.split(':');
    const socket = connect({ host: host ?? '', port: Number(port) });
    if (isEnd) socket.end(body);
    else socket.write(body);
    return text(socket);
  }

  beforeEach(async () => {
    address = `127.0.0.1:${(await takePorts(1))[0]}`;
    running = stream(`listen log --tcp ${address} --ack`, { interrupt: control.signal });
    await expect.poll(() => send('').catch(() => null)).toBe('');
  });

  test('stores the lines of each connection, says how many, and ends with Ctrl-C', async () => {
    const answers = await Promise.all([send('one\ntwo\n'), send('three')]);
    expect(answers.map((answer) => answer.trim().split('\n').at(-1))).toEqual(['2', '1']);
    const open = send('four\nfi', false);
    await expect.poll(() => cluster.pen.table.stream('log')?.end).toBe(4);
    control.abort();
    expect(await open).toBe('1\n');
    expect(await running).toMatchObject({ exit: 0, stdout: '4 rows appended\n' });
  });

  test('ends when the stream is sealed', async () => {
    await send('one\n');
    await stream('seal log');
    await send('two\n').catch(() => {});
    const stderr = expect.stringContaining('STREAM_SEALED: ');
    expect(await running).toMatchObject({ exit: 1, stdout: '1 row appended\n', stderr });
  });
});

test('--tcp has only addresses of this machine, unless --insecure is given', async () => {
  const other = await stream('listen log --tcp 0.0.0.0:0');
  expect(other).toMatchObject({ exit: 4, stderr: expect.stringContaining('NOT_LOOPBACK: 0.0.0.0:0') });
  expect((await stream('listen log --tcp 9000')).stderr).toContain('--tcp must be HOST:PORT');
});

test('job submit --from says where in the stream the job begins', async () => {
  const submits = new FakeClient();
  const submit = (from: string) =>
    run(['job', 'submit', 'mail', '--input', 'log', '--from', from], { client: submits });
  await submit('end');
  await submit('1_200');
  expect(submits.calls.map(([, request]) => request)).toMatchObject([{ input: 'log', from: 'end' }, { from: 1_200 }]);
  expect(await submit('now')).toMatchObject({ exit: 2, stderr: expect.stringContaining('--from must be first, end') });
});
