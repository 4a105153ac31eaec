/**
 * FileWatcher: records which files the function of a local run opens beside its code, such as a model or its settings.
 *
 * A file that a row names is data. The rows in progress are looked at only when an unknown file is opened, so a call
 * that opens none costs nothing. polarisd/callee/opened_files.py applies the same rules to Python.
 */
import childProcess from 'node:child_process';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { basename, dirname, extname, join, normalize, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { orNull } from '../../../base/failures/or-null.ts';
import { budgetedHasher, stampAt, statsAt } from '../../../base/system/file-version.ts';
import { builtPath } from '../../../base/system/package.ts';
import type { JobId } from '../../../base/types.ts';
import { MIB } from '../../../base/units.ts';
import type { FunctionCallee, Series } from '../../../jobtype/calls/function-callee.ts';
import { argumentsOf } from '../../../jobtype/calls/local-callee.ts';
import type { UnpackedCode } from '../protocol/unpacked-code.ts';
import {
  markOf,
  OPENED_FILES_MAX,
  OpenedRecord,
  type Reading,
  SELECTED_FILES_MAX,
  type Watch,
  WITHOUT_ORIGINALS,
  watchOf,
} from './opened-record.ts';

/**
 * Maximum bytes that a thread or Python process hashes itself, which takes about a second. The command hashes the rest
 * at the end of the job.
 */
const HASHED_AT_OPEN_BYTES_MAX = 256 * MIB;
/**
 * Number of written paths that a thread remembers once the record is full, so that it recognizes its temporary files
 * when it reads them.
 */
const RECENT_WRITES = 10_000;
/** Number of started commands that a thread remembers. It is more than a thread runs at a time. */
const RECENT_COMMANDS = 256;
/** These folders have installed packages or the state of tools. */
const OF_TOOLS = /\/(?:node_modules|site-packages|dist-packages|__pycache__|\.git|\.polaris)\//;
/** A computed import may load such a file from anywhere. */
const MODULE_FILE = /\.[cm]?[jt]s$/;
const PYTHON_VARIABLE = '_POLARIS_WATCH';

/**
 * Starts watching, and returns a wrapper for the callee. Call it before the function is imported. Does nothing on a
 * cluster.
 *
 * @param moreFolders folders to watch in addition to those of the command
 * @param scope returns the only files and folders that count if they are first read now, besides modules; null for all
 * @param listed files that are not watched, since they are a part of the code's version
 * @throws errors of the disk
 */
export function watchFiles(
  { openedDir, manifest }: UnpackedCode,
  job: JobId,
  moreFolders: readonly string[] = [],
  scope: Scope = () => null,
  listed: ReadonlySet<string> = new Set(),
): (callee: FunctionCallee) => FunctionCallee {
  const given = watchOf(openedDir);
  if (openedDir === undefined || given === null) return (callee) => callee;
  const file = join(openedDir, job);
  const ignored = [...given.ignored, builtPath('.'), '/dev', '/proc', '/sys'];
  const watch = {
    ...given,
    ignored,
    folders: [...given.folders, ...moreFolders.filter((one) => !isWithin(one, given.folders))],
  };
  const record = new OpenedRecord(file);
  // An empty record says that the function has opened nothing, and a missing one that this is unknown.
  record.append();
  if (manifest.kind === 'python') {
    const limits = { files: OPENED_FILES_MAX, selected: SELECTED_FILES_MAX, bytes: HASHED_AT_OPEN_BYTES_MAX };
    const rules = { ...limits, recentWrites: RECENT_WRITES, commands: RECENT_COMMANDS, ofTools: OF_TOOLS.source };
    const { entryFolder } = watch;
    const isCopyOnly = entryFolder === undefined || manifest.hasFolder || record.written.has(WITHOUT_ORIGINALS);
    const original = isCopyOnly ? null : resolve(entryFolder, relative(dirname(`/${manifest.entry}`), '/'));
    const folders = original === null ? watch.folders : [...watch.folders, original];
    // A thread has an environment of its own, which its Python processes inherit.
    process.env[PYTHON_VARIABLE] = JSON.stringify({ ...watch, ...rules, original, folders, record: file });
    return (callee) => callee;
  }
  const watcher = new FileWatcher(watch, record, scope);
  interceptCommands((command) => watcher.noticeCommand(command));
  interceptOpens((path, use) => {
    if (listed.size === 0 || !listed.has(resolve(path))) watcher.notice(path, use);
  });
  return (callee) => ({ call: (series) => watcher.during(series, callee), abandon: () => callee.abandon() });
}

type Scope = () => readonly string[] | null;

class FileWatcher {
  readonly #scope: Scope;
  readonly #watch: Watch;
  readonly #record: OpenedRecord;
  /** The series in progress, with the texts of their cells once those were needed. */
  readonly #series = new Map<Series, ReadonlySet<string> | null>();
  readonly #recentWrites = new Set<string>();
  /** The stamp of each path at its last open, so that a touched file is not hashed again at every call. */
  readonly #stamps = new Map<string, string>();
  readonly #commands: string[] = [];
  readonly #hash = budgetedHasher(HASHED_AT_OPEN_BYTES_MAX);

  constructor(watch: Watch, record: OpenedRecord, scope: Scope) {
    this.#scope = scope;
    this.#watch = watch;
    this.#record = record;
  }

  during(series: Series, callee: FunctionCallee): Promise<void> {
    this.#series.set(series, null);
    return callee.call(series).finally(() => this.#series.delete(series));
  }

  /**
   * Records the use of a path.
   * @throws if the record cannot be written. The call then fails, since its answer could not be told from a stale one.
   */
  notice(given: string, use: Use): void {
    const absolute = this.#watched(resolve(given));
    if (absolute === null) return;
    const [record, path] = [this.#record, relative(this.#watch.base, absolute)];
    if (record.written.has(path) || this.#recentWrites.has(path)) return;
    const scope = use === 'write' || use === 'make' || MODULE_FILE.test(path) ? null : this.#scope();
    if (scope !== null && !record.readings.has(path) && !isWithin(absolute, scope)) return;
    if (use === 'make' && fs.existsSync(absolute)) return;
    if (use === 'list') {
      // Ignore listings of the command's and the code's own folders, since outputs are written there too.
      if (!this.#watch.folders.includes(absolute)) this.#mark(absolute, `${path}/`);
    } else if ((use === 'read' || use === 'test') && !fs.existsSync(absolute)) this.#mark(absolute, path);
    else if (use === 'read') this.#read(absolute, path);
    else if (use === 'test') return;
    else if (record.readings.has(path) || record.written.size < OPENED_FILES_MAX) {
      record.append({ kind: 'written', path });
    } else {
      if (this.#recentWrites.size >= RECENT_WRITES) this.#recentWrites.clear();
      this.#recentWrites.add(path);
    }
  }

  noticeCommand(command: string): void {
    if (this.#commands.push(command) > RECENT_COMMANDS) this.#commands.shift();
  }

  /** Returns the path within a watched folder, following links if needed, or null if the file is not watched. */
  #watched(path: string): string | null {
    const { folders, ignored } = this.#watch;
    if (isWithin(path, ignored)) return null;
    const real = isWithin(path, folders) ? path : orNull(() => withRealFolder(path));
    if (real === null || isWithin(real, ignored)) return null;
    return folders.some((top) => isWithin(real, [top]) && !OF_TOOLS.test(real.slice(top.length - 1))) ? real : null;
  }

  /**
   * Records a missing file or a listed folder. Such entries may fill only half of the record, to leave room for files.
   */
  #mark(absolute: string, path: string): void {
    const record = this.#record;
    if (record.readings.has(path) || record.readings.size >= OPENED_FILES_MAX / 2) return;
    const kind = this.#classify(absolute, path);
    const mark = kind === null ? null : orNull(() => markOf(join(this.#watch.base, path)));
    if (kind !== null && mark !== null) record.append({ kind: 'read', path, ...kind, stamp: mark, sha256: mark });
  }

  #read(absolute: string, path: string): void {
    const record = this.#record;
    const isCode = record.readings.has(path) && !record.selected.has(path);
    const kind = isCode ? { among: null } : this.#classify(absolute, path);
    if (kind === null) return;
    const stamp = orNull(() => stampAt(absolute));
    const isSameKind = isCode || kind.among !== null;
    if (stamp === null || (isSameKind && this.#stamps.get(path) === stamp)) return;
    const stats = statsAt(absolute);
    if (!stats?.isFile()) return;
    const versions = record.versionsOf(path);
    // Record at most two versions of a file, since a third would add no information.
    if (!isSameKind || (versions.length < 2 && versions[0]?.stamp !== stamp)) {
      const sha256 = this.#hash(absolute, stats.size);
      const isKnown = isSameKind && sha256 !== null && versions[0]?.sha256 === sha256;
      const isOutput = isSameKind && this.#isOutputOfChild(path, versions);
      if (!isKnown)
        record.append(isOutput ? { kind: 'written', path } : { kind: 'read', path, ...kind, stamp, sha256 });
    }
    this.#stamps.set(path, stamp);
  }

  /**
   * Guesses whether a child process wrote the file, since its writes are not seen. A file that was read with content
   * older than this process always counts as an input.
   */
  #isOutputOfChild(path: string, versions: readonly Reading[]): boolean {
    const isNew = ({ stamp }: Reading) =>
      stamp === 'absent' || Number(stamp.split(' ')[2]) / 1e6 > performance.timeOrigin;
    return versions.length > 0 && versions.every(isNew) && this.#commands.some((one) => one.includes(basename(path)));
  }

  /** Decides how to record a read. Returns null if the file is data or the record is full. */
  #classify(absolute: string, path: string): Pick<Reading, 'among'> | null {
    if (this.#isCell(absolute)) return null;
    const record = this.#record;
    const { readings, selected } = record;
    const isByName = this.#isCell(absolute.slice(0, absolute.length - extname(absolute).length));
    if (!isByName && !this.#isCell(dirname(absolute))) {
      return readings.size - selected.size < OPENED_FILES_MAX ? { among: null } : null;
    }
    const among = dirname(isByName ? path : dirname(path));
    const hasRoom = selected.has(path) || selected.size < OPENED_FILES_MAX;
    return hasRoom && !record.isDataFolder(among) ? { among } : null;
  }

  /** Whether a cell of a row in progress equals the path or its trailing components. */
  #isCell(path: string): boolean {
    for (const [series, known] of this.#series) {
      const cells = known ?? cellsOf(series);
      if (known === null) this.#series.set(series, cells);
      for (let at = 0; at >= 0; at = path.indexOf('/', at + 1)) if (cells.has(path.slice(at + 1))) return true;
    }
    return false;
  }
}

/**
 * Returns the cells as path suffixes, without a leading `/`, `./` or `../`. For a job without input, the points are the
 * cells.
 */
function cellsOf(series: Series): ReadonlySet<string> {
  const cells = new Set<string>();
  const add = (value: unknown): void => {
    if (typeof value === 'string') cells.add(normalize(value).replace(/^(?:\.{0,2}\/)+|\/$/g, ''));
    else if (typeof value === 'number' || typeof value === 'bigint') cells.add(String(value));
    else if (typeof value === 'object' && value !== null && !ArrayBuffer.isView(value)) {
      for (const inner of Object.values(value)) add(inner);
    }
  };
  const next = argumentsOf(series);
  for (let point = series.start; point < series.end; point++) add(orNull(next));
  return cells;
}

type Use = 'read' | 'write' | 'list' | 'test' | 'make';

/**
 * What a function of `node:fs` does with its first arguments. `flags` means that the use depends on the flags in the
 * second argument.
 */
const USES: Readonly<Record<string, readonly (Use | 'flags')[]>> = {
  open: ['flags'],
  readFile: ['read'],
  openAsBlob: ['read'],
  writeFile: ['write'],
  appendFile: ['write'],
  copyFile: ['read', 'write'],
  rename: ['write', 'write'],
  unlink: ['write'],
  rm: ['write'],
  readdir: ['list'],
  opendir: ['list'],
  access: ['test'],
  stat: ['test'],
  mkdir: ['make'],
};

/** Shows the arguments of each call of a method to `before`. A method that this version of Node.js lacks is skipped. */
function intercept(owner: object, name: string, before: (args: unknown[]) => void): void {
  const apply = (target: () => unknown, self: unknown, args: unknown[]): unknown => {
    before(args);
    return Reflect.apply(target, self, args);
  };
  if (name in owner) Reflect.set(owner, name, new Proxy(Reflect.get(owner, name), { apply }));
}

/** Intercepts the functions in USES. This covers streams, which call `fs.open`, but not native modules. */
function interceptOpens(notice: (path: string, use: Use) => void): void {
  // Guard against recursion, since the watcher opens files itself.
  let isNoticing = false;
  const noticeAs = (uses: (typeof USES)[string]) => (args: unknown[]) => {
    if (isNoticing) return;
    isNoticing = true;
    try {
      for (const [at, use] of uses.entries()) {
        const path = pathOf(args[at]);
        if (path !== null) notice(path, use !== 'flags' ? use : writes(args[1]) ? 'write' : 'read');
      }
    } finally {
      isNoticing = false;
    }
  };
  for (const [name, uses] of Object.entries(USES)) {
    intercept(fs, name, noticeAs(uses));
    intercept(fs, `${name}Sync`, noticeAs(uses));
    intercept(fs.promises, name, noticeAs(uses));
  }
  intercept(fs, 'existsSync', noticeAs(['test']));
  syncBuiltinESMExports();
}

/**
 * Intercepts the start of child processes. It wraps `ChildProcess.prototype.spawn`, which all asynchronous starts use,
 * since `promisify` would bypass a wrapper of `execFile`.
 */
function interceptCommands(notice: (command: string) => void): void {
  const noticeWords = (words: unknown[] = []) =>
    notice(
      words
        .flat()
        .filter((word) => typeof word === 'string')
        .join(' '),
    );
  for (const name of ['execSync', 'execFileSync', 'spawnSync']) intercept(childProcess, name, noticeWords);
  intercept(childProcess.ChildProcess.prototype, 'spawn', ([options]) =>
    noticeWords((options as { args?: string[] }).args),
  );
  syncBuiltinESMExports();
}

/** Null for a descriptor, and for what `node:fs` will refuse. */
function pathOf(given: unknown): string | null {
  if (typeof given === 'string' || Buffer.isBuffer(given)) return given.toString();
  return given instanceof URL ? orNull(() => fileURLToPath(given)) : null;
}

function writes(flags: unknown): boolean {
  if (typeof flags === 'number') return (flags & (fs.constants.O_WRONLY | fs.constants.O_RDWR)) !== 0;
  return typeof flags === 'string' && /[wa+]/.test(flags);
}

function isWithin(path: string, tops: readonly string[]): boolean {
  return tops.some((top) => path.startsWith(top) && (top.endsWith('/') || (path[top.length] ?? '/') === '/'));
}

function withRealFolder(path: string): string {
  return join(fs.realpathSync.native(dirname(path)), basename(path));
}
