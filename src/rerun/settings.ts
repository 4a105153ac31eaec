/**
 * Gives a job that is continued the settings of the present call, such as a larger `taskTimeoutMs`.
 */

import { unless } from '../base/failures/expected-errors.ts';
import type { Fields } from '../protocol/api/job-fields.ts';
import type { JobJson } from '../protocol/api/jobs.ts';
import { SETTINGS, type Settings } from '../state/model/job-types.ts';

interface Client {
  set(id: string, options: Partial<Settings>): Promise<unknown>;
}

/**
 * Sets those of the given settings that differ. This must come before the retry or the resume, which grant tasks at
 * once.
 *
 * @returns the settings that the cluster has refused, with the values that the job keeps
 */
export async function applySettings(client: Client, job: JobJson, options: Partial<Settings> = {}): Promise<Fields> {
  const changed = SETTINGS.filter((name) => options[name] !== undefined && options[name] !== job.options[name]);
  const set = (names: readonly (keyof Settings)[]): Promise<boolean> =>
    isAccepted(client.set(job.id, Object.fromEntries(names.map((name) => [name, options[name]]))));
  if (changed.length > 1 && (await set(changed))) return {};
  // Apply the settings one by one, so that a refused one does not block the others.
  const kept: Record<string, number | null> = {};
  for (const name of changed) if (!(await set([name]))) kept[name] = job.options[name] ?? null;
  return kept;
}

/** Resolves with false if the job does not allow the change, or if it needs an approval or another right. */
export async function isAccepted(change: Promise<unknown>): Promise<boolean> {
  return (await change.catch(unless('BAD_OPTION', 'WRONG_STATE', 'FORBIDDEN'))) !== null;
}
