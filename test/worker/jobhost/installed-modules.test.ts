// @module-tag process
/** How the modules of an installed job type load, what its version covers, and what a deploy does to a running node. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { PROGRAM } from '../../../chaos/cluster.ts';
import { editedImports } from '../../../src/cli/node/dev-types.ts';
import { archiveCode } from '../../../src/client/code/archive-code.ts';
import { loadTypes } from '../../../src/worker/jobhost/node/type-loader.ts';
import { readVersion } from '../../../src/worker/jobhost/node/type-version.ts';
import { testDirectory } from '../../support/test-directory.ts';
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

  async load() {
    const { compiledDir } = this;
    const { types, broken } = await loadTypes({
      bundledDir: BUNDLED_DIR,
      userDir: join(this.root, 'jobs'),
      compiledDir,
    });
    expect(broken).toEqual([]);
    return { types, info: types.get('t')!.info };
  }

  /** Returns a function that runs a job, and gives its logged value or its error. */
  async start() {
    const { types, info } = await this.load();
    const bench = new Bench(types, true, 1);
    onTestFinished(() => bench.close());
    const run = async (): Promise<string> => {
      const job = `job-${++this.#jobs}`;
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
    "Object.defineProperty(exports, '__esModule', { value: true }); exports.default = () => 'called'; exports.named = 7;",
};
const DUAL_PACKAGE = {
  'node_modules/dual/package.json': '{"exports":{"import":"./es.mjs","require":"./old.cjs"}}',
  'node_modules/dual/es.mjs': "export const build = 'es';",
  'node_modules/dual/old.cjs': "exports.build = 'old';",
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
    'classes keep their names, and a function can run from its text',
    {
      'jobs/t/index.ts': `import { A as Other } from './a'; class A { static of = () => new A(); }
        const outer = () => { const inner = () => 1; return inner.name; };
        ${logging("[A.name, Other.name, new Function('return ' + outer)()()]")}`,
      'jobs/t/a.ts': 'export class A {}',
    },
    'A,A,inner',
  ],
  [
    'TypeScript that needs CommonJS runs as under tsx',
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
    'TypeScript that also loads as ES modules gets their packages, and both readings of a default import',
    {
      ...TOOLBELT,
      ...DUAL_PACKAGE,
      ...COMPILED_PACKAGE,
      'jobs/t/index.ts': `import * as tools from 'toolbelt'; import { build } from 'dual'; import x from 'compiled';
        ${logging('[tools.one, build, x(), x.default(), x.named]')}`,
    },
    '1,es,called,called,7',
  ],
  [
    'a script and a source in one folder get their own builds of a package',
    {
      ...DUAL_PACKAGE,
      'jobs/t/index.ts': `import { old } from './old.cjs'; import { build } from 'dual'; ${logging('[old, build]')}`,
      'jobs/t/old.cjs': "exports.old = require('dual').build;",
    },
    'old,es',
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
    'a default import works both ways in the files that tsx runs as CommonJS, if the entry is an ES module',
    {
      ...MODULES,
      ...COMPILED_PACKAGE,
      ...TOOLBELT,
      'jobs/t/index.ts': `import x from 'compiled'; import { a } from './a.cjs'; import { b } from '../../lib/b.js';
        ${logging('[typeof x, a, b]')}`,
      'jobs/t/a.cts': "import x, { named } from 'compiled'; export const a = [x(), x.default(), x.named, named];",
      'lib/package.json': '{}',
      'lib/b.ts': `import { default as x } from 'compiled'; import belt from 'toolbelt'; import two from 'untyped';
        export const b = [x(), belt.one, two];`,
      'node_modules/untyped/index.js': 'export default 2;',
    },
    'object,called,called,7,7,called,1,2',
  ],
  [
    'an ES module that does not call a default import can list its exports',
    { ...COMPILED_PACKAGE, 'jobs/t/index.ts': `import x from 'compiled'; await 0; ${logging('Object.keys(x)')}` },
    'default,named',
  ],
  [
    'top-level await works without a package type',
    { 'jobs/t/index.ts': `const a = await __filename.endsWith('index.ts'); ${logging("[a, require('path').sep]")}` },
    'true,/',
  ],
  [
    'import() shares the instance and the variables of a required source',
    {
      'jobs/t/index.ts': `import { count } from './state'; const name = ['.', 'state'].join('/');
        ${logging('await import(name).then((state) => [state.add(), state.count, count])')}`,
      'jobs/t/state.ts': 'export let count = 0; export const add = () => ++count;',
    },
    '1,1,1',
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
      'jobs/t/b.json': '\ufeff{"b": 2}',
    },
    'new,2,2',
  ],
])('%s', async (_name, files, expected) => {
  const { run, info } = await new Project(files).start();
  expect([await run(), info.warning]).toEqual([expected, undefined]);
});

