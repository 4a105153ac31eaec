import { expect, test } from 'vitest';
import { arrayOf, sourceOf } from '../../../src/data/arrow/sources.ts';
import { formatNamed } from '../../../src/data/formats.ts';
import { DIGEST_WORDS, RowDigester } from '../../../src/data/reuse/row-digests.ts';

async function batchOf(rows: object[]) {
  const lines = Buffer.from(rows.map((row) => JSON.stringify(row)).join('\n'));
  const options = { marksValues: true, spoolPath: '', spoolBytesMax: 0 };
  const [batch] = await arrayOf(formatNamed('jsonl')!.read(sourceOf(lines), options));
  return { batch: batch!, files: null };
}

/** Returns for each row whether it is unchanged, both by its digest and by the direct comparison. */
async function unchanged(before: object[], after: object[], knowsKeys = true): Promise<boolean[]> {
  const [old, now] = [await batchOf(before), await batchOf(after)];
  const key = new Int32Array(DIGEST_WORDS).fill(7);
  const digester = new RowDigester([old.batch.schema, now.batch.schema], key, null, knowsKeys);
  const [one, other] = [old, now].map((rows) => digester.digests(rows, new Uint8Array(before.length)));
  const digestAt = (all: Int32Array, at: number) => all.slice(at * DIGEST_WORDS, (at + 1) * DIGEST_WORDS).join();
  const same = before.map((_, at) => digestAt(one!, at) === digestAt(other!, at));
  expect(Array.from(digester.equalRows(old, now), Boolean)).toEqual(same);
  return same;
}

const FULL = { id: 0, count: 2, o: { x: 1 } };

test('a row changes if a missing key becomes null, and the other rows stay the same', async () => {
  const before = [FULL, { id: 1 }, { id: 2 }, { id: 3, o: {} }];
  const after = [FULL, { id: 1, count: null }, { id: 2 }, { id: 3, o: { x: null } }];
  expect(await unchanged(before, after)).toEqual([true, false, true, false]);
  expect(await unchanged([FULL, { ...FULL, count: null }], [FULL, { id: 0, o: FULL.o }])).toEqual([true, false]);
});

test('for a job of an earlier format, a missing key equals the null that its code got', async () => {
  expect(await unchanged([FULL, { ...FULL, count: null }], [FULL, { id: 0, o: FULL.o }], false)).toEqual([true, true]);
});
