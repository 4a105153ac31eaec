/**
 * The conformance suite against MinIO, or against a bucket of any other S3 server on this machine:
 *
 *   POLARIS_TEST_S3=http://KEY:SECRET@127.0.0.1:PORT/BUCKET npx vitest run test/data/blobs/store/s3-any.test.ts
 */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe } from 'vitest';
import { takePorts } from '../../../../chaos/ports.ts';
import { launch } from '../../../../chaos/server-process.ts';
import { createPrng } from '../../../../src/base/prng.ts';
import { needs } from '../../../support/needs.ts';
import { BUCKET, bucketHarness } from './bucket.ts';
import { blobSuite } from './conformance.ts';

interface Server {
  readonly url: string;
  readonly stop: () => Promise<void>;
}

async function startMinio(): Promise<Server> {
  const dir = mkdtempSync(join(tmpdir(), 'polaris-minio-'));
  // MinIO takes each folder of its data for a bucket.
  mkdirSync(join(dir, 'data', BUCKET), { recursive: true });
  const [port] = await takePorts(1);
  const env = {
    HOME: dir,
    MINIO_BROWSER: 'off',
    MINIO_UPDATE: 'off',
    MINIO_ROOT_USER: 'tester',
    MINIO_ROOT_PASSWORD: 'password',
  };
  const args = ['server', '--address', `127.0.0.1:${port}`, join(dir, 'data')];
  const minio = await launch({ program: process.env['MINIO']!, args, sentence: 'API: ', options: { env } });
  return {
    url: `http://${env.MINIO_ROOT_USER}:${env.MINIO_ROOT_PASSWORD}@127.0.0.1:${port}/${BUCKET}`,
    stop: () => minio.crash().then(() => rmSync(dir, { recursive: true })),
  };
}

describe('another server', needs('S3 server'), () => {
  let minio: Promise<Server> | undefined;
  afterAll(async () => (await minio)?.stop());

  async function place(): Promise<URL> {
    const named = process.env['POLARIS_TEST_S3'];
    if (named !== undefined) return new URL(named);
    minio ??= startMinio();
    return new URL((await minio).url);
  }

  blobSuite({
    name: 'blobs in its bucket',
    async create() {
      const { origin, hostname, username, password, pathname } = await place();
      if (hostname !== '127.0.0.1') throw new Error('POLARIS_TEST_S3 must be on 127.0.0.1');
      return bucketHarness({
        endpoint: origin,
        region: 'us-east-1',
        bucket: pathname.slice(1),
        credentials: { accessKeyId: decodeURIComponent(username), secretAccessKey: decodeURIComponent(password) },
        // The bucket may still have the objects of earlier runs.
        owner: `n${Date.now()}`,
        prng: createPrng(1),
      });
    },
  });
});
