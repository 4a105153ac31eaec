// @module-tag process
/**
 * External workers: the Python worker of the guide, and the runner of the SDK.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Table } from 'apache-arrow';
import { afterEach, expect, test } from 'vitest';
import type { PolarisError } from '../../src/base/errors.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { runner } from '../../src/client/runner/runner.ts';
import type { Work } from '../../src/client/runner/runner-attempt.ts';
import { needs } from '../support/needs.ts';
import { pythonWorkers } from '../support/python-worker.ts';
import { nightly } from '../support/tiers.ts';
import { expectBoundedRepeats, expectExactlyOnce, repeated } from './append-lines.ts';
import { type ClusterFixture, report, sessionTtl, startCluster, voters } from './harness.ts';

/** The killed worker is only noticed after this time. Long enough that the other one survives a change of leader. */
const TTL_MS = 10_000;
const COMMIT_EVERY = 20;

const children: ChildProcess[] = [];
afterEach(async () => {
  for (const child of children.splice(0)) await killed(child);
});

async function killed(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const ended = once(child, 'exit');
  child.kill('SIGKILL');
  await ended;
}

/** Runs the program of the guide. */
function startPython(fixture: ClusterFixture, name: string): ChildProcess {
  const program = join(fixture.dir, 'worker.py');
  writeFileSync(program, pythonWorkers().rows);
  const urls = fixture.cluster.ids.map((id) => fixture.cluster.url(id)).join(',');
  const child = spawn('python3', [program, urls, name], { stdio: ['ignore', 'inherit', 'inherit'] });
  children.push(child);
  return child;
}

function rowsOf(table: Table): unknown[] {
  return table.toArray().map((row: { toJSON(): unknown }) => row.toJSON());
}

// In the gate, the conformance test kills such a worker, and python-client.test.ts its leader.
test(
  `a job of two Python workers completes after kill -9 of one of them and of the leader`,
  nightly(needs('python3')),
  async () => {
    const fixture = await startCluster(voters(0), sessionTtl(TTL_MS));
    const { cluster } = fixture;
    const victim = startPython(fixture, 'py-1');
    startPython(fixture, 'py-2');
    await fixture.joined('@py-1', '@py-2');
    const points = 800;
    const options = { commitEvery: COMMIT_EVERY, taskSize: points / 2 };
    const metadata = { sink: join(fixture.dir, 'out') };
    const client = new PolarisClient({ urls: cluster.ids.map((node) => cluster.url(node)) });
    const words = Array.from({ length: points }, (_, at) => `line ${at}`);
    await client.datasets.put('lines', Buffer.from(words.join('\n')), { contentType: 'text/plain' });
    const { id } = await client.submit({ name: 'shout', input: 'lines', metadata, options });
    const followed = client.results.load(id, { follow: true }).then(rowsOf, (thrown: PolarisError) => thrown.code);
    const linesOf = (name: string) => fixture.lines('out').filter(({ worker }) => worker === name);
    await cluster.until('both to work', async () => {
      return ['py-1', 'py-2'].every((name) => linesOf(name).length > 0) || null;
    });

    await killed(victim);
    const leader = await cluster.leader();
    await cluster.signal(leader, 'SIGKILL');
    expect((await fixture.finished(id)).state).toBe('done');

    const verify = await fixture.verify(id);
    expect(verify).toMatchObject({ covered: true, missing: [], failed: [], uncertain: [] });
    const lines = fixture.lines('out');
    const lost = linesOf('py-1').map(({ epoch }) => epoch);
    expectBoundedRepeats(lines, { end: points, verify, lost, commitEvery: COMMIT_EVERY });
    report(`${repeated(lines).length} points ran again, of at most ${COMMIT_EVERY}`);

    // The output of each point is in the result once, also if the point ran twice.
    const expected = words.map((word, at) => ({ point: BigInt(at), text: word.toUpperCase() }));
    expect(rowsOf(await client.results.load(id))).toEqual(expected);
    // If it was served by the killed node, it failed instead of returning an incomplete result.
    expect([expected, 'TRANSFER_BROKEN']).toContainEqual(await followed);
  },
);

test('a runner of the SDK keeps its session across two changes of leader, and runs each point once', async () => {
  const fixture = await startCluster(voters(0));
  const { cluster } = fixture;
  const out = join(fixture.dir, 'out');
  const control = new AbortController();
  const leaders: string[] = [];
  const work: Work = async (task) => {
    for await (const point of task.points()) {
      appendFileSync(out, `${Date.now()}\t${point}\t${task.epoch}\t${task.worker}\n`);
      if (point !== 100 && point !== 400) continue;
      const leader = await cluster.leader();
      leaders.push(leader);
      await cluster.signal(leader, 'SIGKILL');
      cluster.start(leader);
    }
  };
  const urls = cluster.ids.map((id) => cluster.url(id));
  const ended = runner({
    urls,
    worker: 'sdk',
    types: { words: work },
    slots: 2,
    signal: control.signal,
    log: () => {},
  });
  await fixture.joined('@sdk');
  const options = { commitEvery: COMMIT_EVERY, taskSize: 150, delivery: 'at-most-once' };
  const { id } = await fixture.submit({ name: 'words', start: 0, end: 600, options });
  expect((await fixture.finished(id)).state).toBe('done');
  control.abort();
  // More than four if a free slot took a part of a task.
  const tasks = new Set(fixture.lines('out').map(({ epoch }) => epoch)).size;
  expect(await ended).toBeLessThanOrEqual(tasks);
  // A killed leader may have committed the end of the other slot's task without answering.
  expect(await ended).toBeGreaterThanOrEqual(tasks - leaders.length);
  expect(leaders).toHaveLength(2);
  expect(await fixture.verify(id)).toMatchObject({ covered: true, missing: [], uncertain: [], reexecuted: [] });
  expectExactlyOnce(fixture.lines('out'), 600);
});
