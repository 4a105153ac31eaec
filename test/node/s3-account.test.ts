/** The environment variables of S3 tools. */
import { expect, test } from 'vitest';
import { s3Account } from '../../src/node/s3-account.ts';

test.each([
  [{}, {}],
  [{ AWS_DEFAULT_REGION: 'eu-west-1' }, { region: 'eu-west-1' }],
  [{ AWS_REGION: 'cn-north-1', AWS_DEFAULT_REGION: 'eu-west-1' }, { region: 'cn-north-1' }],
  [
    { AWS_ENDPOINT_URL: 'http://127.0.0.1:1', AWS_ENDPOINT_URL_S3: 'http://127.0.0.1:2', AWS_REGION: '' },
    { endpoint: 'http://127.0.0.1:2' },
  ],
  [
    { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'secret' },
    { credentials: { accessKeyId: 'id', secretAccessKey: 'secret' } },
  ],
  [
    { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'secret', AWS_SESSION_TOKEN: 'token' },
    { credentials: { accessKeyId: 'id', secretAccessKey: 'secret', sessionToken: 'token' } },
  ],
])('%j', (environment, account) => {
  expect(s3Account(environment)).toEqual(account);
});

test('half a pair of keys is refused, and the other half is named', () => {
  expect(() => s3Account({ AWS_ACCESS_KEY_ID: 'id' })).toThrow(/AWS_SECRET_ACCESS_KEY/);
  expect(() => s3Account({ AWS_SECRET_ACCESS_KEY: 'secret' })).toThrow(/AWS_ACCESS_KEY_ID/);
});
