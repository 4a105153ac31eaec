/**
 * Bundles the user's own modules for a function that runs in place (jobtype/code/in-place.ts), and leaves its packages
 * to Node.js.
 *
 * The bundler accepts packages that Node.js refuses, such as TypeScript sources, or ES modules that import without an
 * extension. Those are bundled, as for a cluster.
 */
import { once } from 'node:events';
import { dirname, relative, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Worker } from 'node:worker_threads';
import type { OnResolveArgs, OnResolveResult, Plugin, PluginBuild } from 'esbuild';
import { linkedModule, OF_THE_WORKER, packageNameIn } from '../../jobtype/code/compiler.ts';
import { digestOf } from '../../jobtype/code/fingerprint.ts';
import { IN_PLACE_ENTRY, inPlaceHeader, ORIGIN_URL } from '../../jobtype/code/in-place.ts';
import { type Bundled, buildFunction, type FunctionEntry, withoutComments } from './bundle.ts';
import { loadSource } from './bundle-plugin.ts';
import { SCRIPT_ARGUMENT } from './code-source.ts';
import { namedFiles } from './module-places.ts';
import { type Package, Packages } from './packages.ts';
import { commonFolder } from './paths.ts';
import { COMPUTED_IMPORT } from './second-copies.ts';

/** Conditions of `exports` that Node.js adds to the bundler's. Both must choose the same file of a package. */
const NODE_CONDITIONS = ['node-addons', 'module-sync'];
const LOADED_BY_NODE = /\.(?:[cm]?js|node)$/;
const IS_INNER = Symbol('resolves for the plugin');
/** Namespace for stub modules that re-export the result of `require`, to which the bundler adds its usual interop. */
const REQUIRED = 'required';

/**
 * Script that tests whether Node.js can link modules. Node.js links a whole graph before it evaluates the first module,
 * so the `throw` ends the import before any package runs.
 */
const LINK_CHECK = `const { parentPort, workerData } = require('node:worker_threads');
  const links = (url) => {
    const source = 'import "data:text/javascript,throw null"; import ' + JSON.stringify(url);
    return import('data:text/javascript,' + encodeURIComponent(source)).catch((thrown) => thrown === null);
  };
  Promise.all(workerData.map(links)).then((answers) => parentPort.postMessage(answers));`;

/** @param origin real path @throws PolarisError BAD_CODE with file and line */
export async function bundleInPlace(entry: FunctionEntry, origin: string): Promise<Bundled> {
  const plugin = new InPlacePlugin(origin);
  const build = () => buildFunction(entry, { absWorkingDir: origin, conditions: NODE_CONDITIONS }, plugin.plugin);
  let built = await build();
  // Each round bundles at least one more of the installed files.
  while (await plugin.rejectUnlinkable()) built = await build();
  const own = Object.keys(built.metafile.inputs).filter((path) => !path.startsWith(`${REQUIRED}:`));
  const named = [...plugin.placed].flatMap(([module, source]) => namedFiles(module, source, () => true));
  const header = inPlaceHeader({
    modules: own.sort(),
    scripts: named.flatMap(({ path }) => (SCRIPT_ARGUMENT.test(path) ? relative(origin, path) : [])).sort(),
    packages: plugin.versions(),
    hasComputedImport: COMPUTED_IMPORT.test(built.code),
  });
  const base = commonFolder(
    origin,
    own.map((path) => resolve(origin, path)),
  );
  const text = linkedModule(header, built, origin, (path) => relative(base, path));
  return {
    files: [{ path: IN_PLACE_ENTRY, content: Buffer.from(text), executable: false }],
    syntax: { [digestOf(text)]: digestOf(header + (await withoutComments(built.code))) },
  };
}

class InPlacePlugin {
  /** Sources of the modules that refer to their own location, by path. */
  readonly placed = new Map<string, string>();
  readonly #origin: string;
  readonly #packages = new Packages();
  readonly #imported = new Set<Package>();
  /** For the ES modules of packages, by path: whether Node.js can link them. Null until that is checked. */
  readonly #links = new Map<string, boolean | null>();

