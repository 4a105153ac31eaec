/**
 * Generates the layout of a project from a seed: its package type, its tsconfig.json, its modules and their imports.
 */
import type { Prng } from '../../../src/base/prng.ts';

export type ModuleSystem = 'esm' | 'commonjs';
type Extension = 'js' | 'mjs' | 'cjs' | 'ts' | 'mts' | 'cts';
type PackageType = 'module' | 'commonjs' | undefined;

export interface Module {
  readonly id: string;
  /** Relative to the project. */
  readonly path: string;
  readonly isTypeScript: boolean;
  /** The syntax of its imports and exports. CommonJS in TypeScript is `import x = require()` and `export =`. */
  readonly syntax: ModuleSystem;
  /** The module system that Node.js or tsx derives from its extension and package. */
  readonly system: ModuleSystem;
}

export interface Import {
  readonly from: Module;
  readonly to: Module;
  /** A cyclic import leads back to an importer. Lazy and computed imports run inside `work`. */
  readonly kind: 'static' | 'cyclic' | 'lazy' | 'computed';
}

export interface Tsconfig {
  /** The folder of the file, relative to the project. All modules are below it. */
  readonly folder: string;
  readonly isInherited: boolean;
  readonly hasAlias: boolean;
  readonly options: Readonly<Record<string, string | boolean | undefined>>;
}

export interface Layout {
  readonly name: string;
  readonly isTypeScript: boolean;
  readonly packageType: PackageType;
  readonly tsconfig: Tsconfig | null;
  /** The folder of the modules that the alias `@lib/` names. */
  readonly libFolder: string;
  /** The first module is the entry. */
  readonly modules: readonly Module[];
  readonly imports: readonly Import[];
}

export function pick<T>(prng: Prng, items: readonly T[]): T {
  return items[prng.integer(0, items.length)]!;
}

export function generateLayout(name: string, prng: Prng): Layout {
  const isTypeScript = prng.chance(0.7);
  const packageType = pick<PackageType>(prng, ['module', 'module', 'commonjs', undefined, undefined]);
  const jobFolder = `jobs/${name}`;
  const tsconfig = isTypeScript && prng.chance(0.8) ? generateTsconfig(jobFolder, prng) : null;
  const libFolder = tsconfig?.folder === jobFolder || prng.chance(0.3) ? `${jobFolder}/lib` : 'lib';
  const usual = isTypeScript ? 'ts' : 'js';
  const others: Extension[] = isTypeScript ? ['mts', 'cts', 'js', 'mjs', 'cjs'] : ['mjs', 'cjs'];
  const otherShare = pick(prng, [0, 0.3, 0.6]);
  const modules = Array.from({ length: prng.integer(3, 9) }, (_, at) => {
    const extension = at > 0 && prng.chance(otherShare) ? pick(prng, others) : usual;
    const id = at === 0 ? 'index' : `m${at}`;
    const folder = at === 0 || prng.chance(0.4) ? jobFolder : libFolder;
    return {
      id,
      path: `${folder}/${id}.${extension}`,
      isTypeScript: extension.endsWith('ts'),
      ...chooseSystems(extension, packageType, isTypeScript, prng),
    };
  });
  return { name, isTypeScript, packageType, tsconfig, libFolder, modules, imports: generateImports(modules, prng) };
}

function generateTsconfig(jobFolder: string, prng: Prng): Tsconfig {
  return {
    folder: prng.chance(0.2) ? jobFolder : '.',
    isInherited: prng.chance(0.3),
    hasAlias: prng.chance(0.5),
    options: {
      target: pick(prng, ['ES2020', 'ES2022', undefined]),
      experimentalDecorators: prng.chance(0.6),
      useDefineForClassFields: pick(prng, [true, false, undefined]),
    },
  };
}

function chooseSystems(
  extension: Extension,
  packageType: PackageType,
  usesTsx: boolean,
  prng: Prng,
): Pick<Module, 'syntax' | 'system'> {
  const isEsm = extension.startsWith('m') || (!extension.startsWith('c') && packageType === 'module');
  if (isEsm) return { syntax: 'esm', system: 'esm' };
  if (extension.endsWith('ts')) return { syntax: prng.chance(0.8) ? 'esm' : 'commonjs', system: 'commonjs' };
  // If the package has no type, Node.js detects the syntax of a file, and tsx compiles the file to CommonJS.
  const syntax = extension === 'js' && packageType === undefined && prng.chance(0.3) ? 'esm' : 'commonjs';
  return { syntax, system: usesTsx ? 'commonjs' : syntax };
}

/** Returns true if the module may use `require`, `module` and `__dirname`. */
export function hasRequire({ system, syntax, isTypeScript }: Module): boolean {
  return system === 'commonjs' && (isTypeScript || syntax === 'commonjs');
}

/** Returns true if no CommonJS file loads the module synchronously, which would rule out top-level `await`. */
export function mayAwait(module: Module, imports: readonly Import[]): boolean {
  return [...importersOf(module, imports)].every(({ system }) => system === 'esm');
}

/**
 * Returns true if a `require()` inside `work` may load the module. With top-level `await`, Node.js and tsx throw there.
 */
export function mayBeRequiredLater(module: Module, imports: readonly Import[]): boolean {
  const importers = importersOf(module, imports);
  return imports.some(
    ({ from, to, kind }) => (kind === 'lazy' || kind === 'computed') && hasRequire(from) && importers.has(to),
  );
}

/** Returns the modules that the entry reaches without a computed path, and that no computed path leads to. */
export function namedModules({ modules, imports }: Layout): Module[] {
  const computed = new Set(imports.filter(({ kind }) => kind === 'computed').map(({ to }) => to));
  for (const module of computed) for (const { from, to } of imports) if (from === module) computed.add(to);
  return modules.filter((module, at) => at === 0 || !computed.has(module));
}

/** Returns the module, and all whose evaluation waits for it. */
function importersOf(module: Module, imports: readonly Import[]): Set<Module> {
  const importers = new Set([module]);
  for (const importer of importers) {
    for (const { from, to, kind } of imports) {
      if (to === importer && (kind === 'static' || kind === 'cyclic')) importers.add(from);
    }
  }
  return importers;
}

/** Each module has an importer before it, so the entry reaches all of them. */
function generateImports(modules: readonly Module[], prng: Prng): Import[] {
  const imports: Import[] = [];
  for (const [at, to] of modules.entries()) {
    if (at === 0) continue;
    const earlier = modules.slice(0, at);
    // JavaScript rarely imports TypeScript.
    const usual = earlier.filter((from) => from.isTypeScript || !to.isTypeScript || prng.chance(0.2));
    for (const from of new Set([pick(prng, usual), pick(prng, usual)])) {
      const kind = prng.chance(0.75) ? 'static' : pick(prng, ['lazy', 'computed'] as const);
      imports.push({ from, to, kind });
      const isAlike = from.system === to.system && from.syntax === to.syntax && from.isTypeScript === to.isTypeScript;
      if (kind === 'static' && isAlike && prng.chance(0.25)) imports.push({ from: to, to: from, kind: 'cyclic' });
    }
  }
  return imports;
}
