/**
 * Compiles job code into one module. Callers differ only in their plugins, which decide what becomes part of the
 * module: sent code carries its packages, and those of a local function stay where they are.
 */
import { join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { BuildFailure, BuildOptions, Metafile, PluginBuild } from 'esbuild';
import { must } from '../../base/assert.ts';
import { shellWord } from '../../base/text/shell.ts';
import { badCode } from './manifest.ts';

/** The name of the module among the outputs of a build. */
export const OUTPUT = 'polaris-bundle.ts.mjs';
/** Job code may import these packages without installing them, since every worker has them. */
export const OF_THE_WORKER = ['polarisd', 'apache-arrow'];

/** Resolves packages as Node.js does: no conditions of bundlers, and no sources instead of built files. */
const RESOLVES_AS_NODE = { platform: 'node', conditions: ['module-sync'], mainFields: ['main'] } satisfies BuildOptions;

const OPTIONS = {
  ...RESOLVES_AS_NODE,
  outfile: OUTPUT,
  write: false,
  bundle: true,
  format: 'esm',
  // Reserve the first line, which `linkedModule` replaces with the header.
  banner: { js: '//' },
  sourcemap: 'external',
  sourcesContent: false,
  metafile: true,
  logLevel: 'silent',
} as const satisfies BuildOptions;

/** This text is split in two, since tools would take it for this file's source map, and jest would reject the file. */
const MAP_COMMENT = ['//# source', 'MappingURL=data:application/json;base64,'].join('');
/** How many exports of a CommonJS job type are searched for its classes. */
const COMMONJS_EXPORTS_COUNT = 64;

export type CompileOptions = Omit<BuildOptions, 'write' | 'metafile'> & { readonly absWorkingDir: string };

export interface Built {
  readonly code: string;
  readonly map: { readonly sources: readonly string[] };
  readonly metafile: Metafile;
}

type Compiler = typeof import('esbuild');

let compiler: Promise<Compiler> | null = null;
let userCount = 0;
let resolving: Promise<Pick<PluginBuild, 'resolve'>> | null = null;

export function loadCompiler(): Promise<Compiler> {
  compiler ??= import('esbuild');
  return compiler;
}

/** Returns the compiler's resolver, which only a plugin can get. It keeps esbuild running until `stopCompiler`. */
export function resolver(): Promise<Pick<PluginBuild, 'resolve'>> {
  resolving ??= loadCompiler().then(async ({ context }) => {
    const builds: PluginBuild[] = [];
    const plugins = [{ name: 'resolver', setup: (build: PluginBuild) => void builds.push(build) }];
    await context({ ...RESOLVES_AS_NODE, bundle: true, logLevel: 'silent', plugins });
    return must(builds[0], 'a context sets its plugins up');
  });
  return resolving;
}

/** Keeps the esbuild process until this and all concurrent work has ended, and then stops it. */
export async function withCompiler<T>(work: () => Promise<T>): Promise<T> {
  userCount += 1;
  try {
    return await work();
  } finally {
    userCount -= 1;
    await stopCompiler();
  }
}

/** Stops the esbuild process, if one was started and `withCompiler` does not keep it. */
export async function stopCompiler(): Promise<void> {
  if (userCount > 0) return;
  const used = compiler;
  compiler = null;
  resolving = null;
  await (await used)?.stop();
}

/** @throws PolarisError BAD_CODE with file and line */
export async function compile(options: CompileOptions): Promise<Built> {
  const root = options.absWorkingDir;
  const { build } = await loadCompiler();
  const { outputFiles, metafile } = await build({ ...OPTIONS, ...options }).catch((thrown: Partial<BuildFailure>) => {
    const [first] = thrown.errors ?? [];
    if (first === undefined) throw thrown;
    const text = missingImport(first.text) ?? first.text;
    if (first.location === null) throw badCode(text);
    const { file, line } = first.location;
    throw badCode(
      `${relative(root, resolve(root, file.startsWith('file:') ? fileURLToPath(file) : file))}:${line}: ${text}`,
    );
  });
  const textOf = (name: string): string =>
    must(
      outputFiles.find(({ path }) => path === join(root, name)),
      'a build has its outputs',
    ).text;
  return { code: withModuleExports(textOf(OUTPUT)), map: JSON.parse(textOf(`${OUTPUT}.map`)), metafile };
}

/**
 * Lets `require` of an ES module give its export `module.exports`, as Node.js does and the bundler does not. Packages with
 * the condition `module-sync` rely on it. Other code keeps its text, and so its version.
 */
function withModuleExports(code: string): string {
  if (!code.includes('"module.exports": () =>')) return code;
  return code.replace(/^var __toCommonJS\d* = \((\w+)\) =>/m, '$& "module.exports" in $1 ? $1["module.exports"] :');
}

export function compileSource(contents: string, options: CompileOptions): Promise<Built> {
  return compile({ ...options, stdin: { contents, resolveDir: options.absWorkingDir } });
}

/** Compiles the `index.ts` or `index.js` of a job type. @param entry real path @throws as `compile` */
export async function compileType(entry: string, options: CompileOptions): Promise<Built> {
  const own = relative(options.absWorkingDir, entry);
  const built = await compile({ ...options, entryPoints: [entry] });
  return built.metafile.inputs[own]?.format === 'cjs' ? compileSource(withNamedExports(own), options) : built;
}

/**
 * Returns a module that gives names to the exports of a CommonJS file. Node.js detects them, but a bundle has only the
 * default export. Any names will do, since a job type is found by value.
 */
function withNamedExports(file: string): string {
  const names = Array.from({ length: COMMONJS_EXPORTS_COUNT }, (_, at) => `export${at}`);
  return `const all = require(${JSON.stringify(`./${file}`)}); export const [${names}] = [all, ...Object.values(all)];`;
}

/** Returns the code with its first line and its source map. @param nameOf the name of a source in stack traces */
export function linkedModule(header: string, built: Built, root: string, nameOf: (path: string) => string): string {
  // The source maps of packages may name any file.
  const sources = built.map.sources.map((source) =>
    /^\w+:/.test(source) ? source : nameOf(resolve(root, unescaped(source))).replace(/^(?:\.\.\/)+/, ''),
  );
  return `${header}${built.code.slice(OPTIONS.banner.js.length)}${inlineMap({ ...built.map, sources })}`;
}

/** Returns the last line of a module with this source map. */
function inlineMap(map: object): string {
  return `${MAP_COMMENT}${Buffer.from(JSON.stringify(map)).toString('base64')}\n`;
}

/** Decodes percent escapes, since modules and the sources of a map are named by URLs. */
export function unescaped(url: string): string {
  return process.getBuiltinModule('node:querystring').unescape(url);
}

/** Returns `@scope/name` for `@scope/name/lib/file.js`. */
export function packageNameIn(specifier: string): string {
  return specifier.split('/', specifier.startsWith('@') ? 2 : 1).join('/');
}

/** What to do about an import that the bundler has not found; null for its other errors. */
function missingImport(error: string): string | null {
  const [, specifier] = /^Could not resolve "(.+)"$/.exec(error) ?? [];
  if (specifier === undefined) return null;
  if (!/^(?:@\w|\w)/.test(specifier)) return `there is no file ${specifier}`;
  const name = packageNameIn(specifier);
  const install = `run "npm install ${shellWord(name)}"`;
  return name === specifier
    ? `the package ${name} is missing: ${install}`
    : `${specifier} is missing: check its name, or ${install}`;
}
