// @module-tag process
/** A local JavaScript function runs in place: what it finds there, and what counts as its code. */

import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { PROGRAM } from '../../chaos/cluster.ts';
import { availableCores } from '../../src/base/system/available-cores.ts';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';
import { project, type Tree } from '../client/code-project.ts';
import { casesOfTier, nightly } from '../support/tiers.ts';
import { Call, lastLine, writeScript } from './calls.ts';
import { polarisIn } from './in-process.ts';

const polaris = (dir: string, ...words: string[]) => polarisIn(dir, words);
const run = (dir: string, entry: string, end: number, ...words: string[]) =>
  polaris(dir, 'run', entry, '--start', '0', '--end', String(end), '-o', 'jsonl', ...words);

function resultsOf({ stdout, stderr }: { readonly stdout: string; readonly stderr: string }): unknown[] {
  expect(stdout, stderr).not.toBe('');
  return stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line).result);
}

function installed(name: string, fields: object, files: Readonly<Record<string, string>>): Tree {
  const all = { 'package.json': JSON.stringify({ name, version: '1.0.0', ...fields }), ...files };
  return Object.fromEntries(Object.entries(all).map(([path, text]) => [`node_modules/${name}/${path}`, text]));
}

test('a function has its packages, its ignored files and its place, also in a folder that is moved', async () => {
  const top = project(
    {
      '.gitignore': 'node_modules\ngenerated\n.env',
      '.env': 'settings',
      'tsconfig.json': '{ "compilerOptions": { "paths": { "@/*": ["./generated/*"] } } }',
      'generated/plan.ts': "export enum Plan { free = 'free' }",
      'scripts/out/old.txt': '',
      'scripts/plugin.mjs': "export default 'plugin';",
      'node_modules/classic-level': { link: join(PACKAGE_DIR, 'node_modules/classic-level') },
      ...installed('driver', {}, { 'index.js': 'exports.state = {};' }),
      ...installed('orm', {}, { 'index.js': "exports['open' + ''] = (name) => require(name).state;" }),
      ...installed('babel', {}, { 'index.js': "exports.__esModule = true; exports.default = 'interop';" }),
      ...installed('modern', { type: 'module' }, { 'index.js': 'export default await import.meta.url;' }),
      ...installed(
        'sloppy',
        { type: 'module' },
        { 'index.js': "export * from './a';", 'a.js': "export const a = 'a';" },
      ),
      'scripts/f.ts': `import fs from 'node:fs';
      import path from 'node:path';
      import { ClassicLevel } from 'classic-level';
      import { Client } from 'polarisd';
      import { state } from 'driver';
      import { open } from 'orm';
      import interop from 'babel';
      import url from 'modern';
      import { a } from 'sloppy';
      import { Plan } from '@/plan';
      const load = (name: string) => import(name).then((module) => module.default, (error) => error.message);
      export async function score(point: number) {
        fs.writeFileSync(path.join(__dirname, 'out', point + '.txt'), 'letter');
        const settings = fs.readFileSync(new URL('../.env', import.meta.url), 'utf8');
        const loaded = [await load('./plugin.mjs'), (await load('./f.ts')).split(',')[0]];
        const isThere = url === import.meta.resolve('modern') && url.startsWith(new URL('..', import.meta.url).href);
        const packages = [typeof ClassicLevel, typeof Client, open('driver') === state, interop, isThere, a];
        return [settings, Plan.free, ...packages, ...loaded].join();
      }`,
    },
    'a "project"',
  );
  const first = await run(top, './scripts/f.ts:score', 1);
  expect(resultsOf(first)).toEqual([
    'settings,free,function,function,true,interop,true,a,plugin,f.ts is in the bundle',
  ]);
  expect(readFileSync(join(top, 'scripts/out/0.txt'), 'utf8')).toBe('letter');
  renameSync(top, `${top} moved`);
  const moved = await run(`${top} moved`, './scripts/f.ts:score', 1);
  expect([resultsOf(moved), moved.stderr]).toEqual([resultsOf(first), expect.stringContaining('unchanged')]);
});

