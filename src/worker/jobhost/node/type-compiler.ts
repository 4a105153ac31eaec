/**
 * Compiles the `index.ts` of a job type, and finds what keeps an `index.js` from being loaded.
 *
 * The files of the job type become one module outside of its folder, which is hashed and may be read-only. Packages stay where they
 * are: the module imports them by the paths at which Node finds them from the source.
 */
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { dirname, isAbsolute, join, relative } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { BuildFailure, BuildOptions, Message, OnResolveArgs, OnResolveResult, Plugin, PluginBuild } from 'esbuild';
import { errorText } from '../../../base/errors.ts';
import { PACKAGE_DIR } from '../../../base/package.ts';
import { shellWord } from '../../../base/shell.ts';
import { COMPILED_SUFFIX } from '../protocol/source-lines.ts';

export interface CompiledModule {
  /** Absolute path. */
  readonly path: string;
  /** Its code with the names of packages, as in the source. */
  readonly source: string;
}

/** These become part of the module; Node loads all others itself. */
const COMPILED_FILES = /\.(?:[cm]?ts|tsx|json)$/;
/** Joined, since tools take the text for a comment of this file, and jest then refuses it. */
export const MAP_COMMENT = ['//# source', 'MappingURL=data:application/json;base64,'].join('');
const OWN_NAME = /^polarisd(?:\/|$)/;
const MODULE_PLACE = /\bimport\.meta\.(?:url|dirname|filename)\b/;

/** @throws Error that names file and line */
export async function compileType(entry: string, name: string, directory: string): Promise<CompiledModule> {
  const packages = new Map<string, string>();
  const { code, map } = await bundle(entry, packages);
  const path = join(directory, `${name}${COMPILED_SUFFIX}`);
  const sourceMap = Buffer.from(JSON.stringify(map)).toString('base64');
  await mkdir(directory, { recursive: true, mode: 0o700 });
  // Job hosts of another process may read it.
  const temporary = `${path}.${process.pid}`;
  await writeFile(temporary, `${code}\n${MAP_COMMENT}${sourceMap}\n`);
  await rename(temporary, path);
  let source = code;
  for (const [url, specifier] of packages) source = source.replaceAll(JSON.stringify(url), JSON.stringify(specifier));
  return { path, source };
}

/** What is wrong with the files of a job type or with the packages that they name; null if they can be read. */
export async function problemIn(entry: string): Promise<string | null> {
  try {
    await bundle(entry, new Map(), true);
    return null;
  } catch (thrown) {
    return errorText(thrown);
  }
}

type Compiler = typeof import('esbuild');

let compiler: Promise<Compiler> | null = null;

export function loadCompiler(): Promise<Compiler> {
  compiler ??= import('esbuild');
  return compiler;
}

/** Ends the compiler, which is a process of its own, if there is one. */
export async function stopCompiler(): Promise<void> {
  const used = compiler;
  compiler = null;
  await (await used)?.stop();
}

async function bundle(
  entry: string,
  packages: Map<string, string>,
  withScripts = false,
): Promise<{ readonly code: string; readonly map: object }> {
  const { build, transform } = await loadCompiler();
  const outfile = `${entry}${COMPILED_SUFFIX}`;
  const options = {
    absWorkingDir: dirname(entry),
    entryPoints: [entry],
    outfile,
    write: false,
    bundle: true,
    format: 'esm',
    platform: 'node',
    target: `node${process.versions.node}`,
    // As Node does: no bundler conditions, and no sources instead of built files.
    conditions: [],
    mainFields: ['main'],
    sourcemap: 'external',
    sourcesContent: false,
    logLevel: 'silent',
    plugins: [packagesOutside(packages, withScripts), placesOf(transform)],
  } as const satisfies BuildOptions;
  const { outputFiles } = await build(options).catch((thrown: Partial<BuildFailure>) => {
    throw new Error(messageOf(thrown.errors?.[0], dirname(entry)) ?? errorText(thrown), { cause: thrown });
  });
  const textOf = (suffix: string): string => outputFiles.find(({ path }) => path.endsWith(suffix))?.text ?? '';
  const map = JSON.parse(textOf('.map')) as { readonly sources: readonly string[] };
  const sources = map.sources.map((source) => pathToFileURL(join(dirname(outfile), source)).href);
  return { code: textOf(COMPILED_SUFFIX), map: { ...map, sources } };
}

/** Resolves packages where Node would, and leaves them out of the module. */
function packagesOutside(packages: Map<string, string>, withScripts: boolean): Plugin {
  const isCompiled = (path: string): boolean =>
    COMPILED_FILES.test(path) || (withScripts && !path.includes('/node_modules/'));
  return {
    name: 'packages-outside',
    setup(build) {
      build.onResolve({ filter: /.*/ }, async (args): Promise<OnResolveResult | undefined> => {
        if (args.kind === 'entry-point' || args.pluginData === IS_INNER) return undefined;
        const found = await resolveOrOwn(build, args);
        if (found.errors.length > 0) return { errors: [{ text: missing(args) }] };
        const isFile = isAbsolute(found.path) && found.namespace === 'file';
        if (!isFile) return { path: found.path, external: found.external };
        if (isCompiled(found.path)) return undefined;
        const url = pathToFileURL(found.path).href;
        packages.set(url, args.path);
        return { path: url, external: true };
      });
    },
  };
}

const IS_INNER = Symbol('resolves for a plugin');

/** A job type may import this package without a copy of its own. */
async function resolveOrOwn(build: PluginBuild, { path, importer, resolveDir, kind }: OnResolveArgs) {
  const found = await build.resolve(path, { importer, resolveDir, kind, pluginData: IS_INNER });
  if (found.errors.length === 0 || !OWN_NAME.test(path)) return found;
  return build.resolve(path, { importer, resolveDir: PACKAGE_DIR, kind, pluginData: IS_INNER });
}

function missing({ path, resolveDir }: OnResolveArgs): string {
  if (path.startsWith('.') || isAbsolute(path)) return `there is no file ${path}`;
  const name = path.split('/', path.startsWith('@') ? 2 : 1).join('/');
  return `the package ${name} is missing: run "npm install ${shellWord(name)}" in ${dirname(resolveDir)}`;
}

/** `import.meta` of a source file stays that of its own place. */
function placesOf(transform: Compiler['transform']): Plugin {
  return {
    name: 'places',
    setup(build) {
      build.onLoad({ filter: /\.[cm]?tsx?$/ }, async ({ path }) => {
        const source = await readFile(path, 'utf8');
        if (!MODULE_PLACE.test(source)) return undefined;
        const places = { url: pathToFileURL(path).href, dirname: dirname(path), filename: path };
        const define = Object.entries(places).map(([key, value]) => [`import.meta.${key}`, JSON.stringify(value)]);
        const { code } = await transform(source, {
          loader: path.endsWith('x') ? 'tsx' : 'ts',
          sourcefile: path,
          sourcemap: 'inline',
          define: Object.fromEntries(define),
        });
        return { contents: code, loader: 'js', resolveDir: dirname(path) };
      });
    },
  };
}

/** `index.ts:12: Expected ";" but found "}"` */
function messageOf(message: Message | undefined, folder: string): string | null {
  if (message === undefined) return null;
  const { location, text } = message;
  if (location === null) return text;
  const file = location.file.startsWith('file:') ? fileURLToPath(location.file) : location.file;
  return `${isAbsolute(file) ? relative(folder, file) : file}:${location.line}: ${text}`;
}
