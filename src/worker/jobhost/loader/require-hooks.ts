/**
 * Lets `require` find the provided packages, and keeps it from loading a file that has changed. Node.js 20 has no public
 * hooks for it, so its loader is patched as tsx and ts-node do.
 */
import Module from 'node:module';
import type { PinnedFiles } from './pinned-files.ts';
import { providedFile } from './provided-packages.ts';

/** `paths` is set by `require.resolve()`. While there are import hooks, Node.js 24 passes it as undefined. */
interface Lookup {
  readonly paths?: readonly string[] | undefined;
}

interface Internals {
  _resolveFilename(specifier: string, parent: Module | null | undefined, isMain?: boolean, options?: Lookup): string;
  readonly prototype: { load(path: string, ...rest: unknown[]): unknown };
}

export function addRequireHooks(pinned: PinnedFiles): void {
  const loader = Module as unknown as Internals;
  const resolveAsNode = loader._resolveFilename;
  loader._resolveFilename = function (specifier, parent, isMain, options) {
    const importer = options?.paths === undefined ? parent?.filename : undefined;
    const provided = importer ? providedFile(specifier, importer, 'require') : null;
    return provided ?? resolveAsNode.call(this, specifier, parent, isMain, options);
  };
  const loadAsNode = loader.prototype.load;
  loader.prototype.load = function (path, ...rest) {
    pinned.beforeLoad(path);
    return loadAsNode.call(this, path, ...rest);
  };
}
