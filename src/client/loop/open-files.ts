/**
 * Finds the files that a mapper writes to by descriptor. A descriptor has no path, so Linux is asked for it. Other
 * systems give none.
 */

import { fstatSync, lstatSync, readlinkSync } from 'node:fs';
import { orNull } from '../../base/failures/or-null.ts';
import type { Reach } from './reach.ts';
import { fieldOf } from './reads.ts';

/** Matches a call such as `writeSync(files.out, …)`, also in its compiled form, and captures the first argument. */
const WRITE_CALL = /\b(?:writev?|(?:write|append)File)(?:Sync)?\)?\(\s*([\w$.]+)\s*,/g;
const STDERR = 2;
/** The link of a descriptor has this permission if the file is open for writing. */
const WRITABLE = 0o200;

/** Returns the numbers that are passed to a write, by their variables. Any other number may equal a descriptor by chance. */
export function writtenDescriptors({ sources, variables }: Reach): [variable: string, descriptor: number][] {
  const targets = sources.flatMap((source) => Array.from(source.matchAll(WRITE_CALL), ([, target = '']) => target));
  return [...new Set(targets)].flatMap((target) => {
    const [name = '', ...fields] = target.split('.');
    let value = variables.get(name)?.value;
    for (const field of fields) value = typeof value === 'object' && value !== null ? fieldOf(value, field) : null;
    return typeof value === 'number' ? [[target, value]] : [];
  });
}

/** Returns the descriptor of a FileHandle, whose class Node.js does not export. */
export function descriptorOfHandle(value: object): number | null {
  return Object.getPrototypeOf(value)?.constructor?.name === 'FileHandle' ? Reflect.get(value, 'fd') : null;
}

/** Returns the path of a regular file that is open for writing, and null for any other descriptor. */
export function outputPathOf(descriptor: number): string | null {
  const link = `/proc/self/fd/${descriptor}`;
  return orNull(() => {
    const stats = fstatSync(descriptor);
    const isOutput = descriptor > STDERR && stats.isFile() && stats.nlink > 0 && lstatSync(link).mode & WRITABLE;
    return isOutput ? readlinkSync(link) : null;
  });
}
