// @module-tag process
/**
 * The data directories and the backups that each release has stored open whole, and their unfinished jobs end right.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { PROGRAM } from '../../chaos/cluster.ts';
import { PROTOCOL } from '../../src/base/protocol.ts';
import type { PolarisClient } from '../../src/client/polaris-client.ts';
import type { JobJson } from '../../src/protocol/api/jobs.ts';
import { testDirectory } from '../support/test-directory.ts';
import { nightly, nightlyUnless } from '../support/tiers.ts';
import { FIRST_STREAM_FORMAT, JOBS, LINES } from './clusters/jobs.ts';
import { clientOf, completeStream, expectExactEnds, resultText, settled } from './clusters/outcome.ts';
import { type ClusterRecord, FIRST_FULL_FORMAT } from './clusters/record-cluster.ts';
import { Workload } from './clusters/workload.ts';
import { RELEASED_FORMATS, readFixture, writeTree } from './fixtures.ts';
import { environmentAfter } from './recording-day.ts';

const CLUSTERS_IN_GATE = [1];

function environmentOf(format: number, { idle }: ClusterRecord): NodeJS.ProcessEnv {
  return format >= FIRST_FULL_FORMAT ? process.env : environmentAfter(idle.waiting.createdAt);
}

async function prepare(format: number, record: ClusterRecord): Promise<Workload> {
  const { voters, files } = record;
  const workload = await Workload.create(testDirectory(), voters, environmentOf(format, record));
  onTestFinished(() => workload.cluster.stop());
  writeTree(workload.dir, files);
  return workload;
}

async function start(workload: Workload): Promise<PolarisClient> {
  for (const id of workload.cluster.ids) workload.start(id);
  await workload.untilProtocol(PROTOCOL);
  return clientOf(workload);
}

async function expectUnchanged(client: PolarisClient, ...jobs: readonly JobJson[]): Promise<void> {
  for (const { id, name, start, end, metadata, state, createdAt, finishedAt, progress } of jobs) {
    const { total, done, failed, uncertain } = progress;
    expect(await client.show(id)).toMatchObject({
      ...{ name, start, end, metadata, state, createdAt, finishedAt },
      progress: { total, done, failed, uncertain },
    });
  }
}

async function expectData(client: PolarisClient, { idle, result, datasets }: ClusterRecord): Promise<void> {
  expect(await resultText(client, idle.done.id)).toBe(result);
  expect(await client.datasets.list()).toMatchObject(datasets);
  expect([...((await client.load('book')).getChild('line') ?? [])]).toEqual(LINES);
}

async function expectSchedule(client: PolarisClient, { schedule }: ClusterRecord): Promise<void> {
  const { key, cron, timeZone, job } = schedule;
  expect(await client.schedules()).toMatchObject([{ key, cron, timeZone, job }]);
}

async function expectIdleJobsToEnd(workload: Workload, { idle }: ClusterRecord): Promise<void> {
  const client = clientOf(workload);
  writeFileSync(join(workload.dir, 'mended'), '');
  await client.retry(idle.failed.id);
  await client.resume(idle.paused.id);
  for (const { id } of [idle.failed, idle.paused, idle.waiting]) {
    expect(await settled(workload, id)).toMatchObject({ state: 'done' });
  }
}

describe.each(RELEASED_FORMATS)('format %i', (format) => {
  const tier = nightlyUnless(CLUSTERS_IN_GATE.includes(format));
  test('a cluster that was killed has all that it had, and ends its jobs with the exact results', tier, async () => {
    const record = readFixture<ClusterRecord>('cluster', format);
    const workload = await prepare(format, record);
    const client = await start(workload);
    await expectUnchanged(client, ...Object.values(record.idle));
    await expectData(client, record);
    await expectSchedule(client, record);
    if (format >= FIRST_STREAM_FORMAT) await completeStream(client);
    await expectExactEnds(workload, record.running, record.doneBeforeKill);
    await expectIdleJobsToEnd(workload, record);
  });

  test('a restored backup has all that it had, and ends its jobs with the exact results', nightly(), async () => {
    const record = readFixture<ClusterRecord>('cluster', format);
    const { idle, voters, files } = record;
    const effects = files.filter(({ path }) => !voters.some((id) => path.startsWith(id)));
    const workload = await prepare(format, { ...record, voters: ['n1'], files: effects });
    const { cluster, dir } = workload;
    writeFileSync(join(dir, 'backup'), record.backup);
    const settings = ['--id', 'n1', '--listen', cluster.address('n1'), '--data-dir', cluster.dataDir('n1')];
    const hasData = format >= FIRST_FULL_FORMAT;
    const restoring = workload.run(PROGRAM, 'cluster', 'restore', 'backup', ...settings);
    await (hasData ? restoring : expect(restoring).rejects.toMatchObject({ code: 3 }));
    const client = await start(workload);
    await expectUnchanged(client, idle.done, idle.failed, idle.cancelled);
    await expectSchedule(client, record);
    if (hasData) await expectData(client, record);
    if (format >= FIRST_STREAM_FORMAT) await completeStream(client);
    const running = Object.entries(record.running).filter(([name]) => hasData || JOBS[name]?.result === undefined);
    for (const id of [...running.map(([, id]) => id), idle.waiting.id]) await client.resume(id);
    await expectExactEnds(workload, Object.fromEntries(running), record.doneBeforeBackup, true);
    await expectIdleJobsToEnd(workload, record);
  });
});
