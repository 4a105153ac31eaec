/**
 * Mutants of keyed state: rows that count twice, never or out of order, and keys that cannot be read any more.
 */
import { type Mutant, SEEDS } from './mutant.ts';

const TABLE = 'src/state/partitions/partition-table.ts';
const HOLDER = 'src/worker/core/partition-holder.ts';

export const PARTITIONS: readonly Mutant[] = [
  {
    row: 44,
    name: 'a partition keeps its epoch when it moves',
    why: 'It has two owners: the steps of the old one still count.',
    edits: [
      {
        file: TABLE,
        find: '{ ...known, owner, epoch }',
        replace: '{ ...known, owner, epoch: known.owner === null ? epoch : known.epoch }',
      },
    ],
    catchers: [SEEDS],
  },
  {
    row: 45,
    name: 'the start of a step is not compared with the position',
    why: 'A step that is committed a second time adds its rows again.',
    edits: [{ file: TABLE, find: 'known.position !== part.from || ', replace: '' }],
    catchers: [SEEDS],
  },
  {
    row: 46,
    name: 'a new owner takes over without the last changes',
    why: 'What the old owner committed during the move is missing in all later totals.',
    edits: [
      { file: HOLDER, find: 'slicesOf(part.slices, ', replace: "slicesOf(basis === 'present' ? [] : part.slices, " },
    ],
    catchers: [SEEDS],
  },
  {
    row: 47,
    name: 'outputs are released below the largest position',
    why: 'Partitions that are behind never get these rows.',
    edits: [
      {
        file: 'src/state/apply/partitions.ts',
        find: 'releaseBelow(smallestPosition(table.view))',
        replace: 'releaseBelow(Math.max(...table.view.list.map(({ position }) => position)))',
      },
    ],
    catchers: [SEEDS],
  },
  {
    row: 48,
    name: 'owners apply outputs as they are committed',
    why: 'Positions pass the rows of a slower task, so the result depends on the speed of the workers.',
    edits: ['src/leader/partitions/orders.ts', TABLE].map((file) => ({
      file,
      find: 'const end = coveredEnd(job);',
      replace: 'const end = job.covered.at(-1)?.end ?? coveredEnd(job);',
    })),
    catchers: [SEEDS],
  },
  {
    row: 49,
    name: 'a merge also replaces the chunks that were committed meanwhile',
    why: 'The keys and results of the last steps are lost.',
    edits: [
      {
        file: 'src/state/partitions/partition-log.ts',
        find: 'toSpliced(at, replaced.length, ',
        replace: 'toSpliced(at, chunks.length, ',
      },
    ],
    catchers: [SEEDS],
  },
  {
    row: 50,
    name: 'a step that was not committed is not undone',
    why: 'Its rows count twice when the step is taken again.',
    edits: [{ file: HOLDER, find: "memory.pending === null ? 'present' : 'undone'", replace: "'present'" }],
    catchers: [SEEDS],
  },
  {
    row: 51,
    name: 'a changelog is trimmed before all partitions have reached its compaction',
    why: 'A read at the smallest position lacks keys.',
    edits: [{ file: TABLE, find: ' || known.compaction.position > least', replace: '' }],
    catchers: [SEEDS],
  },
];
