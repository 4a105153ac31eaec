// @module-tag process
/**
 * Completion notices of Masters: the next leader delivers a notice if the leader that finished the job is killed.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { JobJson } from '../../src/protocol/api/jobs.ts';
import { jobsFor, startCluster, voters } from './harness.ts';

interface Notice {
  readonly key: string;
  readonly state: string;
  readonly done: number;
  readonly pid: number;
}

test('the next leader repeats a refused completion notice with the same key', async () => {
  const fixture = await startCluster(voters(1), jobsFor('notices'));
  const { cluster } = fixture;
  const [file, gate] = [join(fixture.dir, 'notices'), join(fixture.dir, 'gate')];
  const notices = (): Notice[] =>
    existsSync(file)
      ? readFileSync(file, 'utf8')
          .split('\n')
          .filter((line) => line !== '')
          .map((line) => JSON.parse(line))
      : [];
  const { id } = await fixture.submit({ name: 'notifying', start: 0, end: 50, metadata: { file, gate } });
  expect((await fixture.finished(id)).state).toBe('done');
  await cluster.until('the notice', async () => (notices().length > 0 ? true : null));
  const [first] = notices();

  await cluster.signal(await cluster.leader(), 'SIGKILL');
  await cluster.until('the notice of the next leader', async () =>
    notices().some(({ pid }) => pid !== first?.pid) ? true : null,
  );
  const failing = await cluster.until('the failure', async () => {
    const { body } = await fixture.ask('GET', '/v1/jobs?notices=undelivered');
    return (body as { jobs: JobJson[] }).jobs[0]?.undelivered ?? null;
  });
  expect(failing).toMatchObject({ to: 'master', run: 1, state: 'done' });
  writeFileSync(gate, '');
  await fixture.loggedByAny('the accepted notice', (record) => record.msg === 'notice-taken' && record['job'] === id);
  expect(new Set(notices().map(({ key }) => key))).toEqual(new Set([`${id}/1`]));
  expect(notices().every(({ state, done }) => state === 'done' && done === 50)).toBe(true);
});
