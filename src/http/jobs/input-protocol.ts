/**
 * The workers that can read the input of a job.
 */
import type { Field } from 'apache-arrow';
import { SINCE } from '../../base/protocol.ts';
import { EXACT_COLUMN } from '../../base/tables/exact-column.ts';
import type { JobSpec } from '../../state/model/job-types.ts';
import type { HttpContext } from '../request/context.ts';

/** Returns the version that a worker needs for the marks of the input's columns; null for any. */
export async function workerProtocolOfInput(
  { api, data }: HttpContext,
  { input, stream }: Pick<JobSpec, 'input' | 'stream'>,
): Promise<number | null> {
  // Any later row of a stream may lack a key.
  if (stream !== undefined) return api.refusalBefore(SINCE.markedValues) === null ? SINCE.markedValues : null;
  if (input === null || data === undefined) return null;
  const [{ openFile }, { hasSheetValues, isOptional }, { isMixed }, { VIEW_TYPE }] = await Promise.all([
    import('../datasets/table-bytes.ts'),
    import('../../data/text/as-written.ts'),
    import('../../data/rows/shown-fields.ts'),
    import('../../data/rows/typed-lists.ts'),
  ]);
  const isMarked = (field: Field): boolean =>
    field.name === EXACT_COLUMN ||
    isOptional(field) ||
    hasSheetValues(field) ||
    isMixed(field) ||
    field.metadata.has(VIEW_TYPE) ||
    (field.type.children ?? []).some(isMarked);
  // The tasks report an unreadable input.
  const file = await openFile(data.blobStore, input).catch(() => null);
  return file?.schema.fields.some(isMarked) === true ? SINCE.markedValues : null;
}
