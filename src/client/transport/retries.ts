/**
 * Retries a call on one node after another, starting with the last one that answered, until it succeeds, fails with an
 * error that is not retryable, or runs out of time.
 *
 * A call may first wait in a queue (call-queue.ts). Its time counts from its first attempt.
 *
 * Invariant: only codes that the error table marks as retryable are retried.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { type ErrorCode, PolarisError } from '../../base/errors.ts';
import { CLIENT_RETRY_MS_MAX, CLIENT_RETRY_MS_MIN, CLIENT_TRY_MS } from '../../base/limits.ts';
import { RateLimitError, SilenceError, type Tried, wasNotSent } from './answers.ts';
import { Stopwatch } from './awake-time.ts';
import type { CallQueue, QueueOptions } from './call-queue.ts';
import { type Access, type Endpoint, endpointsOf, type Relocate } from './endpoint.ts';
import { NodeOrder } from './node-order.ts';

/**
 * If no node can be reached, a call fails sooner, so that a mistyped address shows quickly. The time counts from the
 * first failure, since a node may be lost after it has held a request for long. Each node is tried first.
 */
const CLIENT_UNREACHABLE_MS = 3_000;

/** `outcome` becomes true when an attempt without a response may have taken effect. */
export interface Unsure {
  outcome: boolean;
}

export interface TryOptions<T = never> extends Pick<QueueOptions, 'queuedMsMax'> {
  /** The timeout for all attempts together. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Retry for the whole time even if no node can be reached: waits must survive a restart of the cluster. */
  readonly retriesUnreachable?: boolean | undefined;
  /** One attempt may use all of the time, because its response is long. */
  readonly isLong?: boolean | undefined;
  /** Attempts that are made even when the time is up, because a single one may take hours. */
  readonly triesMin?: number | undefined;
  /** Retryable codes that the caller handles itself. */
  readonly finals?: readonly ErrorCode[] | undefined;
  /** If set, only these codes are retried for all of `timeoutMs`, and others only for the client's default timeout. */
  readonly lasting?: readonly ErrorCode[] | undefined;
  readonly unsure?: Unsure | undefined;
  /** Called after each attempt that may have reached a node, and whose outcome is unknown. */
  readonly onUnknownOutcome?: (() => void) | undefined;
  /** The queue in which the call waits for its turn. Without one, it is sent at once. */
  readonly queue?: CallQueue | null | undefined;
  /**
   * Handlers for refusals that an earlier attempt may have caused. They run only after an attempt without a response.
   */
  readonly ifUnsure?: { readonly [code in ErrorCode]?: (refusal: PolarisError) => T | Promise<T> };
  /** Marks a call that changes nothing. If its last attempt times out, a node's earlier error is thrown instead. */
  readonly isRead?: boolean;
}

/** After these errors the call may have taken effect. */
const UNSURE: readonly ErrorCode[] = ['OUTCOME_UNKNOWN', 'UNREACHABLE', 'TIMED_OUT'];

/** After these errors, the node is tried last. */
const NO_ANSWER: readonly ErrorCode[] = ['UNREACHABLE', 'TIMED_OUT'];

/** After these errors, the node may have moved. A node that has just stopped answers NO_LEADER. */
const GONE: readonly ErrorCode[] = ['UNREACHABLE', 'STOPPING', 'NO_LEADER'];

/** Sends the request to `node` with a time limit of `tryMs`. The whole call has `leftMs`. */
type TryOnce<T> = (node: Endpoint, tryMs: number, leftMs: number) => Promise<Tried<T>>;

/** Gives the result of a call after it has left its queue, since a handler of `ifUnsure` may make another call. */
type Ending<T> = () => T | Promise<T>;

export class Retries {
  nodes: readonly Endpoint[];
  readonly #relocate: Relocate | undefined;
  readonly timeoutMs: number;
  readonly #order: NodeOrder;

  constructor(urls: readonly string[], timeoutMs: number, access: Access = {}, relocate?: Relocate) {
    if (urls.length === 0) throw new PolarisError('USAGE', 'PolarisClient needs at least one URL');
    this.nodes = endpointsOf(urls, access);
    this.#order = new NodeOrder(urls.length);
    this.timeoutMs = timeoutMs;
    this.#relocate = relocate;
  }

