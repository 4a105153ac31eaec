/**
 * Applies the deletion of a job, which is an eviction on request. Blobs and code are reference-counted, so they are
 * deleted only if nothing else uses them.
 *
 * Invariants:
 * - only a finished job is deleted;
 * - no open job waits for a deleted one or reads its result;
 * - its id does not run again.
 */
import type { CommandOf } from '../commands/table.ts';
import { isFinished } from '../job/job-lifecycle.ts';
import type { JobSpec } from '../model/job-types.ts';
import { NOTHING, OK, type Outcome, refused } from '../model/outcomes.ts';
import type { State } from '../registries/state.ts';

const RESULT_SUFFIX = '.result';

export function deleteJob(state: State, { id, namespace, marks }: CommandOf<'delete-job'>): Outcome {
  const job = state.jobs.get(id);
  // Deleting an already deleted job succeeds, because a client may repeat a request whose response was lost.
  if (job?.spec.namespace !== namespace) return state.stateOf(id, namespace) === null ? state.noJob(id) : NOTHING;
  const end = job.state;
  if (!isFinished(end)) return refused('WRONG_STATE', `job ${id} is ${end}: cancel it, or wait for its end`);
  const user = openUserOf(state, job.spec);
  if (user !== null) return refused('WRONG_STATE', `job ${id} is still needed: ${user}, and has not ended`);
  state.jobs.evictJob(id, state.emit);
  for (const mark of marks) state.endedJobs.add(mark, end, namespace);
  return OK;
}

/** Says which open job needs this one, and why. Returns null if none does. */
function openUserOf(state: State, { id, namespace }: JobSpec): string | null {
  for (const { spec, waitsFor } of state.jobs.newest(null, { namespace, states: ['pending', 'running', 'paused'] })) {
    if (waitsFor === id) return `job ${spec.id} waits for it`;
    const input = spec.inputName?.toLowerCase() ?? '';
    // Compare by prefix, because the name of a result may contain an abbreviated job id.
    const isReader = input.endsWith(RESULT_SUFFIX) && id.startsWith(input.slice(0, -RESULT_SUFFIX.length));
    if (isReader) return `job ${spec.id} reads its result`;
  }
  return null;
}
