/**
 * Builds dist with esbuild: the library, and the programs of bin/build-program.ts.
 *
 * Without bundling, a starting node or job host would open some 560 small files; bundled, it needs less than half of
 * the CPU time. All entries of the library are built as one graph, so a class exists only once. Type declarations come
 * from `tsc -p tsconfig.build.json`.
 */

import { chmodSync, existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { builtPath, PACKAGE_DIR } from '../src/base/system/package.ts';
import { HOOKS_ENTRY } from '../src/worker/jobhost/loader/module-loader.ts';
import { writeNoTsconfig } from '../src/worker/jobhost/loader/tsx.ts';
import { describeBundled } from '../src/worker/jobhost/node/type-loader.ts';
import { EMPTY_MODULE } from '../src/worker/jobhost/protocol/thread-data.ts';
import { COMMON, SHARED_WITH_JOBS, UNBUNDLED, withoutUnused } from './build-options.ts';
import { buildPrograms } from './build-program.ts';
import { writeProvidedPackages } from './build-provided.ts';
import { buildWeb } from './build-web.ts';
import { bundle, writeBundledLicences } from './bundle.ts';

/**
 * Processes that share no class with job code. Each is built alone: it loads fewer files, and starts a quarter sooner.
 */
const ALONE = [`${HOOKS_ENTRY}.ts`, 'src/http/query/engine-main.ts', 'src/worker/jobhost/node/sweep-main.ts'];

/** Every other module that is started as a process or thread, or that users import. */
const ENTRIES = [
  'src/index.ts',
  'src/jobtype/sinks/index.ts',
  'src/client/testing/index.ts',
  'src/client/testing/attempt-main.ts',
  'src/data/groups/reducer-main.ts',
  'chaos/demo.ts',
  ...jobTypes('chaos/demo-jobs'),
  ...jobTypes('chaos/jobs'),
];

/** Bundled CommonJS modules load Node's modules with `require`. */
const REQUIRE =
  "import { createRequire as createRequireOf } from 'node:module'; const require = createRequireOf(import.meta.url);";

function jobTypes(folder: string): string[] {
  const modules = readdirSync(`${PACKAGE_DIR}/${folder}`).map((name) => `${folder}/${name}/index.ts`);
  return modules.filter((path) => existsSync(`${PACKAGE_DIR}/${path}`));
}

async function buildLibrary(entryPoints: string[]): Promise<void> {
  await bundle({
    ...COMMON,
    entryPoints,
    outdir: builtPath(''),
    outbase: '.',
    chunkNames: 'chunks/[name]-[hash]',
    splitting: true,
    format: 'esm',
    sourcemap: true,
    keepNames: true,
    external: [...UNBUNDLED, SHARED_WITH_JOBS],
    plugins: [withoutUnused],
    banner: { js: REQUIRE },
  });
}

/** `polarisd/testing` for jest, which cannot load ES modules without a flag. */
async function buildTesting(): Promise<void> {
  await bundle({
    ...COMMON,
    entryPoints: ['src/client/testing/index.ts'],
    outfile: builtPath('testing/index.cjs'),
    format: 'cjs',
    supported: { 'dynamic-import': false },
    define: { 'import.meta.url': 'moduleUrl' },
    banner: { js: "const moduleUrl = require('node:url').pathToFileURL(__filename).href;" },
    external: [...UNBUNDLED, SHARED_WITH_JOBS],
    plugins: [withoutUnused],
  });
}

rmSync(builtPath(''), { recursive: true, force: true });
await Promise.all([
  buildLibrary(ENTRIES),
  ...ALONE.map((entry) => buildLibrary([entry])),
  buildPrograms(jobTypes('jobs')),
  buildTesting(),
  buildWeb(),
]);
// npm sets this mode only when it links the command, and the link outlives a build.
chmodSync(builtPath('bin/polaris.js'), 0o755);
writeBundledLicences();
writeFileSync(EMPTY_MODULE, 'export {};\n');
writeNoTsconfig();
await writeProvidedPackages();
await describeBundled(builtPath('jobs'), `${PACKAGE_DIR}/jobs`);
