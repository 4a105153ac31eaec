/**
 * Jobs over HTTP: repeated submits are idempotent, and all views are computed from the ranges.
 */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { METADATA_BYTES_MAX } from '../../src/base/limits.ts';
import { idOfKey } from '../../src/http/jobs/job-submission.ts';
import { PAGE_BYTES_MAX } from '../../src/http/request/page.ts';
import { jobId } from '../state/fixtures.ts';
import { FakeNode, ID_1, ID_2, serverOf } from './fake-node.ts';

let node: FakeNode;
let app: ReturnType<typeof serverOf>;
beforeEach(() => {
  node = new FakeNode();
  app = serverOf(node);
});
afterEach(() => app.close());

const TRACE = '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01';
const GOOD = { name: 'mail', start: 0, end: 10 };

function submit(body: object, headers: Record<string, string> = {}) {
  return app.inject({ method: 'POST', url: '/v1/jobs', payload: body, headers });
}

describe('submit', () => {
  test('a new job gives 201, the same again 200, another spec with its id 409', async () => {
    const first = await submit({ ...GOOD, id: ID_1, metadata: { b: 1, a: 2 } });
    expect(first.statusCode).toBe(201);
    expect(first.headers['location']).toBe(`/v1/jobs/${ID_1}`);
    const again = await submit({ id: ID_1, metadata: { a: 2, b: 1.0 }, ...GOOD, options: { maxAttempts: 3 } });
    expect(again.statusCode).toBe(200);
    expect(again.json()).toEqual(first.json());
    const other = await submit({ ...GOOD, id: ID_1, end: 11 });
    expect(other.json()).toMatchObject({ code: 'SPEC_CONFLICT', status: 409, retryable: false });
    expect([...node.pen.table.jobs()]).toHaveLength(1);
  });

  test('a job keeps the trace of its first submit, and an invalid one is ignored', async () => {
    const traceOf = async (request: object, traceparent: string) => {
      return (await submit({ ...GOOD, ...request }, { traceparent })).json().traceparent;
    };
    expect(await traceOf({ id: ID_1 }, TRACE)).toBe(TRACE);
    expect(await traceOf({ id: ID_1 }, TRACE.replace('a', 'b'))).toBe(TRACE);
    expect(await traceOf({ id: ID_2 }, TRACE.toUpperCase())).toBe(null);
    const payload = { jobs: [GOOD] };
    const many = await app.inject({ method: 'POST', url: '/v1/jobs/batch', payload, headers: { traceparent: TRACE } });
    expect(node.pen.job(many.json().results[0].id).spec.traceparent).toBe(TRACE);
  });

  test('a job type may have a default for commitEvery, which the job keeps', async () => {
    const [type] = node.types;
    if (type === undefined) throw new Error('the node has a job type');
    node.types = [{ ...type, commitEvery: 5_000 }];
    const commitEvery = async (request: object) => (await submit({ ...GOOD, ...request })).json().options.commitEvery;
    expect(await commitEvery({ id: ID_1 })).toBe(5_000);
    expect(await commitEvery({ options: { commitEvery: 100 } })).toBe(100);
    node.types = [type];
    expect(await commitEvery({ id: ID_1 })).toBe(5_000);
  });

  test('a job of runners has the largest commitEvery only if their windows move, and a crash may repeat points', async () => {
    const commitEvery = async (options = {}) =>
      (await submit({ ...GOOD, name: 'resize', options })).json().options.commitEvery;
    node.pen.join('@py', ['resize']);
    expect(await commitEvery()).toBe(1_000_000);
    expect(await commitEvery({ delivery: 'at-most-once' })).toBe(100);
    node.hasFixedWindows = () => true;
    expect(await commitEvery()).toBe(100);
  });

  test('many jobs have one result each', async () => {
    await submit({ ...GOOD, id: ID_1 });
    const jobs = [{ ...GOOD }, { ...GOOD, id: ID_1 }, { ...GOOD, id: ID_1, end: 11 }, { ...GOOD, name: 'nope' }];
    const response = await app.inject({ method: 'POST', url: '/v1/jobs/batch', payload: { jobs } });
    expect(response.json()).toEqual({
      results: [
        { id: expect.stringMatching(/^[0-9a-f-]{36}$/), created: true, problem: null },
        { id: ID_1, created: false, problem: null },
        { id: ID_1, created: false, problem: expect.objectContaining({ code: 'SPEC_CONFLICT' }) },
        { id: expect.any(String), created: false, problem: expect.objectContaining({ code: 'UNKNOWN_JOB_TYPE' }) },
      ],
    });
    expect([...node.pen.table.jobs()]).toHaveLength(2);
  });

  test.each([
    ['a malformed one', [GOOD, { ...GOOD, end: -1 }], 'BAD_RANGE', /^jobs\[1\]: start is greater/],
    ['one without a range', [{ name: 'mail' }], 'BAD_RANGE', /submitted alone/],
    ['too many', new Array(101).fill(GOOD), 'BAD_REQUEST', /may have 100 jobs/],
    ['none', [], 'BAD_REQUEST', /must have a job/],
  ])('many jobs with %s are refused together', async (_what, jobs, code, detail) => {
    const response = await app.inject({ method: 'POST', url: '/v1/jobs/batch', payload: { jobs } });
    expect(response.json()).toMatchObject({ code, detail: expect.stringMatching(detail) });
    expect([...node.pen.table.jobs()]).toHaveLength(0);
  });

  test('the response is the complete job', async () => {
    const { payload } = await submit({ ...GOOD, id: ID_1, metadata: { to: 'all' } });
    expect(JSON.parse(payload)).toEqual({
      id: ID_1,
      name: 'mail',
      title: null,
      labels: {},
      start: 0,
      end: 10,
      metadata: { to: 'all' },
      input: null,
      options: {
        delivery: 'at-least-once',
        commitEvery: 1_000_000,
        commitIntervalMs: 200,
        taskSize: null,
        maxAttempts: 3,
        taskTimeoutMs: null,
        memoryMb: null,
        priority: 0,
        weight: 1,
        maxConcurrency: null,
        parallel: null,
        pointsPerSecond: null,
        tolerate: 1_000,
        throttle: null,
        onDone: null,
        onDoneFormat: 'json',
        after: null,
        at: null,
        notifyPauses: null,
        dryRun: false,
        requires: [],
        skipFailed: false,
        checkpoints: null,
        backoffMs: null,
        backoffMaxMs: null,
        resultMaxAgeMs: null,
        resultMaxBytes: null,
        limits: [],
        budget: null,
        rate: null,
        pauseAfter: null,
      },
      traceparent: null,
      controls: {
        limits: [],
        budget: null,
        rate: null,
        pauseAfter: null,
        priority: 0,
        weight: 1,
        maxConcurrency: null,
        parallel: null,
        pointsPerSecond: null,
        tolerate: 1_000,
      },
      run: 1,
      state: 'pending',
      reason: 'no worker offers "mail"',
      progress: {
        total: 10,
        done: 0,
        failed: 0,
        uncertain: 0,
        leased: 0,
        pending: 10,
        reexecuted: 0,
        ratePerSecond: null,
        etaSeconds: null,
        etaLowSeconds: null,
        etaHighSeconds: null,
      },
      createdAt: '1970-01-01T00:00:01.000Z',
      startedAt: null,
      finishedAt: null,
    });
  });

  test('a job without an id gets a random UUIDv4', async () => {
    const ids = [(await submit(GOOD)).json().id, (await submit(GOOD)).json().id];
    for (const id of ids) expect(id).toMatch(/^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
    expect(ids[0]).not.toBe(ids[1]);
  });

  test('an id in upper case is the same id', async () => {
    const id = 'abcdefab-cdef-4abc-8def-abcdefabcdef';
    expect((await submit({ ...GOOD, id: id.toUpperCase() })).json().id).toBe(id);
    expect((await submit({ ...GOOD, id })).statusCode).toBe(200);
  });

  test('submits with one Idempotency-Key create one job', async () => {
    const first = await submit(GOOD, { 'idempotency-key': 'nightly-2024' });
    expect([first.statusCode, first.json().id]).toEqual([201, idOfKey('nightly-2024')]);
    expect((await submit(GOOD, { 'idempotency-key': 'nightly-2024' })).statusCode).toBe(200);
    const withId = { ...GOOD, id: idOfKey('nightly-2024') };
    expect((await submit(withId, { 'idempotency-key': 'nightly-2024' })).statusCode).toBe(200);
    expect((await submit({ ...GOOD, end: 9 }, { 'idempotency-key': 'nightly-2024' })).statusCode).toBe(409);
    expect((await submit(GOOD, { 'idempotency-key': 'nightly-2025' })).statusCode).toBe(201);
  });

  test('the largest range and negative points are accepted', async () => {
    expect((await submit({ ...GOOD, start: 0, end: Number.MAX_SAFE_INTEGER })).statusCode).toBe(201);
    expect((await submit({ ...GOOD, start: -Number.MAX_SAFE_INTEGER, end: 0 })).statusCode).toBe(201);
    expect((await submit({ ...GOOD, start: -5, end: -4 })).json().progress.total).toBe(1);
  });

  test('a type that only a worker offered is accepted, also after the worker has left', async () => {
    node.types = [];
    expect((await submit(GOOD)).json().code).toBe('UNKNOWN_JOB_TYPE');
    node.pen.join('w1', ['mail']);
    node.pen.expire('w1');
    expect((await submit(GOOD)).statusCode).toBe(201);
  });

  test('the same submit on a leader that lacks the type is the same job, not a conflict', async () => {
    node.pen.join('w1', ['mail']);
    expect((await submit({ ...GOOD, id: ID_1 })).statusCode).toBe(201);
    node.types = [];
    expect((await submit({ ...GOOD, id: ID_1 })).statusCode).toBe(200);
  });

  test.each(['NO_LEADER', 'OUTCOME_UNKNOWN', 'OVERLOADED'] as const)('%s is 503 with Retry-After', async (code) => {
    node.failure = code;
    const response = await submit(GOOD);
    expect(response.json()).toMatchObject({ code, retryable: true });
    expect([response.statusCode, response.headers['retry-after']]).toEqual([503, '1']);
  });
});

describe('list', () => {
  test('jobs come newest first, as many as asked for, in the state asked for', async () => {
    for (const number of [1, 2, 3]) node.pen.submit({ id: jobId(number) });
    node.pen.control('cancel', jobId(2));
    const ids = async (query: string) =>
      (await app.inject(`/v1/jobs${query}`)).json().jobs.map((job: { id: string }) => job.id);
    expect(await ids('')).toEqual([jobId(3), jobId(2), jobId(1)]);
    expect(await ids('?limit=2')).toEqual([jobId(3), jobId(2)]);
    expect(await ids('?state=cancelled')).toEqual([jobId(2)]);
    expect(await ids('?state=pending&limit=1')).toEqual([jobId(3)]);
  });

  test('each page has the cursor of the next one, and the last page null', async () => {
    for (const number of [1, 2, 3, 4, 5]) node.pen.submit({ id: jobId(number) });
    const page = async (query: string) => (await app.inject(`/v1/jobs?limit=2${query}`)).json();
    const first = await page('');
    const second = await page(`&after=${first.next}`);
    const third = await page(`&after=${second.next}`);
    const pages = [first, second, third];
    expect(pages.map(({ jobs }) => jobs.map((job: { id: string }) => job.id))).toEqual([
      [jobId(5), jobId(4)],
      [jobId(3), jobId(2)],
      [jobId(1)],
    ]);
    expect(third.next).toBeNull();
    // Both the size and the state may change from page to page.
    expect((await page(`&state=cancelled&after=${first.next}`)).jobs).toEqual([]);
  });

  test('a cursor whose job was removed continues with older jobs', async () => {
    for (const number of [1, 2, 3]) {
      node.pen.at = 1_000 * number;
      node.pen.submit({ id: jobId(number) });
    }
    const { jobs } = (await app.inject(`/v1/jobs?after=2500.${jobId(9)}`)).json();
    expect(jobs.map((job: { id: string }) => job.id)).toEqual([jobId(2), jobId(1)]);
  });

  test('a cursor whose job was removed skips no job of the same batch', async () => {
    node.pen.at = 1_000;
    for (const number of [1, 2]) node.pen.submit({ id: jobId(number) });
    const { jobs } = (await app.inject(`/v1/jobs?after=1000.${jobId(9)}`)).json();
    expect(jobs.map((job: { id: string }) => job.id)).toEqual([jobId(2), jobId(1)]);
  });

  test('a page ends at its size limit, and the next one continues', async () => {
    const metadata = JSON.stringify({ text: 'x'.repeat(METADATA_BYTES_MAX - 20) });
    for (let number = 1; number <= 40; number++) node.pen.submit({ id: jobId(number), metadata });
    const first = await app.inject('/v1/jobs?limit=1000');
    expect(first.payload.length).toBeLessThan(PAGE_BYTES_MAX + METADATA_BYTES_MAX + 10_000);
    const { jobs, next } = first.json();
    const second = (await app.inject(`/v1/jobs?limit=1000&after=${next}`)).json().jobs;
    expect(second[0].id).toBe(jobId(40 - jobs.length));
  });
});

describe('show', () => {
  test('an id may be shortened if it is unique', async () => {
    node.pen.submit({ id: ID_1 });
    node.pen.submit({ id: ID_2 });
    expect((await app.inject(`/v1/jobs/${ID_1.slice(0, 30)}`)).json().id).toBe(ID_1);
    const response = await app.inject('/v1/jobs/1111');
    expect(response.json()).toMatchObject({ code: 'AMBIGUOUS_ID', status: 400 });
    expect(response.json().detail).toContain(ID_1);
    expect(response.json().detail).toContain(ID_2);
  });

  test('without a leader, local reads work and linearizable ones fail', async () => {
    node.pen.submit({ id: ID_1 });
    node.leading = false;
    expect((await app.inject(`/v1/jobs/${ID_1}?consistency=local`)).json().id).toBe(ID_1);
    expect((await app.inject('/v1/jobs?consistency=local')).json().jobs).toHaveLength(1);
    expect((await app.inject(`/v1/jobs/${ID_1}`)).json().code).toBe('NO_LEADER');
  });

  test('the parts of the progress add up, and only the leader reports a rate', async () => {
    node.pen.submit({ id: ID_1 });
    node.pen.join('w1');
    const epoch = node.pen.grant(40, { job: ID_1 });
    node.pen.progress(epoch, 10);
    node.speed = { pointsPerSecond: 5, etaSeconds: 18 };
    expect((await app.inject(`/v1/jobs/${ID_1}`)).json()).toMatchObject({
      state: 'running',
      reason: null,
      startedAt: '1970-01-01T00:00:01.000Z',
      progress: { total: 100, done: 10, leased: 30, pending: 60, failed: 0, ratePerSecond: 5, etaSeconds: 18 },
    });
  });
});

describe('ranges and verify', () => {
  test('ranges list the tasks of workers; a returned range is pending and joined with adjacent ones', async () => {
    node.pen.submit({ id: ID_1 });
    node.pen.join('w1');
    const kept = node.pen.grant(10, { job: ID_1 });
    const released = node.pen.grant(10, { job: ID_1 });
    node.pen.progress(kept, 4);
    node.pen.release(released, 15, 15);
    expect((await app.inject(`/v1/jobs/${ID_1}/ranges`)).json()).toEqual({
      done: [
        [0, 4],
        [10, 15],
      ],
      pending: [[15, 100]],
      tasks: [{ start: 0, end: 10, cursor: 4, epoch: kept, worker: 'w1' }],
      failed: [],
    });
    expect((await app.inject(`/v1/jobs/${ID_1}/verify`)).json()).toEqual({
      versions: [{ start: 0, end: 15, versions: ['h'] }],
      covered: false,
      failed: [],
      uncertain: [],
      reexecuted: [],
      proof: { by: 'workers', at: null },
      claim: 're-executed at most 0 times in all',
      missing: [
        [4, 10],
        [15, 100],
      ],
    });
  });

  test('a job whose ranges tile its range is covered', async () => {
    node.pen.submit({ id: ID_1 });
    node.pen.join('w1');
    node.pen.complete(node.pen.grant(60, { job: ID_1 }));
    node.pen.complete(node.pen.grant(40, { job: ID_1 }));
    expect((await app.inject(`/v1/jobs/${ID_1}`)).json().state).toBe('done');
    const verified = (await app.inject(`/v1/jobs/${ID_1}/verify`)).json();
    expect(verified).toEqual({
      versions: [{ start: 0, end: 100, versions: ['h'] }],
      covered: true,
      missing: [],
      failed: [],
      uncertain: [],
      reexecuted: [],
      proof: { by: 'workers', at: '1970-01-01T00:00:01.000Z' },
      claim: 're-executed at most 0 times in all',
    });
  });

  test('a failed range is failed, not missing, and the job is not covered', async () => {
    node.pen.submit({ id: ID_1, start: 0, end: 10, options: { maxAttempts: 1 } });
    node.pen.join('w1');
    node.pen.fail(node.pen.grant(10, { job: ID_1 }), 9, 10);
    expect((await app.inject(`/v1/jobs/${ID_1}`)).json().state).toBe('failed');
    const { failed } = (await app.inject(`/v1/jobs/${ID_1}/ranges`)).json();
    expect(failed).toEqual([{ start: 9, end: 10, error: 'boom', attempts: 1 }]);
    expect((await app.inject(`/v1/jobs/${ID_1}/verify`)).json()).toMatchObject({
      covered: false,
      missing: [],
      failed: [[9, 10]],
    });
  });

  test('points that a lost worker may have started count as re-executed once they are granted again', async () => {
    node.pen.submit({ id: ID_1 });
    node.pen.join('w1');
    node.pen.grant(10, { job: ID_1 });
    node.pen.expire('w1');
    node.pen.join('w2');
    node.pen.grant(10, { job: ID_1, worker: 'w2' });
    const { reexecuted } = (await app.inject(`/v1/jobs/${ID_1}/verify`)).json();
    expect(reexecuted).toEqual([{ start: 0, end: 10, times: 1, workers: ['w2'] }]);
  });

  test('points that a lost worker had claimed are uncertain: covered, but not done', async () => {
    node.pen.submit({ id: ID_1, options: { delivery: 'at-most-once' } });
    node.pen.join('w1');
    node.pen.progress(node.pen.grant(100, { job: ID_1 }), 90, 100);
    node.pen.expire('w1');
    const job = (await app.inject(`/v1/jobs/${ID_1}`)).json();
    expect(job).toMatchObject({ state: 'done', progress: { done: 90, uncertain: 10, failed: 0, pending: 0 } });
    expect((await app.inject(`/v1/jobs/${ID_1}/verify`)).json()).toEqual({
      versions: [{ start: 0, end: 100, versions: ['h'] }],
      covered: true,
      missing: [],
      failed: [],
      uncertain: [[90, 100]],
      reexecuted: [],
      proof: { by: 'workers', at: '1970-01-01T00:00:01.000Z' },
      claim: 'no point ran twice, unless it was retried; 10 points ran once or not at all',
    });
  });

  test('what the sink of a cancelled job holds is not missing, when it is asked', async () => {
    node.pen.submit({ id: ID_1, confirms: true, options: { delivery: 'exactly-once' } });
    node.pen.join('w1');
    node.pen.progress(node.pen.grant(100, { job: ID_1 }), 10);
    await app.inject({ method: 'POST', url: `/v1/jobs/${ID_1}/cancel` });
    node.heldBySink = [{ start: 0, end: 25 }];
    const url = `/v1/jobs/${ID_1}/verify`;
    expect((await app.inject({ method: 'POST', url })).json()).toMatchObject({ covered: false, missing: [[25, 100]] });
    expect((await app.inject(url)).json()).toMatchObject({ missing: [[10, 100]] });
  });

  test('"0 duplicates" is claimed only with exactly-once', async () => {
    node.pen.submit({ id: ID_1, options: { delivery: 'exactly-once' } });
    expect((await app.inject(`/v1/jobs/${ID_1}/verify`)).json().claim).toMatch(/^0 duplicates/);
  });
});

describe('failures and retry', () => {
  async function failedJob(): Promise<void> {
    node.pen.submit({ id: ID_1, options: { maxAttempts: 1 } });
    node.pen.join('w1');
    node.pen.fail(node.pen.grant(100, { job: ID_1 }), 20, 30, 'say "no", =1+1');
    node.pen.complete(node.pen.grant(100, { job: ID_1 }));
  }
  const post = (payload?: object) =>
    app.inject({ method: 'POST', url: `/v1/jobs/${ID_1}/retry`, ...(payload === undefined ? {} : { payload }) });

  test('failures have range, attempts, worker, time and error, as JSON and as CSV', async () => {
    await failedJob();
    const url = `/v1/jobs/${ID_1}/failures`;
    const at = '1970-01-01T00:00:01.000Z';
    expect((await app.inject(url)).json()).toEqual({
      failed: [{ start: 20, end: 30, error: 'say "no", =1+1', attempts: 1, worker: 'w1', at }],
      uncertain: [],
    });
    const csv = await app.inject({ url, headers: { accept: 'text/csv' } });
    expect(csv.headers['content-type']).toContain('text/csv');
    expect(csv.payload).toBe(
      `kind,start,end,attempts,worker,epoch,at,error\r\nfailed,20,30,1,w1,,${at},"say ""no"", =1+1"\r\n`,
    );
  });

  test('a retry returns the job in its next run', async () => {
    await failedJob();
    expect((await post()).json()).toMatchObject({ state: 'running', run: 2, progress: { failed: 0, pending: 10 } });
  });

  test('a retry of a range does not change other failed points', async () => {
    await failedJob();
    expect((await post({ range: [0, 25] })).json()).toMatchObject({ progress: { failed: 5, pending: 5 } });
  });

  test('a retry without failed points and an invalid range are rejected', async () => {
    await failedJob();
    expect((await post({ range: [30, 40] })).json()).toMatchObject({ code: 'WRONG_STATE', status: 409 });
    expect((await post({ range: [5, 5] })).json()).toMatchObject({ code: 'BAD_RANGE' });
    expect((await post({ range: [5] })).json()).toMatchObject({ code: 'BAD_REQUEST' });
    expect((await post({ ranges: [] })).json()).toMatchObject({ code: 'BAD_REQUEST' });
    expect(node.pen.job(ID_1).failedPoints).toBe(10);
  });
});

describe('actions', () => {
  const act = (action: string, id = ID_1) => app.inject({ method: 'POST', url: `/v1/jobs/${id}/${action}` });

  test('with a list of points has these, and counts them', async () => {
    const submit = async (body: object) => {
      return (await app.inject({ method: 'POST', url: '/v1/jobs', payload: { name: 'mail', ...body } })).json();
    };
    const job = await submit({ points: '5,1,20:50:10' });
    expect(job).toMatchObject({ start: 1, end: 41, points: '1,5,20:41:10', progress: { total: 5, pending: 5 } });
    const list = 'points stand in place of start and end';
    expect(await submit({ points: '1,5', start: 0, end: 10 })).toMatchObject({ code: 'BAD_RANGE', detail: list });
    expect(await submit({ points: '5:1' })).toMatchObject({ code: 'BAD_RANGE', detail: /"5:1" is neither a point/ });
    expect((await submit({ start: 0, end: 10 })).points).toBeUndefined();
  });

  test('pause, resume and cancel return the changed job', async () => {
    node.pen.submit({ id: ID_1 });
    expect((await act('pause')).json().state).toBe('paused');
    expect((await act('resume', ID_1.slice(0, 9))).json().state).toBe('pending');
    expect((await act('cancel', ID_1.toUpperCase())).json().state).toBe('cancelled');
    expect((await act('resume')).json()).toMatchObject({ code: 'WRONG_STATE', status: 409 });
  });

  test('an ambiguous id changes no job', async () => {
    node.pen.submit({ id: ID_1 });
    node.pen.submit({ id: ID_2 });
    expect((await act('cancel', '1111')).json().code).toBe('AMBIGUOUS_ID');
    expect([...node.pen.table.jobs()].map((job) => job.state)).toEqual(['pending', 'pending']);
  });
});

describe('cluster and health', () => {
  test('the cluster status needs no leader', async () => {
    node.leading = false;
    expect((await app.inject('/v1/cluster')).json()).toMatchObject({ leader: null, term: 3, commitIndex: 7 });
    expect(node.waits).toBe(0);
  });

  test('livez is ok without a quorum', async () => {
    node.leading = false;
    node.checks = [{ name: 'leader', ok: false }];
    const response = await app.inject('/livez');
    expect([response.statusCode, response.payload]).toEqual([200, 'ok\n']);
  });

  test('readyz is short if all checks pass, and names those that fail', async () => {
    expect((await app.inject('/readyz')).payload).toBe('ok\n');
    expect((await app.inject('/readyz?verbose')).payload).toBe('[+]formed ok\n[+]leader ok\nreadyz check passed\n');
    node.checks = [
      { name: 'formed', ok: true },
      { name: 'leader', ok: false },
    ];
    const response = await app.inject('/readyz');
    expect(response.statusCode).toBe(503);
    expect(response.payload).toBe('[+]formed ok\n[-]leader failed\nreadyz check failed\n');
  });
});
