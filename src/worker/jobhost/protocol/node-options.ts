/**
 * The node's NODE_OPTIONS, as the processes and threads of job code get them.
 *
 * Two kinds of options would mean something else there than in a script. Node.js finds a preload from the working
 * directory, which sent code changes before its threads start. And a heap flag overrides the limit of every thread, so
 * that `memoryMb` would have no effect.
 */
import { execFileSync } from 'node:child_process';
import { createRequire } from 'node:module';
import { totalmem } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { orNull } from '../../../base/failures/or-null.ts';
import { MIB } from '../../../base/units.ts';

/** Matches one word. Node.js knows only spaces and double quotes, inside which a backslash escapes. */
const WORD = /(?:"(?:\\.|[^"\\])*"|[^ "])+/gs;
const QUOTED = /"((?:\\.|[^"\\])*)"/gs;
const REQUIRES = ['--require', '-r'];
const IMPORTS = ['--import', '--loader', '--experimental-loader'];
const CONDITIONS = ['--conditions', '-C'];
const HEAP_SIZE = '--max-old-space-size';
const HEAP_PERCENTAGE = '--max-old-space-size-percentage';
const TAKE_VALUE = [...REQUIRES, ...IMPORTS, ...CONDITIONS, HEAP_PERCENTAGE];
/** Time limit for finding a package. It takes a start of Node.js, and blocks the node once. */
const RESOLVE_MS = 5_000;

interface Option {
  readonly name: string;
  readonly value: string;
  /** The option as it was written, with its value. */
  readonly text: string;
}

let last: { readonly given: string; readonly cwd: string; readonly pinned: string } | null = null;

/** Returns the variables with NODE_OPTIONS that mean the same in any working directory. */
export function withPinnedOptions(variables: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const given = variables['NODE_OPTIONS'];
  const cwd = given ? orNull(() => process.cwd()) : null;
  if (!given || cwd === null) return variables;
  if (last?.given !== given || last.cwd !== cwd) last = { given, cwd, pinned: pinnedOptions(given, cwd) };
  return { ...variables, NODE_OPTIONS: last.pinned };
}

/**
 * Names each preload by its absolute path. One that cannot be found stays, so that Node.js reports it. A percentage of
 * the memory becomes a size, since no flag could override it.
 */
export function pinnedOptions(given: string, cwd: string): string {
  const options = optionsIn(given);
  const heapMb = heapFlagMb(given);
  const texts = options.map(({ name, value, text }) => {
    if (name === HEAP_PERCENTAGE && heapMb !== null) return `${HEAP_SIZE}=${heapMb}`;
    if (name === HEAP_SIZE && options.some((other) => other.name === HEAP_PERCENTAGE)) return '';
    const found = orNull(() => preloadOf({ name, value, text }, options, cwd));
    return found === null || found === value ? text : `${name} "${found.replace(/["\\]/g, '\\$&')}"`;
  });
  return options.every(({ text }, at) => text === texts[at]) ? given : texts.filter(Boolean).join(' ');
}

/** Returns the heap limit that a script would have with these options, or null if they set none. */
export function heapFlagMb(given = process.env['NODE_OPTIONS'] ?? ''): number | null {
  const options = optionsIn(given);
  const [size, percentage] = [HEAP_SIZE, HEAP_PERCENTAGE].map((flag) => options.findLast(({ name }) => name === flag));
  if (percentage === undefined) return Number(size?.value) || null;
  const memoryBytes = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
  return Math.floor((memoryBytes * Number(percentage.value)) / 100 / MIB) || null;
}

/** Returns the flags with which each thread of a process keeps its own heap limit. They override NODE_OPTIONS. */
export function threadHeapFlags(): string[] {
  return heapFlagMb() === null ? [] : [`${HEAP_SIZE}=0`];
}

function optionsIn(given: string): Option[] {
  const words = given.match(WORD) ?? [];
  const options: Option[] = [];
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    const [, flag = '', value] = /^([^=]*)(?:=(.*))?$/s.exec(unquoted(word)) ?? [];
    const name = flag.replaceAll('_', '-');
    const next = value === undefined && TAKE_VALUE.includes(name) ? words.shift() : undefined;
    options.push({ name, value: value ?? unquoted(next ?? ''), text: next === undefined ? word : `${word} ${next}` });
  }
  return options;
}

function unquoted(word: string): string {
  return word.replace(QUOTED, (_, inner: string) => inner.replace(/\\(.)/gs, '$1'));
}

/** Returns the path or URL of a preload, or null for another option. @throws if it cannot be found */
function preloadOf({ name, value }: Option, options: readonly Option[], cwd: string): string | null {
  const folder = join(cwd, '/');
  if (value.startsWith('/')) return null;
  if (REQUIRES.includes(name)) return createRequire(folder).resolve(value);
  if (!IMPORTS.includes(name) || URL.canParse(value)) return null;
  if (/^\.\.?\//.test(value)) return new URL(value, pathToFileURL(folder)).href;
  // Only a module in that folder can resolve a package with the conditions of an import.
  const conditions = options.flatMap((option) => (CONDITIONS.includes(option.name) ? ['-C', option.value] : []));
  const script = `process.stdout.write(import.meta.resolve(${JSON.stringify(value)}))`;
  return execFileSync(process.execPath, [...conditions, '--input-type=module', '--eval', script], {
    cwd,
    env: { ...process.env, NODE_OPTIONS: '' },
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'ignore'],
    timeout: RESOLVE_MS,
  });
}
