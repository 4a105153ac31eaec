/**
 * `npx tsx test/size/main.ts [SCENE…]`: runs jobs just under the documented limits of a state, a broadcast table and a
 * row, and one with a result of ten million rows. Each gets three new voters. It needs a build, and 8 GB of memory.
 */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText } from '../../src/base/errors.ts';
import { MIB } from '../../src/base/units.ts';
import { PolarisClient } from '../../src/index.ts';
import { decodeBackup, tableOf } from '../../src/node/core/backup.ts';
import type { JobJson } from '../../src/protocol/api/jobs.ts';
import { startNodes } from '../bench/nodes.ts';
import { SCENES, type Scene } from './scenes.ts';

/** A blob is just under its limit if it has this fraction of it. */
const FULLNESS_MIN = 0.95;
/** Several times as long as the slowest scene takes on two slow cores. */
const JOB_MS_MAX = 900_000;
const POLL_MS = 250;

async function stopped(client: PolarisClient, id: string): Promise<JobJson> {
  const deadline = performance.now() + JOB_MS_MAX;
  for (;;) {
    const job = await client.show(id);
    assert.equal(job.progress.failed, 0, `points have failed: ${job.reason}`);
    if (job.state !== 'pending' && job.state !== 'running') return job;
    assert(performance.now() < deadline, `the job is still ${job.state}: ${job.reason}`);
    await sleep(POLL_MS);
  }
}

/** Returns the size of the blob. The API does not show that of a state, but a backup has it. */
async function checkSize(client: PolarisClient, id: string, { limited }: Scene): Promise<number> {
  const job = tableOf(decodeBackup(await client.backup({ stateOnly: true }))).job(id);
  const blobs = { state: job?.master?.state, table: job?.spec.tables?.[0]?.handle, result: job?.result };
  const bytes = blobs[limited?.blob ?? 'result']?.bytes ?? 0;
  assert(bytes >= FULLNESS_MIN * (limited?.bytesMax ?? 0), `its ${limited?.blob} has only ${bytes} bytes`);
  return bytes;
}

async function play(scene: Scene, dir: string): Promise<number> {
  const { source, end, memoryMb, limited, expected } = scene;
  const types = join(dir, 'types');
  mkdirSync(join(types, 'large'), { recursive: true });
  writeFileSync(join(types, 'large', 'index.js'), source);
  const { cluster } = await startNodes(dir, 1, { flags: ['--jobs', types] });
  try {
    const client = new PolarisClient({ urls: cluster.ids.map((id) => cluster.url(id)) });
    const { id } = await client.submit({ name: 'large', start: 0, end, ...(memoryMb && { options: { memoryMb } }) });
    let job = await stopped(client, id);
    const isPausedByFinish = limited?.blob === 'state' && job.reason?.includes('kill the leader') === true;
    assert(job.state === 'done' || isPausedByFinish, `the job is ${job.state}: ${job.reason}`);
    const bytes = await checkSize(client, id, scene);
    if (isPausedByFinish) {
      await cluster.signal(await cluster.leader(), 'SIGKILL');
      await cluster.leader();
      await client.resume(id);
      job = await stopped(client, id);
    }
    assert.deepEqual([job.state, job.reason, job.doubts ?? []], ['done', null, []]);
    const result = await client.results.load(id);
    let sum = 0;
    for (const n of result.getChild('n') ?? []) sum += Number(n);
    assert.deepEqual([result.numRows, sum], expected);
    return bytes;
  } finally {
    await cluster.stop();
  }
}

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(SCENES);
for (const name of names) {
  const scene = SCENES[name];
  assert(scene !== undefined, `the scenes are: ${Object.keys(SCENES).join(' ')}`);
  const dir = mkdtempSync(join(tmpdir(), `polaris-${name}-`));
  const began = performance.now();
  try {
    const bytes = await play(scene, dir);
    const seconds = Math.round((performance.now() - began) / 1_000);
    process.stdout.write(`${name}: right after ${seconds} s, with ${Math.round(bytes / MIB)} MiB\n`);
    rmSync(dir, { recursive: true });
  } catch (thrown) {
    process.stdout.write(`${name}: FAILED, see ${dir}: ${errorText(thrown)}\n`);
    process.exitCode = 1;
  }
}
