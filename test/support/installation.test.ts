// @module-tag process
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { expect, test } from 'vitest';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';
import { needs } from './needs.ts';
import { testDirectory } from './test-directory.ts';

/** The `micromamba` of the result fails this many times. */
function conda(failures: number) {
  const dir = testDirectory();
  const script = `echo >> "$HOME/attempts"; [ $(wc -l < "$HOME/attempts") -gt ${failures} ] && mkdir -p "$5"`;
  writeFileSync(join(dir, 'micromamba'), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const env = { HOME: dir, PATH: `${dir}${delimiter}${process.env['PATH']}`, RETRY_SECONDS: '0' };
  return {
    prefix: join(dir, '.cache/polaris/redis'),
    attempts: () => readFileSync(join(dir, 'attempts')).length,
    install: (name: string) =>
      spawnSync(join(PACKAGE_DIR, '.ci/from-conda'), ['redis', name], { env, encoding: 'utf8' }),
  };
}

test('an installation is retried, and is repeated only for other packages', needs('Linux', 'bash'), () => {
  const { prefix, attempts, install } = conda(2);
  for (const _ of [1, 2]) expect(install('redis=7')).toMatchObject({ status: 0, stdout: `${prefix}\n` });
  expect(attempts()).toBe(3);
  install('redis=8');
  expect(attempts()).toBe(4);
});

test('an installation that keeps failing fails with its name', needs('Linux', 'bash'), () => {
  const stderr = expect.stringMatching(/\nredis=7 could not be installed\n$/);
  expect(conda(3).install('redis=7')).toMatchObject({ status: 1, stdout: '', stderr });
});
