/**
 * Checks the code with which a job is retried or resumed: the job must be one that could have been submitted with it.
 */
import type { FastifyRequest } from 'fastify';
import { PolarisError } from '../../base/errors.ts';
import type { JobId } from '../../base/types.ts';
import type { CodeReferenceJson } from '../../protocol/api/code.ts';
import type { StampedCode } from '../../state/model/job-code.ts';
import { checkJobChange } from '../access/job-types.ts';
import { findCode, proposeWithCode } from '../code/sent-code.ts';
import type { HttpContext } from '../request/context.ts';
import { findJob } from '../request/find-job.ts';
import { readTable } from '../request/node-calls.ts';
import { tokenOf } from '../request/requester.ts';
import { withoutPlannedFields } from './metadata-change.ts';
import { checkForType, checkFunction } from './type-check.ts';

/**
 * On the leader: calls `commit` with the field `code` of a command, which is absent without a reference.
 *
 * @throws PolarisError FORBIDDEN, BAD_METADATA, BAD_OPTION; as `findCode`
 */
export async function commitWithCode(
  context: HttpContext,
  request: FastifyRequest,
  { id, reference }: { readonly id: JobId; readonly reference: CodeReferenceJson | undefined },
  commit: (field: { readonly code?: StampedCode }) => Promise<unknown>,
): Promise<unknown> {
  if (reference === undefined) return commit({});
  const spec = await readTable(context.api, 'linearizable', (table) => findJob(table, id).spec);
  const { name, options } = spec;
  if (spec.code === undefined) {
    throw new PolarisError('BAD_CODE', `job ${id} was submitted without code, and runs the installed type "${name}"`);
  }
  const token = tokenOf(request);
  if (token !== undefined) checkJobChange(token, spec, context.api);
  const sent = await findCode(context, reference, name);
  if (sent.type !== undefined) {
    const metadata = withoutPlannedFields(spec, sent.type.settable ?? []);
    await checkForType(sent.type, { name, metadata, delivery: options.delivery, memoryMb: options.memoryMb });
    checkFunction(sent.code, metadata, options);
  }
  return proposeWithCode(context, sent, (stamp) => commit({ code: { ...sent.code, stamp } }));
}
