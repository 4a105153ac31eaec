import { expect, test } from 'vitest';
import { Job } from '../../../src/state/job/job.ts';
import { NO_ANNOTATIONS } from '../../../src/state/model/annotations.ts';
import { BlobReferences } from '../../../src/state/model/blob-references.ts';
import type { JobSpec } from '../../../src/state/model/job-types.ts';
import { fillOptions } from '../../../src/state/model/options.ts';
import { encodeRuns } from '../../../src/state/model/selection.ts';
import { coveredEnd, hasAllOutputs } from '../../../src/state/partitions/positions.ts';
import { grantLease } from '../../../src/state/transitions/grants.ts';
import { endLease } from '../../../src/state/transitions/lease-end.ts';
import { skipInPartitions } from '../../../src/state/transitions/resume.ts';

/** A job with the points 0, 10, 20 and 30, of which the first two have failed together and the others are covered. */
function failedJob(): Job {
  const spec: JobSpec = {
    ...{ id: 'job', name: 'totals', start: 0, end: 31, metadata: '{}', namespace: 'default', partitions: 1 },
    ...{ exposure: 'window', overseen: false, input: null, inputName: null, collects: false },
    options: fillOptions({ maxAttempts: 1, tolerate: '100%' }),
    points: encodeRuns([{ start: 0, end: 31, step: 10 }]),
  };
  const context = { blobs: new BlobReferences(), protocol: 1, emit: () => {}, hasRoomForFailures: () => false };
  const job = new Job(spec, NO_ANNOTATIONS, 0, context);
  for (const epoch of [1, 2]) {
    grantLease(job, {
      epoch,
      worker: 'w1',
      incarnation: 1,
      size: 2,
      retry: null,
      overGaps: true,
      isAlone: false,
      at: 0,
    });
  }
  endLease(job, { how: 'complete', error: '', epoch: 2, cursor: 31, begun: 31, outputs: [] }, 0);
  endLease(job, { how: 'fail', error: 'it threw', epoch: 1, cursor: 0, begun: 0, outputs: [] }, 0);
  expect(job.failed).toMatchObject([{ start: 0, end: 11 }]);
  return job;
}

test('partitions pass the gap between failed points that are skipped one by one', () => {
  const job = failedJob();
  for (const start of [0, 10]) expect(skipInPartitions(job, { start, end: start + 1 }, 0)).toBeNull();
  expect(hasAllOutputs(job)).toBe(true);
  expect(coveredEnd(job)).toBe(31);
});

test('a gap between failed points has nothing to skip', () => {
  const job = failedJob();
  expect(skipInPartitions(job, { start: 3, end: 5 }, 0)).toBe('no rows there failed');
  expect(job.failed).toMatchObject([{ start: 0, end: 11 }]);
});
