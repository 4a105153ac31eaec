/**
 * FileComparison: whether the files that a worker has found are those of the command's machine.
 *
 * A function that finds no settings, or an older model, gives other answers without failing. So a worker reports no row
 * before the files that were opened for it are accepted here. They then enter the record of the job, as if a local
 * function had opened them.
 */
import { appendFileSync, fstatSync } from 'node:fs';
import { resolve } from 'node:path';
import { LRUCache } from 'lru-cache';
import { orNull } from '../../base/failures/or-null.ts';
import { stampAt, statsAt } from '../../base/system/file-version.ts';
import { OpenedRecord, type Opening } from '../../worker/jobhost/function/opened-record.ts';
import type { FolderKind, FoundFiles } from './channel.ts';
import { type Disk, differenceOf, type Scope, TOO_MANY } from './copy-comparison.ts';
import { LISTED_MAX, listFiles } from './file-list.ts';
import { digestAt, digestsOf, isOfMachine, isOutside, lacksFolder, SEND_ADVICE } from './needs.ts';

/** Matches source files, which are sent with a function or recorded when it loads them. */
const SOURCE = /\.(?:py|ipynb|[cm]?[jt]s)$/;
/** The other commands of a pipeline may create their files up to this long before this process starts. */
const PIPELINE_MS = 1_000;
const MAY_READ = 'the job may read';

type Comparing = Partial<Pick<Scope, 'mayLack' | 'isExempt'>>;

export interface FolderUse {
  /** The entries of the command's folder. */
  readonly names: readonly string[];
  /** Whether the job mentions an entry, even one that only a worker has. */
  readonly isMentioned: (name: string) => boolean;
}

/** The files that a job may read without being observed. The paths are relative to the folder of the command. */
export interface JobFiles {
  readonly named: readonly string[];
  /** The job's code mentions these folders, which may be for outputs. */
  readonly mentioned: readonly string[];
  /** This is null if the job runs in a sent folder, and not in that of the command. */
  readonly inFolder: (() => Promise<FolderUse>) | null;
  readonly isProgram: boolean;
  readonly startsPrograms: boolean;
  readonly sinceMs: number;
  readonly ofRows: (takesInner: boolean) => Promise<readonly string[]>;
}

export class FileComparison {
  readonly #recordFile: string;
  readonly #job: JobFiles;
  readonly #signal: AbortSignal;
  readonly #beganMs = Date.now();
  /** All workers ask for the same files, so each version of them is hashed once. */
  readonly #digests = new LRUCache<string, Promise<string>>({ max: LISTED_MAX });
  readonly #ofRows = new Map<boolean, Promise<readonly string[]>>();
  #use: Promise<FolderUse> | undefined;
  readonly #here: Disk = {
    list: (roots) => listFiles('.', roots),
    digests: (paths) => digestsOf(paths, (path) => this.#digestOf(path)),
  };

  /** @param signal ends the reading of large files */
  constructor(recordFile: string, job: JobFiles, signal: AbortSignal) {
    this.#recordFile = recordFile;
    this.#job = job;
    this.#signal = signal;
  }

  /**
   * Says why the worker must get no task; null if its files are accepted.
   * @param warn gets a difference that nothing in the job mentions. @throws errors of the input
   */
  async firstRefusal(folder: FolderKind, there: Disk, warn: (difference: string) => void): Promise<string | null> {
    const { named, mentioned, inFolder, isProgram, ofRows } = this.#job;
    const takesInner = folder !== 'shared';
    const counts = (path: string): boolean => takesInner || isOutside(path);
    const rows = this.#ofRows.get(takesInner) ?? ofRows(takesInner);
    this.#ofRows.set(takesInner, rows);
    const rowPaths = await rows;
    let cause: string | null = null;
    for (const path of named.filter(counts)) cause ??= await this.#compare(there, [path], 'the job names');
    cause ??= await this.#compare(there, rowPaths, 'the job names');
    for (const path of mentioned.filter(counts))
      cause ??= await this.#compare(there, [path], MAY_READ, { mayLack: true });
    if (cause !== null || inFolder === null || folder === 'shared' || (folder === 'none' && !isProgram)) return cause;
    this.#use ??= inFolder();
    const use = await this.#use;
    if (folder === 'own') return this.#compareCopy(there, use, warn);
    const needed = use.names.find(use.isMentioned);
    if (needed !== undefined) return `${lacksFolder(process.cwd())}, and the job may read ${needed}`;
    if (use.names.length > 0) warn(`the files of ${process.cwd()} are missing there`);
    return null;
  }

