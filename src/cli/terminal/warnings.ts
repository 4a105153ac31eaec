/**
 * Warnings of a node go to stderr, so that stdout keeps only the answer.
 */

import { plainText } from '../../protocol/api/message-text.ts';
import type { CliIo } from './io.ts';

export function printWarnings(io: CliIo, { warnings = [] }: { readonly warnings?: readonly string[] }): void {
  for (const warning of warnings) io.stderr.write(`polaris: warning: ${plainText(warning)}\n`);
}
