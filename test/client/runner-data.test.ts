/**
 * Rows and outputs of the SDK's runner, with a real leader whose clock the test controls, and three nodes that store
 * blobs.
 */

import { tableFromArrays, tableToIPC } from 'apache-arrow';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { PolarisError } from '../../src/base/errors.ts';
import { PROTOCOL } from '../../src/base/protocol.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { runner } from '../../src/client/runner/runner.ts';
import type { Work } from '../../src/client/runner/runner-attempt.ts';
import { RunnerConnection } from '../../src/client/runner/runner-connection.ts';
import { RUNNER_EMIT_BYTES_MAX, RUNNER_SEAL_BYTES } from '../../src/client/runner/runner-data.ts';
import { readArrowFile } from '../../src/data/arrow/arrow-file.ts';
import type { ArrowTaskContext, TaskContext } from '../../src/jobtype/client.ts';
import { pipeline } from '../../src/jobtype/pipeline.ts';
import type { DatasetJson } from '../../src/protocol/api/datasets.ts';
import type { RunnerReport } from '../../src/protocol/api/runner-api.ts';
import { EDITION } from '../../src/state/model/edition.ts';
import { DataCluster } from '../data/blobs/cluster/cluster.ts';
import { LeaderBench } from '../leader/leader-bench.ts';
import { MAIL } from '../state/fixtures.ts';
import { nightly } from '../support/tiers.ts';

const TTL = 10_000;
const TURN_MS = 5;

let bench: LeaderBench;
let cluster: DataCluster;
let turns: NodeJS.Timeout;

beforeEach(async () => {
  bench = new LeaderBench(TTL);
  bench.lead();
  cluster = await DataCluster.open(3, null, { pen: bench.pen });
  cluster.node(0).answerRunner = (question, done) => bench.leader.runners.ask(question, done);
  turns = setInterval(() => {
    bench.pass(TURN_MS);
    bench.run();
  }, TURN_MS);
});

afterEach(async () => {
  clearInterval(turns);
  bench.leader.close();
  await cluster.close();
});

const base = () => ({ urls: cluster.nodes.map(({ address }) => `http://${address}`), worker: 'sdk', log: () => {} });
const one = (n: number) => tableFromArrays({ n: Int32Array.of(n) });

/** A job over a dataset of numbers, ten times their row. */
async function submitRows(rows: number, options: object, exposure: 'window' | 'task' = 'window'): Promise<void> {
  const table = tableFromArrays({ n: Int32Array.from({ length: rows }, (_, at) => at * 10) });
  const answer = await fetch(`http://${cluster.node(1).address}/v1/datasets/numbers`, {
    method: 'PUT',
    body: new Uint8Array(tableToIPC(table, 'stream')),
    headers: { 'content-type': 'application/vnd.apache.arrow.stream' },
  });
  const { handle } = (await answer.json()) as DatasetJson;
  bench.submit({ end: rows, input: handle, inputName: 'numbers', exposure, edition: EDITION, options: { ...options } });
}

/** Ends the runner when the job is finished. */
function untilFinished(): AbortSignal {
  const control = new AbortController();
  const look = setInterval(() => {
    if (bench.pen.job().finishedAt !== null) control.abort();
  }, TURN_MS);
  onTestFinished(() => clearInterval(look));
  return control.signal;
}

/** Rows of the outputs of all reports, each output once, in the order of their points. */
async function handedIn(): Promise<{ start: number; end: number; rows: number[] }[]> {
  const reports = cluster.node(0).questions.filter((question): question is RunnerReport => question.kind === 'report');
  const outputs = new Map(reports.flatMap((report) => report.outputs).map((output) => [output.start, output]));
  const sorted = [...outputs.values()].sort((left, right) => left.start - right.start);
  return Promise.all(
    sorted.map(async ({ start, end, handle }) => {
      const blob = await cluster.node(2).blobStore.open(handle.hash);
      const file = await readArrowFile((from, to) => blob.read({ start: from, end: to }), blob.bytes);
      const rows: number[] = [];
      for await (const batch of file.batches()) rows.push(...(batch.getChild('n') ?? []));
      return { start, end, rows };
    }),
  );
}

