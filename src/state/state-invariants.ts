/**
 * The invariants of the state machine, checked in full over its public view.
 *
 * The running checks in `Job` compare only sums. This module checks every range and reference, at a cost proportional
 * to the size of the state. It runs on restored snapshots, and in tests and the simulator after each command.
 */

import { assert } from '../base/assert.ts';
import { Pool, totalOf } from '../base/collections/pool.ts';
import { firstAfter } from '../base/collections/search.ts';
import {
  DATASETS_MAX,
  OPEN_RANGES_MAX,
  OUTPUTS_HELD_MAX,
  REEXECUTED_RANGES_MAX,
  REEXECUTED_WORKERS_MAX,
  SCHEDULES_MAX,
  UNCERTAIN_RANGES_MAX,
  UNTOLD_RUNS_MAX,
} from '../base/limits.ts';
import { atOnce, type Steps } from '../base/pacing/steps.ts';
import type { BlobHash } from '../base/tables/handle.ts';
import type { Range } from '../base/types.ts';
import { blobOwners } from './blob-owners.ts';
import { MANY_FAILED_RANGES_MAX } from './job/failed-ranges.ts';
import { isFinished } from './job/job-lifecycle.ts';
import { firstWithLate } from './job/outputs.ts';
import { hasMasterFinished, maySkip, SKIPPED_RANGES_MAX, skippedPoints } from './job/skipped-rows.ts';
import { holesIn, openPointsOf } from './model/done-gaps.ts';
import { isEndedByMaster } from './model/early-end.ts';
import { IntervalSet } from './model/interval-set.ts';
import { allowsSchema } from './model/joined-schema.ts';
import { unsettledOf } from './model/overtaken.ts';
import { wantsPauseNotices } from './model/pause-notices.ts';
import { contains, joined } from './model/range-list.ts';
import { hasRefusedRows, isPausedFor } from './model/reasons.ts';
import { countIn, countOf, pointsOf } from './model/selection.ts';
import { hasReachedPause } from './model/trial.ts';
import type { JobView, Reexecuted, StateView } from './model/views.ts';
import { hasBadRows } from './model/width.ts';
import { partsOf } from './namespaces/namespace.ts';
import { checkPartitions } from './partitions/partition-invariants.ts';
import { isLastingAdmin } from './registries/token-registry.ts';
import { checkStreams } from './streams/stream-invariants.ts';
import { CHUNKS_MAX, STREAMS_MAX } from './streams/stream-registry.ts';

/** @throws InvariantError */
export function checkInvariants(table: StateView): void {
  atOnce(checkingInvariants(table));
}

/** Does what `checkInvariants` does, in steps. The state may not change between the steps. */
export function* checkingInvariants(table: StateView): Steps {
  const epochsOf = new Map<string, number[]>();
  for (const job of table.jobs()) {
    checkJob(job);
    checkPartitions(job, table);
    for (const task of job.tasks) {
      assert(task.epoch <= table.epochMax, 'an epoch was granted by an applied entry');
      assert(table.task(task.epoch) === task, 'a task is found by its epoch');
      assert(task.job === job.spec.id, 'a task refers to its job');
      const worker = table.worker(task.worker);
      assert(worker?.incarnation === task.incarnation, 'the worker of a task exists with the same incarnation');
      const epochs = epochsOf.get(task.worker) ?? [];
      epochs.push(task.epoch);
      epochsOf.set(task.worker, epochs);
    }
    yield 1 + job.taskCount + job.outputs.length;
  }
  yield* checkingHeld(table);
  yield* checkingUsed(table);
  checkPools(table);
  checkStreams(table);
  yield table.jobCount;
  const tokens = [...table.tokens()];
  assert(tokens.length === 0 || tokens.some(isLastingAdmin), 'if there are tokens, an administrator can change them');
  for (const worker of table.workers()) {
    const epochs = (epochsOf.get(worker.id) ?? []).sort((left, right) => left - right);
    assert(worker.epochs.join() === epochs.join(), 'a worker holds exactly its tasks, in order of their epochs');
    assert(worker.incarnation <= table.appliedIndex, 'an incarnation is the index of an applied entry');
    assert(
      epochs.every((epoch) => epoch > worker.incarnation),
      'a worker has no task from before its incarnation',
    );
  }
}

