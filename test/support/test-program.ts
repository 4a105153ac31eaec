/**
 * Builds a program of the tests that runs in processes of its own. With tsx each of them would need 0.4 s of CPU time
 * more.
 */
import { basename } from 'node:path';
import { buildSync } from 'esbuild';
import { builtPath } from '../../src/base/system/package.ts';

/** The path of the program in JavaScript. Its packages are those of this one. */
export function testProgram(path: string): string {
  const outfile = builtPath(`test-programs/${basename(path, '.ts')}-${process.pid}.mjs`);
  const target = 'node20.19';
  buildSync({
    entryPoints: [path],
    outfile,
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    target,
  });
  return outfile;
}
