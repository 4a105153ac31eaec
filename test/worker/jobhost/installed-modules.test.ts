// @module-tag process
/** How the modules of an installed job type load, what its version covers, and what a deploy does to a running node. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { PROGRAM } from '../../../chaos/cluster.ts';
import { editedImports } from '../../../src/cli/node/dev-types.ts';
import { archiveCode } from '../../../src/client/code/archive-code.ts';
import { loadTypes } from '../../../src/worker/jobhost/node/type-loader.ts';
import { readVersion } from '../../../src/worker/jobhost/node/type-version.ts';
import { testDirectory } from '../../support/test-directory.ts';
import { casesOfTier } from '../../support/tiers.ts';
import { Bench } from './harness.ts';
import { BUNDLED_DIR } from './paths.ts';

type Files = Readonly<Record<string, string>>;

const MODULES = { 'package.json': '{"type":"module"}' };
const logging = (expression: string): string =>
  `export class Client { async work(task) { for await (const _ of task.points()); task.log('got ' + (${expression})); } }`;

class Project {
  readonly root = testDirectory();
  readonly compiledDir = join(this.root, '.compiled');
  #jobs = 0;

  constructor(files: Files) {
    this.write(files);
  }

  write(files: Files): void {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(this.root, path)), { recursive: true });
      writeFileSync(join(this.root, path), text);
    }
  }

  async load(listsLateImports = false) {
    const { compiledDir } = this;
    const { types, broken } = await loadTypes({
      bundledDir: BUNDLED_DIR,
      userDir: join(this.root, 'jobs'),
      compiledDir,
      listsLateImports,
    });
    expect(broken).toEqual([]);
    return { types, info: types.get('t')!.info };
  }

  /** Returns a function that runs a job, and gives its logged value or its error. */
  async start({ isLocal = false } = {}) {
    const { types, info } = await this.load(isLocal);
    const bench = new Bench(types, true, 1);
    onTestFinished(() => bench.close());
    const run = async (job = `job-${++this.#jobs}`): Promise<string> => {
      const { ending, error, setUp } = await bench.ending(bench.run('t', { job }));
      if (ending !== 'complete') return `${setUp ?? ending}: ${error.replaceAll(`${this.root}/`, '')}`;
      return bench.when((event) =>
        event.kind === 'line' && event.job === job && event.line.startsWith('got ') ? event.line.slice(4) : null,
      );
    };
    return { run, info, bench };
  }
}

const COMPILED_PACKAGE = {
  'node_modules/compiled/index.js':
    "Object.defineProperty(exports, '__esModule', { value: true }); exports.default = { retries: 3 }; exports.named = 7;",
};
const DUAL_PACKAGE = {
  'node_modules/dual/package.json': '{"exports":{"import":"./es.mjs","require":"./old.cjs"}}',
  'node_modules/dual/es.mjs': "export const build = 'es';",
  'node_modules/dual/old.cjs': "exports.build = 'old';",
};
const SYNCED_PACKAGE = {
  'node_modules/money/package.json': '{"exports":{"module-sync":"./index.mjs","default":"./index.cjs"}}',
  'node_modules/money/index.mjs': 'export const rates = new Map();',
  'node_modules/money/index.cjs': 'exports.rates = new Map();',
  'node_modules/euro/index.js': 'require("money").rates.set("EUR", 2);',
};
const TOOLBELT = { 'node_modules/toolbelt/index.js': 'module.exports = Object.fromEntries([["one", 1]]);' };

