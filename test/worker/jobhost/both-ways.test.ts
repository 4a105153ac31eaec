// @module-tag process
/** A job type loads alike whether it is installed or sent, and both ways name its author's mistake alike. */
import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { PROGRAM } from '../../../chaos/cluster.ts';
import { errorText } from '../../../src/base/errors.ts';
import { PACKAGE_DIR } from '../../../src/base/system/package.ts';
import { archiveCode } from '../../../src/client/code/archive-code.ts';
import { loadTypes } from '../../../src/worker/jobhost/node/type-loader.ts';
import { testDirectory } from '../../support/test-directory.ts';
import { casesOfTier, IS_NIGHTLY, nightly } from '../../support/tiers.ts';
import { BUNDLED_DIR } from './paths.ts';

/** How the Master collects, or why the type cannot be loaded: installed, and sent. No package is installed. */
async function loadedBothWays(files: Readonly<Record<string, string>>): Promise<unknown[]> {
  const userDir = testDirectory();
  const folder = join(userDir, 'own');
  mkdirSync(folder);
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  const compiledDir = join(userDir, '.compiled');
  const { types, broken } = await loadTypes({
    bundledDir: BUNDLED_DIR,
    userDir,
    compiledDir,
  });
  const sent = await archiveCode(folder).then(
    ({ manifest }) => manifest.description?.collects,
    (thrown: unknown) => errorText(thrown).replace('BAD_CODE: ', ''),
  );
  return [broken[0]?.reason ?? types.get('own')?.info.collects, sent];
}

const GUIDE = readFileSync(join(PACKAGE_DIR, 'docs/extend/job-types.md'), 'utf8');
const [, ORDERS = ''] = /```js file=jobs\/orders\/index.js\n([\s\S]*?)```/.exec(GUIDE) ?? [];
const ARROW = "import { Table } from 'apache-arrow'; import { Master } from 'polarisd'; void [Table, Master];\n";

test.each(
  casesOfTier<[string, Record<string, string>]>(
    [
      ['the example of the guide', { 'index.js': ORDERS }],
      ['imports of the packages of the worker', { 'index.js': ARROW + ORDERS }],
      ['TypeScript with a script that imports them', { 'index.ts': "export * from './a.js';", 'a.js': ARROW + ORDERS }],
      [
        'TypeScript with an import without an extension, in a CommonJS package',
        { 'index.ts': "export * from './a';", 'a.ts': ORDERS, 'package.json': '{"type":"commonjs"}' },
      ],
      [
        'CommonJS that reads a file beside it',
        {
          'index.js': `require('apache-arrow'); require('fs').readFileSync(__dirname + '/a.txt');
        ${ORDERS.replaceAll('export class', 'class')}\nmodule.exports = { Orders, OrdersByProduct };`,
          'a.txt': '',
        },
      ],
    ],
    2,
  ),
)('%s loads both ways', async (_name, files) => {
  expect(await loadedBothWays(files)).toEqual(['as-committed', 'as-committed']);
});

test.each([
  ['work(', 'wrok(', /^index.js:2: its class Orders has wrok\(\), which Polaris never calls: did you mean work\(\)/],
  ['async work(task) {', 'work = async (task) => {', /its class Orders has work as a static member or a field/],
  ['collect(rows) {', 'colect(rows) {', /lacks collect\(\); the class OrdersByProduct defines plan\(\), colect\(\),/],
  ['finish(', 'state(', /its Master has collect\(\) and lacks restore\(\)/],
  ['export class Orders ', 'class Orders ', /no class with a work\(\) method.*; it exports only OrdersByProduct$/],
])('"%s" written as "%s" is named both ways', async (right, wrong, message) => {
  // The imports make a node compile the type, which must keep its line numbers. They take seconds to load.
  const imports = IS_NIGHTLY || wrong === 'wrok(' ? ARROW : '';
  const [installed, sent] = await loadedBothWays({ 'index.js': imports + ORDERS.replace(right, wrong) });
  expect(installed).toMatch(message);
  expect(sent).toBe(installed);
});

