/**
 * The last step of `npm run setup`: links the command `polaris` to this clone, without root.
 *
 * npm's global prefix belongs to root where Node.js came from a system package. The link then goes under `~/.local`.
 */
import { spawnSync } from 'node:child_process';
import { accessSync, constants } from 'node:fs';
import { homedir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';

/**
 * @param {string} folder
 * @returns {boolean} whether the user may write into the folder, or create it
 */
function isWritable(folder) {
  try {
    accessSync(folder, constants.W_OK);
    return true;
  } catch (error) {
    return error.code === 'ENOENT' && isWritable(dirname(folder));
  }
}

/** @returns {string} */
function writablePrefix() {
  const prefix = process.env['npm_config_global_prefix'];
  if (prefix === undefined) throw new Error('this script needs the settings of npm: use "npm run setup"');
  const isUsable = ['bin', 'lib/node_modules'].every((folder) => isWritable(join(prefix, folder)));
  return isUsable ? prefix : join(homedir(), '.local');
}

const prefix = writablePrefix();
// With scripts, npm 10 and 11 would build a second time.
const { status } = spawnSync('npm', ['install', '--global', '--ignore-scripts', '--prefix', prefix, '.'], {
  stdio: 'inherit',
});
if (status !== 0) process.exit(status ?? 1);

const bin = join(prefix, 'bin');
process.stdout.write(`Linked ${join(bin, 'polaris')} to this clone.\n`);
if (!process.env['PATH']?.split(delimiter).includes(bin)) {
  process.stdout.write(`Add ${bin} to the PATH in your shell's profile.\n`);
}
