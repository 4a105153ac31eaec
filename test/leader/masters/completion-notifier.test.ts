import { describe, expect, test } from 'vitest';
import { must } from '../../../src/base/assert.ts';
import { PolarisError } from '../../../src/base/errors.ts';
import { SILENT } from '../../../src/base/logging/logger.ts';
import { createPrng } from '../../../src/base/prng.ts';
import { PROTOCOL } from '../../../src/base/protocol.ts';
import {
  CompletionNotifier,
  NOTICE_RETRY_MS_MAX,
  NOTICE_TURNS_AFTER,
  NOTICES_AGAIN_MAX,
  NOTICES_ASKING_MAX,
} from '../../../src/leader/masters/completion-notifier.ts';
import type { Done } from '../../../src/protocol/interfaces/node-api.ts';
import type { Command } from '../../../src/state/commands/table.ts';
import { hiddenCause } from '../../../src/state/model/hook-rights.ts';
import type { Outcome } from '../../../src/state/model/outcomes.ts';
import { StateMachine } from '../../../src/state/state-machine.ts';
import { answered, FakeExecutor, FakeHookClient, ManualTime } from '../../node/core/fakes.ts';
import { jobId, Pen, type SpecChanges } from '../../state/fixtures.ts';
import { FINISHED_JOBS_AGE_MS } from '../../support/kept-jobs.ts';

const onDone = 'http://crm/done';

/** The notifier of a leader, with a log that commits on request. */
class NotifierBench {
  readonly time = new ManualTime();
  readonly hooks = new FakeHookClient();
  readonly executor = new FakeExecutor(['mail'], 'window', true);
  readonly pen = new Pen();
  readonly proposed: { readonly command: Command; readonly done: Done<Outcome> }[] = [];
  readonly warned: unknown[] = [];
  notices = this.lead();

  constructor() {
    this.pen.join();
  }

  /** The notifier of a new leader, with the current state. */
  lead(): CompletionNotifier {
    const { time: clock, hooks, executor, pen } = this;
    const propose = (command: Command, done: Done<Outcome>) => void this.proposed.push({ command, done });
    const log = { ...SILENT, warn: (fields: object, event: string) => void this.warned.push({ event, ...fields }) };
    this.notices = new CompletionNotifier({
      table: pen.table,
      collector: { recollect: () => expect.unreachable('these jobs collect nothing') },
      clock,
      prng: createPrng(1),
      hooks,
      executor,
      log,
      propose,
      stamp: () => clock.now(),
    });
    for (const job of pen.table.jobs()) this.notices.follow(job);
    return this.notices;
  }

  /** A finished job with a receiver. */
  finish(id = jobId(1), more: SpecChanges = {}): void {
    this.pen.submit({ id, end: 10, options: { onDone }, ...more });
    this.pen.complete(this.pen.grant(10, { job: id }));
    this.notices.follow(this.pen.job(id));
  }

  pass(ms: number): number {
    const before = this.hooks.asked.length;
    for (let left = ms; left > 0; left -= 20) {
      this.time.pass(Math.min(20, left));
      this.notices.tick();
    }
    return this.hooks.asked.length - before;
  }

  /** Lets the longest delay pass `times` times, and returns the number of attempts. */
  tryOn(times: number): number {
    const before = this.hooks.asked.length + this.executor.overseen.length;
    for (let left = times; left > 0; left--) {
      this.time.pass(NOTICE_RETRY_MS_MAX);
      this.notices.tick();
    }
    return this.hooks.asked.length + this.executor.overseen.length - before;
  }

  commit(): Command {
    const { command, done } = must(this.proposed.shift(), 'something was proposed');
    const outcome = this.pen.apply(command);
    done({ ok: true, value: outcome });
    for (const job of this.pen.table.jobs()) this.notices.follow(job);
    return command;
  }
}

