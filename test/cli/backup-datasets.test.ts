/** polaris cluster backup and restore: the bytes of datasets and results. */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeEach, describe, expect, test, vi } from 'vitest';
import { PolarisError } from '../../src/base/errors.ts';
import { BLOB_PIECE_BYTES } from '../../src/base/limits.ts';
import { BLOBS_AT_ONCE, groupsOf } from '../../src/client/backup/blob-groups.ts';
import { wholeBackup } from '../../src/client/backup/whole-backup.ts';
import { resumedBlob } from '../../src/client/transport/resumed.ts';
import { openFileBlobs } from '../../src/data/blobs/files/file-blobs.ts';
import { StampedBlobStore } from '../../src/data/blobs/store/stamped-blob-store.ts';
import { decodeBackup, encodeBackup } from '../../src/node/core/backup.ts';
import { encodeImage, foundingRoster } from '../../src/node/core/membership/roster.ts';
import { BUCKET, keysIn, startS3 } from '../data/blobs/store/bucket.ts';
import { chunksOf, content, gather, hashOf, usageOf } from '../data/blobs/store/content.ts';
import { Pen } from '../state/fixtures.ts';
import { FakeClient, run } from './fake-io.ts';

const ROOT = mkdtempSync(join(tmpdir(), 'polaris-backup-datasets-'));
afterAll(() => rmSync(ROOT, { recursive: true, force: true }));

const LONG = content(1, 2 * BLOB_PIECE_BYTES + 7);
const SHORT = content(2, 100);
const EMPTY = content(3, 0);

let dir: string;
let file: string;
let pen: Pen;
let client: FakeClient;
let count = 0;
beforeEach(() => {
  dir = join(ROOT, String(++count));
  mkdirSync(dir);
  file = join(dir, 'file');
  pen = new Pen();
  client = new FakeClient();
  for (const [name, bytes] of [
    ['long', LONG],
    ['short', SHORT],
    ['same', SHORT],
    ['empty', EMPTY],
  ] as const) {
    put(name, bytes);
  }
});

/** Creates or replaces a dataset, and the next backup contains it. */
function put(name: string, bytes: Buffer): void {
  const hash = hashOf(bytes);
  const handle = { hash, bytes: bytes.length, rows: 1, schema: '0123456789abcdef' };
  const options = { stamp: pen.table.appliedIndex, expected: null, ttlMs: null, pinned: false };
  expect(pen.apply({ kind: 'put-dataset', name, handle, ...options }).kind).toBe('put');
  client.blobs.set(hash, bytes);
  client.file = stateOf(pen);
}

function stateOf({ table }: Pen): Uint8Array {
  const image = encodeImage(foundingRoster([]), table.snapshot());
  return encodeBackup({ clusterId: 'old', index: table.appliedIndex, term: 4, at: 2_000, image });
}

function backup(...args: readonly string[]) {
  return run(['cluster', 'backup', file, ...args], { client });
}

function restore(...args: readonly string[]) {
  return run(['cluster', 'restore', file, '--data-dir', join(dir, 'data'), ...args]);
}

async function expectBlobs(place: string, blobs: readonly Buffer[]): Promise<void> {
  const store = await openFileBlobs(place, { owner: 'n1' });
  for (const bytes of blobs) expect((await gather(store.read(hashOf(bytes)))).equals(bytes)).toBe(true);
  expect((await usageOf(store)).blobs).toBe(blobs.length);
}

