/**
 * Digests some answers of a job, so that a client can compare two jobs even if different nodes have them.
 *
 * The digest is a sum over the result rows, so it does not depend on how they are divided into outputs.
 */
import { hash } from 'node:crypto';
import type { RangeJson } from '../../protocol/api/jobs.ts';
import { withoutExact } from '../rows/exact-rows.ts';
import { plainReader } from '../rows/input-values.ts';
import { NO_ROW } from './match-rows.ts';
import type { Matched } from './reuse-plan.ts';
import { type EarlierAnswers, placedAnswers } from './reused-outputs.ts';
import { nestedText } from './row-digests.ts';
import { DONE } from './row-states.ts';

/** @param positions ascending ranges of new rows. @throws as `placedAnswers` */
export async function digestAnswers(
  { states, sources }: Matched,
  earlier: Pick<EarlierAnswers, 'blobStore' | 'outputs' | 'pointColumns'>,
  positions: readonly RangeJson[],
  signal: AbortSignal,
): Promise<string> {
  const targets = new Int32Array(states.length).fill(NO_ROW);
  for (const [start, end] of positions) {
    for (let point = start; point < Math.min(end, sources.length); point++) {
      if (states[sources[point]!] === DONE) targets[sources[point]!] = point;
    }
  }
  let sum = 0n;
  const whole = [{ start: 0, end: sources.length }];
  for await (const [, batch] of placedAnswers(earlier, targets, whole, null, signal)) {
    const { schema, data, numRows } = withoutExact(batch);
    const columns = schema.fields.map((field, at) => ({
      name: field.name,
      read: plainReader(field, data.children[at]!),
    }));
    for (let row = 0; row < numRows; row++) {
      const text = nestedText(Object.fromEntries(columns.map(({ name, read }) => [name, read(row)])));
      sum += BigInt(`0x${hash('sha256', text)}`);
    }
  }
  return hash('sha256', String(sum));
}
