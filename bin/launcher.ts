/**
 * Starts a built program with V8's code cache. Node.js 20 compiles all modules again in each process and thread, which
 * takes longer than most commands. The build makes a copy of this file for each program, under the name of that
 * program.
 *
 * The first process that loads a file writes its cache when it ends, has run for a while or calls `saveCodeCache`,
 * unless the installation is read-only. V8 trusts a cache, so it must belong to the same source: each cache begins with
 * a copy of its source.
 *
 * This file is built as CommonJS, like the files that it loads.
 */
import './supported-node.ts';
import {
  accessSync,
  constants,
  existsSync,
  mkdirSync,
  promises,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { Script } from 'node:vm';
import { PROVIDED_PARTS, SAVE_CODE_CACHE } from '../src/base/system/compiled-code.ts';

/** The build sets this for the programs that are bundled with the provided packages (bin/build-provided.ts). */
declare const PROVIDES_PACKAGES: boolean;

interface Loaded {
  exports: object;
}

interface Uncached {
  readonly script: Script;
  readonly source: Buffer;
}

type Body = (
  exports: object,
  load: (name: string) => unknown,
  module: Loaded,
  moduleUrl: string,
  copy: typeof spread,
  importUrl: (url: string) => Promise<unknown>,
) => void;
/** What the build writes into a file: modules by their names. */
type Bodies = Readonly<Record<string, Body>>;

const PROGRAM = join(__dirname, '../program');
const CACHES = join(PROGRAM, `cached-${process.version}-${process.arch}${flagsTag()}`);
const CHUNK = './';
/** Stands in for `import.meta.url`, for modules that look for files near them. */
const FOLDER_URL = `${pathToFileURL(PROGRAM).href}/`;
const JOBS_URL = new URL('../jobs/', FOLDER_URL).href;
/**
 * Delay before the first cache write. By then a node has run most of the code that it needs, so the cache includes it.
 */
const FIRST_WRITE_MS = 10_000;
const WRITE_PAUSE_MS = 500;

const bodies = new Map<string, Body>();
const loaded = new Map<string, Loaded>();
/** Scripts whose cache is to be written. */
const uncached = new Map<string, Uncached>();
/**
 * A cache has only the functions that had run when it was written. `run` shares most files with `node` and calls more
 * of them before its first program, so once it finds a file without a cache, it also renews those of the files that
 * follow.
 */
let isRenewing = false;

/** V8 ties a cache to its flags, such as `--max-semi-space-size`. */
function flagsTag(): string {
  const hasFlags = process.execArgv.length > 0 || Boolean(process.env['NODE_OPTIONS']);
  return hasFlags ? `-${process.getBuiltinModule('node:v8').cachedDataVersionTag()}` : '';
}

function load(name: string): unknown {
  if (name.startsWith('file:')) return require(fileURLToPath(name));
  if (!name.startsWith(CHUNK)) return require(name);
  const known = loaded.get(name);
  if (known !== undefined) return known.exports;
  if (!bodies.has(name)) read(name);
  const module: Loaded = { exports: {} };
  loaded.set(name, module);
  bodies.get(name)?.(module.exports, load, module, FOLDER_URL, spread, importUrl);
  return module.exports;
}

/** A bundled job type is a module of the program, but has its own folder like any job type. */
async function importUrl(url: string): Promise<unknown> {
  if (!url.startsWith(JOBS_URL)) return import(url);
  const name = `${CHUNK}job-${basename(dirname(url))}.js`;
  if (!bodies.has(name)) read(name, fileURLToPath(url));
  return load(name);
}

/**
 * The build replaces `{ ...source, more }` by calls of this. Node.js 20 makes a new hidden class for each property that
 * follows a source: that takes 1 µs, and only a full garbage collection frees it. A getter that follows a source
 * becomes a value.
 */
function spread(target: object, source: object | null | undefined): object {
  if (source == null || !Object.hasOwn(source, '__proto__')) return Object.assign(target, source);
  // Define the properties, since assigning `__proto__` would set the prototype.
  for (const [key, value] of Object.entries(source)) {
    Object.defineProperty(target, key, { value, writable: true, enumerable: true, configurable: true });
  }
  return target;
}

/** Defines a module, and those that are in the same file. */
function read(name: string, filename = join(PROGRAM, name)): void {
  const source = readFileSync(filename);
  const cachedData = cacheOf(name, source);
  const script = new Script(source.toString('latin1'), { filename, ...(cachedData === null ? {} : { cachedData }) });
  if (cachedData === null || script.cachedDataRejected === true || isRenewing) {
    isRenewing = process.argv[2] === 'run';
    if (uncached.size === 0) setTimeout(writeNext, FIRST_WRITE_MS).unref();
    uncached.set(name, { script, source });
  }
  for (const [chunk, body] of Object.entries(script.runInThisContext() as Bodies)) bodies.set(chunk, body);
}

function cacheOf(name: string, source: Buffer): Buffer | null {
  try {
    const cache = readFileSync(join(CACHES, name));
    return cache.subarray(0, source.length).equals(source) ? cache.subarray(source.length) : null;
  } catch {
    return null;
  }
}

/** Containers that share an installation have the same process ids, so the name is random. */
function unfinishedPath(): string {
  return join(CACHES, `${crypto.randomUUID()}.tmp`);
}

function cacheFrom({ script, source }: Uncached): Buffer {
  return Buffer.concat([source, script.createCachedData()]);
}

/** Writes all caches at once, for a process that ends or is about to be killed. */
function writeNow(): void {
  if (uncached.size === 0) return;
  const unfinished = unfinishedPath();
  try {
    mkdirSync(CACHES, { recursive: true });
    // Check write access first, or every job host and thread of a read-only installation would build a cache for
    // nothing.
    accessSync(CACHES, constants.W_OK);
    for (const [name, next] of uncached) {
      // Sync the file before renaming it, because V8 crashes on a damaged cache.
      writeFileSync(unfinished, cacheFrom(next), { flush: true });
      renameSync(unfinished, join(CACHES, name));
    }
  } catch {
    // The installation is read-only, or the disk is full.
    if (existsSync(unfinished)) rmSync(unfinished);
  }
  uncached.clear();
}

/**
 * A node runs until it is killed, so it writes its caches meanwhile, with pauses. Its thread drives Raft and must not
 * wait for the disk: beside large blobs, one sync takes longer than an election timeout.
 */
async function writeNext(): Promise<void> {
  const [first] = uncached;
  if (first === undefined) return;
  const [name, next] = first;
  const unfinished = unfinishedPath();
  try {
    await promises.mkdir(CACHES, { recursive: true });
    await promises.access(CACHES, constants.W_OK);
    await promises.writeFile(unfinished, cacheFrom(next), { flush: true });
    await promises.rename(unfinished, join(CACHES, name));
    uncached.delete(name);
  } catch {
    await promises.unlink(unfinished).catch(() => {});
    uncached.clear();
  }
  if (uncached.size > 0) setTimeout(writeNext, WRITE_PAUSE_MS).unref();
}

for (const event of ['exit', SAVE_CODE_CACHE]) process.on(event, writeNow);
if (PROVIDES_PACKAGES) Object.defineProperty(globalThis, Symbol.for(PROVIDED_PARTS), { value: load });
load(CHUNK + basename(__filename));
