/** A thread reads tables from the files of copies, and verifies each piece once. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Float64 } from 'apache-arrow';
import { afterAll, expect, test, vi } from 'vitest';
import { must } from '../../../src/base/assert.ts';
import { BLOB_BYTES_MAX } from '../../../src/base/limits.ts';
import { writeArrowFile } from '../../../src/data/arrow/arrow-file.ts';
import { type CopyFile, readCopy } from '../../../src/data/blobs/files/copy-reader.ts';
import { openFileBlobs } from '../../../src/data/blobs/files/file-blobs.ts';
import { checkPiece } from '../../../src/data/blobs/store/pieces.ts';
import { batchesOf, tableOf, valuesOfAll } from '../arbitrary.ts';

vi.mock('../../../src/data/blobs/store/pieces.ts', { spy: true });

const folder = mkdtempSync(join(tmpdir(), 'polaris-copy-reader-'));
afterAll(() => rmSync(folder, { recursive: true }));

/** The rows take three pieces. */
const ROWS = 36 * 8_192;
const STEP = 6 * 8_192;

async function copyOf(first: number): Promise<CopyFile> {
  const store = await openFileBlobs(folder, { owner: 'n1' });
  const values = Array.from({ length: ROWS }, (_, row) => first + row);
  const file = writeArrowFile(batchesOf(tableOf({ x: { type: new Float64(), values } }).batch));
  const blob = await store.put(file, { stamp: 1, maxBytes: BLOB_BYTES_MAX });
  return { ...blob, path: must(await store.locate?.(blob.hash), 'the copy is a file') };
}

test('consecutive reads verify each piece once, including that of the footer', async () => {
  const copy = await copyOf(0);
  vi.mocked(checkPiece).mockClear();
  const file = await readCopy(copy);
  for (let from = 0; from < ROWS; from += STEP) await valuesOfAll(file.batches(from, from + STEP));
  expect(vi.mocked(checkPiece).mock.calls.map(([, index]) => index)).toEqual([2, 0, 1]);
});

test('two files that are read in turn each give their own rows', async () => {
  const files = [await readCopy(await copyOf(0)), await readCopy(await copyOf(0.5))];
  for (let from = 0; from < ROWS; from += STEP) {
    for (const [at, file] of files.entries()) {
      const [values = []] = await valuesOfAll(file.batches(from, from + STEP));
      expect([values.length, values.findIndex((value, row) => value !== at / 2 + from + row)]).toEqual([STEP, -1]);
    }
  }
});