  constructor(origin: string) {
    this.#origin = origin;
  }

  get plugin(): Plugin {
    return {
      name: 'in-place',
      setup: (build) => {
        build.onResolve({ filter: /./, namespace: REQUIRED }, ({ path }) => ({ path, external: true }));
        build.onResolve({ filter: /^[^.]|\/node_modules\/|\.node$/ }, (args) => this.#resolve(build, args));
        build.onLoad({ filter: /./, namespace: REQUIRED }, ({ path }) => ({
          contents: `module.exports = require(${JSON.stringify(`./${path}`)});`,
        }));
        build.onLoad({ filter: /./, namespace: 'file' }, ({ path }) =>
          loadSource(path, relative(this.#origin, path), false, this.placed),
        );
      },
    };
  }

  versions(): Record<string, string> {
    const all = [...this.#packages.withDependencies(this.#imported)];
    const versions = all.map(({ folder, version = '' }) => [relative(this.#origin, folder), version]);
    return Object.fromEntries(versions.sort());
  }

  /** Checks the ES modules that the last build has found. Returns whether the next build must bundle one of them. */
  async rejectUnlinkable(): Promise<boolean> {
    const paths = [...this.#links].flatMap(([path, links]) => (links === null ? path : []));
    if (paths.length === 0) return false;
    const workerData = paths.map((path) => pathToFileURL(path).href);
    const thread = new Worker(LINK_CHECK, { eval: true, workerData, execArgv: ['--no-warnings'] });
    const [answers] = (await once(thread, 'message')) as [boolean[]];
    for (const [at, path] of paths.entries()) this.#links.set(path, answers[at] === true);
    return answers.includes(false);
  }

  /** Returns undefined to let the bundler resolve the import. */
  async #resolve(build: PluginBuild, args: OnResolveArgs): Promise<OnResolveResult | undefined> {
    const { path, importer, resolveDir, kind } = args;
    if (args.pluginData === IS_INNER || kind === 'entry-point') return undefined;
    const name = packageNameIn(path);
    if (OF_THE_WORKER.includes(name)) return { path, external: true };
    const found = await build.resolve(path, { importer, resolveDir, kind, pluginData: IS_INNER });
    // Packages load optional dependencies on demand, and tolerate their absence.
    const isOptional = this.#packages.of(importer) !== null && kind !== 'import-statement';
    if (found.errors.length > 0) return isOptional ? { path, external: true } : undefined;
    if (found.namespace !== 'file' || !LOADED_BY_NODE.test(found.path)) return undefined;
    const target = this.#packages.of(found.path) ?? this.#linkedNative(found.path, name);
    const fromOrigin = relative(this.#origin, found.path);
    if (found.path.endsWith('.node')) return { path: fromOrigin, namespace: REQUIRED };
    if (target === null || this.#links.get(found.path) === false) return undefined;
    this.#imported.add(target);
    if (!(await isModule(build, found.path))) return { path: fromOrigin, namespace: REQUIRED };
    if (!this.#links.has(found.path)) this.#links.set(found.path, null);
    if (kind === 'require-call') return { path: fromOrigin, namespace: REQUIRED };
    return { path: `${ORIGIN_URL}/${fromOrigin.split('/').map(encodeURIComponent).join('/')}`, external: true };
  }

  /** Returns the file's workspace package if it is native. Other workspace packages count as the user's own code. */
  #linkedNative(path: string, name: string): Package | null {
    const linked = this.#packages.linked(dirname(path), name);
    return linked !== null && this.#packages.isNative(linked) ? linked : null;
  }
}

/** Returns true for an ES module. A file with a syntax error gives false, and Node.js reports the error later. */
async function isModule({ esbuild }: PluginBuild, path: string): Promise<boolean> {
  const options = { write: false, metafile: true, logLevel: 'silent' } as const;
  const built = await esbuild.build({ ...options, entryPoints: [path] }).catch(() => null);
  return Object.values(built?.metafile.inputs ?? {}).some(({ format }) => format === 'esm');
}
