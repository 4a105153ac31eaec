/** Tables that are cut off behind a proxy that speaks HTTP/1.0, where a closed connection is a regular end. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { buffer, text } from 'node:stream/consumers';
import { tableFromArrays, tableToIPC } from 'apache-arrow';
import Fastify from 'fastify';
import { expect, onTestFinished, test } from 'vitest';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { download, withHeader } from '../../src/client/transport/download.ts';
import { EndCheck, MarkStripper } from '../../src/client/transport/end-check.ts';
import { sourceOf } from '../../src/data/arrow/sources.ts';
import { sendBytes } from '../../src/http/request/send-bytes.ts';
import { END_MARK } from '../../src/protocol/api/end-mark.ts';
import { MEDIA_TYPES } from '../../src/protocol/api/media-types.ts';

const CSV = 'id,text\n1,"a ""quoted""\nline"\n2,b\n';
const JSON_LINES = '{"id":1,"text":"a \\"quote"}\n{"id":2,"text":"b"}\n';
const TABLE = tableFromArrays({ id: Int32Array.of(1, 2) });

const WHOLE: readonly (readonly [keyof typeof MEDIA_TYPES, Uint8Array])[] = [
  ['csv', Buffer.from(CSV)],
  ['jsonl', Buffer.from(JSON_LINES)],
  ['arrow', tableToIPC(TABLE, 'stream')],
  ['arrow-file', tableToIPC(TABLE, 'file')],
  ['parquet', Buffer.from('PAR1…PAR1')],
];

function missing(format: keyof typeof MEDIA_TYPES, bytes: Uint8Array): string | null {
  const check = new EndCheck(`${MEDIA_TYPES[format]}; charset=utf-8`, 2);
  for (const byte of bytes) check.add(Uint8Array.of(byte));
  return check.missing();
}

test.each(WHOLE)('%s is complete only with its last byte', (format, bytes) => {
  expect(missing(format, bytes)).toBeNull();
  for (let end = 0; end < bytes.length; end++) expect(missing(format, bytes.subarray(0, end))).not.toBeNull();
});

test.each([
  ['csv', CSV],
  ['jsonl', JSON_LINES],
] as const)('%s without a number of rows must end with a whole line', (format, whole) => {
  const check = new EndCheck(MEDIA_TYPES[format], 0);
  check.add(Buffer.from(whole.slice(0, -1)));
  expect(check.missing()).toBe('its last line is incomplete');
  check.add(Buffer.from('\n'));
  expect(check.missing()).toBeNull();
});

test('a download that ends early behind such a proxy is TRANSFER_BROKEN', async () => {
  const server = createServer((socket) => {
    const head = 'HTTP/1.0 200 OK\r\ncontent-type: text/csv\r\netag: "7"\r\npolaris-rows: 2\r\n\r\n';
    socket.on('error', () => {});
    socket.once('data', () => socket.end(`${head}${CSV.slice(0, -3)}`));
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = new PolarisClient({ urls: [`http://127.0.0.1:${(server.address() as AddressInfo).port}`] });
  const { body } = await client.datasets.get('numbers', { accept: 'text/csv' });
  const read = async () => {
    for await (const _ of body);
  };
  await expect(read()).rejects.toMatchObject({
    code: 'TRANSFER_BROKEN',
    detail: expect.stringMatching(/1 of 2 rows arrived/),
  });
  server.close();
});

test.each([
  ['arrives whole', 0],
  ['is cut', 1],
  ['lacks only its mark', END_MARK.length],
])('raw output that %s behind such a proxy is told by the end mark of the node', async (_what, lostBytes) => {
  const app = Fastify().get('/*', (_request, reply) => {
    reply.type('application/octet-stream').header('polaris-job', 'job');
    const blobStore = { retain: () => () => {} } as never;
    return sendBytes({ blobStore }, reply, [], async () => sourceOf(Buffer.from('first '), Buffer.from('second')));
  });
  await app.listen({ host: '127.0.0.1', port: 0 });
  const proxy = createServer((socket) => {
    socket.once('data', async (request) => {
      const upstream = connect((app.server.address() as AddressInfo).port, '127.0.0.1');
      upstream.write(String(request).replace('HTTP/1.1', 'HTTP/1.0').replace('keep-alive', 'close'));
      const response = await buffer(upstream);
      socket.end(response.subarray(0, response.length - lostBytes));
    });
  }).listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  onTestFinished(() => void Promise.all([app.close(), proxy.close()]));
  const node = { url: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}` };
  const tried = await download(node, 60_000, { path: '/result' }, withHeader('polaris-job'));
  const reading = tried.ok && tried.value !== null ? text(tried.value.body) : Promise.reject(tried);
  if (lostBytes === 0) expect(await reading).toBe('first second');
  else await expect(reading).rejects.toMatchObject({ code: 'TRANSFER_BROKEN' });
});

test('a line is passed on at once, and a text that only resembles the end mark is kept', () => {
  const stripper = new MarkStripper();
  const strip = (part: string | Uint8Array) => Buffer.from(stripper.strip(Buffer.from(part))).toString();
  expect(['a line\n', 'polaris: e', 'rror\n', END_MARK].map(strip)).toEqual(['a line\n', '', 'polaris: error\n', '']);
  expect(stripper.missing()).toBeNull();
});

test('line ends are counted at any position, beside any byte, and not within quotes that span pieces', () => {
  const others = Array.from({ length: 256 }, (_, byte) => byte).filter((byte) => byte !== 0x0a && byte !== 0x22);
  const lines = Buffer.from(others.flatMap((byte) => [byte, byte, 0x0a]));
  const check = new EndCheck(MEDIA_TYPES.csv, 1_000);
  for (const piece of ['head\n"a\n', 'b\nc\nd\n', '"\n', lines]) check.add(Buffer.from(piece));
  expect(check.missing()).toBe(`${others.length + 1} of 1000 rows arrived`);
});

test('lines are counted in long chunks at any position of their buffer', () => {
  const body = Buffer.from(`${'i'.repeat(600)}\n${'\n'.repeat(600)}${'Ê\x0b1\n'.repeat(400)}`);
  for (let cut = 0; cut < 9; cut++) {
    const check = new EndCheck(MEDIA_TYPES.csv, 1_001);
    for (const chunk of [body.subarray(0, cut), body.subarray(cut, 900), body.subarray(900)]) check.add(chunk);
    expect(check.missing()).toBe('1000 of 1001 rows arrived');
  }
});
