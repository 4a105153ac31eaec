/**
 * Mutations: finds out whether a mapper changes the memory of its script, which a row that is replayed would not do.
 * polarisd/_resumable/mutations.py is the counterpart.
 *
 * Any change of the user's own data counts, except in a field that the mapper never names. Neither does the first value
 * of an empty variable count, or a client that the mapper creates on demand. Clients of libraries change all the time,
 * so such an object counts only while one of its containers grows with the rows, as those of an archive or a workbook
 * do. Its connections never count.
 */

import { WriteStream } from 'node:fs';
import { Socket } from 'node:net';
import { resolve } from 'node:path';
import { callShowingThis, wordsOf } from './closure.ts';
import { Digester, fieldsOf, isPlainObject, publicPartsOf } from './digests.ts';
import { isConnection, prunedView } from './normalized.ts';
import { descriptorOfHandle, outputPathOf, writtenDescriptors } from './open-files.ts';
import type { Output } from './protocol.ts';
import { Reach } from './reach.ts';
import { fieldOf, type Reads, readsOf } from './reads.ts';
import { isSmallJson } from './small-json.ts';
import { sayOnce } from './terminal.ts';

/** Maximum number of objects whose sizes are checked at each report. */
const WATCHED_MAX = 1_000;
const WATCHED_DEPTH_MAX = 4;
/** Counting the keys of a larger object would slow down each report. */
const COUNTED_KEYS_MAX = 1_000;
/** Maximum fraction of the time spent on full comparisons. */
const COMPARING_SHARE = 0.02;
/** The rows outside of the sample are compared too, unless their digests take longer than this. */
const CHEAP_ROW_MS = 1;
/** Row sampling is limited to COMPARING_SHARE too. It accrues credit for this long, for rows that start together. */
const SAMPLING_BURST_MS = 1_000;

interface Container {
  readonly name: string;
  readonly value: object;
  readonly size: number;
  readonly isOwn: boolean;
}

export class Mutations {
  readonly #mapper: object;
  readonly #further = new Map<string, unknown>();
  #before: Reach;
  #reads: Reads = new Map();
  #digests: ReadonlyMap<string, string> = new Map();
  #containers: Container[] = [];
  readonly #found = new Set<string>();
  /** The digests that the rows in progress had before their calls. */
  readonly #samples = new Map<number, string>();
  #sampleAt = Number.NEGATIVE_INFINITY;
  readonly #exitCode = process.exitCode;
  #slowDigests = 0;
  #hasBegun = false;
  #compareAt = 0;
  #answeredCount = 0;
  readonly #clients: readonly object[];
  /** The file streams that the mapper reaches, with the names of their variables. */
  readonly #streams = new Map<WriteStream, string>();
  /** The descriptors of its other open files, likewise. */
  readonly #descriptors = new Map<number, string>();

  /**
   * @param clients objects that the rows share, and whose state changes are ignored
   * @param firstRows may refer to the objects that the mapper reads
   */
  constructor(mapper: object, reach: Reach, clients: readonly object[] = [], firstRows: readonly unknown[] = []) {
    this.#clients = clients;
    this.#mapper = mapper;
    this.#before = reach;
    this.#watch(firstRows);
  }

