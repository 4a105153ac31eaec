/**
 * Namespaces: each job, schedule and dataset belongs to one, and so does each runner.
 *
 * The state knows a schedule, a dataset or a runner of the namespace `default` by its plain name, as before there were
 * others, and one of another namespace as `namespace/name`. No plain name has a slash.
 */

import { SINCE } from '../../base/protocol.ts';
import { isRunner } from '../../base/runner-id.ts';
import type { NodeId } from '../../base/types.ts';
import { type Coded, neededOffers } from '../model/job-code.ts';
import type { JobSpec } from '../model/job-types.ts';
import type { WorkerView } from '../model/views.ts';

export const DEFAULT_NAMESPACE = 'default';
/** Stands for all namespaces where an administrator reads. */
export const ALL_NAMESPACES = '*';
/** A part of the id of each runner, which may have 64 characters. */
export const NAMESPACE_LENGTH_MAX = 32;

const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]*$/;
const SEPARATOR = '/';

/** 1 to 32 of `A-Z a-z 0-9 . _ -`, starting with a letter or a digit. */
export function isNamespace(text: string): boolean {
  return text.length <= NAMESPACE_LENGTH_MAX && NAME.test(text);
}

/** The name by which the state knows what the namespace calls `name`. One with a slash stands for nothing in any namespace. */
export function qualified(namespace: string, name: string): string {
  const isPlain = namespace === DEFAULT_NAMESPACE && !name.includes(SEPARATOR);
  return isPlain ? name : `${namespace}${SEPARATOR}${name}`;
}

/** The namespace and the plain name in a name that the state knows. */
export function partsOf(known: string): { readonly namespace: string; readonly name: string } {
  const end = known.indexOf(SEPARATOR);
  if (end < 0) return { namespace: DEFAULT_NAMESPACE, name: known };
  return { namespace: known.slice(0, end), name: known.slice(end + 1) };
}

/** The namespace against whose share an item of this one counts. Older versions evict as if there were only one. */
export function accountOf(namespace: string, protocol: number): string {
  return protocol < SINCE.shares ? DEFAULT_NAMESPACE : namespace;
}

/** Null for a node, which runs tasks of all namespaces. */
export function namespaceOfWorker(id: NodeId): string | null {
  return isRunner(id) ? partsOf(id.slice(1)).namespace : null;
}

/** Whether the worker may run jobs of the namespace. */
export function servesNamespace(worker: NodeId, namespace: string): boolean {
  return (namespaceOfWorker(worker) ?? namespace) === namespace;
}

/** Whether the worker has slots, and offers what the job runs to its namespace. */
export function offersFor(worker: WorkerView, spec: Coded & Pick<JobSpec, 'namespace'>): boolean {
  return worker.slots > 0 && servesNamespace(worker.id, spec.namespace) && offersCode(worker, spec);
}

/** Whether the worker has the job type, or takes the code of the job. A runner takes none, whatever it offers. */
export function offersCode({ id, offers }: Pick<WorkerView, 'id' | 'offers'>, job: Coded): boolean {
  if (job.code !== undefined && isRunner(id)) return false;
  return neededOffers(job).every((needed) => offers.some(({ name }) => name === needed));
}

/** The path of a request that concerns this namespace. */
export function pathIn(namespace: string, path: string): string {
  return `${path}${path.includes('?') ? '&' : '?'}namespace=${encodeURIComponent(namespace)}`;
}
