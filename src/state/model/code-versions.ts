/**
 * Which version of the code has covered which points: that of sent code, or the hash in the offer of the worker.
 */
import type { Range } from '../../base/types.ts';

/** Null: a version that is not known, as of points that were covered before protocol version 7. */
export type Version = string | null;

/** Of each list of a job: 500 scattered points that a retry has repaired, in some 15 KB of a snapshot. */
export const VERSION_RANGES_MAX = 1_024;
/** Of one range. Further ones count as unknown. */
export const RANGE_VERSIONS_MAX = 8;

/**
 * Each point was covered by one of these versions, which are sorted, with null last. There are several if the job had too many
 * ranges to keep them apart, or if the effect of an earlier attempt with other code may have lasted.
 */
export interface VersionRange extends Range {
  readonly versions: readonly Version[];
}

/** Both lists are ascending and disjoint. */
export interface VersionsView {
  /** Contains all covered points, and says nothing about the others in it. Read it with `coveredByVersion`. */
  readonly covered: readonly VersionRange[];
  /** Points that are not covered, and whose rows in a sink, or whose outputs, may be of these versions. */
  readonly earlier: readonly VersionRange[];
}

export const UNKNOWN: readonly Version[] = Object.freeze([null]);

export function sameVersions(one: readonly Version[], other: readonly Version[]): boolean {
  return one.length === other.length && one.every((version, at) => version === other[at]);
}

export function unionOf(one: readonly Version[], other: readonly Version[]): readonly Version[] {
  if (other.every((version) => one.includes(version))) return one;
  const all = new Set([...one, ...other]);
  const known = [...all].filter((version) => version !== null).sort();
  if (all.size <= RANGE_VERSIONS_MAX && !all.has(null)) return known;
  return [...known.slice(0, RANGE_VERSIONS_MAX - 1), null];
}
