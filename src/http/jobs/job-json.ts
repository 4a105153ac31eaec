/**
 * The JSON of a job. Everything is computed from the job's ranges and copied while the state is read.
 *
 * Invariant of `verify`: covered points (uncertain ones among them), `missing` and `failed` tile the range of the job,
 * and `covered` is computed from the ranges themselves, never from a counter. With partitions, a point counts once all
 * have applied it.
 */

import { unreachable } from '../../base/assert.ts';
import { FAILED_RANGES_MAX } from '../../base/limits.ts';
import { isoTime } from '../../base/text/iso-time.ts';
import type { JobId, Range } from '../../base/types.ts';
import { earlyEndText } from '../../protocol/api/early-end-text.ts';
import { flawTexts } from '../../protocol/api/end-texts.ts';
import { hasKeyOrder } from '../../protocol/api/job-fields.ts';
import type {
  BacklogJson,
  BottleneckJson,
  FailedJson,
  JobJson,
  ProgressJson,
  RangeJson,
  RangesJson,
  SinkJson,
  UncertainJson,
  UndeliveredJson,
  VerifyJson,
} from '../../protocol/api/jobs.ts';
import { LISTED_RANGES_MAX } from '../../protocol/api/jobs.ts';
import type { PartitionSummaryJson } from '../../protocol/api/partitions.ts';
import { shownPoints } from '../../protocol/api/point-list.ts';
import { restoredText } from '../../protocol/api/restored-jobs.ts';
import { blocksMaster, SKIPPED_RANGES_MAX, skippedPoints } from '../../state/job/skipped-rows.ts';
import { earlyEndOf } from '../../state/job/unrun-points.ts';
import { holesIn, openPointsOf } from '../../state/model/done-gaps.ts';
import { IntervalSet } from '../../state/model/interval-set.ts';
import { traitsOf } from '../../state/model/job-traits.ts';
import type { JobState, Uncertain } from '../../state/model/job-types.ts';
import { absentRowCount } from '../../state/model/named-run.ts';
import { controlsOf, fillOptions } from '../../state/model/options.ts';
import { unsettledOf } from '../../state/model/overtaken.ts';
import { EVERYWHERE, firstOf, gapsOf } from '../../state/model/range-list.ts';
import { hasRefusedRows } from '../../state/model/reasons.ts';
import { countPoints, pointsOf, selectionOf } from '../../state/model/selection.ts';
import type { SinkView } from '../../state/model/sink-types.ts';
import { endFactsOf, hasSucceeded, isUnverified } from '../../state/model/success.ts';
import { shownClipped } from '../../state/model/text.ts';
import type { FailedRange, JobView } from '../../state/model/views.ts';
import { DEFAULT_NAMESPACE } from '../../state/namespaces/namespace.ts';
import { codeJson } from '../code/sent-code.ts';
import { codeChangeOf, versionRanges, versionsIn } from '../code/versions.ts';
import { fieldChangesOf } from './field-versions.ts';
import { estimatesOf } from './job-estimates.ts';
import { rowsOf } from './job-rows.ts';
import type { JobSpeed } from './job-speed.ts';
import { summaryJson } from './partitions.ts';

/** Facts about a job that its record does not contain. */
interface JobContext {
  readonly speed: JobSpeed | null;
  /** Why the job is paused, has failed or makes no progress. */
  readonly reason: string | null;
  readonly undelivered: UndeliveredJson | null;
  /** Null unless all of the job's problems have been acknowledged. */
  readonly acknowledgedAt?: number | null;
  readonly limitWarning?: string | null;
  readonly bottleneck?: BottleneckJson | null;
  readonly backlog?: BacklogJson | null;
  /** How far the job is behind its stream; null if it reads none. */
  readonly lag: Pick<ProgressJson, 'lagRows' | 'lagMs'> | null;
}

