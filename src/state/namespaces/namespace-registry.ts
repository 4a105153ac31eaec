/**
 * NamespaceRegistry: the quotas of namespaces, and what each namespace uses of them.
 *
 * A namespace needs no record of its own: the registry knows those that have a quota or use something. The use follows
 * from the jobs and datasets, so a snapshot has only the quotas.
 *
 * Invariants:
 * - at most NAMESPACES_MAX have a quota;
 * - lowering a quota below the usage removes nothing, and only refuses growth;
 * - iteration is in name order.
 */
import { assert } from '../../base/assert.ts';
import { NAMESPACES_MAX } from '../../base/limits.ts';
import type { Amounts, Namespace, Quotas } from '../model/quotas.ts';
import { DEFAULT_NAMESPACE } from './namespace.ts';

const RESOURCES = {
  openJobs: { noun: 'open jobs', quota: 'open-jobs' },
  slots: { noun: 'slots', quota: 'slots' },
  datasetBytes: { noun: 'bytes of datasets', quota: 'dataset-bytes' },
} as const satisfies { readonly [Name in keyof Quotas]: object };

const NO_QUOTAS: Quotas = { openJobs: null, slots: null, datasetBytes: null };
const NOTHING: Amounts<number> = { openJobs: 0, slots: 0, datasetBytes: 0 };

export class NamespaceRegistry {
  readonly #quotas = new Map<string, Quotas>();
  /** The usage of each namespace. Namespaces that use nothing have no entry. */
  readonly #used = new Map<string, Amounts<number>>();

  get(name: string): Namespace {
    return { name, quotas: this.#quotas.get(name) ?? NO_QUOTAS, used: this.#used.get(name) ?? NOTHING };
  }

  inOrder(): Namespace[] {
    const names = new Set([DEFAULT_NAMESPACE, ...this.#quotas.keys(), ...this.#used.keys()]);
    return [...names].sort().map((name) => this.get(name));
  }

  /** Returns the namespaces that have quotas, sorted by name. */
  limited(): Namespace[] {
    return [...this.#quotas.keys()].sort().map((name) => this.get(name));
  }

  /** Sets the quotas of a namespace. Returns false if too many namespaces have quotas. */
  put(name: string, quotas: Quotas): boolean {
    if (!this.#quotas.has(name) && this.#quotas.size >= NAMESPACES_MAX) return false;
    this.#quotas.set(name, quotas);
    return true;
  }

  /** Removes the quotas of a namespace. Returns false if it has none. */
  drop(name: string): boolean {
    return this.#quotas.delete(name);
  }

  count(name: string, resource: keyof Quotas, difference: number): void {
    const before = this.#used.get(name) ?? NOTHING;
    const used = { ...before, [resource]: before[resource] + difference };
    assert(used[resource] >= 0, 'a namespace uses nothing or more');
    if (Object.values(used).some((amount) => amount > 0)) this.#used.set(name, used);
    else this.#used.delete(name);
  }

  /** Returns an error message if using `more` of a resource would exceed the quota, and null otherwise. */
  refusal(name: string, resource: keyof Quotas, more: number): string | null {
    const quota = this.#quotas.get(name)?.[resource] ?? null;
    const used = this.#used.get(name)?.[resource] ?? 0;
    if (quota === null || more <= 0 || used + more <= quota) return null;
    const { noun, quota: flag } = RESOURCES[resource];
    const wanted = more === 1 ? '' : `, and this needs ${more} more`;
    return `the namespace ${name} has ${used} ${noun}${wanted}; its quota ${flag} is ${quota}`;
  }
}
