/**
 * Blobs in S3 as it is found: servers with rules of their own, and keys from elsewhere than the caller.
 */
import { createHash } from 'node:crypto';
import dns from 'node:dns';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import type { ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test, vi } from 'vitest';
import { S3_PART_BYTES } from '../../../../src/base/limits.ts';
import { SILENT } from '../../../../src/base/logging/logger.ts';
import { rangeOf } from '../../../../src/data/blobs/s3/chunks.ts';
import { openS3Blobs, type S3BlobsOptions } from '../../../../src/data/blobs/s3/s3-blobs.ts';
import { S3Bucket } from '../../../../src/data/blobs/s3/s3-bucket.ts';
import { S3_COPY_TIMEOUT_MS, S3_TIMEOUT_MS } from '../../../../src/data/blobs/s3/s3-http.ts';
import type { BlobStore } from '../../../../src/data/blobs/store/blob-store.ts';
import { BUCKET, type S3Server, s3OptionsFor, startS3 } from './bucket.ts';
import { chunksOf, content, gather, hashOf, usageOf } from './content.ts';

let server: S3Server;
let directory: string;
beforeAll(async () => {
  server = await startS3();
  directory = await mkdtemp(join(tmpdir(), 'polaris-aws-'));
});
afterAll(async () => {
  await server.close();
  await rm(directory, { recursive: true, force: true });
});

let prefix: string;
let prefixes = 0;
beforeEach(() => {
  prefixes += 1;
  prefix = `own-${prefixes}/`;
});
afterEach(() => {
  server.fault = null;
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});

function open(changes: Partial<S3BlobsOptions> = {}): Promise<BlobStore> {
  return openS3Blobs(s3OptionsFor(server, { prefix, ...changes }));
}

function put(store: BlobStore, blob: Buffer): Promise<{ hash: string; bytes: number }> {
  return store.put(chunksOf(blob), { stamp: 1, maxBytes: blob.length });
}

function answer(response: ServerResponse, status: number, body = '', headers: Record<string, string> = {}): true {
  response.writeHead(status, { 'content-type': 'application/xml', ...headers }).end(body);
  return true;
}

function refusal(code: string): string {
  return `<?xml version="1.0"?><Error><Code>${code}</Code><Message>no</Message></Error>`;
}

test('all parts but the last have the same size, also when the digests do not fit into the last one', async () => {
  const store = await open();
  const sizes: number[] = [];
  server.fault = ({ url = '', headers }) => {
    if (url.includes('partNumber=')) sizes.push(Number(headers['content-length']));
    return false;
  };
  const blob = content(1, 2 * S3_PART_BYTES - 100);
  const { hash } = await put(store, blob);
  expect(sizes).toEqual([S3_PART_BYTES, S3_PART_BYTES, 16 * 32 - 100]);
  expect(await store.scrub(hash)).toBe(true);
});

test('joining and copying may take minutes, other requests may not', async () => {
  const store = await open();
  const timeout = vi.spyOn(AbortSignal, 'timeout');
  const waited: string[] = [];
  server.fault = ({ method, url = '' }) => {
    const ms = timeout.mock.calls.at(-1)?.[0];
    if (ms === S3_COPY_TIMEOUT_MS) waited.push(`${method} ${url.includes('uploadId=') ? 'upload' : 'object'}`);
    else expect(ms).toBe(S3_TIMEOUT_MS);
    return false;
  };
  await put(store, content(2, S3_PART_BYTES + 1));
  expect(waited).toEqual(['POST upload', 'PUT object']);
});