/** Checks the reference count of each blob. */
function* checkingHeld(table: StateView): Steps {
  const references = new Map<BlobHash, number>();
  for (const { version } of table.datasets())
    assert(version <= table.appliedIndex, 'a version is the index of an applied entry');
  for (const { handles } of blobOwners(table)) {
    for (const { hash } of handles) references.set(hash, (references.get(hash) ?? 0) + 1);
    yield 1;
  }
  const held = [...table.heldBlobs()];
  assert(held.length === references.size, 'every blob with a reference count is referred to');
  for (const hash of held) assert(table.referencesTo(hash) === references.get(hash), 'the reference counts are right');
  for (const hash of table.lostBlobs) assert(references.has(hash), 'only referenced blobs are recorded as lost');
}

/** Checks the recorded usage of each namespace. */
function* checkingUsed(table: StateView): Steps {
  const used = new Map<string, { openJobs: number; slots: number; datasetBytes: number }>();
  const usedBy = (namespace: string) => {
    const known = used.get(namespace) ?? { openJobs: 0, slots: 0, datasetBytes: 0 };
    used.set(namespace, known);
    return known;
  };
  const counted = new Set<string>();
  const countCode = ({ namespace, code }: Pick<JobView['spec'], 'namespace' | 'code'>): void => {
    if (code === undefined) return;
    assert(table.code(code.version, namespace) !== undefined, 'code is found by its version');
    const key = `${namespace} ${code.version} ${code.handle.hash}`;
    if (!counted.has(key)) usedBy(namespace).datasetBytes += code.handle.bytes;
    counted.add(key);
  };
  for (const { spec, state, taskCount } of table.jobs()) {
    usedBy(spec.namespace).slots += taskCount;
    if (isFinished(state)) continue;
    usedBy(spec.namespace).openJobs++;
    countCode(spec);
    yield 1;
  }
  for (const { spec } of table.schedules()) countCode(spec);
  for (const { name, handle } of table.datasets()) usedBy(partsOf(name).namespace).datasetBytes += handle.bytes;
  for (const { name, bytes } of table.streams()) usedBy(partsOf(name).namespace).datasetBytes += bytes;
  for (const one of table.namespaces()) {
    const { openJobs, slots, datasetBytes } = usedBy(one.name);
    const isRight =
      one.used.openJobs === openJobs && one.used.slots === slots && one.used.datasetBytes === datasetBytes;
    assert(isRight, 'the jobs, tasks and bytes of a namespace are counted');
    used.delete(one.name);
  }
  const others = [...used.values()].filter((left) => left.openJobs + left.slots + left.datasetBytes > 0);
  assert(others.length === 0, 'a namespace that uses something is listed');
}

/**
 * Checks that no namespace exceeds the limit of a shared resource, and that all together use at most twice that limit.
 */
function checkPools(table: StateView): void {
  const schedules = new Pool(SCHEDULES_MAX);
  const datasets = new Pool(DATASETS_MAX);
  const streams = new Pool(STREAMS_MAX);
  const chunks = new Pool(CHUNKS_MAX);
  const count = (pool: Pool, name: string, amount: number): void => {
    const { namespace } = partsOf(name);
    pool.add(namespace, amount);
    assert(
      pool.heldBy(namespace) <= pool.limit && pool.total <= totalOf(pool.limit),
      'what namespaces share is bounded',
    );
  };
  for (const { key } of table.schedules()) count(schedules, key, 1);
  for (const { name } of table.datasets()) count(datasets, name, 1);
  for (const stream of table.streams()) {
    count(streams, stream.name, 1);
    count(chunks, stream.name, stream.chunks.length);
  }
}

/** @throws InvariantError */
export function checkJob(job: JobView): void {
  checkTiling(job);
  checkDoneGaps(job);
  checkTasks(job);
  checkReturned(job);
  checkUncertain(job);
  checkReexecuted(job);
  checkOutputs(job);
  checkMaster(job);
  checkSink(job);
  checkState(job);
  checkStart(job);
  checkVersions(job);
}

function checkVersions({ spec, versions, coverage, frontier, tasks }: JobView): void {
  for (const { version, formerCode = spec.code } of tasks) {
    assert(formerCode === undefined || version === formerCode.version, 'a lease has the version of its code');
  }
  if (versions === null) return;
  const recorded = IntervalSet.from(versions.covered);
  for (const gap of spec.start < frontier ? recorded.gaps(spec.start, frontier) : []) {
    assert(countIn(pointsOf(spec), coverage, gap) === 0, 'each covered point has its versions');
  }
}

function checkStart({ spec, startedAt, state }: JobView): void {
  if (spec.awaits === undefined) return;
  assert(startedAt === null, 'a job that awaits its Master has not started');
  assert(state !== 'done' && state !== 'failed', 'a job that awaits its Master ends only by a cancel');
}

