/**
 * The job type whose Master the leader calls for a job: its own copy of an installed type, or the code that the job holds.
 */

import type { Executor, MasterJob } from '../../protocol/interfaces/env.ts';
import { isSentType } from '../../state/model/job-code.ts';
import { type TypeTraits, typeOf } from '../../state/model/job-type.ts';
import type { JobSpec } from '../../state/model/job-types.ts';

export type LeaderTypes = Pick<Executor, 'types' | 'takesCode'>;

/** Undefined if the leader lacks the installed type, or takes no sent code. */
export function masterTypeOf(spec: JobSpec, { types, takesCode }: LeaderTypes): TypeTraits | undefined {
  return isSentType(spec.name) && takesCode !== true ? undefined : typeOf(spec, types);
}

/** Why the leader cannot call a Master. Another leader may be able to. @param able what an installed Master would have to do. */
export function noMaster({ name }: JobSpec, able = ''): string {
  if (!isSentType(name)) return `the leader has no Master of the job type "${name}"${able && ` ${able}`}`;
  return `the leader runs no sent code, so it cannot call the Master of "${name}": start it without --no-code, or transfer the leadership`;
}

/** What each call of a Master says about its job. Sent files are for the programs of a job, and not for its Master. */
export function masterJob({ id, name, namespace, metadata, options, code }: JobSpec): MasterJob {
  return { job: id, name, namespace, metadata, memoryMb: options.memoryMb, ...(code && isSentType(name) && { code }) };
}