test('gives each point its row, and hands in each output once, with the report that passes its points', async () => {
  await submitRows(100, { taskSize: 30, commitEvery: 7 });
  const work: Work = async (task) => {
    for await (const { point, row } of task.rows()) {
      expect(row).toStrictEqual({ n: point * 10 });
      if (point % 2 === 0) await task.emit(one(point));
    }
  };
  const done = await runner({ ...base(), types: { [MAIL]: work }, slots: 2, signal: untilFinished() });
  // More than four if a free slot took a part of a task.
  expect(done).toBeGreaterThanOrEqual(4);
  expect(bench.pen.job()).toMatchObject({ state: 'done', reexecuted: [] });
  const outputs = await handedIn();
  expect(outputs.flatMap(({ rows }) => rows)).toEqual(Array.from({ length: 50 }, (_, at) => at * 2));
  for (const { start, end, rows } of outputs) {
    for (const row of rows) expect(row >= start && row < end).toBe(true);
  }
});

test('a Client gets rows that it may change', async () => {
  await submitRows(3, {});
  class Client {
    async work(task: TaskContext<object, { n: number; more?: true }>) {
      for await (const { point, row } of task.rows()) {
        row.more = true;
        expect(row).toStrictEqual({ n: point * 10, more: true });
        await task.emit(row);
      }
    }
  }
  await runner({ ...base(), types: { [MAIL]: Client }, signal: untilFinished() });
  expect((await handedIn()).flatMap(({ rows }) => rows)).toEqual([0, 10, 20]);
});

test('a Client with arrowValues gets views into the batches', async () => {
  await submitRows(3, {});
  class Client {
    static arrowValues = true;
    async work(task: ArrowTaskContext) {
      for await (const { row } of task.rows()) await task.emit(row.toJSON());
    }
  }
  await runner({ ...base(), types: { [MAIL]: Client }, signal: untilFinished() });
  expect((await handedIn()).flatMap(({ rows }) => rows)).toEqual([0, 10, 20]);
});

test('plain rows of different tasks may have different keys', async () => {
  bench.submit({ end: 6, options: { taskSize: 2 } });
  const work: Work = async (task) => {
    for await (const n of task.points()) await task.emit(n < 3 ? { n } : [{ late: 'key', n }]);
  };
  await runner({ ...base(), types: { [MAIL]: work }, signal: untilFinished() });
  expect(bench.pen.job()).toMatchObject({ state: 'done', reexecuted: [] });
  expect((await handedIn()).flatMap(({ rows }) => rows)).toEqual([0, 1, 2, 3, 4, 5]);
});

test('an array may be filled again after its emit', async () => {
  bench.submit({ end: 4, options: { taskSize: 4 } });
  const work: Work = async (task) => {
    const n = new Int32Array(1);
    for await (const point of task.points()) await task.emit(tableFromArrays({ n: n.fill(point) }));
  };
  await runner({ ...base(), types: { [MAIL]: work }, maxTasks: 1 });
  expect((await handedIn()).flatMap(({ rows }) => rows)).toEqual([0, 1, 2, 3]);
});

test('a report names no output of points that it does not pass', async () => {
  bench.submit({ end: 60, options: { taskSize: 60, commitEvery: 5 } });
  const work: Work = async (task) => {
    for await (const { start, end } of task.chunks(3))
      await task.emit(tableFromArrays({ n: Int32Array.of(start, end) }));
  };
  await runner({ ...base(), types: { [MAIL]: work }, maxTasks: 1 });
  for (const question of cluster.node(0).questions) {
    if (question.kind !== 'report') continue;
    for (const { end } of question.outputs) expect(end).toBeLessThanOrEqual(question.cursor);
  }
  expect((await handedIn()).flatMap(({ rows }) => rows)).toHaveLength(40);
});

test('a point that throws leaves no output, and the points before it leave all of theirs', async () => {
  bench.submit({ end: 10, options: { taskSize: 10, maxAttempts: 1 } });
  const work: Work = async (task) => {
    for await (const point of task.points()) {
      await task.emit(one(point));
      if (point === 4) throw new Error('boom at 4');
    }
  };
  await runner({ ...base(), types: { [MAIL]: work }, signal: untilFinished() });
  expect(bench.pen.job()).toMatchObject({ state: 'failed', failed: [{ start: 4, end: 5 }] });
  expect((await handedIn()).flatMap(({ rows }) => rows)).toEqual([0, 1, 2, 3, 5, 6, 7, 8, 9]);
});

