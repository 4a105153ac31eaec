/**
 * The age of the answers that a command takes from an earlier one. A job with a row that always fails never finishes,
 * so a nightly command would get the answers of its first night without noticing.
 */
import { secondsText } from '../base/text/duration-text.ts';
import type { JobJson } from '../protocol/api/jobs.ts';

/** Label with the time at which the first of the jobs began whose answers this one has taken over. */
export const ANSWERS_SINCE_LABEL = 'polaris-answers-since';
/** Younger answers are those of an ordinary restart. */
const OLD_ANSWERS_MS = 3_600_000;

/** Returns a time before the oldest answer of the job, as ISO 8601. */
export function answersSince({ labels, reused, startedAt, createdAt }: JobJson): string {
  return (reused?.points ? labels[ANSWERS_SINCE_LABEL] : undefined) ?? startedAt ?? createdAt;
}

/** Returns null unless the job has old answers. @param now epoch ms */
export function answerAgeText(job: JobJson, now: number): string | null {
  const ageMs = now - Date.parse(answersSince(job));
  const isOld = job.progress.done > 0 && ageMs >= OLD_ANSWERS_MS;
  return isOld ? `the replayed answers are up to ${secondsText(ageMs / 1_000)} old` : null;
}
