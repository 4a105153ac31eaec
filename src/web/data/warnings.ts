/**
 * The warnings of the last submit. Only its answer has them, and the page of the job shows them.
 */
import type { JobJson } from '../../protocol/api/jobs.ts';

let last: Pick<JobJson, 'id' | 'warnings'> | null = null;

export function keepWarnings(job: JobJson): void {
  last = job;
}

export function warningsOf(id: string): readonly string[] {
  return last?.id === id ? (last.warnings ?? []) : [];
}
