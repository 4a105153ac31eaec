/** `polaris node` as process 1: what its programs leave behind must not stay as zombies. */

import { execFileSync, spawnSync } from 'node:child_process';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { runBelowReaper } from '../../src/cli/node/reaper.ts';
import { needs, PID_NAMESPACE } from '../support/needs.ts';
import { nightly } from '../support/tiers.ts';
import { prepareCluster, voters } from './harness.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'polaris-reaper-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

describe('a program that is process 1', { tags: 'process' }, () => {
  /** Runs the command as tini does. */
  function fakeTini(): string {
    const path = join(directory, 'tini');
    writeFileSync(path, '#!/bin/sh\n[ "$1 $2" = "-s --" ] || exit 99\nshift 2\nexec "$@"\n');
    chmodSync(path, 0o755);
    return path;
  }

  test('runs below tini, and ends with its exit code', async () => {
    const command = ['sh', '-c', 'exit 7'];
    expect(await runBelowReaper({ pid: 1, tini: fakeTini(), command })).toBe(7);
  });

  test('passes signals on', () => {
    // In a process of its own, since the program signals its parent.
    const waiting = 'trap "exit 9" TERM; kill -TERM $PPID; for turn in $(seq 1000); do sleep 0.01; done';
    const options = JSON.stringify({ pid: 1, tini: fakeTini(), command: ['sh', '-c', waiting] });
    const reaper = JSON.stringify(new URL('../../src/cli/node/reaper.ts', import.meta.url).href);
    const code = `process.exitCode = await (await import(${reaper})).runBelowReaper(${options})`;
    const args = ['--import', 'tsx', '--input-type=module', '-e', code];
    const { status, signal } = spawnSync(process.execPath, args, { stdio: 'ignore' });
    expect({ status, signal }).toEqual({ status: 9, signal: null });
  });

  test('can pass signals on before tini starts', async () => {
    const handlers: number[] = [];
    const count = () => handlers.push(process.listenerCount('SIGTERM'));
    const before = process.listenerCount('SIGTERM');
    subscribe('child_process', count);
    await runBelowReaper({ pid: 1, tini: fakeTini(), command: ['true'] });
    unsubscribe('child_process', count);
    expect(handlers).toEqual([before + 1]);
    expect(process.listenerCount('SIGTERM')).toBe(before);
  });

  test('runs by itself without tini', async () => {
    expect(await runBelowReaper({ pid: 1, tini: join(directory, 'none'), command: ['true'] })).toBeNull();
  });
});

test('a program that is not process 1 runs by itself', async () => {
  expect(await runBelowReaper({ pid: 2, command: ['false'] })).toBeNull();
});

describe('in a namespace of its own', needs('unshare', '/proc'), () => {
  const TASKS = 10;

  const pathOf = (command: string) => execFileSync('which', [command], { encoding: 'utf8' }).trim();

  /** Processes that no parent waited for. */
  function zombies(): number {
    const stats = readdirSync('/proc')
      .filter((name) => /^\d+$/.test(name))
      .map((pid) => {
        try {
          return readFileSync(`/proc/${pid}/stat`, 'utf8');
        } catch {
          return '';
        }
      });
    return stats.filter((stat) => /\(orphan\) Z/.test(stat)).length;
  }

  /** Runs the node and returns its log. */
  async function run(path: string, done: () => Promise<void> = async () => {}): Promise<string> {
    const fixture = await prepareCluster(voters(2, ['n1']));
    // The name by which its zombies are found.
    const orphan = join(directory, 'orphan');
    execFileSync('cp', [pathOf('sleep'), orphan]);
    fixture.cluster.start('n1', [pathOf('env'), `PATH=${path}`, pathOf('unshare'), ...PID_NAMESPACE]);
    await fixture.cluster.leader();
    const metadata = { command: ['/bin/sh', '-c', `${orphan} 1000 & exit 0`] };
    const { id } = await fixture.submit({ name: 'exec', start: 0, end: TASKS, metadata, options: { taskSize: 1 } });
    expect(await fixture.finished(id)).toMatchObject({ state: 'done' });
    await done();
    await fixture.cluster.stop('SIGKILL');
    return fixture.logText('n1');
  }

  test('a node without tini warns', async () => {
    expect(await run(directory)).toContain('install tini');
  });

  test('a node with tini leaves no zombies', nightly(needs('unshare', 'tini')), async () => {
    const log = await run(process.env['PATH'] ?? '', () => expect.poll(zombies).toBe(0));
    expect(log).not.toContain('install tini');
  });
});
