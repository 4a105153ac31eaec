/**
 * FileVersion: what a run records of a file, and how it decides later whether the file has changed.
 *
 * Runs keep versions in several formats, which other releases and the Python package read too. Each of them has its own
 * rule for when a file is worth hashing, since a job waits for that.
 */

import { createHash } from 'node:crypto';
import { closeSync, constants, fstatSync, openSync, readSync, type Stats, statSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { orNull } from '../failures/or-null.ts';
import { KIB } from '../units.ts';

const READ_BYTES = 256 * KIB;
/** Without O_NONBLOCK, a FIFO that has just replaced the file would block the thread. */
const READ_FLAGS = constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOCTTY;

export interface FileVersion {
  /**
   * The stamp is made of metadata that a write changes. It is taken before the digest, so that a write during hashing
   * is detected later.
   */
  readonly stamp: string;
  /** The digest is null if the file was not hashed. */
  readonly sha256: string | null;
}

/** `touched` means that the file has another stamp, and that its content could not be compared. */
export type FileChange = 'same' | 'touched' | 'changed';

/** The content decides if both versions were hashed, and otherwise the stamp. */
export function changeBetween(recorded: FileVersion, present: FileVersion): FileChange {
  if (recorded.sha256 === null || present.sha256 === null) return recorded.stamp === present.stamp ? 'same' : 'touched';
  return recorded.sha256 === present.sha256 ? 'same' : 'changed';
}

/** Returns null if the path is missing or cannot be reached. */
export function statsAt(path: string): Stats | null {
  return orNull(() => statSync(path, { throwIfNoEntry: false })) ?? null;
}

/**
 * Returns a test for the files to which stdout and stderr are redirected. They change in each command, so they have no
 * version.
 */
export function ownOutputTest(): (file: Pick<Stats, 'dev' | 'ino'>) => boolean {
  const outputs = [1, 2].flatMap((descriptor) => orNull(() => fstatSync(descriptor)) ?? []);
  return (file) => outputs.some(({ dev, ino }) => dev === file.dev && ino === file.ino);
}

/** Returns the stamp of a file. polarisd/callee/opened_files.py makes the same stamp. @throws errors of the disk */
export function stampAt(path: string): string {
  const { size, mtimeNs, ctimeNs, ino } = statSync(path, { bigint: true });
  return `${size} ${mtimeNs} ${ctimeNs} ${ino}`;
}

/** Compares two results of `stampAt` by the parts that `cp -a` keeps. */
export function hasSameSizeAndTime(one: string, other: string): boolean {
  return one.split(' ', 2).join() === other.split(' ', 2).join();
}

/** Returns the SHA-256 of a file. One that keeps growing is read only up to `size`. @throws errors of the disk */
export async function hashFile(path: string, size: number, signal?: AbortSignal): Promise<string> {
  const file = await open(path, READ_FLAGS);
  try {
    const hash = createHash('sha256');
    const buffer = Buffer.allocUnsafe(Math.min(size, READ_BYTES));
    for (let left = size; left > 0; ) {
      signal?.throwIfAborted();
      const { bytesRead } = await file.read(buffer, 0, Math.min(left, buffer.length));
      if (bytesRead === 0) break;
      hash.update(buffer.subarray(0, bytesRead));
      left -= bytesRead;
    }
    return hash.digest('hex');
  } finally {
    await file.close();
  }
}

/**
 * Returns a function that hashes files synchronously, up to `bytesMax` in all. It returns null for a file that exceeds
 * the rest of that budget, is unreadable, or has shrunk.
 */
export function budgetedHasher(bytesMax: number): (path: string, size: number) => string | null {
  let bytesLeft = bytesMax;
  return (path, size) => {
    if (size > bytesLeft) return null;
    bytesLeft -= size;
    return orNull(() => hashFileSync(path, size));
  };
}

function hashFileSync(path: string, size: number): string | null {
  const file = openSync(path, READ_FLAGS);
  try {
    const hash = createHash('sha256');
    const buffer = Buffer.allocUnsafe(Math.min(size, READ_BYTES));
    for (let left = size; left > 0; ) {
      const bytesRead = readSync(file, buffer, 0, Math.min(left, buffer.length), null);
      if (bytesRead === 0) return null;
      hash.update(buffer.subarray(0, bytesRead));
      left -= bytesRead;
    }
    return hash.digest('hex');
  } finally {
    closeSync(file);
  }
}
