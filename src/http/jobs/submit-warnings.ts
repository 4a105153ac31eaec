/**
 * The warnings in the response to a request that stores a job. They cover:
 * - a password in clear text on a cluster
 * - a secret placeholder that will not be replaced
 * - input columns that job code may expect in another type
 * - a `parallel` that the job cannot reach
 * - a mistake in the installed job type
 * - the findings of the preflight
 */

import { isRunner } from '../../base/ids/runner-id.ts';
import { programPlaceholderWarnings } from '../../base/secrets/placeholders.ts';
import { abridgedList, headOf } from '../../base/text/cut-text.ts';
import { withoutPasswordFields } from '../../base/text/passwords.ts';
import type { JobId } from '../../base/types.ts';
import { isFunction } from '../../state/model/job-code.ts';
import { BUNDLED_TYPES, LOOP_TYPE, traitsOf } from '../../state/model/job-traits.ts';
import { readsPlainInput, typeOf } from '../../state/model/job-type.ts';
import type { JobSpec } from '../../state/model/job-types.ts';
import type { StateView } from '../../state/model/views.ts';
import { mayShareSlots, SHARING_LEASES_MAX, widthMax } from '../../state/model/width.ts';
import { hasLabels } from '../../state/model/worker-labels.ts';
import { offersFor } from '../../state/namespaces/namespace.ts';
import { typeOfJob } from '../code/sent-code.ts';
import type { HttpContext } from '../request/context.ts';
import type { CheckedJob } from '../request/request-schema.ts';

type Warned = { readonly warnings?: readonly string[] };

const FIELDS_SHOWN = 3;
const PATH_CHARACTERS_SHOWN = 80;
const ADVICE =
  'The log and backups keep it in clear; put it on the workers and write {secret.NAME}: docs/cluster/access.md#secrets';

/** Returns the `warnings` field of a response. `more` holds the leader's warnings, and duplicates are removed. */
export function submitWarnings(context: HttpContext, job: CheckedJob, more: readonly string[] = []): Warned {
  const own = passwordWarnings(context, { metadata: job.metadata, options: job.spec.options });
  const unreplaced = traitsOf(job.spec).runsPrograms ? programPlaceholderWarnings(job.metadata) : [];
  const mistake = typeOfJob(context.api, job)?.warning;
  const ofType = mistake === undefined ? [] : [`${job.spec.name}/${mistake}`];
  const warnings = new Set([...ofType, ...own, ...unreplaced, ...(job.preflight?.warnings ?? []), ...more]);
  return warnings.size === 0 ? {} : { warnings: [...warnings] };
}

/** Warns about the column types of the input. Bundled types and loops convert the values that they need. */
export async function inputWarnings({ api, data }: HttpContext, spec: JobSpec | undefined): Promise<readonly string[]> {
  if (spec?.input == null || data === undefined) return [];
  if (spec.name === LOOP_TYPE || (BUNDLED_TYPES.includes(spec.name) && spec.isOwnType !== true)) return [];
  const [{ openFile }, { functionWarnings, jobTypeWarnings }] = await Promise.all([
    import('../datasets/table-bytes.ts'),
    import('../../data/rows/input-warnings.ts'),
  ]);
  // Ignore an unreadable input: the job is already accepted, and its tasks will report it.
  const file = await openFile(data.blobStore, spec.input).catch(() => null);
  const fields = file?.schema.fields ?? [];
  if (isFunction(spec.code)) return functionWarnings(fields);
  const type = typeOf(spec, api.types);
  // The leader does not know how code that only workers have reads its input.
  if (type === undefined) return [];
  return readsPlainInput(type, spec) ? functionWarnings(fields, 'the job type') : jobTypeWarnings(fields);
}

/** Returns at most one warning, which names the fields, and has no part of their values. */
export function passwordWarnings(
  { ownerSecret }: Pick<HttpContext, 'ownerSecret'>,
  fields: { readonly metadata: unknown; readonly options?: unknown },
): readonly string[] {
  // Only its owner can read the log of a local run.
  if (ownerSecret !== undefined) return [];
  const paths = new Set<string>();
  withoutPasswordFields(fields, (path) => paths.add(headOf(path.join('.'), PATH_CHARACTERS_SHOWN)));
  if (paths.size === 0) return [];
  return [`there seems to be a password in ${abridgedList([...paths], FIELDS_SHOWN)}. ${ADVICE}`];
}

/**
 * Warns if the job cannot reach its `parallel`. Without workers there is no warning, since the job's reason then says
 * what it waits for.
 */
export function parallelWarnings(table: StateView, id: JobId): readonly string[] {
  const job = table.job(id);
  const parallel = job?.controls.parallel ?? null;
  if (job === undefined || parallel === null || job.spec.options.dryRun) return [];
  const { spec, controls } = job;
  const workers = [...table.workers()].filter(
    (worker) => offersFor(worker, spec) && hasLabels(worker.labels, spec.options.requires),
  );
  const slots = workers.reduce((sum, worker) => sum + worker.slots, 0);
  const quota = table.namespace(spec.namespace).quotas.slots;
  const nodes = workers.filter((worker) => !isRunner(worker.id)).length;
  const sharing = mayShareSlots(job) ? nodes * SHARING_LEASES_MAX : 0;
  const room = slots + sharing;
  const tasks = Math.min(room, quota ?? room, controls.maxConcurrency ?? room);
  const { concurrency = 1 } = spec;
  if (nodes === 0 && tasks > 0 && parallel < concurrency)
    return [`no task will run: a runner makes ${concurrency} calls at a time, and parallel allows ${parallel}`];
  const isWide = traitsOf(spec).callPoints !== null && nodes > 0;
  const width = isWide ? widthMax(spec) : concurrency;
  if (tasks === 0 || tasks * width >= parallel) return [];
  const limit =
    tasks === room
      ? `its workers have ${slots} slots`
      : `${tasks === quota ? 'the quota of slots' : 'maxConcurrency'} is ${tasks}`;
  const { commitEvery, taskSize } = spec.options;
  const option = taskSize !== null && taskSize < commitEvery ? `taskSize=${taskSize}` : `commitEvery=${commitEvery}`;
  const alone =
    sharing > 0 && tasks === room ? `a worker runs ${SHARING_LEASES_MAX} beyond its slots` : 'each needs a slot';
  const each = isWide ? `${option} allows ${width} in a slot` : alone;
  return [`only ${tasks * width} will run at a time, not ${parallel}: ${each}, and ${limit}`];
}
