/**
 * The rules of the buffer pool.
 */
import { type Mutant, test } from './mutant.ts';

const FIRST_ROW = 480;
const TESTS = 'test/data/blobs/cluster/reused-buffers.test.ts';
const RELAY = test(
  TESTS,
  'an upload, the inputs and outputs of its tasks, and their result have the right values on every node',
);
const REST = test(TESTS, 'the rest of a batch that is kept for the next task has the right values');
const MASTER = test(TESTS, 'a Master may keep its batches');
const CHANGED = test(TESTS, 'an output that changes while it is read is an error');

// biome-ignore format: one rule per line
const RULES = [
  ['a lent batch waits for the next one', 'arrow/batch-joiner.ts', ' || hasLent(batch.data)', '', RELAY],
  ['the rest of a lent batch is kept', 'blobs/last-batches.ts', 'hasLent(batch.data)', 'false', REST],
  ['a reader passes on lent memory unasked', 'arrow/sources.ts', '!isLent(this.#rest)', 'true', MASTER],
  ['an output may change while it is stored', 'blobs/task-blobs.ts', '(await handle.stat()).mtimeMs', 'before.mtimeMs', CHANGED],
] as const;

export const BUFFERS: readonly Mutant[] = RULES.map(([name, file, find, replace, catcher], at) => ({
  row: FIRST_ROW + at,
  name,
  why: 'A row gets the bytes of another.',
  edits: [{ file: `src/data/${file}`, find, replace }],
  catchers: [catcher],
}));
