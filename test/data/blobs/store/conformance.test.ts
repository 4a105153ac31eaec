/**
 * Checks the conformance suite: each store here has one fault, and the suite must detect it.
 */
import { appendFile, mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { must } from '../../../../src/base/assert.ts';
import { BLOB_BYTES_MAX, BLOB_PIECE_BYTES as PIECE } from '../../../../src/base/limits.ts';
import type { BlobStore } from '../../../../src/data/blobs/store/blob-store.ts';
import { copyOf, nameOf } from '../../../../src/data/blobs/store/copy-name.ts';
import { checkPiece, digestNow, pieceCount } from '../../../../src/data/blobs/store/pieces.ts';
import { type BlobHarness, brokenFacts } from './conformance.ts';
import { chunksOf, gather, hashOf } from './content.ts';
import { directoryHarness, fileOf } from './directory.ts';

type Fault = (store: BlobStore, directory: string) => Partial<BlobStore>;

/** A directory whose stores have some methods replaced by faulty ones. */
function withFault(fault: Fault): () => Promise<BlobHarness> {
  return async () => {
    const harness = await directoryHarness();
    return {
      ...harness,
      open: async (owner) => {
        const store = await harness.open(owner);
        return { ...delegate(store), ...fault(store, harness.directory) };
      },
    };
  };
}

/** The methods of the store as a plain object, so that some can be replaced. */
function delegate(store: BlobStore): BlobStore {
  return {
    marks: store.marks,
    put: (source, options) => store.put(source, options),
    stat: (hash) => store.stat(hash),
    read: (hash, range) => store.read(hash, range),
    digests: (hash) => store.digests(hash),
    restamp: (hash, stamp) => store.restamp(hash, stamp),
    deleteBelow: (hash, index) => store.deleteBelow(hash, index),
    list: () => store.list(),
    scrub: (hash) => store.scrub(hash),
    discard: (hash) => store.discard(hash),
  };
}

async function expectDetected(fault: Fault, fact: RegExp): Promise<void> {
  expect(await brokenFacts(withFault(fault), fact)).not.toEqual([]);
}

test('the suite passes without a fault', async () => {
  expect(
    await brokenFacts(
      withFault(() => ({})),
      /./,
    ),
  ).toEqual([]);
});

test('detects a store that writes copies in place', async () => {
  const inPlace: Fault = (store, directory) => ({
    put: async (source, options) => {
      const { expected, stamp, maxBytes } = options;
      if (expected === undefined || !/^[0-9a-f]{64}$/.test(expected)) return store.put(source, options);
      const path = join(directory, expected.slice(0, 3), nameOf({ hash: expected, bytes: maxBytes, stamp }));
      await mkdir(dirname(path), { recursive: true });
      await writeFile(path, '');
      for await (const chunk of source) await appendFile(path, chunk);
      const content = await readFile(path);
      for (let at = 0; at < content.length; at += PIECE) {
        await appendFile(path, digestNow(content.subarray(at, at + PIECE)));
      }
      return { hash: expected, bytes: content.length };
    },
  });
  await expectDetected(inPlace, /not visible before it is complete/);
  await expectDetected(inPlace, /errors of the source are rethrown and leave nothing/);
});

test('detects a store that does not verify pieces', async () => {
  const unverified: Fault = (store, directory) => ({
    read: async function* (hash, range) {
      const stat = await store.stat(hash);
      if (stat === null) yield* store.read(hash, range);
      else yield (await readFile(await fileOf(directory, hash))).subarray(range?.start ?? 0, range?.end ?? stat.bytes);
    },
  });
  await expectDetected(unverified, /a flipped byte at 0 is reported as damage of piece 0/);
});

test('detects a store that does not verify its list of digests', async () => {
  const unverifiedDigests: Fault = (store, directory) => ({
    read: async function* (hash, range) {
      const stat = await store.stat(hash);
      if (stat === null || range !== undefined) return yield* store.read(hash, range);
      const stored = await readFile(await fileOf(directory, hash));
      for (let index = 0; index < pieceCount(stat.bytes); index++) {
        const piece = stored.subarray(index * PIECE, Math.min(stat.bytes, (index + 1) * PIECE));
        checkPiece(hash, index, digestNow(piece), stored.subarray(stat.bytes));
        yield piece;
      }
    },
  });
  await expectDetected(unverifiedDigests, /a piece that was changed together with its digest/);
});

test('detects a delete that ignores the stamp', async () => {
  const ignoring: Fault = (store) => ({
    deleteBelow: (hash) => store.deleteBelow(hash, Number.MAX_SAFE_INTEGER),
  });
  await expectDetected(ignoring, /a copy is deleted only while its stamp is below the index/);
});

test('detects a restamp that lowers the stamp', async () => {
  const lowering: Fault = (store, directory) => ({
    restamp: async (hash, stamp) => {
      if ((await store.stat(hash)) === null) return store.restamp(hash, stamp);
      const path = await fileOf(directory, hash);
      const copy = must(copyOf(basename(path)), 'the file of a blob is named like a copy');
      await rename(path, join(dirname(path), nameOf({ ...copy, stamp })));
      return true;
    },
  });
  await expectDetected(lowering, /restamping raises a stamp and never lowers it/);
});

test('detects a write that does not raise the stamp of an existing copy', async () => {
  const lazy: Fault = (store) => ({
    put: async (source, options) => {
      const all = await gather(limited(source));
      const hash = hashOf(all);
      const before = await store.stat(hash);
      return before === null ? store.put(chunksOf(all), options) : { hash, bytes: before.bytes };
    },
  });
  await expectDetected(lazy, /storing an existing blob keeps one copy, with the higher stamp/);
});

test('detects a store without a size limit', async () => {
  const boundless: Fault = (store) => ({
    put: (source, options) => store.put(limited(source), { ...options, maxBytes: BLOB_BYTES_MAX }),
  });
  await expectDetected(boundless, /one byte more is refused/);
});

test('detects a store that reads the whole source before checking its size', async () => {
  const gathering: Fault = (store) => ({
    put: async (source, options) => {
      const all = await gather(limited(source));
      const once = async function* () {
        yield all;
      };
      return store.put(once(), options);
    },
  });
  await expectDetected(gathering, /not read beyond the limit/);
});

/** Ends an endless source. */
async function* limited(source: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let bytes = 0;
  for await (const chunk of source) {
    yield chunk;
    bytes += chunk.length;
    if (bytes > 16 * PIECE) return;
  }
}
