/** A source that is stored and sent at the same time. */
import { expect, test } from 'vitest';
import { Branch, forked } from '../../../../src/data/blobs/fork.ts';
import { chunksOf, content, gather } from '../store/content.ts';

const BLOB = content(6, 12 * 2 ** 20);

test('every reader gets all bytes, at its own pace', async () => {
  const branches = [new Branch(), new Branch()];
  async function* slow(source: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const chunk of source) {
      await new Promise((resolve) => setImmediate(resolve));
      yield chunk;
    }
  }
  const [fast = new Branch(), late = new Branch()] = branches;
  const all = await Promise.all([gather(forked(chunksOf(BLOB), branches)), gather(fast), gather(slow(late))]);
  for (const read of all) expect(BLOB.equals(read)).toBe(true);
});

test('the source waits for a slow reader, and not for one that left', async () => {
  const branch = new Branch();
  let taken = 0;
  const reading = (async () => {
    for await (const chunk of forked(chunksOf(BLOB), [branch])) taken += chunk.length;
  })();
  for (let turn = 0; turn < 200; turn++) await new Promise((resolve) => setImmediate(resolve));
  expect(taken).toBe(0);
  branch.leave();
  await reading;
  expect(taken).toBe(BLOB.length);
});

test('an error of the source, or a reader that stops early, is an error for the others', async () => {
  async function* failing(): AsyncGenerator<Uint8Array> {
    yield BLOB.subarray(0, 10);
    throw new Error('torn');
  }
  const one = new Branch();
  const read = Promise.allSettled([gather(one), gather(forked(failing(), [one]))]);
  expect((await read).map(({ status }) => status)).toEqual(['rejected', 'rejected']);
  const two = new Branch();
  const other = expect(gather(two)).rejects.toThrow('not read to its end');
  for await (const _ of forked(chunksOf(BLOB), [two])) break;
  await other;
});
