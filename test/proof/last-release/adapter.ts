/**
 * Points the tests of the release at the present package.
 *
 * The release is never built. Its command, its exports and its Python package become links to the present ones, so none
 * of its programs can run by mistake. All paths in this file are those of the release; the present ones come from
 * package.json.
 */
import { appendFileSync, copyFileSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { PROTOCOL } from '../../../src/base/protocol.ts';
import type { Difference } from './difference.ts';
import { ENTRIES, importsOf, testSources } from './imports.ts';
import { UPGRADE_STEPS } from './upgrade-steps.ts';

/** This path is the same in both packages, since users put it on their PYTHONPATH. */
const PYTHON_PACKAGE = 'src/client/python';
/** One test of Vitest runs each file of this folder. */
const PYTEST_FOLDER = 'test/client/python/pytest';

interface Manifest {
  readonly version: string;
  readonly bin: { readonly polaris: string };
  readonly exports: Readonly<Record<string, Readonly<Record<string, string>>>>;
}

export function adapt(root: string, present: string, differences: readonly Difference[]): void {
  linkPackage(root, present);
  redirectImports(root);
  redirectCommandLine(root);
  for (const { files, part, replacement } of UPGRADE_STEPS) {
    for (const file of files) replace(root, file, part, replacement);
  }
  repairTests(root);
  skipListed(root, differences);
  // The first of these files packs the package, and the second compiles the examples of the docs against it.
  replace(root, 'test/support/installed-package.ts', "join(import.meta.dirname, '../..')", JSON.stringify(present));
  for (const name of ['polarisd', 'polarisd/testing'] as const) {
    const types = exportedFile(present, name.replace('polarisd', '.'), 'types');
    replace(root, 'test/docs/code.test.ts', `join(ROOT, '${ENTRIES[name]}')`, JSON.stringify(types));
  }
  // These files expect a new cluster to reach the protocol version of the build.
  replace(root, 'test/cluster/hooks.test.ts', /\$\{PROTOCOL\}/, String(PROTOCOL));
  replace(root, 'test/cluster/end-notes.test.ts', '=== PROTOCOL', `=== ${PROTOCOL}`);
  replace(root, 'test/cluster/namespaces.ts', '=== PROTOCOL', `=== ${PROTOCOL}`);
  replace(root, 'test/cluster/oversized-inputs.test.ts', '=== PROTOCOL', `=== ${PROTOCOL}`);
  replace(root, 'test/cluster/tables-and-ends.test.ts', '=== PROTOCOL', `=== ${PROTOCOL}`);
  replace(root, 'test/cluster/formation-mistakes.test.ts', 'version: PROTOCOL', `version: ${PROTOCOL}`);
  // This file mounts the package on its hosts, where the links would lead nowhere.
  replace(root, 'test/run/hosts/ssh-hosts.ts', 'quoted(ROOT)', `quoted(${JSON.stringify(present)})`);
  // A process needs the address of the cluster in place of its client.
  const withUrl = '{ client, environment: { POLARIS_URL } }';
  replace(root, 'test/cluster/sent-code.test.ts', /(?<=run\(\w+, )\{ client \}/g, withUrl);
  // Some tests compare the version of the Python package with this one.
  replace(root, 'package.json', /"version": "[^"]+"/, `"version": "${manifestOf(present).version}"`);
  writeFileSync(join(root, 'vitest.config.ts'), vitestConfig(present));
}

/** These tests assume more than the release has promised, or take needlessly long. */
function repairTests(root: string): void {
  // These imitations of a node omit a field that the release's own nodes send.
  replace(root, `${PYTEST_FOLDER}/test_proxy.py`, 'HEADERS = {', 'HEADERS = {"polaris-stream": "words.1", ');
  replace(root, 'test/client/python-scripted-node.ts', "name: 'any',", "name: 'any', namespace: 'default',");
  // Some tests import this loader only by way of a helper. The present package lacks its dependency.
  for (const file of ['default-imports.ts', 'import-hooks.ts']) {
    replace(root, `src/worker/jobhost/loader/${file}`, "import { initSync, parse } from 'cjs-module-lexer';", '');
  }
  // This route between nodes is gone, and any other one serves the test.
  replace(root, 'test/base/tls/rolling-change.test.ts', '/data/standing', `/data/blobs/${'0'.repeat(64)}`);
  // This private module has moved.
  const textKeys = 'script_call\nfrom polarisd._upgrade import text_keys';
  replace(root, `${PYTEST_FOLDER}/test_map_buffers.py`, 'script_call, text_keys', textKeys);
  // The middle of the file may be the length of a record, whose damage is refused with another reason.
  const records = 'logFileRecords(readFileSync(logFileOf(dataDir)))';
  const middleData = `() => ${records}[${records}.length >> 1].end - 1`;
  replace(root, 'test/cluster/disk-damaged.test.ts', '(length) => length >> 1', middleData);
  // A worker that is killed before its join belongs to no cluster.
  const kills = "for (const id of ['w1', 'n1']) await old";
  const joined = "await old.logged('w1', 'its join', (record) => record.msg === 'joined');";
  replace(root, 'test/cluster/restored-runs.test.ts', kills, `${joined}\n${kills}`);
  // Each seed starts several clusters, and our own copy of this file runs all ten.
  replace(root, 'test/chaos/own-job/command.test.ts', '[1, 2, 3, 4, 5, 6, 7, 8, 9, 10]', '[1, 2]');
  // A report may gain fields, but must lose none.
  const keys = 'Object.keys(rowWith()).sort()';
  replace(root, 'test/chaos/runs.test.ts', keys, `expect.arrayContaining(${keys})`);
  // The same holds for the public names of Python.
  const released = "readFileSync(join(import.meta.dirname, 'public-python.txt'), 'utf8').split('\\n')";
  replace(
    root,
    'test/golden/python.test.ts',
    "expect(names('public')).toMatchFileSnapshot('public-python.txt')",
    `expect(names('public').split('\\n')).toEqual(expect.arrayContaining(${released}))`,
  );
}

function manifestOf(dir: string): Manifest {
  return JSON.parse(readFileSync(join(dir, 'package.json'), 'utf8'));
}

function exportedFile(present: string, entry: string, condition: string): string {
  const file = manifestOf(present).exports[entry]?.[condition];
  if (file === undefined) throw new Error(`package.json no longer exports "${entry}" for "${condition}"`);
  return join(present, file);
}

function linkPackage(root: string, present: string): void {
  const link = (path: string, target: string): void => {
    rmSync(join(root, path), { recursive: true, force: true });
    mkdirSync(dirname(join(root, path)), { recursive: true });
    symlinkSync(target, join(root, path));
  };
  // The tests and the package must share one copy of Arrow, as they do in a user's project.
  link('node_modules', join(present, 'node_modules'));
  link(PYTHON_PACKAGE, join(present, PYTHON_PACKAGE));
  const { bin, exports } = manifestOf(root);
  link(bin.polaris, join(present, manifestOf(present).bin.polaris));
  for (const [entry, files] of Object.entries(exports)) {
    for (const [condition, file] of Object.entries(files)) link(file, exportedFile(present, entry, condition));
  }
}

/** Tests import public names from the modules that define them. Afterwards they import them from the package. */
function redirectImports(root: string): void {
  const exported = Object.entries(ENTRIES).flatMap(([entry, index]) =>
    importsOf(root, index).flatMap(({ path, names }) => names.map((name) => ({ entry, name, paths: [index, path] }))),
  );
  for (const file of testSources(root)) {
    for (const { statement, path, names } of importsOf(root, file)) {
      const redirected = names.map((written) => {
        const found = exported.find(({ name, paths }) => name === written.split(' ')[0] && paths.includes(path));
        const single = statement.replace(/\{[^}]+\}/, `{ ${written} }`);
        return found === undefined ? single : single.replace(/'.*'/, `'${found.entry}'`);
      });
      if (redirected.some((line) => line.includes("'polarisd"))) replace(root, file, statement, redirected.join('\n'));
    }
  }
  for (const [entry, index] of Object.entries(ENTRIES)) writeFileSync(join(root, index), `export * from '${entry}';\n`);
}

/**
 * Tests call the command line in their own process, through `run` of this helper. Afterwards it starts the present
 * command.
 */
function redirectCommandLine(root: string): void {
  const helper = 'test/cli/fake-io.ts';
  copyFileSync(join(import.meta.dirname, 'command.ts'), join(root, 'test/cli/command.ts'));
  // The link has a name of its own, so that importing the helper does not count as running the command (selection.ts).
  const program = join(root, 'polaris');
  symlinkSync(manifestOf(root).bin.polaris, program);
  replace(root, helper, "import { main } from '../../src/cli/main.ts';", "import { runCommand } from './command.ts';");
  replace(
    root,
    helper,
    /^export async function run\(.*?^\}$/ms,
    `export const run = (argv, options = {}) => runCommand(${JSON.stringify(program)}, argv, options);`,
  );
  // The tests of local runs have a helper of their own.
  const command = JSON.stringify(join(root, manifestOf(root).bin.polaris));
  writeFileSync(
    join(root, 'test/run/in-process.ts'),
    `import { runIn } from '../cli/command.ts';
export const polarisIn = (cwd, words, options = {}) => runIn(${command}, cwd, words, options);
`,
  );
}

/** A listed test proves nothing, and may wait for ever for an event that no longer comes. So it is not run. */
function skipListed(root: string, differences: readonly Difference[]): void {
  writeFileSync(join(root, 'differences.json'), JSON.stringify(differences));
  copyFileSync(join(import.meta.dirname, 'skip-listed.ts'), join(root, 'test/support/skip-listed.ts'));
  copyFileSync(join(import.meta.dirname, 'skip_listed.py'), join(root, PYTEST_FOLDER, 'skip_listed.py'));
  appendFileSync(join(root, PYTEST_FOLDER, 'conftest.py'), '\nfrom skip_listed import pytest_collection_modifyitems\n');
}

/** The release's own configuration would build it, and would refuse an answer that has a new field. */
function vitestConfig(present: string): string {
  const test = {
    tags: [{ name: 'process' }, { name: 'nightly' }],
    setupFiles: ['own-folder', 'own-signals', 'seeded', 'same-bytes', 'skip-listed'].map(
      (name) => `test/support/${name}.ts`,
    ),
    deps: { interopDefault: false },
    maxWorkers: 3,
    testTimeout: 600_000,
    hookTimeout: 600_000,
    expect: { poll: { timeout: 120_000, interval: 20 } },
  };
  // Node.js loads the present build itself, as it does for a user.
  const built = new RegExp(`^${join(present, 'dist').replaceAll(/\W/g, '\\$&')}`);
  return `import './test/support/no-cloud.ts';
import './test/support/own-environment.ts';
export default { cacheDir: '.vite', test: { ...${JSON.stringify(test)}, server: { deps: { external: [${built}] } } } };
`;
}

function replace(root: string, file: string, part: string | RegExp, replacement: string): void {
  const before = readFileSync(join(root, file), 'utf8');
  const after = before.replace(part, () => replacement);
  const isFound = typeof part === 'string' ? before.includes(part) : part.test(before);
  if (!isFound) throw new Error(`${file} of the release does not contain ${part}`);
  writeFileSync(join(root, file), after);
}
