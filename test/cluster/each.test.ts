// @module-tag process
/** Clients that work on several points at once, on a real node and in a runner. */
import { mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';
import { runner } from '../../src/client/runner/runner.ts';
import type { SubmitRequest } from '../../src/client/submit/submit-options.ts';
import type { TaskContext } from '../../src/jobtype/client.ts';
import { namespacePerTest } from './namespaces.ts';

const namespace = namespacePerTest();

const PRELUDE = `import { appendFileSync, existsSync } from 'node:fs';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
const note = (task, line) => appendFileSync(task.metadata.notes, line + '\\n');
async function untilPause(task) {
  while (!existsSync(task.metadata.notes + '.paused')) await sleep(20);
}
async function send(task, point) {
  await nextTurn();
  if (point === 37) throw new Error('550 no such user');
  note(task, point);
}`;

/** Submits a job type with this source, and waits until it has ended or is paused. */
async function run(source: string, request: Pick<SubmitRequest, 'input' | 'options'> = {}) {
  const { client } = namespace();
  const dir = mkdtempSync(join(tmpdir(), 'polaris-each-'));
  const notes = join(dir, 'notes');
  mkdirSync(join(dir, 'type'));
  symlinkSync(join(PACKAGE_DIR, 'node_modules'), join(dir, 'node_modules'));
  writeFileSync(join(dir, 'type/index.ts'), `${PRELUDE}\n${source}`);
  writeFileSync(notes, '');
  const range = request.input === undefined && { start: 0, end: 100 };
  const options = { backoffMs: 10, ...request.options };
  const { id } = await client.submit({ code: join(dir, 'type'), metadata: { notes }, ...range, ...request, options });
  const job = await untilStill(id);
  return { job, client, notes, lines: linesOf(notes) };
}

const linesOf = (file: string): string[] => readFileSync(file, 'utf8').split('\n').slice(0, -1);

async function untilStill(id: string) {
  const { client } = namespace();
  await expect.poll(async () => (await client.show(id)).state).not.toMatch(/pending|running/);
  return client.show(id);
}

async function rowsOf(id: string): Promise<object[]> {
  const table = await namespace().client.results.load(id, { partial: true });
  return Array.from(table, (row) => ({ ...row.toJSON(), point: Number(row.point) }));
}

function eachClient(call: string, { concurrency = 10, before = '', after = '' } = {}): string {
  return `export class Client {
    static each = { concurrency: ${concurrency} };
    async work(task) { ${before}; await task.each(${call}); ${after} }
  }`;
}

const pointsBut = (...absent: number[]) =>
  Array.from({ length: 100 }, (_, at) => at).filter((p) => !absent.includes(p));
const sorted = (lines: readonly string[]) => lines.map(Number).sort((one, other) => one - other);

describe('task.each', () => {
  test('fails only the point of a failed call, and repeats no other', async () => {
    const { job, client, lines } = await run(eachClient('({ point }) => send(task, point)'));
    expect(sorted(lines)).toEqual(pointsBut(37));
    expect(job).toMatchObject({ state: 'failed', progress: { done: 99, failed: 1 } });
    expect(job.doubts).toBeUndefined();
    expect((await client.failures(job.id)).failed).toMatchObject([{ start: 37, end: 38, error: /550/ }]);
  });

  test('fails only the point whose call ends its thread every time', async () => {
    const call = 'async ({ point }) => { await nextTurn(); note(task, point); if (point === 37) process.exit(3); }';
    const { job, client, lines } = await run(eachClient(call));
    expect(new Set(sorted(lines))).toEqual(new Set(pointsBut()));
    expect(job).toMatchObject({ state: 'failed', progress: { done: 99, failed: 1 } });
    expect((await client.failures(job.id)).failed).toMatchObject([{ start: 37, end: 38 }]);
  });

  test('has as many calls in progress as it declares, and emits their rows in the order of the points', async () => {
    const source = `let open = 0, release; const all = new Promise((resolve) => (release = resolve));
      ${eachClient(`async ({ point, row }) => {
        note(task, ++open);
        if (open === 10) release();
        await all;
        for (let turn = point % 5; turn > 0; turn--) await nextTurn();
        open--;
        return point % 2 === 0 ? [{ point, name: row.name }] : undefined;
      }`)}`;
    await namespace().client.store('users', { name: pointsBut().map((point) => `user ${point}`) });
    const { job, lines } = await run(source, { input: 'users', options: { maxConcurrency: 1 } });
    expect(Math.max(...lines.map(Number))).toBe(10);
    expect(await rowsOf(job.id)).toEqual(
      pointsBut().flatMap((point) => (point % 2 === 0 ? { point, name: `user ${point}` } : [])),
    );
  });

  test('counts calls for parallel', async () => {
    const call = 'async () => { note(task, ++open); await nextTurn(); await nextTurn(); open--; }';
    const { job, lines } = await run(`let open = 0; ${eachClient(call)}`, { options: { parallel: 3 } });
    expect([job.state, lines.length]).toEqual(['done', 100]);
    expect(Math.max(...lines.map(Number))).toBeLessThanOrEqual(3);
  });

  test('limits the time of each call, and aborts its signal', async () => {
    const call = `({ point, signal }) => point !== 5 ? note(task, point)
      : new Promise(() => signal.addEventListener('abort', () => note(task, signal.reason.name)))`;
    const { job, client, lines } = await run(eachClient(call), { options: { taskTimeoutMs: 1_000, maxAttempts: 1 } });
    expect(lines.toSorted()).toEqual([...pointsBut(5).map(String), 'TimeoutError'].sort());
    expect((await client.failures(job.id)).failed).toMatchObject([{ start: 5, end: 6, error: /timed out: the call/ }]);
  });

  test('with at-most-once leaves only the point of a failed call uncertain', async () => {
    const options = { delivery: 'at-most-once' } as const;
    const { job, lines } = await run(eachClient('({ point }) => send(task, point)'), { options });
    expect(sorted(lines)).toEqual(pointsBut(37));
    expect(job).toMatchObject({ options: { commitEvery: 20 }, progress: { done: 99, uncertain: 1 } });
  });

  /** Runs until the budget has paused the job, and its last calls have ended. */
  async function spend(call: string) {
    const { job, client, notes } = await run(eachClient(call), { options: { budget: { requests: 30 } } });
    writeFileSync(`${notes}.paused`, '');
    await expect.poll(async () => (await client.map(job.id)).taskCount).toBe(0);
    const { state, progress, spent } = await client.show(job.id);
    return { state, done: progress.done, requests: spent?.['requests'] ?? 0, calls: linesOf(notes).length };
  }

  // The pause may overtake the last admissions, so a job can spend a little less than its budget.
  test.each([
    ['one request per call', '', 1],
    ['what the code takes', 'await task.take({ requests: 3 });', 3],
    ['the calls that end after the pause', 'await task.take(); if (point % 10 === 5) await untilPause(task);', 1],
  ])('counts %s against a budget', async (_what, take, cost) => {
    const { state, done, requests, calls } = await spend(`async ({ point }) => { ${take} note(task, point); }`);
    expect([state, done, requests]).toEqual(['paused', calls, cost * calls]);
    expect(requests).toBeGreaterThan(0);
    expect(requests).toBeLessThanOrEqual(30);
  });

  test('does not count a call that has caught the rejection of its take', async () => {
    const { state, done, calls } = await spend('({ point }) => task.take().then(() => note(task, point), () => {})');
    expect(state).toBe('paused');
    expect(done).toBeLessThanOrEqual(calls);
  });

  test.each([
    ['emit', 'async ({ point }) => { task.emit({ point }); }', 'return the rows from the call'],
    ['a caught emit', 'async ({ point }) => { await task.emit({ point }).catch(() => {}); }', 'return the rows'],
    ['commit', '() => task.commit()', 'cannot be combined with commit()'],
    ['a loop', 'async () => { for await (const _ of task.points()); }', 'cannot be combined with a loop'],
  ])('pauses the job at %s in a call, with no point done', async (_what, call, reason) => {
    const { job } = await run(eachClient(call));
    expect(job).toMatchObject({ state: 'paused', reason: expect.stringContaining(reason), progress: { done: 0 } });
  });

  test('finishes its calls even if the code does not await it', async () => {
    const source = eachClient('({ point }) => send(task, point)').replace('await task.each', 'task.each');
    const { job, lines } = await run(source);
    expect([sorted(lines), job.progress.failed]).toEqual([pointsBut(37), 1]);
  });

  test('makes one call at a time without a declaration, and repeats none that has succeeded', async () => {
    const source = eachClient('({ point }) => send(task, point)').replace('static each', 'static own');
    const { job, lines } = await run(source);
    expect([sorted(lines), job.progress.failed]).toEqual([pointsBut(37), 1]);
  });

  test('is refused with exactly-once and with a Partition', async () => {
    const source = eachClient('() => {}');
    const once = source.replace('static each', "static deliveries = ['exactly-once']; static each");
    await expect(run(once)).rejects.toThrow('does not support exactly-once');
    const partition = "export class Sums { static key = 'id'; static partitions = 2; apply() {} }";
    await expect(run(`${source}\n${partition}`)).rejects.toThrow('static each and exports a Partition');
  });

  test('in a runner loses no point, and limits the time of each call', async () => {
    const { client, url } = namespace();
    const sent = new Set<number>();
    class Mail {
      static each = { concurrency: 10 };
      async work(task: TaskContext): Promise<void> {
        await task.each(async ({ point }) => {
          if (point === 37) throw task.nonRetryable('550 no such user');
          if (point === 70) await new Promise(() => {});
          sent.add(point);
          return { point };
        });
      }
    }
    const stop = new AbortController();
    const { signal } = stop;
    const running = runner({ urls: [url], ...namespace(), worker: 'r', types: { mail: Mail }, signal, log() {} });
    await expect.poll(async () => (await client.workers()).some(({ id }) => id.endsWith('r'))).toBe(true);
    const options = { backoffMs: 10, taskTimeoutMs: 500, maxAttempts: 2 };
    const job = await untilStill((await client.submit({ name: 'mail', start: 0, end: 100, options })).id);
    stop.abort();
    await running;
    expect([...sent].sort((one, other) => one - other)).toEqual(pointsBut(37, 70));
    expect((await client.failures(job.id)).failed).toMatchObject([
      { start: 37, end: 38, error: /550/ },
      { start: 70, end: 71, error: /timed out: the call/ },
    ]);
    expect(await rowsOf(job.id)).toEqual(pointsBut(37, 70).map((point) => ({ point })));
  });
});

describe('an error that does not leave a loop', () => {
  const client = (body: string, imports = '') => `${imports} export class Client { async work(task) { ${body} } }`;
  const LIMITED = `const limit = pLimit(5), calls = [];
    for await (const point of task.points()) calls.push(limit(() => send(task, point)));
    await Promise.all(calls);`;
  const P_MAP = "import pMap from 'p-map';";
  const P_LIMIT = "import pLimit from 'p-limit';";

  test.each([
    ['p-limit', client(LIMITED, P_LIMIT), {}],
    ['p-limit, whose rejection is unhandled while the loop waits', client(LIMITED, P_LIMIT), { commitEvery: 10 }],
    ['p-map', client('await pMap(task.points(), (point) => send(task, point), { concurrency: 5 });', P_MAP), {}],
    [
      'p-map over rows',
      client('await pMap(task.rows(), ({ point }) => send(task, point), { concurrency: 5 });', P_MAP),
      {},
    ],
  ])('fails only its own point with %s', async (_what, source, options) => {
    await namespace().client.store('users', { id: pointsBut() });
    const { job, lines } = await run(source, { input: 'users', options: { taskSize: 50, ...options } });
    expect([sorted([...new Set(lines)]), job.progress.failed, job.doubts]).toEqual([pointsBut(37), 1, undefined]);
  });

  test.each([
    ['code after each', eachClient('() => {}', { after: 'await send(task, 37);' })],
    ['a wait after each', eachClient('() => {}', { after: "throw task.retryAfter(0, '550 no such user');" })],
    [
      'a call that nothing awaits',
      client('for await (const point of task.points()) { send(task, point); await nextTurn(); await nextTurn(); }'),
    ],
  ])('gives a doubt with %s', async (_what, source) => {
    const { job } = await run(source);
    expect(job.doubts).toEqual([{ kind: 'error', text: expect.stringMatching(/not run again.*550 no such user/) }]);
  });

  test('after each pauses the job before its further tasks', async () => {
    const source = eachClient('() => {}', { after: 'await send(task, 37);' });
    const { job } = await run(source, { options: { taskSize: 1, parallel: 1 } });
    expect([job.state, job.reason]).toEqual(['paused', expect.stringMatching(/have lost work.*550 no such user/)]);
  });

  test.each([
    ['a loop over points', 'for await (const point of task.points()) await send(task, point);'],
    ['a loop over rows', 'for await (const { point } of task.rows()) await send(task, point);'],
    ['a loop over batches', 'for await (const { end } of task.batches()) await send(task, end > 37 ? 37 : 0);'],
    [
      'an emit that fails',
      'for await (const point of task.points()) task.emit(point === 37 ? 7 : []).catch(() => {});',
    ],
  ])('gives no doubt if it belongs to %s', async (_what, body) => {
    await namespace().client.store('users', { id: pointsBut() });
    const options = { taskSize: 50, commitEvery: 10, maxAttempts: 1 };
    const { job } = await run(client(body), { input: 'users', options });
    expect([job.state, job.doubts]).toEqual([expect.stringMatching(/failed|paused/), undefined]);
  });
});
