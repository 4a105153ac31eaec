import { expect, test } from 'vitest';
import { HoleTracker } from '../../../src/leader/dispatch/hole-tracker.ts';
import { NO_RANGES } from '../../../src/state/codec/range-shapes.ts';
import type { JobView, Task } from '../../../src/state/model/views.ts';
import { jobId, specOf } from '../../state/fixtures.ts';

const JOB = jobId(1);

/** Completes tasks of these sizes, each of which works so many points. Tells after each whether a probe is wanted. */
function wishes(tasks: readonly (readonly [size: number, worked: number])[], worker = 'w1'): boolean[] {
  const holes = new HoleTracker();
  let frontier = 0;
  return tasks.map(([size, worked], at) => {
    const task = { epoch: at + 1, job: JOB, worker: 'w1', start: frontier } as Task;
    frontier += size;
    holes.reported(task, frontier, size - worked);
    holes.ended(task.epoch, true);
    return holes.wantsProbe(
      { spec: specOf(), returned: [], frontier, doneGaps: NO_RANGES } as unknown as JobView,
      worker,
    );
  });
}

test('code that works a chunk before it skips gets a probe once a larger task has found no more', () => {
  const sizes = [64, 256, 1_024];
  expect(wishes(sizes.map((size) => [size, Math.min(size, 100)]))).toEqual([false, false, true]);
});

test('points that are evenly sparse get no probe', () => {
  const sizes = [1e3, 4e3, 16e3, 16e3, 2e3];
  expect(wishes(sizes.map((size) => [size, size / 1e3]))).not.toContain(true);
});

test('only a worker that has skipped points gets a probe, since others ignore its budget', () => {
  expect([wishes([[16, 0]], 'w1'), wishes([[16, 0]], 'w2')]).toEqual([[true], [false]]);
});
