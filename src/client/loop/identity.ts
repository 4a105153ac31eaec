/**
 * What tells a mapper from the others of its script. Its code is the calling file, and the functions and data that it reaches.
 */
import { readFileSync, statSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { orNull } from '../../base/or-null.ts';
import { sourceOf } from './closure.ts';
import { Digester, digestOf } from './digests.ts';
import type { OpenCall } from './protocol.ts';
import { type Reach, withoutComments } from './reach.ts';

/** The node reads the size of each path again and again. */
const PATHS_MAX = 200;
/** One line with a name, unlike the separators `.` and `/`. */
const PATH = /^(?=.*[^./])[^\0\n]{1,1000}$/;

const files = new Map<string, string>();
const objectNumbers = new WeakMap<object, number>();
let objectCount = 0;

export type Identity = Pick<
  OpenCall,
  'title' | 'text' | 'file' | 'values' | 'code' | 'objects' | 'variables' | 'paths'
>;

/** Returns the path of the file that has called this function. */
export function callerOf(called: (...args: never[]) => unknown): string | null {
  const { prepareStackTrace, stackTraceLimit } = Error;
  try {
    Error.stackTraceLimit = 1;
    Error.prepareStackTrace = (_, [site]) => site?.getFileName();
    const holder: { stack?: string } = {};
    Error.captureStackTrace(holder, called);
    return holder.stack?.startsWith('file:') ? fileURLToPath(holder.stack) : (holder.stack ?? null);
  } finally {
    Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  }
}

export function identityOf(mapper: (...args: never[]) => unknown, reach: Reach, caller: string | null): Identity {
  const source = caller === null ? null : sourceOfFile(caller);
  const text = withoutComments(sourceOf(mapper));
  // A named function may come from another file, and be edited there.
  const isOfFile = mapper.name === '' || source?.includes(text) === true;
  const digests = Array.from(reach.variables, ([name, { digest }]) => [name, digest] as const);
  return {
    title: mapper.name || basename(caller ?? 'map'),
    text: digestOf(text),
    file: source === null ? null : digestOf(isOfFile ? source : source + text),
    values: new Digester().line(
      [...reach.bound].filter(([, value]) => Object(value) !== value && (value ?? null) !== null),
    ),
    code: digestOf([source, text, ...digests].join('\n')),
    objects: [...reach.objects].map(numberOf).join(),
    variables: Object.fromEntries(digests),
    paths: [...reach.texts]
      .filter((text) => PATH.test(text))
      .slice(0, PATHS_MAX)
      .map((text) => resolve(text)),
  };
}

/** The first, the middle and the last row show whether the rows, or which of their fields, are paths. */
export function rowFilesOf(rows: readonly unknown[]): OpenCall['rowFiles'] {
  const partOf = (row: unknown, key: string | null): string => {
    const part = key === null ? row : Object.getOwnPropertyDescriptor(Object(row), key)?.value;
    return typeof part === 'string' && PATH.test(part) ? part : '';
  };
  const keys = new Set<string | null>();
  for (const row of [rows[0], rows[rows.length >> 1], rows.at(-1)]) {
    const isRecord = typeof row === 'object' && row !== null && !ArrayBuffer.isView(row);
    for (const key of isRecord ? Object.keys(row).slice(0, PATHS_MAX) : [null]) {
      if (orNull(() => statSync(partOf(row, key), { throwIfNoEntry: false })?.isFile())) keys.add(key);
    }
  }
  return { folder: process.cwd(), columns: Array.from(keys, (key) => rows.map((one) => partOf(one, key))) };
}

function sourceOfFile(path: string): string | null {
  const source = files.get(path) ?? orNull(() => withoutComments(readFileSync(path, 'utf8')));
  if (source !== null) files.set(path, source);
  return source;
}

function numberOf(value: object): number {
  if (!objectNumbers.has(value)) objectNumbers.set(value, objectCount++);
  return objectNumbers.get(value)!;
}
