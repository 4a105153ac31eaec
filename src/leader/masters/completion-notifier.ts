/**
 * CompletionNotifier: reports the end of each run of a job, first to its Master, then to its webhook (`onDone`). The webhook
 * alone also gets the pauses that no user has asked for.
 *
 * The state has the undelivered notices. When all receivers have accepted a notice, a command removes it. Until then it
 * is repeated with a growing delay, for as long as the job is kept or the pause lasts. A new leader sends it again, so
 * delivery is at least once. Its key is always the same, so that receivers can ignore duplicates.
 *
 * Invariant: the notices of a job are sent one after the other, ends before a pause.
 */

import { must } from '../../base/assert.ts';
import type { JobId } from '../../base/types.ts';
import type { Executor } from '../../protocol/interfaces/env.ts';
import type { HookAnswer, HookClient } from '../../protocol/interfaces/hook-client.ts';
import type { LeaderContext } from '../../protocol/interfaces/leader-context.ts';
import type { NoticeFailure } from '../../protocol/interfaces/node-api.ts';
import { type HookRight, HTTP, hiddenCause } from '../../state/model/hook-rights.ts';
import type { JobReport } from '../../state/model/job-type.ts';
import { undeliveredPause } from '../../state/model/pause-notices.ts';
import type { JobView } from '../../state/model/views.ts';
import { backOffMs } from '../dispatch/retry-backoff.ts';
import { masterCall, reportOf } from './job-report.ts';
import { masterTypeOf, noMaster } from './master-type.ts';
import { noticeBody } from './notice-text.ts';
import { type Refusal, type WebhookFailure, WebhookFailures, webhookKey } from './webhook-failures.ts';

/** Concurrent notices. */
export const NOTICES_ASKING_MAX = 16;
/** Of these, repeated ones and those for a failing webhook: unreachable receivers must not block the notices for others. */
export const NOTICES_AGAIN_MAX = 8;
/** Failed calls of a Master, about three minutes, after which Master and webhook are tried in turn. */
export const NOTICE_TURNS_AFTER = 10;
/** Delay between attempts, doubled each time, with jitter. */
export const NOTICE_RETRY_MS_MIN = 500;
export const NOTICE_RETRY_MS_MAX = 60_000;
/** A receiver may do its work before it answers, and would do it again for each repetition. */
export const WEBHOOK_TIMEOUT_MS = 30_000;

/** What a notice reports. */
interface Subject extends Pick<JobView, 'run' | 'state'> {
  /** Number of the pause; null for the end of a run. */
  readonly pause: number | null;
  readonly key: string;
}

interface Notice extends Subject {
  readonly job: JobId;
  /** Its `webhookKey`; null without one. */
  readonly webhook: string | null;
  /** Receivers that have not accepted it, the next one first. Empty if only the command is missing. */
  readonly left: NoticeFailure['to'][];
  /** Failed attempts. */
  tries: number;
  /** Of the last attempt, unless that succeeded. */
  failure: (Refusal & Pick<NoticeFailure, 'to'>) | null;
  nextTryAt: number;
  /** A request or the command is in flight. */
  busy: boolean;
}

export interface CompletionNotifierOptions
  extends LeaderContext<'table' | 'clock' | 'prng' | 'log' | 'stamp' | 'propose'> {
  readonly hooks: HookClient;
  readonly executor: Pick<Executor, 'types' | 'takesCode' | 'oversee'>;
}

export class CompletionNotifier {
  readonly #options: CompletionNotifierOptions;
  readonly #notices = new Map<JobId, Notice>();
  readonly #webhooks = new WebhookFailures();
  #sending = 0;

  constructor(options: CompletionNotifierOptions) {
    this.#options = options;
  }

