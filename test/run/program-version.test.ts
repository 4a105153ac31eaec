import { mkdirSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { expect, test } from 'vitest';
import { programFiles, programVersion } from '../../src/run/versions/program-version.ts';
import { testDirectory } from '../support/test-directory.ts';

function project() {
  const cwd = testDirectory();
  const write = (name: string, mode: number) => {
    mkdirSync(dirname(join(cwd, name)), { recursive: true });
    writeFileSync(join(cwd, name), name, { mode });
  };
  for (const name of ['mail', 'x.sh', 'bin/tool', 'bin/python3', 'sub/y.sh', 'a b.sh']) write(name, 0o755);
  for (const name of ['x.py', 'x.js', 'pre.js', 'x.awk', 'x.jar', 'out.txt', 'pkg/mod.py']) write(name, 0o644);
  return { cwd, env: { PATH: `${cwd}/bin:/usr/bin:/bin`, HOME: cwd } };
}

test.each<[string | string[], string[]]>([
  [['./mail', '{}', 'out.txt'], ['mail']],
  [['tool', 'x.py'], ['bin/tool']],
  [['python3', '-W', 'ignore', '-u', 'x.py', 'out.txt'], ['x.py']],
  [['python3', '-m', 'pkg.mod', 'out.txt'], ['pkg/mod.py']],
  [['uv', 'run', '--with', 'tool', 'x.py', 'out.txt'], ['x.py']],
  [['uv', 'run', 'python', 'x.py'], ['x.py']],
  [['node', '--flag', 'x.js', 'out.txt'], ['x.js']],
  [
    ['node', '-r', './pre.js', 'x.js'],
    ['pre.js', 'x.js'],
  ],
  [['awk', '-f', 'x.awk', 'out.txt'], ['x.awk']],
  [['java', '-jar', 'x.jar', 'out.txt'], ['x.jar']],
  [['bash', '-e', 'x.sh', 'out.txt'], ['x.sh']],
  [['bash', '-c', './x.sh {} >> out.txt'], ['x.sh']],
  [['timeout', '5', 'env', 'A=1', './mail'], ['mail']],
  ['A=1 ./mail {} 2>&1 | python3 x.py > out.txt # ./x.sh', ['mail', 'x.py']],
  ['cd sub && if ./y.sh {}; then ~/x.sh; fi', ['sub/y.sh', 'x.sh']],
  [`echo "$(./mail {})"; "$PWD/a b.sh"`, ['mail', 'a b.sh']],
  [['cat', 'x.py', '{}'], []],
  [['python3', '-c', 'print(1)', 'out.txt'], []],
  [['python3', '-u', '{}', 'out.txt'], []],
  [['awk', '{ print }', 'out.txt'], []],
  [['timeout', '5', 'cp', '{}', 'x.py'], []],
  [['./missing'], []],
  ['cat {} > x.sh; sh x.sh', []],
  ['true -o mail {} && ./mail', []],
])('%j runs the files %j', (command, files) => {
  const place = project();
  const found = programFiles({ ...place, command, shell: typeof command === 'string' });
  expect(found.map((file) => relative(place.cwd, file))).toEqual(files);
});

test('the version follows the content of the script, and is null without one', async () => {
  const place = project();
  const version = () => programVersion({ ...place, command: ['python3', 'x.py'] });
  const first = await version();
  utimesSync(join(place.cwd, 'x.py'), 1, 1);
  expect(await version()).toBe(first);
  writeFileSync(join(place.cwd, 'x.py'), 'edited');
  expect(await version()).not.toBe(first);
  expect(await programVersion({ ...place, command: ['cat', '{}'] })).toBeNull();
  expect(await programVersion({ statement: 'SELECT 1' })).toBeNull();
});
