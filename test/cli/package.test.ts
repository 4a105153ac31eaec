// @module-tag process
/**
 * The package builds itself where npm installs it from its sources, and nowhere else. CommonJS code can load it, too.
 */
import { execFileSync } from 'node:child_process';
import {
  copyFileSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';

const { scripts, bundleDependencies } = JSON.parse(readFileSync(join(PACKAGE_DIR, 'package.json'), 'utf8'));

let dir: string;
let clone: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'polaris-package-'));
  clone = join(dir, 'clone');
  mkdirSync(join(clone, 'bin'), { recursive: true });
  writeFileSync(join(clone, 'package.json'), '{"type":"module"}');
  copyFileSync(join(PACKAGE_DIR, 'bin/prepare.js'), join(clone, 'bin/prepare.js'));
  writeFileSync(join(dir, 'npm'), '#!/bin/sh\necho "$1"\n', { mode: 0o755 });
});
afterEach(() => rmSync(dir, { recursive: true }));

/** The npm commands that `prepare` runs when npm calls it for a command. */
function prepare(command: string, more: Record<string, string> = {}): string {
  const env = { PATH: `${dir}${delimiter}${process.env['PATH']}`, npm_command: command, ...more };
  return execFileSync('sh', ['-c', scripts.prepare], { cwd: clone, env, encoding: 'utf8' });
}

test('a clone is built, and gets its tools first if it lacks them', () => {
  expect(prepare('install')).toBe('ci\nrun\n');
  mkdirSync(join(clone, 'node_modules/typescript'), { recursive: true });
  expect(prepare('pack')).toBe('run\n');
});

test('npm ci, --ignore-scripts and the files of the package alone build nothing', () => {
  expect(prepare('ci')).toBe('');
  expect(prepare('pack', { npm_config_ignore_scripts: 'true' })).toBe('');
  rmSync(join(clone, 'bin'), { recursive: true });
  expect(prepare('install')).toBe('');
});

test('a global install from git leaves no link to its temporary clone', () => {
  const target = join(dir, 'lib/node_modules/polarisd');
  mkdirSync(dirname(target), { recursive: true });
  symlinkSync(clone, target);
  expect(prepare('install', { npm_config_global_prefix: dir })).toBe('ci\nrun\n');
  expect(lstatSync(target).isSymbolicLink()).toBe(true);
  expect(prepare('install', { npm_config_global_prefix: dir, _PACOTE_NO_PREPARE_: 'git+file:///a' })).toBe('');
  expect(lstatSync(target).isDirectory()).toBe(true);
  expect(bundleDependencies).not.toHaveLength(0);
});

/** The output of the last step of `npm run setup`, with an npm that runs the given shell command. */
function link(prefix: string, npm = 'echo "$@"'): string {
  writeFileSync(join(dir, 'npm'), `#!/bin/sh\n${npm}\n`);
  const env = { HOME: dir, PATH: [dir, join(prefix, 'bin')].join(delimiter), npm_config_global_prefix: prefix };
  return execFileSync(process.execPath, [join(PACKAGE_DIR, 'bin/link.js')], { cwd: clone, env, encoding: 'utf8' });
}

test("setup links the command under npm's global prefix, even if that is yet to be created", () => {
  const output = link(join(dir, 'new'));
  expect(output).toContain(`--prefix ${dir}/new .\n`);
  expect(output).not.toContain('PATH');
});

test('setup links the command under ~/.local if the global prefix is not writable, and names the folder', () => {
  // Not even root can create a folder under a file.
  const output = link(join(clone, 'package.json'));
  expect(output).toContain(`--prefix ${dir}/.local .\n`);
  expect(output).toContain(`Add ${dir}/.local/bin to the PATH`);
});

test('setup fails if npm cannot link the command', () => {
  expect(() => link(dir, 'exit 3')).toThrow(expect.objectContaining({ status: 3, stdout: '' }));
});

test('CommonJS code can require the package', () => {
  const code = `
    const { PolarisClient, PolarisError } = require('polarisd');
    const { fencedPoints } = require('polarisd/sinks');
    const { runJobType } = require('polarisd/testing');
    process.stdout.write([PolarisClient, PolarisError, fencedPoints, runJobType].map((one) => one.name).join());`;
  // The package can also find itself by its name.
  const ran = execFileSync(process.execPath, ['-e', code], {
    cwd: join(import.meta.dirname, '../..'),
    encoding: 'utf8',
  });
  expect(ran).toBe('PolarisClient,PolarisError,fencedPoints,runJobType');
});