test('the end of a job is reported with its numbers and a key, and removed after it was accepted', () => {
  const bench = new NotifierBench();
  bench.finish();
  bench.pass(20);
  const { what, request } = must(bench.hooks.asked[0], 'a notice was sent');
  expect(what).toBe(`POST ${onDone}`);
  expect(request?.headers).toEqual({ 'content-type': 'application/json', 'idempotency-key': `${jobId(1)}/1` });
  expect(JSON.parse(request?.body ?? '')).toEqual({
    job: jobId(1),
    succeeded: true,
    name: 'mail',
    title: null,
    labels: {},
    text: 'mail 00000000 is done after 0s: all 10 points are done.',
    start: 0,
    end: 10,
    run: 1,
    state: 'done',
    progress: { total: 10, done: 10, failed: 0, uncertain: 0, reexecuted: 0 },
  });
  bench.hooks.reply(answered(204));
  expect(bench.commit()).toMatchObject({ kind: 'job-notified', id: jobId(1), run: 1 });
  expect(bench.pen.job().untold).toEqual([]);
  expect(bench.pass(NOTICE_RETRY_MS_MAX)).toBe(0);
});

test('jobs without a receiver and running jobs are not reported', () => {
  const bench = new NotifierBench();
  bench.pen.submit({ end: 10 });
  bench.pen.complete(bench.pen.grant(10));
  bench.pen.submit({ id: jobId(2), options: { onDone } });
  for (const job of bench.pen.table.jobs()) bench.notices.follow(job);
  expect(bench.pass(1_000)).toBe(0);
});

test('a rejected notice is repeated with a growing delay and the same key', () => {
  const bench = new NotifierBench();
  bench.finish();
  bench.pass(20);
  const keys = new Set<string | undefined>();
  for (let tries = 1; tries <= 12; tries++) {
    keys.add(bench.hooks.asked[0]?.request?.headers['idempotency-key']);
    bench.hooks.reply(tries % 2 === 0 ? answered(500) : { kind: 'unreachable', why: 'ECONNREFUSED' });
    const from = bench.time.now();
    while (bench.pass(20) === 0);
    const full = Math.min(500 * 2 ** (tries - 1), NOTICE_RETRY_MS_MAX);
    expect(bench.time.now() - from).toBeGreaterThanOrEqual(full / 2);
    expect(bench.time.now() - from).toBeLessThanOrEqual(full + 20);
  }
  expect([...keys]).toEqual([`${jobId(1)}/1`]);
  expect(bench.proposed).toEqual([]);
});

test('a notice is repeated until its job is evicted, which is logged as a warning', () => {
  const bench = new NotifierBench();
  bench.finish();
  bench.hooks.answer = answered(404);
  bench.tryOn(1_000);
  expect(bench.warned).toHaveLength(1_000);
  expect(bench.proposed).toEqual([]);
  bench.pen.at += FINISHED_JOBS_AGE_MS + 1;
  bench.pen.submit({ id: jobId(2) });
  expect(bench.pen.last).toContainEqual({ kind: 'job-evicted', job: jobId(1), state: 'done' });
  bench.notices.forget(jobId(1));
  expect(bench.warned.at(-1)).toEqual({ event: 'notice-lost', job: jobId(1), run: 1, left: ['webhook'], tries: 1_000 });
  bench.tryOn(3);
  expect(bench.warned).toHaveLength(1_001);
});

test('a new leader continues with the same key', () => {
  const bench = new NotifierBench();
  bench.finish();
  bench.pass(20);
  bench.notices.close();
  const lost = must(bench.hooks.asked.shift(), 'a notice was sent');
  bench.lead();
  expect(bench.pass(20)).toBe(1);
  expect(bench.hooks.asked[0]?.request).toEqual(lost.request);
  // Answers to the former leader have no effect.
  lost.done(answered(200));
  expect(bench.proposed).toEqual([]);
});

test('a webhook gets the trace of the submit', () => {
  const bench = new NotifierBench();
  const traceparent = '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01';
  bench.finish(jobId(1), { traceparent });
  bench.pass(20);
  expect(bench.hooks.asked[0]?.request).toMatchObject({ headers: { traceparent } });
});

