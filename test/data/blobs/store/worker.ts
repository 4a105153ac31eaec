/**
 * A process for the tests of blobs. It prints one JSON line per event.
 *
 *   store DIR OWNER     stores blobs until it is killed, and prints the hash of each acknowledged one
 *   keep DIR OWNER N    stores N blobs with a low stamp, raises the stamps, and reads the blobs
 *   clear DIR OWNER     deletes copies with stamps below 1000 until it is killed
 *   large DIR BYTES     stores and reads so many bytes, and counts the pieces held in memory
 */
import { readdirSync, readFileSync, statSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { BLOB_PIECE_BYTES } from '../../../../src/base/limits.ts';
import { createPrng } from '../../../../src/base/prng.ts';
import { openFileBlobs } from '../../../../src/data/blobs/files/file-blobs.ts';
import type { BlobStore } from '../../../../src/data/blobs/store/blob-store.ts';
import { chunksOf, content, gather, hashOf } from './content.ts';

const [task = '', directory = '', third = '', fourth = ''] = process.argv.slice(2);

function print(value: object): void {
  writeSync(1, `${JSON.stringify(value)}\n`);
}

async function storeForever(store: BlobStore, owner: string): Promise<void> {
  const prng = createPrng(Number(owner.slice(1)));
  print({ ready: true });
  for (let seed = 1; ; seed++) {
    const blob = content(seed + prng.integer(0, 1_000_000), prng.integer(0, 2 * BLOB_PIECE_BYTES));
    const { hash } = await store.put(chunksOf(blob, 50_000), { stamp: seed, maxBytes: blob.length });
    if (prng.chance(0.3)) await store.restamp(hash, seed + 1_000_000);
    print({ hash });
  }
}

/** Waits until the blob is deleted, or the other `keep` process has raised its stamp. */
async function untilCleared(store: BlobStore, hash: string): Promise<void> {
  for (;;) {
    const stat = await store.stat(hash);
    if (stat === null || stat.stamp >= 1_000) return;
  }
}

/** The seeds are the same in all `keep` processes, so that they and `clear` race for the same blobs. */
async function keep(store: BlobStore, count: number): Promise<void> {
  const tally = { kept: 0, lost: 0, wrong: 0 };
  print({ ready: true });
  for (let round = 0; round < count; round++) {
    const blob = content(round, 20_000);
    const hash = hashOf(blob);
    await store.put(chunksOf(blob), { stamp: 1 + (round % 900), maxBytes: blob.length });
    // Most rounds are an open race. In every 30th `clear` gets the time to win, however slow its listing is.
    if (round % 30 === 0) await untilCleared(store, hash);
    if (!(await store.restamp(hash, 1_000 + round))) {
      tally.lost += 1;
      await store.put(chunksOf(blob), { stamp: 1_000 + round, maxBytes: blob.length });
    } else tally.kept += 1;
    const read = await gather(store.read(hash)).catch(() => Buffer.alloc(0));
    if (!read.equals(blob) || ((await store.stat(hash))?.stamp ?? 0) < 1_000 + round) tally.wrong += 1;
  }
  print(tally);
}

async function clearForever(store: BlobStore): Promise<void> {
  let removed = 0;
  print({ ready: true });
  for (;;) {
    for await (const { hash } of store.list()) {
      if (await store.deleteBelow(hash, 1_000)) {
        removed += 1;
        if (removed % 5 === 0) print({ removed });
      }
    }
  }
}

/** Held in memory: while storing, bytes of the source that are not yet in the file; while reading, bytes read ahead. */
async function large(store: BlobStore, bytes: number): Promise<void> {
  const unfinished = join(directory, 'unfinished');
  const chunk = content(1, 256 * 1_024);
  let given = 0;
  let heldMax = 0;
  async function* source(): AsyncGenerator<Uint8Array> {
    while (given < bytes) {
      const [part] = readdirSync(unfinished);
      const written = part === undefined ? 0 : statSync(join(unfinished, part)).size;
      heldMax = Math.max(heldMax, given - written);
      given += chunk.length;
      yield chunk;
    }
  }
  const { hash } = await store.put(source(), { stamp: 1, maxBytes: bytes });
  const before = bytesRead();
  let read = 0;
  let aheadMax = 0;
  for await (const piece of store.read(hash)) {
    read += piece.length;
    aheadMax = Math.max(aheadMax, bytesRead() - before - read);
  }
  const peak = /VmHWM:\s+(\d+) kB/.exec(readFileSync('/proc/self/status', 'utf8'))?.[1];
  const pieces = (held: number) => Math.ceil(held / BLOB_PIECE_BYTES);
  print({
    read,
    heldPieces: pieces(heldMax),
    aheadPieces: pieces(aheadMax),
    peakMib: Math.round(Number(peak) / 1_024),
  });
}

function bytesRead(): number {
  return Number(/rchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))?.[1]);
}

const store = await openFileBlobs(directory, { owner: task === 'large' ? 'n1' : third });
if (task === 'store') await storeForever(store, third);
if (task === 'keep') await keep(store, Number(fourth));
if (task === 'clear') await clearForever(store);
if (task === 'large') await large(store, Number(third));
