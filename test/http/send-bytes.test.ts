import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { arrivedBytes } from '../../src/http/request/send-bytes.ts';

test('a relay passes on the bytes that it holds when its source breaks off', async () => {
  const source = new Readable({ read() {} });
  const bytes = arrivedBytes(source)[Symbol.asyncIterator]();
  source.push('first');
  expect(String((await bytes.next()).value)).toBe('first');
  source.push('last');
  source.destroy(new Error('aborted'));
  expect(String((await bytes.next()).value)).toBe('last');
  await expect(bytes.next()).rejects.toThrow('aborted');
});