test('an object that is too large for one copy is copied in parts, and a missing one leaves no upload', async () => {
  const bucket = await S3Bucket.open({ ...s3OptionsFor(server), copyBytesMax: 100 });
  const requests: string[] = [];
  let isThere = true;
  server.fault = ({ method, url = '', headers }, response) => {
    const query = new URL(url, server.endpoint).searchParams;
    requests.push([method, query.get('partNumber'), headers['x-amz-copy-source-range']].filter(Boolean).join(' '));
    if (query.has('uploads')) return answer(response, 200, '<R><UploadId>id</UploadId></R>');
    // As Swift answers.
    if (method === 'PUT' && !isThere) return answer(response, 404, refusal('NoSuchBucket'));
    return answer(response, method === 'DELETE' ? 204 : 200, '<R><ETag>"tag"</ETag></R>');
  };
  // The parts are copied at the same time, and arrive in any order.
  const ordered = () => [requests[0], ...requests.slice(1, -1).toSorted(), requests.at(-1)];
  expect(await bucket.copy('source', 'target', 201)).toBe(true);
  expect(ordered()).toEqual(['POST', 'PUT 1 bytes=0-99', 'PUT 2 bytes=100-199', 'PUT 3 bytes=200-200', 'POST']);
  requests.length = 0;
  isThere = false;
  expect(await bucket.copy('source', 'target', 101)).toBe(false);
  expect(ordered()).toEqual(['POST', 'PUT 1 bytes=0-99', 'PUT 2 bytes=100-100', 'DELETE']);
  expect(await bucket.copy('source', 'target', 100)).toBe(false);
});

test('a join that answers 200 with an error after some white space is repeated', async () => {
  const store = await open();
  let joins = 0;
  server.fault = ({ method, url = '' }, response) => {
    if (method !== 'POST' || !url.includes('uploadId=')) return false;
    joins += 1;
    return joins < 3 && answer(response, 200, `<?xml version="1.0"?>\n   \n${refusal('InternalError').slice(21)}\n`);
  };
  const { hash } = await put(store, content(3, S3_PART_BYTES + 1));
  expect(joins).toBe(3);
  server.fault = null;
  expect(await store.scrub(hash)).toBe(true);
});

test('no request has a checksum or a condition, which some servers refuse', async () => {
  const store = await open();
  const names = new Set<string>();
  server.fault = ({ headers }) => {
    for (const name of Object.keys(headers)) names.add(name);
    return false;
  };
  const { hash } = await put(store, content(4, S3_PART_BYTES + 1));
  await store.restamp(hash, 2);
  await gather(store.read(hash));
  await store.deleteBelow(hash, 9);
  expect([...names].filter((name) => /checksum|^if-|^expect$|trailer|content-md5/.test(name))).toEqual([]);
});

const VERSIONS = `<?xml version="1.0"?><ListVersionsResult><IsTruncated>false</IsTruncated>
  <Version><Key>KEY</Key><VersionId>old-2</VersionId><IsLatest>false</IsLatest></Version>
  <Version><Key>KEY</Key><VersionId>null</VersionId><IsLatest>false</IsLatest></Version>
  <Version><Key>KEY0</Key><VersionId>other</VersionId><IsLatest>false</IsLatest></Version>
  <DeleteMarker><Key>KEY</Key><VersionId>MARKER</VersionId><IsLatest>true</IsLatest></DeleteMarker>
</ListVersionsResult>`;

/**
 * Answers deletes and listings of versions as a bucket with versioning does.
 * @returns the versions that were deleted.
 */
function keepVersions({ marker, refuses = false }: { marker: string; refuses?: boolean }): string[] {
  const deleted: string[] = [];
  server.fault = ({ method, url = '' }, response) => {
    const { searchParams } = new URL(url, server.endpoint);
    const version = searchParams.get('versionId');
    if (method === 'GET' && searchParams.has('versions')) {
      const key = searchParams.get('prefix') ?? '';
      return refuses
        ? answer(response, 403, refusal('AccessDenied'))
        : answer(response, 200, VERSIONS.replaceAll('KEY', key).replace('MARKER', marker));
    }
    if (method !== 'DELETE') return false;
    deleted.push(version ?? 'latest');
    const headers = { 'x-amz-delete-marker': 'true', 'x-amz-version-id': marker };
    return version === null ? answer(response, 204, '', headers) : answer(response, 204);
  };
  return deleted;
}

