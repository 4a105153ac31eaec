/**
 * The position of an attempt when its thread is terminated while it seals a segment.
 */
import { expect, test } from 'vitest';
import { ThreadAttempt } from '../../../src/worker/jobhost/process/job-thread.ts';
import { SharedProgress } from '../../../src/worker/jobhost/protocol/shared-progress.ts';

function attemptAt(progress: SharedProgress): ThreadAttempt {
  return new ThreadAttempt({ epoch: 7, cursor: 0 } as never, {} as never, { cell: 0, progress }, {} as never);
}

test('a sealed segment counts although the thread did not release its points', () => {
  const progress = SharedProgress.create(0, 10, 10, Number.POSITIVE_INFINITY);
  progress.hold(0);
  progress.begin(5);
  progress.acknowledge(5);
  progress.seal();
  const attempt = attemptAt(progress);
  expect(attempt.position()).toMatchObject({ cursor: 0 });
  attempt.sealed(5);
  expect(attempt.position()).toEqual({ epoch: 7, cursor: 5, begun: 5 });
});

test('a sealed segment counts although the message about the next one is lost', () => {
  const progress = SharedProgress.create(0, 10, 10, Number.POSITIVE_INFINITY);
  progress.begin(8);
  progress.acknowledge(8);
  progress.seal();
  progress.seal();
  const attempt = attemptAt(progress);
  attempt.sealed(5);
  expect(attempt.position()).toEqual({ epoch: 7, cursor: 5, begun: 8 });
});
