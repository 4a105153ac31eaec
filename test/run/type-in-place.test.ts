// @module-tag process
/** A local job type runs in place: what it finds there, and what counts as its code. */

import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';
import { project } from '../client/code-project.ts';
import { nightly } from '../support/tiers.ts';
import { lastLine } from './calls.ts';
import { polarisIn } from './in-process.ts';

const FLAGS = '--slots 1 --option maxAttempts=2 --option backoffMs=10 --option taskSize=1 -o csv'.split(' ');
const FAILS = { FAILS: '1' };

function run(dir: string, env: Record<string, string> = {}, ...words: string[]) {
  return polarisIn(dir, ['run', './jobs/mail', '--start', '0', '--end', '2', ...FLAGS, ...words], { env });
}

/** A Client that emits an expression for each point, and fails at the second one while FAILS is set. */
function client(value: string, head = ''): string {
  return `import fs from 'node:fs'; ${head}
    export class Client {
      async work(task) {
        for await (const point of task.points()) {
          if (point === 1 && process.env.FAILS) throw new Error('not yet');
          await task.emit({ value: ${value} });
        }
      }
    }`;
}

const MASTER = `export class Joining {
  values = [];
  collect(rows) { for (const { value } of rows) this.values.push(value); }
  finish() { return { values: this.values.join(' '), folder: fs.readFileSync('.env', 'utf8') }; }
}`;

test('a type has the working directory and its packages, and continues in a folder that is moved', async () => {
  const top = project(
    {
      '.gitignore': 'node_modules\n.env',
      '.env': '19',
      'package.json': '{ "type": "module" }',
      'node_modules/classic-level': { link: join(PACKAGE_DIR, 'node_modules/classic-level') },
      'src/tax.ts': "import fs from 'node:fs'; export const tax: string = fs.readFileSync('.env', 'utf8');",
      'jobs/mail/plugin.mjs': "export default 'plugin';",
      'jobs/mail/index.ts':
        client(
          "(fs.appendFileSync('calls', String(point)), [tax, typeof ClassicLevel, plugin].join('-'))",
          `import { ClassicLevel } from 'classic-level'; import 'polarisd'; import { tax } from '../../src/tax.js';
          const load = (name: string) => import(name); const { default: plugin } = await load('./plugin.mjs');`,
        ) + MASTER,
    },
    'app',
  );
  expect((await run(top, FAILS)).exit).toBe(3);
  renameSync(top, `${top} moved`);
  const { exit, stdout, stderr } = await run(`${top} moved`);
  expect([exit, stdout], stderr).toEqual([0, 'values,folder\n19-function-plugin 19-function-plugin,19\n']);
  expect(stderr).not.toContain('warning');
  expect(readFileSync(`${top} moved/calls`, 'utf8')).toBe('01');
});

const SOURCES = {
  '.env': 'a',
  'src/text.js': "export const text = 'b';",
  'jobs/mail/greeting.txt': 'c',
  'templates/end.txt': 'd',
  'src/late.mjs': "export default 'a';",
  'data/0.txt': 'e',
  'data/1.txt': 'e',
  'jobs/mail/index.js': client(
    `settings + text + read('jobs/mail/greeting.txt') + read(new URL('../../templates/end.txt', import.meta.url))
      + read('data/' + point + '.txt') + (await import(['../../src', 'late.mjs'].join('/'))).default.slice(1)`,
    `import { text } from '../../src/text.js';
    const read = (path) => fs.readFileSync(path, 'utf8');
    const settings = read('.env');`,
  ),
};

test('an edited module or file of a type is a change, and a comment or a file of a row is none', async () => {
  const dir = project(SOURCES);
  expect((await run(dir, FAILS)).exit).toBe(3);
  for (const path of ['src/text.js', 'src/late.mjs', '.env', 'jobs/mail/greeting.txt', 'templates/end.txt'] as const) {
    writeFileSync(join(dir, path), SOURCES[path].replace(/\b[a-d]\b/, 'X'));
    const { stderr } = await run(dir);
    expect(stderr).toMatch(/nothing ran.*--amend/s);
    if (path !== 'src/text.js') expect(stderr).toContain(path);
    writeFileSync(join(dir, path), SOURCES[path]);
  }
  writeFileSync(join(dir, 'src/text.js'), `// A comment.\n${SOURCES['src/text.js']}`);
  for (const path of ['data/0.txt', 'data/1.txt']) writeFileSync(join(dir, path), 'E');
  expect(await run(dir)).toMatchObject({ exit: 0, stdout: 'value\nabcde\nabcdE\n' });
});

test('--amend runs the remaining rows of a type with its edited code', nightly(), async () => {
  const dir = project(SOURCES);
  await run(dir, FAILS);
  writeFileSync(join(dir, 'src/text.js'), "export const text = 'B';");
  writeFileSync(join(dir, '.env'), 'A');
  expect(await run(dir, {}, '--amend')).toMatchObject({ exit: 0, stdout: 'value\nabcde\nABcde\n' });
});

