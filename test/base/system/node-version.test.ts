import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { PROGRAM } from '../../../chaos/cluster.ts';
import { isNodeIn } from '../../../src/base/system/node-version.ts';

test('a range allows the later versions of a major version, or all later versions', () => {
  const isIn = (version: string): boolean => isNodeIn('^20.19 || ^22.22.3 || >=25.1', version);
  expect(['20.19.0', '20.20.2', '22.22.3', '22.23.0', '25.1.0', '26.0.0-pre'].filter((one) => !isIn(one))).toEqual([]);
  expect(['18.20.8', '20.18.3', '21.7.3', '22.22.2', '22.9.9', '24.30.0', '25.0.9'].filter(isIn)).toEqual([]);
});

test('polaris says in one line that it does not run on this Node.js', { tags: 'process' }, () => {
  const runAs = (version: string) => {
    const pretend = `data:text/javascript,Object.defineProperty(process.versions, 'node', { value: '${version}' })`;
    return spawnSync(process.execPath, ['--import', pretend, PROGRAM, '--version'], { encoding: 'utf8' });
  };
  expect(runAs('22.11.0')).toMatchObject({
    status: 1,
    stdout: '',
    stderr: 'polaris does not run on Node.js 22.11.0: use Node.js 20.19 or a later 20, or 22.12 or later\n',
  });
  expect(runAs('22.12.0')).toMatchObject({ status: 0, stderr: '' });
});