  /** Updates the notice for the first thing that the job has yet to report. */
  follow(job: JobView): void {
    const { id, namespace, overseen, options } = job.spec;
    const subject = subjectOf(job);
    if (subject === null) {
      this.#notices.delete(id);
      return;
    }
    if (this.#notices.get(id)?.key === subject.key) return;
    const webhook = options.onDone === null ? null : webhookKey(namespace, options.onDone);
    const left: Notice['left'] = overseen && subject.pause === null ? ['master'] : [];
    if (webhook !== null) left.push('webhook');
    this.#notices.set(id, { ...subject, job: id, webhook, left, tries: 0, failure: null, nextTryAt: 0, busy: false });
  }

  /** Why the notice of a job is undelivered; null if it has none, or nothing has gone wrong yet. */
  failureOf(job: JobId, rights: readonly HookRight[] = []): NoticeFailure | null {
    const notice = this.#notices.get(job);
    if (notice === undefined) return null;
    const { run, state, tries, nextTryAt } = notice;
    const webhook = this.#failingWebhook(notice);
    const failure = notice.failure ?? (webhook && { ...webhook, to: 'webhook' as const });
    if (failure === undefined) return null;
    const seesAnswers = rights.includes(HTTP);
    const error = failure.wasCalled && !seesAnswers ? hiddenCause(HTTP) : failure.error;
    // Retry-After is part of an answer, too.
    const notBefore = seesAnswers ? (webhook?.notBefore ?? 0) : 0;
    const waitMs = Math.max(0, Math.max(nextTryAt, notBefore) - this.#options.clock.now());
    return { to: failure.to, error, run, state, attempts: tries, waitMs };
  }

  /** The job was evicted. Its undelivered notices are lost. */
  forget(job: JobId): void {
    const notice = this.#notices.get(job);
    if (notice === undefined) return;
    this.#notices.delete(job);
    const { run, left, tries } = notice;
    if (left.length > 0) this.#options.log.warn({ job, run, left, tries }, 'notice-lost');
  }

  tick(): void {
    const now = this.#options.clock.now();
    this.#webhooks.prune(now);
    for (const notice of this.#notices.values()) {
      if (notice.busy || now < notice.nextTryAt) continue;
      const failing = this.#failingWebhook(notice);
      if (failing !== undefined && now < failing.notBefore) continue;
      const askingMax = notice.tries === 0 && failing === undefined ? NOTICES_ASKING_MAX : NOTICES_AGAIN_MAX;
      if (notice.left.length === 0) this.#confirm(notice);
      else if (this.#sending < askingMax) this.#send(notice);
    }
  }

  close(): void {
    this.#notices.clear();
  }

  /** Undefined unless the next receiver is a webhook whose last request has failed. */
  #failingWebhook({ left, webhook }: Notice): WebhookFailure | undefined {
    return left[0] === 'webhook' && webhook !== null ? this.#webhooks.get(webhook) : undefined;
  }

  #send(notice: Notice): void {
    const job = this.#options.table.job(notice.job);
    if (job === undefined || subjectOf(job)?.key !== notice.key) {
      this.#notices.delete(notice.job);
      return;
    }
    // Move it to the end, so that all notices are sent in turn despite the limit.
    this.#notices.delete(notice.job);
    this.#notices.set(notice.job, notice);
    const report = reportOf(job, notice);
    notice.busy = true;
    this.#sending++;
    const answered = (refusal: Refusal | null) => {
      this.#sending--;
      notice.busy = false;
      if (this.#notices.get(notice.job) === notice) this.#handleAnswer(notice, refusal);
    };
    if (notice.left[0] === 'master') this.#callMaster(job, report, answered);
    else this.#post(job, report, notice.key, answered);
  }

  /** Calls `answered` with null, or with the reason why the notice was not accepted. */
  #callMaster(job: JobView, report: JobReport, answered: (refusal: Refusal | null) => void): void {
    const { executor } = this.#options;
    const ended = (error: string | null) => answered(error === null ? null : { error, wasCalled: false });
    if (masterTypeOf(job.spec, executor)?.overseen) executor.oversee(masterCall('complete', job, report), ended);
    else ended(noMaster(job.spec));
  }

  #post(job: JobView, report: JobReport, key: string, answered: (refusal: Refusal | null) => void): void {
    const { hooks, clock } = this.#options;
    const { spec } = job;
    const { contentType, body } = noticeBody(job, report);
    const headers = {
      'content-type': contentType,
      'idempotency-key': key,
      ...(spec.traceparent !== undefined && { traceparent: spec.traceparent }),
    };
    const url = must(spec.options.onDone, 'a job without a Master has a webhook');
    const webhook = webhookKey(spec.namespace, url);
    const request = { namespace: spec.namespace, method: 'POST', url, headers, body } as const;
    hooks.fetch({ ...request, textBytesMax: 0, timeoutMs: WEBHOOK_TIMEOUT_MS }, (answer) => {
      const refusal = refusalOf(answer);
      const waitMs = answer.kind === 'answered' ? (answer.waitMs ?? 0) : 0;
      if (refusal === null) this.#webhooks.accepted(webhook, clock.now());
      else this.#webhooks.failed(webhook, refusal, clock.now() + waitMs);
      answered(refusal);
    });
  }