/** The type runs this script before its second point, and exits, so that the job imports it in a new thread. */
function editing(script: string): Record<string, string> {
  const edit = "(point === 1 && !fs.existsSync('edited') && process.exit(execSync('sh edit.sh').length + 1)";
  return {
    'jobs/mail/text.js': "export const text = 'old';",
    'jobs/mail/late.mjs': "export default 'old';",
    'jobs/mail/greeting.txt': 'old',
    'jobs/mail/index.js': client(
      `${edit}, [text, (await load('./late.mjs')).default, fs.readFileSync('jobs/mail/greeting.txt')].join(' '))`,
      `import { text } from './text.js'; import { execSync } from 'node:child_process';
      const load = (name) => import(name);`,
    ),
    'edit.sh': `touch edited; cd jobs/mail; ${script}`,
  };
}

test.each([
  ['text.js', 'new old old'],
  ['late.mjs', 'old new old'],
])('a new thread refuses an edited %s, and --amend continues with it', async (file, second) => {
  const dir = project(editing(`sed s/old/new/ ${file} > next; mv next ${file}`));
  const { exit, stdout, stderr } = await run(dir);
  expect([exit, stdout]).toEqual([7, 'value\nold old old\n']);
  expect(stderr).toContain(`${file} has changed since the run started: restart the command`);
  expect((await run(dir)).stderr).toMatch(/nothing ran.*--amend/s);
  expect(await run(dir, {}, '--amend')).toMatchObject({ exit: 0, stdout: `value\nold old old\n${second}\n` });
});

test('a file that is edited during the run keeps a type from being verified', async () => {
  const { exit, stdout, stderr } = await run(project(editing('printf newer > greeting.txt')));
  expect([exit, stdout]).toEqual([3, 'value\nold old old\nold old newer\n']);
  expect(lastLine(stderr)).toMatch(/^Not verified: jobs\/mail\/greeting.txt, .* between two rows/);
});

const TYPED = {
  '.env': 'c',
  'package.json': '{ "type": "commonjs" }',
  'tsconfig.json': '{ "extends": "./base.json" }',
  'base.json': '{ "compilerOptions": { "strict": true } }',
  'node_modules/dual/package.json': '{ "version": "1", "exports": { "import": "./a.mjs", "require": "./a.cjs" } }',
  'node_modules/dual/a.mjs': "export const build = 'esm';",
  'node_modules/dual/a.cjs': "exports.build = 'commonjs';",
  'src/text.ts': "export const text: string = 'a';",
  'jobs/mail/index.ts':
    client("text + '-' + build", "import { build } from 'dual'; import { text } from '../../src/text';") + MASTER,
};

test('TypeScript loads as under tsx, and only an edit that can change an answer is a change', nightly(), async () => {
  const dir = project(TYPED);
  expect((await run(dir, FAILS)).stderr).toContain('1 × jobs/mail/index.ts:5 ');
  for (const [path, from, to] of [
    ['src/text.ts', "'a'", "'b'"],
    ['package.json', 'commonjs', 'module'],
    ['base.json', 'true', 'false'],
    ['node_modules/dual/package.json', '1', '2'],
  ] as const) {
    writeFileSync(join(dir, path), TYPED[path].replace(from, to));
    expect((await run(dir)).stderr, path).toMatch(/nothing ran.*--amend/s);
    writeFileSync(join(dir, path), TYPED[path]);
  }
  writeFileSync(join(dir, 'src/text.ts'), "// A comment.\nexport const text = 'a';");
  writeFileSync(join(dir, 'package.json'), '{ "type": "commonjs", "scripts": {} }');
  expect(await run(dir)).toMatchObject({ exit: 0, stdout: 'values,folder\na-commonjs a-commonjs,c\n' });
});

test('--amend continues a type with a Master, whose old code is gone', nightly(), async () => {
  const dir = project(TYPED);
  await run(dir, FAILS);
  writeFileSync(join(dir, 'src/text.ts'), "export const text = 'b';");
  const { exit, stdout, stderr } = await run(dir, {}, '--amend');
  expect([exit, stdout], stderr).toEqual([0, 'values,folder\na-commonjs b-commonjs,c\n']);
});

test('a file that a type writes into its own folder is no change', nightly(), async () => {
  const cache = "(fs.appendFileSync('jobs/mail/cache', 'x'), fs.readFileSync('jobs/mail/cache', 'utf8'))";
  const dir = project({ 'jobs/mail/index.js': client(cache) });
  await run(dir, FAILS);
  expect(await run(dir)).toMatchObject({ exit: 0, stdout: 'value\nx\nxx\n' });
});

test('with --code a type runs in its copy, and an error of its import names the .env that stayed behind', async () => {
  const source = client('0', "if (!fs.existsSync('.env')) throw new Error('TAX is required');");
  const dir = project({ '.env': '', 'jobs/mail/index.js': source });
  expect((await run(dir, {}, '--code', '.')).stderr).toMatch(/index.js:1: TAX is required\. \.env is not sent/);
  expect(existsSync(join(dir, '.polaris/runs'))).toBe(false);
  renameSync(join(dir, '.env'), join(dir, 'env'));
  expect((await run(dir)).stderr).toMatch(/BAD_CODE: index.js:1: TAX is required\n/);
});
