/**
 * Job types in TypeScript: loaded by tsx, with the packages and the lines of their sources.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { lineOf } from '../../../src/worker/jobhost/node/load-problem.ts';
import { loadTypes } from '../../../src/worker/jobhost/node/type-loader.ts';
import { readVersion } from '../../../src/worker/jobhost/node/type-version.ts';
import { Bench } from './harness.ts';
import { BUNDLED_DIR } from './paths.ts';

let project: string;

beforeEach(() => {
  project = mkdtempSync(join(tmpdir(), 'polaris-typescript-'));
});

afterEach(() => rmSync(project, { recursive: true, force: true }));

function write(files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(project, path)), { recursive: true });
    writeFileSync(join(project, path), text);
  }
}

async function load() {
  const [userDir, compiledDir] = [join(project, 'jobs'), join(project, 'compiled')];
  return loadTypes({ bundledDir: BUNDLED_DIR, userDir, compiledDir });
}

const GREET = `import { type TaskContext, PolarisError } from 'polarisd';
import { greeting } from 'greetings';
import { place } from './lib/place.js';

interface Metadata { readonly name: string }

export class Greet {
  static readonly metadata = { type: 'object', required: ['name'] } as const;

  async work(task: TaskContext<Metadata>): Promise<void> {
    throw new Error([greeting, PolarisError.name, place].join());
  }
}
`;

test('finds packages above the folder, files beside it, and names the lines of the source', {
  tags: 'process',
}, async () => {
  write({
    'package.json': '{"type":"module"}',
    'node_modules/greetings/package.json':
      '{ "exports": { "import": "./es.js", "module": "./bundlers.js" }, "type": "module" }',
    'node_modules/greetings/es.js': 'export const greeting = "Hello";',
    'jobs/greet/index.ts': GREET,
    'jobs/greet/lib/place.ts': 'export const place: string = new URL(".", import.meta.url).pathname;',
  });
  const { types, broken } = await load();
  expect(broken).toEqual([]);
  const greet = types.get('greet');
  expect(greet?.info).toMatchObject({
    metadataSchema: { required: ['name'] },
    hash: (await readVersion(join(project, 'jobs/greet'))).hash,
  });
  const bench = new Bench(types, true, 1);
  onTestFinished(() => bench.close());
  const { error } = await bench.ending(bench.run('greet', {}));
  expect(error).toContain(`Hello,PolarisError,${join(project, 'jobs/greet/lib/')}`);
  expect(await bench.line(/at Greet.work/)).toContain(`${join(project, 'jobs/greet/index.ts')}:11:11`);
});

test('an index.js beside the source runs, and the source counts as unused', { tags: 'process' }, async () => {
  const source = 'export class Both { async work(): Promise<void> {} }';
  write({ 'jobs/both/index.ts': source, 'jobs/both/index.js': 'exports.Both = class { async work() {} };' });
  const { types, unused } = await load();
  expect(types.get('both')?.module).toBe(join(project, 'jobs/both/index.js'));
  expect(unused.map(({ name }) => name)).toEqual(['both']);
});

test('what cannot be loaded is named with its file, its line and what to do', { tags: 'process' }, async () => {
  write({
    'jobs/package/index.ts': `\nimport x from '@our/mail/send';\nexport class A { work() { x(); } }`,
    'jobs/file/index.ts': `import './lib/a.ts';\nexport class A { work() {} }`,
    'jobs/file/lib/a.ts': `import './none.ts';`,
    'jobs/awaits/index.ts': '\nawait 1;\nexport class A { work() {} }',
    'jobs/syntax/index.ts': 'export class A {\n  work( {\n}\n',
    'jobs/static/index.ts': 'export class A {\n  static readonly commitEvery: number = 0;\n  work() {}\n}',
    'jobs/thrown/index.ts':
      'interface Unused { b(): void }\n\nconst a = undefined as unknown as Unused;\na.b();\nexport class A { work() {} }',
  });
  const { broken } = await load();
  expect(Object.fromEntries(broken.map(({ name, reason }) => [name, reason]))).toEqual({
    awaits: expect.stringMatching(/^index.ts:2: Top-level await .*: put "type": "module" into package.json$/),
    file: "lib/a.ts:1: Cannot find module './none.ts' required from lib/a.ts",
    package:
      "index.ts:2: Cannot find module '@our/mail/send' required from index.ts: " +
      `check its name, or run "npm install @our/mail" in ${join(project, 'jobs')}`,
    static: 'index.ts:2: static commitEvery must be an integer from 1 to 1000000',
    syntax: 'index.ts:4: Expected ")" but found end of file',
    thrown: "index.ts:4: Cannot read properties of undefined (reading 'b')",
  });
});

test('the line of a static member or of the last class', () => {
  expect(lineOf('static metadata must be', 'a\n  static override readonly metadata = 1')).toBe(2);
  expect(lineOf('it exports 2 classes with a work() method, A and B: keep', 'class A {}\n\nclass B {}')).toBe(3);
  expect(lineOf('it has no name', 'class A {}')).toBe(null);
});