test.each<[string, Files, string]>([
  [
    'an own file runs before a later package',
    {
      ...MODULES,
      'jobs/t/index.ts': `import '../../setup.js'; import { vat } from 'tax'; ${logging('vat')}`,
      'setup.ts': "import 'polarisd'; process.env.SHOP_VAT = '19';",
      'node_modules/tax/index.js': 'exports.vat = process.env.SHOP_VAT;',
    },
    '19',
  ],
  [
    'classes keep their names',
    {
      'jobs/t/index.ts': `import { A as Other } from './a'; class A { static of = () => new A(); }
        ${logging('[A.name, Other.name]')}`,
      'jobs/t/a.ts': 'export class A {}',
    },
    'A,A',
  ],
  [
    'TypeScript outside a package of the type module runs as CommonJS',
    {
      ...TOOLBELT,
      ...DUAL_PACKAGE,
      'tsconfig.json': '{"compilerOptions":{"paths":{"@/*":["./src/*"]}}}',
      'jobs/t/index.ts': `import { one } from 'toolbelt'; import { build } from 'dual'; import { isMain } from './between.mjs';
        ${logging('[one, build, isMain]')}`,
      'jobs/t/between.mjs': "export * from '@/main';",
      'src/main.ts': 'export const isMain = require.main === module;',
    },
    '1,old,false',
  ],
  [
    'a default import of a compiled package is its default export',
    { ...COMPILED_PACKAGE, 'jobs/t/index.ts': `import x from 'compiled'; ${logging('Object.entries({ ...x })')}` },
    'retries,3',
  ],
  [
    'a package with the condition module-sync loads once',
    { ...SYNCED_PACKAGE, 'jobs/t/index.ts': `import { rates } from 'money'; import 'euro'; ${logging('[...rates]')}` },
    'EUR,2',
  ],
  [
    'a class may be the default export of CommonJS',
    { 'jobs/t/index.ts': logging('typeof module').replace('export', 'export default') },
    'object',
  ],
  [
    'a class may be assigned to the exports',
    { 'jobs/t/index.ts': `${logging('1').replace('export ', '')} export = { Client };` },
    '1',
  ],
  [
    'JavaScript may import TypeScript',
    {
      ...MODULES,
      'jobs/t/index.js': logging("(await import('./a.ts')).A.one"),
      'jobs/t/a.ts': 'export enum A { one = 1 }',
    },
    '1',
  ],
  [
    'a tsconfig.json that cannot be read is ignored, as by tsx',
    { 'tsconfig.json': '{"extends":"@tsconfig/not-installed"}', 'jobs/t/index.ts': logging('1') },
    '1',
  ],
  [
    'a required ES module imports a package of the worker',
    {
      'jobs/t/index.js': `exports.Client = ${logging("require('./a.mjs').PolarisError.name").replace('export ', '')}`,
      'jobs/t/a.mjs': "export * from './b.mjs';",
      'jobs/t/b.mjs': "export { PolarisError } from 'polarisd';",
    },
    'PolarisError',
  ],
  [
    'a package loads a source by its path, and that source an alias',
    {
      ...MODULES,
      'tsconfig.json': '{"compilerOptions":{"paths":{"~/*":["./src/*"]}}}',
      'jobs/t/index.ts': `import load from 'orm'; import { Base } from '~/base';
        ${logging("(await load(import.meta.dirname + '/../../src/user.ts')).user instanceof Base")}`,
      'node_modules/orm/index.js': 'module.exports = (path) => import(path);',
      'src/user.ts': "import { Base } from '~/base'; export const user: Base = new Base();",
      'src/base.ts': 'export class Base {}',
    },
    'true',
  ],
  [
    'a source is preferred to the stale script beside it, and JSON has named exports',
    {
      ...MODULES,
      'jobs/t/index.ts': `import { a } from './a.js'; import all, { b } from './b.json'; ${logging('[a, b, all.b]')}`,
      'jobs/t/a.ts': "export const a = 'new';",
      'jobs/t/a.js': "export const a = 'stale';",
      'jobs/t/b.json': '{"b": 2}',
    },
    'new,2,2',
  ],
])('%s', async (_name, files, expected) => {
  const { run, info } = await new Project(files).start();
  expect([await run(), info.warning]).toEqual([expected, undefined]);
});

test('the nearest tsconfig.json applies, and never that of the working directory', async () => {
  const fields = logging('Object.keys(new (class { declared?: number; set = 1 })())');
  const config = (isDefined: boolean) => JSON.stringify({ compilerOptions: { useDefineForClassFields: isDefined } });
  const project = new Project({
    'jobs/t/index.ts': fields,
    'work/tsconfig.json': '{"compilerOptions":{"useDefineForClassFields":false},"include":["../**/*"]}',
  });
  const before = process.cwd();
  process.chdir(join(project.root, 'work'));
  onTestFinished(() => process.chdir(before));
  expect(await (await project.start()).run()).toBe('declared,set');
  project.write({ 'tsconfig.json': config(true), 'jobs/tsconfig.json': config(false) });
  expect(await (await project.start()).run()).toBe('set');
});

