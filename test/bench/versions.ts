/** The versions of the programs that the rows run beside Polaris. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { postgresBinDir, redisServerPath } from '../../chaos/servers.ts';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';
import { chromiumPath, PANDAS_PYTHON } from '../support/needs.ts';
import { PEERS_CONDA_DIR, PEERS_DIR } from './peers-folder.ts';
import { condaVersion, rayProgram } from './ray.ts';

/** The Python that runs Dask in the rows `range-*` and `files-*`. */
export const DASK_PYTHON = rayProgram('python') ?? PANDAS_PYTHON;

/** Returns the name and version of each installed peer, such as `Redis 7.0.15`. */
export function peerVersions(): string[] {
  const postgres = postgresBinDir();
  return namesWithVersions({
    BullMQ: packageVersion(PEERS_DIR, 'bullmq'),
    Chromium: programVersion(chromiumPath()),
    Dask: moduleVersion(DASK_PYTHON, 'dask'),
    DuckDB: packageVersion(PACKAGE_DIR, '@duckdb/node-api'),
    'GNU parallel': programVersion('parallel'),
    joblib: joblibVersion(),
    'p-map': packageVersion(PEERS_DIR, 'p-map'),
    PostgreSQL: programVersion(postgres === null ? null : join(postgres, 'postgres')),
    Ray: condaVersion('ray-core'),
    Redis: programVersion(redisServerPath()),
  });
}

/** Like `peerVersions`, for the rows `peers-*`, which run only what `test/bench/install-peers` has installed. */
export function systemVersions(): string[] {
  return namesWithVersions({
    BullMQ: packageVersion(PEERS_DIR, 'bullmq'),
    Redis: condaVersion('redis-server', PEERS_CONDA_DIR),
    'Temporal CLI': condaVersion('temporalio-cli', PEERS_CONDA_DIR),
    'Temporal SDK': packageVersion(PEERS_DIR, '@temporalio/worker'),
    Dask: condaVersion('distributed', PEERS_CONDA_DIR),
  });
}

function namesWithVersions(versions: Readonly<Record<string, string | null>>): string[] {
  return Object.entries(versions).flatMap(([name, version]) => (version === null ? [] : `${name} ${version}`));
}

/** Null if it is not installed. */
export function programVersion(program: string | null): string | null {
  if (program === null) return null;
  const { status, stdout } = spawnSync(program, ['--version'], { encoding: 'utf8' });
  return status === 0 ? (/\d[\d.]*/.exec(stdout)?.[0] ?? null) : null;
}

export function joblibVersion(): string | null {
  return moduleVersion(PANDAS_PYTHON, 'joblib');
}

function moduleVersion(python: string, name: string): string | null {
  const { status, stdout } = spawnSync(python, ['-c', `import ${name}; print(${name}.__version__)`]);
  return status === 0 ? String(stdout).trim() : null;
}

export function packageVersion(project: string, name: string): string | null {
  const path = join(project, 'node_modules', name, 'package.json');
  return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')).version : null;
}
