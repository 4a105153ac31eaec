/**
 * Set-up of every test file: the process has a working directory and a home of its own. The clone may have a
 * `.polaris/`, which commands would read, and the user's home may have a `.pgpass` or an `.npmrc`.
 */
import { existsSync, mkdirSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '../../src/base/assert.ts';
import { FOLDER } from '../../src/run/folder/local-runs.ts';

const ROOT = join(import.meta.dirname, '../..');
/**
 * The directory stands for a fresh clone. `node --import tsx`, for one, looks for its package and its settings there.
 */
const LINKED = [
  ...['bin', 'chaos', 'dist', 'docs', 'jobs', 'node_modules', 'src', 'test'],
  ...['Dockerfile', 'LICENSE', 'README.md', 'package.json', 'tsconfig.json'],
];

const top = join(must(process.env['TEST_SCRATCH'], 'own-environment.ts has made it'), String(process.pid));
const [work, home] = [join(top, 'work'), join(top, 'home')];

// The files of one process share the directory, since a process that outlives a file, such as that of esbuild, stays in
// it.
if (!existsSync(top)) {
  for (const directory of [work, home]) mkdirSync(directory, { recursive: true });
  for (const name of LINKED) symlinkSync(join(ROOT, name), join(work, name));
}
rmSync(join(work, FOLDER), { recursive: true, force: true });
process.chdir(work);
process.env['HOME'] = home;
