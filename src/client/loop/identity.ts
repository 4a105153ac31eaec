/**
 * The identity of a mapper, which distinguishes it from the others in its script. A mapper's code comprises the calling
 * file and the functions and data that the mapper reaches.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import { orNull } from '../../base/failures/or-null.ts';
import { hasCredentialName, isCredential, keyModeOf, NO_MODE } from '../../base/text/credentials.ts';
import { builtinVariables } from './builtins.ts';
import { pathOfScript, sourceOf } from './closure.ts';
import { classNameOf, Digester, digestOf, fieldsOf, isPlainObject } from './digests.ts';
import { normalize } from './normalized.ts';
import type { OpenCall } from './protocol.ts';
import { type Reach, withoutComments } from './reach.ts';
import { type Reads, readsOf } from './reads.ts';
import { type CallSite, type Setup, withSetup } from './setup.ts';

/** The number of paths is limited, because the node polls the size of each. */
const PATHS_MAX = 200;
/** Matches a possible path: a single line that has more than the separators `.` and `/`. */
const PATH = /^(?=.*[^./])[^\0\n]{1,1000}$/;

/** Search depth for settings, enough to reach the default headers of an HTTP client. */
const SETTING_DEPTH = 3;

/** Matches the constant part of a computed name, such as `_MODEL` or `MODEL_`, which may precede a placeholder. */
const AFFIX = /^(?:_[A-Z][A-Z\d_]*|[A-Z][A-Z\d_]*_)(?=\$?$)/;
/** A longer text is data, and no part of a name. */
const STEM_MAX = 100;

const files = new Map<string, string>();
const objectNumbers = new WeakMap<object, number>();
let objectCount = 0;
/** The environment variables at the first call. Rows may set more, but not when they are replayed. */
let initialNames: ReadonlySet<string> | undefined;

export type Identity = Pick<
  OpenCall,
  'title' | 'text' | 'file' | 'values' | 'code' | 'objects' | 'variables' | 'paths' | 'settings'
> &
  Required<Pick<OpenCall, 'builtins' | 'normalized' | 'fields' | 'keyModes' | 'unreadPaths'>>;

/** Returns the place from which this function was called. */
export function callerOf(called: (...args: never[]) => unknown): CallSite | null {
  const { prepareStackTrace, stackTraceLimit } = Error;
  try {
    Error.stackTraceLimit = 1;
    Error.prepareStackTrace = (_, [site]) => site;
    const holder: { stack?: NodeJS.CallSite } = {};
    Error.captureStackTrace(holder, called);
    const url = holder.stack?.getFileName();
    return typeof url === 'string' ? { path: pathOfScript(url), position: holder.stack!.getPosition() } : null;
  } finally {
    Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  }
}

/**
 * @param firstRows may refer to the objects that the mapper reads
 * @param findSetup is called only if the mapper reads some object in part
 */
export function identityOf(
  mapper: (...args: never[]) => unknown,
  reach: Reach,
  caller: string | null,
  clients: readonly object[] = [],
  firstRows: readonly unknown[] = [],
  findSetup: () => Setup | null = () => null,
): Identity {
  const source = caller === null ? null : sourceOfFile(caller);
  const text = withoutComments(sourceOf(mapper));
  // A named function may come from another file, and be edited there.
  const isOfFile = mapper.name === '' || source?.includes(text) === true;
  const digests = Array.from(reach.variables, ([name, { digest }]) => [name, digest] as const);
  const settings = { ...settingsOf(reach, clients), ...computedVariables(reach) };
  // An object that cannot be compared may be made from an unread field, as a database from its path.
  const isCompared = (one: object): boolean => 'write' in one || textsOf(one, SETTING_DEPTH).length > 0;
  const direct: Reads = [...reach.objects].every(isCompared) ? readsOf(mapper, [...clients, ...firstRows]) : new Map();
  const reads = direct.size === 0 ? direct : withSetup(direct, findSetup());
  const keys = keysNamedBy(source ?? '');
  const paths = pathsOf(reach);
  const read = new Set(pathsIn(reach.textsIn(({ owner, name }) => direct.get(owner)?.named.has(name) ?? true)));
  return {
    title: mapper.name || basename(caller ?? 'map'),
    text: digestOf(text),
    file: source === null ? null : digestOf(isOfFile ? source : source + text),
    values: new Digester().line(
      [...reach.bound].filter(([, value]) => Object(value) !== value && (value ?? null) !== null),
    ),
    code: digestOf([source, text, ...digests].join('\n')),
    objects: [...reach.objects].map(numberOf).join(),
    // The node compares only the start of each digest, and the line of a number is the number itself.
    variables: Object.fromEntries(digests.map(([name, line]) => [name, line.startsWith('n') ? digestOf(line) : line])),
    builtins: builtinVariables(reach, source ?? ''),
    settings,
    paths,
    unreadPaths: paths.filter((path) => !read.has(path)),
    normalized: normalize(mapper, reach, reads, [source ?? '', text], settings),
    fields: { ...reach.fieldDigests(), ...Object.fromEntries(keys.map(([name, key]) => [name, digestOf(key)])) },
    keyModes: Object.fromEntries(keys.map(([name, key]) => [name, keyModeOf(key) || NO_MODE])),
  };
}

/** A client may hide its key, so the environment variables that the calling file names are searched too. */
function keysNamedBy(source: string): (readonly [name: string, key: string])[] {
  return Object.entries(process.env).flatMap(([name, value = '']) => {
    const isKey = isCredential(name, value, 'setting') || keyModeOf(value) !== '';
    return isKey && source.includes(name) ? [[`$${name}`, value] as const] : [];
  });
}

