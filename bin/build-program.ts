/**
 * Builds the program `polaris`, the job host, the threads of job code and the bundled job types. They have everything in
 * their own files. Those are CommonJS, because V8 can cache only that (bin/launcher.ts).
 */

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { type BuildOptions, type Metafile, type Plugin, transform } from 'esbuild';
import { must } from '../src/base/assert.ts';
import { builtPath, PACKAGE_DIR } from '../src/base/system/package.ts';
import { CODE_ENTRIES } from '../src/worker/jobhost/protocol/code-entries.ts';
import { COMMON, UNBUNDLED, withoutUnused } from './build-options.ts';
import { arrowFiles, PROVIDED_ENTRIES } from './build-provided.ts';
import { bundle } from './bundle.ts';
import { manifestOf } from './package-files.ts';
import { withPlainExports } from './plain-exports.ts';

const NO_REQUIRE = 'exports.createRequire = () => undefined;';

/**
 * Stubs, by package, for imports that it rarely or never needs here. Those imports would take longer to load than the
 * rest of the package.
 */
const STAND_INS: { readonly [importer: string]: { readonly [name: string]: string } } = {
  yargs: {
    // yargs needs these only for help texts and failed assertions.
    cliui: "module.exports = (...args) => require('cliui').default(...args);",
    'string-width': "module.exports = (...args) => require('string-width').default(...args);",
    assert: `exports.strictEqual = (a, b) => a === b || require('node:assert').strictEqual(a, b);
      exports.notStrictEqual = (a, b) => a !== b || require('node:assert').notStrictEqual(a, b);`,
    // yargs would search the disk for a package.json, to guess the version that it is told anyway.
    'escalade/sync': "module.exports = () => { throw new Error('not searched'); };",
    // Only configuration files and folders of commands need `require`.
    'node:module': NO_REQUIRE,
  },
  'yargs-parser': { 'node:module': NO_REQUIRE },
  // Bundled, the translator of yargs would look for its texts in a folder `locales` outside of this package.
  y18n: { fs: 'module.exports = {};' },
  // Fastify needs semver only for plugins that require a version.
  fastify: { semver: '' },
  pino: { './transport': '', './lib/transport': '' },
  'prom-client': {
    './lib/defaultMetrics': "module.exports = (...args) => require('./lib/defaultMetrics')(...args);",
    './lib/cluster': '',
    './lib/pushgateway': '',
    './lib/summary': '',
  },
};

const standIns: Plugin = {
  name: 'stand-ins',
  setup({ onResolve, onLoad }) {
    for (const [name, replaced] of Object.entries(STAND_INS)) {
      const namespace = `stand-in-${name}`;
      const filter = new RegExp(`^(${Object.keys(replaced).join('|').replaceAll('.', '\\.')})$`);
      onResolve({ filter }, ({ path, importer, resolveDir }) =>
        importer.includes(`/node_modules/${name}/`) ? { path, namespace, pluginData: resolveDir } : undefined,
      );
      onLoad({ filter: /.*/, namespace }, ({ path, pluginData }) => ({
        contents: replaced[path] ?? '',
        resolveDir: pluginData as string,
      }));
    }
  },
};

/** Outside of a `node_modules`, yargs reads the working directory when it loads. That throws if it has been deleted. */
const yargsWithoutCwd: Plugin = {
  name: 'yargs-without-cwd',
  setup({ onLoad }) {
    onLoad({ filter: /\/yargs\/lib\/platform-shims\/esm\.mjs$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace('mainFilename || process.cwd()', 'mainFilename'),
    }));
  },
};

/** esbuild tree-shakes a namespace only if it is imported as one. That removes half of zod. */
const zodAsNamespace: Plugin = {
  name: 'zod-as-namespace',
  setup({ onLoad }) {
    onLoad({ filter: /\.ts$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace("import { z } from 'zod';", "import * as z from 'zod';"),
      loader: 'ts',
    }));
  },
};

/**
 * Packages whose JavaScript is bundled, since its 40 files would take a tenth of a node's start-up. Their addons stay
 * where they are installed.
 */
const WITH_ADDON = ['level', 'msgpackr'];

const levelAddon: Plugin = {
  name: 'level-addon',
  setup({ onLoad }) {
    // A package manager need not put the dependencies of a dependency where this package finds them.
    onLoad({ filter: /\/classic-level\/binding\.js$/ }, () => ({
      contents: `const { createRequire } = process.getBuiltinModule('node:module');
        module.exports = createRequire(createRequire(moduleUrl).resolve('level'))('classic-level/binding.js');`,
    }));
  },
};

/**
 * Delay before the msgpack addon is loaded, if the process still runs. It only speeds up decoding strings, and takes 6
 * ms to find.
 */
const MSGPACK_ADDON_AFTER_MS = 1_000;

const laterMsgpackAddon: Plugin = {
  name: 'later-msgpack-addon',
  setup({ onLoad }) {
    onLoad({ filter: /\/msgpackr\/node-index\.js$/ }, ({ suffix }) =>
      suffix !== ''
        ? undefined
        : {
            contents: `export { Packr, Unpackr } from './index.js';
        setTimeout(() => import('./node-index.js?with-addon'), ${MSGPACK_ADDON_AFTER_MS}).unref();`,
          },
    );
  },
};

