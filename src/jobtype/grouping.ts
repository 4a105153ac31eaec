/**
 * How Polaris recognizes a Master of `groupBy`, and takes its fast paths. A subclass with a `collect` or `finish` of its
 * own gets and returns ordinary rows there, like any Master.
 *
 * The job type may have another copy of this package. That copy then supplies both the combiner and the Master, so both
 * agree on the format of partials.
 */
import type { Combiner } from '../data/groups/combiner.ts';
import type { Batches } from './master.ts';

export const GROUPING = Symbol.for('polaris.grouping');

export interface Grouping {
  /** The methods that a subclass may have replaced. */
  readonly collect: unknown;
  readonly finish: unknown;
  /** Like `finish`, in the form that is stored fastest. */
  stored(master: object): Promise<Batches>;
  loadCombiner(): Promise<() => Combiner>;
}

/** @param master an instance or a prototype */
export function groupingOf(master: object): Grouping | undefined {
  return Reflect.get(master, GROUPING);
}

/** Returns the grouping of a Master, unless a subclass has replaced this method. */
export function groupingBehind(master: object, method: 'collect' | 'finish'): Grouping | undefined {
  const grouping = groupingOf(master);
  return grouping?.[method] === Reflect.get(master, method) ? grouping : undefined;
}
