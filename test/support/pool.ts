/**
 * Servers and nodes that the test files of one process share. They run until the tests end, when own-environment.ts
 * kills them: Vitest ends its processes with a signal, so these cannot clean up.
 */
import { channel } from 'node:diagnostics_channel';
import { appendFileSync, mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '../../src/base/assert.ts';
import { orNull } from '../../src/base/failures/or-null.ts';
import { startTimeOf } from '../../src/worker/jobhost/protocol/processes.ts';

/** This file in the scratch directory has one line per process: its id, and its start time, since ids are reused. */
const PROCESSES = 'pooled-processes';

type Start<T> = (dir: string, endWithRun: (pid: number) => void) => Promise<T>;

const started = new Map<string, Promise<unknown>>();

/**
 * This channel gets the key of each resource that a test takes, which counts as the use of a process
 * (process-guard.ts).
 */
export const POOL_USES = channel('polaris: pool uses');

/** Starts the resource in a directory of its own, at the first call with this key. */
export function pooled<T>(key: string, start: Start<T>): Promise<T> {
  POOL_USES.publish(key);
  if (!started.has(key)) {
    const scratch = must(process.env['TEST_SCRATCH'], 'own-environment.ts has made it');
    const endWithRun = (pid: number): void => appendFileSync(join(scratch, PROCESSES), `${pid} ${startTimeOf(pid)}\n`);
    started.set(key, start(mkdtempSync(join(scratch, 'pooled-')), endWithRun));
  }
  return started.get(key) as Promise<T>;
}

export function killPooled(scratch: string): void {
  for (const line of orNull(() => readFileSync(join(scratch, PROCESSES), 'utf8'))?.match(/.+/g) ?? []) {
    const pid = Number.parseInt(line, 10);
    if (line === `${pid} ${startTimeOf(pid)}`) orNull(() => process.kill(pid, 'SIGKILL'));
  }
}
