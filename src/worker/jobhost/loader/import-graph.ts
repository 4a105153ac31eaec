/**
 * ImportGraph: follows the imports of an installed job type through the user's own files, and compiles its sources.
 *
 * Each source gets one module system, so that it is evaluated once: it is CommonJS if anything requires it. A file that
 * cannot be found, parsed or compiled is left out, since the code may never import it.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { dirname, extname, join } from 'node:path';
import { parse } from 'es-module-lexer/js';
import type { BuildOptions } from 'esbuild';
import { orNull } from '../../../base/failures/or-null.ts';
import { builtPath } from '../../../base/system/package.ts';
import { loadCompiler, packageNameIn, resolver } from '../../../jobtype/code/compiler.ts';
import { packageFolder, providedFile } from './provided-packages.ts';
import { type CompiledModule, type Form, type ImportKind, importKey, type Snapshot } from './snapshot.ts';
import {
  type BuiltSources,
  compiledModule,
  compileOptions,
  isJson,
  listingOptions,
  type OutputFormat,
  outputOf,
} from './source-compiler.ts';
import {
  candidatesOf,
  declaredType,
  findFile,
  hasSourceExtension,
  isOwnFile,
  pathIn,
  SCRIPT_EXTENSIONS,
} from './source-files.ts';

/** The limit on the user's files that a job type imports. The largest applications have a tenth of that. */
export const IMPORTED_FILES_MAX = 100_000;

/** A file, and how it is reached. */
export interface Reached {
  readonly file: string;
  readonly kind: ImportKind;
}

export interface TypeGraph extends Pick<Snapshot, 'form' | 'modules' | 'imports'> {
  /** The real paths of all files that were followed. */
  readonly files: readonly string[];
  /** The manifests and entry points of the packages that these files import. */
  readonly packageFiles: readonly string[];
  /** Paths at which a missing import would be found. */
  readonly missing: readonly string[];
  /** Whether a file imports Polaris or Arrow of the worker. */
  readonly usesProvided: boolean;
  /** Whether an `import` statement that became a `require` leads to a file that is no source. */
  readonly convertsImports: boolean;
  /** Whether all sources could be compiled. */
  readonly isComplete: boolean;
}

interface Listing {
  readonly syntax: 'esm' | 'cjs' | undefined;
  readonly imports: readonly { readonly specifier: string; readonly how: 'statement' | ImportKind }[];
}

export class ImportGraph {
  readonly #entry: string;
  readonly #listings = new Map<string, Listing>();
  readonly #resolved = new Map<string, Promise<string | null>>();
  readonly #compiled = new Map<string, CompiledModule>();

  /** @param entry real path */
  constructor(entry: string) {
    this.#entry = entry;
  }