  get outputs(): Output[] {
    const files = [
      ...Array.from(this.#streams, ([{ path }, name]) => [name, path ? resolve(String(path)) : null] as const),
      ...Array.from(this.#descriptors, ([descriptor, name]) => [name, outputPathOf(descriptor)] as const),
    ];
    return files.filter((file): file is Output => file[1] !== null);
  }

  /** Runs one call of the mapper, after recording the state to compare with. */
  around<T>(at: number, row: unknown, call: () => T): T {
    const began = performance.now();
    const isSampled = began >= this.#sampleAt;
    // Tolerate one slow digest, which a pause of the process may have caused.
    if (typeof row === 'object' && this.#found.size === 0 && (isSampled || this.#slowDigests < 2)) {
      this.#samples.set(at, this.#digestOf(row));
      const ms = performance.now() - began;
      this.#slowDigests = ms < CHEAP_ROW_MS ? 0 : this.#slowDigests + 1;
      if (isSampled) this.#sampleAt = Math.max(this.#sampleAt, began - SAMPLING_BURST_MS) + ms / COMPARING_SHARE;
    }
    const isFirst = !this.#hasBegun;
    this.#hasBegun = true;
    if (!isFirst || !wordsOf(this.#mapper).has('this')) return call();
    // Assume that `this` changes unless the inspector lets us watch it.
    this.#found.add('this');
    return callShowingThis(this.#mapper, call, (self) => {
      this.#found.delete('this');
      this.#before = new Reach(this.#mapper, this.#further.set('this', self));
      this.#watch([row]);
    });
  }

  /** Checks whether the mapper changed its row. The script has not seen the answer yet, so it is not the cause. */
  ended(at: number, row: unknown, isRestored: boolean): void {
    this.#answeredCount++;
    if (process.exitCode !== this.#exitCode) this.#found.add('process.exitCode');
    const before = this.#samples.get(at);
    this.#samples.delete(at);
    if (before !== undefined && !isRestored && this.#digestOf(row) !== before) this.#found.add('rows');
  }

  failed(at: number): void {
    this.#samples.delete(at);
  }

  /**
   * Returns the changed variables.
   *
   * @param isLast forces a full comparison, regardless of its cost
   */
  names(isLast: boolean): string[] {
    const answeredCount = this.#answeredCount;
    if (answeredCount === 0) return [];
    if (this.#found.size === 0 && (isLast || performance.now() >= this.#compareAt)) this.#compare();
    const growing: string[] = [];
    for (const { name, value, size, isOwn } of this.#found.size === 0 ? this.#containers : []) {
      const growth = sizeOf(value)! - size;
      if (!isOwn && 2 * growth >= answeredCount && hasOnlyConnections(value)) continue;
      if (isOwn ? growth !== 0 : growth > COUNTED_KEYS_MAX && 2 * growth >= answeredCount) this.#found.add(name);
      else if (2 * growth >= answeredCount) growing.push(name);
    }
    const [name] = this.#found;
    if (name !== undefined && !isLast) {
      sayOnce(
        `changes ${name}`,
        `the mapper changes ${name}, which a skipped row would not do, so a restart will ask whether to keep the answers. Return the data instead`,
      );
    }
    return [...new Set([...this.#found, ...growing])];
  }

  /** Resolves when the file streams that the mapper reaches are flushed. Returns null if they already are. */
  flushStreams(): Promise<unknown> | null {
    const busy = [...this.#streams.keys()].filter(
      (stream) => stream.writableLength > 0 && stream.writable && !stream.writableCorked,
    );
    return busy.length === 0
      ? null
      : Promise.all(busy.map((stream) => new Promise((written) => stream.write('', written))));
  }

  #digestOf(row: unknown): string {
    if (isSmallJson(row)) return JSON.stringify(row);
    // An agent of HTTP, which has `addRequest`, keeps a pool of sockets.
    const digester = new Digester((part) =>
      part instanceof Socket || 'addRequest' in part ? '' : publicPartsOf(part),
    );
    for (const client of this.#clients) digester.ignore(client);
    return digester.line(row);
  }

  #watch(rows: readonly unknown[]): void {
    this.#reads = readsOf(this.#mapper, [...this.#clients, ...rows], this.#further.get('this'));
    this.#digests = this.#digestsOf(this.#before);
    this.#collect();
  }

  #digestsOf(reach: Reach): ReadonlyMap<string, string> {
    if (this.#reads.size > 0) return reach.digestsIn(prunedView(this.#reads, reach));
    return new Map(Array.from(reach.variables, ([name, { digest }]) => [name, digest]));
  }

  #compare(): void {
    const began = performance.now();
    const now = this.#digestsOf(new Reach(this.#mapper, this.#further));
    for (const [name, { value }] of this.#before.variables) {
      const digest = this.#digests.get(name);
      const isData = value !== null && value !== undefined && typeof value !== 'function';
      if (isData && (now.get(name) ?? digest) !== digest) this.#found.add(name);
    }
    this.#compareAt = performance.now() + (performance.now() - began) / COMPARING_SHARE;
  }

  /** Collects the containers to watch. The search is breadth-first, so the limit drops the deepest objects. */
  #collect(): void {
    const queue = Array.from(this.#before.variables, ([name, { value }]) => ({ name, value, isOwn: true, depth: 0 }));
    const seen = new Set<unknown>();
    this.#containers = [];
    for (const [name, descriptor] of writtenDescriptors(this.#before)) this.#descriptors.set(descriptor, name);
    for (const { name, value, isOwn, depth } of queue) {
      if (typeof value !== 'object' || value === null || seen.has(value) || seen.size === WATCHED_MAX) continue;
      seen.add(value);
      const descriptor = descriptorOfHandle(value);
      if (descriptor !== null) this.#descriptors.set(descriptor, name);
      if (value instanceof WriteStream) this.#streams.set(value, name);
      // A file that is not in append mode counts as a mutation, because the next run truncates it.
      if (value instanceof WriteStream && !String(Reflect.get(value, 'flags')).startsWith('a')) this.#found.add(name);
      const named = this.#reads.get(value)?.named;
      for (const field of named ?? []) queue.push({ name, value: fieldOf(value, field), isOwn, depth: depth + 1 });
      if (named !== undefined) continue;
      const size = sizeOf(value);
      const isLarge = (size ?? 0) > COUNTED_KEYS_MAX;
      if (size !== undefined && !(isLarge && isPlainObject(value))) this.#containers.push({ name, value, size, isOwn });
      if (isLarge || depth >= WATCHED_DEPTH_MAX || ArrayBuffer.isView(value)) continue;
      const own = size === undefined && isOwn ? this.#before.fieldsOf(value) : null;
      for (const part of own ?? (value instanceof Map || value instanceof Set ? value.values() : fieldsOf(value))) {
        queue.push({ name, value: part, isOwn: isOwn && (size !== undefined || own !== null), depth: depth + 1 });
      }
    }
  }
}

function hasOnlyConnections(container: object): boolean {
  const items =
    container instanceof Map || container instanceof Set ? [...container.values()] : Object.values(container);
  return items.every((item) => isConnection(item));
}

function sizeOf(value: object): number | undefined {
  if (Array.isArray(value)) return value.length;
  if (value instanceof Map || value instanceof Set) return value.size;
  return isPlainObject(value) ? Object.keys(value).length : undefined;
}