test('a bucket with versioning keeps no version of what is deleted, and the marker goes last', async () => {
  const store = await open();
  const { hash } = await put(store, content(5, 10));
  const deleted = keepVersions({ marker: 'marker' });
  await store.marks.remove('some-cluster');
  expect(deleted).toEqual(['latest', 'old-2', 'null', 'marker']);
  server.fault = null;
  expect(await store.scrub(hash)).toBe(true);
});

test('a marker of suspended versioning stays, because a later write would have the same version', async () => {
  const store = await open();
  const deleted = keepVersions({ marker: 'null' });
  await store.marks.remove('some-cluster');
  expect(deleted).toEqual(['latest', 'old-2', 'null']);
});

test('the log says once that a bucket keeps old versions, when they may not be deleted', async () => {
  const warn = vi.fn();
  const store = await open({ log: { ...SILENT, warn } });
  const deleted = keepVersions({ marker: 'marker', refuses: true });
  await store.marks.remove('some-cluster');
  await store.marks.remove('other-cluster');
  expect(deleted).toEqual(['latest', 'latest']);
  expect(warn.mock.calls).toEqual([
    [{ bucket: BUCKET, reason: expect.stringContaining('403 AccessDenied') }, expect.stringContaining('lifecycle')],
  ]);
});

test('a server that wants the bucket in the host name gets it there', async () => {
  // No DNS server has a name below localhost.
  vi.spyOn(dns, 'lookup').mockImplementation(((_name: string, options: { all?: boolean }, done: CallableFunction) =>
    options.all === true ? done(null, [{ address: '127.0.0.1', family: 4 }]) : done(null, '127.0.0.1', 4)) as never);
  const endpoint = server.endpoint.replace('127.0.0.1', 'localhost');
  for (const code of ['SecondLevelDomainForbidden', 'PathStyleDomainForbidden']) {
    const hosts: string[] = [];
    server.fault = ({ headers, url = '' }, response) => {
      hosts.push(`${headers.host?.split(':')[0]}${url.split('?')[0]}`);
      if (headers.host?.startsWith('localhost') === true) return answer(response, 403, refusal(code));
      return answer(response, 200, '<?xml version="1.0"?><ListBucketResult></ListBucketResult>');
    };
    const store = await open({ endpoint });
    expect(await store.stat(hashOf(content(6, 1)))).toBe(null);
    expect(hosts).toEqual([`localhost/${BUCKET}/`, `${BUCKET}.localhost/`, `${BUCKET}.localhost/`]);
  }
});