const CLIENT = 'export class Mail { work() {} collect() {} state() {} restore() {} }\n';

test.each([
  ['export class Days { Plan() {} }', /^index.js:2: its class Days has Plan\(\), .* did you mean plan\(\)\?$/],
  ['export class Days { plan() {} onComplte() {} }', /has onComplte\(\), .* did you mean onComplete\(\)\?$/],
  [
    'export class Sum { collect = (batch) => {}; }',
    /^index.js:2: its class Sum has collect as a static member or a field/,
  ],
  ['class Days { plan() {} }', /^index.js:2: its class Days is neither exported nor used/],
  ['export class Days { onComplete() { this.plans(); } plans() {} }', /^$/],
  ['class Cache { state() {} }\nexport const cache = new Cache();', /^$/],
])('"%s" loads, with the warning %s', async (source, warning) => {
  const folder = testDirectory();
  writeFileSync(join(folder, 'index.js'), CLIENT + source);
  const { warnings = [] } = await archiveCode(folder);
  expect(warnings.join()).toMatch(warning);
});

test('a .env that is not sent gets a warning', async () => {
  const folder = testDirectory();
  writeFileSync(join(folder, 'index.js'), CLIENT);
  writeFileSync(join(folder, '.env'), 'TENANT=a\n');
  const { warnings } = await archiveCode(folder);
  expect(warnings).toEqual([expect.stringContaining('.env is not sent with a job type')]);
});

/** Runs a job type over three orders, in a folder without packages. */
function run(source: string, ...naming: string[]): Promise<{ readonly stdout: string; readonly stderr: string }> {
  const cwd = testDirectory();
  mkdirSync(join(cwd, 'jobs/orders'), { recursive: true });
  writeFileSync(join(cwd, 'jobs/orders/index.js'), source);
  writeFileSync(join(cwd, 'orders.csv'), 'product\ntea\ntea\ntea\n');
  const args = [PROGRAM, 'run', ...naming, '--input', 'orders.csv', '-o', 'csv'];
  return new Promise((resolve) => {
    execFile(process.execPath, args, { cwd }, (_error, stdout, stderr) => resolve({ stdout, stderr }));
  });
}

test.each([[['./jobs/orders']], [['orders', '--jobs', 'jobs']]])(
  'the example of the guide runs as %j',
  nightly(),
  async (naming) => {
    expect(await run(ARROW + ORDERS, ...naming)).toMatchObject({ stdout: 'product,count\ntea,3\n' });
  },
);

test('a run warns of a Master that is not exported', async () => {
  const { stderr } = await run(ORDERS.replace('export class OrdersBy', 'class OrdersBy'), './jobs/orders');
  expect(stderr).toMatch(/^polaris: warning: index.js:\d+: its class OrdersByProduct is neither exported nor used/);
});

test('a run warns of an installed Master whose collect is a field, and once of returned rows', async () => {
  const source = `export class Orders { async work(task) { for await (const _ of task.rows()); return [{ n: 1 }]; } }
    export class Sum { collect = (batch) => {}; }`;
  const { stderr } = await run(source, 'orders', '--jobs', 'jobs');
  expect(stderr).toMatch(/^polaris: warning: orders\/index.js:2: its class Sum has collect as/m);
  expect(stderr.match(/^warning: work\(\) returned rows/gm)).toHaveLength(1);
  expect(stderr).toMatch(/^(Incomplete|Not verified): .*; work\(\) returned rows/m);
});

test('a wrong return value pauses the job without a stack trace of Polaris', async () => {
  const { stderr } = await run(ORDERS.replace('finish() {', 'finish() { return this.counts;'), './jobs/orders');
  expect(stderr).toContain('finish: BAD_DATA: a row is an object such as { id: 7 }, not an object of Map');
  expect(stderr).toMatch(/\nNot verified: .* done, but its Master failed: finish: .*\n$/);
  expect(stderr).not.toMatch(/\bat .*:\d+:\d+/);
});