  #handleAnswer(notice: Notice, refusal: Refusal | null): void {
    const { job, run, left } = notice;
    const asked = must(left.shift(), 'a notice in flight has a receiver');
    notice.failure = refusal === null ? null : { ...refusal, to: asked };
    if (refusal === null) {
      notice.tries = 0;
      if (left.length === 0) this.#confirm(notice);
      return;
    }
    notice.tries++;
    this.#options.log.warn({ job, run, to: asked, tries: notice.tries, why: refusal.error }, 'notice-not-taken');
    if (notice.tries < NOTICE_TURNS_AFTER) left.unshift(asked);
    else left.push(asked);
    this.#scheduleRetry(notice);
  }

  /** Removes a delivered notice from the state. If that fails, the next leader sends it again. */
  #confirm(notice: Notice): void {
    const { propose, stamp, log } = this.#options;
    const { job: id, run, pause } = notice;
    const delivered =
      pause === null ? ({ kind: 'job-notified', run } as const) : ({ kind: 'pause-notified', pause } as const);
    notice.busy = true;
    propose({ ...delivered, at: stamp(), id }, (result) => {
      notice.busy = false;
      if (!result.ok) return this.#scheduleRetry(notice);
      log.info({ job: id, run }, 'notice-taken');
      if (this.#notices.get(id) === notice) this.#notices.delete(id);
      // A later notice may be waiting.
      const job = this.#options.table.job(id);
      if (job !== undefined) this.follow(job);
    });
  }

  #scheduleRetry(notice: Notice): void {
    const { clock, prng } = this.#options;
    notice.nextTryAt =
      clock.now() + backOffMs(prng, Math.max(1, notice.tries), NOTICE_RETRY_MS_MAX, NOTICE_RETRY_MS_MIN);
  }
}

/** Null if the job has nothing to report. */
function subjectOf(job: JobView): Subject | null {
  const { spec, untold, run, state } = job;
  const [end] = untold;
  if (end !== undefined) return { ...end, pause: null, key: `${spec.id}/${end.run}` };
  const pause = undeliveredPause(job);
  // Another key than that of the run's end, which a receiver would otherwise drop as a duplicate.
  return pause === null ? null : { run, state, pause, key: `${spec.id}/pause/${pause}` };
}

/** Without the body of the answer: the URL may lead to what only the leader can reach. */
function refusalOf(answer: HookAnswer): Refusal | null {
  if (answer.kind !== 'answered') return { error: answer.why, wasCalled: answer.kind !== 'refused' };
  if (answer.status >= 200 && answer.status <= 299) return null;
  return { error: `it answered ${answer.status}`, wasCalled: true };
}
