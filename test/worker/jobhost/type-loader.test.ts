// @module-tag process
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { SILENT } from '../../../src/base/logging/logger.ts';
import { describeAlone } from '../../../src/worker/jobhost/node/type-describer.ts';
import { loadTypes } from '../../../src/worker/jobhost/node/type-loader.ts';
import { retryTypes } from '../../../src/worker/jobhost/node/type-retries.ts';
import { readVersion } from '../../../src/worker/jobhost/node/type-version.ts';
import { makeDataDir, processEnd } from './harness.ts';
import { BUNDLED_DIR, TYPES_DIR } from './paths.ts';

let directory: string;

beforeEach(() => {
  directory = makeDataDir();
  writeFileSync(join(directory, 'package.json'), '{"type":"module"}');
});

afterEach(() => rmSync(directory, { recursive: true, force: true }));

function write(name: string, source: string): string {
  const folder = join(directory, name);
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'index.js'), source);
  return folder;
}

function loadAll(userDir: string | null = directory) {
  const compiledDir = join(directory, '.compiled');
  return loadTypes({ bundledDir: BUNDLED_DIR, userDir, compiledDir });
}

async function load(userDir: string | null = directory) {
  const { types, broken } = await loadAll(userDir);
  expect(broken).toEqual([]);
  return types;
}