/** Every point of the job is either covered, leased, returned, failed, queued or not yet granted. */
function checkTiling(job: JobView): void {
  const { start, end } = job.spec;
  assert(start <= end && Number.isSafeInteger(end - start), 'a job has from 0 to 2^53-1 points');
  assert(start <= job.frontier && job.frontier <= end, 'the frontier lies within the job');
  const rests = job.tasks.flatMap(unsettledOf);
  const holes = [...rests, ...job.returned].flatMap((range) => [...holesIn(job.doneGaps, range)]);
  const open = holes.sort((left, right) => left.start - right.start);
  const lists = [job.coverage.spans(), open.values(), job.failures.spans(), job.queued.spans()];
  const heads = lists.map((list): Range | undefined => list.next().value);
  let reached = start;
  for (let last = -1; ; ) {
    let at = 0;
    while (at < heads.length && heads[at]?.start !== reached) at++;
    if (at === heads.length) break;
    assert(at > 0 || last !== 0, 'covered ranges are sorted and not adjacent');
    assert(reached < heads[at]!.end, 'no piece of a job is empty');
    reached = heads[at]!.end;
    heads[at] = lists[at]!.next().value;
    last = at;
  }
  assert(
    heads.every((head) => head === undefined),
    'the ranges of a job have no gap and no overlap',
  );
  assert(reached === job.frontier, 'the ranges of a job end at its frontier');
  const points = pointsOf(job.spec);
  assert(countIn(points, job.coverage) === job.coveredPoints, 'the number of covered points is right');
  assert(countIn(points, job.failures) === job.failedPoints, 'the number of failed points is right');
}

function checkDoneGaps({ spec, doneGaps, coverage, tasks, returned, outputs }: JobView): void {
  if (doneGaps.count === 0) return;
  assert(spec.options.delivery === 'at-least-once' && !spec.confirms, 'only rows that stay covered are spanned');
  for (const gap of doneGaps.spans()) assert(contains(coverage, gap), 'done gaps are covered');
  const open = [...tasks.flatMap(unsettledOf), ...returned].sort((left, right) => left.start - right.start);
  for (const edge of outputs.flatMap(({ start, end }) => [start, end - 1])) {
    assert((open[firstAfter(open, edge)]?.start ?? Infinity) > edge, 'no output begins or ends within an open range');
  }
}

function checkTasks(job: JobView): void {
  const leased = job.tasks.reduce((sum, { overtaken = [] }) => sum + 1 + overtaken.length, 0);
  assert(job.returned.length + leased <= OPEN_RANGES_MAX, 'open ranges are bounded');
  let before = 0;
  for (const task of job.tasks) {
    assert(task.epoch > before, 'tasks are sorted by epoch');
    before = task.epoch;
    assert(task.start <= task.cursor && task.cursor <= task.end, 'a cursor lies within its task');
    assert(task.cursor <= task.claimed && task.claimed <= task.end, 'the end of a claim lies between cursor and end');
    const claims = job.spec.options.delivery === 'at-most-once' || task.isClaiming === true;
    assert(claims || task.claimed === task.cursor, 'only a lease that keeps to its claim has one');
    const acknowledged = task.cursor === task.start || contains(job.coverage, { start: task.start, end: task.cursor });
    // Points that were bypassed need no check here, because `checkTiling` accounts for every point.
    assert(acknowledged || hasBadRows(job.spec), 'points below a cursor are covered, or were bypassed');
    const isPassed = ({ start, end }: Range): boolean => task.start <= start && end <= task.cursor;
    assert(task.overtaken?.every(isPassed) !== false, 'overtaken points lie below the cursor of their task');
    assert(task.checkpoint === null || task.cursor === task.start, 'a range with covered points has no checkpoint');
  }
}

function checkReturned(job: JobView): void {
  let before = job.spec.start;
  for (const { start, end, touched, attempts, error, deferral } of job.returned) {
    assert(before <= start, 'returned ranges are sorted');
    assert(openPointsOf(job).count(start, end) > 0, 'a returned range has a point');
    before = end;
    assert(start <= touched && touched <= end, 'touched lies within its range');
    assert(attempts > 0 || deferral !== undefined || error === '', 'only a failure or a deferral has an error');
  }
}