  /**
   * @param observed further files, which the type has loaded by computed paths
   * @throws Error above IMPORTED_FILES_MAX
   */
  async compile(form: Form, observed: readonly Reached[] = []): Promise<TypeGraph> {
    /** Null for a file that Node.js loads itself. */
    const formats = new Map<string, OutputFormat | 'json' | null>();
    const imports: Record<string, Record<string, string>> = {};
    const [packageFiles, missing] = [new Set<string>(), new Set<string>()];
    let [usesProvided, convertsImports] = [false, false];

    const follow = async (importer: string): Promise<Reached[]> => {
      const format = formats.get(importer) ?? null;
      const table: Record<string, string> = {};
      imports[importer] = table;
      const reached: Reached[] = [];
      for (const { specifier, how } of this.#listings.get(importer)?.imports ?? []) {
        const isConverted = how === 'statement' && format === 'cjs';
        const kind = how === 'require' || isConverted ? 'require' : 'import';
        const condition = isConverted && form !== 'commonjs' ? 'import' : kind;
        const file = await this.#resolve(specifier, importer, condition, format !== null);
        const path = pathIn(specifier, importer, kind);
        if (file === null) {
          for (const candidate of path === null ? [] : candidatesOf(path, true)) missing.add(candidate);
        } else if (file.startsWith(builtPath('/'))) usesProvided = true;
        else {
          table[importKey(kind, specifier)] = file;
          const isSource = hasSourceExtension(file) || (isJson(file) && format !== null);
          convertsImports ||= isConverted && !isSource;
          if (isJson(file) && isSource) formats.set(file, 'json');
          else if (isSource || isOwnFile(file)) reached.push({ file, kind });
          else packageFiles.add(file);
          const folder = path === null ? packageFolder(packageNameIn(specifier), importer) : undefined;
          if (folder !== undefined) packageFiles.add(join(folder, 'package.json'));
        }
      }
      return reached;
    };
    const walk = async (roots: readonly Reached[]): Promise<void> => {
      const fixed = new Set(formats.keys());
      for (let level = roots; level.length > 0; ) {
        await this.#list(level.map(({ file }) => file));
        const changed = new Set<string>();
        for (const { file, kind } of level.filter(({ file }) => !fixed.has(file))) {
          const format = this.#formatOf(file, kind, form);
          if (formats.has(file) && (formats.get(file) === 'cjs' || format !== 'cjs')) continue;
          formats.set(file, format);
          changed.add(file);
        }
        if (formats.size > IMPORTED_FILES_MAX) throw new Error(`it imports more than ${IMPORTED_FILES_MAX} own files`);
        level = (await Promise.all(Array.from(changed, follow))).flat();
      }
    };
    await walk([{ file: this.#entry, kind: 'import' }]);
    await walk(observed);

    const modules = await this.#modulesOf(formats, form);
    const isComplete = [...formats].every(([file, format]) => format === null || file in modules);
    const found = { files: [...formats.keys()], packageFiles: [...packageFiles], missing: [...missing] };
    return { form, modules, imports, ...found, usesProvided, convertsImports, isComplete };
  }

  #formatOf(file: string, kind: ImportKind, form: Form): OutputFormat | null {
    const { syntax, imports = [] } = this.#listings.get(file) ?? {};
    const type = declaredType(file);
    if (!hasSourceExtension(file)) {
      // Node.js detects an ES module in a package without a type. There, tsx treats it like TypeScript.
      const isModule = syntax === 'esm' || imports.some(({ how }) => how === 'statement');
      // Hooks do not see the imports of an ES module that Node.js 20 requires itself.
      if (isModule && kind === 'require' && form === 'commonjs') return 'cjs';
      if (
        !isModule ||
        extname(file) !== '.js' ||
        type === 'module' ||
        (type === null && !hasSourceExtension(this.#entry))
      )
        return null;
    }
    return kind === 'require' || syntax === 'cjs' || (form !== 'modules' && type !== 'module') ? 'cjs' : 'esm';
  }

  async #list(files: readonly string[]): Promise<void> {
    const isCode = (file: string): boolean => hasSourceExtension(file) || SCRIPT_EXTENSIONS.includes(extname(file));
    // Sloppy CommonJS cannot be written as an ES module.
    for (const format of ['esm', 'cjs'] as const) {
      const unlisted = [...new Set(files)].filter((file) => isCode(file) && !this.#listings.has(file));
      await buildEach(unlisted, format, listingOptions, (file, built, at) => {
        const { imports, syntax, code } = outputOf(built, at);
        const listed = imports.flatMap(({ path: specifier, kind }): Listing['imports'] => {
          if (isBuiltin(specifier) || kind === 'require-resolve') return [];
          return [{ specifier, how: kind === 'import-statement' ? 'statement' : kindOf(kind) }];
        });
        const computed = computedImports(file, code).map((specifier) => ({ specifier, how: 'import' as const }));
        this.#listings.set(file, { syntax, imports: [...listed, ...computed] });
      });
    }
  }

  #resolve(specifier: string, importer: string, kind: ImportKind, isSource: boolean): Promise<string | null> {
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

  async #modulesOf(
    formats: ReadonlyMap<string, OutputFormat | 'json' | null>,
    form: Form,
  ): Promise<Record<string, CompiledModule>> {
    const modules: Record<string, CompiledModule> = {};
    const filesOf = (format: string): string[] => [...formats.keys()].filter((file) => formats.get(file) === format);
    for (const file of filesOf('json'))
      modules[file] = { format: 'json', code: readFileSync(file, 'utf8').trimStart() };
    for (const format of ['esm', 'cjs'] as const) {
      const keyOf = (file: string): string => `${format} ${form} ${file}`;
      const files = filesOf(format);
      const uncompiled = files.filter((file) => !this.#compiled.has(keyOf(file)));
      await buildEach(uncompiled, format, compileOptions, (file, built, at) => {
        this.#compiled.set(keyOf(file), compiledModule(built, at, format, form));
      });
      for (const file of files) {
        const compiled = this.#compiled.get(keyOf(file));
        if (compiled !== undefined) modules[file] = compiled;
      }
    }
    return modules;
  }
}

function kindOf(kind: string): ImportKind {
  return kind === 'require-call' ? 'require' : 'import';
}

/** The files of one build. Each is looked up among its outputs. */
const BATCH_FILES_MAX = 256;

/** Builds the files in batches. A batch with an error is halved, until the files that have it are left out. */
async function buildEach(
  files: readonly string[],
  format: OutputFormat,
  optionsOf: (files: readonly string[], format: OutputFormat) => BuildOptions & { write: false; metafile: true },
  use: (file: string, built: BuiltSources, at: number) => void,
): Promise<void> {
  if (files.length === 0) return;
  const { build } = await loadCompiler();
  const built = files.length > BATCH_FILES_MAX ? null : await build(optionsOf(files, format)).catch(() => null);
  if (built !== null) for (const [at, file] of files.entries()) use(file, built, at);
  else if (files.length > 1) {
    const half = files.length >> 1;
    for (const part of [files.slice(0, half), files.slice(half)]) await buildEach(part, format, optionsOf, use);
  }
}

/**
 * Returns the specifiers that the templates in a file's `import()` may give, such as `./plugins/${name}.js`. An
 * expression stands for a part of one name.
 */
function computedImports(file: string, code: string): string[] {
  const [imports = []] = code.includes('import(`.') ? (orNull(() => parse(code)) ?? []) : [];
  return imports.flatMap(({ n: literal, s: start, e: end }) => {
    const template = code.slice(start, end);
    if (literal !== undefined || !template.startsWith('`.') || !template.endsWith('`')) return [];
    const names = template
      .slice(1, -1)
      .replaceAll(/\$\{[^}]*\}/g, '*')
      .split('/');
    const expand = (paths: string[], name: string): string[] =>
      paths.flatMap((path) => matchesIn(join(dirname(file), path), name).map((match) => `${path}/${match}`));
    return names.reduce(expand, ['.']).filter((path) => {
      const found = findFile(join(dirname(file), path), true);
      return (
        found !== null && !isJson(found) && (hasSourceExtension(found) || SCRIPT_EXTENSIONS.includes(extname(found)))
      );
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
