/**
 * HookServices: everything outside the cluster that its hooks reach. Throttle hooks answer 'go' or 'hold' for a while,
 * late, with errors, or not at all; receivers of notices accept them, refuse them, or accept them while the answer is
 * lost.
 *
 * The answer of a hook is recorded when the node receives it, because the node cannot act on it earlier.
 *
 * Invariants: each request is answered once, if the node lives that long · after `heal` all hooks answer 'go', and
 * every notice is accepted.
 */
import type { Prng } from '../../src/base/prng.ts';
import type { JobId, Term } from '../../src/base/types.ts';
import { HOOK_TIMEOUT_MS } from '../../src/node/system-hook-client.ts';
import type { HookAnswer, HookClient, HookDone, HookRequest } from '../../src/protocol/interfaces/hook-client.ts';
import type { JobState, Throttle } from '../../src/state/model/job-types.ts';
import type { Process } from './process.ts';
import type { Scheduler } from './scheduler.ts';
import type { Trace } from './trace.ts';

/** The last answer of a hook that one process received. */
export interface LastAnswer {
  readonly answer: 'go' | 'hold';
  /** The node's term at the time of the request. */
  readonly term: Term | null;
  readonly receivedAt: number;
  readonly sequence: number;
}

/** A notice as its receiver got it. */
export interface Notice {
  readonly job: JobId;
  readonly run: number;
  readonly state: JobState;
  readonly key: string;
  readonly accepted: boolean;
}

export interface HookServicesOptions {
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly trace: Trace;
  readonly check: (run: () => void) => void;
  readonly noticed: (notice: Notice) => void;
}

/** The current answer of a hook, and until when it stays. */
interface AnswerPhase {
  answer: 'go' | 'hold';
  until: number;
}

const ANSWER_MS_MAX = 500;
const GO_MS_MAX = 8_000;
const HOLD_MS_MAX = 5_000;
const UNREACHABLE_CHANCE = 0.06;
/** Part of the former: the operator's rules do not allow the hook. */
const REFUSED_CHANCE = 0.02;
const TIMEOUT_CHANCE = 0.04;
const REFUSES_CHANCE = 0.2;
const ANSWER_LOST_CHANCE = 0.2;
const HOLD_ABOVE = 10;
const JOB_IN_URL = /[0-9a-f-]{36}/;

/** Hooks of every kind are found by the id of the job. */
export function hookFor(kind: Throttle['kind'], job: JobId, intervalMs: number): Throttle {
  switch (kind) {
    case 'command':
      return { kind, command: ['may-i'], intervalMs };
    case 'url':
      return { kind, url: `http://hooks.test/${job}`, intervalMs };
    case 'prometheus':
      return { kind, url: `http://prometheus.test/${job}`, query: 'load', holdAbove: HOLD_ABOVE, intervalMs };
  }
}

export class HookServices {
  readonly #options: HookServicesOptions;
  readonly #phases = new Map<JobId, AnswerPhase>();
  readonly #lastAnswers = new Map<string, LastAnswer>();
  readonly #accepted = new Set<string>();
  #sequence = 0;
  #isHealed = false;

  constructor(options: HookServicesOptions) {
    this.#options = options;
  }

  /** The hook client of a node's Env. `term` is read at each request. */
  hooks(process: Process, term: () => Term | null): HookClient {
    return {
      run: ({ env }, done) => {
        const job = env['POLARIS_JOB'] ?? '';
        this.#ask(process, job, term(), done, (isGo) => ({ status: isGo ? 0 : 1, text: isGo ? '' : 'not now' }));
      },
      fetch: (request, done) => {
        const job = JOB_IN_URL.exec(request.url)?.[0] ?? '';
        if (request.method === 'POST') return this.#receive(process, request, done);
        const isQuery = request.url.startsWith('http://prometheus.test/');
        this.#ask(process, job, term(), done, isQuery ? prometheusAnswer : urlAnswer);
      },
    };
  }

  heal(): void {
    this.#isHealed = true;
  }

  /** The last answer of a job's hook that this process received; null without one. */
  lastAnswer(process: Process, job: JobId): LastAnswer | null {
    return this.#lastAnswers.get(nameOf(process, job)) ?? null;
  }

  /** Whether a receiver has accepted the notice with this key. */
  hasAccepted(key: string): boolean {
    return this.#accepted.has(key);
  }