function checkUncertain(job: JobView): void {
  const { uncertain } = job;
  assert(uncertain.length <= UNCERTAIN_RANGES_MAX + OPEN_RANGES_MAX, 'uncertain ranges are bounded');
  assert(
    uncertain.length === 0 || job.spec.options.delivery === 'at-most-once',
    'only at-most-once jobs have uncertain points',
  );
  let before = job.spec.start;
  for (const range of uncertain) {
    assert(before <= range.start && range.start < range.end, 'uncertain ranges are sorted and not empty');
    assert(contains(job.coverage, range), 'uncertain points are covered');
    before = range.end;
  }
  assert(countOf(uncertain, pointsOf(job.spec)) === job.uncertainPoints, 'the number of uncertain points is right');
}

function checkReexecuted(job: JobView): void {
  const { failures, skipped } = job;
  const isBounded = failures.count - skipped.count <= MANY_FAILED_RANGES_MAX && skipped.count <= SKIPPED_RANGES_MAX;
  assert(isBounded, 'failed ranges are bounded');
  assert(job.reexecuted.length <= REEXECUTED_RANGES_MAX, 're-executed ranges are bounded');
  let points = 0;
  let last: Omit<Reexecuted, 'start'> = {
    end: job.spec.start,
    times: 0,
    workers: [],
  };
  for (const range of job.reexecuted) {
    assert(last.end <= range.start && range.start < range.end, 're-executed ranges are sorted and not empty');
    const differ = last.times !== range.times || last.workers.join() !== range.workers.join();
    assert(last.end < range.start || differ, 'adjacent re-executed ranges differ');
    const named = range.workers.length;
    assert(named >= 1 && named <= REEXECUTED_WORKERS_MAX, 'a re-executed range names some of its workers');
    assert(range.times >= 1, 'a re-executed range was repeated at least once');
    points += pointsOf(job.spec).count(range.start, range.end) * range.times;
    last = range;
  }
  assert(last.end <= job.frontier, 'only granted points were re-executed');
  const { reexecutedPoints } = job;
  assert(
    Math.min(points, job.reexecuted.length) <= reexecutedPoints && reexecutedPoints <= points,
    'the ranges bound the repetitions',
  );
}

function checkOutputs(job: JobView): void {
  const { outputs, schema } = job;
  assert(outputs.length <= OUTPUTS_HELD_MAX, 'the outputs of a job are bounded');
  assert(outputs.length === 0 || schema !== null, 'a job with outputs has a schema');
  const lost = job.sink?.lost ?? [];
  const acknowledged = lost.reduce(joined, job.coverage);
  // Only outputs that are a job's result are merged across holes.
  const isMerged = !job.spec.collects && job.partitions === null;
  let before = job.spec.start;
  let hostEnd = job.spec.start;
  for (const output of outputs) {
    const { start, end } = output;
    assert(before <= start && start < end, 'outputs are sorted and not empty');
    const isLate = start < hostEnd;
    assert(!isLate || (isMerged && end < hostEnd), 'outputs do not overlap, unless they are late');
    const mayDiffer = job.partitions !== null && job.spec.stream !== undefined;
    assert(mayDiffer || allowsSchema(schema?.schema, output.handle.schema), 'the outputs of a job have one schema');
    const firstPoint = { start, end: start + 1 };
    const lastPoint = { start: end - 1, end };
    for (const part of isMerged && !isLate ? [firstPoint, lastPoint] : [output]) {
      assert(contains(acknowledged, part), 'the points of an output are covered, or were lost by the sink');
      const uncertain = job.uncertain[firstAfter(job.uncertain, part.start)];
      assert(uncertain === undefined || part.end <= uncertain.start, 'uncertain points have no outputs');
    }
    before = isLate ? end : start + 1;
    hostEnd = Math.max(hostEnd, end);
  }
  assert(job.state !== 'done' || firstWithLate(outputs) < 0, 'the rows of a done job are in the order of their points');
}

function checkMaster(job: JobView): void {
  const { spec, state, master, result } = job;
  assert(spec.overseen || !spec.collects, 'only a Master collects');
  assert(spec.collects || master === null, 'only a job that collects has a Master state');
  const isCollected = master !== null && hasMasterFinished(job);
  assert(result === null || isCollected, 'only a job whose Master has finished has a result');
  assert(job.skipped.count === 0 || maySkip(spec), 'only a job with a stream or a collecting Master skips points');
  assert(
    state !== 'done' || !spec.collects || job.outputs.length === 0 || master?.keepsOutputs === true,
    'all outputs of a done job that collects are folded or kept',
  );
  assert(new Set(job.doubts.map(({ kind }) => kind)).size === job.doubts.length, 'a job has one doubt of a kind');
  const needsTables = spec.broadcasts === true && spec.awaits === undefined;
  assert(needsTables === (spec.tables !== undefined), 'a job gets its tables when it starts');
  const rows = spec.input?.rows ?? Number.POSITIVE_INFINITY;
  assert(spec.input === null || (spec.start >= 0 && spec.end <= rows), 'every point of a job with an input has a row');
}