/** A cached script cannot call `import()`, so the launcher imports the user's code for it. */
const importsByLauncher: Plugin = {
  name: 'imports-by-launcher',
  setup({ onLoad, onEnd }) {
    let hasMatched = false;
    onLoad({ filter: /\/(src\/worker\/jobhost|jobs)\/.*\.ts$/ }, ({ path }) => {
      hasMatched = true;
      const contents = readFileSync(path, 'utf8').replace(/\bimport(?=\((?:pathToFileURL\(|`data:))/g, 'importUrl');
      return { contents, loader: 'ts' };
    });
    onEnd(() => (hasMatched ? null : { errors: [{ text: 'no file of the job host has matched' }] }));
  },
};

/** Each of these entry points is built as one file, since it needs most of its modules for its first task. */
const WORKER_MAINS = {
  'host-main': 'src/worker/jobhost/process/host-main.ts',
  'function-main': 'src/worker/jobhost/thread/function-main.ts',
};

/** A conversion thread loads the modules of Parquet and workbooks on demand, since it starts for a single request. */
const CONVERSION_MAIN = { 'conversion-main': 'src/data/conversion/conversion-main.ts' };

/** These entry points run job types. They share their modules with the bundled types and the provided packages. */
const BUNDLED_MAINS = Object.fromEntries(
  Object.entries(CODE_ENTRIES).map(([role, entry]) => [`${role}-main`, `${entry}.ts`]),
);

const LINE_LENGTH = 120;

const COMMANDS = 'src/cli/commands.ts';
const RUN = 'src/cli/run/run-work.ts';
const SERVER = 'src/http/server.ts';
const RUN_NODE = 'src/run/folder/open-run.ts';

/**
 * Opening a file and its cache costs a third of a millisecond, so each of these modules is joined with its imports into
 * one file. Imports that `polaris run` has already loaded with the listed modules are left out. Every part also has a
 * file of its own, for other importers.
 */
const JOINED_AFTER: { readonly [module: string]: readonly string[] } = {
  'src/client/polaris-client.ts': [],
  'src/cli/run/folder-request.ts': [],
  'src/cli/run/serve-map.ts': [],
  'src/cli/run/serve-loops.ts': [],
  'src/run/machines/piped-worker.ts': [],
  [COMMANDS]: [],
  [RUN]: [COMMANDS],
  [RUN_NODE]: [COMMANDS, RUN],
  [SERVER]: [COMMANDS, RUN_NODE],
  'src/http/datasets/table-bytes.ts': [COMMANDS, RUN_NODE, SERVER],
};

/** @param jobTypes the modules of the bundled job types */
export async function buildPrograms(jobTypes: readonly string[]): Promise<void> {
  await Promise.all([
    buildLaunchers(),
    buildPolaris(),
    buildWorkerMains(),
    buildConversion(),
    buildBundledTypes(jobTypes),
  ]);
}

async function buildLaunchers(): Promise<void> {
  const launchers = (programs: readonly string[], providesPackages: boolean) =>
    bundle({
      ...COMMON,
      entryPoints: programs.map((out) => ({ in: 'bin/launcher.ts', out })),
      outdir: builtPath('bin'),
      format: 'cjs',
      // A Node.js that is too old must be able to parse the launcher, which then says so.
      target: 'node12.22',
      define: {
        PROVIDES_PACKAGES: String(providesPackages),
        SUPPORTED_NODE: JSON.stringify(manifestOf('.').engines?.node),
      },
      banner: { js: '#!/usr/bin/env node' },
    });
  await launchers(['polaris', ...Object.keys({ ...WORKER_MAINS, ...CONVERSION_MAIN })], false);
  await launchers(Object.keys(BUNDLED_MAINS), true);
  writeFileSync(builtPath('bin/package.json'), '{ "type": "commonjs" }\n');
}

interface Compiled {
  readonly metafile: Metafile;
  /** Writes built modules into one file. All paths are relative to the package. */
  write(path: string, parts: Iterable<string>): void;
}

async function compile(options: BuildOptions): Promise<Compiled> {
  const { outputFiles, metafile } = await bundle({
    ...COMMON,
    ...options,
    outdir: builtPath('program'),
    format: 'esm',
    write: false,
  });
  // esbuild splits only ES modules, so each file is converted afterwards.
  const converted = outputFiles.map(async ({ path, text }) => [basename(path), await bodyOf(text)] as const);
  const bodies = new Map(await Promise.all(converted));
  const propertyOf = (part: string) => `"./${basename(part)}":${must(bodies.get(basename(part)), `${part} is built`)}`;
  return {
    metafile,
    write(path, parts) {
      const file = join(PACKAGE_DIR, path);
      mkdirSync(dirname(file), { recursive: true });
      writeFileSync(file, inAscii(`({${Array.from(parts, propertyOf).join(',\n')}})`));
    },
  };
}

async function buildWorkerMains(): Promise<void> {
  const { metafile, write } = await compile({
    entryPoints: WORKER_MAINS,
    external: UNBUNDLED,
    plugins: [withoutUnused, importsByLauncher],
  });
  for (const path of Object.keys(metafile.outputs)) write(path, [path]);
}

async function buildConversion(): Promise<void> {
  const { metafile, write } = await compile({
    entryPoints: CONVERSION_MAIN,
    splitting: true,
    chunkNames: 'conversion-[name]-[hash]',
    external: UNBUNDLED,
    plugins: [withoutUnused],
  });
  const main = relative(PACKAGE_DIR, builtPath('program/conversion-main.js'));
  const atOnce = importsOf(main, metafile);
  write(main, atOnce);
  for (const path of Object.keys(metafile.outputs)) if (!atOnce.has(path)) write(path, [path]);
}

async function buildBundledTypes(jobTypes: readonly string[]): Promise<void> {
  const types = Object.fromEntries(jobTypes.map((module) => [`job-${basename(dirname(module))}`, module]));
  const { metafile, write } = await compile({
    entryPoints: { ...BUNDLED_MAINS, ...PROVIDED_ENTRIES, ...types },
    splitting: true,
    chunkNames: 'bundled-[name]-[hash]',
    // Each thread of a backfill loads pg, so that is cached too.
    external: [...UNBUNDLED.filter((name) => name !== 'pg'), 'pg-native'],
    plugins: [withoutUnused, importsByLauncher, zodAsNamespace, arrowFiles],
  });
  const joined = Object.values({ ...BUNDLED_MAINS, ...PROVIDED_ENTRIES });
  for (const [path, { entryPoint = '' }] of Object.entries(metafile.outputs)) {
    if (jobTypes.includes(entryPoint)) write(`dist/${dirname(entryPoint)}/index.js`, [path]);
    else write(path, joined.includes(entryPoint) ? importsOf(path, metafile) : [path]);
  }
}

async function buildPolaris(): Promise<void> {
  const { metafile, write } = await compile({
    entryPoints: ['bin/polaris.ts'],
    splitting: true,
    external: [...UNBUNDLED.filter((name) => !WITH_ADDON.includes(name)), 'msgpackr-extract'],
    plugins: [withoutUnused, standIns, yargsWithoutCwd, zodAsNamespace, levelAddon, laterMsgpackAddon],
  });
  const program = relative(PACKAGE_DIR, builtPath('program/polaris.js'));
  const atOnce = importsOf(program, metafile);
  const builtFrom = new Map(Object.entries(metafile.outputs).map(([path, { entryPoint }]) => [entryPoint, path]));
  const partsOf = (module: string) => [
    ...importsOf(must(builtFrom.get(module), `${module} is imported on demand`), metafile),
  ];
  write(program, atOnce);
  for (const path of Object.keys(metafile.outputs)) {
    if (atOnce.has(path)) continue;
    const earlier = JOINED_AFTER[metafile.outputs[path]?.entryPoint ?? ''];
    const loaded = new Set([...atOnce, ...(earlier ?? []).flatMap(partsOf)]);
    write(path, earlier === undefined ? [path] : [...importsOf(path, metafile)].filter((part) => !loaded.has(part)));
  }
}

/** A built file, and all that it imports when it is loaded. */
function importsOf(path: string, { outputs }: Pick<Metafile, 'outputs'>, found = new Set<string>()): Set<string> {
  found.add(path);
  for (const { path: other, kind } of outputs[path]?.imports ?? []) {
    if (kind === 'import-statement' && other in outputs && !found.has(other)) importsOf(other, { outputs }, found);
  }
  return found;
}

/** Calls of the functions by which esbuild replaces `{ ...source }`. */
const SPREAD = /\b__spread(?:Values|Props)\(/g;
/**
 * esbuild converts the exports of a module again at each `import()`, with a getter for each. Those of the program's own
 * modules need no conversion.
 */
const OWN_IMPORT = /\b__toESM\(\s*(require\(\s*"\.\/[^"]+"\))\)/g;

/** A module as the function that bin/launcher.ts calls. */
async function bodyOf(text: string): Promise<string> {
  const { code } = await transform(withPlainExports(text), {
    format: 'cjs',
    platform: 'node',
    target: COMMON.target,
    define: { 'import.meta.url': 'moduleUrl' },
    supported: { 'dynamic-import': false, 'object-rest-spread': false },
    // V8 keeps the source in memory. Names and lines stay for stack traces.
    minifyWhitespace: true,
    minifySyntax: true,
    lineLimit: LINE_LENGTH,
  });
  // The name `__launcherSpread` must be unique: esbuild does not see it, and so would not rename a variable that
  // shadows it.
  const body = code.replace(SPREAD, '__launcherSpread(').replace(OWN_IMPORT, '$1');
  return `function(exports,require,module,moduleUrl,__launcherSpread,importUrl){${body}}`;
}

/** The launcher reads Latin-1. esbuild escapes other characters in strings, but not in regular expressions. */
function inAscii(code: string): string {
  return code.replace(/[\x80-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