test('neither an edit nor a new version of a package reaches a running job', async () => {
  const dir = project({
    ...installed('outer', { dependencies: { inner: '1' } }, { 'index.js': '' }),
    ...installed('inner', {}, {}),
    'text.mjs': "export const text = 'old';",
    // Each exit makes the job import the function in a new thread.
    'f.mjs': `import fs from 'node:fs';
      import 'outer';
      import { text } from './text.mjs';
      export default () => {
        fs.appendFileSync('texts', text + ' ');
        if (fs.existsSync('edited')) fs.writeFileSync('node_modules/inner/package.json', '{ "version": "2" }');
        fs.writeFileSync('text.mjs', "export const text = 'new';");
        fs.writeFileSync('edited', '');
        process.exit(1);
      };`,
  });
  const { exit, stderr } = await run(dir, './f.mjs', 1, '--option', 'backoffMs=10');
  expect(stderr).toContain('node_modules/inner no longer has the version 1.0.0');
  expect([exit, readFileSync(join(dir, 'texts'), 'utf8')]).toEqual([7, 'old old ']);
});

test(
  'scripts that the snapshot lacks count as code: that of a child process, and a computed import',
  nightly(),
  async () => {
    const dir = project({
      'say.sh': 'echo old',
      'plugin.mjs': "export default 'old';",
      'f.cjs': `const { execFileSync } = require('node:child_process');
      const said = () => String(execFileSync('sh', [require('node:path').join(__dirname, 'say.sh')])).trim();
      exports.say = async (_, { params }) => said() + ' ' + (await import(params.plugin)).default;`,
    });
    const say = async () => resultsOf(await run(dir, './f.cjs:say', 1, 'params.plugin=./plugin.mjs'));
    expect(await say()).toEqual(['old old']);
    writeFileSync(join(dir, 'say.sh'), 'echo new');
    expect(await say()).toEqual(['new old']);
    writeFileSync(join(dir, 'plugin.mjs'), "export default 'new';");
    expect(await say()).toEqual(['new new']);
  },
);

const SENT = ['--on', 'env', '--slots', '0'];

test.each(
  casesOfTier<[string, readonly string[], readonly string[]]>([
    ['sent', SENT, []],
    ['in place', [], SENT],
  ]),
)('a job whose function began %s goes on in the other way, and repeats no row', async (began, before, after) => {
  const dir = project({
    'f.mjs': `import fs from 'node:fs';
      export default (point, { nonRetryable }) => {
        if (point === 1 && process.env.FAILS) throw nonRetryable('not yet');
        fs.appendFileSync('calls', String(point));
        return import.meta.dirname === process.cwd() ? 'in place' : 'sent';
      };`,
  });
  writeScript(dir, 'polaris', `exec ${process.execPath} ${PROGRAM} "$@"`);
  const words = ['run', './f.mjs', '--start', '0', '--end', '2', '-o', 'jsonl'];
  const failing = before.length > 0 ? [...before, '--env', 'FAILS'] : [];
  expect((await new Call(dir, ['env', 'FAILS=1', 'polaris', ...words, ...failing]).ended).exit).toBe(3);
  const continued = await new Call(dir, ['polaris', ...words, ...after]).ended;
  expect(lastLine(continued.stderr)).toMatch(/^Verified/);
  expect([resultsOf(continued), readFileSync(join(dir, 'calls'), 'utf8')]).toEqual([[began, 'sent'], '01']);
});

test('the code of a retry in the folder runs in place too', async () => {
  const dir = project({ 'f.mjs': "export default (_, { nonRetryable }) => { throw nonRetryable('broken'); };" });
  const [, id = ''] = /\(job ([\w-]+)\)/.exec(lastLine((await run(dir, './f.mjs', 1)).stderr)) ?? [];
  writeFileSync(join(dir, 'f.mjs'), 'export default () => import.meta.dirname;');
  expect((await polaris(dir, 'job', 'retry', id, '--code', './f.mjs')).exit).toBe(0);
  expect(resultsOf(await run(dir, './f.mjs', 1))).toEqual([dir]);
});

test('with --slots 1 all calls share one instance of the module, and a large -j otherwise names their number', async () => {
  const dir = project({
    'f.mjs': `const waiting = [];
      export default () => new Promise((done) => {
        if (waiting.push(done) === 4) for (const one of waiting) one('met');
      });`,
    'g.mjs': 'export default () => {};',
  });
  const parallel = String(4 * availableCores() + 1);
  const shared = await run(dir, './f.mjs', 4, '-j', parallel, '--slots', '1');
  expect(resultsOf(shared)).toEqual(['met', 'met', 'met', 'met']);
  expect(shared.stderr).not.toContain('instances');
  expect((await run(dir, './g.mjs', 1, '-j', parallel)).stderr).toContain(`up to ${parallel} instances of the module`);
});