test('an accepted notice is not repeated because the log is slow or full', () => {
  const bench = new NotifierBench();
  bench.finish();
  bench.pass(20);
  bench.hooks.reply(answered(200));
  bench.proposed.shift()?.done({ ok: false, error: new PolarisError('OVERLOADED') });
  expect(bench.pass(2_000)).toBe(0);
  expect(bench.commit()).toMatchObject({ kind: 'job-notified', run: 1 });
});

test('the number of concurrent notices is limited, and all are delivered', () => {
  const bench = new NotifierBench();
  const jobs = NOTICES_ASKING_MAX + 3;
  for (let number = 1; number <= jobs; number++) bench.finish(jobId(number));
  bench.pass(20);
  expect(bench.hooks.asked).toHaveLength(NOTICES_ASKING_MAX);
  for (let turns = 0; turns < jobs; turns++) {
    bench.hooks.reply(answered(200));
    bench.pass(20);
    bench.commit();
  }
  expect([...bench.pen.table.jobs()].every((job) => job.untold.length === 0)).toBe(true);
});

test('the Master of a job gets the notice first, until it has accepted it', () => {
  const bench = new NotifierBench();
  bench.finish(jobId(1), { overseen: true });
  bench.pass(20);
  expect(bench.hooks.asked).toEqual([]);
  const first = must(bench.executor.overseen.shift(), 'the Master is called');
  expect(first.call).toMatchObject({ kind: 'complete', name: 'mail', metadata: '{}' });
  expect(first.call.report).toMatchObject({ job: jobId(1), run: 1, state: 'done', progress: { done: 10 } });
  first.done('the Master threw');
  expect(bench.pass(20)).toBe(0);
  bench.pass(NOTICE_RETRY_MS_MAX);
  must(bench.executor.overseen.shift(), 'the Master is called again').done(null);
  expect(bench.pass(20)).toBe(1);
  bench.hooks.reply(answered(200));
  expect(bench.commit()).toMatchObject({ kind: 'job-notified', run: 1 });
});

test('a leader without the Master never removes its notice', () => {
  const bench = new NotifierBench();
  bench.pen.submit({ name: 'index', overseen: true });
  bench.pen.control('cancel');
  bench.notices.follow(bench.pen.job());
  bench.tryOn(1_000);
  expect([bench.executor.overseen, bench.hooks.asked, bench.proposed]).toEqual([[], [], []]);
  expect(bench.warned).toHaveLength(1_000);
  expect(bench.pen.job().untold).toEqual([{ run: 1, state: 'cancelled' }]);
});

test('a Master that never accepts the notice does not block the webhook, and is still called', () => {
  const bench = new NotifierBench();
  bench.finish(jobId(1), { overseen: true });
  for (let tries = 1; tries <= NOTICE_TURNS_AFTER; tries++) {
    expect([bench.tryOn(1), bench.hooks.asked]).toEqual([1, []]);
    must(bench.executor.overseen.shift(), 'the Master is called').done('it threw');
  }
  bench.tryOn(1);
  bench.hooks.reply(answered(200));
  for (let tries = 1; tries <= 2 * NOTICE_TURNS_AFTER; tries++) {
    bench.tryOn(1);
    must(bench.executor.overseen.shift(), 'the Master is called again').done('it threw');
  }
  expect([bench.hooks.asked, bench.proposed]).toEqual([[], []]);
  bench.tryOn(1);
  must(bench.executor.overseen.shift(), 'and again').done(null);
  expect(bench.commit()).toMatchObject({ kind: 'job-notified', run: 1 });
});

