/**
 * Lets `import` load the sources of a snapshot and the provided packages. These hooks are synchronous, but pass on the
 * promises of the hooks after them, so they serve both `module.register` and `module.registerHooks`.
 */
import { readFileSync } from 'node:fs';
import { createRequire, isBuiltin } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { initSync, parse } from 'cjs-module-lexer';
import { orNull } from '../../../base/failures/or-null.ts';
import { moduleWithBothDefaults, WITH_BOTH_DEFAULTS } from './default-imports.ts';
import type { ModuleFinder } from './module-finder.ts';
import { ALL_EXPORTS, type CompiledModule } from './snapshot.ts';
import { isJson } from './source-compiler.ts';

export interface Context {
  readonly parentURL?: string | undefined;
  readonly conditions?: Iterable<string>;
  readonly importAttributes?: { readonly type?: string };
}

type Later<T> = T | Promise<T>;
type Hook<Result> = (
  name: string,
  context: Context,
  next: (name: string, context: Context) => Later<Result>,
) => Later<Result>;

export interface Resolved {
  readonly url: string;
  readonly shortCircuit?: boolean;
  readonly importAttributes?: { readonly type: string };
}

export interface ImportHooks {
  readonly resolve: Hook<Resolved>;
  readonly load: Hook<object>;
}

/** An import that has been resolved, by the paths of both files. */
export type ImportEdge = readonly [importer: string, file: string];

/**
 * @param finderNow returns null while the thread has no job type
 * @param observe is called for each import of a file
 */
export function importHooks(finderNow: () => ModuleFinder | null, observe: (edge: ImportEdge) => void): ImportHooks {
  const finderFor = ({ conditions = ['import'] }: Context): ModuleFinder | null =>
    [...conditions].includes('import') ? finderNow() : null;
  return {
    resolve(specifier, context, next) {
      const finder = finderFor(context);
      const importer = pathOf(context.parentURL);
      if (finder === null || importer === null || isBuiltin(specifier)) return next(specifier, context);
      const [suffix = ''] = /(?<=.)[?#].*/.exec(specifier) ?? [];
      const at = (file: string): Resolved => ({ url: pathToFileURL(file).href + suffix, shortCircuit: true });
      const resolved = (result: Resolved): Resolved => {
        const file = pathOf(result.url);
        if (file === null) return result;
        observe([importer, file]);
        finder.noteImported(file);
        if (suffix === '' && finder.defaultImports.needsBoth(specifier, importer, file))
          return { ...result, url: result.url + WITH_BOTH_DEFAULTS };
        const isLenient = finder.hasSources || importer in finder.snapshot.imports;
        return isLenient && isJson(file) ? { ...result, importAttributes: { type: 'json' } } : result;
      };
      const missing = (thrown: unknown): Resolved => {
        const file = finder.findMissing(specifier, importer, 'import');
        if (file === null) throw thrown;
        return resolved(at(file));
      };
      const found = finder.find(specifier, importer, 'import');
      if (found !== null) return resolved(at(found));
      try {
        const result = next(specifier, context);
        return result instanceof Promise ? result.then(resolved, missing) : resolved(result);
      } catch (thrown) {
        return missing(thrown);
      }
    },
    load(url, context, next) {
      if (url.endsWith(WITH_BOTH_DEFAULTS))
        return { format: 'module', source: moduleWithBothDefaults(url), shortCircuit: true };
      const [finder, path] = [finderFor(context), pathOf(url)];
      const compiled = path === null ? null : finder?.moduleAt(path, 'import');
      if (finder === null || path === null || !compiled) return next(url, context);
      const source = compiled.format === 'module' ? compiled.code : facadeOf(path, compiled, finder);
      return { format: 'module', source, shortCircuit: true };
    },
  };
}

function pathOf(url: string | undefined): string | null {
  return url?.startsWith('file:') === true ? fileURLToPath(url) : null;
}

/** An ES module that exports what `require` gives for a source, so that both module systems share one instance. */
function facadeOf(path: string, compiled: CompiledModule, finder: ModuleFinder): string {
  const names = [...exportsOf(path, finder, new Set())].filter(
    (name) => name !== 'default' && !/\p{Surrogate}/u.test(name),
  );
  const quoted = JSON.stringify;
  const isConverted = compiled.format === 'converted';
  return [
    `const all = process.getBuiltinModule('node:module').createRequire(${quoted(path)})(${quoted(path)});`,
    `const main = ${compiled.format === 'json' ? 'all' : 'all?.__esModule ? all.default : all'};`,
    `export { main as default, all as ${ALL_EXPORTS} };`,
    ...names.map((name, at) => `const _${at} = all[${quoted(name)}]; export { _${at} as ${quoted(name)} };`),
    // The exports above are copies. `await import()` follows this one, and gets the variables themselves.
    isConverted && !names.includes('then') ? 'export const then = (resolve) => resolve(all);' : '',
  ].join('\n');
}

/** The names that a CommonJS module exports, as Node.js would detect them. */
function exportsOf(path: string, finder: ModuleFinder, visited: Set<string>): Set<string> {
  if (visited.has(path)) return new Set();
  visited.add(path);
  const compiled = finder.moduleAt(path, 'require');
  if (compiled?.format === 'json') {
    const value: unknown = JSON.parse(compiled.code);
    return new Set(typeof value === 'object' && value !== null && !Array.isArray(value) ? Object.keys(value) : []);
  }
  initSync();
  const { exports = [], reexports = [] } = orNull(() => parse(compiled?.code ?? readFileSync(path, 'utf8'))) ?? {};
  const inherited = reexports.flatMap((specifier) => {
    const file = finder.find(specifier, path, 'require') ?? orNull(() => createRequire(path).resolve(specifier));
    return file === null || isBuiltin(file) ? [] : [...exportsOf(file, finder, visited)];
  });
  return new Set([...exports, ...inherited]);
}