test('an output that is too large for its node fails its point, and not the runner', async () => {
  bench.submit({ end: 6, options: { taskSize: 6, commitEvery: 1, maxAttempts: 1 } });
  const { send } = RunnerConnection.prototype;
  const spy = vi.spyOn(RunnerConnection.prototype, 'send').mockImplementation(function (
    this: RunnerConnection,
    ...sent
  ) {
    if (!sent[0].endsWith('start=4&end=5')) return send.apply(this, sent);
    return Promise.reject(new PolarisError('BATCH_TOO_LARGE', 'a row has too many bytes'));
  });
  onTestFinished(() => spy.mockRestore());
  const work: Work = async (task) => {
    for await (const point of task.points()) await task.emit(one(point));
  };
  await runner({ ...base(), types: { [MAIL]: work }, signal: untilFinished() });
  expect(bench.pen.job()).toMatchObject({ state: 'failed', failed: [{ start: 4, end: 5 }] });
  expect((await handedIn()).flatMap(({ rows }) => rows)).toEqual([0, 1, 2, 3, 5]);
});

test('continues after a leader change, and hands in its outputs again', async () => {
  bench.submit({ end: 40, options: { taskSize: 40, commitEvery: 4 } });
  const work: Work = async (task) => {
    for await (const point of task.points()) {
      await task.emit(one(point));
      if (point % 10 === 5) bench.lead();
    }
  };
  expect(await runner({ ...base(), types: { [MAIL]: work }, maxTasks: 1 })).toBe(1);
  expect(bench.pen.job()).toMatchObject({ state: 'done', reexecuted: [] });
  expect((await handedIn()).flatMap(({ rows }) => rows)).toEqual(Array.from({ length: 40 }, (_, at) => at));
});

/** More than one batch as it is stored. */
const ROWS = 300_000;

test('an interrupted read continues after the last row that arrived', async () => {
  await submitRows(ROWS, { taskSize: ROWS, commitEvery: ROWS });
  const asked: string[] = [];
  for (const node of cluster.nodes) {
    node.app?.server.on('request', (request, response) => {
      const { url = '' } = request;
      if (!url.includes('/input')) return;
      asked.push(new URL(url, 'http://node').searchParams.get('from') ?? '');
      if (asked.length > 1) return;
      const write = response.write.bind(response);
      let chunks = 0;
      response.write = (...chunk: unknown[]) => {
        if (++chunks > 2) response.destroy();
        return Reflect.apply(write, response, chunk);
      };
    });
  }
  let rows = 0;
  const work: Work = async (task) => {
    for await (const batch of task.input()) {
      expect(batch.getChild('n')?.get(0)).toBe(rows * 10);
      rows += batch.numRows;
    }
    for await (const _ of task.chunks(ROWS));
  };
  expect(await runner({ ...base(), types: { [MAIL]: work }, maxTasks: 1 })).toBe(1);
  expect(rows).toBe(ROWS);
  expect(asked.length).toBeGreaterThan(1);
  expect(Number(asked[1])).toBeGreaterThan(0);
});

test(
  'bounds its memory: ready outputs are sent before more are accepted, and one point has a limit',
  nightly(),
  async () => {
    bench.submit({ end: 40, options: { taskSize: 40, commitEvery: 40, commitIntervalMs: 60_000 } });
    const large = tableFromArrays({ n: new Int32Array(RUNNER_SEAL_BYTES / 16) });
    const codes: unknown[] = [];
    let sentEarly = 0;
    const work: Work = async (task) => {
      for await (const point of task.points()) {
        if (point < 12) await task.emit(large);
        if (point !== 39) {
          // Otherwise the rows are ready only when the call returns, and its length depends on the clock.
          task.acknowledge();
          continue;
        }
        sentEarly = cluster.node(0).questions.filter((one) => one.kind === 'report' && one.outputs.length > 0).length;
        await task.emit(large);
        const rest = tableFromArrays({ n: new Int32Array(RUNNER_EMIT_BYTES_MAX / 4 - large.numRows + 1) });
        await task.emit(rest).catch((thrown) => codes.push(thrown.code));
        await task.emit(large.slice(0, 0));
        throw new Error('enough');
      }
    };
    await runner({ ...base(), types: { [MAIL]: work }, maxTasks: 1 });
    expect(codes).toEqual(['BLOB_TOO_LARGE']);
    // The commit interval is a minute, so only a full buffer can have been sent before the end.
    expect(sentEarly).toBeGreaterThan(0);
  },
);

test('rows from after the loop are handed in for all points of their call', async () => {
  bench.submit({ end: 50, options: { taskSize: 50 } });
  const work: Work = async (task) => {
    const points = [];
    for await (const point of task.points()) points.push(point);
    for (const point of points) await task.emit(one(point));
  };
  await runner({ ...base(), types: { [MAIL]: work }, signal: untilFinished() });
  const outputs = await handedIn();
  expect(outputs.flatMap(({ rows }) => rows)).toEqual(Array.from({ length: 50 }, (_, at) => at));
  for (const { start, end, rows } of outputs) expect([start, end]).toEqual([rows[0], rows.at(-1)! + 1]);
});

