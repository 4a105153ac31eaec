/**
 * Builds the packages that a worker provides to job code (src/worker/jobhost/loader/provided-packages.ts).
 *
 * Each of their modules exports a part of the program, which bin/launcher.ts loads synchronously. In any other thread or
 * process, it exports the real package.
 */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { build, type Plugin } from 'esbuild';
import { PROVIDED_PARTS } from '../src/base/system/compiled-code.ts';
import { builtPath, PACKAGE_DIR } from '../src/base/system/package.ts';
import { PROVIDED_DIR, workersFolder } from '../src/worker/jobhost/loader/provided-packages.ts';
import { COMMON } from './build-options.ts';

const ARROW = 'apache-arrow';
const ARROW_MAIN = 'Arrow.node';
const ARROW_FILES = 'arrow-files';

/** The entry points of the parts, by their names in the program. */
export const PROVIDED_ENTRIES = {
  'provided-polarisd': 'src/index.ts',
  'provided-sinks': 'src/jobtype/sinks/index.ts',
  'provided-arrow': `node_modules/${ARROW}/${ARROW_MAIN}.mjs`,
  'provided-arrow-files': ARROW_FILES,
};

const quoted = JSON.stringify;

async function namesOf(specifier: string): Promise<string[]> {
  return Object.keys(await import(specifier));
}

/** The files of Arrow that its main module imports, without their extension. */
async function bundledArrowFiles(): Promise<string[]> {
  const entryPoints = [PROVIDED_ENTRIES['provided-arrow']];
  const { metafile } = await build({ ...COMMON, entryPoints, format: 'esm', write: false, metafile: true });
  return Object.keys(metafile.inputs).flatMap((path) => /apache-arrow\/(.+)\.mjs$/.exec(path)?.[1] ?? []);
}

/** Makes the part that exports each file of Arrow. It names their exports, since a namespace would slow all threads. */
export const arrowFiles: Plugin = {
  name: ARROW_FILES,
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^arrow-files$/ }, ({ path }) => ({ path, namespace: ARROW_FILES }));
    onLoad({ filter: /.*/, namespace: ARROW_FILES }, async () => {
      // The files import each other in cycles, which work only if the main module is evaluated first.
      await import(ARROW);
      const lines = (await bundledArrowFiles()).map(async (file, at) => {
        const names = await namesOf(`${ARROW}/${file}`);
        return `import { ${names.map((name) => `${name} as _${at}${name}`)} } from '${ARROW}/${file}';
          files[${quoted(file)}] = { ${names.map((name) => `${name}: _${at}${name}`)} };`;
      });
      return {
        contents: ['export const files = {};', ...(await Promise.all(lines))].join('\n'),
        resolveDir: PACKAGE_DIR,
      };
    });
  },
};

export async function writeProvidedPackages(): Promise<void> {
  const part = (name: keyof typeof PROVIDED_ENTRIES): string =>
    `globalThis[Symbol.for('${PROVIDED_PARTS}')]?.('./${name}.js')`;
  const built = (path: string): string => quoted(relative(join(PROVIDED_DIR, 'polarisd'), builtPath(path)));
  const ofPolaris = async (entry: string, source: string, bundled: string): Promise<void> => {
    const names = await namesOf(`../${source}.ts`);
    writeModule(`polarisd/${entry}`, names, `${bundled} ?? require(${built(`${source}.js`)})`);
  };
  await ofPolaris('index', 'src/index', part('provided-polarisd'));
  await ofPolaris('sinks', 'src/jobtype/sinks/index', part('provided-sinks'));
  write('polarisd/testing.mjs', `export * from ${built('src/client/testing/index.js')};`);
  write('polarisd/testing.cjs', `module.exports = require(${built('testing/index.cjs')});`);

  // The library imports the ES modules of Arrow, so its CommonJS build would be a second copy.
  const real = (file: string): string => `require(require.resolve('${ARROW}/${file}').replace(/js$/, 'mjs'))`;
  writeModule(`${ARROW}/index`, await namesOf(ARROW), `${part('provided-arrow')} ?? ${real(ARROW_MAIN)}`);
  const bundled = await bundledArrowFiles();
  for (const name of readdirSync(workersFolder(ARROW), { recursive: true, encoding: 'utf8' })) {
    const [, file] = /^(?!node_modules\/|bin\/)(.+)\.mjs$/.exec(name) ?? [];
    if (file === undefined) continue;
    const inThread = bundled.includes(file) ? `${part('provided-arrow-files')}.files[${quoted(file)}] ?? ` : '';
    writeModule(`${ARROW}/${file}`, await namesOf(`${ARROW}/${file}`), inThread + real(file));
  }

  const entryOf = (name: string) => ({ import: `./${name}.mjs`, require: `./${name}.cjs` });
  for (const name of ['polarisd', ARROW]) {
    write(`${name}/package.json`, quoted({ exports: { '.': entryOf('index'), './*': entryOf('*') } }));
  }
}

/** @param exported an expression for all exports */
function writeModule(path: string, names: readonly string[], exported: string): void {
  const own = quoted(`./${path.split('/').at(-1)}.cjs`);
  const require = "process.getBuiltinModule('node:module').createRequire(import.meta.url)";
  write(`${path}.cjs`, `module.exports = ${exported};`);
  write(`${path}.mjs`, `export const { ${names.join(', ')} } = ${require}(${own});`);
}

function write(path: string, text: string): void {
  const file = join(PROVIDED_DIR, path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, `${text}\n`);
}
