/** What a run prints of the lines of its tasks, and of its errors at the end. */

import { expect, test } from 'vitest';
import { RepeatFilter } from '../../../src/cli/run/repeat-filter.ts';
import type { JobJson } from '../../../src/protocol/api/jobs.ts';
import type { OutputLineJson } from '../../../src/protocol/api/output-lines.ts';

const OVER_ROWS = { input: { dataset: 'rows' } } as JobJson;
const FRAME = '    at score (score.ts:1:5)';

function message(lines: string, fields: Partial<OutputLineJson> = {}): readonly OutputLineJson[] {
  const line = { time: '', start: 0, end: 1, attempt: 1, epoch: 1, worker: 'w', stream: 'log' } as const;
  return lines.split('\n').map((text) => ({ ...line, ...fields, text }));
}

test('each distinct error of a function is printed once, with its rows counted from 1', () => {
  const filter = new RepeatFilter(OVER_ROWS);
  const printed = ['point 1: Error: no user 7', 'point 3: Error: no user 9', 'points 4:8: Error: too long'].flatMap(
    (head) => filter.pass(message(`${head}\n${FRAME}`)),
  );
  expect(printed).toEqual(['row 2: Error: no user 7', FRAME, 'rows 5 to 8: Error: too long', FRAME]);
});

test('the trace of a job type is printed once for all its points', () => {
  const filter = new RepeatFilter(OVER_ROWS);
  const printed = [0, 1].flatMap((start) => filter.pass(message(`Error: no\n${FRAME}`, { start })));
  expect(printed).toEqual(['Error: no', FRAME]);
});

test('the points of a range keep their values', () => {
  const [head] = new RepeatFilter({ input: null }).pass(message(`point -1: Error: no\n${FRAME}`));
  expect(head).toBe('point -1: Error: no');
});

test("the user's own lines pass unchanged, unless an earlier attempt at their row has printed them", () => {
  const filter = new RepeatFilter(OVER_ROWS);
  expect(filter.pass(message('point 0: ok\npoint 0: ok'))).toEqual(['point 0: ok', 'point 0: ok']);
  expect(filter.pass(message('point 0: ok\nnew', { attempt: 2, epoch: 2 }))).toEqual(['new']);
  expect(filter.pass(message('new', { start: 1, attempt: 2, epoch: 3 }))).toEqual(['new']);
});

test('an uncertain row is named without what its program has printed', () => {
  const filter = new RepeatFilter(OVER_ROWS);
  filter.pass(message('no', { stream: 'stdout' }));
  const printed = filter.pass(message('point 0 is uncertain: exit 2: stdout: no'));
  expect(printed).toEqual(['row 1 is uncertain: exit 2 (printed above)']);
});

test('the summary leaves out the text of an error only while that is on the screen', () => {
  const filter = new RepeatFilter(OVER_ROWS);
  filter.pass(message('a.c:\n  unused', { stream: 'stderr' }));
  const errors = ['exit 2: a.c:\n  unused', 'exit 2: used', 'exit 1'];
  expect(errors.map((error) => filter.shorten(error))).toEqual(['exit 2 (printed above)', 'exit 2: used', 'exit 1']);
  filter.pass(message('other\n'.repeat(100)));
  expect(errors.map((error) => filter.shorten(error))).toEqual(errors);
});
