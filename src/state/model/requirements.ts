/**
 * What the code of a job type requires of a submit: an approval, or, for bundled code, a token that names it.
 *
 * Nodes declare both in their offers, as prefixes of the hash, which all builds pass on. The hash of a runner is any text that
 * its token chose, and declares nothing.
 *
 * Invariant: code does not get a job that was admitted without a requirement which the cluster could not know at the submit.
 */

import { isRunner } from '../../base/runner-id.ts';
import type { NodeId } from '../../base/types.ts';
import { type Coded, isSentType } from './job-code.ts';
import type { JobTypeInfo } from './job-type.ts';
import type { JobSpec, Offer } from './job-types.ts';
import type { StateView, WorkerView } from './views.ts';

const BUNDLED = 'bundled:';
const APPROVED = 'approved:';

export type Requirements = Pick<JobTypeInfo, 'isBundled' | 'approval'>;
type Admitted = Pick<JobSpec, 'name' | 'isOwnType' | 'isUndeclared'>;

/** The offer of a node that has this job type. */
export function offerOf({ name, hash, isBundled, approval }: Pick<JobTypeInfo, 'name' | 'hash'> & Requirements): Offer {
  return { name, hash: `${isBundled === true ? BUNDLED : ''}${approval === true ? APPROVED : ''}${hash}` };
}

/** What the offer of a node declares. */
export function requirementsIn({ hash }: Offer): Required<Requirements> {
  const isBundled = hash.startsWith(BUNDLED);
  return { isBundled, approval: hash.startsWith(APPROVED, isBundled ? BUNDLED.length : 0) };
}

/** The version of the code in an offer; null if a runner has named none. */
export function versionIn({ id }: Pick<WorkerView, 'id'>, offer: Offer): string | null {
  if (isRunner(id)) return offer.hash === '' ? null : offer.hash;
  const { isBundled, approval } = requirementsIn(offer);
  return offer.hash.slice((isBundled ? BUNDLED.length : 0) + (approval ? APPROVED.length : 0)) || null;
}

/** The version of the code with which this worker runs new tasks of the job; null if it is unknown. */
export function versionOn(
  worker: Pick<WorkerView, 'id' | 'offers'>,
  spec: Pick<JobSpec, 'name' | 'code'>,
): string | null {
  if (spec.code !== undefined) return spec.code.version;
  const offer = worker.offers.find(({ name }) => name === spec.name);
  return offer === undefined ? null : versionIn(worker, offer);
}

/** None for a runner, and for a worker without the job type. */
export function requirementsOf({ id, offers }: Pick<WorkerView, 'id' | 'offers'>, name: string): Requirements {
  const offer = isRunner(id) ? undefined : offers.find((one) => one.name === name);
  return offer === undefined ? {} : requirementsIn(offer);
}

/**
 * Whether another person must approve jobs of this type. Without access tokens, clients cannot be told apart.
 * @param types those of the leader, which count even if no worker has joined.
 */
export function mustBeApproved(
  name: string,
  types: readonly Pick<JobTypeInfo, 'name' | 'approval'>[],
  table: Pick<StateView, 'tokenCount' | 'asksForApproval'>,
): boolean {
  if (table.tokenCount === 0) return false;
  return types.some((type) => type.name === name && type.approval === true) || table.asksForApproval(name);
}

/** As `mustBeApproved`, also for a job that brings its type. */
export function needsApproval(
  { name, code }: Coded,
  types: readonly Pick<JobTypeInfo, 'name' | 'approval'>[],
  table: Pick<StateView, 'tokenCount' | 'asksForApproval'>,
): boolean {
  return isSentType(name) ? table.tokenCount > 0 && code?.traits.approval === true : mustBeApproved(name, types, table);
}

/** Why code with these requirements must not get the job; null if it may. */
export function exclusionOf({ name, isOwnType, isUndeclared }: Admitted, code: Requirements): string | null {
  if (isOwnType === true && code.isBundled === true) {
    return `the job was submitted for your own job type "${name}", not for the bundled one`;
  }
  if (isUndeclared === true && code.approval === true) {
    return `the job was submitted before a node had declared that "${name}" needs an approval: submit it again`;
  }
  return null;
}

/** Why this worker must not get the job; null if it may. */
export function exclusionFrom(worker: Pick<WorkerView, 'id' | 'offers'>, spec: Admitted): string | null {
  // Asked for each grant, and most jobs have neither mark.
  if (spec.isOwnType !== true && spec.isUndeclared !== true) return null;
  return exclusionOf(spec, requirementsOf(worker, spec.name));
}

/** Why a job type cannot be forgotten yet. */
export function approvalRemains(node: NodeId, name: string): string {
  return `the job type "${name}" of ${node} asks for approvals; restart all nodes with the new code first`;
}
