/**
 * Converts the state in a backup to the initial state of a new cluster.
 *
 * Workers of the old cluster may still be running, and the new cluster has no contact to them. All workers therefore
 * count as lost: their leases end, and all points that they were allowed to start count as touched. Unfinished jobs are
 * paused, because only the operator knows what happened after the backup was taken. They also get a mark, so that their
 * proof counts all points that the old cluster may have run since.
 *
 * Invariants:
 * - covered points stay covered, and finished jobs keep their points, unless their data is missing (lost-outputs.ts);
 * - no lease and no worker remains;
 * - every epoch of the new cluster is higher than all epochs of the old one.
 */

import { assert, InvariantError } from '../base/assert.ts';
import { PolarisError } from '../base/errors.ts';
import { EPOCHS_PER_ENTRY } from '../base/limits.ts';
import { PROTOCOL_MIN } from '../base/protocol.ts';
import type { BlobHash } from '../base/tables/handle.ts';
import type { LogIndex } from '../base/types.ts';
import { encodeCommand } from './commands/table.ts';
import { Job, type JobImage } from './job/job.ts';
import { handlesOf } from './job/job-blobs.ts';
import { copyOfJob } from './job/job-fields.ts';
import { isFinished } from './job/job-lifecycle.ts';
import { withoutLostOutputs } from './lost-outputs.ts';
import { BlobReferences } from './model/blob-references.ts';
import { isEndedByMaster } from './model/early-end.ts';
import { isPausedFor, REASONS } from './model/reasons.ts';
import { countIn, countOf, pointsOf } from './model/selection.ts';
import { qualified } from './namespaces/namespace.ts';
import { decodeState, encodeState, type StateImage } from './registries/state-snapshot.ts';
import { StateMachine } from './state-machine.ts';
import { Stream } from './streams/stream.ts';
import { expireLease } from './transitions/lease-end.ts';

/**
 * The log of a restored cluster begins this far after the index of the backup, so that its epochs are higher than any
 * granted after the backup. At 10,000 entries per second, that many entries take five days; such a cluster is backed up
 * more often.
 */
export const RESTORE_INDEX_GAP = 2 ** 32;

/** The blobs that the state refers to and that the new cluster will not have. */
export interface AbsentBlobs {
  readonly missing: ReadonlySet<BlobHash>;
  /**
   * The missing blobs that the backup should have contained. Only these affect a finished job, because a backup may
   * omit the data of finished jobs on purpose.
   */
  readonly lost: ReadonlySet<BlobHash>;
}

const NONE_ABSENT: AbsentBlobs = { missing: new Set(), lost: new Set() };

/**
 * Returns the first log index of the new cluster, for a backup taken at `index`.
 * @throws PolarisError BAD_BACKUP
 */
export function restoredIndex(index: LogIndex): LogIndex {
  const first = index + RESTORE_INDEX_GAP;
  // Require room for a second gap, so that the new cluster can be restored later too.
  if (Number.isSafeInteger((first + RESTORE_INDEX_GAP) * EPOCHS_PER_ENTRY)) return first;
  throw new PolarisError('BAD_BACKUP', `index ${index} is too high for a restore: no larger epochs are left`);
}

/**
 * @param at timestamp of the old leader when the backup was taken.
 * @returns the snapshot of the new state, to be restored at `restoredIndex(index)` or above.
 * @throws PolarisError LOG_DAMAGED when the backup cannot be decoded or violates an invariant.
 */
export function restoreState(index: LogIndex, table: Uint8Array, at: number, absent = NONE_ABSENT): Uint8Array {
  // Loading the backup checks all its invariants, because it may have been damaged in transit.
  const loaded = new StateMachine();
  loaded.restore(index, table);
  // Raise an old format as a leader would, since it cannot store what the restore records.
  loaded.apply(index + 1, encodeCommand({ kind: 'set-protocol', protocol: PROTOCOL_MIN }));
  const restored = encodeState(withoutWorkers(decodeState(loaded.snapshot()), at, absent));
  checkRestored(index, restored);
  return restored;
}