  #ask(
    process: Process,
    job: JobId,
    term: Term | null,
    done: HookDone,
    respond: (isGo: boolean) => { readonly status: number; readonly text: string },
  ): void {
    const { scheduler, prng, trace } = this.#options;
    this.#sequence += 1;
    const sequence = this.#sequence;
    const isGo = this.#answerOf(job) === 'go';
    const trouble = this.#isHealed ? 1 : prng.next();
    const isUnreachable = trouble < UNREACHABLE_CHANCE;
    const isSlow = !isUnreachable && trouble < UNREACHABLE_CHANCE + TIMEOUT_CHANCE;
    const delay = isSlow ? HOOK_TIMEOUT_MS : prng.next() * ANSWER_MS_MAX;
    scheduler.after(delay, () => {
      process.turn('input', () => {
        const answer = isGo && !isUnreachable && !isSlow ? 'go' : 'hold';
        const why = isUnreachable ? 'cannot be reached' : isSlow ? 'times out' : `answers ${answer}`;
        trace.count(`a hook ${why}`);
        trace.note(scheduler.now, process.id, () => `the hook of ${job} ${why}`);
        const name = nameOf(process, job);
        // The answer to an earlier request is outdated.
        if (sequence > (this.#lastAnswers.get(name)?.sequence ?? 0)) {
          this.#lastAnswers.set(name, { answer, term, receivedAt: scheduler.now, sequence });
        }
        const kind = trouble < REFUSED_CHANCE ? 'refused' : 'unreachable';
        done(isUnreachable || isSlow ? { kind, why } : { kind: 'answered', ...respond(isGo) });
      });
    });
  }

  #answerOf(job: JobId): 'go' | 'hold' {
    const { scheduler, prng } = this.#options;
    if (this.#isHealed) return 'go';
    const phase = this.#phases.get(job) ?? { answer: prng.chance(0.5) ? 'go' : 'hold', until: 0 };
    this.#phases.set(job, phase);
    if (scheduler.now >= phase.until) {
      phase.answer = phase.answer === 'go' ? 'hold' : 'go';
      phase.until = scheduler.now + prng.next() * (phase.answer === 'go' ? GO_MS_MAX : HOLD_MS_MAX);
    }
    return phase.answer;
  }

  #receive(process: Process, { headers, body }: HookRequest, done: HookDone): void {
    const { scheduler, prng, check } = this.#options;
    const random = this.#isHealed ? 1 : prng.next();
    const refuses = random < REFUSES_CHANCE;
    const isAnswerLost = !refuses && random < REFUSES_CHANCE + ANSWER_LOST_CHANCE;
    const { job, run, state }: Notice = JSON.parse(body ?? '{}');
    const notice = { job, run, state, key: headers['idempotency-key'] ?? '', accepted: !refuses };
    const answer: HookAnswer = isAnswerLost
      ? { kind: 'unreachable', why: 'the answer is lost' }
      : { kind: 'answered', status: refuses ? 503 : 200, text: '' };
    const arrives = prng.next() * ANSWER_MS_MAX;
    scheduler.after(arrives, () => check(() => this.#noticed(notice, isAnswerLost)));
    scheduler.after(arrives + prng.next() * ANSWER_MS_MAX, () => process.turn('input', () => done(answer)));
  }

  #noticed(notice: Notice, isAnswerLost: boolean): void {
    const { trace, noticed } = this.#options;
    trace.count(`notice ${notice.accepted ? (isAnswerLost ? 'accepted, answer lost' : 'accepted') : 'refused'}`);
    const name = notice.key;
    if (notice.accepted && this.#accepted.has(name)) trace.count('notice accepted twice');
    if (notice.accepted) this.#accepted.add(name);
    noticed(notice);
  }
}

function nameOf(process: Process, job: JobId): string {
  return `${process.id}/${process.life}/${job}`;
}

function urlAnswer(isGo: boolean): { readonly status: number; readonly text: string } {
  return { status: isGo ? 204 : 503, text: isGo ? '' : 'busy' };
}

function prometheusAnswer(isGo: boolean): { readonly status: number; readonly text: string } {
  const value = String(isGo ? HOLD_ABOVE : HOLD_ABOVE + 1);
  const data = { resultType: 'vector', result: [{ metric: {}, value: [0, value] }] };
  return { status: 200, text: JSON.stringify({ status: 'success', data }) };
}
