// @module-tag process
/**
 * Poison points: they are isolated by splitting failed ranges, and after the repair a retry runs only them.
 *
 * A failed program may have started its complete task. Code that throws has started the points of its call. If the job host was
 * killed, the started points are unknown, so the complete commit window is split.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { FIXED_WINDOW } from '../support/fixed-window.ts';
import { nightly } from '../support/tiers.ts';
import { type ClusterFixture, jobsFor, report, startCluster, voters } from './harness.ts';

const POINTS = 1_000_000;
const POISON = 654_321;

test(
  'of a million points only the poison ones fail, and a retry after the repair completes the job',
  nightly(),
  async () => {
    const fixture = await startCluster(voters(2, ['n1']), jobsFor('poison'));
    await expectProgramIsolated(fixture);
    await expectPointsIsolated(fixture);
  },
);

async function expectProgramIsolated(fixture: ClusterFixture): Promise<void> {
  const repaired = join(fixture.dir, 'repaired');
  const attempts = join(fixture.dir, 'attempts');
  const script = [
    `echo "$POLARIS_START $POLARIS_END" >> "$0"`,
    `[ -e "$1" ] || [ ${POISON} -lt "$POLARIS_START" ] || [ ${POISON} -ge "$POLARIS_END" ] || { echo "no row ${POISON}" >&2; exit 7; }`,
  ].join('\n');
  const { id } = await fixture.submit({
    name: 'exec',
    start: 0,
    end: POINTS,
    metadata: { command: ['sh', '-c', script, attempts, repaired] },
    options: { taskSize: POINTS / 2 },
  });

  const failed = await fixture.finished(id);
  expect(failed).toMatchObject({ state: 'failed', run: 1, progress: { done: POINTS - 1, failed: 1 } });
  const count = () => readFileSync(attempts, 'utf8').split('\n').length - 1;
  const before = count();
  report(`${before} attempts for two tasks`);
  expect(before - 2).toBeLessThanOrEqual(60);
  const { stdout } = await fixture.polaris(['job', 'failures', id, '-o', 'json']);
  expect(JSON.parse(stdout).failed).toMatchObject([
    { start: POISON, end: POISON + 1, error: `exit 7: no row ${POISON}`, attempts: 3 },
  ]);
  expect((await fixture.polaris(['job', 'verify', id])).exit).toBe(3);

  writeFileSync(repaired, '');
  expect(existsSync(repaired)).toBe(true);
  expect(await fixture.polaris(['job', 'retry', id, '--range', `${POISON}:${POINTS}`])).toMatchObject({ exit: 0 });
  expect(await fixture.finished(id)).toMatchObject({ state: 'done', run: 2, progress: { done: POINTS, failed: 0 } });
  expect(count()).toBe(before + 1);
  expect(readFileSync(attempts, 'utf8').trimEnd().split('\n').at(-1)).toBe(`${POISON} ${POISON + 1}`);
  expect((await fixture.polaris(['job', 'verify', id])).exit).toBe(0);
  expect((await fixture.polaris(['job', 'retry', id])).stderr).toMatch(/^polaris: WRONG_STATE: .*nothing/);
}

const CODE_POINTS = 100_000;
const COMMIT_EVERY = 500;
const MAX_ATTEMPTS = 2;
const TASK_SIZE = CODE_POINTS / 4;
const THROWING = 12_345;
/** In the first commit window of its task, so that no commit narrows the range. */
const KILLING = 2 * TASK_SIZE + 350;

async function expectPointsIsolated(fixture: ClusterFixture): Promise<void> {
  const ran = join(fixture.dir, 'ran');
  const repaired = join(fixture.dir, 'repaired points');
  const { id } = await fixture.submit({
    ...{ name: 'poisoned', start: 0, end: CODE_POINTS },
    metadata: { ran, repaired, throwing: THROWING, killing: KILLING },
    // One task at a time, since a killed job host ends all its tasks.
    options: {
      taskSize: TASK_SIZE,
      commitEvery: COMMIT_EVERY,
      maxAttempts: MAX_ATTEMPTS,
      maxConcurrency: 1,
      ...FIXED_WINDOW,
    },
  });

  const failed = await fixture.finished(id);
  expect(failed).toMatchObject({ state: 'failed', run: 1, progress: { done: CODE_POINTS - 2, failed: 2 } });
  expect((await fixture.ranges(id)).failed).toMatchObject([
    { start: THROWING, end: THROWING + 1, error: `no row ${THROWING}`, attempts: MAX_ATTEMPTS },
    { start: KILLING, end: KILLING + 1, error: 'job host was killed by SIGKILL', attempts: MAX_ATTEMPTS },
  ]);
  const attempts = attemptsIn(ran);
  // Only the call of `work` that threw ran again, and a call has at most half a window.
  expect(executions(attempts, 0, TASK_SIZE)).toBeLessThan(TASK_SIZE + MAX_ATTEMPTS + COMMIT_EVERY / 2);
  const kills = attempts.filter(({ end }) => end === KILLING + 1).length;
  const repeated = executions(attempts, 0, CODE_POINTS) - kills - MAX_ATTEMPTS - (CODE_POINTS - 2);
  report(`${kills} job hosts killed, ${repeated} other points repeated`);
  expect(repeated).toBeLessThanOrEqual(COMMIT_EVERY * (MAX_ATTEMPTS + 1));
  // Only the commit window was split, so the part of the task after it ran once.
  expect(executions(attempts, KILLING + COMMIT_EVERY, 3 * TASK_SIZE)).toBe(3 * TASK_SIZE - KILLING - COMMIT_EVERY);

  writeFileSync(repaired, '');
  expect(await fixture.polaris(['job', 'retry', id])).toMatchObject({ exit: 0 });
  expect(await fixture.finished(id)).toMatchObject({
    state: 'done',
    run: 2,
    progress: { done: CODE_POINTS, failed: 0 },
  });
  const again = attemptsIn(ran).slice(attempts.length);
  expect(again.sort((one, other) => one.first - other.first)).toEqual(
    [THROWING, KILLING].map((point) => ({ first: point, end: point + 1 })),
  );
  expect((await fixture.polaris(['job', 'verify', id])).exit).toBe(0);
}

interface Ran {
  readonly first: number;
  readonly end: number;
}

function attemptsIn(path: string): Ran[] {
  const lines = readFileSync(path, 'utf8').trimEnd().split('\n');
  return lines.map((line) => {
    const [first, end] = line.split(' ').map(Number);
    return { first: first ?? Number.NaN, end: end ?? Number.NaN };
  });
}

/** The sum of all executions of points in [from, to). */
function executions(attempts: readonly Ran[], from: number, to: number): number {
  const within = attempts.map(({ first, end }) => Math.min(end, to) - Math.max(first, from));
  return within.reduce((sum, points) => sum + Math.max(points, 0), 0);
}
