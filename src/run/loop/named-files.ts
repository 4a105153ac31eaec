/**
 * NamedFiles: the files and folders that a function or its rows name, and how they differ from those of the call's previous job.
 *
 * The node does not see who opens a file. So a change while the script ran counts as the script's own, and a later one as the user's
 * edit, unless the file has the content with which the job began. A file that changes during a call is an output, and is not compared.
 *
 * A script often empties its output before its loop, and the rows that are replayed would then be missing there. So the job has a
 * label with the size that each growing output had before the call. One that is no larger at the next run has lost what the rows wrote.
 */
import { hash } from 'node:crypto';
import { readdirSync, readFileSync, type Stats, statSync } from 'node:fs';
import { join, resolve, sep } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { derivedId } from '../../base/derived-id.ts';
import { orNull } from '../../base/or-null.ts';
import { MIB } from '../../base/units.ts';
import type { Labels } from '../../state/model/annotations.ts';
import { RUNS } from '../folder/local-runs.ts';

const [GROWN_LABEL, WRITTEN_LABEL] = ['polaris-grown', 'polaris-written'];
/** So many entries fit into each of the two labels. */
const GROWN_MAX = 5;
const WRITTEN_MAX = 14;
/** Reading the sizes takes at most this part of the time, since a folder may have millions of files. */
const READING_SHARE = 0.02;
/** Each call reads its files before its first row, so a larger one is known by its size and time. */
const HASHED_BYTES_MAX = 4 * MIB;
/** The search of a folder ends after this many entries, which take about a second. */
const ENTRIES_MAX = 200_000;
const ENTRIES_PER_TURN = 1_000;

/** What a job knows of its files. */
export interface FormerFiles {
  readonly labels: Labels;
  readonly digests: NamedFiles['digests'];
  /** The last time at which its script is known to have run, in epoch ms. */
  readonly seenAt: number;
}

export class NamedFiles {
  /** The content of each file before the call, by the key of its path. */
  readonly digests: { readonly [key: string]: string };
  readonly #before: ReadonlyMap<string, FileState>;
  /** The keys of the outputs. */
  readonly #written = new Set<string>();
  #readAt = 0;

  constructor(paths: readonly string[]) {
    this.#before = new Map(paths.map((path) => [path, stateOf(path)]));
    const files = [...this.#before].filter(([, { stats }]) => stats?.isFile());
    this.digests = Object.fromEntries(files.map(([path, { stats }]) => [keyOf(path), digestOf(path, stats!)]));
  }

  /** Returns the outputs of the job that were emptied before the call. */
  emptied({ labels }: FormerFiles): string[] {
    const former = new Map(labels[GROWN_LABEL]?.split(' ').map((entry) => entry.split(':') as [string, string]));
    return [...this.#before].flatMap(([path, { size }]) => (size <= Number(former.get(keyOf(path))) ? path : []));
  }

  /** The outputs of the job stay outputs, even if no row of this call writes to them. */
  inherit({ labels }: FormerFiles): void {
    for (const key of labels[WRITTEN_LABEL]?.split(' ') ?? []) this.#written.add(key);
  }

  /** Returns the inputs that the function names, or that are in a folder which it names, and that were edited since the job. */
  async edited(former: FormerFiles): Promise<string[]> {
    const written = former.labels[WRITTEN_LABEL]?.split(' ') ?? [];
    const edited: string[] = [];
    for (const [path, { stats }] of this.#before) {
      const key = keyOf(path);
      if (written.includes(key)) continue;
      if (stats === null && key in former.digests) edited.push(path);
      if (stats === null) continue;
      if (stats.isFile() && stats.ctimeMs > former.seenAt && this.digests[key] !== former.digests[key])
        edited.push(path);
      if (stats.isDirectory() && !hasRuns(path)) {
        const inner = await newerFiles(entriesOf(path), former.seenAt);
        for (const file of inner) if (!this.#before.has(file)) edited.push(file);
      }
    }
    return edited;
  }

  /** Returns the labels for the present state of the files, or null if it is not time to read it. */
  labels(answeredCount: number, isLast: boolean): Labels | null {
    const began = performance.now();
    if (began < this.#readAt && !isLast) return null;
    const grown: string[] = [];
    for (const [path, before] of this.#before) {
      const { size, stats } = stateOf(path);
      if (stats?.ctimeMs !== before.stats?.ctimeMs || size !== before.size) this.#written.add(keyOf(path));
      // Other programs change a folder such as /tmp too, so it must grow with the rows.
      const isGrown = size > before.size && (!stats?.isDirectory() || 2 * (size - before.size) >= answeredCount);
      if (isGrown && answeredCount > 0) grown.push(`${keyOf(path)}:${before.size}`);
    }
    if (answeredCount > 0) this.#readAt = performance.now() + (performance.now() - began) / READING_SHARE;
    return {
      [GROWN_LABEL]: grown.slice(0, GROWN_MAX).join(' '),
      [WRITTEN_LABEL]: [...this.#written].slice(0, WRITTEN_MAX).join(' '),
    };
  }
}

/** Returns the paths of the files that have changed after this time, in epoch ms. */
export async function newerFiles(paths: Iterable<string>, time: number): Promise<string[]> {
  const newer: string[] = [];
  let count = 0;
  for (const path of paths) {
    if (++count % ENTRIES_PER_TURN === 0) await nextTurn();
    const stats = statsOf(path);
    if (stats?.isFile() && stats.ctimeMs > time) newer.push(path);
  }
  return newer;
}

interface FileState {
  /** Bytes of a file, or entries of a folder. */
  readonly size: number;
  readonly stats: Stats | null;
}

function stateOf(path: string): FileState {
  const stats = statsOf(path);
  return { stats, size: (stats?.isDirectory() ? orNull(() => readdirSync(path).length) : stats?.size) ?? 0 };
}

function statsOf(path: string): Stats | null {
  return orNull(() => statSync(path, { throwIfNoEntry: false })) ?? null;
}

/** The folder around `.polaris/` has the script itself, and all that it writes. */
function hasRuns(folder: string): boolean {
  return [process.cwd(), resolve(RUNS)].some((inner) => join(inner, sep).startsWith(join(folder, sep)));
}

/** Hidden entries and compiled modules belong to tools. */
function* entriesOf(top: string): Generator<string> {
  const folders = [top];
  let count = 0;
  for (const folder of folders) {
    for (const entry of orNull(() => readdirSync(folder, { withFileTypes: true })) ?? []) {
      if (++count > ENTRIES_MAX) return;
      if (entry.name.startsWith('.') || entry.name === '__pycache__') continue;
      if (entry.isDirectory()) folders.push(join(folder, entry.name));
      else yield join(folder, entry.name);
    }
  }
}

function digestOf(path: string, { size, mtimeMs }: Stats): string {
  const content = size <= HASHED_BYTES_MAX ? orNull(() => readFileSync(path)) : null;
  return hash('sha256', content ?? `${size} ${mtimeMs}`).slice(0, 8);
}

function keyOf(path: string): string {
  return derivedId('polaris named file', path).slice(0, 8);
}
