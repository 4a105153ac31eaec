/**
 * The option `taskSize` of a job whose submit has none.
 */
import type { JobTypeInfo } from '../../state/model/job-type.ts';
import type { JsonObject } from '../request/request-schema.ts';

/**
 * The idempotency key of a chunk of `http` names its edges, and no chunk crosses the edge of a task. Adapted sizes differ after a
 * restart, and so would the keys. So a task has the chunks that are sent at a time: it begins them at once, and is then not split.
 *
 * @param metadata matches the schema of the type
 * @returns null if the leader adapts the size
 */
export function defaultTaskSize(
  type: JobTypeInfo | undefined,
  { chunk, concurrency }: JsonObject,
  commitEvery: number,
): number | null {
  if (type?.isBundled !== true || type.name !== 'http' || typeof chunk !== 'number' || chunk <= 1) return null;
  const calls = Math.min(typeof concurrency === 'number' ? concurrency : 1, Math.floor(commitEvery / chunk));
  return Math.max(1, calls) * chunk;
}
