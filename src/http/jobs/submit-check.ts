/**
 * The checks of a submit that need no cluster. The node and `polarisd/testing` both run them, so a test cannot pass
 * with a job that every node refuses.
 */

import { PolarisError } from '../../base/errors.ts';
import { METADATA_BYTES_MAX } from '../../base/limits.ts';
import { EACH_MISTAKES } from '../../jobtype/work-mistakes.ts';
import type { NodeApi } from '../../protocol/interfaces/node-api.ts';
import { orderedJson } from '../../state/model/job-spec.ts';
import { exposureOf, type JobTypeInfo } from '../../state/model/job-type.ts';
import type { JobSpec } from '../../state/model/job-types.ts';
import { fillOptions, submittedOptions } from '../../state/model/options.ts';
import { notAPipeline } from '../../state/model/pipelines.ts';
import type { CheckedJob, ParsedJob } from '../request/request-schema.ts';
import { checkUnderstood, rulesOf } from './bundled/bundled-rules.ts';
import { defaultCommitEvery, defaultTaskSize } from './default-sizes.ts';
import { checkForType, checkFunction, deliveryOf } from './type-check.ts';

/** What is known of the job type of a submit. */
export interface KnownType {
  /** The type is undefined if only workers have it. */
  readonly type: JobTypeInfo | undefined;
  /** How the type runs if only runners offer it; null if a node offers it, or if no worker does. */
  readonly onRunners: 'function' | 'pipeline' | null;
  /** Whether one of those runners has no moving windows. */
  readonly hasFixedWindows?: boolean;
  /**
   * The spec that an earlier copy of the request created. Its values that came from the job type are kept, even if this
   * leader has another version of the type, because a repeated request must yield an equal spec.
   */
  readonly before: JobSpec | undefined;
}

/** The part of a spec that follows from the request and the job type. */
type TypedSpec = CheckedJob['spec'] &
  Pick<JobSpec, 'exposure' | 'overseen' | 'collects' | 'partitions' | 'concurrency'>;

/** @throws PolarisError METADATA_TOO_LARGE, BAD_METADATA, BAD_OPTION */
export function checkJob(job: ParsedJob): CheckedJob {
  const { name, options, ...rest } = job;
  const text = orderedJson(job.metadata);
  const bytes = Buffer.byteLength(text);
  if (bytes > METADATA_BYTES_MAX) {
    throw new PolarisError(
      'METADATA_TOO_LARGE',
      `metadata has ${bytes} bytes as JSON, and may have ${METADATA_BYTES_MAX}`,
    );
  }
  const spec = { name, metadata: text, options: fillOptions(options) };
  const hasCommitEvery = options['commitEvery'] !== undefined;
  const hasDelivery = options['delivery'] !== undefined;
  return { ...rest, spec, hasCommitEvery, hasDelivery };
}

/** @throws PolarisError BAD_METADATA, BAD_OPTION, BAD_PLAN, NOT_UNDERSTOOD */
export async function specForType(
  api: Pick<NodeApi, 'refusalBefore'>,
  job: CheckedJob,
  known: KnownType,
): Promise<TypedSpec> {
  const { type, onRunners, before } = known;
  const { concurrency } = before ?? type ?? {};
  const { metadata } = job;
  const spec = concurrency === undefined ? job.spec : { ...job.spec, concurrency };
  if (before === undefined) checkPipeline(spec, known);
  const delivery = (job.hasDelivery ? undefined : before?.options.delivery) ?? deliveryOf(type, job);
  if (concurrency !== undefined && delivery === 'exactly-once')
    throw new PolarisError('BAD_OPTION', EACH_MISTAKES.exactlyOnce);
  if (type !== undefined && before === undefined) {
    checkUnderstood(api, type, metadata);
    rulesOf(type).checkInput?.(job);
    const { checkPlannedFields } = await import('./metadata-check.ts');
    if (job.planned?.metadata !== undefined) checkPlannedFields(type, metadata, job.planned.metadata);
  }
  await checkForType(type, { name: spec.name, metadata, delivery, memoryMb: spec.options.memoryMb });
  if (before === undefined) await rulesOf(type).checkFields?.(job);
  const partitions = (before === undefined ? type?.partitions : before.partitions) ?? null;
  if (partitions === null) checkUnkeyed(spec);
  const submitted = before && submittedOptions(before);
  const claimsByTime = type === undefined && onRunners === 'function' && known.hasFixedWindows !== true;
  const typeDefault = submitted?.commitEvery ?? defaultCommitEvery(type, spec, delivery, claimsByTime);
  const commitEvery = job.hasCommitEvery ? spec.options.commitEvery : typeDefault;
  if (before === undefined) checkFunction(spec.code, metadata, { commitEvery });
  const wasAdapted = submitted?.taskSize === null || spec.options.parallel !== null;
  const taskSize = spec.options.taskSize ?? (wasAdapted ? null : defaultTaskSize(type, spec, commitEvery));
  return {
    ...spec,
    options: { ...spec.options, delivery, commitEvery, taskSize },
    // Offers do not carry the exposure. Functions of runners keep to the window; for other workers 'task' can only
    // overstate what may run twice.
    exposure: before?.exposure ?? (type && exposureOf(type, spec)) ?? (onRunners === 'function' ? 'window' : 'task'),
    overseen: before?.overseen ?? type?.overseen ?? false,
    collects: before?.collects ?? (type?.collects ?? null) !== null,
    ...(partitions !== null && { partitions }),
  };
}

function checkPipeline({ name, options }: CheckedJob['spec'], { type, onRunners }: KnownType): void {
  const mayBeOne = type === undefined ? onRunners !== 'function' : type.isPipeline === true;
  if (options.checkpoints !== null && !mayBeOne) throw notAPipeline(`the job type "${name}"`);
  if (onRunners === 'pipeline' && options.delivery !== 'at-least-once') {
    throw new PolarisError(
      'BAD_OPTION',
      `the pipeline "${name}" does not support ${options.delivery}, only at-least-once`,
    );
  }
}

function checkUnkeyed({ name, options }: CheckedJob['spec']): void {
  const given = (['skipFailed', 'resultMaxAgeMs', 'resultMaxBytes'] as const).find((option) => options[option]);
  if (given === undefined) return;
  throw new PolarisError('BAD_OPTION', `${given} is for job types with partitions, and "${name}" has none`);
}
