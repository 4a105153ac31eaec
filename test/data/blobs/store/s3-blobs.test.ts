/**
 * Blobs in S3: the conformance suite against a real server, and faults of the network and the server.
 */
import crypto, { createHash } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest';
import { BLOB_PIECE_BYTES as PIECE, S3_PART_BYTES } from '../../../../src/base/limits.ts';
import { createPrng } from '../../../../src/base/prng.ts';
import { openS3Blobs, type S3BlobsOptions } from '../../../../src/data/blobs/s3/s3-blobs.ts';
import { S3_TIMEOUT_MS } from '../../../../src/data/blobs/s3/s3-http.ts';
import {
  S3_ATTEMPTS_MAX,
  S3_BUSY_MS_MAX,
  S3_RETRY_MS_MAX,
  S3_RETRY_MS_MIN,
} from '../../../../src/data/blobs/s3/s3-retries.ts';
import type { BlobStore } from '../../../../src/data/blobs/store/blob-store.ts';
import { nameOf } from '../../../../src/data/blobs/store/copy-name.ts';
import { nightly } from '../../../support/tiers.ts';
import { BUCKET, bucketHarness, keysIn, type S3Fault, type S3Server, s3OptionsFor, startS3 } from './bucket.ts';
import { blobSuite } from './conformance.ts';
import { chunksOf, content, gather, hashOf, usageOf } from './content.ts';

let server: S3Server;
beforeAll(async () => {
  server = await startS3();
});
afterAll(() => server.close());

// In the gate, the other stores pass this suite, and the tests below write, read, restamp and list in S3.
describe('conformance', nightly(), () => {
  blobSuite({ name: 'blobs in S3', create: async () => bucketHarness(s3OptionsFor(server)) });
});

let folder = 0;
let prefix: string;
let requests: string[];
beforeEach(() => {
  folder += 1;
  prefix = `own-${folder}/`;
  requests = [];
});
afterEach(() => {
  server.fault = null;
});

/** Records every request as `METHOD path?query`, and lets `then` answer it. */
function watch(then: S3Fault = () => false): void {
  server.fault = (request, response) => {
    requests.push(`${request.method} ${request.url}`);
    return then(request, response);
  };
}

function open(changes: Partial<S3BlobsOptions> = {}): Promise<BlobStore> {
  return openS3Blobs(s3OptionsFor(server, { prefix, ...changes }));
}

function put(store: BlobStore, blob: Buffer, stamp = 1): Promise<{ hash: string; bytes: number }> {
  return store.put(chunksOf(blob), { stamp, maxBytes: blob.length });
}

/** Answers the first `times` requests with this method, and leaves the others to the server. */
function failing(method: string, times: number, answer: S3Fault): S3Fault {
  let left = times;
  return (request, response) => {
    if (request.method !== method || left === 0) return false;
    left -= 1;
    return answer(request, response);
  };
}

function status(code: number, body = ''): S3Fault {
  return (request, response) => {
    request.resume();
    response.writeHead(code, { 'content-type': 'application/xml' }).end(body);
    return true;
  };
}

const hangUp: S3Fault = (request) => {
  request.socket.destroy();
  return true;
};

const cutOff: S3Fault = (request, response) => {
  request.resume();
  response.writeHead(206, { 'content-length': '100' }).write('too little', () => request.socket.destroy());
  return true;
};

const ERROR = '<?xml version="1.0"?>\n<Error><Code>InternalError</Code><Message>later</Message></Error>';