export function jobJson(job: JobView, context: JobContext): JobJson {
  const { id, name, start, input, inputName, stream, options, namespace, traceparent = null } = job.spec;
  const { awaits, code, reuses, files, continuedBy, named, restored } = job.spec;
  const versions = versionsIn(versionRanges(job));
  const selection = selectionOf(job.spec);
  return {
    id,
    name,
    ...(code !== undefined && { code: codeJson(code) }),
    ...(versions.length > 0 && { versions }),
    ...codeChangeOf(job),
    title: job.annotations.title,
    labels: job.annotations.labels,
    start,
    end: job.end,
    ...(selection !== null && { points: shownPoints(selection) }),
    ...(awaits === 'plan' && { awaitsPlan: true as const }),
    ...metadataJson(job.spec),
    input: input === null ? null : { dataset: inputName, handle: input },
    ...(job.spec.tables && { tables: job.spec.tables }),
    ...(stream !== undefined && { stream: { name: inputName ?? '', sealed: !job.isOpenEnded } }),
    ...(job.partitions !== null && { partitions: summaryJson(job.partitions) }),
    ...(job.sink !== null && { sink: sinkJson(job, job.sink) }),
    options,
    traceparent,
    controls: job.controls,
    state: job.state,
    ...(job.submitter !== null && { awaitsApproval: true as const }),
    reason: context.reason,
    ...(context.undelivered !== null && { undelivered: context.undelivered }),
    ...(context.acknowledgedAt != null && { acknowledgedAt: isoTime(context.acknowledgedAt) }),
    progress: { ...progressJson(job, context.speed), ...context.lag },
    ...(blocksMaster(job) && { blocksMaster: true as const }),
    ...rowsOf(job, context.speed),
    ...estimatesOf(job),
    ...earlyEndOf(job),
    ...(job.master?.dropped && { dropped: job.master.dropped }),
    ...(job.doubts.length > 0 && { doubts: job.doubts }),
    ...(context.limitWarning != null && { limitWarning: context.limitWarning }),
    ...(context.bottleneck != null && { bottleneck: context.bottleneck }),
    ...(context.backlog != null && { backlog: context.backlog }),
    ...(reuses !== undefined && { reused: { job: reuses.job, points: reuses.points } }),
    ...(restored !== undefined && { restored: { points: restoredPointsOf(job), lacksData: restored.lacksData } }),
    ...(job.asideWorkers.length > 0 && { asideWorkers: job.asideWorkers.map(({ incarnation: _, ...one }) => one) }),
    ...(files !== undefined && { hasFiles: true as const }),
    ...(continuedBy !== undefined && { continuedBy }),
    ...(named && {
      named: { name: named.name, rows: named.rows, isNewest: named.isNewest, absentRows: absentRowCount(named) },
    }),
    ...successOf(job),
    run: job.run,
    createdAt: isoTime(job.createdAt),
    startedAt: job.startedAt === null ? null : isoTime(job.startedAt),
    finishedAt: job.finishedAt === null ? null : isoTime(job.finishedAt),
    ...(namespace === DEFAULT_NAMESPACE ? {} : { namespace }),
  };
}

function metadataJson(spec: JobView['spec']): Pick<JobJson, 'metadata' | 'submittedMetadata' | 'keepsKeyOrder'> {
  const metadata = JSON.parse(spec.metadata);
  const submitted = spec.submittedMetadata === undefined ? undefined : JSON.parse(spec.submittedMetadata);
  const fields = [metadata, submitted].flatMap((one) => Object.values<JobJson['metadata']>(one ?? {}));
  return {
    metadata,
    ...(submitted !== undefined && { submittedMetadata: submitted }),
    ...(spec.keepsKeyOrder === true && fields.some(hasKeyOrder) && { keepsKeyOrder: true as const }),
  };
}

function successOf(job: JobView): Pick<JobJson, 'succeeded' | 'flaws'> {
  if (job.finishedAt === null) return {};
  const facts = endFactsOf(job);
  return { succeeded: hasSucceeded(facts), ...(isUnverified(facts) && { flaws: flawTexts(facts) }) };
}

