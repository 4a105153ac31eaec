/**
 * What makes two command lines the same run: the work that they describe, and not how fast it is done.
 *
 * Invariant: a key never changes with a release, or a run that is continued after an upgrade would start over. So the fields that are
 * left out are listed here, and do not follow what a job type declares as settable.
 */
import { derivedId } from '../../base/derived-id.ts';
import type { Json } from '../../base/types.ts';
import type { SubmitRequest } from '../../client/polaris-client.ts';
import { canonicalJson } from '../../state/model/job-spec.ts';
import { DEFAULT_NAMESPACE } from '../../state/namespaces/namespace.ts';

interface Tuning {
  /** A job that exists takes new values. */
  readonly settable: readonly string[];
  /** It keeps those of its submit. */
  readonly fixed: readonly string[];
}

/** Fields of bundled job types that say how fast or how patiently the same work is done. */
const TUNING = new Map<string, Tuning>([
  [
    'sql',
    {
      settable: [
        ...['batchSeconds', 'batchRows', 'lockSeconds', 'pauseSeconds', 'wrongRowsMax'],
        ...['window', 'timeZone', 'lagMax', 'replicas', 'lockWaitsMax', 'activeMax', 'waitForVacuum', 'waitWhile'],
      ],
      fixed: [],
    },
  ],
  ['http', { settable: ['status'], fixed: ['concurrency', 'timeoutMs'] }],
]);

export function tuningOf(type: string): Tuning {
  return TUNING.get(type) ?? { settable: [], fixed: [] };
}

/**
 * The key of a run, which is also the id of its first job. It has no user, host or folder: a command that is repeated elsewhere,
 * as in the next pod of a Kubernetes Job, continues on a cluster, and is recognised by the fence of a backfill.
 *
 * Nor has it the version of sent code: the command finds its job after an edit, and changed-code.ts decides what becomes of that.
 *
 * @param input stands for the content of the input; null without one
 */
export function keyOf(request: SubmitRequest, input: string | null, namespace = DEFAULT_NAMESPACE): string {
  const { name, start = null, end = null, points = null, from = null, id = null } = request;
  const { settable, fixed } = tuningOf(name);
  const fields = Object.entries(request.metadata ?? {}).filter(([field]) => ![...settable, ...fixed].includes(field));
  const withCode = request.code === undefined ? [] : ['code'];
  const work: Json = [namespace, name, Object.fromEntries(fields), start, end, points, input, from, id, ...withCode];
  return derivedId('polaris run', canonicalJson(work));
}
