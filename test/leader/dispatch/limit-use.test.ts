/** The use that a limit shows. */
import { expect, test } from 'vitest';
import { LimitMeter } from '../../../src/leader/dispatch/limit-meter.ts';
import type { JobView } from '../../../src/state/model/views.ts';

const JOB = { spec: { id: 'job' }, controls: { priority: 0, weight: 1 } } as JobView;

test('one call under a rate per hour shows as that rate, for an hour', () => {
  const meter = new LimitMeter({ rates: { requests: { amount: 1, per: 'h' } }, tasks: null }, 0);
  meter.charge(JOB, {}, { requests: 1 }, 0);
  const perHour = (seconds: number) => 3_600 * (meter.use(1_000 * seconds).perSecond.requests ?? Number.NaN);
  for (const seconds of [2, 30, 3_000]) expect(perHour(seconds)).toBeCloseTo(1);
  expect(perHour(4_000)).toBeCloseTo(0);
});
