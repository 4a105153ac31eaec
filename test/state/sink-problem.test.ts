import { expect, test } from 'vitest';
import { sinkProblem } from '../../src/state/model/sink-problem.ts';

const MOVING_KEY = 'a row whose place the application changes during the job can be missed or processed twice';

test.each([null, undefined, {}, { details: {} }])('the sink %j has no problem', (sink) => {
  expect(sinkProblem(sink)).toBeNull();
});

test.each([
  ['the check now selects 1 row, which polaris job check lists', true],
  [`copy has only 0 of the 100 rows that the job has inserted; ${MOVING_KEY}`, true],
  [MOVING_KEY, false],
  ['the job may have passed over 1 row inserted between the planned keys; the check selects none', false],
])('a stored warning is a problem only if it reports a loss: %s', (warning, isProblem) => {
  expect(sinkProblem({ details: { warning } })).toBe(isProblem ? warning : null);
});