/** A job of which only the id and the end state are left. */
export function evictedJson(id: JobId, state: JobState): JobJson {
  const options = fillOptions({});
  return {
    id,
    name: '',
    title: null,
    labels: {},
    start: 0,
    end: 0,
    metadata: {},
    input: null,
    options,
    traceparent: null,
    controls: controlsOf(options),
    state,
    succeeded: state === 'done',
    reason: 'its record was deleted; only the id and the end state are known',
    progress: {
      total: 0,
      done: 0,
      failed: 0,
      uncertain: 0,
      leased: 0,
      pending: 0,
      reexecuted: 0,
      ratePerSecond: null,
      etaSeconds: null,
      etaLowSeconds: null,
      etaHighSeconds: null,
    },
    run: 1,
    createdAt: isoTime(0),
    startedAt: null,
    finishedAt: isoTime(0),
    deleted: true,
  };
}

export function progressJson(job: JobView, speed: JobSpeed | null): ProgressJson {
  const { total, covered, open } = countPoints(job);
  const points = pointsOf(job.spec);
  const openPoints = openPointsOf(job);
  const leased = job.tasks.flatMap(unsettledOf).reduce((sum, { start, end }) => sum + openPoints.count(start, end), 0);
  const repeated = job.reexecuted.reduce((sum, { start, end }) => sum + points.count(start, end), 0);
  const elsewhere = (job.spec.reuses?.reexecuted ?? 0) + restoredPointsOf(job);
  return {
    total,
    done: covered - job.uncertainPoints,
    failed: job.failedPoints,
    ...(job.skipped.count > 0 && { skipped: skippedPoints(job) }),
    uncertain: job.uncertainPoints,
    leased,
    pending: open - leased,
    reexecuted: Math.min(Math.min(repeated, job.reexecutedPoints) + elsewhere, total),
    ratePerSecond: speed?.pointsPerSecond ?? null,
    etaSeconds: speed?.etaSeconds ?? null,
    etaLowSeconds: speed?.etaLowSeconds ?? null,
    etaHighSeconds: speed?.etaHighSeconds ?? null,
  };
}

/** Caps the restore mark's points at the job's size. The mark has more if the job's end was unknown at the restore. */
function restoredPointsOf({ spec, end }: JobView): number {
  return spec.restored === undefined ? 0 : Math.min(spec.restored.points, pointsOf(spec).count(spec.start, end));
}

/** Limit on listed failed ranges. With its error, each may take a kilobyte. */
const ERRORS_LISTED_MAX = FAILED_RANGES_MAX + SKIPPED_RANGES_MAX;

/** @param range lists only the ranges that overlap it */
export function rangesJson(job: JobView, range: Range = EVERYWHERE): RangesJson {
  const overlaps = ({ start, end }: Range): boolean => start < range.end && range.start < end;
  const done = firstOf(job.coverage.overlapping(range), LISTED_RANGES_MAX + 1);
  const failed = firstOf(job.failures.overlapping(range), ERRORS_LISTED_MAX + 1);
  const queued = firstOf(job.queued.spans(range), LISTED_RANGES_MAX + 1);
  const ahead = job.frontier < job.end ? [{ start: job.frontier, end: job.end }] : [];
  const holesOf = (ranges: readonly Range[]) => ranges.flatMap((one) => [...holesIn(job.doneGaps, one)]);
  const open = [...holesOf(job.returned.filter(overlaps)), ...queued, ...ahead]
    .filter(overlaps)
    .sort((one, other) => one.start - other.start);
  const isCut = Math.max(done.length, open.length) > LISTED_RANGES_MAX || failed.length > ERRORS_LISTED_MAX;
  return {
    done: listed(done),
    pending: listed([...merged(open.slice(0, LISTED_RANGES_MAX))]),
    tasks: job.tasks.filter(overlaps).map((task) => {
      const { start, end, cursor, epoch, worker, overtaken } = task;
      const isBroken = overtaken !== undefined || job.doneGaps.extentIn(task).count > 0;
      const open = isBroken && { open: holesOf(unsettledOf(task)).map(pair) };
      return { start, end, cursor: overtaken?.[0]?.start ?? cursor, epoch, worker, ...open };
    }),
    failed: failed
      .slice(0, ERRORS_LISTED_MAX)
      .map(({ start, end, error, attempts }) => ({ start, end, error, attempts })),
    ...(isCut && { hasMoreRanges: true }),
  };
}

