/**
 * Mutants of streams: rows that are there twice, and rows that are gone too early.
 */
import { type Mutant, SEEDS, test } from './mutant.ts';

export const STREAMS: readonly Mutant[] = [
  {
    row: 39,
    name: 'a snapshot lacks the producers of streams',
    why: 'An append that is repeated after a restart adds its rows a second time.',
    edits: [
      {
        file: 'src/state/streams/stream-registry.ts',
        find: 'producers: this.#producers.inOrder()',
        replace: 'producers: []',
      },
    ],
    catchers: [
      SEEDS,
      test('test/state/streams/stream-registry.test.ts', 'is known to its producer after a snapshot, and adds no rows'),
    ],
  },
  {
    row: 40,
    name: 'rows of returned and failed ranges are dropped',
    why: 'A job reads rows that no longer exist when it works such a range again.',
    edits: [
      {
        file: 'src/state/job/job.ts',
        find: 'return passedEnd(this, this.spec.start);',
        replace: 'return this.covered.length === 0 ? this.spec.start : this.frontier;',
      },
    ],
    catchers: [
      SEEDS,
      test(
        'test/state/streams/stream-jobs.test.ts',
        'keeps the rows from the first one that it has not finished, also those of returned and failed ranges',
      ),
    ],
  },
];
