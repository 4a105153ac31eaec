// @module-tag process
/**
 * Hostile names and bodies over HTTP: each is refused with an error code, writes no file outside of the blob directory,
 * changes no dataset, and uses little memory.
 */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { gzipSync } from 'node:zlib';
import { tableFromArrays, tableToIPC } from 'apache-arrow';
import { expect, test } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { needs } from '../support/needs.ts';
import { nightly } from '../support/tiers.ts';
import { contentOf, countOf, putDataset, STREAM } from './dataset-clients.ts';
import { type ClusterFixture, report, shareCluster, voters } from './harness.ts';
import { peakMib } from './large-content.ts';
import { type RawAnswer, type RawRequest, sendRaw } from './raw-http.ts';

const MIB = 1024 * 1024;
/**
 * The node reads tens of MiB of each bomb before it refuses it, and may not have collected the garbage of the previous
 * ones.
 */
const GROWTH_MIB_MAX = 384;
/** A bomb has four gzip members of this size. */
const BOMB_MEMBER_BYTES = 256 * MIB;
const ROWS = 500;
/** Enough rows for a table to be stored as a file. */
const LARGE_ROWS = 20_000;

const NAMES = [
  ...['..', '.', '../../evil', '%2e%2e', '%2e%2e%2fevil', '..%2f..%2fevil', '..%5c..%5cevil', '%252e%252e'],
  ...[
    '/etc/passwd',
    '%2fetc%2fpasswd',
    'a%00b',
    'a\u0000b',
    'a%0d%0ab',
    '%c0%ae%c0%ae',
    '%ff',
    '%',
    '.hidden',
    '-rf',
    '~',
  ],
  ...['a'.repeat(4_096), '%61'.repeat(4_096), 'unfinished%2fevil', '000%2fevil'],
];

const shared = shareCluster(voters(0, ['n1']));

/** Every path below a directory. */
function tree(dir: string): string[] {
  const found = readdirSync(dir, { recursive: true, withFileTypes: true });
  return found.map((entry) => relative(dir, join(entry.parentPath, entry.name))).sort();
}

function blobsOf({ cluster }: ClusterFixture): string {
  return join(cluster.dataDir('n1'), 'blobs');
}

/**
 * The files of the test except those of databases and marks, which a node writes when it likes, and temporary files of
 * bodies.
 */
function filesOf(fixture: ClusterFixture): { readonly names: string[]; readonly leftovers: string[] } {
  const dataDir = fixture.cluster.dataDir('n1');
  const isDatabase = (path: string) =>
    /^n1\/(log|small-blobs|cluster|blobs\/cluster)/.test(path) || /\.(ldb|log|sst)$|MANIFEST/.test(path);
  const leftovers = [...readdirSync(join(dataDir, 'spool')), ...readdirSync(join(blobsOf(fixture), 'unfinished'))];
  return { names: tree(fixture.dir).filter((path) => !isDatabase(path)), leftovers };
}

function expectRefused(what: string, answer: RawAnswer | null): void {
  expect(answer, what).not.toBeNull();
  const { status = 0, contentType, code } = answer ?? {};
  expect(status >= 400 && status < 500, `${what}: ${status} ${code}`).toBe(true);
  expect(contentType, what).toBe('application/problem+json');
  expect(code, what).toMatch(/^[A-Z_]+$/);
}

/** A node with one dataset, and a check that neither has changed. */
async function startTarget(): Promise<{
  fixture: ClusterFixture;
  address: string;
  expectUnchanged: () => Promise<void>;
}> {
  const fixture = shared();
  const { cluster } = fixture;
  const url = `${cluster.url('n1')}/v1/datasets/victim`;
  await cluster.until('a put', async () => {
    return (await putDataset(cluster.url('n1'), 'victim', ROWS)).status === 200 ? true : null;
  });
  const before = filesOf(fixture);
  const etag = (await fetch(url)).headers.get('etag');
  const peakBefore = peakMib(cluster.pid('n1'));
  const expectUnchanged = async (): Promise<void> => {
    const answer = await fetch(url);
    expect([answer.status, answer.headers.get('etag')]).toEqual([200, etag]);
    expect(countOf(new Uint8Array(await answer.arrayBuffer()))).toBe(ROWS);
    expect(await (await fetch(`${cluster.url('n1')}/v1/datasets`)).json()).toMatchObject({
      datasets: [{ name: 'victim' }],
    });
    await expect.poll(() => filesOf(fixture)).toEqual({ ...before, leftovers: [] });
    const growth = peakMib(cluster.pid('n1')) - peakBefore;
    report(`the node grew by ${growth.toFixed(0)} MiB`);
    expect(growth).toBeLessThan(GROWTH_MIB_MAX);
  };
  return { fixture, address: cluster.address('n1'), expectUnchanged };
}