describe('failed requests', () => {
  const faults: readonly [string, string, S3Fault][] = [
    ['503', 'PUT', status(503)],
    ['429', 'PUT', status(429)],
    ['500', 'GET', status(500)],
    ['a slow client', 'PUT', status(400, ERROR.replace('InternalError', 'RequestTimeout'))],
    ['a broken connection', 'PUT', hangUp],
    ['a broken connection during a read', 'GET', hangUp],
    ['a truncated response', 'GET', cutOff],
    ['a 200 with an error document', 'PUT', status(200, ERROR)],
  ];
  for (const [name, method, answer] of faults) {
    test(`${name} is retried, and the blob is complete`, async () => {
      const store = await open();
      const blob = content(60, 1_000);
      watch(failing(method, 2, answer));
      const { hash } = await put(store, blob);
      expect((await gather(store.read(hash))).equals(blob)).toBe(true);
      expect(requests.filter((line) => line.startsWith(method)).length).toBeGreaterThanOrEqual(3);
    });
  }

  test('content that looks like an error document is returned', async () => {
    const store = await open();
    const { hash } = await put(store, Buffer.from(ERROR));
    expect((await gather(store.read(hash))).toString()).toBe(ERROR);
  });

  test('an unreachable server fails the request after a bounded number of attempts and waits', async () => {
    const waits: number[] = [];
    const store = await open({ wait: async (ms) => waits.push(ms) });
    watch(hangUp);
    await expect(store.stat(hashOf(content(1, 1)))).rejects.toMatchObject({
      code: 'BLOB_STORE_FAILED',
      detail: expect.stringContaining(`${S3_ATTEMPTS_MAX} times`),
    });
    expect(requests).toHaveLength(S3_ATTEMPTS_MAX);
    const prng = createPrng(1);
    const bounds = [1, 2, 4, 8].map((factor) => Math.min(S3_RETRY_MS_MAX, factor * S3_RETRY_MS_MIN));
    expect(waits).toEqual(bounds.map((bound) => prng.next() * bound));
  });

  test('a server that asks for fewer requests gets them at growing intervals, for up to a minute', async () => {
    const waits: number[] = [];
    let waited = 0;
    const wait = async (ms: number) => {
      waits.push(ms);
      waited += ms;
    };
    const store = await open({ wait });
    const slowDown = ERROR.replace('InternalError', 'SlowDown');
    // 200 is the status of a copy that S3 had already begun to answer.
    watch((request, response) => {
      const code = request.method === 'PUT' && waited > 20_000 ? 200 : 503;
      return waited < 45_000 && status(code, slowDown)(request, response);
    });
    const blob = content(68, 1_000);
    const { hash } = await put(store, blob);
    expect((await gather(store.read(hash))).equals(blob)).toBe(true);
    expect(waited).toBeGreaterThanOrEqual(45_000);
    waits.forEach((ms, at) => {
      const bound = Math.min(S3_RETRY_MS_MAX, S3_RETRY_MS_MIN * 2 ** at);
      expect([ms >= bound / 2, ms <= bound]).toEqual([true, true]);
    });

    waited = 0;
    watch(status(503, slowDown));
    await expect(store.stat(hash)).rejects.toMatchObject({ detail: expect.stringContaining('503 SlowDown') });
    expect([waited > S3_BUSY_MS_MAX - S3_RETRY_MS_MAX, waited <= S3_BUSY_MS_MAX]).toEqual([true, true]);
  });

  test('a rejected request is not retried, and the error does not contain the secret', async () => {
    const credentials = { accessKeyId: 'unknown', secretAccessKey: 'a-secret' };
    for (const changes of [{ credentials }, { bucket: 'no-such-bucket' }]) {
      requests = [];
      watch();
      const refused = open(changes);
      await expect(refused).rejects.toMatchObject({ code: 'BLOB_STORE_FAILED' });
      await expect(refused).rejects.not.toThrow(/a-secret/);
      await expect(refused).rejects.toThrow(/40[34] (InvalidAccessKeyId|NoSuchBucket)/);
      expect(requests).toHaveLength(1);
    }
  });

  test('every request has the digest of its body, which S3 verifies', async () => {
    const store = await open();
    const sent: string[] = [];
    watch((request, response) => {
      expect(request.headers.authorization).toMatch(/SignedHeaders=[^,]*x-amz-content-sha256/);
      if (request.method !== 'PUT') return false;
      void gather(request).then((body) => {
        expect(request.headers['x-amz-content-sha256']).toBe(createHash('sha256').update(body).digest('hex'));
        sent.push(body.toString());
        response.writeHead(200, { etag: '"1"' }).end();
      });
      return true;
    });
    await put(store, Buffer.from('content'));
    expect(sent).toEqual([expect.stringMatching(/^content/)]);
  });

  test('insufficient storage is reported as BLOB_STORE_FULL without a retry', async () => {
    const store = await open();
    watch(failing('PUT', 9, status(507)));
    await expect(put(store, content(61, 10))).rejects.toMatchObject({ code: 'BLOB_STORE_FULL' });
    expect(requests.filter((line) => line.startsWith('PUT'))).toHaveLength(1);
    server.fault = null;
    expect(await usageOf(store)).toEqual({ blobs: 0, bytes: 0 });
  });

  test('every request has a timeout, and is retried after it', async () => {
    const store = await open();
    let pending = new AbortController();
    const timeout = vi.spyOn(AbortSignal, 'timeout').mockImplementation(() => {
      pending = new AbortController();
      return pending.signal;
    });
    const silence = () => {
      pending.abort();
      return true;
    };
    watch(failing('GET', 2, silence));
    expect(await store.stat(hashOf(content(1, 1)))).toBe(null);
    expect(timeout.mock.calls).toEqual([[S3_TIMEOUT_MS], [S3_TIMEOUT_MS], [S3_TIMEOUT_MS]]);
    timeout.mockRestore();
  });

  test('invalid settings are refused before any request', async () => {
    watch();
    const invalid = [
      { bucket: '../other' },
      { bucket: 'UPPER' },
      { prefix: '../' },
      { prefix: 'no-slash' },
      { prefix: 'a//b/' },
      { owner: 'n/1' },
      { owner: '' },
      { endpoint: 'file:///etc' },
      { endpoint: 'nonsense' },
    ];
    for (const settings of invalid) await expect(open(settings)).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    expect(requests).toEqual([]);
  });
});

