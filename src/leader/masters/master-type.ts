/**
 * Finds the code of a job's Master: either a job type installed on the leader, or code that was sent with the job.
 */

import type { Executor, MasterJob } from '../../protocol/interfaces/env.ts';
import { editionOf } from '../../state/model/edition.ts';
import { isSentType } from '../../state/model/job-code.ts';
import { type TypeTraits, typeOf } from '../../state/model/job-type.ts';
import type { JobSpec } from '../../state/model/job-types.ts';

export type LeaderTypes = Pick<Executor, 'types' | 'takesCode'>;

/**
 * Returns the job's type; undefined if it is not installed on the leader, or if it is sent code and the leader runs
 * none.
 */
export function masterTypeOf(spec: JobSpec, { types, takesCode }: LeaderTypes): TypeTraits | undefined {
  return isSentType(spec.name) && takesCode !== true ? undefined : typeOf(spec, types);
}

/** Explains why this leader cannot call the job's Master. `able` names the missing ability, such as "that collects". */
export function noMaster({ name }: JobSpec, able = ''): string {
  if (!isSentType(name)) return `the leader has no Master of the job type "${name}"${able && ` ${able}`}`;
  return `the leader runs no sent code, so it cannot call the Master of "${name}": start it without --no-code, or transfer the leadership`;
}

/**
 * Returns the job's fields for a call of its Master. Sent code is included only if it defines the job type, and not if
 * it is just files for a program.
 */
export function masterJob(spec: JobSpec): MasterJob {
  const { id, name, namespace, metadata, options, code, preparedFields } = spec;
  const sent = code && isSentType(name) && { code };
  return {
    job: id,
    name,
    namespace,
    metadata,
    memoryMb: options.memoryMb,
    ...sent,
    ...editionOf(spec),
    ...(preparedFields && { preparedFields }),
  };
}
