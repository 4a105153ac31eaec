/**
 * Named limits, which the jobs of a namespace share.
 */

import { PolarisError } from '../base/errors.ts';
import type { LimitFields, NamedLimitJson } from '../protocol/api/limits.ts';
import type { DatasetsContext } from './datasets.ts';

/** Limits that jobs share: `client.namedLimits`. */
export class NamedLimits {
  readonly #context: Pick<DatasetsContext, 'call' | 'pages'>;

  constructor(context: Pick<DatasetsContext, 'call' | 'pages'>) {
    this.#context = context;
  }

  /**
   * Lists the limits, with their use.
   *
   * ```ts
   * const limits = await client.namedLimits.list();
   * ```
   */
  list(): Promise<readonly NamedLimitJson[]> {
    return this.#context.pages('limits', Number.POSITIVE_INFINITY);
  }

  /**
   * One limit, with its use.
   *
   * ```ts
   * const { rates, use } = await client.namedLimits.get('models');
   * ```
   *
   * @throws PolarisError NOT_FOUND
   */
  get(name: string): Promise<NamedLimitJson> {
    return this.#context.call({ method: 'GET', path: pathOf(name) });
  }

  /**
   * Creates or replaces a limit. Jobs name it in their option `limits`.
   *
   * ```ts
   * await client.namedLimits.set('models', { requests: '5000/min', tokens: '2e6/min', tasks: 4 });
   * ```
   */
  set(name: string, fields: LimitFields): Promise<NamedLimitJson> {
    return this.#context.call({ method: 'PUT', path: pathOf(name), body: fields });
  }

  /**
   * Deletes a limit.
   *
   * ```ts
   * await client.namedLimits.drop('models');
   * ```
   *
   * @throws PolarisError NOT_FOUND; WRONG_STATE while an unfinished job names it
   */
  async drop(name: string): Promise<void> {
    const unsure = { outcome: false };
    try {
      await this.#context.call({ method: 'DELETE', path: pathOf(name) }, unsure);
    } catch (thrown) {
      // An earlier attempt may have deleted it.
      if (!unsure.outcome || !(thrown instanceof PolarisError) || thrown.code !== 'NOT_FOUND') throw thrown;
    }
  }
}

function pathOf(name: string): string {
  return `/v1/limits/${encodeURIComponent(name)}`;
}