test('names with path traversal are refused by all routes', needs('/proc'), async () => {
  const { fixture, address, expectUnchanged } = await startTarget();
  const cluster = must((await fixture.cluster.status('n1'))?.id, 'it is formed');
  const body = Buffer.from(contentOf(3));
  const asked = (name: string): RawRequest[] => [
    { method: 'PUT', target: `/v1/datasets/${name}`, headers: { 'content-type': STREAM }, body },
    { method: 'GET', target: `/v1/datasets/${name}/info` },
    { method: 'DELETE', target: `/v1/datasets/${name}` },
    { method: 'POST', target: `/v1/datasets/${name}/pin`, contentLength: 0 },
    { method: 'PUT', target: `/data/blobs/${name}`, headers: { 'polaris-cluster': cluster }, body },
    { method: 'GET', target: `/data/blobs/${name}/digests`, headers: { 'polaris-cluster': cluster } },
    { method: 'POST', target: `/data/blobs/${name}/stamp`, headers: { 'polaris-cluster': cluster }, contentLength: 0 },
  ];
  for (const name of NAMES) {
    for (const request of asked(name)) {
      expectRefused(`${request.method} ${request.target.slice(0, 60)}`, await sendRaw(address, request));
    }
  }
  await expectUnchanged();
});

/** A stream of one batch whose header has a wrong length of the body. */
function withBodyLength(claimed: bigint): Buffer {
  const bytes = Buffer.from(tableToIPC(tableFromArrays({ n: new Int32Array(5_000) }), 'stream'));
  const schemaEnd = 8 + bytes.readInt32LE(4);
  const metadataEnd = schemaEnd + 8 + bytes.readInt32LE(schemaEnd + 4);
  const bodyBytes = BigInt(bytes.length - 8 - metadataEnd);
  for (let at = schemaEnd; at < metadataEnd; at += 4) {
    if (bytes.readBigInt64LE(at) !== bodyBytes) continue;
    bytes.writeBigInt64LE(claimed, at);
    return bytes;
  }
  throw new Error('the length of the body is somewhere in its header');
}

/** Random bytes with a footer that has a wrong length. */
function wrongFooter(noise: Buffer, claimed: number, magic: string): Buffer {
  const length = Buffer.alloc(4);
  length.writeInt32LE(claimed);
  return Buffer.concat([Buffer.from(magic), noise, length, Buffer.from(magic)]);
}

interface Body {
  readonly what: string;
  readonly type: string;
  readonly body: Buffer;
  readonly encoding?: string;
}

function hostileBodies(): Body[] {
  const good = Buffer.from(contentOf(5_000));
  const noise = Buffer.from(Array.from({ length: 4_096 }, (_, at) => (at * 167 + 13) & 0xff));
  const metadataLength = Buffer.from([0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f]);
  const file = 'application/vnd.apache.arrow.file';
  const parquet = 'application/vnd.apache.parquet';
  const cuts = [0, 3, 8, 100, good.length >> 1, good.length - 9].map((length): Body => {
    return { what: `a stream truncated at ${length}`, type: STREAM, body: good.subarray(0, length) };
  });
  const member = gzipSync(Buffer.alloc(BOMB_MEMBER_BYTES), { level: 1 });
  const bomb = Buffer.concat([member, member, member, member]);
  return [
    ...cuts,
    { what: 'noise as a stream', type: STREAM, body: noise },
    { what: '2 GiB of metadata', type: STREAM, body: Buffer.concat([metadataLength, noise]) },
    { what: 'a body of 2^45 bytes', type: STREAM, body: withBodyLength(2n ** 45n) },
    { what: 'a body of negative length', type: STREAM, body: withBodyLength(-8n) },
    { what: 'a body longer than announced', type: STREAM, body: withBodyLength(64n) },
    ...[0, -1, 2 ** 31 - 1, 4_000].flatMap((claimed): Body[] => [
      { what: `an Arrow footer of ${claimed}`, type: file, body: wrongFooter(noise, claimed, 'ARROW1') },
      { what: `a Parquet footer of ${claimed}`, type: parquet, body: wrongFooter(noise, claimed, 'PAR1') },
    ]),
    ...[STREAM, file, parquet, 'text/csv', 'text/plain', 'application/x-ndjson'].map((type): Body => {
      return { what: `a gzip bomb as ${type}`, type, body: bomb, encoding: 'gzip' };
    }),
    { what: 'invalid gzip', type: 'text/plain', body: noise, encoding: 'gzip' },
    { what: 'truncated gzip', type: 'text/plain', body: gzipSync(noise).subarray(0, -9), encoding: 'gzip' },
    { what: 'an unknown encoding', type: 'text/plain', body: noise, encoding: 'br' },
    { what: 'text that is not UTF-8', type: 'text/plain', body: noise },
    { what: 'an unknown media type', type: 'application/x-evil', body: noise },
    { what: 'JSON with an invalid handle', type: 'application/json', body: Buffer.from('{"handle":{"hash":"../x"}}') },
  ];
}

