/** Runs each file of `pytest/`, with the package of this checkout and its `polaris`. */

import { execFile, execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { PROGRAM } from '../../../chaos/cluster.ts';
import { PACKAGE_DIR } from '../../../src/base/system/package.ts';
import { isNeed, needs, PANDAS_PYTHON } from '../../support/needs.ts';
import { testDirectory } from '../../support/test-directory.ts';
import { casesOfTier, IS_NIGHTLY } from '../../support/tiers.ts';

const FOLDER = join(import.meta.dirname, 'pytest');

let packageCopy: string | undefined;

afterAll(() => {
  if (packageCopy !== undefined) rmSync(packageCopy, { recursive: true });
});

/**
 * Returns a copy of the package with its bytecode. Tests write none, so each script would compile the package again.
 */
function compiledPackage(python: string): string {
  if (packageCopy === undefined) {
    packageCopy = mkdtempSync(join(tmpdir(), 'polaris-test-'));
    cpSync(join(PACKAGE_DIR, 'src/client/python/polarisd'), join(packageCopy, 'polarisd'), { recursive: true });
    execFileSync(python, ['-m', 'compileall', '-q', packageCopy]);
  }
  return packageCopy;
}

/** Resolves with the output of a Python that succeeds. */
function outputOf(python: string, argsIn: (cwd: string) => readonly string[]): Promise<string> {
  const cwd = testDirectory();
  writeFileSync(join(cwd, 'polaris'), `#!/bin/sh\nexec "${process.execPath}" "${PROGRAM}" "$@"\n`, { mode: 0o755 });
  const env = {
    ...process.env,
    PATH: `${cwd}${delimiter}${process.env['PATH']}`,
    PYTHONPATH: compiledPackage(python),
  };
  return new Promise((resolve, reject) => {
    execFile(python, argsIn(cwd), { cwd, env }, (error, stdout, stderr) =>
      error === null ? resolve(stdout) : reject(new Error(stdout + stderr)),
    );
  });
}

for (const file of readdirSync(FOLDER).filter((name) => /^test_.*\.py$/.test(name))) {
  test(file, needs('pytest'), async ({ task }) => {
    const args = ['-m', 'pytest', '-q', '-rfEs', '-p', 'no:cacheprovider', join(FOLDER, file)];
    if (!IS_NIGHTLY) args.push('-m', 'not nightly');
    const output = await outputOf(PANDAS_PYTHON, (cwd) => [...args, `--basetemp=${cwd}/tmp`]);
    // The reason of a skip must be the name of a need, which the end of the run then lists.
    const reasons = Array.from(output.matchAll(/^SKIPPED \[\d+\] \S+: (.*)$/gm), ([, reason = '']) => reason);
    task.meta.missing = reasons.filter(isNeed);
    expect(reasons).toEqual(task.meta.missing);
  });
}

for (const version of casesOfTier(['oldest', 'newest'])) {
  test(
    `seeded programs give the same with and without resumable on the ${version} Python`,
    needs('pythons'),
    async () => {
      const python = join(process.env['PYTHONS']!, version, 'bin/python');
      const args = [join(FOLDER, 'loop_programs.py'), '0', IS_NIGHTLY ? '1000' : '15'];
      await expect(outputOf(python, () => args)).resolves.toBeTypeOf('string');
    },
  );
}
