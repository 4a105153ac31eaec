/**
 * ImportWalk: follows the imports of a job type through the user's own files, and chooses the format of each.
 *
 * Each source gets one module system, so that it is evaluated once. It is CommonJS if anything requires it, unless the
 * entry's `import` statements reach it as an ES module. Node.js links those before any code runs, and can then require
 * them too.
 */
import { existsSync } from 'node:fs';
import { extname, join } from 'node:path';
import { builtPath } from '../../../base/system/package.ts';
import { packageNameIn } from '../../../jobtype/code/compiler.ts';
import type { ImportFinder } from './import-finder.ts';
import { packageFolder } from './provided-packages.ts';
import { type Form, type ImportKind, importKey } from './snapshot.ts';
import { isJson, type OutputFormat } from './source-compiler.ts';
import { candidatesOf, declaredType, hasSourceExtension, isOwnFile, pathIn } from './source-files.ts';

/** The limit on the user's files that a job type imports. The largest applications have a tenth of that. */
export const IMPORTED_FILES_MAX = 100_000;

/** A file, and how it is reached. */
export interface Reached {
  readonly file: string;
  readonly kind: ImportKind;
}

/** Null for a file that Node.js loads itself. */
export type Format = OutputFormat | 'json' | null;

/** An `import` statement, and the file that it leads to. */
interface Statement {
  readonly importer: string;
  readonly file: string;
  /** Whether Node.js cannot follow it without hooks. */
  readonly needsHooks: boolean;
}

interface Followed extends Reached {
  /** Whether it is the statement of an ES module. */
  readonly isLinked: boolean;
}

interface WalkOptions {
  readonly entry: string;
  readonly form: Form;
  /** ES modules in JavaScript that become CommonJS if they are required. */
  readonly converted: ReadonlySet<string>;
}

export class ImportWalk {
  readonly formats = new Map<string, Format>();
  readonly imports: Record<string, Record<string, string>> = {};
  readonly statements: Statement[] = [];
  /** The manifests and entry points of the packages that the files import. */
  readonly packageFiles = new Set<string>();
  /** Paths at which a missing import would be found. */
  readonly missing = new Set<string>();
  /** The files that Node.js links before it evaluates the entry. */
  readonly linked = new Set<string>();
  /** Whether a file imports Polaris or Arrow of the worker. */
  usesProvided = false;
  /** Whether an `import` statement that became a `require` leads to a file that is no source. */
  convertsImports = false;
  readonly #finder: ImportFinder;
  readonly #options: WalkOptions;
  readonly #required = new Set<string>();

  constructor(finder: ImportFinder, options: WalkOptions) {
    this.#finder = finder;
    this.#options = options;
  }

  /** @throws Error above IMPORTED_FILES_MAX */
  async addEntry(): Promise<void> {
    const entry: Reached = { file: this.#options.entry, kind: 'import' };
    if (this.#options.form !== 'modules') return this.add([entry]);
    const others: Reached[] = [];
    await this.add([entry], others);
    for (const file of this.formats.keys()) this.linked.add(file);
    await this.add(others);
  }

  /**
   * Adds these files and their imports. Earlier files keep their formats.
   *
   * @param others if given, only the statements of ES modules are followed, and it receives all other imports
   * @throws Error above IMPORTED_FILES_MAX
   */
  async add(roots: readonly Reached[], others?: Reached[]): Promise<void> {
    const { formats } = this;
    const fixed = new Set(formats.keys());
    for (let level = roots; level.length > 0; ) {
      await this.#finder.list(level.map(({ file }) => file));
      const changed = new Set<string>();
      for (const { file, kind } of level.filter((one) => !fixed.has(one.file))) {
        if (kind === 'require') this.#required.add(file);
        const format = this.#formatOf(file, kind);
        if (formats.has(file) && (formats.get(file) === 'cjs' || format !== 'cjs')) continue;
        formats.set(file, format);
        changed.add(file);
      }
      if (formats.size > IMPORTED_FILES_MAX) throw new Error(`it imports more than ${IMPORTED_FILES_MAX} own files`);
      const found = (await Promise.all(Array.from(changed, (file) => this.#follow(file)))).flat();
      for (const one of found) if (!one.isLinked) others?.push(one);
      level = others === undefined ? found : found.filter(({ isLinked }) => isLinked);
    }
  }

  /**
   * Hooks do not see the imports of an ES module that Node.js 20 requires itself. If such a module needs them, this
   * returns all JavaScript that does, directly or through its imports. Otherwise the set is empty.
   */
  get toConvert(): ReadonlySet<string> {
    const ofScripts = this.statements.filter(({ importer }) => this.formats.get(importer) === null);
    const importers = new Map(ofScripts.map(({ file }) => [file, [] as string[]]));
    for (const { importer, file } of ofScripts) importers.get(file)?.push(importer);
    const direct = ofScripts.filter(({ file, needsHooks }) => needsHooks || this.formats.get(file));
    const found = new Set(direct.map(({ importer }) => importer));
    for (const file of found) for (const importer of importers.get(file) ?? []) found.add(importer);
    return [...found].some((file) => this.#required.has(file)) ? found : new Set();
  }

  async #follow(importer: string): Promise<Followed[]> {
    const format = this.formats.get(importer) ?? null;
    const table: Record<string, string> = {};
    this.imports[importer] = table;
    const reached: Followed[] = [];
    for (const { specifier, how } of this.#finder.listingOf(importer).imports) {
      const isConverted = how === 'statement' && format === 'cjs';
      const kind = how === 'require' || isConverted ? 'require' : 'import';
      const condition = isConverted && this.#options.form !== 'commonjs' ? 'import' : kind;
      const file = await this.#finder.resolve(specifier, importer, condition, format !== null);
      const path = pathIn(specifier, importer, kind);
      if (file === null) {
        for (const candidate of path === null ? [] : candidatesOf(path, true)) this.missing.add(candidate);
        continue;
      }
      const folder = path === null ? packageFolder(packageNameIn(specifier), importer) : undefined;
      const needsHooks = path === null ? folder === undefined && !specifier.startsWith('#') : !existsSync(path);
      if (how === 'statement') this.statements.push({ importer, file, needsHooks });
      if (file.startsWith(builtPath('/'))) {
        this.usesProvided = true;
        continue;
      }
      table[importKey(kind, specifier)] = file;
      const isSource = hasSourceExtension(file) || (isJson(file) && format !== null);
      this.convertsImports ||= isConverted && !isSource;
      if (isJson(file) && isSource) this.formats.set(file, 'json');
      else if (isSource || isOwnFile(file)) reached.push({ file, kind, isLinked: how === 'statement' && !isConverted });
      else this.packageFiles.add(file);
      if (folder !== undefined) this.packageFiles.add(join(folder, 'package.json'));
    }
    return reached;
  }

  #formatOf(file: string, kind: ImportKind): OutputFormat | null {
    const { entry, form, converted } = this.#options;
    const { syntax, imports } = this.#finder.listingOf(file);
    if (kind === 'require' && converted.has(file)) return 'cjs';
    if (!hasSourceExtension(file)) {
      const isModule = extname(file) === '.js' && (syntax === 'esm' || imports.some(({ how }) => how === 'statement'));
      // Node.js detects an ES module in a package without a type. There, tsx treats it like TypeScript.
      const type = isModule ? (declaredType(file) ?? (hasSourceExtension(entry) ? 'commonjs' : 'module')) : null;
      if (type !== 'commonjs') return null;
    }
    return kind === 'require' || syntax === 'cjs' || (form !== 'modules' && declaredType(file) !== 'module')
      ? 'cjs'
      : 'esm';
  }
}
