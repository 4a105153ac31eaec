/** Runs the Python worker of the guide with input and output rows. test/conformance runs the one for points only. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { readArrowFile } from '../../src/data/arrow/arrow-file.ts';
import type { DatasetJson } from '../../src/protocol/api/datasets.ts';
import type { RunnerReport } from '../../src/protocol/api/runner-api.ts';
import { DataCluster } from '../data/blobs/cluster/cluster.ts';
import { LeaderBench } from '../leader/leader-bench.ts';
import { needs } from '../support/needs.ts';
import { pythonWorkers } from '../support/python-worker.ts';

const TTL = 10_000;
const TURN_MS = 5;
const LINES_MAX = 40;
const LINE_WIDTH_MAX = 112;
const WORDS = ['one', 'two', 'three', 'four', 'five', 'six', 'seven', 'eight', 'nine', 'ten'];

let bench: LeaderBench;
let cluster: DataCluster;
let turns: NodeJS.Timeout;
let directory: string;
let python: ChildProcess | null;

beforeEach(async () => {
  bench = new LeaderBench(TTL);
  bench.lead();
  cluster = await DataCluster.open(3, null, { pen: bench.pen });
  cluster.node(0).answerRunner = (question, done) => bench.leader.runners.ask(question, done);
  turns = setInterval(() => {
    bench.pass(TURN_MS);
    bench.run();
  }, TURN_MS);
  directory = mkdtempSync(join(tmpdir(), 'polaris-python-'));
  python = null;
});

afterEach(async () => {
  if (python !== null && python.exitCode === null) {
    const ended = once(python, 'exit');
    python.kill('SIGKILL');
    await ended;
  }
  clearInterval(turns);
  bench.leader.close();
  await cluster.close();
  rmSync(directory, { recursive: true });
});

/** Runs a program of the guide. */
function start(text: string): void {
  writeFileSync(join(directory, 'worker.py'), text);
  const urls = cluster.nodes.map(({ address }) => `http://${address}`).join(',');
  python = spawn('python3', [join(directory, 'worker.py'), urls, 'py'], { stdio: ['ignore', 'ignore', 'inherit'] });
}

function submit(changes: object): void {
  const metadata = JSON.stringify({ sink: join(directory, 'out') });
  bench.submit({ name: 'shout', end: WORDS.length, metadata, options: { commitEvery: 3, taskSize: 5 }, ...changes });
}

/** Output rows of all reports in point order, without repeated outputs. */
async function made(): Promise<unknown[]> {
  const reports = cluster.node(0).questions.filter((question): question is RunnerReport => question.kind === 'report');
  const outputs = new Map(reports.flatMap((report) => report.outputs).map((output) => [output.start, output]));
  const rows: unknown[] = [];
  for (const { handle } of [...outputs.values()].sort((left, right) => left.start - right.start)) {
    const blob = await cluster.node(2).blobStore.open(handle.hash);
    const file = await readArrowFile((from, to) => blob.read({ start: from, end: to }), blob.bytes);
    for await (const batch of file.batches())
      rows.push(...batch.toArray().map((row: { toJSON(): unknown }) => row.toJSON()));
  }
  expect(new Set([...outputs.values()].map(({ handle }) => handle.schema)).size).toBe(1);
  return rows;
}

test('the worker has forty short lines', () => {
  const lines = pythonWorkers().points.trimEnd().split('\n');
  expect(lines.length).toBeLessThanOrEqual(LINES_MAX);
  expect(lines.filter((line) => line.length > LINE_WIDTH_MAX)).toEqual([]);
});

test(`reads the row of each point and emits one output row`, needs('python3'), async () => {
  start(pythonWorkers().rows);
  const answer = await fetch(`http://${cluster.node(1).address}/v1/datasets/lines`, {
    method: 'PUT',
    body: WORDS.join('\n'),
    headers: { 'content-type': 'text/plain' },
  });
  const { handle } = (await answer.json()) as DatasetJson;
  submit({ input: handle, inputName: 'lines' });
  await expect.poll(() => bench.pen.job().state).toBe('done');
  expect(bench.pen.job().reexecuted).toEqual([]);
  expect(await made()).toEqual(WORDS.map((word, at) => ({ point: BigInt(at), text: word.toUpperCase() })));
});

test(`keeps no row of a point that fails after a yield`, needs('python3'), async () => {
  const work = `
def work(point, row, task):
    yield {"point": point}
    if point == 1: raise ValueError("odd")
`;
  start(pythonWorkers().rows.replace('offers, lease =', `${work}offers, lease =`));
  submit({ end: 3, options: { taskSize: 3, maxAttempts: 1 } });
  await expect.poll(() => bench.pen.job().state).toBe('failed');
  expect(await made()).toEqual([0n, 2n].map((point) => ({ point, text: null })));
});

test(`runs without an input and with at-most-once`, needs('python3'), async () => {
  start(pythonWorkers().rows);
  submit({ options: { commitEvery: 3, taskSize: 5, delivery: 'at-most-once' } });
  await expect.poll(() => bench.pen.job().state).toBe('done');
  expect(bench.pen.job().uncertain).toEqual([]);
  expect(await made()).toEqual(WORDS.map((_word, at) => ({ point: BigInt(at), text: null })));
});
