/** Generators of the values of partitions that commands and messages share. */
import fc from 'fast-check';
import { type LogName, PARTITIONS_MAX, type Step } from '../../../src/state/model/partition-types.ts';

const natural = fc.maxSafeNat();
const point = fc.maxSafeInteger();
const failure = { start: point, end: point, error: fc.stringMatching(/^[a-zö€ ]{0,40}$/) };

export const partition = fc.nat(PARTITIONS_MAX - 1);
export const partitionNumbers = fc.array(partition, { maxLength: 5 });

function inPartitionOrder<T extends { readonly partition: number }>(item: fc.Arbitrary<T>): fc.Arbitrary<T[]> {
  return fc
    .uniqueArray(item, { maxLength: 3, selector: (one) => one.partition })
    .map((items) => items.toSorted((left, right) => left.partition - right.partition));
}

export const runs = inPartitionOrder(fc.record({ partition, start: natural, end: natural, offset: natural }));

const part = fc.record({
  ...{ partition, epoch: natural, from: point, changes: fc.nat(), results: fc.nat(), keys: natural },
  compactedFrom: fc.option(natural),
  failure: fc.option(fc.record(failure)),
  skipped: fc.option(fc.record({ ...failure, rows: natural })),
});

export const step: fc.Arbitrary<Step> = fc
  .record({ id: natural, to: point, isLast: fc.boolean(), parts: inPartitionOrder(part), stamp: natural })
  .map((some) => {
    const blob = (log: LogName, hash: string) => {
      const rows = some.parts.reduce((sum, one) => sum + one[log], 0);
      return rows === 0 ? null : { hash: hash.repeat(32), bytes: 1_000, rows, schema: hash.repeat(8) };
    };
    return { ...some, changes: blob('changes', 'ab'), results: blob('results', 'cd') };
  });
