/** No test depends on the folder, the environment or the ports of the user. */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { expect, test } from 'vitest';
import { probedUrl } from '../../src/node/config.ts';

test('a test has a folder and a home of its own, and finds no cluster at the default address', () => {
  for (const path of [process.cwd(), homedir()]) expect(path).toContain(process.env['TEST_SCRATCH']);
  expect(existsSync('.polaris')).toBe(false);
  expect(probedUrl()).toBe('http://127.0.0.1:9');
});

test("the user's variables are dropped, and the options of the tests are kept", { tags: 'process' }, () => {
  const names = ['POLARIS_URL', 'POLARIS_RUNS_DIR', 'PGHOST', 'MYSQL_PWD', 'http_proxy', 'FORCE_COLOR', 'TZ', 'SEED'];
  const env = { PATH: process.env['PATH'], ...Object.fromEntries(names.map((name) => [name, '1'])) };
  const module = JSON.stringify(new URL('./own-environment.ts', import.meta.url).href);
  const code = `await import(${module}); process.stdout.write(JSON.stringify(process.env))`;
  const args = ['--import', 'tsx', '--input-type=module', '-e', code];
  const left = JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8', env }));
  expect(names.filter((name) => left[name] === '1')).toEqual(['SEED']);
  expect(existsSync(left.TEST_SCRATCH)).toBe(false);
});

test('an installed polaris is out of reach', { tags: 'process' }, () => {
  expect(spawnSync('polaris', ['--version']).status).toBe(127);
});
