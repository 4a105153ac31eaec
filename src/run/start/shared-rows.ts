/**
 * Compares an input with the earlier jobs of its command, and chooses the one whose rows the new job takes over.
 */

import { must } from '../../base/assert.ts';
import type { JobJson, RangeJson } from '../../protocol/api/jobs.ts';
import { type CompareRequest, type ComparisonJson, hasEffects, isUnfinished } from '../../protocol/api/reuse.ts';
import type { Invocation } from '../model/backend.ts';
import type { Earlier } from '../model/earlier.ts';
import type { Submission } from '../model/submission.ts';

export interface Compared extends Earlier, ComparisonJson {
  /** Whether the rows are equal only loosely, as after a spreadsheet has saved them. */
  readonly loose: boolean;
}

/** Requires `engine.withEarlier`. @throws as `compare` */
export async function compareWith(
  { engine, signal }: Invocation,
  earlier: Earlier,
  request: Submission,
): Promise<Compared> {
  const { job, isSameSource } = earlier;
  const { input, files, start } = request;
  const rows: CompareRequest = {
    input: must(input, 'only a job with an input has an earlier one'),
    ...(files && { files }),
  };
  const ask = async (loose: boolean): Promise<Compared> => {
    const found = await engine.client.compare(job.id, { ...rows, ...(loose && { loose }) }, { signal });
    // Two files of which no row is done may just have a row in common.
    const isRepair = found.isRepair && start === undefined && (isSameSource || isRelated(job, found));
    return { ...earlier, ...found, isRepair, loose };
  };
  const exact = await ask(false);
  const lacksFiles = files !== undefined && job.hasFiles !== true;
  const missing = job.progress.done - exact.done;
  if (missing <= 0 || !(hasEffects(job) || lacksFiles)) return exact;
  const loose = await ask(true);
  // A few of many changed rows may look respelled by chance.
  const respelled = loose.done - exact.done;
  return respelled > 0 && (lacksFiles || respelled >= missing / 2) ? loose : exact;
}

/** A job that was killed early may have no row done, and yet have sent some. */
function isRelated(job: JobJson, { done, begun }: ComparisonJson): boolean {
  return done > 0 || (begun > 0 && hasEffects(job));
}

/** For `--reuse`: the job that has done most of the rows. Undefined if none is related to them. */
export function chooseReused(all: readonly Compared[]): Compared | undefined {
  // Another file is not the place for the rows that a job has left, unless it is a later version of the same list.
  const mayTake = (one: Compared): boolean =>
    one.isWanted ||
    one.isRepair ||
    (isRelated(one.job, one) && (!isUnfinished(one.job) || one.done >= one.job.progress.done / 2));
  // A row that went back to an older value has changed, so a later job over mostly the same list comes first.
  const isSuperseded = (one: Compared): boolean =>
    all.some(
      (other) =>
        mayTake(other) &&
        other.job.createdAt > one.job.createdAt &&
        other.done > 0 &&
        doneOnlyBy(one, other) <= one.done / 2,
    );
  return all.filter((one) => mayTake(one) && !isSuperseded(one)).sort((one, other) => other.done - one.done)[0];
}

export interface Repetition {
  readonly job: JobJson;
  readonly rows: number;
}

/** The job that has done most of the rows that would take effect again, since only the chosen job is reused. */
export function repetitionBeside(chosen: Compared | undefined, all: readonly Compared[]): Repetition | undefined {
  return all
    .filter((one) => one !== chosen && hasEffects(one.job))
    .map((one) => ({ job: one.job, rows: doneOnlyBy(one, chosen) }))
    .filter(({ rows }) => rows > 0)
    .sort((one, other) => other.rows - one.rows)[0];
}

/** A lower bound if the rows of one of them are too scattered to be listed. */
function doneOnlyBy(one: Compared, other: Compared | undefined): number {
  if (other === undefined) return one.done;
  if (one.doneRanges === undefined || other.doneRanges === undefined) return Math.max(0, one.done - other.done);
  return one.done - sharedPoints(one.doneRanges, other.doneRanges);
}

/** Both are ascending. */
function sharedPoints(left: readonly RangeJson[], right: readonly RangeJson[]): number {
  let shared = 0;
  for (let [l, r] = [0, 0]; l < left.length && r < right.length; ) {
    const [[leftStart, leftEnd], [rightStart, rightEnd]] = [left[l]!, right[r]!];
    shared += Math.max(0, Math.min(leftEnd, rightEnd) - Math.max(leftStart, rightStart));
    if (leftEnd < rightEnd) l++;
    else r++;
  }
  return shared;
}
