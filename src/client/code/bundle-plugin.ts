/**
 * A bundler plugin that rejects native modules and files that must not be sent. It also records the modules that may
 * read files next to their source.
 */
import { readFileSync, statSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { dirname, relative } from 'node:path';
import type { OnLoadResult, OnResolveArgs, OnResolveResult, Plugin, PluginBuild } from 'esbuild';
import { OF_THE_WORKER, packageNameIn } from '../../jobtype/code/compiler.ts';
import { asUnderTsx } from './as-under-tsx.ts';
import { SCRIPT_FILE } from './code-source.ts';
import { asksForPlace, withPlace } from './module-places.ts';
import { needs, type Package, type Packages } from './packages.ts';
import { isWithin } from './paths.ts';
import type { SendRules } from './send-rules.ts';
import { isUtf16, sourceText } from './source-text.ts';

const IS_INNER = Symbol('resolves for the plugin');
const NATIVE =
  'is a native module, which cannot be sent with a job: use a package without native code, or install the job as a job type ' +
  'on the workers (polaris node --jobs DIR)';

export class BundlePlugin {
  /** Sources of the modules that refer to their own location, by path. */
  readonly placed = new Map<string, string>();
  readonly #rules: SendRules;
  readonly #packages: Packages;
  readonly #linked = new Set<Package>();

  constructor(rules: SendRules, packages: Packages) {
    this.#rules = rules;
    this.#packages = packages;
  }

  get plugin(): Plugin {
    return {
      name: 'sent-code',
      setup: (build) => {
        build.onResolve({ filter: /^[^./#]/ }, (args) => this.#resolve(build, args));
        build.onLoad({ filter: /./, namespace: 'file' }, ({ path }) => this.#load(path));
      },
    };
  }

  /**
   * Returns the package that contains the file, or null for the user's own code. Workspace packages count as packages,
   * because git usually ignores their build output.
   */
  packageOf(path: string): Package | null {
    return this.#packages.of(path) ?? [...this.#linked].find(({ folder }) => isWithin(folder, path)) ?? null;
  }

  /**
   * Returns undefined to leave the import to the bundler, which then also applies the package.json and tsconfig.json of
   * the file.
   */
  async #resolve(build: PluginBuild, args: OnResolveArgs): Promise<OnResolveResult | undefined> {
    const { path, importer, resolveDir, kind } = args;
    if (args.pluginData === IS_INNER || isBuiltin(path) || /^\w+:/.test(path)) return undefined;
    const name = packageNameIn(path);
    if (OF_THE_WORKER.includes(name)) return { path, external: true };
    const found = await build.resolve(path, { importer, resolveDir, kind, pluginData: IS_INNER });
    const from = this.#packages.of(importer);
    // Packages load optional dependencies on demand, and tolerate their absence.
    const isOptional = from !== null && kind !== 'import-statement' && from.name !== name && !needs(from, name);
    if (found.errors.length > 0) return isOptional ? { path, external: true } : undefined;
    const target = this.#packages.of(found.path);
    if (target === null) {
      const linked = this.#packages.linked(found.path, name);
      if (linked !== null && !isWithin(linked.folder, this.#rules.root)) this.#linked.add(linked);
      return undefined;
    }
    if (isOptional && this.#packages.needsNative(target)) return { path, external: true };
    return this.#packages.isNative(target) ? { errors: [{ text: `${target.name} ${NATIVE}` }] } : undefined;
  }

  #load(path: string): OnLoadResult | undefined {
    const portable = this.#packages.portablePath(path);
    const own = relative(this.#rules.root, path);
    if (path.endsWith('.node')) return { errors: [{ text: `${this.#packages.of(path)?.name ?? own} ${NATIVE}` }] };
    const stats = statSync(path);
    const reason = this.packageOf(path) === null ? this.#rules.reason(path, stats) : this.#rules.ban(path, stats);
    if (reason !== null) return { errors: [{ text: this.#rules.needed(path, reason).detail }] };
    return loadSource(path, portable ?? own, portable !== null, this.placed);
  }
}

/**
 * Loads a script that needs decoding or rewriting. Returns undefined to let the bundler load the file.
 *
 * @param place the path that the module sees as its own
 * @param placed receives the source if the module refers to its own location
 */
export function loadSource(
  path: string,
  place: string,
  isPackage: boolean,
  placed: Map<string, string>,
): OnLoadResult | undefined {
  if (!SCRIPT_FILE.test(path)) return undefined;
  const bytes = readFileSync(path);
  const written = sourceText(bytes);
  const source = isPackage ? written : asUnderTsx(path, written);
  const loaded = { loader: 'default', resolveDir: dirname(path) } as const;
  if (!asksForPlace(source)) return isUtf16(bytes) || source !== written ? { ...loaded, contents: source } : undefined;
  placed.set(path, source);
  return { ...loaded, contents: withPlace(source, place, isPackage) };
}
