/**
 * What the builds of the library and of the program have in common.
 */
import type { BuildOptions, Plugin } from 'esbuild';
import { PACKAGE_DIR } from '../src/base/system/package.ts';

/**
 * Native addons, packages that read their own files at run time, and CommonJS packages that are imported on demand:
 * bundled, those would lose the names of their exports.
 */
export const UNBUNDLED = [
  '@duckdb/node-api',
  '@duckdb/node-bindings',
  'esbuild',
  'level',
  'msgpackr',
  'ioredis',
  'pg',
  'mysql2',
  'parquet-wasm',
  'tsx',
];

/** Left unbundled because user code imports it too, and `instanceof` fails for the data types of another copy. */
export const SHARED_WITH_JOBS = 'apache-arrow';

export const COMMON = {
  absWorkingDir: PACKAGE_DIR,
  bundle: true,
  platform: 'node',
  target: 'node20.19',
  // Prefer ES modules where a package has both formats, since they tree-shake better.
  mainFields: ['module', 'main'],
  logLevel: 'warning',
} as const satisfies BuildOptions;

/**
 * Translated error texts of zod, and what Fastify uses for schemas and in tests. They would be half of a node's memory
 * for code.
 */
const UNUSED =
  /\/node_modules\/(zod\/v4\/locales\/index\.js|(@fastify\/ajv-compiler|@fastify\/fast-json-stringify-compiler|light-my-request)\/index\.js)$/;

export const withoutUnused: Plugin = {
  name: 'without-unused',
  setup({ onResolve, onLoad }) {
    onLoad({ filter: UNUSED }, () => ({ contents: '' }));
    // Fastify imports http2 eagerly, although only an option needs it.
    onResolve({ filter: /^node:http2$/ }, ({ path, importer }) =>
      importer.includes('/fastify/') ? { path, namespace: 'unused' } : undefined,
    );
    onLoad({ filter: /.*/, namespace: 'unused' }, () => ({ contents: '' }));
  },
};