describe('blobs larger than a part', () => {
  const blob = content(62, 2 * S3_PART_BYTES + PIECE + 3);

  test('are uploaded in parts, one at a time, and leave nothing but the copy', async () => {
    const store = await open();
    let inFlight = 0;
    watch((request, response) => {
      if (request.method === 'PUT') {
        inFlight += 1;
        expect(inFlight).toBe(1);
        expect(Number(request.headers['content-length'] ?? 0)).toBeLessThanOrEqual(S3_PART_BYTES);
        response.once('close', () => {
          inFlight -= 1;
        });
      }
      return false;
    });
    const { hash } = await put(store, blob, 3);
    expect(requests.filter((line) => line.includes('partNumber='))).toHaveLength(3);
    server.fault = null;
    const keys = (await keysIn(server)).filter((key) => key.startsWith(prefix));
    expect(keys).toEqual([`${prefix}copies/${nameOf({ hash, bytes: blob.length, stamp: 3 })}`]);
    expect((await gather(store.read(hash))).equals(blob)).toBe(true);
  });

  test('an upload whose completion was acknowledged in a lost response succeeds', nightly(), async () => {
    const store = await open();
    const isJoin = (line: string) => line.startsWith('POST') && line.includes('uploadId=');
    watch((request, response) => {
      const joins = requests.filter(isJoin).length;
      if (!isJoin(requests.at(-1) ?? '')) return false;
      if (joins === 2) return status(404, '<Error><Code>NoSuchUpload</Code></Error>')(request, response);
      response.end = () => response.destroy() && response;
      return false;
    });
    const { hash } = await put(store, blob);
    expect(requests.filter(isJoin)).toHaveLength(2);
    server.fault = null;
    expect(await store.scrub(hash)).toBe(true);
  });

  test('an upload that S3 lost fails and leaves no blob', async () => {
    const store = await open();
    watch((request, response) => {
      const isJoin = request.method === 'POST' && (request.url ?? '').includes('uploadId=');
      return isJoin && status(404, '<Error><Code>NoSuchUpload</Code></Error>')(request, response);
    });
    await expect(put(store, blob)).rejects.toMatchObject({ code: 'BLOB_STORE_FAILED' });
    server.fault = null;
    expect(await usageOf(store)).toEqual({ blobs: 0, bytes: 0 });
  });

  test('the upload is aborted when the source throws', async () => {
    const store = await open();
    watch();
    async function* breaking(): AsyncGenerator<Uint8Array> {
      yield* chunksOf(blob);
      throw new Error('gone');
    }
    await expect(store.put(breaking(), { stamp: 1, maxBytes: blob.length })).rejects.toThrow('gone');
    expect(requests.at(-1)).toMatch(/^DELETE .*uploadId=/);
  });

  test('are read in requests of one part; a piece of a blob with cached digests takes one request', async () => {
    const store = await open();
    const { hash } = await put(store, blob);
    watch();
    await gather(store.read(hash));
    // The listing, the digests, and three parts.
    expect(requests).toHaveLength(5);
    requests = [];
    const read = await gather(store.read(hash, { start: 3 * PIECE + 1, end: 4 * PIECE }));
    expect(read.equals(blob.subarray(3 * PIECE + 1, 4 * PIECE))).toBe(true);
    expect(requests).toHaveLength(1);
  });

  test('a copy that another node restamped is found although its old key is cached', async () => {
    const store = await open();
    const { hash } = await put(store, blob);
    await gather(store.read(hash));
    const other = await open({ owner: 'n2' });
    expect(await other.restamp(hash, 9)).toBe(true);
    expect((await gather(store.read(hash))).equals(blob)).toBe(true);
    expect(await other.deleteBelow(hash, 10)).toBe(true);
    await expect(gather(store.read(hash))).rejects.toMatchObject({ code: 'BLOB_MISSING' });
  });
});

