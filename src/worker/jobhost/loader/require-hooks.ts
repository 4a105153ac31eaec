/**
 * Lets `require` load the sources of a snapshot and the provided packages. Node.js 20 has no public hooks for it, so its
 * loader is patched as tsx and ts-node do.
 */
import Module, { createRequire, isBuiltin } from 'node:module';
import { dirname } from 'node:path';
import { pathToFileURL } from 'node:url';
import { types } from 'node:util';
import { errorCodeOf } from '../../../base/errors.ts';
import { addNamesToDefault, isObject } from './default-imports.ts';
import type { ModuleFinder } from './module-finder.ts';
import { listNamesOnDefault, mayMeanAllExports, type PassedImport, passingWarning } from './passed-imports.ts';
import { type CommonJsHelpers, HELPERS } from './source-compiler.ts';
import { declaredType, isOwnFile } from './source-files.ts';

interface LoadingModule {
  exports: unknown;
  _compile(code: string, path: string, format: 'commonjs' | 'module'): void;
}

type Load = (module: LoadingModule, path: string) => void;

/** `paths` is set by `require.resolve()`. While there are import hooks, Node.js 24 passes it as undefined. */
interface Lookup {
  readonly paths?: readonly string[] | undefined;
}

interface Internals {
  _resolveFilename(specifier: string, parent: Module | null | undefined, isMain?: boolean, options?: Lookup): string;
  _load(specifier: string, parent: Module | null | undefined, ...rest: unknown[]): unknown;
  readonly _extensions: Record<string, Load | undefined>;
}

const UNLINKED: readonly unknown[] = ['ERR_UNKNOWN_FILE_EXTENSION', 'ERR_MODULE_NOT_FOUND'];

type Warn = (warning: string) => void;

export function addRequireHooks(finder: ModuleFinder, warn: Warn): void {
  const loader = Module as unknown as Internals;
  const resolveAsNode = loader._resolveFilename;
  loader._resolveFilename = function (specifier, parent, isMain, options) {
    const importer = parent?.filename;
    const asNode = (): string => resolveAsNode.call(this, specifier, parent, isMain, options);
    if (!importer || isBuiltin(specifier) || options?.paths !== undefined) return asNode();
    const found = finder.find(specifier, importer, 'require');
    try {
      return found ?? asNode();
    } catch (thrown) {
      const missing = finder.findMissing(specifier, importer, 'require');
      if (missing === null) throw thrown;
      return missing;
    }
  };
  if (!finder.hasSources && finder.snapshot.lateList === undefined) return;

  // Node.js caches what a specifier means in a folder, but it may mean another file to a source than to a script.
  const loadAsNode = loader._load;
  loader._load = function (specifier, parent, ...rest) {
    const importer = parent?.filename;
    const found = importer && !isBuiltin(specifier) ? finder.find(specifier, importer, 'require') : null;
    return loadAsNode.call(this, found ?? specifier, parent, ...rest);
  };

  const evaluate = evaluator(finder.snapshot.form === 'commonjs', warn);
  const loadScript = loader._extensions['.js'];
  // Node.js gives files with any other extension to the loader of `.js`.
  for (const extension of ['.js', '.json', ...(finder.hasSources ? ['.ts', '.tsx'] : [])]) {
    const loadFile = loader._extensions[extension] ?? loadScript;
    loader._extensions[extension] = (module, path) => {
      finder.noteImported(path);
      const compiled = finder.moduleAt(path, 'require');
      if (compiled?.format === 'json') module.exports = JSON.parse(compiled.code);
      else if (compiled?.format === 'module') module._compile(compiled.code, path, 'module');
      else if (compiled !== null) evaluate(module, path, compiled.code);
      else {
        try {
          loadFile?.(module, path);
        } catch (thrown) {
          // Node.js 20 links a required ES module without the hooks. It fails before any of its code runs.
          const needsHooks =
            finder.hasSources && UNLINKED.includes(errorCodeOf(thrown)) && declaredType(path) === 'module';
          if (!needsHooks || !isOwnFile(path)) throw thrown;
          evaluate(module, path, finder.compile(path, 'require').code);
        }
      }
    };
  }
}

/** @param isAsTsx a default import follows the mark `__esModule` of any module */
function evaluator(isAsTsx: boolean, warn: Warn): (module: LoadingModule, path: string, code: string) => void {
  const loading = new Set<LoadingModule>();
  const ofSources = new WeakSet<object>();
  const isDefaultIn = (importer: string, exported: unknown, passed: PassedImport | undefined): boolean => {
    if (isAsTsx || !isObject(exported) || types.isModuleNamespaceObject(exported)) return false;
    if (ofSources.has(exported) || [...loading].some((module) => module.exports === exported)) return false;
    if (passed === undefined || !mayMeanAllExports(exported, passed)) return !addNamesToDefault(exported);
    if (listNamesOnDefault(exported)) return false;
    // A source that reads `x.default` expects all exports.
    if (!passed.names.includes('default')) warn(passingWarning(importer, passed));
    return true;
  };
  return (module, path, code) => {
    const helpers: CommonJsHelpers = {
      meta: metaOf(path),
      isDefault: (exported, passed) => isDefaultIn(path, exported, passed),
    };
    Object.defineProperty(module, Symbol.for(HELPERS), { value: helpers });
    loading.add(module);
    try {
      module._compile(code, path, 'commonjs');
    } finally {
      loading.delete(module);
    }
    if (isObject(module.exports)) ofSources.add(module.exports);
  };
}

function metaOf(filename: string): object {
  const url = pathToFileURL(filename).href;
  const resolve = (specifier: string): string =>
    /^(?:\.|\/|\w+:)/.test(specifier)
      ? new URL(specifier, url).href
      : pathToFileURL(createRequire(url).resolve(specifier)).href;
  return { url, filename, dirname: dirname(filename), resolve };
}
