/**
 * Builds the package when npm installs or packs it from its sources. Plain JavaScript, since nothing may be installed
 * yet.
 */
import { execSync } from 'node:child_process';
import { existsSync, lstatSync, mkdirSync, realpathSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';

/** @type {NodeJS.ProcessEnv} */
const env = process.env;

/**
 * To prepare a git repository, npm runs `npm install` in a temporary clone, and passes `--global` on to it. That
 * installs no tools. It puts a link to the clone where the package is about to be unpacked, and the clone is deleted
 * afterwards.
 *
 * No other package is unpacked there meanwhile, because package.json has `bundleDependencies`: npm unpacks those
 * packages first.
 *
 * @returns {boolean} whether this is that inner install
 */
function undoGlobalLink() {
  if (env['_PACOTE_NO_PREPARE_'] === undefined || env['npm_config_global_prefix'] === undefined) return false;
  const modules = process.platform === 'win32' ? 'node_modules' : 'lib/node_modules';
  const link = join(env['npm_config_global_prefix'], modules, 'polarisd');
  if (!existsSync(link) || !lstatSync(link).isSymbolicLink() || realpathSync(link) !== realpathSync('.')) return false;
  unlinkSync(link);
  mkdirSync(link);
  return true;
}

/**
 * @param {string} command
 * @returns {void}
 */
function npm(command) {
  execSync(`npm ${command} --global=false --location=project`, { stdio: 'inherit' });
}

// A build follows `npm ci` where one is needed. npm 10 runs this for `npm pack` in spite of `--ignore-scripts`.
const isWanted = env['npm_command'] !== 'ci' && env['npm_config_ignore_scripts'] !== 'true';
// After the inner install, npm runs this again.
if (isWanted && !undoGlobalLink()) {
  if (!existsSync('node_modules/typescript')) npm('ci --include=dev --prefix=. --no-audit --no-fund');
  npm('run build');
}