function checkSink({ spec, sink, state, tasks, returned, frontier }: JobView): void {
  assert((sink !== null) === (spec.confirms === true), 'exactly the jobs that a sink confirms have its record');
  if (sink === null) return;
  assert(state !== 'done' || sink.confirmedAt !== null, 'a done job is confirmed by its sink');
  assert((sink.lost.at(-1)?.end ?? frontier) <= frontier, 'only granted points were lost');
  if (state === 'cancelled') return;
  const open = [...tasks, ...returned];
  assert(sink.confirmedAt === null || open.length === 0, 'a confirmed job has no open points');
  const lost = IntervalSet.from(sink.lost);
  const isApart = ({ start, end }: Range): boolean =>
    start === end || [0, end - start].includes(lost.pointsWithin(start, end));
  assert(open.every(isApart), 'no open range has both lost points and others');
}

function checkState(job: JobView): void {
  const { state } = job;
  const total = pointsOf(job.spec).count(job.spec.start, job.end);
  assert(isFinished(state) === (job.finishedAt !== null), 'finishedAt is set exactly for finished jobs');
  assert(!isFinished(state) || job.tasks.length === 0, 'a finished job has no task');
  assert(state !== 'done' || job.coveredPoints === total || isEndedByMaster(job), 'a done job is covered');
  assert(state !== 'failed' || !isEndedByMaster(job), 'a job that its Master has ended does not fail');
  assert(state !== 'failed' || job.failedPoints > 0, 'a failed job has failed ranges');
  assert(job.run >= 1, 'runs are numbered from 1');
  assert(job.waitsFor === null || job.startedAt === null, 'a job that waits for another has not started');
  assert(job.waitsFor === null || !isFinished(state), 'a finished job does not wait for another');
  const { untold, run, spec } = job;
  assert(
    untold.length === 0 || spec.overseen || spec.options.onDone !== null,
    'only jobs with a receiver have notices',
  );
  assert(untold.length <= UNTOLD_RUNS_MAX, 'undelivered notices are bounded');
  const { count, delivered } = job.pauseNotices;
  assert(delivered <= count && (count === 0 || wantsPauseNotices(spec.options)), 'notices belong to reported pauses');
  const last = isFinished(state) ? run : run - 1;
  assert(
    untold.every((end, at) => end.run > (untold[at - 1]?.run ?? 0) && end.run <= last),
    'notices are sorted and belong to ended runs',
  );
  // A job with nothing to run must not count as over before it has started.
  const isBegun = job.startedAt !== null || total > job.coveredPoints;
  const over = isBegun && !job.isOpenEnded && job.tasks.length === 0 && job.coveredPoints + job.failedPoints === total;
  // A cancelled job can be fully covered, because cancelling may make all its open points uncertain.
  const isSettled = state === 'done' || state === 'failed' || (over && state === 'cancelled');
  // A job without open points may still wait for its Master's result, its partitions, its sink, a merge or a resume.
  const lacksResult = job.partitions !== null || (spec.collects && job.failedPoints === skippedPoints(job));
  const lacksStep = job.sink?.confirmedAt === null || firstWithLate(job.outputs) >= 0;
  const isAwaited = (lacksResult || lacksStep || isPausedFor(job, 'missingPaths')) && !isFinished(state);
  assert(over === isSettled || (over && isAwaited) || isEndedByMaster(job), 'a job without open points is finished');
  assert(state !== 'pending' || job.startedAt === null, 'a pending job was never granted');
  assert(state !== 'running' || job.startedAt !== null, 'a running job was granted');
  const isIdle = state === 'running' && job.tasks.length === 0 && !over && !isEndedByMaster(job);
  assert(!isIdle || !hasReachedPause(job), 'a job pauses at the end of its trial');
  const isGranted = job.frontier > job.spec.start;
  const hasStart = total === 0 || spec.reuses !== undefined;
  assert(hasStart || (job.startedAt !== null) === isGranted, 'the first grant moves the frontier');
  assert(spec.continuedBy === undefined || isFinished(state), 'a job that was handed over stays finished');
  const needsReason = state === 'paused' || state === 'failed' || hasRefusedRows(job);
  assert(needsReason === (job.reason !== null), 'paused and failed jobs have a reason');
}
