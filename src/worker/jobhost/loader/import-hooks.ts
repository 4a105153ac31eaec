/**
 * Lets `import` find the provided packages, and keeps it from loading a file that has changed. These hooks are
 * synchronous, but pass on the promises of the hooks after them, so they serve both `module.register` and
 * `module.registerHooks`.
 */
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { PinnedFiles } from './pinned-files.ts';
import { providedFile } from './provided-packages.ts';

export interface Context {
  readonly parentURL?: string | undefined;
  readonly conditions?: Iterable<string>;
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
}

export interface ImportHooks {
  readonly resolve: Hook<Resolved>;
  readonly load: Hook<object>;
}

/** An import that has been resolved, by the paths of both files. The importer is null if it is no file. */
export type ImportEdge = readonly [importer: string | null, file: string];

/**
 * @param pinnedNow returns null while the thread has no job type
 * @param observe is called for each import of a file
 */
export function importHooks(pinnedNow: () => PinnedFiles | null, observe: (edge: ImportEdge) => void): ImportHooks {
  // The calls of `require` are left to require-hooks.ts.
  const pinnedFor = ({ conditions = ['import'] }: Context): PinnedFiles | null =>
    [...conditions].includes('import') ? pinnedNow() : null;
  return {
    resolve(specifier, context, next) {
      if (pinnedFor(context) === null) return next(specifier, context);
      const importer = pathOf(context.parentURL);
      const observed = (result: Resolved): Resolved => {
        const file = pathOf(result.url);
        if (file !== null) observe([importer, file]);
        return result;
      };
      const provided = importer === null ? null : providedFile(specifier, importer, 'import');
      if (provided !== null) return observed({ url: pathToFileURL(provided).href, shortCircuit: true });
      const result = next(specifier, context);
      return result instanceof Promise ? result.then(observed) : observed(result);
    },
    load(url, context, next) {
      const path = pathOf(url);
      if (path !== null) pinnedFor(context)?.beforeLoad(path);
      return next(url, context);
    },
  };
}

function pathOf(url: string | undefined): string | null {
  return url?.startsWith('file:') === true ? fileURLToPath(url) : null;
}