  get preferredUrl(): string {
    return (this.nodes[this.#order.first] ?? this.nodes[0]!).url;
  }

  /** Puts a node behind all others; by default the preferred one. */
  tryLast(node?: Endpoint): void {
    const at = node === undefined ? this.#order.first : this.nodes.indexOf(node);
    if (at >= 0) this.#order.lost(at);
  }

  /** @throws PolarisError of the last attempt */
  async run<T>(options: TryOptions<NoInfer<T>>, tryOnce: TryOnce<T>): Promise<T> {
    const { queue, signal, queuedMsMax, timeoutMs = this.timeoutMs } = options;
    const call = async (): Promise<Ending<T>> => {
      const watch = new Stopwatch();
      try {
        return await this.#repeat(options, tryOnce, () => watch.elapsedMs());
      } finally {
        watch.stop();
      }
    };
    const ending = await (queue?.run(call, { signal, queuedMsMax, isHasty: timeoutMs < this.timeoutMs }) ?? call());
    return ending();
  }

  async #repeat<T>(options: TryOptions<NoInfer<T>>, tryOnce: TryOnce<T>, now: () => number): Promise<Ending<T>> {
    const { nodes } = this;
    const { signal, triesMin = 0, finals = [], lasting, unsure = { outcome: false } } = options;
    let deadline = now() + (options.timeoutMs ?? this.timeoutMs);
    let unreachableAt = deadline;
    let refusedUntil = deadline;
    let reached = false;
    let answer: PolarisError | null = null;
    let pauseMs = CLIENT_RETRY_MS_MIN;
    // Each call has its own round, since concurrent failures change the shared order.
    const tried = new Set<number>();
    let at = this.#order.first;
    for (let tries = 1; ; tries++) {
      const leftMs = Math.max(deadline - now(), tries <= triesMin ? CLIENT_TRY_MS : 1);
      const tryMs = options.isLong === true ? leftMs : Math.min(leftMs, CLIENT_TRY_MS);
      const triedAt = now();
      const result = await tryOnce(this.nodes[at]!, tryMs, leftMs);
      if (result.ok) {
        this.#order.succeeded(at);
        return () => result.value;
      }
      const { error, final = false } = result;
      if (UNSURE.includes(error.code)) unsure.outcome = true;
      if (UNSURE.includes(error.code) && !wasNotSent(error)) options.onUnknownOutcome?.();
      const handler = options.ifUnsure?.[error.code];
      if (unsure.outcome && handler !== undefined) return () => handler(error);
      // Stay on this node when rate-limited. Limits are per node, so failing over would multiply the token's rate.
      const askedMs = error instanceof RateLimitError ? error.retryAfterMs : null;
      if (askedMs === null) at = this.#passOver(at, error, tried);
      if (options.retriesUnreachable !== true) unreachableAt = Math.min(unreachableAt, now() + CLIENT_UNREACHABLE_MS);
      const roundDone = tries % nodes.length === 0;
      const waitMs = (askedMs ?? 0) + (roundDone ? pauseMs * (0.5 + Math.random() / 2) : 0);
      if (error.code !== 'UNREACHABLE') reached = true;
      const isLasting = lasting?.includes(error.code) ?? true;
      // A silent node has refused nothing, so it neither ends the call nor shortens it.
      const isSilent = error instanceof SilenceError;
      if (isSilent && tries === 1 && nodes.length > 1 && options.isLong === true) {
        // Detecting the silence may have taken most of the time, which the next node needs for its answer.
        deadline += now() - triedAt;
        refusedUntil = deadline;
      }
      if (!isSilent) refusedUntil = isLasting ? deadline : Math.min(refusedUntil, now() + this.timeoutMs);
      const endsAt = reached || tries < nodes.length ? refusedUntil : unreachableAt;
      const isLate = tries >= triesMin && now() + waitMs >= endsAt;
      if (final || !error.row.retry || (finals.includes(error.code) && !isSilent) || isLate) {
        if (error.code !== 'TIMED_OUT' || answer === null) throw error;
        // A write stays TIMED_OUT, since it may still take effect. Append the earlier refusal, which is more helpful.
        if (options.isRead !== true) throw new PolarisError('TIMED_OUT', `${error.detail}; before, ${answer.message}`);
        throw answer;
      }
      if (!NO_ANSWER.includes(error.code)) answer = error;
      await sleep(waitMs, undefined, { signal });
      if (this.#relocate !== undefined && GONE.includes(error.code)) {
        this.nodes = [{ ...nodes[0], ...(await this.#relocate()) }];
      }
      if (roundDone) pauseMs = Math.min(pauseMs * 2, CLIENT_RETRY_MS_MAX);
    }
  }

  /** Records a failed attempt, and returns the node for the next one. */
  #passOver(at: number, { code }: PolarisError, tried: Set<number>): number {
    if (NO_ANSWER.includes(code)) this.#order.lost(at);
    else this.#order.refused(at);
    if (tried.add(at).size === this.nodes.length) tried.clear();
    return this.#order.firstBut(tried);
  }
}
