/**
 * What the result of a job of the type `exec` consists of.
 */
import type { JobSpec } from '../../state/model/job-types.ts';

/** The media type of the bytes that the programs of a job have written to stdout. */
export const RAW_TYPE = 'application/octet-stream';

/** `bytes`: the columns `point` and `stdout`. `jsonl`: the rows that the programs printed. Null for all other jobs. */
export function stdoutOf(job: { readonly name: string; readonly metadata: unknown }): 'bytes' | 'jsonl' | null {
  const stdout = job.name === 'exec' ? (job.metadata as { readonly stdout?: unknown } | null)?.stdout : null;
  return stdout === 'bytes' || stdout === 'jsonl' ? stdout : null;
}

/** Whether the result is the bytes that programs printed. */
export function isRaw({ name, metadata }: JobSpec): boolean {
  return name === 'exec' && stdoutOf({ name, metadata: JSON.parse(metadata) }) === 'bytes';
}