/**
 * @param held the ranges that the sink holds, if it was just inspected. A cancelled job may have committed ranges there
 *   without acknowledging them.
 */
export function verifyJson(job: JobView, held: readonly Range[] = []): VerifyJson {
  const whole = { start: job.spec.start, end: job.end };
  if (job.spec.options.dryRun) return dryRunProof(whole);
  const failed = firstOf(merged(job.failures.spans()), LISTED_RANGES_MAX + 1);
  const { partitions, sink } = job;
  const keyed = partitions === null ? null : summaryJson(partitions);
  const isPlanned = job.spec.awaits !== 'plan';
  const done = keyed === null ? job.coverage : job.coverage.split({ ...EVERYWHERE, end: keyed.position }).inside;
  const missing = firstOf(without(gapsOf([done, job.failures], whole), IntervalSet.from(held)), LISTED_RANGES_MAX + 1);
  const isApplied = keyed === null || keyed.failed + keyed.skipped === 0;
  // The sink of an open-ended job is not asked yet.
  const isConfirmed = sink?.confirmedAt !== null || job.isOpenEnded;
  const versions = versionRanges(job);
  const { reuses } = job.spec;
  const restoredPoints = restoredPointsOf(job);
  const { endedEarly } = earlyEndOf(job);
  const ofEnd = endedEarly === undefined ? '' : `${earlyEndText(endedEarly)}; `;
  const claim = keyed === null ? ofEnd + claimOf(job) : `${keyedClaimOf(keyed)}; tasks: ${claimOf(job)}`;
  return {
    covered: isPlanned && tilesExactly(done, whole) && isApplied && isConfirmed && !hasRefusedRows(job),
    missing: listed(missing),
    failed: listed(failed),
    ...(Math.max(missing.length, failed.length) > LISTED_RANGES_MAX && { hasMoreRanges: true }),
    uncertain: job.uncertain.map(pair),
    reexecuted: job.reexecuted.map(({ start, end, times, workers }) => ({ start, end, times, workers })),
    ...(restoredPoints > 0 && { restoredPoints }),
    ...(job.isOpenEnded && { isOpenEnded: true as const }),
    ...skippedOf(job),
    proof: proofOf(job),
    ...(sink !== null && { sink: { ...sinkJson(job, sink), lost: sink.lost.map(pair) } }),
    ...(versions.length > 0 && { versions }),
    ...codeChangeOf(job),
    ...(reuses !== undefined && { reused: { job: reuses.job, points: reuses.points, reexecuted: reuses.reexecuted } }),
    ...fieldChangesOf(job.spec),
    ...(job.master?.dropped && { dropped: job.master.dropped }),
    ...(job.doubts.length > 0 && { doubts: job.doubts }),
    ...(endedEarly && { endedEarly }),
    claim: hasRefusedRows(job) ? `nothing: ${job.reason}` : claim,
  };
}

function skippedOf({ partitions, skipped, spec }: JobView): Pick<VerifyJson, 'skipped'> {
  if (partitions !== null) return { skipped: partitions.skipped };
  if (skipped.count === 0) return {};
  const points = pointsOf(spec);
  const listed = firstOf(skipped, LISTED_RANGES_MAX).map(({ start, end, error }) => {
    return { start, end, error: shownClipped(error), partition: null, rows: points.count(start, end) };
  });
  return { skipped: listed };
}

