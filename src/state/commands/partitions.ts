/**
 * Commands of partitions, and merges of the blobs with the rows of a job.
 */
import { SINCE } from '../../base/protocol.ts';
import { natural, nullable, oneOf, struct } from '../../base/shapes.ts';
import { clippedErrorText, handle, id as job, range } from '../codec/log-shapes.ts';
import { partitionNumbers, runs, step } from '../codec/partition-shapes.ts';
import { late } from '../codec/range-shapes.ts';
import { at, clientCommand, command } from './row.ts';
import { session } from './workers.ts';

const since = SINCE.partitions;

export const PARTITION_COMMANDS = {
  /** The index of this entry becomes the epoch of these partitions. Without an owner, they wait for one. */
  'assign-partitions': command({
    number: 54,
    since,
    fields: { at, job, partitions: partitionNumbers, owner: nullable(struct(session)) },
  }),
  /** Commits position, changed keys and result rows of each partition whose epoch and position are current. */
  step: command({ number: 55, since, fields: { at, job, step } }),
  /** The job pauses, because its partitions cannot run. */
  'partitions-failed': command({ number: 56, since, fields: { at, job, error: clippedErrorText } }),
  /** One blob replaces the chunks of a log with the ids `first` to `last`. */
  'merge-partitions': clientCommand({
    number: 57,
    since,
    fields: { at, job, log: oneOf('changes', 'results'), first: natural, last: natural, runs, handle, stamp: natural },
    scope: { job: 'job' },
    audit: null,
  }),
  /**
   * One blob replaces the outputs from the one that starts at `start` to the one that ends at `end`; or the one
   * with this range, and its late outputs that begin at the points of `late`.
   */
  'merge-outputs': clientCommand({
    number: 59,
    since,
    fields: { at, job, ...range, handle, stamp: natural, late },
    scope: { job: 'job' },
    audit: null,
  }),
  /** The job pauses, because a merge that it waits for cannot be made. */
  'merge-failed': clientCommand({
    number: 86,
    since: SINCE.manyFailures,
    fields: { at, job, error: clippedErrorText },
    scope: { job: 'job' },
    audit: null,
  }),
};