describe('the objects in a bucket', () => {
  async function plant(key: string, bytes = 0): Promise<void> {
    const path = join(server.directory, BUCKET, `${key}._S3rver_object`);
    await mkdir(join(path, '..'), { recursive: true });
    await writeFile(path, Buffer.alloc(bytes));
  }

  test('opening removes unfinished uploads of the same owner, but not those of other nodes', async () => {
    const incarnation = 'ab'.repeat(8);
    const parts = [
      `part.n1.${incarnation}.1`,
      `part.n1.${incarnation}.2`,
      `part.n1.x.${incarnation}.3`,
      `part.n2.${incarnation}.1`,
      'part.n1.else',
    ];
    for (const part of parts) await plant(`${prefix}unfinished/${part}`);
    await open();
    const keys = (await keysIn(server)).filter((key) => key.startsWith(prefix));
    expect(keys).toEqual(
      parts
        .slice(2)
        .map((part) => `${prefix}unfinished/${part}`)
        .sort(),
    );
  });

  test('a listing of several pages is complete and skips other objects', async () => {
    // The server encrypts the continuation token, which is not used here, with a cipher that OpenSSL no longer
    // supports.
    const { createCipheriv } = crypto;
    const aes = () => createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16));
    const cipher = vi.spyOn(crypto, 'createCipheriv').mockImplementation(aes as never);
    const expected = Array.from({ length: 1_005 }, (_, at) => ({
      hash: at.toString(16).padStart(64, '0'),
      bytes: at,
      stamp: 7,
    }));
    for (const copy of expected) await plant(`${prefix}copies/${nameOf(copy)}`, 1);
    for (const name of ['readme', `${'0'.repeat(64)}.1`, `${'0'.repeat(63)}g.1.1`])
      await plant(`${prefix}copies/${name}`);
    const listed = [];
    for await (const entry of (await open()).list()) listed.push(entry);
    expect(listed).toEqual(expected);
    expect(cipher).toHaveBeenCalledOnce();
    cipher.mockRestore();
  });

  test('of two copies that remain after a crash the newer one counts, and listing removes the older one', async () => {
    const store = await open();
    const blob = content(63, 500);
    const { hash } = await put(store, blob, 3);
    await plant(`${prefix}copies/${nameOf({ hash, bytes: blob.length, stamp: 2 })}`, 532);
    expect(await store.stat(hash)).toEqual({ bytes: 500, stamp: 3 });
    expect(await usageOf(store)).toEqual({ blobs: 1, bytes: 500 });
    expect((await keysIn(server)).filter((key) => key.startsWith(prefix))).toHaveLength(1);
    expect(await store.scrub(hash)).toBe(true);
  });
});
