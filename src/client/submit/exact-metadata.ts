/**
 * Refuses metadata that would not arrive as its author wrote it. The node cannot tell: it gets a Date as a string, and
 * JavaScript has rounded `1234567890123456789` before the SDK gets it.
 */

import { PolarisError } from '../../base/errors.ts';
import { jsonLossIn } from '../../base/text/json-loss.ts';
import { significantDigits } from '../../base/text/json-numbers.ts';

/**
 * An integer beyond 2^53 with at most this many significant digits, such as 1e18, is accepted. A rounded id has more.
 */
const ROUND_DIGITS_MAX = 12;
/** From here on, JavaScript writes a number with an exponent, as a float. */
const INTEGER_TEXT_END = 1e21;

interface Fielded {
  readonly name?: string | undefined;
  readonly metadata?: unknown;
}

/** @throws PolarisError BAD_METADATA */
export function checkExact({ name, metadata }: Fielded, root = 'metadata'): void {
  // These fields become a request, in which a plain loop would send the JSON of a Date or a URL too.
  const converts = (_: object, [, field]: readonly string[]): boolean =>
    name === 'http' || (name === 'sql' && (field === 'http' || field === 'url'));
  const loss = jsonLossIn(metadata, root, { converts, refusalOf });
  if (loss !== null) throw new PolarisError('BAD_METADATA', loss);
}

function refusalOf(value: number): string | null {
  const isUnsafe = Math.abs(value) > Number.MAX_SAFE_INTEGER && Math.abs(value) < INTEGER_TEXT_END;
  const mayBeRounded = isUnsafe && significantDigits(String(value)).length > ROUND_DIGITS_MAX;
  return mayBeRounded ? 'is beyond 2^53 and may have been rounded' : null;
}
