/**
 * Keeps the values of jobs without an edition (state/model/upgrade/former-values.ts) from changing the result of their code.
 */

import { PolarisError } from '../../../base/errors.ts';
import { SINCE } from '../../../base/protocol.ts';
import { fieldDifferences } from '../../../protocol/api/job-fields.ts';
import type { NodeApi } from '../../../protocol/interfaces/node-api.ts';
import { dependsOnEdition } from '../../../state/model/edition.ts';
import type { JobCode } from '../../../state/model/job-code.ts';
import { canonicalJson } from '../../../state/model/job-spec.ts';
import type { JobTypeInfo } from '../../../state/model/job-type.ts';
import type { JobSpec } from '../../../state/model/job-types.ts';
import { declaresPlainValues } from '../../../state/model/upgrade/former-values.ts';
import { requireProtocol } from '../../request/node-calls.ts';
import type { CheckedJob } from '../../request/request-schema.ts';

/**
 * Refuses a new job that would get Arrow's views without having asked for them, because a member lacks editions.
 * @throws PolarisError as `refusalBefore`
 */
export function checkValuesKnown(
  api: Pick<NodeApi, 'refusalBefore'>,
  { input }: Pick<CheckedJob, 'input'>,
  type: JobTypeInfo | undefined,
): void {
  if (type === undefined || !dependsOnEdition(type, input !== null)) return;
  const needs = `the plain values of the job type "${type.name}" need protocol version ${SINCE.editions}`;
  requireProtocol(api, SINCE.editions, `${needs}, unless it declares \`static arrowValues = true\`; `);
}

/**
 * Refuses new code that has dropped the field by which its job gets plain values.
 * @throws PolarisError WRONG_STATE
 */
export function checkValuesKept({ id, edition, code }: JobSpec, { traits }: JobCode): void {
  if (edition !== undefined || code === undefined || !declaresPlainValues(code.traits)) return;
  if (declaresPlainValues(traits) || traits.arrowValues) return;
  throw new PolarisError(
    'WRONG_STATE',
    `job ${id} is from before the upgrade, so its code must keep \`static plainValues = true\` until the job has ended`,
  );
}

/** A job that reuses the rows of a job without an edition, and runs the same code, gets the same values. */
export function withValuesOf(previous: JobSpec | undefined, spec: JobSpec): JobSpec {
  const isSameCode = spec.code !== undefined && spec.code.version === previous?.code?.version;
  if (!isSameCode || previous?.edition !== undefined) return spec;
  const { edition: _, ...rest } = spec;
  return rest;
}

/**
 * A job that reuses the rows of a job with sorted keys sorts its own too, if their order counts. Otherwise its outputs
 * could have their columns in another order than the reused ones, and would be refused.
 */
export function withKeyOrderOf(previous: JobSpec, spec: JobSpec): JobSpec {
  if (previous.keepsKeyOrder === true) return spec;
  const metadata = canonicalJson(JSON.parse(spec.metadata));
  if (fieldDifferences(spec.name, JSON.parse(metadata), JSON.parse(spec.metadata), true).length === 0) return spec;
  const { keepsKeyOrder: _, ...rest } = spec;
  return { ...rest, metadata };
}