test.each(['--no-datasets', '--state-only'])('with %s, the output says how much is not in the backup', async (flag) => {
  const ran = await backup(flag);
  expect([ran.exit, ran.stderr]).toEqual([0, '']);
  expect(ran.stdout).toMatch(/data +2\.0 MiB of 4 datasets, not in the backup/);
  const { data } = JSON.parse((await backup(flag, '-o', 'json')).stdout);
  expect(data).toEqual({
    datasets: 4,
    streams: 0,
    jobs: 0,
    bytes: LONG.length + SHORT.length,
    included: false,
    missing: 0,
  });
  expect((await run(['cluster', 'backup', '-', flag], { client })).stderr).toMatch('not in the backup');
  expect(Buffer.from(client.file).equals(readFileSync(file))).toBe(true);
  // Restored into its own directory, the cluster lacks them, and the command says so.
  const { exit, stderr } = await restore();
  expect([exit, stderr]).toEqual([
    3,
    expect.stringMatching(/^Blobs of datasets and jobs that are not in the backup: 3\./m),
  ]);
  expect(existsSync(join(dir, 'data', 'blobs'))).toBe(false);
});

describe('a default backup', () => {
  test('is the same with --datasets, and from the SDK', async () => {
    await backup();
    const plain = readFileSync(file);
    expect((await backup('--datasets')).exit).toBe(0);
    expect(readFileSync(file).equals(plain)).toBe(true);
    expect(plain.equals(await wholeBackup(client, false))).toBe(true);
    expect((await backup('--datasets', '--state-only')).exit).toBe(2);
  });

  test('of the SDK names lost data, and has the rest on request', async () => {
    client.blobs.delete(hashOf(LONG));
    await expect(wholeBackup(client, false)).rejects.toThrow('no node has all the data of dataset long.');
    writeFileSync(file, await wholeBackup(client, true));
    expect((await restore()).exit).toBe(3);
    await expectBlobs(join(dir, 'data', 'blobs'), [SHORT, EMPTY]);
  });

  test('of the SDK is refused before any transfer if the data is too large for memory', async () => {
    const handle = { hash: hashOf(content(9, 1)), bytes: 2 ** 30, rows: 1, schema: '0123456789abcdef' };
    pen.apply({ kind: 'put-dataset', name: 'large', handle, stamp: 0, expected: null, ttlMs: null, pinned: false });
    client.file = stateOf(pen);
    client.backupBlob = () => Promise.reject(new Error('a blob was requested'));
    await expect(wholeBackup(client, false)).rejects.toThrow('use polaris cluster backup FILE');
  });

  test('the bytes are in the file once, and a restore puts them into the data directory', async () => {
    const ran = await backup('-o', 'json');
    expect([ran.exit, ran.stderr]).toEqual([0, '']);
    const made = JSON.parse(ran.stdout);
    expect(made).toMatchObject({ clusterId: 'old', bytes: readFileSync(file).length, data: { included: true } });
    expect(readdirSync(dir)).toEqual(['file']);
    const restored = await restore('-o', 'json');
    expect(restored.exit).toBe(0);
    expect(JSON.parse(restored.stdout).data).toEqual({ restored: 3, missing: 0 });
    await expectBlobs(join(dir, 'data', 'blobs'), [LONG, SHORT, EMPTY]);
  });

  test('small blobs are copied many at a time, in both directions', async () => {
    const tiny = Array.from({ length: BLOBS_AT_ONCE + 5 }, (_, at) => content(10 + at, 50));
    for (const [at, bytes] of tiny.entries()) put(`tiny${at}`, bytes);
    const most = { backup: 0, restore: 0 };
    let open = 0;
    const counted = <T>(way: keyof typeof most, copy: Promise<T>): Promise<T> => {
      most[way] = Math.max(most[way], ++open);
      return copy.finally(() => open--);
    };
    const read = client.backupBlob.bind(client);
    client.backupBlob = (hash, start) => counted('backup', read(hash, start));
    const { put: store } = StampedBlobStore.prototype;
    const spy = vi.spyOn(StampedBlobStore.prototype, 'put').mockImplementation(function (
      this: StampedBlobStore,
      ...args
    ) {
      return counted('restore', store.apply(this, args));
    });
    await backup();
    await restore();
    spy.mockRestore();
    expect(most).toEqual({ backup: BLOBS_AT_ONCE, restore: BLOBS_AT_ONCE });
    await expectBlobs(join(dir, 'data', 'blobs'), [LONG, SHORT, EMPTY, ...tiny]);
  });

  test('the backup can be written to a pipe', async () => {
    const ran = await run(['cluster', 'backup', '-'], { client });
    writeFileSync(file, Buffer.from(ran.stdout, 'latin1'));
    expect((await restore()).exit).toBe(0);
    await expectBlobs(join(dir, 'data', 'blobs'), [LONG, SHORT, EMPTY]);
  });

  test('a dataset that is replaced during the backup is restored as it was at the end', async () => {
    const read = client.backupBlob.bind(client);
    client.backupBlob = async (hash, start) => {
      if (hash === hashOf(LONG) && client.blobs.delete(hash)) put('long', content(4, 300));
      return read(hash, start);
    };
    expect((await backup()).exit).toBe(0);
    await restore();
    await expectBlobs(join(dir, 'data', 'blobs'), [SHORT, EMPTY, content(4, 300)]);
  });

  test('data that is always replaced before it is copied fails the backup', async () => {
    const read = client.backupBlob.bind(client);
    let [seed, busy] = [100, LONG];
    client.backupBlob = async (hash, start) => {
      if (hash === hashOf(busy) && client.blobs.delete(hash)) {
        busy = content(++seed, 300);
        put('long', busy);
      }
      return read(hash, start);
    };
    const ran = await backup();
    expect([ran.exit, existsSync(file)]).toEqual([1, false]);
    expect(ran.stderr).toMatch('faster than it was copied');
  });

  test('blobs that are copied together have few bytes, so that a slow link carries them in time', () => {
    const groups = groupsOf(Array<number>(9).fill(BLOB_PIECE_BYTES), (bytes) => bytes);
    expect([...groups].map(({ length }) => length)).toEqual([4, 4, 1]);
  });

  test('a blob that no node has is reported, and all others are in the backup', async () => {
    client.blobs.delete(hashOf(SHORT));
    const ran = await backup();
    const names = 'The dataset same lacks 1 of its blobs.\nThe dataset short lacks 1 of its blobs.\n';
    expect([ran.exit, ran.stderr]).toEqual([3, `polaris: blobs that no node has, and the backup lacks: 1\n${names}`]);
    expect((await run(['cluster', 'backup', '-'], { client })).exit).toBe(3);
    const restored = await restore();
    expect([restored.exit, restored.stderr]).toEqual([3, expect.stringContaining(names)]);
    await expectBlobs(join(dir, 'data', 'blobs'), [LONG, EMPTY]);
  });

  test('a transfer that breaks off is continued where it ended', async () => {
    const starts: number[] = [];
    const read = client.backupBlob.bind(client);
    const breaking = async (hash: string, start: number) => {
      const whole = await read(hash, start);
      if (hash !== hashOf(LONG)) return whole;
      starts.push(start);
      const body = async function* () {
        yield LONG.subarray(start, start + 1_000_000);
        if (start + 1_000_000 < LONG.length) throw new PolarisError('TRANSFER_BROKEN');
      };
      return { ...whole, body: body() };
    };
    client.backupBlob = (hash) => resumedBlob((start) => breaking(hash, start));
    expect((await backup()).exit).toBe(0);
    expect(starts).toEqual([0, 1_000_000, 2_000_000]);
    await restore();
    await expectBlobs(join(dir, 'data', 'blobs'), [LONG, SHORT, EMPTY]);
  });

  test('wrong bytes and errors leave the former file', async () => {
    writeFileSync(file, 'former');
    client.blobs.set(hashOf(SHORT), Buffer.from(SHORT).fill(0));
    expect((await backup()).stderr).toMatch(/^polaris: BAD_BACKUP: .*arrived with other bytes/);
    client.backupBlob = () => Promise.reject(new PolarisError('FORBIDDEN'));
    expect((await backup()).stderr).toMatch(/^polaris: FORBIDDEN/);
    expect(readFileSync(file, 'utf8')).toBe('former');
    expect(readdirSync(dir)).toEqual(['file']);
  });

  test('a file that is truncated or changed anywhere is refused, and nothing is restored', async () => {
    await backup();
    const whole = readFileSync(file);
    const blobsEnd = LONG.length + SHORT.length;
    for (const at of [0, 9, 100, blobsEnd, blobsEnd + 20, blobsEnd + 300, whole.length - 60, whole.length - 1]) {
      const changed = Buffer.from(whole);
      changed[at] = (changed[at] ?? 0) ^ 1;
      for (const bytes of [changed, whole.subarray(0, at)]) {
        writeFileSync(file, bytes);
        const ran = await restore();
        expect([at, ran.exit, ran.stdout]).toEqual([at, 1, '']);
        expect(ran.stderr).toMatch(/^polaris: BAD_BACKUP: /);
        if (existsSync(join(dir, 'data'))) expect(readdirSync(join(dir, 'data'))).toEqual([]);
      }
    }
  });

  test('a reader of backups without blobs names the format that it lacks', async () => {
    await backup();
    expect(() => decodeBackup(readFileSync(file))).toThrow(
      'it has format 2, and this version of Polaris reads format 1',
    );
  });
});

