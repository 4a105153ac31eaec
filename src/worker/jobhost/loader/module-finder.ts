/**
 * ModuleFinder: answers the hooks of both module systems from a snapshot.
 *
 * An import with a computed path may lead to a source that the snapshot lacks. That is compiled when it is needed.
 *
 * Invariant: the sources of the snapshot never load a dependency or a further source of a later release.
 */
import { appendFileSync, existsSync, readFileSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { orNull } from '../../../base/failures/or-null.ts';
import { PACKAGE_DIR } from '../../../base/system/package.ts';
import { type Compiler, RESOLVES_AS_NODE } from '../../../jobtype/code/compiler.ts';
import { secondCopyError } from '../../../jobtype/code/in-place.ts';
import { DefaultImports } from './default-imports.ts';
import { hasChanged, MixedRelease, restartAdvice } from './installed-files.ts';
import { providedFile } from './provided-packages.ts';
import { type CompiledModule, EMPTY_SNAPSHOT, type ImportKind, importKey, type Snapshot } from './snapshot.ts';
import { compiledModule, compileOptions, listingOptions, outputOf } from './source-compiler.ts';
import {
  candidatesOf,
  declaredType,
  findFile,
  hasSourceExtension,
  isOwnFile,
  pathIn,
  SCRIPT_EXTENSIONS,
  SOURCE_EXTENSIONS,
} from './source-files.ts';

/** An import takes longer than a check of the dependencies, if those are checked at most this often. */
const CHECK_GAP_MS = 100;

/** A type that loads more files while it works reads data, such as one JSON file per point. */
const LATE_IMPORTS_MAX = 5_000;

export class ModuleFinder {
  readonly snapshot: Snapshot;
  /** Without sources, Node.js resolves the imports of all files that the snapshot does not list. */
  readonly hasSources: boolean;
  readonly defaultImports: DefaultImports;
  /** The results of the compiler's resolver. The keys are bounded like those of the module cache. */
  readonly #resolved = new Map<string, string | null>();
  readonly #late = new Set<string>();
  #checkedAtMs = Number.NEGATIVE_INFINITY;

  /** @param path of a snapshot, or null for the empty one */
  constructor(path: string | null) {
    this.snapshot = path === null ? EMPTY_SNAPSHOT : JSON.parse(readFileSync(path, 'utf8'));
    this.hasSources = Object.keys(this.snapshot.modules).length > 0;
    this.defaultImports = new DefaultImports(this.snapshot);
  }

  /** Returns the file for an import, or null to ask Node.js. @throws MixedRelease */
  find(specifier: string, importer: string, kind: ImportKind): string | null {
    const path = pathIn(specifier, importer, kind);
    const provided = path === null ? providedFile(specifier, importer, kind) : null;
    if (provided !== null || !this.hasSources) return provided;
    const { modules, imports, form } = this.snapshot;
    const known = imports[importer]?.[importKey(kind, specifier)];
    // The source may have been deleted since.
    if ((known ?? path ?? '') in modules) return known ?? path;
    if (!(importer in modules) && !hasSourceExtension(importer)) return null;
    if (performance.now() > this.#checkedAtMs + CHECK_GAP_MS) this.requireOneRelease();
    // Node.js finds a package itself, so that an upgrade may move it. Only a converted import needs another entry point.
    const isDecided = known !== undefined && (isOwnFile(known) || (kind === 'require' && form !== 'commonjs'));
    if (isDecided && existsSync(known)) return known;
    const found = path === null ? null : findFile(path, isOwnFile(path));
    if (found !== null && kind === 'import' && specifier.startsWith('.') && this.#isBundled(found))
      throw new Error(secondCopyError(found));
    return found ?? (path === null ? null : this.#deletedSource(path));
  }

  /** Returns the file for an import that Node.js has not found, or null. */
  findMissing(specifier: string, importer: string, kind: ImportKind): string | null {
    const listed = this.snapshot.imports[importer];
    if (!this.hasSources && listed === undefined) return null;
    const known = listed?.[importKey(kind, specifier)];
    if (known !== undefined && existsSync(known)) return known;
    const path = pathIn(specifier, importer, kind);
    const found = path === null ? null : findFile(path, false);
    if (found !== null || !isOwnFile(importer)) return found;
    const key = `${dirname(importer)} ${importKey(kind, specifier)}`;
    if (!this.#resolved.has(key)) this.#resolved.set(key, resolveByCompiler(specifier, importer, kind));
    return this.#resolved.get(key) ?? null;
  }

  /** Returns null for a file that Node.js loads itself. @throws MixedRelease, and the errors of the compiler */
  moduleAt(path: string, kind: ImportKind): CompiledModule | null {
    const known = this.snapshot.modules[path];
    if (known !== undefined && (kind === 'import' || known.format !== 'module' || known.isLinked)) return known;
    if (known === undefined && !(this.hasSources && hasSourceExtension(path))) return null;
    return this.compile(path, kind);
  }

  /** Compiles a file that the snapshot lacks in this format. @throws as `moduleAt` */
  compile(path: string, kind: ImportKind): CompiledModule {
    const { form, takenAtMs } = this.snapshot;
    if (this.#isBundled(path)) throw new Error(secondCopyError(path));
    // A file's time has a fraction of a millisecond, which `takenAtMs` lacks.
    if (Math.floor(statSync(path).ctimeMs) > takenAtMs && takenAtMs > 0) throw new MixedRelease(restartAdvice(path));
    const { buildSync } = compiler();
    const isCommonJs =
      kind === 'require' ||
      (form !== 'modules' && declaredType(path) !== 'module') ||
      outputOf(buildSync(listingOptions([path], 'esm')), 0).syntax === 'cjs';
    const format = isCommonJs ? 'cjs' : 'esm';
    return compiledModule(buildSync(compileOptions([path], format)), 0, format, form);
  }

  /** Records the file of an import, if it is the user's and the node does not know it. */
  noteImported(path: string): void {
    const { lateList, imports, modules } = this.snapshot;
    if (lateList === undefined || path in imports || path in modules || !isOwnFile(path) || this.#late.has(path))
      return;
    if (this.#late.size >= LATE_IMPORTS_MAX) return;
    this.#late.add(path);
    appendFileSync(lateList, `${JSON.stringify(path)}\n`);
  }

  /** @throws MixedRelease if both a source and a dependency have changed. Either alone is a release that can run. */
  requireOneRelease(): void {
    const { sources, dependencies } = this.snapshot;
    const dependency = dependencies.find(hasChanged);
    const source = dependency && sources.find(hasChanged);
    if (source !== undefined)
      throw new MixedRelease(restartAdvice(`${source.path}, together with ${dependency?.path},`));
    this.#checkedAtMs = performance.now();
  }

  #isBundled(path: string): boolean {
    const { modules, bundled = [] } = this.snapshot;
    return !(path in modules) && bundled.includes(path);
  }

  #deletedSource(path: string): string | null {
    return candidatesOf(path, true).find((candidate) => candidate in this.snapshot.modules) ?? null;
  }
}

function compiler(): Compiler {
  return createRequire(join(PACKAGE_DIR, 'package.json'))('esbuild');
}

/** Resolves an alias of `tsconfig.json`, or a file of a package that lacks its extension. */
function resolveByCompiler(specifier: string, importer: string, kind: ImportKind): string | null {
  const extensions = [...SOURCE_EXTENSIONS, ...SCRIPT_EXTENSIONS, '.json'];
  const built = orNull(() =>
    compiler().buildSync({
      ...RESOLVES_AS_NODE,
      stdin: { contents: `${kind}(${JSON.stringify(specifier)})`, resolveDir: dirname(importer) },
      absWorkingDir: '/',
      bundle: true,
      loader: Object.fromEntries(extensions.map((extension) => [extension, 'empty'])),
      write: false,
      metafile: true,
      logLevel: 'silent',
    }),
  );
  const [found] = built?.metafile.inputs['<stdin>']?.imports ?? [];
  return found === undefined || found.external === true ? null : findFile(`/${found.path}`, true);
}