describe('the keys of a default import of a compiled package', () => {
  const THEMES = {
    'node_modules/theme/index.js': "exports.__esModule = true; exports.default = { ink: 'red' };",
    'node_modules/themes/index.js': "exports.__esModule = true; exports.default = { ink: 'red' }; exports.dark = 1;",
    'node_modules/statics/index.js':
      'exports.__esModule = true; exports.default = class { static size = 2; }; exports.named = 1;',
  };
  const AMBIGUOUS = expect.stringMatching(/index.ts passes on its default import of "\w+".*\.default/);

  test.each([
    ['compiled', 'Object.keys(x)', 'default,named', undefined],
    ['compiled', '({ ...x }).named', '7', undefined],
    ['compiled', '[[x].map(Object.keys), [1].map(x)]', 'default,named,called', undefined],
    ['statics', '[x].map(Object.keys)', '__esModule,default,named', AMBIGUOUS],
    ['themes', '[[x].map(Object.keys), x.dark]', '__esModule,default,dark,1', AMBIGUOUS],
    ['themes', '[[x].map(Object.keys), x.ink]', 'ink,red', undefined],
    ['themes', "[[x].map(Object.keys), x.optional ?? 'none']", '__esModule,default,dark,none', AMBIGUOUS],
    ['themes', '(() => { const { ink, dark: d } = x; return [ink, d]; })()', 'red,1', undefined],
    ['themes', '(() => { const { dark, ...rest } = x; return Object.keys(rest); })()', '__esModule,default', AMBIGUOUS],
    ['themes', 'Object.assign({}, x).dark', '1', AMBIGUOUS],
    ['themes', "(() => { for (const key in x) if (key === 'dark') return key; })()", 'dark', AMBIGUOUS],
    ['themes', 'JSON.stringify(x)', '{"__esModule":true,"default":{"ink":"red"},"dark":1}', AMBIGUOUS],
    ['themes', 'Object.keys(x.default)', 'ink', undefined],
    ['themes', '(x.default ?? x).ink', 'red', undefined],
    ['themes', '[...x.ink]', 'r,e,d', undefined],
    ['theme', 'Object.keys(x)', 'ink', undefined],
    ['theme', '[Object.keys(x), x.default.ink]', '__esModule,default,red', undefined],
    ['compiled', '[x(), Object.keys(x).length]', 'called,0', undefined],
    ['compiled', "[typeof x === 'function' ? x() : x.default(), Object.keys(x)]", 'called,default,named', undefined],
    [
      'statics',
      "[(typeof x === 'function' ? new x() : new x.default()) instanceof x.default, x.named]",
      'true,1',
      undefined,
    ],
    ['toolbelt', 'Object.keys(x)', 'one', undefined],
  ])('%s: %s', async (name, expression, expected, warning) => {
    const index = `import x from '${name}'; ${logging(expression)}`;
    const project = new Project({ ...COMPILED_PACKAGE, ...THEMES, ...TOOLBELT, 'jobs/t/index.ts': index });
    const { run, info } = await project.start();
    expect([await run(), info.warning]).toEqual([expected, warning]);
  });
});

test('a cycle that reads a variable too early still loads, as a bundle with a warning', async () => {
  const { run, info } = await new Project({
    'jobs/t/index.ts': `import { a } from './a';
      ${logging("[a, await import(['.', 'b.ts'].join('/')).catch((error) => /second time/.test(error))]")}`,
    'jobs/t/a.ts': "import { b } from './b'; export const a = 'a' + b.length;",
    'jobs/t/b.ts': "import { a } from './a'; export const b = [a];",
  }).start();
  expect([await run(), info.warning]).toEqual(['a1,true', expect.stringContaining('runs as one bundle')]);
});

test('so does such a cycle in JavaScript, if Node.js rejects one of its imports', async () => {
  const { run, info } = await new Project({
    ...MODULES,
    'jobs/t/index.js': `import { a } from './a'; ${logging('a')}`,
    'jobs/t/a.js': "import { b } from './b.js'; export const a = 'a' + b.length;",
    'jobs/t/b.js': "import { a } from './a.js'; export const b = [a];",
  }).start();
  expect([await run(), info.warning]).toEqual(['a1', expect.stringContaining('runs as one bundle')]);
});

