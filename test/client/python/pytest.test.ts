/** Runs each file of `pytest/`, with the package of this checkout and its `polaris`. */

import { execFile } from 'node:child_process';
import { readdirSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { expect, test } from 'vitest';
import { PROGRAM } from '../../../chaos/cluster.ts';
import { PACKAGE_DIR } from '../../../src/base/package.ts';
import { needs, PANDAS_PYTHON } from '../../support/needs.ts';
import { testDirectory } from '../../support/test-directory.ts';
import { IS_NIGHTLY } from '../../support/tiers.ts';

const FOLDER = join(import.meta.dirname, 'pytest');

for (const file of readdirSync(FOLDER).filter((name) => /^test_.*\.py$/.test(name))) {
  test(file, needs('pytest'), async () => {
    const cwd = testDirectory();
    writeFileSync(join(cwd, 'polaris'), `#!/bin/sh\nexec "${process.execPath}" "${PROGRAM}" "$@"\n`, { mode: 0o755 });
    const env = {
      ...process.env,
      PATH: `${cwd}${delimiter}${process.env['PATH']}`,
      PYTHONPATH: join(PACKAGE_DIR, 'src/client/python'),
    };
    const args = ['-m', 'pytest', '-q', '-p', 'no:cacheprovider', `--basetemp=${cwd}/tmp`, join(FOLDER, file)];
    if (!IS_NIGHTLY) args.push('-m', 'not nightly');
    const failure = await new Promise((resolve) => {
      execFile(PANDAS_PYTHON, args, { cwd, env }, (error, stdout, stderr) => resolve(error && stdout + stderr));
    });
    expect(failure).toBeNull();
  });
}