test(
  'malformed and truncated data, wrong lengths and gzip bombs are refused in little memory',
  nightly(needs('/proc')),
  async () => {
    const { address, expectUnchanged } = await startTarget();
    for (const { what, type, body, encoding } of hostileBodies()) {
      const headers = { 'content-type': type, ...(encoding === undefined ? {} : { 'content-encoding': encoding }) };
      expectRefused(what, await sendRaw(address, { method: 'PUT', target: '/v1/datasets/victim', headers, body }));
    }
    await expectUnchanged();
  },
);

test('a body with a wrong Content-Length or invalid chunks is refused', needs('/proc'), async () => {
  const { address, expectUnchanged } = await startTarget();
  const body = Buffer.from(contentOf(100));
  const put = { method: 'PUT', target: '/v1/datasets/victim', body } as const;
  const headers = { 'content-type': STREAM };
  // The client closes the connection in the middle of the body, so it may miss the answer.
  for (const contentLength of [body.length + 1, 2 ** 40, Number.MAX_SAFE_INTEGER]) {
    const answer = await sendRaw(address, { ...put, headers, contentLength });
    if (answer !== null) expectRefused(`${contentLength} bytes announced`, answer);
  }
  expectRefused(
    'too few bytes announced',
    await sendRaw(address, { ...put, headers, contentLength: body.length - 20 }),
  );
  for (const length of ['-1', '1e3', '0x10', '99999999999999999999', '12, 13']) {
    const wrong = { ...headers, 'content-length': length };
    expectRefused(`Content-Length: ${length}`, await sendRaw(address, { ...put, headers: wrong }));
  }
  const chunked = { ...headers, 'transfer-encoding': 'chunked' };
  for (const text of ['zz\r\nevil\r\n', 'fffffffffffffffff\r\nevil', '-4\r\nevil\r\n0\r\n\r\n']) {
    const wrong = { ...put, headers: chunked, body: Buffer.from(text), contentLength: null };
    expectRefused(`a chunk of ${JSON.stringify(text)}`, await sendRaw(address, wrong));
  }
  expectRefused('both length and chunks', await sendRaw(address, { ...put, headers: chunked }));
  await expectUnchanged();
});

/** `SHARD/HASH.BYTES.STAMP`. The first dataset of a new cluster may be a file too, though it is small. */
function largestCopy(blobs: string): string {
  const copies = readdirSync(blobs, { recursive: true, encoding: 'utf8' }).filter((path) =>
    /^[0-9a-f]{3}\//.test(path),
  );
  const bytesOf = (path: string) => Number(path.split('.')[1]);
  return must(copies.toSorted((one, other) => bytesOf(other) - bytesOf(one))[0], 'a copy');
}

test(
  'symbolic links in the blob directory are not followed, neither for reads nor for writes',
  needs('/proc'),
  async () => {
    const { fixture, address } = await startTarget();
    const outside = mkdtempSync(join(tmpdir(), 'polaris-outside-'));
    try {
      const secret = 'a secret';
      writeFileSync(join(outside, 'secret'), secret);
      // A small one would be in the database.
      expect((await putDataset(fixture.cluster.url('n1'), 'large', LARGE_ROWS)).status).toBe(200);
      const blobs = blobsOf(fixture);
      const [shard = '', copy = ''] = largestCopy(blobs).split('/');
      rmSync(join(blobs, shard, copy));
      symlinkSync(join(outside, 'secret'), join(blobs, shard, copy));
      const read = await sendRaw(address, { method: 'GET', target: '/v1/datasets/large' });
      expect(must(read, 'an answer').body.includes(secret)).toBe(false);
      expect([read?.contentType, read?.code]).toEqual(['application/problem+json', expect.stringMatching(/^BLOB_/)]);

      mkdirSync(join(outside, 'shard'));
      for (let number = 0; number < 4_096; number++) {
        const name = number.toString(16).padStart(3, '0');
        if (name === shard) continue;
        rmSync(join(blobs, name), { recursive: true, force: true });
        symlinkSync(join(outside, 'shard'), join(blobs, name));
      }
      const before = tree(outside);
      for (const count of [1, 2, 3].map((more) => LARGE_ROWS + more)) {
        const headers = { 'content-type': STREAM };
        const target = `/v1/datasets/n${count}`;
        const put = await sendRaw(address, { method: 'PUT', target, headers, body: contentOf(count) });
        expect([put?.contentType, put?.code]).toEqual(['application/problem+json', expect.stringMatching(/^BLOB_/)]);
      }
      expect(tree(outside)).toEqual(before);
      expect(readFileSync(join(outside, 'secret'), 'utf8')).toBe(secret);
      await expect.poll(() => readdirSync(join(blobs, 'unfinished'))).toEqual([]);
    } finally {
      rmSync(outside, { recursive: true, force: true });
    }
  },
);
