/**
 * The metadata of a plan is JSON. Code that gets all other values back as they were would not expect that.
 */
import { PolarisError } from '../../../base/errors.ts';
import { jsonLossIn } from '../../../base/text/json-loss.ts';

/** @throws PolarisError BAD_PLAN for a value that would arrive as another one */
export function checkPlainMetadata(metadata: unknown): void {
  const loss = jsonLossIn(metadata, 'metadata');
  if (loss !== null) throw new PolarisError('BAD_PLAN', `in the plan, ${loss}`);
}
