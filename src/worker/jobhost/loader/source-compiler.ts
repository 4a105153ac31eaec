/**
 * Compiles each source on its own, with the nearest `tsconfig.json`. The options serve both a node, which builds in batches,
 * and `require`, which must build synchronously.
 */
import { extname, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { BuildFailure, BuildOptions, Metafile, OutputFile } from 'esbuild';
import { must } from '../../../base/assert.ts';
import { inlineMap, loadCompiler, unescaped } from '../../../jobtype/code/compiler.ts';
import { markPassedImports, type PassedImport } from './passed-imports.ts';
import type { CompiledModule, Form } from './snapshot.ts';

export type OutputFormat = 'esm' | 'cjs';

/** The property of `module` through which compiled CommonJS gets its `CommonJsHelpers`. */
export const HELPERS = 'polaris.helpers';

export interface CommonJsHelpers {
  readonly meta: object;
  /**
   * Whether a default import of a module gives all its exports, instead of their property `default`.
   * @param passed is given if the source passes the import on as a whole
   */
  readonly isDefault: (exported: unknown, passed?: PassedImport) => boolean;
}

export interface BuiltSources {
  readonly outputFiles: readonly OutputFile[];
  readonly metafile: Metafile;
}

/** Nothing is written there. */
const OUTPUT_DIR = '/compiled';
/** Reserves a line for the header. */
const HEADER = '/* header */';
const REQUIRE = '__polarisRequire';
const SET_NAME = '((target, value) => Object.defineProperty(target, "name", { value, configurable: true }))(';

/** Either module system gets the variables of the other. */
const DEFINES = {
  esm: { require: REQUIRE, __dirname: 'import.meta.dirname', __filename: 'import.meta.filename' },
  cjs: { 'import.meta': '__polaris.meta' },
};

/** The options of a build whose metafile lists the imports of each file. */
export function listingOptions(files: readonly string[], format: OutputFormat) {
  return {
    entryPoints: files.map((file, at) => ({ in: file, out: String(at) })),
    absWorkingDir: '/',
    outdir: OUTPUT_DIR,
    format,
    platform: 'node',
    target: `node${process.versions.node}`,
    write: false,
    metafile: true,
    logLevel: 'silent',
  } as const satisfies BuildOptions;
}

export function compileOptions(files: readonly string[], format: OutputFormat) {
  return {
    ...listingOptions(files, format),
    keepNames: true,
    define: DEFINES[format],
    banner: { js: HEADER },
    sourcemap: 'external',
    sourcesContent: false,
  } as const satisfies BuildOptions;
}

/** @param at the index of the file among those of the build */
export function outputOf({ outputFiles, metafile }: BuiltSources, at: number) {
  const path = join(OUTPUT_DIR, `${at}.js`);
  const { imports, entryPoint = '' } = must(metafile.outputs[path.slice(1)], 'each file has an output');
  const textOf = (name: string): string => outputFiles.find((file) => file.path === name)?.text ?? '';
  return { imports, syntax: metafile.inputs[entryPoint]?.format, code: textOf(path), map: textOf(`${path}.map`) };
}

export function compiledModule(built: BuiltSources, at: number, format: OutputFormat, form: Form): CompiledModule {
  const { code, map, syntax } = outputOf(built, at);
  const parsed: { readonly sources: readonly string[] } = JSON.parse(map);
  const sources = parsed.sources.map((source) => pathToFileURL(resolve(OUTPUT_DIR, unescaped(source))).href);
  // A function that is passed on as text, as to a browser, cannot call a helper of its module.
  const named = code.includes('\nvar __name = (target') ? code.replaceAll(/(?<![\w$.#])__name\(/g, SET_NAME) : code;
  const isConverted = syntax === 'esm';
  const body = format === 'esm' ? asModule(named) : asCommonJs(named, isConverted && form !== 'commonjs');
  const text = body + inlineMap({ ...parsed, sources });
  return { format: format === 'esm' ? 'module' : isConverted ? 'converted' : 'commonjs', code: text };
}

export function isJson(path: string): boolean {
  return extname(path) === '.json';
}

function asModule(code: string): string {
  const header = `const ${REQUIRE} = process.getBuiltinModule('node:module').createRequire(import.meta.url);`;
  return code.includes(REQUIRE) ? code.replace(HEADER, header) : code;
}

/** The code gets a scope of its own, since it may declare `__dirname`. */
function asCommonJs(code: string, isStrict: boolean): string {
  const interop = [
    'var __toESM = (all) => __polarisToESM(all, __polaris.isDefault(all))',
    '__toPassed = (passed, all) => __polarisToESM(all, __polaris.isDefault(all, passed))',
    '__polarisToESM = (',
  ].join(', ');
  const body = markPassedImports(code, '__toPassed')
    .replace(HEADER, `((__polaris) => {${isStrict ? '"use strict";' : ''}`)
    .replace('\nvar __toESM = (', `\n${interop}`);
  return `${body}})(module[Symbol.for('${HELPERS}')]);\n`;
}

/** The files of one build. Each is looked up among its outputs. */
const BATCH_FILES_MAX = 256;

/** Builds the files in batches. A batch with an error is halved, until the files that have it are left out. */
export async function buildEach(
  files: readonly string[],
  format: OutputFormat,
  optionsOf: (files: readonly string[], format: OutputFormat) => BuildOptions & { write: false; metafile: true },
  use: (file: string, built: BuiltSources, at: number) => void,
): Promise<void> {
  if (files.length === 0) return;
  const { build } = await loadCompiler();
  const built = files.length > BATCH_FILES_MAX ? null : await build(optionsOf(files, format)).catch(unlessOfCode);
  if (built !== null) for (const [at, file] of files.entries()) use(file, built, at);
  else if (files.length > 1) {
    const half = files.length >> 1;
    for (const part of [files.slice(0, half), files.slice(half)]) await buildEach(part, format, optionsOf, use);
  }
}

/** Rethrows an error that is not about the compiled code, such as the end of the compiler's process. */
function unlessOfCode(thrown: Partial<BuildFailure>): null {
  if (!thrown.errors?.length) throw thrown;
  return null;
}