/** The part of the options that a node has when only a profile is set. */
async function openWithProfile(name: string, config: string): Promise<BlobStore> {
  for (const variable of ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY', 'AWS_REGION', 'AWS_ENDPOINT_URL'])
    vi.stubEnv(variable, undefined);
  const path = join(directory, name);
  await writeFile(path, config);
  vi.stubEnv('AWS_CONFIG_FILE', path);
  vi.stubEnv('AWS_PROFILE', name);
  const { endpoint: _, region: __, credentials: ___, ...options } = s3OptionsFor(server, { prefix });
  return openS3Blobs(options);
}

test('keys, region and endpoint come from a profile', async () => {
  const scopes: string[] = [];
  server.fault = ({ headers }) => {
    scopes.push(/Credential=([^,]*)/.exec(headers.authorization ?? '')?.[1] ?? '');
    return false;
  };
  const keys = 'aws_access_key_id = S3RVER\naws_secret_access_key = S3RVER';
  const store = await openWithProfile(
    'team',
    `[profile team]\n${keys}\nregion = eu-north-1\nendpoint_url = ${server.endpoint}\n`,
  );
  const { hash } = await put(store, content(7, 10));
  expect(await store.scrub(hash)).toBe(true);
  for (const scope of scopes) expect(scope).toMatch(/^S3RVER\/\d{8}\/eu-north-1\/s3\/aws4_request$/);
  expect(scopes.length).toBeGreaterThan(3);
});

test('a profile without keys is refused with the settings that are missing', async () => {
  const refused = openWithProfile('empty', `[profile empty]\nendpoint_url = ${server.endpoint}\n`);
  await expect(refused).rejects.toMatchObject({
    code: 'BLOB_STORE_FAILED',
    detail: expect.stringContaining('AWS_ACCESS_KEY_ID'),
  });
});

test('keys that a tool replaces in the file of a profile are read again when S3 refuses the old ones', async () => {
  const profile = (key: string) =>
    `[profile renewed]\naws_access_key_id = ${key}\naws_secret_access_key = S3RVER\nendpoint_url = ${server.endpoint}\n`;
  const keys: string[] = [];
  let expired = '';
  server.fault = ({ headers }, response) => {
    const key = /Credential=([^/]*)/.exec(headers.authorization ?? '')?.[1] ?? '';
    keys.push(key);
    if (key === expired) return answer(response, 400, refusal('ExpiredToken'));
    return answer(response, 200, '<?xml version="1.0"?><ListBucketResult></ListBucketResult>');
  };
  const store = await openWithProfile('renewed', profile('old'));
  expired = 'old';
  await writeFile(join(directory, 'renewed'), profile('new'));
  expect(await usageOf(store)).toEqual({ blobs: 0, bytes: 0 });
  expect(await usageOf(store)).toEqual({ blobs: 0, bytes: 0 });
  expect(keys).toEqual(['old', 'old', 'new', 'new']);
});

test('a node whose clock is an hour slow signs with the time of the server', async () => {
  const hour = 3_600_000;
  server.fault = ({ headers }, response) => {
    const [date, time] = String(headers['x-amz-date']).split('T');
    const [, ...day] = /(....)(..)(..)/.exec(date ?? '') ?? [];
    const [, ...clock] = /(..)(..)(..)/.exec(time ?? '') ?? [];
    const signedAt = Date.parse(`${day.join('-')}T${clock.join(':')}Z`);
    const now = Date.now() + hour;
    const dated = { date: new Date(now).toUTCString() };
    if (now - signedAt > hour / 4) return answer(response, 403, refusal('RequestTimeTooSkewed'), dated);
    return answer(response, 200, '<?xml version="1.0"?><ListBucketResult></ListBucketResult>', dated);
  };
  expect(await usageOf(await open())).toEqual({ blobs: 0, bytes: 0 });
});

test('a listing continues after an empty page', async () => {
  const store = await open();
  const { hash } = await put(store, content(8, 10));
  const page = (rest: string) => `<?xml version="1.0"?><ListBucketResult>${rest}</ListBucketResult>`;
  let pages = 0;
  server.fault = ({ url = '' }, response) => {
    pages += 1;
    if (pages === 1)
      return answer(
        response,
        200,
        page('<IsTruncated>true</IsTruncated><NextContinuationToken>2</NextContinuationToken>'),
      );
    expect(url).toContain('continuation-token=2');
    return answer(response, 200, page(`<Contents><Key>${prefix}copies/${hash}.10.1</Key></Contents>`));
  };
  expect(await usageOf(store)).toEqual({ blobs: 1, bytes: 10 });
});

test('a range of chunks is the same range of their bytes', () => {
  const chunks = [[], [0, 1, 2], [3], [4, 5]].map((bytes) => Uint8Array.from(bytes));
  const all = [0, 1, 2, 3, 4, 5];
  for (let from = 0; from < 8; from++)
    for (let to = from; to < 8; to++) expect([...rangeOf(chunks, from, to)]).toEqual(all.slice(from, to));
});

test('a server that answers a range with the whole object is understood', async () => {
  const store = await open();
  const blob = content(9, 1_000);
  const { hash } = await put(store, blob);
  const stored = Buffer.concat([blob, createHash('sha256').update(blob).digest()]);
  server.fault = ({ method, url = '' }, response) => {
    if (method !== 'GET' || url.includes('list-type')) return false;
    response.writeHead(200).end(stored);
    return true;
  };
  expect((await gather(store.read(hash))).equals(blob)).toBe(true);
});