test('unreachable receivers do not block others, and all are tried in turn', () => {
  const bench = new NotifierBench();
  const silent = 2 * NOTICES_AGAIN_MAX + 1;
  for (let number = 1; number <= silent; number++) bench.finish(jobId(number));
  const asked = new Set<string | undefined>();
  const refuse = () => {
    asked.add(bench.hooks.asked[0]?.request?.headers['idempotency-key']);
    bench.hooks.reply({ kind: 'unreachable', why: 'no answer in time' });
  };
  bench.tryOn(2);
  while (bench.hooks.asked.length > 0) refuse();
  bench.tryOn(1);
  while (bench.hooks.asked.length > 0) refuse();
  asked.clear();
  for (let rounds = 0; rounds < 3; rounds++) {
    expect(bench.tryOn(1)).toBe(NOTICES_AGAIN_MAX);
    bench.finish(jobId(silent + 1 + rounds), { options: { onDone: `${onDone}/${rounds}` } });
    expect(bench.tryOn(1)).toBe(1);
    for (let each = 0; each <= NOTICES_AGAIN_MAX; each++) refuse();
  }
  expect(asked.size).toBe(silent + 3);
});

test('consecutive runs are reported one after the other, each with its own result', () => {
  const bench = new NotifierBench();
  bench.pen.submit({ end: 10, options: { onDone, maxAttempts: 1 } });
  bench.pen.fail(bench.pen.grant(10), 0, 10);
  bench.pen.apply({ kind: 'retry-job', id: jobId(1), range: null, uncertain: false });
  bench.notices.follow(bench.pen.job());
  bench.pass(20);
  bench.pen.complete(bench.pen.grant(10));
  bench.notices.follow(bench.pen.job());
  const told = () => JSON.parse(bench.hooks.asked[0]?.request?.body ?? '{}');
  expect(told()).toMatchObject({ run: 1, state: 'failed' });
  bench.hooks.reply(answered(200));
  bench.commit();
  bench.pass(20);
  expect(told()).toMatchObject({ run: 2, state: 'done' });
});

test('a webhook has 30 s, and its status is the answer', () => {
  const bench = new NotifierBench();
  bench.finish();
  bench.pass(20);
  expect(bench.hooks.asked[0]?.request).toMatchObject({ timeoutMs: 30_000, textBytesMax: 0 });
});

test('a webhook that asks to wait gets no notice of any job until then, and others do', () => {
  const bench = new NotifierBench();
  for (const number of [1, 2, 3]) bench.finish(jobId(number));
  bench.pass(20);
  bench.hooks.reply({ kind: 'answered', status: 429, text: '', waitMs: 600_000 });
  // Answers to requests that were under way end no wait.
  bench.hooks.reply(answered(500));
  bench.hooks.reply(answered(200));
  bench.finish(jobId(4));
  bench.finish(jobId(5), { options: { onDone: 'http://chat/done' } });
  expect(bench.pass(599_980)).toBe(1);
  expect(bench.notices.failureOf(jobId(4), ['http'])).toMatchObject({
    error: 'it answered 429',
    attempts: 0,
    waitMs: 20,
  });
  expect(bench.notices.failureOf(jobId(4))).toMatchObject({ error: hiddenCause('http'), waitMs: 0 });
  expect(bench.pass(20)).toBe(3);
});

test('a webhook that is refused in one namespace shows why, and does not concern another namespace', () => {
  const bench = new NotifierBench();
  bench.finish(jobId(1), { namespace: 'sales' });
  bench.pass(20);
  expect(bench.hooks.asked[0]?.request?.namespace).toBe('sales');
  bench.hooks.reply({ kind: 'refused', why: 'no such secret' });
  bench.finish(jobId(2));
  expect(bench.notices.failureOf(jobId(1))).toMatchObject({ error: 'no such secret' });
  expect(bench.notices.failureOf(jobId(2))).toBeNull();
});

test('first notices for a webhook that fails leave room for others', () => {
  const bench = new NotifierBench();
  for (let number = 1; number <= 3 * NOTICES_ASKING_MAX; number++) bench.finish(jobId(number));
  bench.pass(20);
  while (bench.hooks.asked.length > 0) bench.hooks.reply({ kind: 'unreachable', why: 'no answer' });
  expect(bench.pass(20)).toBe(NOTICES_AGAIN_MAX);
  bench.finish(jobId(99), { options: { onDone: 'http://chat/done' } });
  expect(bench.pass(20)).toBe(1);
});