test.each([MODULES, {}])('with %j, tsx caches in a private folder, and job code keeps its TMPDIR', async (manifest) => {
  const shared = testDirectory();
  const project = new Project({
    ...manifest,
    'jobs/t/index.ts': logging('[process.env.TMPDIR, process.env.TSX_TSCONFIG_PATH]'),
  });
  vi.stubEnv('TMPDIR', shared);
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(await (await project.start()).run()).toBe(`${shared},`);
  const cache = join(project.compiledDir, 'cache');
  expect(statSync(cache).mode & 0o777).toBe(0o700);
  expect(readdirSync(join(cache, `tsx-${process.geteuid?.()}`))).not.toEqual([]);
  expect(readdirSync(shared).filter((name) => name.startsWith('tsx'))).toEqual([]);
});

test('a module that fails is imported once, and its own error is the reason', async () => {
  const { root, compiledDir } = new Project({
    'jobs/t/index.ts': `import { writeFileSync } from 'node:fs'; import x from 'compiled';
      writeFileSync(\`\${__dirname}/../../runs/\${process.pid}\`, '');
      x.default.retries;`,
    'runs/.keep': '',
    ...COMPILED_PACKAGE,
  });
  const { broken } = await loadTypes({ bundledDir: BUNDLED_DIR, userDir: join(root, 'jobs'), compiledDir });
  expect(broken[0]?.reason).toBe("index.ts:3: Cannot read properties of undefined (reading 'retries')");
  expect(readdirSync(join(root, 'runs'))).toEqual(['.keep', expect.any(String)]);
});

test('JavaScript that Node.js loads alone gets no hooks', async () => {
  const { types } = await new Project({ ...MODULES, 'jobs/t/index.js': logging('1') }).load();
  expect(types.get('t')?.snapshot).toBeUndefined();
});

test('a type that needs decorator metadata is told to use tsc', async () => {
  const { root, compiledDir } = new Project({ 'jobs/t/index.ts': "throw new Error('turn emitDecoratorMetadata on');" });
  const { broken } = await loadTypes({ bundledDir: BUNDLED_DIR, userDir: join(root, 'jobs'), compiledDir });
  expect(broken[0]?.reason).toContain('build the type with tsc');
});

test('sent TypeScript may compute an import of its sources, and ask for the main module', async () => {
  const { root } = new Project({
    'index.ts': `const name = 'card'; const { fee } = await import(\`./handlers/\${name}.js\`);
      export class Client { static commitEvery = fee; work() {} }`,
    'handlers/card.ts': 'export const fee: number = require.main === module ? 1 : 7;',
  });
  expect((await archiveCode(root)).manifest.description).toMatchObject({ commitEvery: 7 });
});

test('sent code gets the file of the condition module-sync, and its export module.exports', async () => {
  const { root } = new Project({
    ...SYNCED_PACKAGE,
    'node_modules/money/index.cjs': 'exports.rates = { set() {}, get: () => 1 };',
    'node_modules/three/package.json': '{"exports":{"module-sync":"./index.mjs","default":"./index.cjs"}}',
    'node_modules/three/index.mjs': "const three = () => 3; export { three as 'module.exports' };",
    'node_modules/three/index.cjs': 'module.exports = () => 1;',
    'index.ts': `import { rates } from 'money'; import 'euro';
      export class Client { static commitEvery = rates.get('EUR') * require('three')(); work() {} }`,
  });
  expect((await archiveCode(root)).manifest.description).toMatchObject({ commitEvery: 6 });
});