  async #compareCopy(there: Disk, { names, isMentioned }: FolderUse, warn: (difference: string) => void) {
    const { startsPrograms } = this.#job;
    const used = new Set(names.filter(isMentioned));
    const topOf = (path: string): string => path.split('/', 1).join();
    // The record of a function shows its sources and the files that it misses, but not what a native library reads.
    const scope = (skips: (path: string) => boolean): Comparing => ({
      mayLack: !startsPrograms,
      isExempt: (path) => skips(path) || (!startsPrograms && SOURCE.test(path)),
    });
    const cause = await this.#compare(
      there,
      [...used],
      MAY_READ,
      scope(() => false),
    );
    if (cause !== null) return cause;
    const isCompared = (path: string): boolean => used.has(topOf(path));
    const other = await this.#differenceOf(there, ['.'], scope(isCompared));
    if (other === null) return null;
    // Programs find their settings in hidden files, which no code needs to name.
    const hidden = names.filter((name) => name.startsWith('.') && statsAt(name)?.isFile());
    const isUnrelated = (path: string): boolean => isCompared(path) || !isMentioned(topOf(path));
    const further =
      (await this.#compare(there, hidden, MAY_READ, { mayLack: true })) ??
      (await this.#compare(there, ['.'], MAY_READ, scope(isUnrelated)));
    if (further !== null) return further;
    warn(other.how === TOO_MANY ? `the folder ${TOO_MANY}` : `${other.path} ${other.how}`);
    return null;
  }

  /** Says why the worker must not be used; null if the files are accepted. @throws errors of the disk */
  async refusal(folder: FolderKind, { opened, data }: FoundFiles, disk: Disk): Promise<string | null> {
    const record = new OpenedRecord(this.#recordFile);
    const written = new Set(opened.flatMap(({ kind, path }) => (kind === 'written' ? path : [])));
    const isSame = (path: string) => folder === 'shared' && !isOutside(path);
    const differs = (path: string, here: string, there: string): boolean =>
      here !== there &&
      !(isSame(path) || written.has(path) || record.written.has(path)) &&
      !(isOfMachine(path) || (isOutside(path) && here === 'absent'));
    const accepted: Opening[] = [];
    for (const opening of opened) {
      const { path } = opening;
      if (opening.kind === 'read' && !isSame(path)) {
        const [here, there] = [await this.#digestOf(path), opening.sha256 ?? ''];
        if (differs(path, here, there))
          return difference(path, 'the function reads', there === 'absent' ? 'is missing there' : 'differs there');
        if (here !== there) continue;
      }
      if (!isKnown(record, opening)) accepted.push(opening);
    }
    const lines: string[] = [];
    for (const [path, there, sha256] of data) {
      const here = there === null || isSame(path) ? there : stampOrMark(path).split(' ', 3).join(' ');
      // An equal stamp, with its time of change, shows a shared file.
      if (here !== there && differs(path, await this.#digestOf(path), sha256 ?? ''))
        return difference(path, 'the function reads', 'differs there');
      if (here !== 'absent') lines.push(`\n${JSON.stringify([path, here])}`);
    }
    if (accepted.length > 0) record.append(...accepted);
    if (lines.length > 0) appendFileSync(`${this.#recordFile}.data`, lines.join(''));
    // The record has only the first files of a folder such as `photos/ID.jpg`.
    const selected = new Set(opened.flatMap((one) => (one.kind === 'read' && one.among) || []));
    const unrecorded = [...selected].filter((path) => record.isDataFolder(path) && !isSame(path));
    return this.#compare(disk, unrecorded, MAY_READ);
  }

  async #compare(there: Disk, roots: readonly string[], use: string, how: Comparing = {}): Promise<string | null> {
    const found = roots.length === 0 ? null : await this.#differenceOf(there, roots, how);
    return found && difference(found.path, use, found.how);
  }

  #differenceOf(there: Disk, roots: readonly string[], { mayLack = false, isExempt: skips }: Comparing) {
    const { written } = new OpenedRecord(this.#recordFile);
    const isExempt = (path: string): boolean =>
      skips?.(path) === true || written.has(path) || isOfMachine(path) || isOutput(path, this.#beganMs);
    return differenceOf(this.#here, there, { roots, mayLack, isExempt, sinceMs: this.#job.sinceMs });
  }

  #digestOf(path: string): Promise<string> {
    const key = `${stampOrMark(path)} ${path}`;
    const digest = this.#digests.get(key) ?? digestAt(path, this.#signal);
    this.#digests.set(key, digest);
    return digest;
  }
}

function isKnown(record: OpenedRecord, opening: Opening): boolean {
  if (opening.kind === 'written') return record.written.has(opening.path);
  return (record.readings.get(opening.path) ?? []).some(
    ({ sha256, stamp, among }) => (sha256 ?? stamp) === (opening.sha256 ?? opening.stamp) && among === opening.among,
  );
}

/** Whether this command writes the file: through its rows, a redirection, or a pipe as in `| sort > out`. */
function isOutput(path: string, beganMs: number): boolean {
  const stats = statsAt(path);
  if (stats === null) return false;
  if (stats.ctimeMs > beganMs || [1, 2].some((output) => fstatSync(output).ino === stats.ino)) return true;
  return fstatSync(1).isFIFO() && stats.size === 0 && stats.ctimeMs > performance.timeOrigin - PIPELINE_MS;
}

function stampOrMark(path: string): string {
  return orNull(() => stampAt(path)) ?? 'absent';
}

function difference(path: string, use: string, how: string): string {
  const advice = how === TOO_MANY ? 'use a smaller folder' : 'make both copies equal';
  if (isOutside(path)) return `${resolve(path)}, which ${use}, ${how} (share it, or ${advice})`;
  return `${path}, which ${use}, ${how} (${SEND_ADVICE}; or ${advice})`;
}
