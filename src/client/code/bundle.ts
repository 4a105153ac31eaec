/**
 * Bundles a module and its packages into one file, and lists the files that they read beside their sources.
 *
 * In the archive, the user's files keep their paths relative to the folder that contains them all, and each package has
 * a folder that is named by its version.
 *
 * Invariant: the bundle has no absolute path and nothing of this machine, so the same sources give the same bytes.
 */

import { readFileSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import type { BuildOptions, Plugin } from 'esbuild';
import {
  type Built,
  type CompileOptions,
  compile,
  compileSource,
  compileType,
  linkedModule,
  loadCompiler,
  OUTPUT,
} from '../../jobtype/code/compiler.ts';
import { digestOf, type SyntaxDigests } from '../../jobtype/code/fingerprint.ts';
import { badCode, type CodeFile } from '../../jobtype/code/manifest.ts';
import { BundlePlugin } from './bundle-plugin.ts';
import type { FileList } from './file-list.ts';
import { namedFiles, PLACE_NAMES, placeHelpers } from './module-places.ts';
import { Packages } from './packages.ts';
import { commonFolder, isWithin } from './paths.ts';
import { BUNDLE_MARK, withoutSecondCopies } from './second-copies.ts';
import { sourceText } from './source-text.ts';

/** The path of the bundle in the archive. */
export const BUNDLE = OUTPUT;

const SENT = {
  // The oldest Node.js version that a worker may run.
  target: 'node20.19',
  // Behave like Node.js: classes keep their names, and every imported module runs.
  keepNames: true,
  ignoreAnnotations: true,
  define: PLACE_NAMES,
  legalComments: 'none',
} as const satisfies BuildOptions;

/** Matches the files of a package that its code does not read as data at run time. */
const NOT_DATA = /\.(?:[cm]?[jt]sx?|map|md|markdown|flow)$|^\.|^(?:licen[cs]e|changelog|history|readme)\b/i;
/** The lines in which the bundler names a module: a comment, and the key of its wrapper. */
const MODULE_NAME = /^(\/\/ | {2}(?:async )?")((?:[^"\n]*\/)?node_modules\/[^"\n]+)/gm;

export interface FunctionEntry {
  /** Real path. */
  readonly path: string;
  /** Without a name, the function is the default export. */
  readonly name?: string | undefined;
}

export interface Bundled {
  /** The bundle, and the files of the list. */
  readonly files: readonly CodeFile[];
  /** The manifest's `cwd`: the code's root folder within the archive. */
  readonly cwd?: string;
  readonly syntax: SyntaxDigests;
}

/** @throws PolarisError BAD_CODE with file and line */
export async function bundleFiles(entry: FunctionEntry, kind: 'function' | 'type', list: FileList): Promise<Bundled> {
  const { root } = list.rules;
  const packages = new Packages();
  const plugin = new BundlePlugin(list.rules, packages);
  const built = await (kind === 'function' ? buildFunction : buildType)(entry, { absWorkingDir: root }, plugin.plugin);
  for (const [module, source] of plugin.placed) addNamedFiles(module, source, list, plugin);
  const inputs = Object.keys(built.metafile.inputs).map((path) => resolve(root, path));
  const isOwn = (path: string): boolean => packages.of(path) === null;
  const base = commonFolder(root, [...inputs, ...list.paths].filter(isOwn));
  const nameOf = (path: string): string => packages.portablePath(path) ?? relative(base, path);
  const code = built.code.replace(MODULE_NAME, (text, start: string, path: string) =>
    path in built.metafile.inputs ? `${start}${nameOf(resolve(root, path))}` : text,
  );
  const cwd = relative(base, root);
  const text = linkedModule(placeHelpers(cwd) + BUNDLE_MARK, { ...built, code }, root, nameOf);
  const files = list.read(nameOf, [{ path: BUNDLE, content: Buffer.from(text), executable: false }]);
  const syntax = { [digestOf(text)]: digestOf(await withoutComments(code)) };
  return { files: withoutSecondCopies(files, code, new Set(inputs.map(nameOf))), syntax, ...(cwd !== '' && { cwd }) };
}

/** Strips the comments and line breaks that the bundler keeps, such as those inside an object. */
export async function withoutComments(code: string): Promise<string> {
  const compiler = await loadCompiler();
  const options = { minifyWhitespace: true, legalComments: 'none', logLevel: 'silent' } as const;
  return (await compiler.transform(code, options).catch(() => ({ code }))).code;
}

/** The function becomes the default export of the bundle. @throws PolarisError BAD_CODE with file and line */
export async function buildFunction(
  { path, name }: FunctionEntry,
  where: Pick<CompileOptions, 'absWorkingDir' | 'conditions'>,
  plugin: Plugin,
): Promise<Built> {
  const options = { ...SENT, ...where, plugins: [plugin] };
  const own = relative(options.absWorkingDir, path);
  const built = await compile({ ...options, entryPoints: [path] });
  const exported = built.metafile.outputs[BUNDLE]?.exports ?? [];
  if (name === undefined) {
    checkDefaultExport(path, own, exported);
    return built;
  }
  // The exports of a CommonJS module are known only at run time.
  if (!exported.includes(name) && built.metafile.inputs[own]?.format !== 'cjs')
    throw badCode(`${own} has no export ${name}; it exports ${exported.join(', ') || 'nothing'}`);
  return compileSource(`export { ${name} as default } from ${JSON.stringify(`./${own}`)};`, options);
}

/** @throws PolarisError BAD_CODE with file and line */
function buildType(
  { path }: FunctionEntry,
  where: Pick<CompileOptions, 'absWorkingDir' | 'conditions'>,
  plugin: Plugin,
): Promise<Built> {
  return compileType(path, { ...SENT, ...where, plugins: [plugin] });
}

function checkDefaultExport(entry: string, name: string, exported: readonly string[]): void {
  if (exported.includes('default')) return;
  const source = sourceText(readFileSync(entry));
  const lines = source.split('\n');
  const line =
    Math.max(
      0,
      lines.findIndex((text) => /^\s*export\b/.test(text)),
    ) + 1;
  const advice = /\bwork\s*\(/.test(source)
    ? 'to send a job type, name its folder'
    : `name the function that gets each row, as in ${name}:${exported.length === 1 ? exported[0] : 'NAME'}`;
  throw badCode(`${name}:${line}: it has no default export: ${advice}`);
}

/**
 * Adds the files that a module refers to. For a package, it adds all data files, because packages compute their paths
 * in too many ways.
 */
function addNamedFiles(module: string, source: string, list: FileList, plugin: BundlePlugin): void {
  const named = namedFiles(module, source);
  const folder = plugin.packageOf(module)?.folder;
  if (folder === undefined) {
    for (const { path, line } of named) list.require(path, `${relative(list.rules.root, module)}:${line}: `);
    return;
  }
  for (const { path } of named) if (isWithin(folder, path)) list.addOfPackage(path);
  list.addOfPackage(folder, (name) => !NOT_DATA.test(name));
}
