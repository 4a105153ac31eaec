/**
 * Keeps `reuse` from going back to an older answer. A new job takes the rows of one job only, which may be older than
 * another that has done some of them again. Those rows then run once more.
 */
import type { RangeJson } from '../protocol/api/jobs.ts';
import type { Change, Facts, PreviousJob } from './facts.ts';
import { commonRanges, joinedRanges } from './ranges.ts';

/**
 * Digests the answers that a job has for these rows of the command. Resolves with undefined if the job has emitted the
 * answers of several rows together.
 */
export type AnswerDigester<Job> = (job: Job, rows: readonly RangeJson[]) => Promise<string | undefined>;

/** Returns the change if later jobs have other answers than `reused` for rows of the command, or may have. */
export async function findNewerAnswers<Job extends PreviousJob>(
  { reuse, amend, otherRows }: Facts<Job>,
  reused: Job,
  digest: AnswerDigester<Job>,
): Promise<Change | undefined> {
  const kinds = reused.changes.map(({ kind }) => kind);
  if (!reuse || !reused.comparison?.done || kinds.includes('newer-answers')) return undefined;
  const names: string[] = [];
  let rerunAt: readonly RangeJson[] = [];
  for (const later of otherRows) {
    if (later.createdAt <= reused.createdAt || !later.comparison?.done) continue;
    // The command has undone an edit, so the older answers are the right ones.
    if (later.changes.some(({ kind }) => kind !== 'mixed-versions' && !kinds.includes(kind))) continue;
    const [ofReused, ofLater] = [reused.comparison.doneRanges, later.comparison.doneRanges];
    if (ofReused === undefined || ofLater === undefined) return { kind: 'newer-answers', names: [later.id] };
    const rows = commonRanges(ofReused, ofLater);
    if (rows.length === 0) continue;
    const newer = await digest(later, rows);
    if (newer !== undefined && newer === (await digest(reused, rows))) continue;
    names.push(later.id);
    rerunAt = joinedRanges(rerunAt, rows);
  }
  return names.length === 0 ? undefined : { kind: 'newer-answers', names, ...(!amend && { rerunAt }) };
}
