/**
 * Compiles the user's files of an installed job type into one module, like sent code. This is the last resort for a type
 * that neither Node.js nor tsx would load, such as one that reads a variable of a cycle before it is set.
 *
 * Packages stay where they are: the module imports them by the paths at which Node.js finds them from each source.
 */
import { readFile } from 'node:fs/promises';
import { dirname, isAbsolute, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { OnResolveArgs, OnResolveResult, Plugin } from 'esbuild';
import { PolarisError } from '../../../base/errors.ts';
import { shellWord } from '../../../base/text/shell.ts';
import { compileType, linkedModule, packageNameIn } from '../../../jobtype/code/compiler.ts';
import { providedFile } from './provided-packages.ts';
import type { Snapshot } from './snapshot.ts';
import { isJson } from './source-compiler.ts';
import { hasSourceExtension } from './source-files.ts';

const SCRIPT_FILES = /\.[cm]?js$/;
const IS_INNER = Symbol('resolves for a plugin');
const PLACE = '__polarisPlace';

/**
 * @param entry real path
 * @param withScripts the user's JavaScript becomes part of the bundle too
 * @throws Error that names file and line
 */
export async function bundleInstalled(
  entry: string,
  withScripts: boolean,
): Promise<Pick<Snapshot, 'modules' | 'bundled'>> {
  const root = dirname(entry);
  const built = await compileType(entry, {
    absWorkingDir: root,
    target: `node${process.versions.node}`,
    keepNames: true,
    define: {
      'import.meta.url': `${PLACE}.url`,
      'import.meta.dirname': `${PLACE}.dirname`,
      'import.meta.filename': `${PLACE}.filename`,
      __dirname: `${PLACE}.dirname`,
      __filename: `${PLACE}.filename`,
    },
    plugins: [packagesOutside(withScripts), OWN_PLACES],
  }).catch((cause: unknown) => {
    throw cause instanceof PolarisError ? new Error(cause.detail, { cause }) : cause;
  });
  const header = "const require = process.getBuiltinModule('node:module').createRequire(import.meta.url);";
  const code = linkedModule(header, built, root, (source) => pathToFileURL(source).href);
  const bundled = Object.keys(built.metafile.inputs).map((path) => resolve(root, path));
  return { modules: { [entry]: { format: 'module', code } }, bundled };
}

const packagesOutside = (withScripts: boolean): Plugin => ({
  name: 'packages-outside',
  setup(build) {
    build.onResolve({ filter: /.*/ }, async (args): Promise<OnResolveResult | undefined> => {
      const { path, importer, resolveDir, kind } = args;
      if (kind === 'entry-point' || args.pluginData === IS_INNER) return undefined;
      const isRequired = kind.startsWith('require');
      const outside = (file: string) => ({ path: isRequired ? file : pathToFileURL(file).href, external: true });
      const provided = providedFile(path, `${resolveDir}/`, isRequired ? 'require' : 'import');
      if (provided !== null) return outside(provided);
      const isOwn = path.startsWith('.') || isAbsolute(path);
      const found = await build.resolve(path, { importer, resolveDir, kind, pluginData: IS_INNER });
      if (found.errors.length > 0) return isOwn ? undefined : { errors: [{ text: missingPackage(args) }] };
      if (!isAbsolute(found.path) || found.namespace !== 'file') return { path: found.path, external: found.external };
      const isBundled =
        (withScripts && isOwn && SCRIPT_FILES.test(found.path)) || hasSourceExtension(found.path) || isJson(found.path);
      return isBundled ? undefined : outside(found.path);
    });
  },
});

/**
 * Returns the error for a missing package. It advises installing above the job type's folder, since all files inside
 * are hashed.
 */
function missingPackage({ path, resolveDir }: OnResolveArgs): string {
  const name = packageNameIn(path);
  return `the package ${name} is missing: run "npm install ${shellWord(name)}" in ${dirname(resolveDir)}`;
}

/** Keeps `import.meta` and `__dirname` pointing to each file instead of the bundle. */
const OWN_PLACES: Plugin = {
  name: 'places',
  setup(build) {
    build.onLoad({ filter: /\.(?:[cm]?[jt]s|tsx)$/ }, async ({ path }) => {
      const place = JSON.stringify({ url: pathToFileURL(path).href, dirname: dirname(path), filename: path });
      const source = (await readFile(path, 'utf8')).replace(/^#!/, '//');
      return { contents: `var ${PLACE} = ${place}; ${source}`, loader: 'default', resolveDir: dirname(path) };
    });
  },
};
