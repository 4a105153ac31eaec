/**
 * ImportFinder: lists the imports of files with the compiler's parser, and resolves them. It reads each file once.
 */
import { readdirSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { dirname, extname, join } from 'node:path';
import { parse } from 'es-module-lexer/js';
import type { BuildFailure, BuildOptions } from 'esbuild';
import { must } from '../../../base/assert.ts';
import { orNull } from '../../../base/failures/or-null.ts';
import { loadCompiler, resolver } from '../../../jobtype/code/compiler.ts';
import { providedFile } from './provided-packages.ts';
import type { ImportKind } from './snapshot.ts';
import { findFile, hasSourceExtension, isOwnFile, pathIn, SCRIPT_EXTENSIONS } from './source-files.ts';

interface Listing {
  readonly imports: readonly { readonly specifier: string; readonly how: 'statement' | ImportKind }[];
  /** The file and line of a syntax error. */
  readonly errorPlace?: string;
}

/** The files of one build. Each is looked up among its outputs. */
const BATCH_FILES_MAX = 256;

const LISTING = {
  absWorkingDir: '/',
  // Nothing is written there.
  outdir: '/listed',
  platform: 'node',
  write: false,
  metafile: true,
  logLevel: 'silent',
} as const satisfies BuildOptions;

export class ImportFinder {
  readonly #listings = new Map<string, Listing>();
  readonly #resolved = new Map<string, Promise<string | null>>();

  /** A file has no imports unless `list` has parsed it. */
  listingOf(file: string): Listing {
    return this.#listings.get(file) ?? { imports: [] };
  }

  list(files: readonly string[]): Promise<void> {
    return this.#listBatch(files.filter(isCode), 'esm');
  }

  /** A batch with an error is halved, until the files that have it are found. */
  async #listBatch(files: readonly string[], format: 'esm' | 'cjs'): Promise<void> {
    const [first] = files;
    if (first === undefined) return;
    const errorLine = files.length > BATCH_FILES_MAX ? 0 : await this.#parse(files, format);
    if (errorLine === null) return;
    if (files.length > 1) {
      const half = files.length >> 1;
      for (const part of [files.slice(0, half), files.slice(half)]) await this.#listBatch(part, format);
    } else if (format === 'esm') {
      this.#listings.set(first, { imports: [], errorPlace: `${first}:${errorLine}` });
      // Sloppy CommonJS cannot be written as an ES module.
      await this.#listBatch(files, 'cjs');
    }
  }

  /** Returns the line of the first error, or null if all files are listed. */
  async #parse(files: readonly string[], format: 'esm' | 'cjs'): Promise<number | null> {
    const { build } = await loadCompiler();
    const entryPoints = files.map((file, at) => ({ in: file, out: String(at) }));
    const built = await build({ ...LISTING, entryPoints, format }).catch((thrown: Partial<BuildFailure>) => {
      // An error without messages is not about the code, such as the end of the compiler's process.
      if (!thrown.errors?.length) throw thrown;
      return thrown.errors[0]?.location?.line ?? 1;
    });
    if (typeof built === 'number') return built;
    for (const [at, file] of files.entries()) {
      const output = `${LISTING.outdir}/${at}.js`;
      const { imports } = must(built.metafile.outputs[output.slice(1)], 'each file has an output');
      const listed = imports.flatMap(({ path: specifier, kind }): Listing['imports'] => {
        if (isBuiltin(specifier) || kind === 'require-resolve') return [];
        return [{ specifier, how: kind === 'import-statement' ? 'statement' : kindOf(kind) }];
      });
      const code = built.outputFiles.find(({ path }) => path === output)?.text ?? '';
      const computed = (['import', 'require'] as const).flatMap((how) =>
        computedImports(file, code, how).map((specifier) => ({ specifier, how })),
      );
      this.#listings.set(file, { imports: [...listed, ...computed] });
    }
    return null;
  }

  /** Returns a real path, or null. */
  resolve(specifier: string, importer: string, kind: ImportKind): Promise<string | null> {
    const isSource = hasSourceExtension(importer);
    const resolve = async (): Promise<string | null> => {
      const path = pathIn(specifier, importer, kind);
      const found = path === null ? providedFile(specifier, importer, kind) : findFile(path, isSource);
      if (found !== null) return found;
      const how = kind === 'import' ? 'import-statement' : 'require-call';
      const result = await (await resolver()).resolve(specifier, {
        importer,
        resolveDir: dirname(importer),
        kind: how,
      });
      if (result.errors.length > 0 || result.namespace !== 'file') return null;
      return isOwnFile(result.path) ? findFile(result.path, isSource) : result.path;
    };
    const key = JSON.stringify([dirname(importer), specifier, kind, isSource]);
    const resolved = this.#resolved.get(key) ?? resolve();
    this.#resolved.set(key, resolved);
    return resolved;
  }
}

function isCode(file: string): boolean {
  return hasSourceExtension(file) || SCRIPT_EXTENSIONS.includes(extname(file));
}

function kindOf(kind: string): ImportKind {
  return kind === 'require-call' ? 'require' : 'import';
}

/**
 * Returns the specifiers that the templates in a file's `import()` or `require()` may give, such as `./plugins/${name}.js`. An
 * expression stands for a part of one name.
 */
function computedImports(file: string, compiled: string, kind: ImportKind): string[] {
  if (!compiled.includes(`${kind}(\`.`)) return [];
  // The lexer finds only `import()`.
  const code = kind === 'import' ? compiled : compiled.replaceAll('import(', '(').replaceAll('require(`.', 'import(`.');
  const [imports = []] = orNull(() => parse(code)) ?? [];
  return imports.flatMap(({ n: literal, s: start, e: end }) => {
    const template = code.slice(start, end);
    if (literal !== undefined || !template.startsWith('`.') || !template.endsWith('`')) return [];
    const names = template
      .slice(1, -1)
      .replaceAll(/\$\{(?:[^{}]|\{[^{}]*\})*\}/g, '*')
      .split('/');
    const expand = (paths: string[], name: string): string[] =>
      paths.flatMap((path) => matchesIn(join(dirname(file), path), name).map((match) => `${path}/${match}`));
    return names.reduce(expand, ['.']).filter((path) => {
      const found = findFile(join(dirname(file), path), true);
      return found !== null && isCode(found);
    });
  });
}

/** The names in a folder that match a pattern with `*`. A source matches under the name of its output too. */
function matchesIn(folder: string, pattern: string): string[] {
  if (!pattern.includes('*')) return [pattern];
  const [start = '', end = ''] = [pattern.split('*').at(0), pattern.split('*').at(-1)];
  const matches = (name: string): boolean => name.startsWith(start) && name.endsWith(end);
  return (orNull(() => readdirSync(folder)) ?? []).filter(
    (name) =>
      !name.startsWith('.') && name !== 'node_modules' && (matches(name) || matches(name.replace(/tsx?$/, 'js'))),
  );
}
