/**
 * The conformance suite against a bucket of any other S3 server on this machine:
 *
 *   POLARIS_TEST_S3=http://KEY:SECRET@127.0.0.1:PORT/BUCKET npx vitest run test/data/blobs/store/s3-any.test.ts
 */
import { describe } from 'vitest';
import { createPrng } from '../../../../src/base/prng.ts';
import { needs } from '../../../support/needs.ts';
import { bucketHarness } from './bucket.ts';
import { blobSuite } from './conformance.ts';

const place = process.env['POLARIS_TEST_S3'];

describe('another server', needs('S3 server'), () => {
  const { protocol, host, hostname, username, password, pathname } = new URL(place ?? 'http://127.0.0.1');
  if (hostname !== '127.0.0.1') throw new Error('POLARIS_TEST_S3 must be on 127.0.0.1');
  const options = {
    endpoint: `${protocol}//${host}`,
    region: 'us-east-1',
    bucket: pathname.slice(1),
    credentials: { accessKeyId: decodeURIComponent(username), secretAccessKey: decodeURIComponent(password) },
    // The bucket may still have the objects of earlier runs.
    owner: `n${Date.now()}`,
    prng: createPrng(1),
  };
  blobSuite({ name: `blobs in ${host}${pathname}`, create: async () => bucketHarness(options) });
});
