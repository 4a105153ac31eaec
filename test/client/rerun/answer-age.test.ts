import { expect, test } from 'vitest';
import { ANSWERS_SINCE_LABEL, answerAgeText } from '../../../src/rerun/answer-age.ts';
import { jobOf } from '../../cli/fake-io.ts';

test('the age of answers is named from one hour on, and survives a repair', () => {
  const job = jobOf({ startedAt: '2026-01-03T00:00:00Z', progress: { ...jobOf({}).progress, done: 1 } });
  const now = Date.parse('2026-01-03T01:00:00Z');
  expect(answerAgeText(job, now - 1)).toBeNull();
  expect(answerAgeText(job, now)).toBe('the replayed answers are up to 1h old');
  const labels = { [ANSWERS_SINCE_LABEL]: '2026-01-01T00:00:00Z' };
  expect(answerAgeText({ ...job, labels, reused: { job: 'a', points: 1 } }, now)).toContain('2d 1h old');
});
