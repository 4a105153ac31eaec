/**
 * A bucket for tests: a real S3 server on loopback, with its files in a directory that tests can inspect and damage.
 */
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import S3rver from 's3rver';
import { createPrng } from '../../../../src/base/prng.ts';
import { openS3Blobs, type S3BlobsOptions } from '../../../../src/data/blobs/s3/s3-blobs.ts';
import { S3Bucket } from '../../../../src/data/blobs/s3/s3-bucket.ts';
import type { BlobHarness } from './conformance.ts';
import { filesIn } from './directory.ts';

export const BUCKET = 'polaris';
const OBJECT = '._S3rver_object';

/** Answers a request instead of the server, or returns false to let the server answer. */
export type S3Fault = (request: IncomingMessage, response: ServerResponse) => boolean;

export interface S3Server {
  readonly directory: string;
  readonly endpoint: string;
  /** Applied to the next requests; a test sets and resets it. */
  fault: S3Fault | null;
  close(): Promise<void>;
}

/**
 * Serves one request at a time. Requests are atomic in S3, but not in this server, which writes objects in place.
 */
export async function startS3(): Promise<S3Server> {
  const directory = await mkdtemp(join(tmpdir(), 'polaris-s3-'));
  const s3rver = new S3rver({ silent: true, directory, vhostBuckets: false, configureBuckets: [{ name: BUCKET }] });
  await s3rver.configureBuckets();
  const serve = s3rver.callback();
  let before: Promise<unknown> = Promise.resolve();
  const http = createServer((request, response) => {
    if (server.fault?.(request, response) === true) return;
    before = before.then(() => {
      const served = once(response, 'close');
      serve(request, response);
      return served;
    });
  });
  http.listen(0, '127.0.0.1');
  await once(http, 'listening');
  const address = http.address();
  if (address === null || typeof address === 'string') throw new Error('the server has no port');
  const server: S3Server = {
    directory,
    endpoint: `http://127.0.0.1:${address.port}`,
    fault: null,
    close: async () => {
      http.closeAllConnections();
      http.close();
      await once(http, 'close');
      await rm(directory, { recursive: true, force: true });
    },
  };
  return server;
}

/** Options for `openS3Blobs`. Waits between retries take no time. */
export function s3OptionsFor(server: S3Server, changes: Partial<S3BlobsOptions> = {}): S3BlobsOptions {
  return {
    endpoint: server.endpoint,
    region: 'us-east-1',
    bucket: BUCKET,
    credentials: { accessKeyId: 'S3RVER', secretAccessKey: 'S3RVER' },
    owner: 'n1',
    prng: createPrng(1),
    wait: () => new Promise((resolve) => setImmediate(resolve)),
    ...changes,
  };
}

/** Keys of all objects in the bucket, sorted. */
export async function keysIn(server: S3Server): Promise<string[]> {
  const files = await filesIn(join(server.directory, BUCKET)).catch(() => []);
  return files.flatMap((path) => (path.endsWith(OBJECT) ? [path.slice(0, -OBJECT.length)] : []));
}

let folders = 0;

/** A new prefix in a bucket of any server. */
export function bucketHarness(options: S3BlobsOptions): BlobHarness {
  folders += 1;
  const prefix = `test-${options.owner}-${folders}/`;
  const list = async (start: string) => {
    const keys: string[] = [];
    for await (const key of (await S3Bucket.open(options)).list(prefix + start)) keys.push(key);
    return keys;
  };
  return {
    open: (owner = 'n1') => openS3Blobs({ ...options, owner, prefix }),
    damage: async (hash, change) => {
      const bucket = await S3Bucket.open(options);
      const [key = '', ...others] = await list(`copies/${hash}`);
      const bytes = (await bucket.head(key))?.bytes ?? 0;
      const stored = await bucket.read(key, 0, bytes);
      if (stored === null || others.length > 0) throw new Error(`blob ${hash} has ${others.length + 1} objects`);
      await bucket.put(key, change(Buffer.concat(stored)));
    },
    leftovers: async () => (await list('')).filter((key) => !key.startsWith(`${prefix}copies/`)),
    readersSurviveDelete: false,
    dispose: async () => {},
  };
}
