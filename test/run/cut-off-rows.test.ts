/** The last lines of a stopped run, which name the points that were cut off. */

import { expect, test } from 'vitest';
import { cutOffText } from '../../src/cli/run/advice.ts';
import type { EarlierNode } from '../../src/http/request/context.ts';
import type { JobJson } from '../../src/protocol/api/jobs.ts';
import { cutOffRows } from '../../src/run/folder/cut-off-rows.ts';
import { NO_RANGES } from '../../src/state/codec/range-shapes.ts';
import type { JobView, Task } from '../../src/state/model/views.ts';

/** The stop found point 1 overtaken and point 6 in progress. Point 3 had come back before it. */
async function textOf(name: string, metadata: object, delivery = 'at-least-once'): Promise<string> {
  const task = { start: 0, cursor: 6, end: 8, attempts: 0, overtaken: [{ start: 1, end: 2 }] };
  const back = [1, 3, 6].map((start) => ({ start, end: start + 1, touched: start + 1, attempts: 0 }));
  const [returned, uncertain] = delivery === 'at-most-once' ? [[], back] : [back, []];
  const job = {
    spec: { name, metadata: JSON.stringify(metadata), start: 0, end: 8, input: null },
    returned,
    uncertain,
    doneGaps: NO_RANGES,
  };
  const cutOff = await cutOffRows({} as EarlierNode, job as unknown as JobView, [task as unknown as Task]);
  return cutOffText({ options: { delivery } } as JobJson, cutOff);
}

test.each([
  ['at-least-once', 'Cut off'],
  ['at-most-once', 'Cut off and uncertain'],
])('a slow point that later ones have overtaken is named: %s', async (delivery, fate) => {
  expect(await textOf('exec', { perPoint: true }, delivery)).toBe(
    `${fate}, so any files of these 2 points may be half written:\n  points 1, 6\n`,
  );
});

test('backfills and requests are not said to leave files', async () => {
  expect(await textOf('sql', { select: 'SELECT 1', transform: 'f.py:f' })).toContain(
    'so calls for these 2 points may be repeated:',
  );
  expect(await textOf('sql', {})).toBe('');
  expect(await textOf('http', {})).toContain('so requests for these 2 points may have taken effect:');
});
