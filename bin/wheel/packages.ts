/**
 * What the wheel takes from other projects: the files that the built program loads at run time, and the licences of all
 * code in it. Paths are relative to this package.
 */

import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';
import { SHARED_WITH_JOBS, UNBUNDLED } from '../build-options.ts';
import { BUNDLED_LICENCES } from '../bundle.ts';
import { filesOf, licencesOf, manifestOf, read } from '../package-files.ts';

const NEVER_LOADED = [
  /\.(map|[cm]?ts|md)$/,
  /\bmusl\b/,
  new RegExp(`/prebuilds/(?!linux-${process.arch}/)`),
  /\/classic-level\/deps\//,
  // This is a second copy of the binary in @esbuild.
  /\/esbuild\/bin\//,
  // Polaris calls only the API of tsx, and its command bundles further packages.
  /\/tsx\/dist\/(cli|repl)\.mjs$/,
  // These are copies for browsers.
  /\/parquet-wasm\/(bundler|esm)\//,
];
/**
 * The packages of DuckDB, esbuild, parquet-wasm and tsx lack the notices of the libraries that are compiled into them.
 */
const EMBEDDED_LICENCES = 'bin/wheel/embedded-licences.txt';
/**
 * Where nodejs.org, NodeSource and the npm package `node` put the licence, from the folder above that of the binary.
 */
const NODE_LICENCES = ['LICENSE', 'share/doc/nodejs/LICENSE', `node_modules/node-linux-${process.arch}/LICENSE`];

export function runtimeFiles(): string[] {
  const files = withDependencies([...UNBUNDLED, SHARED_WITH_JOBS]).flatMap(filesOf);
  return files.filter((path) => !NEVER_LOADED.some((pattern) => pattern.test(path)));
}

export function licences(): string {
  const folders = withDependencies([...UNBUNDLED, SHARED_WITH_JOBS]);
  return [
    `==== Node.js ${process.version}`,
    nodeLicence(),
    readFileSync(BUNDLED_LICENCES, 'utf8'),
    ...folders.flatMap(licencesOf),
    read(EMBEDDED_LICENCES),
  ].join('\n\n');
}

function nodeLicence(): string {
  const paths = NODE_LICENCES.map((path) => join(dirname(process.execPath), '..', path));
  const texts = paths.filter((path) => existsSync(path)).map((path) => readFileSync(path, 'utf8'));
  const licence = texts.find((text) => text.startsWith('Node.js is licensed'));
  if (licence === undefined) throw new Error(`${paths[0]} is not the licence of Node.js: use a release of nodejs.org`);
  return licence;
}

/** The folders of these packages and of all that they depend on. Optional ones of other platforms are not installed. */
function withDependencies(names: readonly string[]): string[] {
  const folders = new Set(names.flatMap((name) => installed(name, '.')));
  for (const folder of folders) {
    const { dependencies, optionalDependencies } = manifestOf(folder);
    for (const name of Object.keys({ ...dependencies, ...optionalDependencies })) {
      for (const found of installed(name, folder)) folders.add(found);
    }
  }
  return [...folders].sort();
}

function installed(name: string, importer: string): [folder: string] | [] {
  if (name.startsWith('@types/')) return [];
  const folder = join(importer, 'node_modules', name);
  if (existsSync(join(PACKAGE_DIR, folder, 'package.json'))) return [folder];
  return importer === '.' ? [] : installed(name, dirname(importer));
}