test('the failure of a notice is known until it is accepted, without the text of the answer', () => {
  const bench = new NotifierBench();
  bench.finish();
  bench.pass(20);
  expect(bench.notices.failureOf(jobId(1))).toBeNull();
  bench.hooks.reply(answered(404, 'internal'));
  expect(bench.notices.failureOf(jobId(1), ['http'])).toEqual({
    ...{ to: 'webhook', run: 1, state: 'done', error: 'it answered 404', attempts: 1 },
    waitMs: expect.any(Number),
  });
  bench.tryOn(1);
  bench.hooks.reply(answered(200));
  expect(bench.notices.failureOf(jobId(1))).toBeNull();
});

describe('a job that pauses itself', () => {
  function pausedJob(options: object): NotifierBench {
    const bench = new NotifierBench();
    bench.pen.apply({ kind: 'set-protocol', protocol: PROTOCOL });
    bench.pen.submit({ overseen: true, options: { onDone, maxAttempts: 1, tolerate: 0, ...options } });
    failPoint(bench);
    return bench;
  }

  function failPoint({ pen, notices }: NotifierBench): void {
    const point = pen.job().frontier;
    pen.fail(pen.grant(1), point, point + 1);
    expect(pen.job().state).toBe('paused');
    notices.follow(pen.job());
  }

  function control(bench: NotifierBench, action: 'pause' | 'resume' | 'cancel'): void {
    bench.pen.control(action);
    bench.notices.follow(bench.pen.job());
  }

  test.each([
    [{ onDoneFormat: 'slack' }, 1],
    [{ onDoneFormat: 'text' }, 1],
    [{ onDoneFormat: 'slack', notifyPauses: false }, 0],
    [{ onDoneFormat: 'json' }, 0],
    [{ onDoneFormat: 'json', notifyPauses: true }, 1],
    [{ onDone: null, notifyPauses: true }, 0],
  ])('with %j sends %i notices, and none to its Master', (options, count) => {
    const bench = pausedJob(options);
    expect([bench.pass(1_000), bench.executor.overseen]).toEqual([count, []]);
  });

  test('is reported with the reason and a key of its own, across leaders until it is accepted', () => {
    const bench = pausedJob({ notifyPauses: true });
    bench.lead();
    bench.pass(20);
    const { headers, body } = must(bench.hooks.asked[0]?.request, 'a notice was sent');
    const { reason } = bench.pen.job();
    expect(headers['idempotency-key']).toBe(`${jobId(1)}/pause/1`);
    expect(JSON.parse(body ?? '')).toMatchObject({
      ...{ job: jobId(1), run: 1, state: 'paused', reason },
      text: `mail 00000000 is paused: 0 of 100 points are done, 1 failed: 0. Reason: ${reason}. See: polaris job show ${jobId(1)}`,
    });
    bench.hooks.reply(answered(200));
    expect(bench.commit()).toMatchObject({ kind: 'pause-notified', pause: 1 });
    bench.lead();
    expect(bench.tryOn(2)).toBe(0);
    const restored = new StateMachine();
    restored.restore(bench.pen.table.appliedIndex, bench.pen.table.snapshot());
    expect(restored.job(jobId(1))?.pauseNotices).toEqual({ count: 1, delivered: 1 });
  });

  test('again is reported again, also if the first notice is recorded only then', () => {
    const bench = pausedJob({ notifyPauses: true });
    bench.pass(20);
    bench.hooks.reply(answered(200));
    control(bench, 'resume');
    failPoint(bench);
    bench.commit();
    expect(bench.pass(20)).toBe(1);
    expect(bench.hooks.asked[0]?.request?.headers['idempotency-key']).toBe(`${jobId(1)}/pause/2`);
  });

  test('is not reported once it is resumed, nor is a pause by request', () => {
    const bench = pausedJob({ notifyPauses: true });
    bench.pass(20);
    bench.hooks.reply(answered(500));
    control(bench, 'resume');
    control(bench, 'pause');
    expect([bench.tryOn(2), bench.notices.failureOf(jobId(1))]).toEqual([0, null]);
  });
});
