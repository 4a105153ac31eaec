/**
 * The database of small blobs has the entries that version 2 wrote: a test that fails here shows a change of the
 * format.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Level } from 'level';
import { expect, onTestFinished, test } from 'vitest';
import { SILENT } from '../../src/base/logging/logger.ts';
import { hashOfSmall } from '../../src/data/blobs/small/small-blob-store.ts';
import { SmallCopies } from '../../src/data/blobs/small/small-copies.ts';

const CONTENT = Buffer.from('three of a kind');
const HASH = '88fd46f2485289851ad0929677277fdf32d8cdba97a60f1609493779c88ace19';
/** Content, and its length with the stamp 7, as two 64-bit floats. */
const ENTRIES = { [`c${HASH}`]: '7468726565206f662061206b696e64', [`s${HASH}`]: '0000000000002e400000000000001c40' };

function path(): string {
  const directory = mkdtempSync(join(tmpdir(), 'polaris-small-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return join(directory, 'small-blobs');
}

async function withLevel<T>(place: string, use: (database: Level<string, Uint8Array>) => Promise<T>): Promise<T> {
  const database = new Level<string, Uint8Array>(place, { valueEncoding: 'view' });
  const result = await use(database);
  await database.close();
  return result;
}

test('a small blob is stored in the same entries', async () => {
  const place = path();
  const copies = new SmallCopies(place, SILENT);
  await copies.put(hashOfSmall(CONTENT), CONTENT, 7);
  await copies.close();
  const entries = await withLevel(place, (database) => database.iterator().all());
  expect(Object.fromEntries(entries.map(([key, value]) => [key, Buffer.from(value).toString('hex')]))).toEqual(ENTRIES);
});

test('stored entries are read', async () => {
  const place = path();
  const batch = Object.entries(ENTRIES).map(
    ([key, value]) => ({ type: 'put', key, value: Buffer.from(value, 'hex') }) as const,
  );
  await withLevel(place, (database) => database.batch(batch));
  const copies = new SmallCopies(place, SILENT);
  expect(await copies.stat(HASH)).toEqual({ bytes: 15, stamp: 7 });
  expect(Buffer.from((await copies.content(HASH)) ?? [])).toEqual(CONTENT);
  await copies.close();
});
