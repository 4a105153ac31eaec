/**
 * Named limits, which the jobs of a namespace share.
 */

import type { LimitFields, NamedLimitJson } from '../protocol/api/limits.ts';
import type { Api } from './transport/api.ts';

/** Limits that jobs share: `client.namedLimits`. */
export class NamedLimits {
  readonly #api: Api;

  constructor(api: Api) {
    this.#api = api;
  }

  /**
   * Lists the limits, with their use.
   *
   * ```ts
   * const limits = await client.namedLimits.list();
   * ```
   */
  list(): Promise<readonly NamedLimitJson[]> {
    return this.#api.list('limits');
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
    return this.#api.get(pathOf(name));
  }

  /**
   * Creates or replaces a limit. Jobs name it in their option `limits`.
   *
   * ```ts
   * await client.namedLimits.set('models', { requests: '5000/min', tokens: '2e6/min', tasks: 4 });
   * ```
   */
  set(name: string, fields: LimitFields): Promise<NamedLimitJson> {
    return this.#api.send('PUT', pathOf(name), { body: fields });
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
    await this.#api.drop(pathOf(name));
  }
}

function pathOf(name: string): string {
  return `/v1/limits/${encodeURIComponent(name)}`;
}
