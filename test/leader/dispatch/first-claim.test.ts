/** Which jobs get moving windows. */
import { expect, test } from 'vitest';
import { hasMovingWindow } from '../../../src/leader/dispatch/first-claim.ts';
import { specOf } from '../../state/fixtures.ts';

test('a job whose Master collects keeps a fixed window, since its outputs are not merged', () => {
  const spec = specOf();
  expect([hasMovingWindow(spec), hasMovingWindow({ ...spec, collects: true })]).toEqual([true, false]);
});
