/**
 * Admission of data to a disk: each write of a blob or spool file first asks whether it leaves the reserve of the log
 * (base/disk-space.ts).
 *
 * The file system is asked each time, since job hosts and other programs write to it as well. A write without room waits for the
 * node to delete its garbage, which slows a producer down instead of failing it.
 *
 * Invariant: writes of one process that are in flight together leave the reserve together.
 */

import { type StatsFs, statfsSync } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { type DiskSpace, type DiskUse, freeText, reserveBytes, roomBytes } from '../../base/disk-space.ts';
import { PolarisError } from '../../base/errors.ts';
import { orNull } from '../../base/or-null.ts';
import { MIB } from '../../base/units.ts';

/** Rows are dropped within a second, and their blobs deleted within two more. Half of the silence that a peer waits for. */
const ROOM_WAIT_MS = 5_000;
/** After a wait in vain: the time in which SpaceReclaimer notices that something was dropped. */
const EXHAUSTED_WAIT_MS = 500;
const ROOM_POLL_MS = 50;

/** Totals of this process. Their difference may not be visible in the free space yet. */
let admittedBytes = 0;
let writtenBytes = 0;
/** A write has waited in vain, and none was admitted since: the disk has no garbage, so the next ones are refused sooner. */
let isExhausted = false;

/** New garbage was found, so writes without room wait for it. */
export function expectRoom(): void {
  isExhausted = false;
}

/** Null if the file system does not tell, like some that FUSE mounts. */
export function measureDisk(path: string): Promise<DiskSpace | null> {
  return statfs(path).then(spaceOf, () => null);
}

function measureDiskSync(path: string): DiskSpace | null {
  return orNull(() => spaceOf(statfsSync(path)));
}

/** A disk without inodes is full as well, so the smaller of the two free shares counts. */
export function spaceOf(stats: Pick<StatsFs, 'bavail' | 'blocks' | 'bsize' | 'ffree' | 'files'>): DiskSpace | null {
  const { bavail, blocks, bsize, ffree, files } = stats;
  if (blocks === 0) return null;
  const freeBlocks = files === 0 ? bavail : Math.min(bavail, Math.floor((ffree / files) * blocks));
  return {
    totalBytes: blocks * bsize,
    freeBytes: freeBlocks * bsize,
    ...(freeBlocks < bavail && { freeInodes: ffree }),
  };
}

/** Runs a write of so many bytes to the existing file at `path`. @throws PolarisError BLOB_STORE_FULL, and errors of `write` */
export async function withRoom<T>(
  path: string,
  bytes: number,
  write: () => Promise<T>,
  use: DiskUse = 'data',
): Promise<T> {
  for (let waitedMs = 0; ; waitedMs += ROOM_POLL_MS) {
    const writtenBefore = writtenBytes;
    const space = await measureDisk(path);
    if (admits(space, admittedBytes - writtenBefore + bytes, use, waitedMs)) break;
    await sleep(ROOM_POLL_MS);
  }
  admittedBytes += bytes;
  try {
    return await write();
  } finally {
    writtenBytes += bytes;
  }
}

/** For a thread that writes synchronously. @throws PolarisError BLOB_STORE_FULL */
export function awaitRoomSync(path: string, bytes: number): void {
  for (let waitedMs = 0; !admits(measureDiskSync(path), bytes, 'data', waitedMs); waitedMs += ROOM_POLL_MS) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ROOM_POLL_MS);
  }
}

/** False: the write may wait. @throws PolarisError BLOB_STORE_FULL when it has waited enough */
function admits(space: DiskSpace | null, bytes: number, use: DiskUse, waitedMs: number): boolean {
  if (space === null) return true;
  if (bytes <= roomBytes(space, use)) {
    if (use === 'data') isExhausted = false;
    return true;
  }
  if (waitedMs < (isExhausted ? EXHAUSTED_WAIT_MS : ROOM_WAIT_MS)) return false;
  isExhausted = true;
  throw noRoom(space);
}

/** For a file that is not written through `withRoom`: the refusal if its disk has no room left, or null. */
export function refusalOfData(path: string): PolarisError | null {
  const space = measureDiskSync(path);
  return space === null || roomBytes(space) > 0 ? null : noRoom(space);
}

function noRoom(space: DiskSpace): PolarisError {
  const bytes = reserveBytes(space);
  const reserve =
    space.freeInodes === undefined
      ? `${(bytes / MIB).toFixed(1)} MiB`
      : `${((100 * bytes) / space.totalBytes).toPrecision(2)} % of all inodes`;
  const detail = `the disk has no room for data: ${freeText(space)}, and ${reserve} are reserved for the log`;
  return new PolarisError('BLOB_STORE_FULL', detail);
}
