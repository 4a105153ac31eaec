/**
 * Finds the first crash that changes the result of a tested job, from what its runs have emitted. It runs the job's
 * Master, so `checkDelivery` calls it in a thread.
 */

import { tableFromIPC } from 'apache-arrow';
import { textWithCauses } from '../../base/secrets/error-causes.ts';
import type { Value } from '../../data/arrow/column-values.ts';
import { batchesOfRows } from '../../data/rows/row-batches.ts';
import { describeExports, exportedType } from '../../jobtype/exported-type.ts';
import { collectsInOrder } from '../../state/model/job-type.ts';
import { importModule } from '../../worker/jobhost/protocol/job-module.ts';
import type { ResultOrder } from './attempt-threads.ts';
import type { Emitted, SentOutput } from './memory-data.ts';
import { comparableRows, differenceOf } from './result-difference.ts';
import { collectAll } from './tested-master.ts';
import { secretFrom } from './tested-secrets.ts';

const MASTER_ADVICE =
  'state() must return every field that collect() changes, and restore() must set each of them once';
const CLIENT_ADVICE = 'emit the rows of a point before the code asks for the next one';

/** Returns null if no crash changes the result, or if there is no single result without a crash. */
export async function findChange({ module, metadata, secrets, calm, crashed }: ResultOrder): Promise<string | null> {
  const exports = await importModule(module);
  const { declared, master } = exportedType(exports);
  const description = describeExports(exports);
  const resultOf = async (outputs: readonly SentOutput[], restores: boolean): Promise<Value[]> => {
    const emitted = decode(outputs);
    if (master === null || description.collects === null) return comparableRows(emitted.map(({ batch }) => batch));
    const job = {
      job: crypto.randomUUID(),
      metadata: JSON.parse(metadata),
      log: () => {},
      secret: secretFrom(secrets),
    };
    return comparableRows(await collectAll({ declared, master }, emitted, job, () => {}, restores ? () => {} : null));
  };
  // A Master may need fields of its plan, which `checkDelivery` does not run.
  const expected = await resultOf(calm[0], false).catch(() => null);
  if (expected === null) return null;
  const changeIn = async (outputs: readonly SentOutput[], restores = false): Promise<string | null> => {
    try {
      const difference = differenceOf(expected, await resultOf(outputs, restores), collectsInOrder(description));
      if (difference === null) return null;
      return `the result has ${difference.crashed.first[0] ?? 'no row'} instead of ${difference.calm.first[0] ?? 'no row'}`;
    } catch (thrown) {
      return `the Master throws "${textWithCauses(thrown)}"`;
    }
  };
  if ((await changeIn(calm[1])) !== null) return null;
  for (const { when, outputs } of crashed) {
    const change = await changeIn(outputs);
    if (change !== null) return `${change} ${when}: ${CLIENT_ADVICE}`;
  }
  const change = await changeIn(calm[0], true);
  return change && `${change} if the Master is restored after each output: ${MASTER_ADVICE}`;
}

function decode(outputs: readonly SentOutput[]): Emitted[] {
  return outputs.flatMap(({ start, end, rows }) => {
    // Decode a copy, since a Master may modify its batches.
    const batches = rows instanceof Uint8Array ? tableFromIPC(rows.slice()).batches : [...batchesOfRows(() => [rows])];
    return batches.map((batch) => ({ start, end, batch }));
  });
}
