import { expect, test } from 'vitest';
import { type ErrorCode, PolarisError } from '../../src/base/errors.ts';
import { Retries } from '../../src/client/transport/retries.ts';

test('of a long call, only the lasting refusals are retried for longer than a usual call', async () => {
  const refusedOnce = (code: ErrorCode): Promise<string> => {
    let tries = 0;
    return new Retries(['http://127.0.0.1:1'], 1).run({ timeoutMs: 60_000, lasting: ['OVERLOADED'] }, async () =>
      ++tries === 1 ? { ok: false, error: new PolarisError(code) } : { ok: true, value: 'rows' },
    );
  };
  await expect(refusedOnce('BLOB_STORE_FULL')).rejects.toMatchObject({ code: 'BLOB_STORE_FULL' });
  expect(await refusedOnce('OVERLOADED')).toBe('rows');
});