function withoutWorkers(image: StateImage, at: number, { missing, lost }: AbsentBlobs): StateImage {
  const streams = new Map(image.streams.streams.map((one) => [one.name, new Stream(one, new BlobReferences())]));
  const settled = image.jobs.map((job) => {
    const { stream, namespace, inputName } = job.spec;
    // This lookup always succeeds for an open job, because a stream cannot be removed while a job processes it.
    const source = stream === undefined ? undefined : streams.get(qualified(namespace, inputName ?? ''));
    const stopped = withoutLeases(job, source, at);
    const gone = isFinished(job.state) ? lost : missing;
    if (gone.size === 0) return stopped;
    const end = source?.isSealed === false ? null : (source ?? job.spec).end;
    return withoutLostOutputs(stopped, { isLost: ({ hash }) => gone.has(hash), at, end });
  });
  const jobs = settled.map((job, place) => marked(job, unrecordedPoints(image.jobs[place]!), missing));
  const wasFinished = new Set(image.finished);
  const finished = [...image.finished];
  // Append the jobs that the restore has finished, such as those that only lacked a final report.
  jobs.forEach((job, place) => {
    if (isFinished(job.state) && !wasFinished.has(place)) finished.push(place);
  });
  // Schedules stay off until the operator sets them again.
  const schedules = image.schedules.map((schedule) => ({ ...schedule, nextAt: null }));
  return { ...image, jobs, finished, workers: [], schedules };
}

/**
 * Returns how many points the old cluster may have run after the backup: every point that was not done, including those
 * that a plan or a stream may have added.
 */
function unrecordedPoints({ spec, state, frontier, coverage, uncertain, master }: JobImage): number {
  if (state === 'done' && isEndedByMaster({ master })) return 0;
  if (state === 'cancelled' || (isFinished(state) && spec.continuedBy !== undefined)) return 0;
  if (spec.awaits === 'plan') return Number.MAX_SAFE_INTEGER;
  const points = pointsOf(spec);
  const undone = countOf(uncertain, points);
  // Use the frontier for a finished job over a stream, because its specification has no real end.
  const end = isFinished(state) && spec.stream !== undefined ? frontier : spec.end;
  return points.count(spec.start, end) - countIn(points, coverage) + undone;
}

function marked(job: JobImage, unrecorded: number, missing: ReadonlySet<BlobHash>): JobImage {
  const points = Math.min((job.spec.restored?.points ?? 0) + unrecorded, Number.MAX_SAFE_INTEGER);
  const lacksData = missing.size > 0 && [...handlesOf(job)].some(({ hash }) => missing.has(hash));
  // Mark even a finished at-most-once job. The old cluster may have run a successor of it, whose rows a new successor
  // would repeat.
  const isMarked = points > 0 || lacksData || job.spec.options.delivery === 'at-most-once';
  if (!isMarked && job.spec.restored === undefined) return job;
  return { ...job, spec: { ...job.spec, restored: { points, lacksData, isInherited: false } } };
}

function withoutLeases(image: JobImage, source: Stream | undefined, at: number): JobImage {
  // Mark a failed at-most-once job as restored, so that a retry does not repeat points that the old cluster may already
  // have retried.
  if (image.state === 'failed' && image.spec.options.delivery === 'at-most-once')
    return { ...image, reason: REASONS.restored };
  if (isFinished(image.state)) return image;
  const context = {
    blobs: new BlobReferences(),
    protocol: PROTOCOL_MIN,
    emit: () => {},
    hasRoomForFailures: () => false,
  };
  const job = Job.restore(image, context, source);
  for (const { epoch } of image.tasks) expireLease(job, epoch, null, at);
  job.disown();
  const { overstated, wereRefused, forgiven, firstFailures, tasks } = job;
  const after: JobImage = { ...copyOfJob(job), tasks, overstated, wereRefused, forgiven, firstFailures };
  // Keep the pause of a job that has nothing left to run, because only the resume of that pause finishes it.
  const isOver = job.finished || (job.isWorked && isPausedFor(job, 'missingPaths'));
  return isOver ? after : { ...after, state: 'paused', reason: REASONS.restored };
}

/** Decodes the new snapshot and checks it, so that the check covers exactly what the new cluster will load. */
function checkRestored(index: LogIndex, restored: Uint8Array): void {
  const table = new StateMachine();
  try {
    table.restore(restoredIndex(index), restored);
  } catch (cause) {
    throw new InvariantError('the restored state can be read', { cause });
  }
  for (const job of table.jobs()) {
    assert(job.tasks.length === 0, 'a restored job has no lease');
    assert(isFinished(job.state) || job.state === 'paused', 'an unfinished job is restored as paused');
  }
  assert([...table.workers()].length === 0, 'the restored state has no worker');
  assert(table.appliedIndex >= index + RESTORE_INDEX_GAP, 'new epochs are higher than all old ones');
}