/** A dry run proves nothing: its coverage only says that the code has described the points. */
function dryRunProof(whole: Range): VerifyJson {
  const claim = 'nothing: this is a dry run, which works no point';
  return {
    covered: false,
    missing: whole.start < whole.end ? [pair(whole)] : [],
    failed: [],
    uncertain: [],
    reexecuted: [],
    dryRun: true,
    claim,
  };
}

function sinkJson({ spec }: JobView, { confirmedAt, changed, unwritten, details, lost }: SinkView): SinkJson {
  const points = pointsOf(spec);
  return {
    confirmedAt: confirmedAt === null ? null : isoTime(confirmedAt),
    changed,
    ...(unwritten !== undefined && { unwritten }),
    ...((traitsOf(spec).isBackfill || details?.warning !== undefined) && { details: details ?? {} }),
    lostPoints: lost.reduce((sum, { start, end }) => sum + points.count(start, end), 0),
  };
}

function proofOf({ sink, finishedAt }: JobView): NonNullable<VerifyJson['proof']> {
  const confirmedAt = sink?.confirmedAt ?? null;
  if (confirmedAt !== null) return { by: 'sink', at: isoTime(confirmedAt) };
  return { by: 'workers', at: finishedAt === null ? null : isoTime(finishedAt) };
}

/** "0 duplicates" is claimed only if the sink takes part in the delivery. */
function claimOf(job: JobView): string {
  const { spec, reexecutedPoints, uncertainPoints } = job;
  const repeats = reexecutedPoints + (spec.reuses?.reexecuted ?? 0);
  const restored = restoredPointsOf(job) > 0 ? restoredText(restoredPointsOf(job)) : null;
  if (spec.awaits === 'plan') return 'nothing: the job has not been planned';
  switch (spec.options.delivery) {
    case 'exactly-once':
      return `0 duplicates: the ${traitsOf(spec).isBackfill ? 'database' : 'sink'} rejects points that it has, and writes with an old epoch`;
    case 'at-most-once':
      return `${restored ?? 'no point ran twice, unless it was retried'}; ${uncertainPoints} points ran once or not at all`;
    case 'at-least-once':
      if (restored === null) return `re-executed at most ${repeats} times in all`;
      return repeats === 0 ? restored : `${restored}; further repetitions: at most ${repeats}`;
    default:
      return unreachable(spec.options.delivery);
  }
}

function keyedClaimOf({ position, skipped, failed }: PartitionSummaryJson): string {
  const but = skipped > 0 ? ', but for the skipped ones' : '';
  const stopped = failed > 0 ? `; ${failed} of the partitions failed` : '';
  return `the rows below ${position} are in the state exactly once${but}${stopped}`;
}

export function failedJson({ start, end, error, attempts, worker, at, skipped }: FailedRange): FailedJson {
  return { start, end, error, attempts, worker, at: isoTime(at), ...(skipped && { skipped }) };
}

export function uncertainJson({ start, end, epoch, worker, at }: Uncertain): UncertainJson {
  return { start, end, epoch, worker, at: isoTime(at) };
}

/** Whether the ascending ranges fill `whole` without gaps, overlaps or points outside. */
function tilesExactly(ranges: Iterable<Range>, whole: Range): boolean {
  let next = whole.start;
  for (const range of ranges) {
    if (range.start !== next) return false;
    next = range.end;
  }
  return next === whole.end;
}

function* without(ranges: Iterable<Range>, others: IntervalSet): Generator<Range> {
  for (const { start, end } of ranges) yield* others.gaps(start, end);
}

/** Merges adjacent ranges. The input must be ascending. */
function* merged(ranges: Iterable<Range>): Generator<Range> {
  let last: Range | undefined;
  for (const { start, end } of ranges) {
    if (last !== undefined && last.end < start) yield last;
    last = { start: last?.end === start ? last.start : start, end };
  }
  if (last !== undefined) yield last;
}

function listed(ranges: readonly Range[]): readonly RangeJson[] {
  return ranges.slice(0, LISTED_RANGES_MAX).map(pair);
}

function pair(range: Range): RangeJson {
  return [range.start, range.end];
}