describe('the version', () => {
  const FILES = {
    'jobs/t/index.js': `require('../../src/a'); require('lib'); require(['..', '..', 'src', 'computed'].join('/'));
      exports.Client = class { work() { return import(\`../../plugins/\${this.name}.js\`); } };`,
    'jobs/other/index.js': "require('../../src/a'); require('../../src/other'); exports.Client = class { work() {} };",
    'src/a.js': "exports.later = () => require('./later.json');",
    'src/later.json': '1',
    'src/computed.js': '',
    'src/other.js': '',
    'plugins/card.js': '',
    'node_modules/lib/index.js': '',
  };

  test('covers the own files that a type imports, wherever the project lies', async () => {
    const project = new Project(FILES);
    const { types, info } = await project.load();
    const paths = types.get('t')?.imported?.map(({ path }) => path.slice(project.root.length + 1));
    expect(paths?.sort()).toEqual([
      'jobs/t/index.js',
      'plugins/card.js',
      'src/a.js',
      'src/computed.js',
      'src/later.json',
    ]);
    const moved = new Project({ ...FILES, 'src/other.js': '// edited', 'node_modules/lib/index.js': '// upgraded' });
    expect((await moved.load()).info.hash).toBe(info.hash);
    project.write({ 'src/later.json': '2' });
    expect([...(await editedImports(project.compiledDir)).keys()].sort()).toEqual(['other', 't']);
    expect((await project.load()).info.hash).not.toBe(info.hash);
    expect((await editedImports(project.compiledDir)).size).toBe(0);
  });

  test.each(
    casesOfTier([
      ['imports', 'ts', "import * as prices from '../../price';", 'prices'],
      ['requires while it works', 'js', "const name = 'price';", "require('../../' + name)"],
      ['imports while it works', 'mjs', "const name = 'price.mjs';", "(await import('../../' + name))"],
    ]),
  )(
    'keeps a named local run from printing its result after an edit of a file that the type %s',
    (_how, kind, head, prices) => {
      const exported = (name: string): string => (kind === 'js' ? `exports.${name} =` : `export const ${name} =`);
      const index = `${head} ${exported('Client')} class {
      async work(task) { for await (const _ of task.points()) await task.emit({ price: ${prices}.price }); } }`;
      const price = (value: number): Files => ({ [`price.${kind}`]: `${exported('price')} ${value};` });
      const project = new Project({ [`jobs/t/index.${kind === 'ts' ? 'ts' : 'js'}`]: index, ...price(100) });
      const command = [PROGRAM, 'run', 't', '--jobs', 'jobs', '--start', '0', '--end', '1', '-o', 'csv'];
      const run = (...flags: string[]) =>
        spawnSync(process.execPath, [...command, '--run-name', 'price', ...flags], {
          cwd: project.root,
          encoding: 'utf8',
          timeout: 120_000,
        });
      expect(run()).toMatchObject({ status: 0, stdout: 'price\n100\n' });
      project.write(price(119));
      expect(run()).toMatchObject({ status: 1, stderr: expect.stringMatching(/price\.\w+ has changed.*--again/) });
      expect(run('--again')).toMatchObject({ status: 0, stdout: 'price\n119\n' });
    },
  );

  test('of a type without such files is that of its folder', async () => {
    const project = new Project({ 'jobs/t/index.ts': `import './a'; ${logging('1')}`, 'jobs/t/a.ts': '' });
    expect((await project.load()).info.hash).toBe((await readVersion(join(project.root, 'jobs/t'))).hash);
  });
});

