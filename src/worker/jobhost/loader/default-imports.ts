/**
 * Lets one value serve both readings of `import x from 'compiled-package'`: an ES module gets all exports and calls
 * `x.default()`, whereas tsx gets the default export and calls `x()`. This concerns the sources that tsx runs as
 * CommonJS, whichever module system they have here.
 */
import { readFileSync } from 'node:fs';
import { initSync, parse } from 'cjs-module-lexer';
import { orNull } from '../../../base/failures/or-null.ts';
import type { Snapshot } from './snapshot.ts';
import { declaredType } from './source-files.ts';

/** Marks the URL of an ES module that exports a CommonJS file with such a value as its default. */
export const WITH_BOTH_DEFAULTS = '?polaris-default';

/** The key of the global function that makes the value. It is global, since the import hooks may run in another thread. */
const HELPER = 'polaris.bothDefaults';

/** A default import as the compiler prints it, with its local name and its specifier. */
const DEFAULT_IMPORT = /^import (?:\{[^}]*\bdefault as )?([\w$]+)[^"]*"([^"]+)";/gm;

/**
 * Finds the default imports that a source calls or extends, if it runs as an ES module. Any other keeps the object with
 * all exports, whose keys a program may list.
 */
export class DefaultImports {
  readonly #modules: Snapshot['modules'];
  readonly #specifiers = new Map<string, readonly string[]>();

  constructor({ modules }: Snapshot) {
    this.#modules = modules;
  }

  /** @param file what the specifier leads to */
  needsBoth(specifier: string, importer: string, file: string): boolean {
    return !(file in this.#modules) && this.#specifiersOf(importer).includes(specifier) && isCommonJs(file);
  }

  #specifiersOf(importer: string): readonly string[] {
    const compiled = this.#modules[importer];
    if (compiled?.format !== 'module') return [];
    let specifiers = this.#specifiers.get(importer);
    if (specifiers === undefined) {
      const { code } = compiled;
      const called = [...code.matchAll(DEFAULT_IMPORT)].filter(([, name = '']) => isCalled(name, code));
      const found = called.map(([, , specifier = '']) => specifier);
      specifiers = found.length === 0 || declaredType(importer) === 'module' ? [] : found;
      this.#specifiers.set(importer, specifiers);
    }
    return specifiers;
  }
}

function isCalled(name: string, code: string): boolean {
  const escaped = name.replaceAll('$', '\\$');
  return new RegExp(`(?<![\\w$.])${escaped}\\(| extends ${escaped} `).test(code);
}

/** The lexer throws at the syntax of an ES module, which Node.js detects in a package without a type. */
function isCommonJs(file: string): boolean {
  if (!/\.c?js$/.test(file) || declaredType(file) === 'module') return false;
  initSync();
  return orNull(() => parse(readFileSync(file, 'utf8'))) !== null;
}

/** @param url ends with WITH_BOTH_DEFAULTS */
export function moduleWithBothDefaults(url: string): string {
  const real = JSON.stringify(url.slice(0, -WITH_BOTH_DEFAULTS.length));
  return [
    `import all from ${real};`,
    `const main = globalThis[Symbol.for('${HELPER}')](all);`,
    'export { main as default };',
    `export * from ${real};`,
  ].join('\n');
}

export function provideBothDefaults(): void {
  const value = (all: unknown): unknown =>
    typeof all === 'object' && all !== null && addNamesToDefault(all) ? Reflect.get(all, 'default') : all;
  Object.defineProperty(globalThis, Symbol.for(HELPER), { value });
}

/** Returns false if the module was not compiled from an ES module, or if its default export cannot serve both. */
export function addNamesToDefault(exported: object): boolean {
  if (!Reflect.get(exported, '__esModule')) return false;
  const value: unknown = Reflect.get(exported, 'default');
  if (!isObject(value) || !Object.isExtensible(value)) return false;
  const names = exportedNames(exported);
  if (names.some((name) => name in value && Reflect.get(value, name) !== Reflect.get(exported, name))) return false;
  for (const name of names.filter((one) => !(one in value))) {
    Object.defineProperty(value, name, {
      get: () => Reflect.get(exported, name),
      set(this: object, given: unknown) {
        Object.defineProperty(this, name, { value: given, writable: true, enumerable: true, configurable: true });
      },
      configurable: true,
    });
  }
  return true;
}

export function exportedNames(exported: object): string[] {
  return Object.keys(exported).filter((name) => name !== '__esModule');
}

export function isObject(value: unknown): value is object {
  return Object(value) === value;
}