test('a source that is imported and required stays one module, with live bindings', async () => {
  const { run } = await new Project({
    ...MODULES,
    'jobs/t/index.ts': `import { count } from './a'; require('./a').add();
      ${logging("[require(['.', 'b.mjs'].join('/')).add(), count]")}`,
    'jobs/t/b.mjs': "export * from './a.ts';",
    'jobs/t/a.ts': 'export let count = 0; export const add = () => ++count;',
  }).start();
  expect(await run()).toBe('2,2');
});

test('a module that is imported later sees the assignments in a required source', async () => {
  const { run } = await new Project({
    ...MODULES,
    'jobs/t/index.ts': `require('./a').add(); ${logging("(await import('./b')).read()")}`,
    'jobs/t/a.ts': 'export let count = 0; export const add = () => ++count; export default 7;',
    'jobs/t/b.ts': `import seven, { add,\n count as n } from './a'; import * as a from './a';
      export const read = () => [add(), n, a.count, seven];`,
  }).start();
  expect(await run()).toBe('2,2,2,7');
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

  test.each([
    ['imports', 'ts', "import * as prices from '../../price';", 'prices'],
    ['requires while it works', 'js', "const name = 'price';", "require('../../' + name)"],
    ['imports while it works', 'mjs', "const name = 'price.mjs';", "(await import('../../' + name))"],
  ])(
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

test('an edit of an own script whose default import is called changes the version and the answer', async () => {
  const script = (answer: number) => ({ 'own.cjs': `exports.__esModule = true; exports.default = () => ${answer};` });
  const index = `import x from '../../own.cjs'; await 0; ${logging('x()')}`;
  const project = new Project({ ...script(1), 'jobs/t/index.ts': index });
  const before = await project.start();
  expect(await before.run()).toBe('1');
  project.write(script(2));
  const after = await project.start();
  expect([await after.run(), after.info.hash === before.info.hash]).toEqual(['2', false]);
});

describe('before a node restarts', () => {
  const release = (version: number, price: number, cents: string): Files => ({
    'node_modules/prices/package.json': `{"version":"${version}.0.0"}`,
    'node_modules/prices/index.js': `exports.price = ${price};`,
    'src/cents.ts': `import { price } from 'prices'; export const cents = ${cents};`,
  });
  const [OLD, NEW] = [release(1, 5, 'price * 100'), release(2, 500, 'price')];

  test.each([MODULES, {}])('with %j, old sources never get the packages of their successor', async (manifest) => {
    const index = `import { cents } from '../../src/cents.js'; ${logging('cents')}`;
    const project = new Project({ ...manifest, ...OLD, 'jobs/t/index.ts': index });
    const { run, bench } = await project.start();
    rmSync(join(project.root, 'src/cents.ts'));
    expect([await run(), await run()]).toEqual(['500', '500']);
    expect(bench.warnings).toEqual([expect.stringMatching(/cents.ts has changed .*: its old code runs until/)]);
    project.write(NEW);
    expect(await run()).toMatch(/^transient: src\/cents.ts, together with node_modules\/prices.*restart the node/);
    expect(await (await project.start()).run()).toBe('500');
  });

  test('a package alone may be upgraded, and a script elsewhere may be edited', async () => {
    const index = `import { cents } from '../../src/cents'; import { fee } from '../../fee.cjs'; ${logging('cents + fee')}`;
    const project = new Project({ ...OLD, 'jobs/t/index.ts': index, 'fee.cjs': 'exports.fee = 1;' });
    const { run, bench } = await project.start();
    project.write({ ...release(2, 6, 'price * 100'), 'fee.cjs': 'exports.fee = 2;' });
    expect(await run()).toBe('602');
    expect(bench.warnings).toEqual([expect.stringMatching(/fee.cjs has changed .*under the old version/)]);
  });

  test('a source with a computed path is refused if it is newer than the others', async () => {
    const index = logging("(await import(['..', '..', 'late.js'].join('/'))).a");
    const project = new Project({ 'jobs/t/index.ts': index, 'late.ts': 'export const a: number = 1;' });
    const { run } = await project.start();
    expect(await run()).toBe('1');
    project.write({ 'late.ts': readFileSync(join(project.root, 'late.ts'), 'utf8').replace('1', '2') });
    expect(await run()).toMatch(/late.ts has changed since the node started/);
  });
});
