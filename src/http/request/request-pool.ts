/**
 * RequestPool: bounds the requests of one kind that stay open for as long as their clients like, such as followers of streams.
 * Each namespace has its share (base/pool.ts).
 *
 * Invariant: a request that is counted is released once, however its connection ends.
 */
import type { FastifyReply } from 'fastify';
import { PolarisError } from '../../base/errors.ts';
import { Pool } from '../../base/pool.ts';
import type { HttpContext } from './context.ts';

/**
 * Tables that clients upload or download at the same time. Each may hold a whole batch; most are smaller than 1 MiB. Not
 * counted are transfers between nodes, because an upload waits for its copies, and followers, which have pools of their own.
 */
export const TABLE_STREAMS_MAX = 64;

export type InNamespace = Pick<HttpContext, 'namespace'>;

export class RequestPool {
  readonly #pool: Pool;
  readonly #noun: string;

  /** @param noun for errors, in the plural */
  constructor(limit: number, noun: string) {
    this.#pool = new Pool(limit);
    this.#noun = noun;
  }

  /** Of all namespaces. */
  get count(): number {
    return this.#pool.total;
  }

  /** Counts one until the response is sent or the client disconnects. @throws PolarisError OVERLOADED */
  enter(context: InNamespace, { raw }: FastifyReply): void {
    if (!raw.destroyed) raw.once('close', this.take(context));
  }

  /** Counts one until the returned function is called. @throws PolarisError OVERLOADED */
  take({ namespace }: InNamespace): () => void {
    const full = this.#pool.refusal(namespace, this.#noun);
    if (full !== null) throw new PolarisError('OVERLOADED', `${full} on this node; try again or use another node`);
    this.#pool.add(namespace, 1);
    return () => this.#pool.add(namespace, -1);
  }
}