test('a bucket gets the blobs of the backup and the mark of the new cluster', async () => {
  const bucket = await startS3();
  try {
    vi.stubEnv('AWS_ENDPOINT_URL', bucket.endpoint);
    vi.stubEnv('AWS_ACCESS_KEY_ID', 'S3RVER');
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'S3RVER');
    await backup();
    const ran = await restore('--blobs', `s3://${BUCKET}/restored/`, '-o', 'json');
    expect(ran.exit).toBe(0);
    const keys = await keysIn(bucket);
    expect(keys).toContain(`restored/cluster/${JSON.parse(ran.stdout).clusterId}`);
    expect(keys.filter((key) => key.startsWith('restored/copies/'))).toHaveLength(3);
  } finally {
    vi.unstubAllEnvs();
    await bucket.close();
  }
});

describe('a shared directory', () => {
  const shared = () => join(dir, 'shared');
  const marks = () => readdirSync(join(shared(), 'cluster'));

  test('gets the blobs of the backup and the mark of the new cluster', async () => {
    await backup();
    const ran = await restore('--blobs', `dir:${shared()}`, '-o', 'json');
    expect(ran.stderr).toMatch(`--blobs dir:${shared()}`);
    expect(marks()).toEqual([JSON.parse(ran.stdout).clusterId]);
    await expectBlobs(shared(), [LONG, SHORT, EMPTY]);
    expect(readdirSync(join(dir, 'data')).sort()).toEqual(['log', 'mark']);
  });

  test('of a cluster is taken over only on request, and keeps its blobs', async () => {
    await backup('--state-only');
    const store = await openFileBlobs(shared(), { owner: 'n1' });
    for (const bytes of [LONG, SHORT, EMPTY]) await store.put(chunksOf(bytes), { stamp: 1, maxBytes: 2 ** 30 });
    await store.marks.add('old');
    const refused = await restore('--blobs', `dir:${shared()}`);
    expect(refused.exit).toBe(2);
    expect(refused.stderr).toMatch(/belongs to cluster old\. .* add --take-blobs/);
    expect([marks(), existsSync(join(dir, 'data'))]).toEqual([['old'], false]);
    const ran = await restore('--blobs', `dir:${shared()}`, '--take-blobs', '-o', 'json');
    expect(ran.exit).toBe(0);
    expect(JSON.parse(ran.stdout).data).toEqual({ restored: 0, missing: 0 });
    expect(marks()).toEqual([JSON.parse(ran.stdout).clusterId]);
    await expectBlobs(shared(), [LONG, SHORT, EMPTY]);
  });
});
