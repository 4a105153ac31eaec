/**
 * ImportGraph: finds the user's own files that an installed job type imports, and compiles its sources. A file that
 * cannot be found, parsed or compiled is left out, since the code may never import it.
 */
import { readFileSync } from 'node:fs';
import { ImportFinder } from './import-finder.ts';
import { type Format, ImportWalk, type Reached } from './import-walk.ts';
import { withLiveImports } from './live-imports.ts';
import { type CompiledModule, type Form, importKey, type Snapshot } from './snapshot.ts';
import { buildEach, compiledModule, compileOptions } from './source-compiler.ts';

type Found = Pick<ImportWalk, 'packageFiles' | 'missing' | 'usesProvided' | 'convertsImports'>;

export interface TypeGraph extends Found, Pick<Snapshot, 'form' | 'modules' | 'imports'> {
  /** The real paths of all files that were followed. */
  readonly files: readonly string[];
  /** A source that runs as CommonJS, although the `import` statement of an ES module leads to it. */
  readonly copied: string | undefined;
  /** Whether all sources could be compiled. */
  readonly isComplete: boolean;
}

export class ImportGraph {
  readonly #entry: string;
  readonly #finder = new ImportFinder();
  readonly #compiled = new Map<string, CompiledModule>();

  /** @param entry real path */
  constructor(entry: string) {
    this.#entry = entry;
  }

  /** @param observed further files, which the type has loaded by computed paths @throws as `ImportWalk.add` */
  async compile(form: Form, observed: readonly Reached[] = []): Promise<TypeGraph> {
    let walk = await this.#walk(form, new Set());
    const { toConvert } = walk;
    if (toConvert.size > 0) walk = await this.#walk(form, toConvert);
    await walk.add(observed);
    const { formats, imports, statements, packageFiles, missing, usesProvided, convertsImports } = walk;
    const modules = await this.#modulesOf(formats, form);
    for (const file of walk.linked) {
      const compiled = modules[file];
      if (compiled?.format === 'module') modules[file] = { ...compiled, isLinked: true };
    }
    const isComplete = [...formats].every(([file, format]) => format === null || file in modules);
    const copies = statements.filter(
      ({ importer, file }) => formats.get(importer) !== 'cjs' && modules[file]?.format === 'converted',
    );
    for (const importer of new Set(copies.map((copy) => copy.importer))) {
      const compiled = modules[importer];
      const isConverted = (specifier: string): boolean =>
        modules[imports[importer]?.[importKey('import', specifier)] ?? '']?.format === 'converted';
      if (compiled !== undefined)
        modules[importer] = { ...compiled, code: await withLiveImports(compiled.code, isConverted) };
    }
    const found = { packageFiles, missing, usesProvided, convertsImports };
    return { form, modules, imports, ...found, files: [...formats.keys()], copied: copies[0]?.file, isComplete };
  }

  async #walk(form: Form, converted: ReadonlySet<string>): Promise<ImportWalk> {
    const walk = new ImportWalk(this.#finder, { entry: this.#entry, form, converted });
    await walk.addEntry();
    return walk;
  }

  async #modulesOf(formats: ReadonlyMap<string, Format>, form: Form): Promise<Record<string, CompiledModule>> {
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
