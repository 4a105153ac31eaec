/**
 * Spool files: the batches that a task and its node exchange.
 *
 * All but small batches are passed as files and only announced by messages, because the channel between a node and its
 * job hosts also carries deadlines and releases, which must not wait behind megabytes. A file is written by one side,
 * read by the other, and usually never leaves the page cache.
 *
 * Each attempt has its own folder, below a folder that the node empties when it starts. Messages name a file by its
 * number, so no path crosses between job code and node. The folder is removed when the attempt has ended.
 */
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Epoch, Point } from '../../../base/types.ts';
import { KIB } from '../../../base/units.ts';

/**
 * Maximum bytes per task of segments that were sent in messages and wait in the node's memory to be stored. Further
 * segments are passed as files. This is the size limit of a small blob, above which storing needs a file anyway.
 */
export const HELD_SEGMENT_BYTES_MAX = 256 * KIB;

/** Creates the spool folder of a node, without what the previous process left there. */
export function emptySpool(dataDir: string): string {
  const spoolDir = join(dataDir, 'tasks');
  rmSync(spoolDir, { recursive: true, force: true });
  mkdirSync(spoolDir, { recursive: true, mode: 0o700 });
  return spoolDir;
}

/** Folder of one attempt. */
export function spoolOf(spoolDir: string, epoch: Epoch): string {
  return join(spoolDir, String(epoch));
}

/** Emitted batches, as an Arrow file. Written by the thread. */
export function segmentFile(spool: string, segment: number): string {
  return join(spool, `segment-${segment}`);
}

/** The stdout of the program for a point, until it is in a segment. Only the host reads it. */
export function stdoutFile(spool: string, point: Point): string {
  return join(spool, `stdout-${point}`);
}

/** Checkpoint of a stage, as an Arrow file. Written by the thread. */
export function checkpointFile(spool: string, number: number): string {
  return join(spool, `checkpoint-${number}`);
}

/** Part of an Arrow stream, split at any byte. Written by the node. */
export function pieceFile(spool: string, reader: number, piece: number): string {
  return join(spool, `reader-${reader}-${piece}`);
}

/** A hard link to the node's copy of a blob, which must not be modified. Made by the node. */
export function linkFile(spool: string, reader: number): string {
  return join(spool, `reader-${reader}`);
}
