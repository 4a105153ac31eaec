/**
 * JobVersions: which version of the code has covered which points of a job.
 *
 * The lease that covers a point is not always the one whose effect lasts. With exactly-once delivery, the sink may have
 * taken the point from an earlier lease whose report was lost, and a point that a sink has lost keeps its first
 * outputs. Such points get the versions of both. A version is that of the task, not of the Master or partition that
 * took its rows.
 *
 * Invariant: the versions of a covered point include that of the code whose effect lasts, or the unknown one.
 */
import type { Range } from '../../base/types.ts';
import { UNKNOWN, unionOf, type Version, type VersionRange, type VersionsView } from '../model/code-versions.ts';
import { gapsOf } from '../model/range-list.ts';
import { pointsOf } from '../model/selection.ts';
import type { JobView } from '../model/views.ts';
import { VersionMap } from './version-map.ts';

export class JobVersions {
  readonly #covered: VersionMap;
  readonly #earlier: VersionMap;

  constructor({ covered, earlier }: VersionsView) {
    this.#covered = new VersionMap(covered, true);
    this.#earlier = new VersionMap(earlier, false);
  }

  /** Starts to record the versions of a job. Points that were granted before now get the unknown version. */
  static begin({ spec, frontier, coverage }: Pick<JobView, 'spec' | 'frontier' | 'coverage'>): JobVersions {
    if (frontier === spec.start) return new JobVersions({ covered: [], earlier: [] });
    const versions = new JobVersions({
      covered: [{ start: spec.start, end: frontier, versions: UNKNOWN }],
      earlier: [],
    });
    if (spec.options.delivery !== 'exactly-once') return versions;
    for (const hole of gapsOf([coverage], { start: spec.start, end: frontier })) versions.touch(hole, null);
    return versions;
  }

  get view(): VersionsView {
    return { covered: this.#covered.list, earlier: this.#earlier.list };
  }

  cover(range: Range, version: Version): void {
    const versions = [version];
    this.#covered.set({ start: range.start, end: range.end, versions });
    for (const part of this.#earlier.take(range)) {
      this.#covered.set({ ...part, versions: unionOf(part.versions, versions) });
    }
  }

  /** Records that this version may have had a lasting effect on points that are not covered. */
  touch({ start, end }: Range, version: Version): void {
    this.#earlier.add({ start, end, versions: [version] });
  }

  /** Remembers the versions of points that lose their coverage but keep their outputs. */
  keepOutputs(range: Range): void {
    for (const part of this.#covered.within(range)) this.#earlier.add(part);
  }
}

/**
 * Returns the recorded ranges, each trimmed to its first and last covered point. The result has at most
 * VERSION_RANGES_MAX ranges, however fragmented the coverage is.
 */
export function versionSpans({
  spec,
  coverage,
  versions,
}: Pick<JobView, 'spec' | 'coverage' | 'versions'>): VersionRange[] {
  const points = pointsOf(spec);
  const firstWithPoint = (parts: Iterable<Range>): Range | undefined => {
    for (const { start, end } of parts) if (points.count(start, end) > 0) return points.trim(start, end);
    return undefined;
  };
  return (versions?.covered ?? []).flatMap((range) => {
    const first = firstWithPoint(coverage.spans(range));
    const last = firstWithPoint(coverage.spansBackwards(range));
    return first === undefined || last === undefined ? [] : [{ ...range, start: first.start, end: last.end }];
  });
}