describe('a directory of job types', () => {
  it('is optional: the bundled types are always there, in alphabetical order', async () => {
    const types = await load(null);
    expect([...types.keys()]).toEqual([
      'append',
      'csv-clean',
      'exec',
      'fulfilment',
      'hash-files',
      'http',
      'query',
      'running-totals',
      'sql',
      'trades',
      'window-sums',
      'wordcount',
    ]);
    expect(types.get('append')?.info).toMatchObject({ name: 'append', exposure: 'window' });
    expect(types.get('exec')).toMatchObject({ kind: 'program', info: { exposure: 'task' } });
    expect(types.get('exec')?.info.metadataSchema).toMatchObject({ required: ['command'] });
  });

  it('a class with a work method is a job type, with its metadata schema', async () => {
    write('mail', 'export class Mail { static metadata = { type: "object" }; async work() {} }');
    write('bare', 'export class Bare { async work() {} } export const other = 1;');
    const types = await load();
    const bundled = readdirSync(BUNDLED_DIR).filter((name) => existsSync(join(BUNDLED_DIR, name, 'index.js')));
    expect([...types.keys()].sort()).toEqual([...bundled, 'bare', 'mail'].sort());
    expect(types.get('mail')?.info.metadataSchema).toEqual({ type: 'object' });
    expect(types.get('bare')?.info.metadataSchema).toBeNull();
  });

  it('a type declares its deliveries, and those that depend on the metadata', async () => {
    const schema = { required: ['sink'] };
    write(
      'fenced',
      `export class T { static deliveriesWhen = { 'exactly-once': ${JSON.stringify(schema)} }; async work() {} }`,
    );
    write('keeper', "export class T { static deliveries = ['exactly-once']; async work() {} }");
    const types = await load();
    expect(types.get('fenced')?.info).toMatchObject({
      deliveries: ['at-least-once', 'at-most-once'],
      deliveriesWhen: { 'exactly-once': schema },
    });
    expect(types.get('keeper')?.info).toMatchObject({ deliveries: ['exactly-once'], deliveriesWhen: {} });
  });

  it('describes whether a Master plans, and how it collects', async () => {
    const work = 'export class T { async work() {} plan() {} }';
    const collects = 'collect() {} state() {} restore() {}';
    write('alone', work);
    write('plans', `${work} export class M { plan() {} }`);
    write('sums', `${work} export class M { ${collects} }`);
    write('lists', `${work} export class M { ordered = true; ${collects} }`);
    const types = await load();
    const masterOf = (name: string) => {
      const { overseen, plans, collects } = types.get(name)?.info ?? {};
      return { overseen, plans, collects };
    };
    expect(masterOf('alone')).toEqual({ overseen: false, plans: false, collects: null });
    expect(masterOf('plans')).toEqual({ overseen: true, plans: true, collects: null });
    expect(masterOf('sums')).toEqual({ overseen: true, plans: false, collects: 'as-committed' });
    expect(masterOf('lists')).toEqual({ overseen: true, plans: false, collects: 'in-order' });
  });

  it('includes links to folders, and ignores folders without index.js and dot folders', async () => {
    symlinkSync(join(TYPES_DIR, 'count'), join(directory, 'linked'));
    mkdirSync(join(directory, 'helpers'));
    write('.git', 'export class Git { async work() {} }');
    expect([...(await load()).keys()]).toEqual([
      'append',
      'csv-clean',
      'exec',
      'fulfilment',
      'hash-files',
      'http',
      'linked',
      'query',
      'running-totals',
      'sql',
      'trades',
      'window-sums',
      'wordcount',
    ]);
  });

  it.each([
    [
      'nothing',
      'export const nothing = 1;',
      'index.js: it exports no class with a work() method: write `export class ',
    ],
    [
      'two',
      'export class A { work() {} } export class B { work() {} }',
      'index.js:1: it exports 2 classes with a work() method, A and B: ',
    ],
    ['throws', 'throw new Error("no database");', 'index.js:1: no database'],
    ['syntax', 'export class {', "index.js:1: Unexpected token '{'"],
    ['exits', 'process.exit(4);', 'loading it ended its process (exit 4)'],
    ['killed', 'process.kill(process.pid, "SIGKILL");', 'loading it ended its process (SIGKILL)'],
    ['kept', 'export class T { static deliveriesWhen = { "at-most-once": {} }; work() {} }', 'not "at-most-once"'],
    ['vague', 'export class T { static deliveriesWhen = { "exactly-once": 1 }; work() {} }', 'must be a JSON Schema'],
    ['listed', 'export class T { static deliveriesWhen = []; work() {} }', 'an object of JSON Schemas'],
    [
      'schema',
      'export class A { static metadata = 7; work() {} }',
      'index.js:1: static metadata must be a JSON Schema object',
    ],
    ['folds', 'export class T { work() {} } export class M { collect() {} restore() {} }', 'and lacks state()'],
    ['forgets', 'export class T { work() {} } export class M { collect() {} state() {} }', 'and lacks restore()'],
    ['ends', 'export class T { work() {} } export class M { onProgress() {} finish() {} }', 'lacks collect()'],
    ['bad name', 'export class A { work() {} }', 'must be 1 to 64 of'],
    [
      'package',
      'import "none"; export class A { work() {} }',
      `index.js: Cannot find package 'none' imported from index.js: run "npm install none" in `,
    ],
    ['unsettled', 'await new Promise(() => {}); export class A { work() {} }', 'ended its process (exit 13)'],
  ])('an invalid type is disabled, with its folder and the reason: %s', async (name, source, reason) => {
    const path = write(name, source);
    write('good', 'export class Good { work() {} }');
    const { types, broken } = await loadAll();
    expect(broken).toEqual([{ name, path, reason: expect.stringContaining(reason) }]);
    expect([...types.keys()]).toEqual(expect.arrayContaining(['exec', 'good']));
    expect(types.has(name)).toBe(false);
  });

  it.each([
    ['waits', 'setInterval(() => {}, 1000); await new Promise(() => {});'],
    ['loops', 'for (;;);'],
  ])('a type that never finishes loading is given up: it %s', async (name, source) => {
    const path = write(name, source);
    await expect(describeAlone(join(path, 'index.js'), {}, 1_000)).rejects.toThrow('was not loaded after');
  });

  it('a type that timed out is loaded by a later attempt, and one with an error is not tried again', async () => {
    const source = `import { existsSync } from 'node:fs';
      if (!existsSync(new URL('../.calm', import.meta.url))) await new Promise(() => setInterval(() => {}, 1000));
      export class Late { work() {} }`;
    write('late', source);
    const options = { bundledDir: BUNDLED_DIR, userDir: directory, compiledDir: join(directory, '.compiled') };
    const { broken } = await loadTypes({ ...options, describeMs: 1_000 });
    expect(broken).toMatchObject([{ name: 'late', reason: expect.stringContaining('was not loaded after') }]);
    const loaded: string[] = [];
    await retryTypes({
      broken: [...broken, { name: 'wrong', path: directory, reason: 'a syntax error' }],
      loaded: ({ info }) => loaded.push(info.name),
      log: SILENT,
      wait: async () => writeFileSync(join(directory, '.calm'), ''),
    });
    expect(loaded).toEqual(['late']);
  });

  it('a type that gets little CPU time may take longer than the limit', async () => {
    const work =
      'const pause = Date.now() + 20; while (Date.now() < pause); await new Promise((r) => setTimeout(r, 80));';
    const source = `for (const end = Date.now() + 4000; Date.now() < end; ) { ${work} } export class Slow { work() {} }`;
    const module = join(write('slow', source), 'index.js');
    expect(await describeAlone(module, {}, 2_000)).toMatchObject({ description: { kind: 'client' } });
  });

  it('processes that a type starts when it is imported end with its description', async () => {
    const source = `import { spawn } from 'node:child_process';
      import { writeFileSync } from 'node:fs';
      const { pid } = spawn('sleep', ['1000'], { detached: true, stdio: 'ignore' });
      writeFileSync(new URL('pid', import.meta.url), String(pid));
      export class Spawns { work() {} }`;
    const path = write('spawns', source);
    expect((await load()).has('spawns')).toBe(true);
    await processEnd(Number(readFileSync(join(path, 'pid'), 'utf8')));
  });

  it('job types are described by one process as long as it lives', async () => {
    const source = `import { writeFileSync } from 'node:fs';
      writeFileSync(new URL('pid', import.meta.url), String(process.pid));
      export class Tells { work() {} }`;
    const paths = ['a', 'b', 'd', 'e'].map((name) => write(name, source));
    write('c', 'process.exit(4);');
    expect([...(await loadAll()).types.keys()]).toEqual(expect.arrayContaining(['a', 'b', 'd', 'e']));
    const [a, b, d, e] = paths.map((path) => readFileSync(join(path, 'pid'), 'utf8'));
    expect([a === b, a === d, d === e]).toEqual([true, false, false]);
  });

  it('a type takes the place of a bundled one of the same name, even if it cannot be loaded', async () => {
    const exec = write('exec', 'export class Exec { async work() {} }');
    const append = write('append', 'import "no-such-package";');
    const { types, broken, replacing } = await loadAll();
    expect(types.get('exec')?.module).toBe(join(exec, 'index.js'));
    expect(broken).toEqual([{ name: 'append', path: append, reason: expect.stringContaining('no-such-package') }]);
    expect(types.has('append')).toBe(false);
    expect(replacing.map(({ name }) => name)).toEqual(['append', 'exec']);
  });

  it('must exist', async () => {
    await expect(load(join(directory, 'none'))).rejects.toMatchObject({ code: 'USAGE' });
  });

  it('user code does not run in this process', async () => {
    write('marks', 'globalThis.marked = true; export class Marks { async work() {} }');
    expect((await load()).has('marks')).toBe(true);
    expect('marked' in globalThis).toBe(false);
  });
});

describe('the content hash', () => {
  it('is independent of the path, and changes with any file', async () => {
    const folder = write('a', 'export class A { work() {} }');
    mkdirSync(join(folder, 'lib'));
    writeFileSync(join(folder, 'lib', 'x.js'), '1');
    cpSync(folder, join(directory, 'b'), { recursive: true });
    const before = (await readVersion(folder)).hash;
    expect(before).toMatch(/^[0-9a-f]{64}$/);
    expect((await readVersion(join(directory, 'b'))).hash).toBe(before);
    writeFileSync(join(folder, 'lib', 'x.js'), '2');
    expect((await readVersion(folder)).hash).not.toBe(before);
    cpSync(join(directory, 'b', 'lib', 'x.js'), join(directory, 'b', 'lib', 'y.js'));
    expect((await readVersion(join(directory, 'b'))).hash).not.toBe(before);
  });
});
