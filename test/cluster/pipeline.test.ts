// @module-tag process
/**
 * Pipelines of four stages: their worker is killed in each stage and between any two, and another one continues after
 * the last checkpoint.
 */

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { IS_NIGHTLY } from '../support/tiers.ts';
import { ask } from './dataset-clients.ts';
import { jobsFor, prepareCluster, voters, worker } from './harness.ts';

/** No voter fails, and each would load the job types. */
const VOTERS = IS_NIGHTLY ? ['n1', 'n2', 'n3'] : ['n1'];
const STAGES = [0, 1, 2, 3];
/** Point 2 s blocks before the work of stage s, and point 2 s + 1 after it, before its checkpoint. */
const POINTS = STAGES.flatMap((stage) => [2 * stage, 2 * stage + 1]);

interface Case {
  readonly name: string;
  readonly checkpoints?: number;
  readonly points: readonly number[];
  /** The first stage that runs again. */
  readonly resumesAt: (point: number) => number;
}

/** Each task needs a thread on both workers, so the gate takes one kill within a stage and one between two. */
const CASES: readonly Case[] = [
  { name: 'staging', points: IS_NIGHTLY ? POINTS : [3, 4], resumesAt: (point) => Math.floor(point / 2) },
  { name: 'staging-in-pairs', points: [3, 4], resumesAt: (point) => (point === 3 ? 0 : 2) },
  { name: 'staging-at-once', points: [4], resumesAt: () => 0 },
  { name: 'staging-at-once', checkpoints: 3, points: [5, 6], resumesAt: (point) => (point === 5 ? 0 : 3) },
];
/** One for each task, so that all of them block at the same time. */
const SLOTS = CASES.reduce((sum, { points }) => sum + points.length, 0);

test('after kill -9 in each stage and between stages, another worker runs no finished stage again', async () => {
  const nodes = [...voters(0, VOTERS), worker('w1', SLOTS), worker('w2', SLOTS)];
  const fixture = await prepareCluster(nodes, jobsFor('pipelines'));
  const { cluster, dir } = fixture;
  for (const id of [...VOTERS, 'w1']) cluster.start(id);
  const csv = ['n', ...POINTS].join('\n');
  await cluster.until('the dataset', async () => {
    const put = { method: 'PUT', headers: { 'content-type': 'text/csv' }, body: csv };
    return (await ask(`${cluster.url('n1')}/v1/datasets/numbers`, put)).status === 200 ? true : null;
  });

  const jobs: string[] = [];
  const traps: string[] = [];
  for (const { name, points, checkpoints = null } of CASES) {
    const metadata = { file: join(dir, `runs of ${name}`), trap: join(dir, `trap of ${name}`) };
    const [start = 0, end = start] = [points[0], (points.at(-1) ?? 0) + 1];
    const { id } = await fixture.submit({
      name,
      input: 'numbers',
      metadata,
      options: { taskSize: 1, checkpoints },
      start,
      end,
    });
    jobs.push(id);
    traps.push(...points.map((point) => `${metadata.trap}-${point}`));
  }
  await cluster.until('all tasks to block', async () => traps.every((trap) => existsSync(trap)) || null);
  await cluster.signal('w1', 'SIGKILL');
  cluster.start('w2');

  for (const [at, { name, points, resumesAt }] of CASES.entries()) {
    expect((await fixture.finished(jobs[at] ?? '')).state).toBe('done');
    const lines = readFileSync(join(dir, `runs of ${name}`), 'utf8')
      .trim()
      .split('\n');
    for (const point of points) {
      const before = STAGES.filter((stage) => 2 * stage < point).map((stage) => `${point} ${stage} w1`);
      const after = STAGES.filter((stage) => stage >= resumesAt(point)).map((stage) => `${point} ${stage} w2`);
      const own = lines.filter((line) => line.startsWith(`${point} `));
      expect(own, `the runs of point ${point} in ${name}`).toEqual([...before, ...after]);
    }
  }
  const result = await cluster.until('an answer with a leader', async () => {
    const reply = await ask(`${cluster.url(VOTERS.at(-1)!)}/v1/jobs/${jobs[0]}/result`, {
      headers: { accept: 'text/csv' },
    });
    return reply.code === 'NO_LEADER' ? null : reply;
  });
  expect(new TextDecoder().decode(result.bytes).trim().split(/\r?\n/)).toEqual(['n', ...CASES[0]!.points.map(String)]);
});
