/**
 * What the nodes of the soak use, and whether that levels off.
 *
 * The files of LevelDB keep deleted values until a compaction, and the log keeps its entries until a snapshot. Under a
 * light load either can take longer than the soak. So these two are held to their bounds, and the data is counted by
 * its live values.
 */
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { Level } from 'level';
import { KIB, MIB } from '../../src/base/units.ts';
import { BLOB_GRACE_MS } from '../../src/data/blobs/blob-reconciler.ts';
import { LOG_TAIL_ENTRIES, SNAPSHOT_EVERY_ENTRIES } from '../../src/node/core/replica/replica.ts';

/** The middle third of the soak must outlast the grace period of the first garbage. */
export const JUDGED_MINUTES_MIN = (2 * BLOB_GRACE_MS) / 60_000;
/** Two databases, with some eight write buffers of 4 MiB each (base/system/disk-space.ts). */
const DATABASE_BYTES_MAX = 64 * MIB;
/** A node goes on while it writes its snapshot. */
const LOG_ENTRIES_MAX = SNAPSHOT_EVERY_ENTRIES + LOG_TAIL_ENTRIES + 1_000;

interface ProcessUse {
  readonly memoryBytes: number;
  readonly descriptors: number;
}

interface DiskUse {
  /** Blobs, code and the output of tasks. */
  dataBytes: number;
  databaseBytes: number;
  logEntries: number;
}

export type Samples = (ProcessUse & DiskUse)[];

export function mib(bytes: number): string {
  return `${(bytes / MIB).toFixed(bytes < 10 * MIB ? 2 : 0)} MiB`;
}

export function processUse(pid: number): ProcessUse {
  const [, kib] = /VmRSS:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, 'utf8')) ?? [];
  return { memoryBytes: Number(kib) * KIB, descriptors: readdirSync(`/proc/${pid}/fd`).length };
}

/** @param folder the data directory of a node that is down */
export async function diskUse(
  folder: string,
  use: DiskUse = { dataBytes: 0, databaseBytes: 0, logEntries: 0 },
): Promise<DiskUse> {
  const isDatabase = existsSync(join(folder, 'CURRENT'));
  if (isDatabase) await addLiveValues(folder, use);
  // The job hosts of a killed node still remove their files.
  for (const entry of existsSync(folder) ? readdirSync(folder, { withFileTypes: true }) : []) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) await diskUse(path, use);
    // The reserve has a fixed size, which would hide the growth of all else.
    if (!entry.isFile() || entry.name === 'reserve') continue;
    use[isDatabase ? 'databaseBytes' : 'dataBytes'] += statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  }
  return use;
}

/** Reads a copy, so that the node recovers from the files as the kill has left them. */
async function addLiveValues(folder: string, use: DiskUse): Promise<void> {
  const copy = mkdtempSync(join(tmpdir(), 'polaris-soak-'));
  cpSync(folder, copy, { recursive: true });
  const database = new Level<string, Uint8Array>(copy, { valueEncoding: 'view' });
  try {
    for await (const [key, value] of database.iterator()) {
      if (basename(folder) !== 'log') use.dataBytes += value.length;
      else if (key.startsWith('log/')) use.logEntries += 1;
    }
  } finally {
    await database.close();
    rmSync(copy, { recursive: true, force: true });
  }
}

/**
 * What has passed its bound, or with `isJudged` has grown from the middle third to the last. A steady leak grows by
 * half.
 */
export function growthIn(samples: Samples, isJudged: boolean): string[] {
  const third = Math.floor(samples.length / 3);
  const [middle, last] = [samples.slice(-2 * third, -third), samples.slice(-third)];
  const peak = (part: Samples, field: keyof Samples[number]): number => Math.max(...part.map((one) => one[field]));
  const bounds: Partial<Samples[number]> = {
    databaseBytes: DATABASE_BYTES_MAX,
    logEntries: LOG_ENTRIES_MAX,
    ...(isJudged && {
      memoryBytes: 1.2 * peak(middle, 'memoryBytes'),
      descriptors: peak(middle, 'descriptors') + 15,
      dataBytes: 1.25 * peak(middle, 'dataBytes') + 32 * KIB,
    }),
  };
  return Object.entries(bounds).flatMap(([field, bound]) => {
    const found = peak(last, field as keyof typeof bounds);
    return found <= bound ? [] : [`${field} has grown to ${found}, beyond ${Math.round(bound)}`];
  });
}
