/**
 * Types for the quotas of namespaces. state/namespaces/namespace-registry.ts counts the usage.
 */

/** One value for each resource that a quota can limit. */
export interface Amounts<T> {
  /** Jobs that have not ended. */
  readonly openJobs: T;
  /** Tasks that workers hold. */
  readonly slots: T;
  /** The total stored size of all datasets. */
  readonly datasetBytes: T;
}

/** A quota of null means no limit. */
export type Quotas = Amounts<number | null>;

export interface Namespace {
  readonly name: string;
  readonly quotas: Quotas;
  readonly used: Amounts<number>;
}