function pathsOf({ texts }: Reach): string[] {
  const paths = pathsIn([...texts]);
  return paths.length <= PATHS_MAX ? paths : [...new Set([...paths.filter(existsSync), ...paths])].slice(0, PATHS_MAX);
}

function pathsIn(texts: readonly string[]): string[] {
  return texts.filter((text) => PATH.test(text)).map((text) => resolve(text));
}

/**
 * Returns a function that finds the paths in a row: texts that begin with an entry of the working directory, or lead
 * out of it.
 */
export function pathFinder(): (row: unknown) => string[] {
  const entries = new Set(['', '.', '..', ...(orNull(() => readdirSync('.')) ?? [])]);
  const isPath = (part: unknown): part is string =>
    typeof part === 'string' && part.length <= 1_000 && entries.has(part.split('/', 1)[0]!) && PATH.test(part);
  return (row) => {
    const isRecord = typeof row === 'object' && row !== null && !ArrayBuffer.isView(row);
    const parts = isRecord ? fieldsOf(row).filter((_, at) => at % 2 === 1) : [row];
    return parts.filter(isPath).map((part) => resolve(part));
  };
}

/** The mapper may call the methods of its rows, so their classes count as settings. */
export function classesOf(rows: readonly unknown[], known = new WeakSet<object>()): OpenCall['settings'] {
  const digests: Record<string, string> = {};
  for (const row of rows) {
    const type = Object.getPrototypeOf(Object(row))?.constructor;
    if (typeof type !== 'function' || known.has(type)) continue;
    known.add(type);
    digests[`class ${type.name}`] = digestOf(withoutComments(sourceOf(type)));
  }
  return digests;
}

/**
 * Returns the environment variables that the functions name, and the settings of the objects of libraries that they
 * reach.
 */
function settingsOf({ words, variables, objects }: Reach, clients: readonly object[]): OpenCall['settings'] {
  const settings = Object.entries(process.env).flatMap(([name, value]): [string, unknown][] =>
    words.has('env') && words.has(name) && name !== '_' ? [[`$${name}`, value]] : [],
  );
  const names = new Map([...objects, ...clients].map((client, at) => [client, `${classNameOf(client)}#${at}`]));
  // A client may be a function, as that of axios is.
  for (const [name, { value }] of variables)
    if (typeof value === 'function' || names.has(value as object)) names.set(value as object, name);
  for (const [client, name] of names) {
    // Skip writable objects: they are outputs, such as logs.
    if (client === process || client === process.env || 'write' in client) continue;
    for (const [field, value] of textsOf(client, SETTING_DEPTH)) settings.push([`${name}.${field}`, value]);
  }
  return Object.fromEntries(settings);
}

/**
 * Returns the environment variables whose names consist of a prefix or suffix in the code and a string that the mapper
 * reaches. Their keys do not begin with `$`, so an earlier call that was stored without them still matches
 * (src/run/loop/settings.ts).
 */
function computedVariables({ words, texts }: Reach): OpenCall['settings'] {
  initialNames ??= new Set(Object.keys(process.env));
  const affixes = words.has('env') ? [...words, ...texts].flatMap((word) => AFFIX.exec(word)?.[0] ?? []) : [];
  if (affixes.length === 0) return {};
  const present = Object.keys(process.env).sort();
  const stems = [...texts, ...present.filter((name) => words.has(name)).map((name) => process.env[name]!)]
    .filter((text) => text.length <= STEM_MAX)
    .map((text) => text.toUpperCase());
  const computed = new Set(affixes.flatMap((one) => stems.map((stem) => (one[0] === '_' ? stem + one : one + stem))));
  const names = present.filter((name) => computed.has(name) && !words.has(name));
  return {
    ...Object.fromEntries(names.map((name) => [`variable ${name}`, process.env[name]])),
    'set of variables': names.filter((name) => initialNames!.has(name)).join(' '),
    ...variableFamilies([...new Set(affixes)], present),
  };
}

/** Returns the variables between a prefix and a suffix, as in `EVAL_${role}_MODEL`, as one setting for each pattern. */
function variableFamilies(affixes: readonly string[], present: readonly string[]): OpenCall['settings'] {
  const names = present.filter((name) => !hasCredentialName(name, 'setting'));
  const suffixes = affixes.filter((one) => one.startsWith('_'));
  const families = affixes
    .filter((one) => !suffixes.includes(one))
    .flatMap((prefix) =>
      suffixes.map((suffix) => {
        const found = names.filter((name) => name.startsWith(prefix) && name.endsWith(suffix));
        return [`variable ${prefix}*${suffix}`, found.map((name) => [name, process.env[name]]).join(' ')];
      }),
    );
  return Object.fromEntries(families);
}

/**
 * Returns the string fields of an object and of its nested plain objects. Numbers and instances are skipped, since they
 * may be counters and connections.
 */
function textsOf(object: object, depth: number): [string, unknown][] {
  return Object.keys(object)
    .slice(0, PATHS_MAX)
    .flatMap((name): [string, unknown][] => {
      const value = Object.getOwnPropertyDescriptor(object, name)?.value;
      if (typeof value === 'string' || value instanceof URL) return [[name, value]];
      const inner = depth > 0 && Object(value) === value && isPlainObject(value) ? textsOf(value, depth - 1) : [];
      return inner.length > 0 ? [[name, Object.fromEntries(inner)]] : [];
    });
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
