/**
 * Runs the tests and doc examples of the last release against the present build, which `npm run build` must have made.
 *
 *   npx tsx test/proof/last-release/main.ts [--list] [PATH…]
 *
 * A PATH is the beginning of a path in the release. `--list` prints the selected files and runs nothing.
 */
import { spawnSync } from 'node:child_process';
import { chmodSync, existsSync, mkdtempSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { parseArgs } from 'node:util';
import { PACKAGE_DIR } from '../../../src/base/system/package.ts';
import { extractRelease, installRelease, LAST_RELEASE } from '../release.ts';
import { adapt } from './adapter.ts';
import { DIFFERENCES } from './differences.ts';
import { selectFiles } from './selection.ts';
import { type FileResult, judge } from './verdict.ts';

function runTests(root: string, files: readonly string[]): readonly FileResult[] {
  const report = join(root, 'report.json');
  const flags = ['--reporter=default', '--reporter=json', `--outputFile=${report}`];
  // Its tests that need the release before it get the release itself, so that no older one is built.
  const env = { ...process.env, RELEASE: installRelease(LAST_RELEASE) };
  spawnSync('npx', ['vitest', 'run', ...flags, ...files], { cwd: root, env, stdio: ['ignore', 'inherit', 'inherit'] });
  const { testResults } = JSON.parse(readFileSync(report, 'utf8')) as { testResults: readonly FileResult[] };
  return files.map((name) => {
    const result = testResults.find((one) => relative(root, one.name) === name);
    return { status: 'failed', message: 'it did not run', assertionResults: [], ...result, name };
  });
}

function check(root: string): number {
  const { values, positionals } = parseArgs({ options: { list: { type: 'boolean' } }, allowPositionals: true });
  const paths = positionals.length > 0 ? positionals : ['test/'];
  extractRelease(LAST_RELEASE, root);
  adapt(root, PACKAGE_DIR, DIFFERENCES);
  const selected = selectFiles(root);
  const unknown = paths.find((path) => !selected.some((file) => file.startsWith(path)));
  if (unknown !== undefined) {
    process.stderr.write(`No test of ${LAST_RELEASE} is selected under ${unknown}.\n`);
    return 2;
  }
  const files = selected.filter((file) => paths.some((path) => file.startsWith(path)));
  if (values.list) {
    process.stdout.write(`${files.join('\n')}\n`);
    return 0;
  }
  // An entry whose file can never run is a mistake, whichever files run. skip_listed.py checks the names in Python.
  const canRun = (file: string) => (file.endsWith('.py') ? existsSync(join(root, file)) : selected.includes(file));
  const differences = DIFFERENCES.filter(({ file }) => files.includes(file) || !canRun(file));
  const { counts, problems } = judge(runTests(root, files), differences);
  for (const problem of problems) process.stderr.write(`${problem}\n`);
  process.stdout.write(
    `${files.length} test files of the last release: ${problems.length} problems, and ${counts.passed} tests passed; ` +
      `${counts.listed} are listed as different, and ${counts.skipped} were skipped, since they need a fake client or a missing program\n`,
  );
  return problems.length === 0 ? 0 : 1;
}

const scratch = realpathSync(mkdtempSync(join(tmpdir(), 'polaris-release-')));
try {
  // Some tests run the command as another user.
  chmodSync(scratch, 0o755);
  process.exitCode = check(join(scratch, LAST_RELEASE));
} finally {
  rmSync(scratch, { recursive: true, force: true });
}
