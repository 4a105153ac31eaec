/**
 * An earlier release, built from the git history with its own dependencies.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { LocalCluster } from '../../chaos/cluster.ts';
import { PACKAGE_DIR } from '../../src/base/package.ts';

export function extractRelease(commit: string, dir: string): void {
  mkdirSync(dir);
  execFileSync('git', ['archive', '--output', join(dir, 'tree.tar'), commit], { cwd: PACKAGE_DIR });
  execFileSync('tar', ['-xf', 'tree.tar'], { cwd: dir });
}

/** Returns the path of its program. */
export function buildRelease(commit: string, dir: string): string {
  extractRelease(commit, dir);
  const run = (program: string, ...args: string[]) => execFileSync(program, args, { cwd: dir, stdio: 'pipe' });
  run('npm', 'ci', '--no-audit', '--no-fund', '--prefer-offline', '--ignore-scripts');
  run('npx', 'tsx', 'bin/build.ts');
  return join(dir, 'dist/bin/polaris.js');
}

export function startRelease(cluster: LocalCluster, id: string, program: string): void {
  // The arguments begin with Node and the program of this tree.
  cluster.start(id, ['sh', '-c', 'node=$1; shift 2; exec "$node" "$0" "$@"', program]);
}