test('rows that are emitted for acknowledged points cancel the job', async () => {
  bench.pen.apply({ kind: 'set-protocol', protocol: PROTOCOL });
  bench.submit({ end: 3, options: { taskSize: 3 } });
  const work: Work = async (task) => {
    for await (const _ of task.points()) task.acknowledge();
    await task.emit(one(1));
  };
  await runner({ ...base(), types: { [MAIL]: work }, maxTasks: 1 });
  expect(bench.pen.job()).toMatchObject({
    state: 'cancelled',
    reason: expect.stringContaining('before it is acknowledged'),
  });
});

test('explains which calls it does not support', async () => {
  bench.submit({ end: 1 });
  const said: string[] = [];
  const Staged = pipeline('staged').stage('same', (batch) => batch);
  const work: Work = async (task) => {
    const attempts = [
      () => task.input(),
      () => task.emit(one(1)),
      () => task.rows(),
      () => new Staged().work(task as never),
    ];
    for (const attempt of attempts) {
      try {
        await attempt();
      } catch (thrown) {
        said.push((thrown as Error).message);
      }
    }
    for await (const _ of task.points()) {
      await task.emit(one(1));
      await task.emit(tableFromArrays({ n: ['1'] })).catch((thrown: Error) => said.push(thrown.message));
      await task.emit(one(2));
    }
  };
  await runner({ ...base(), types: { [MAIL]: work }, maxTasks: 1 });
  expect(said).toEqual([
    expect.stringContaining('has no input'),
    expect.stringContaining('needs a current point'),
    expect.stringContaining('has no input'),
    'BAD_OPTION: a function makes no checkpoints: put the pipeline itself into `types`',
    expect.stringContaining('column n is int32 at point 0, but utf8 at point 0'),
  ]);
});

test.each([
  [null, 'abcd cd'],
  ['every-stage', 'abcd d'],
  [4, 'abcd abcd'],
  ['none', 'abcd abcd'],
])('a pipeline with checkpoints=%s whose last stage fails once runs the stages %s', async (checkpoints, expected) => {
  bench.pen.apply({ kind: 'set-protocol', protocol: PROTOCOL });
  await submitRows(30, { taskSize: 30, commitEvery: 7, checkpoints }, 'task');
  let ran = '';
  let Staged = pipeline<{ unused: number }>('staged').checkpoints({ everyN: 2 });
  for (const name of 'abcd') {
    Staged = Staged.stage(name, (batch, { task }) => {
      // Without a checkpoint, a failed range returns in halves.
      if (task.start === 0) ran += name;
      if (ran !== 'abcd')
        return tableFromArrays({ n: Int32Array.from(batch.getChild('n') ?? [], (n: number) => n + 1) }).batches[0]!;
      ran += ' ';
      throw new Error('once');
    });
  }
  await runner({ ...base(), types: { [MAIL]: Staged }, signal: untilFinished() });
  expect(ran).toBe(expected);
  expect(bench.pen.job().state).toBe('done');
  expect((await handedIn()).flatMap(({ rows }) => rows)).toEqual(Array.from({ length: 30 }, (_, at) => at * 10 + 4));
});

test('a stage that drops all batches has a checkpoint without rows', async () => {
  bench.pen.apply({ kind: 'set-protocol', protocol: PROTOCOL });
  await submitRows(3, { taskSize: 3 }, 'task');
  await runner({ ...base(), types: { [MAIL]: pipeline('staged').stage('drop', () => null) }, maxTasks: 1 });
  expect(bench.pen.job()).toMatchObject({ state: 'done', outputs: [] });
  expect(bench.pen.events.filter(({ kind }) => kind === 'task-checkpointed')).toHaveLength(1);
});

test('the outputs of a runner say which point emitted each row', async () => {
  await submitRows(4, { taskSize: 4 });
  const work: Work = async (task) => {
    for await (const point of task.points())
      for (let count = 0; count < point % 3; count++) await task.emit(one(point));
  };
  await runner({ ...base(), types: { [MAIL]: work }, signal: untilFinished() });
  const table = await new PolarisClient({ urls: base().urls }).results.load(bench.pen.job().spec.id, {
    withInput: true,
  });
  expect(table.toArray().map((row) => `${row.n} ${row.result_n}`)).toEqual(['10 1', '20 2', '20 2']);
});
