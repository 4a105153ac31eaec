/** The SDK over streams: retries that repeat no row, and readers that continue. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { DataCluster } from '../data/blobs/cluster/cluster.ts';

let cluster: DataCluster;
let client: PolarisClient;
beforeEach(async () => {
  cluster = await DataCluster.open(3);
  client = new PolarisClient({ urls: cluster.nodes.map(({ address }) => `http://${address}`) });
});
afterEach(() => cluster.close());

async function numbersOf(options: Parameters<PolarisClient['streams']['read']>[1] = {}): Promise<number[]> {
  const numbers: number[] = [];
  for await (const { batch } of client.streams.read('numbers', options)) {
    for (const value of batch.getChild('n') ?? []) numbers.push(Number(value));
  }
  return numbers;
}

describe('append', () => {
  test('stores rows once, although their answer was lost', async () => {
    await client.streams.append('numbers', { n: [1] });
    const [leader] = cluster.nodes;
    if (leader === undefined) throw new Error('no leader');
    leader.mute = true;
    const repeated = client.streams.append('numbers', { n: [2, 3] });
    await expect.poll(() => cluster.pen.table.stream('numbers')?.end).toBe(3);
    leader.mute = false;
    expect(await repeated).toMatchObject({ start: 1, end: 3, repeated: true });
    expect(await client.streams.append('numbers', { n: [4] })).toMatchObject({ start: 3, repeated: false });
    expect(await numbersOf()).toEqual([1, 2, 3, 4]);
  });

  test('of no rows creates the stream through any node, and leaves its columns to the first rows', async () => {
    for (const [at, { address }] of cluster.nodes.entries()) {
      const { streams } = new PolarisClient({ urls: [`http://${address}`] });
      await expect(streams.seal(`quiet${at}`)).rejects.toMatchObject({ code: 'NOT_FOUND' });
      await streams.append(`quiet${at}`, []);
      expect(await streams.seal(`quiet${at}`)).toMatchObject({ sealed: true, end: 0 });
    }
    for (const rows of [[], [{ n: 1 }], []]) await client.streams.append('numbers', rows);
    expect(await numbersOf()).toEqual([1]);
  });

  test('of many rows at once shares requests, and keeps the order of the calls', async () => {
    const appends = Array.from({ length: 500 }, (_, n) => client.streams.append('numbers', { n: [n] }));
    const starts = (await Promise.all(appends)).map(({ start }) => start);
    expect(starts).toEqual(Array.from({ length: 500 }, (_, at) => at));
    expect(cluster.pen.table.appliedIndex).toBeLessThan(20);
  });

  test('keeps the order and shares requests, also with nulls and missing columns', async () => {
    await client.streams.append('numbers', { n: [0], coupon: ['x'] });
    const coupons = [{ coupon: [null] }, { coupon: ['x'] }, {}];
    const all = Array.from({ length: 90 }, (_, n) => n);
    await Promise.all(all.map((n) => client.streams.append('numbers', { n: [n], ...coupons[n % 3] })));
    expect(await numbersOf({ from: 1 })).toEqual(all);
    expect(cluster.pen.table.appliedIndex).toBeLessThan(20);
  });

  test('that does not fit fails alone', async () => {
    await client.streams.append('numbers', { n: [0n] });
    const tables = [{ n: [1] }, { n: [2] }, { n: [2.5] }, { n: [3n] }, { other: [1] }, { n: [4] }];
    const settled = await Promise.allSettled(tables.map((table) => client.streams.append('numbers', table)));
    const outcomes = settled.map((one) => (one.status === 'fulfilled' ? one.value.start : one.reason.code));
    expect(outcomes).toEqual([1, 2, 'BAD_SCHEMA', 3, 'BAD_SCHEMA', 4]);
    expect(await numbersOf()).toEqual([0, 1, 2, 3, 4]);
  });

  test.each([{ line: 'pen' }, { n: 1 }, { n: null }])('refuses %j, which is no columns', async (rows) => {
    await expect(client.streams.append('numbers', rows as never)).rejects.toThrow('is not a list');
  });

  test('rounds no integer in any format, and CSV may lack an added column', async () => {
    const { streams } = client;
    const send = (contentType: string, rows: string) =>
      streams.appendFile('numbers', Buffer.from(rows), { contentType });
    await streams.append('numbers', { n: [0.5] });
    await streams.set('numbers', { addColumns: [{ name: 'added', type: 'float64' }] });
    await expect(streams.append('numbers', { added: [2n ** 53n + 1n] })).rejects.toThrow('"added" is int64');
    for (const digits of ['9007199254740993', '123456789012345678901234']) {
      await expect(send('text/csv', `n\n${digits}\n`)).rejects.toThrow('would be rounded');
      await expect(send('application/x-ndjson', `{"n":${digits}}`)).rejects.toThrow('would be rounded');
    }
    await send('text/csv', 'n\n9007199254740992\n');
    await send('application/x-ndjson', JSON.stringify({ n: 1.2345678901234567e20 }));
    expect(await numbersOf()).toEqual([0.5, 2 ** 53, 1.2345678901234567e20]);
  });

  test.each(['int64', 'float64', 'decimal(9,0)'])('drops leading zeros in %s only if confirmed', async (type) => {
    const send = (contentType: string, rows: string, options = {}) =>
      client.streams.appendFile('numbers', Buffer.from(rows), { contentType, ...options });
    const confirmed = { types: `n:${type}` };
    await send('text/csv', 'n\n5\n', confirmed);
    for (const [contentType, rows] of [
      ['text/csv', 'n\n0\n007\n'],
      ['application/x-ndjson', '{"n":"0"}\n{"n":"007"}\n'],
    ] as const) {
      await expect(send(contentType, rows)).rejects.toThrow(/leading zeros: "007" as 7 \(line \d, column "n"\)/);
      await send(contentType, rows, confirmed);
      await send(contentType, rows.replace('007', '70'));
    }
    expect(await numbersOf()).toEqual([5, 0, 7, 0, 70, 0, 7, 0, 70]);
  });

  test('takes 1.0 from CSV as an integer, but not what may be a thousand', async () => {
    const send = (rows: string) => client.streams.appendFile('numbers', Buffer.from(rows), { contentType: 'text/csv' });
    await send('n\n1\n');
    await send('n\n20.0\n');
    for (const cell of ['1.000', '1.5']) await expect(send(`n\n${cell}\n`)).rejects.toMatchObject({ code: 'BAD_DATA' });
    expect(await numbersOf()).toEqual([1, 20]);
  });

  test('takes nested nulls and empty lists for any type', async () => {
    const { streams } = client;
    await streams.append('nested', { tags: [['a']], v: [{ a: 'x' }] });
    await streams.append('nested', { tags: [[null]], v: [{ a: null, b: null }] });
    await streams.append('nested', { tags: [[]] });
    const lines = await text((await streams.get('nested', { accept: 'application/x-ndjson', from: 1 })).body);
    expect(lines).toBe('{"tags":[null],"v":{"a":null}}\n{"tags":[],"v":null}\n');
  });

  test('takes the values as they are at the call', async () => {
    const [cell, buffer] = [new Float64Array(1), [3, 4]];
    const appends = [1, 2].map((n) => client.streams.append('numbers', { n: cell.fill(n) }));
    appends.push(client.streams.append('numbers', { n: buffer }));
    buffer.length = 0;
    await Promise.all(appends);
    expect(await numbersOf()).toEqual([1, 2, 3, 4]);
  });

  test('says how long it is, since a node limits the number of others', async () => {
    const lengths: (string | undefined)[] = [];
    const server = createServer((request, response) => {
      lengths.push(request.headers['content-length']);
      request.resume().once('end', () => response.end('{"start":0,"end":1}'));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const { port } = server.address() as AddressInfo;
    const { streams } = new PolarisClient({ urls: [`http://127.0.0.1:${port}`] });
    await streams.append('numbers', { n: [1] });
    server.close();
    expect(lengths[0]).toMatch(/^\d+$/);
  });

  test('begins anew when the cluster has forgotten the producer', async () => {
    await client.streams.append('numbers', { n: [1] });
    await client.streams.drop('numbers');
    expect(await client.streams.append('numbers', { n: [2] })).toMatchObject({ start: 0, end: 1 });
  });

  test('does not depend on one whose outcome is unknown, also after the producer was forgotten', async () => {
    const producers: unknown[] = [];
    let answer: 'stored' | 'forgotten' | 'lost' = 'stored';
    const server = createServer((request, response) => {
      const { 'polaris-producer': producer, 'polaris-sequence': sequence } = request.headers;
      producers.push(producer);
      request.resume().once('end', () => {
        if (answer === 'lost') response.destroy();
        else if (answer === 'stored') response.end(`{"start":0,"end":1,"sequence":${sequence}}`);
        else {
          answer = 'lost';
          response.statusCode = 409;
          response.end('{"code":"BAD_SEQUENCE","detail":"the next one is 1"}');
        }
      });
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const { port } = server.address() as AddressInfo;
    const { streams } = new PolarisClient({ urls: [`http://127.0.0.1:${port}`], timeoutMs: 50 });
    await streams.append('numbers', { n: [1] });
    answer = 'forgotten';
    await expect(streams.append('numbers', { n: [2] })).rejects.toThrow();
    const unknown = producers.at(-1);
    answer = 'stored';
    expect(await streams.append('numbers', { n: [3] })).toMatchObject({ sequence: 1 });
    server.close();
    expect(producers.at(-1)).not.toBe(unknown);
  });

  test('that is refused leaves its number to the next one', async () => {
    await client.streams.append('numbers', { n: [1] });
    await client.streams.set('numbers', { maxBytes: 1 });
    await expect(client.streams.append('numbers', { other: [2] })).rejects.toMatchObject({ code: 'BAD_SCHEMA' });
    await client.streams.set('numbers', { maxBytes: null });
    expect(await client.streams.append('numbers', { n: [3] })).toMatchObject({ start: 1, repeated: false });
  });
});

describe('read', () => {
  test('follows a stream from before its first row until it is sealed', async () => {
    await client.streams.set('numbers');
    const followed = numbersOf({ follow: true });
    for (const n of [1, 2, 3]) await client.streams.append('numbers', { n: [n] });
    await client.streams.seal('numbers');
    expect(await followed).toEqual([1, 2, 3]);
  });

  test('ends at the seal, also if no row ever came', async () => {
    await client.streams.set('numbers');
    const followed = numbersOf({ follow: true });
    await client.streams.seal('numbers');
    expect([await followed, await numbersOf({ reader: 'mail' })]).toEqual([[], []]);
    expect(await text((await client.streams.get('numbers', { accept: 'application/x-ndjson' })).body)).toBe('');
  });

  test('continues at the next row when its node is lost', async () => {
    await client.streams.append('numbers', { n: [1, 2] });
    const rows = client.streams.read('numbers', { follow: true });
    expect((await rows.next()).value).toMatchObject({ start: 0, end: 2 });
    // The client has asked the first node, which leads.
    const [first, second] = cluster.nodes;
    if (first === undefined || second === undefined) throw new Error('no nodes');
    first.leading = false;
    second.leading = true;
    cluster.setLeader(second);
    await first.down();
    await client.streams.append('numbers', { n: [3] });
    expect((await rows.next()).value).toMatchObject({ start: 2, end: 3 });
    await rows.return();
  });

  test.each([undefined, 'mail'])(
    'does not go on in a new stream of the same name, with the reader %s',
    async (reader) => {
      const { streams } = client;
      await streams.append('numbers', { n: [1] });
      const rows = streams.read('numbers', { follow: true, reader });
      await rows.next();
      await streams.drop('numbers');
      await streams.append('numbers', { n: [101, 102] });
      await expect(rows.next()).rejects.toMatchObject({ code: 'NOT_FOUND' });
      expect((await streams.info('numbers')).readers).toEqual([]);
    },
  );

  test('does not go on in the same stream of a restored cluster', async () => {
    await client.streams.append('numbers', { n: [1] });
    const url = `http://${cluster.node(0).address}/v1/streams/numbers`;
    const tag = (await fetch(url, { method: 'HEAD' })).headers.get('polaris-stream') ?? '';
    const statusWith = async (id: string) => (await fetch(`${url}/info`, { headers: { 'polaris-stream': id } })).status;
    expect([await statusWith(tag), await statusWith(tag.replace(/^.+\./, 'former.'))]).toEqual([200, 404]);
  });

  test('with a name begins after the rows that were read', async () => {
    await client.streams.append('numbers', { n: [1, 2] });
    expect(await numbersOf({ reader: 'mail' })).toEqual([1, 2]);
    await client.streams.append('numbers', { n: [3] });
    const rows = client.streams.read('numbers', { reader: 'mail' });
    expect((await rows.next()).value).toMatchObject({ start: 2 });
    // The reader has not requested the next batch, so it may not have finished this row.
    await rows.return();
    expect(await numbersOf({ reader: 'mail' })).toEqual([3]);
    expect(await numbersOf({ reader: 'mail' })).toEqual([]);
  });
});

test('producers and followers go on when columns are added and widened; CSV ends in front of them', async () => {
  const { streams } = client;
  await streams.append('orders', { price: [1n] });
  const rows = streams.read('orders', { follow: true });
  await rows.next();
  const [lines, csv] = await Promise.all(
    ['application/x-ndjson', 'text/csv'].map((accept, at) =>
      streams.get('orders', { accept, follow: true, reader: `r${at}` }),
    ),
  );
  const addColumns = [
    { name: 'price', type: 'float64' },
    { name: 'coupon', type: 'utf8' },
  ] as const;
  await streams.set('orders', { addColumns });
  await streams.append('orders', { price: [2n] });
  await streams.seal('orders');
  expect((await rows.next()).value?.batch.get(0)?.toJSON()).toEqual({ price: 2, coupon: null });
  await rows.return();
  expect(await text(lines!.body)).toMatch(/^{"price":1.*}\n{"price":2,"coupon":null}\n$/);
  await expect(text(csv!.body)).rejects.toMatchObject({ code: 'BAD_SCHEMA' });
  const { readers } = await streams.info('orders');
  expect(readers[0]).toEqual({ name: 'r0', row: 2 });
  expect(readers[1]?.row).toBeLessThan(2);
});