describe('before a node restarts', () => {
  const release = (version: number, price: number, cents: string): Files => ({
    'node_modules/prices/package.json': `{"version":"${version}.0.0"}`,
    'node_modules/prices/index.js': `exports.price = ${price};`,
    'src/cents.ts': `import { price } from 'prices'; export const cents = ${cents};`,
  });
  const [OLD, NEW] = [release(1, 5, 'price * 100'), release(2, 500, 'price')];
  const CENTS = { 'jobs/t/index.ts': `import { cents } from '../../src/cents.js'; ${logging('cents')}` };
  const refusalOf = (file: string): string =>
    `transient: ${file} has changed since the node started: restart the node, or put the file back`;

  test.each([MODULES, {}])(
    'with %j, no task runs after an edit, even in a thread with the old code',
    async (manifest) => {
      const project = new Project({ ...manifest, ...OLD, ...CENTS });
      const { run, bench } = await project.start();
      expect(await run('first')).toBe('500');
      project.write(NEW);
      await expect.poll(() => run('first')).toBe(refusalOf('src/cents.ts'));
      expect(await run()).toBe(refusalOf('src/cents.ts'));
      expect(bench.warnings).toEqual([expect.stringContaining('cents.ts has changed')]);
      project.write(OLD);
      await expect.poll(() => run()).toBe('500');
    },
  );

  test.each(['fee.cjs', 'fee.json', 'tsconfig.json', 'jobs/t/unused.ts'])('%s must stay too', async (file) => {
    const index = `import '../../fee.cjs'; import '../../fee.json'; ${logging('1')}`;
    const files = { 'fee.cjs': '', 'fee.json': '{}', 'tsconfig.json': '{}', 'jobs/t/unused.ts': '' };
    const project = new Project({ ...files, 'jobs/t/index.ts': index });
    const { run } = await project.start();
    project.write({ [file]: '{ }' });
    expect(await run()).toBe(refusalOf(file));
  });

  test('a package may be upgraded, and data may change', async () => {
    const project = new Project({ ...OLD, ...CENTS, 'jobs/t/data.json': '1' });
    const { run } = await project.start();
    project.write({ ...release(2, 6, 'price * 100'), 'jobs/t/data.json': '2' });
    expect(await run()).toBe('600');
  });

  test('a link to the next release leaves the node with its own', async () => {
    const index = `import { a } from '../a.js'; ${logging('a')}`;
    const filesOf = (name: string) => ({
      [`${name}/t/index.js`]: index,
      [`${name}/a.js`]: `export const a = '${name}';`,
    });
    const project = new Project({ ...MODULES, ...filesOf('old'), ...filesOf('new') });
    const link = join(project.root, 'jobs');
    symlinkSync('old', link);
    const { run } = await project.start();
    rmSync(link);
    symlinkSync('new', link);
    expect(await run()).toBe('old');
  });

  test.each([MODULES, {}])(
    'with %j, TypeScript with a computed path must stay once it has loaded',
    async (manifest) => {
      const index = logging("(await import(['..', '..', 'late.ts'].join('/'))).a");
      const project = new Project({ ...manifest, 'jobs/t/index.ts': index, 'late.ts': 'export const a = 1;' });
      const { run } = await project.start();
      expect(await run()).toBe('1');
      project.write({ 'late.ts': 'export const a = 2;' });
      expect(await run()).toBe(refusalOf('late.ts'));
      expect(await (await project.start()).run()).toBe('2');
    },
  );

  test('a script that each job writes and loads may differ', async () => {
    const index = `import { writeFileSync } from 'node:fs'; const path = __dirname + '/../../made.js';
      ${logging("(writeFileSync(path, 'module.exports = ' + JSON.stringify(task.job)), require(path))")}`;
    const { run } = await new Project({ 'jobs/t/index.ts': index }).start();
    expect([await run('one'), await run('two')]).toEqual(['one', 'two']);
  });
});

describe('a local run', () => {
  const FILES = {
    ...MODULES,
    'jobs/t/index.js': `import { a } from '../../a.js'; ${logging('a')}`,
    'jobs/t/helper.py': '',
    'a.js': 'export const a = 1;',
  };

  test('goes on after an edit in the threads that have the old code, and in no other', async () => {
    const project = new Project(FILES);
    const { run } = await project.start({ isLocal: true });
    expect(await run('first')).toBe('1');
    project.write({ 'a.js': 'export const a = 2;' });
    expect(await run('first')).toBe('1');
    expect(await run()).toBe('lasting: a.js has changed since the run started: restart the command');
  });

  test('ends after an edit of a script that a child process would read again', async () => {
    const project = new Project(FILES);
    const { run } = await project.start({ isLocal: true });
    expect(await run('first')).toBe('1');
    project.write({ 'jobs/t/helper.py': 'print(2)' });
    await expect.poll(() => run('first')).toMatch(/^lasting: jobs.t.helper.py has changed/);
  });

  test.each([
    ['mjs', "(await import('../../b.mjs')).b", 'export const b ='],
    ['cjs', "require('../../b.cjs').b", 'exports.b ='],
  ])('does not load a file.%s that is edited during a task', async (kind, lazy, declaration) => {
    const edit = `require('fs').writeFileSync(__dirname + '/../../b.${kind}', '${declaration} 2;')`;
    const index = `exports.Client = ${logging(`(${edit}, ${lazy})`).replace('export ', '')}`;
    const project = new Project({ 'jobs/t/index.js': index, [`b.${kind}`]: `${declaration} 1;` });
    const { run } = await project.start({ isLocal: true });
    expect(await run()).toBe(`fail: b.${kind} has changed since the run started: restart the command`);
  });
});
