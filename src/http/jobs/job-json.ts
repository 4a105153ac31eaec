/**
 * The JSON of a job. Everything is computed from the job's ranges and copied while the state is read.
 *
 * Invariant of `verify`: covered points (uncertain ones among them), `missing` and `failed` tile the range of the job, and
 * `covered` is computed from the ranges themselves, never from a counter. With partitions, a point counts once all have applied it.
 */

import type {
  FailedJson,
  JobJson,
  ProgressJson,
  RangeJson,
  RangesJson,
  SinkJson,
  UncertainJson,
  UndeliveredJson,
  VerifyJson,
} from '../../api/jobs.ts';
import type { PartitionSummaryJson } from '../../api/partitions.ts';
import { shownPoints } from '../../api/point-list.ts';
import { unreachable } from '../../base/assert.ts';
import { isoTime } from '../../base/iso-time.ts';
import type { JobId, Range } from '../../base/types.ts';
import type { JobState } from '../../state/model/job-types.ts';
import { controlsOf, fillOptions } from '../../state/model/options.ts';
import { countPoints, pointsOf, selectionOf } from '../../state/model/selection.ts';
import type { SinkView } from '../../state/model/sink-types.ts';
import type { FailedRange, JobView, Uncertain } from '../../state/model/views.ts';
import { DEFAULT_NAMESPACE } from '../../state/namespaces/namespace.ts';
import { codeJson } from '../code/sent-code.ts';
import { codeChangeOf, versionRanges, versionsIn } from '../code/versions.ts';
import type { JobSpeed } from './job-speed.ts';
import { summaryJson } from './partitions.ts';

/** Facts about a job that its record does not contain. */
interface JobContext {
  readonly speed: JobSpeed | null;
  /** Why it is paused, failed or makes no progress. */
  readonly reason: string | null;
  readonly undelivered: UndeliveredJson | null;
  /** Null unless all that is wrong with it has been acknowledged. */
  readonly acknowledgedAt?: number | null;
  /** Of a job over a stream. */
  readonly lag: Pick<ProgressJson, 'lagRows' | 'lagMs'> | null;
}

export function jobJson(job: JobView, context: JobContext): JobJson {
  const { id, name, start, metadata, input, inputName, stream, options, namespace, traceparent = null } = job.spec;
  const { awaits, submittedMetadata, code } = job.spec;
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
    metadata: JSON.parse(metadata),
    ...(submittedMetadata !== undefined && { submittedMetadata: JSON.parse(submittedMetadata) }),
    input: input === null ? null : { dataset: inputName, handle: input },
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
    run: job.run,
    createdAt: isoTime(job.createdAt),
    startedAt: job.startedAt === null ? null : isoTime(job.startedAt),
    finishedAt: job.finishedAt === null ? null : isoTime(job.finishedAt),
    ...(namespace === DEFAULT_NAMESPACE ? {} : { namespace }),
  };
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
  const leased = job.tasks.reduce((sum, { cursor, end }) => sum + points.count(cursor, end), 0);
  return {
    total,
    done: covered - job.uncertainPoints,
    failed: job.failedPoints,
    uncertain: job.uncertainPoints,
    leased,
    pending: open - leased,
    reexecuted: job.reexecutedPoints,
    ratePerSecond: speed?.pointsPerSecond ?? null,
    etaSeconds: speed?.etaSeconds ?? null,
    etaLowSeconds: speed?.etaLowSeconds ?? null,
    etaHighSeconds: speed?.etaHighSeconds ?? null,
  };
}

export function rangesJson(job: JobView): RangesJson {
  const pending: Range[] = [...job.returned];
  if (job.frontier < job.end) pending.push({ start: job.frontier, end: job.end });
  return {
    done: job.covered.map(pair),
    pending: merged(pending).map(pair),
    tasks: job.tasks.map(({ start, end, cursor, epoch, worker }) => ({ start, end, cursor, epoch, worker })),
    failed: job.failed.map(({ start, end, error, attempts }) => ({ start, end, error, attempts })),
  };
}

/** @param held by the sink, if it was just asked. A cancelled job has commits there that it has not acknowledged. */
export function verifyJson(job: JobView, held: readonly Range[] = []): VerifyJson {
  const whole = { start: job.spec.start, end: job.end };
  if (job.spec.options.dryRun) return dryRunProof(whole);
  const failed = merged(job.failed);
  const { partitions, sink } = job;
  const keyed = partitions === null ? null : summaryJson(partitions);
  const isPlanned = job.spec.awaits !== 'plan';
  const done = keyed === null ? job.covered : below(job.covered, keyed.position);
  const isApplied = keyed === null || keyed.failed + keyed.skipped === 0;
  // The sink of an open-ended job is not asked yet.
  const isConfirmed = sink?.confirmedAt !== null || job.isOpenEnded;
  const versions = versionRanges(job);
  return {
    covered: isPlanned && tilesExactly(done, whole) && isApplied && isConfirmed,
    missing: gaps(merged([...done, ...failed, ...held]), whole).map(pair),
    failed: failed.map(pair),
    uncertain: job.uncertain.map(pair),
    reexecuted: job.reexecuted.map(({ start, end, times, workers }) => ({ start, end, times, workers })),
    ...(job.isOpenEnded && { isOpenEnded: true as const }),
    ...(partitions !== null && { skipped: partitions.skipped }),
    proof: proofOf(job),
    ...(sink !== null && { sink: { ...sinkJson(job, sink), lost: sink.lost.map(pair) } }),
    ...(versions.length > 0 && { versions }),
    ...codeChangeOf(job),
    claim: keyed === null ? claimOf(job) : `${keyedClaimOf(keyed)}; tasks: ${claimOf(job)}`,
  };
}

/** Its coverage only says that the code has described the points. */
function dryRunProof(whole: Range): VerifyJson {
  const claim = 'nothing: this is a dry run, which works no point';
  return {
    covered: false,
    missing: gaps([], whole).map(pair),
    failed: [],
    uncertain: [],
    reexecuted: [],
    dryRun: true,
    claim,
  };
}

function sinkJson({ spec }: JobView, { confirmedAt, changed, lost }: SinkView): SinkJson {
  const points = pointsOf(spec);
  return {
    confirmedAt: confirmedAt === null ? null : isoTime(confirmedAt),
    changed,
    lostPoints: lost.reduce((sum, { start, end }) => sum + points.count(start, end), 0),
  };
}

function proofOf({ sink, finishedAt }: JobView): NonNullable<VerifyJson['proof']> {
  const confirmedAt = sink?.confirmedAt ?? null;
  if (confirmedAt !== null) return { by: 'sink', at: isoTime(confirmedAt) };
  return { by: 'workers', at: finishedAt === null ? null : isoTime(finishedAt) };
}

/** "0 duplicates" is claimed only if the sink takes part in the delivery. */
function claimOf({ spec, reexecutedPoints, uncertainPoints }: JobView): string {
  if (spec.awaits === 'plan') return 'nothing: the job has not been planned';
  switch (spec.options.delivery) {
    case 'exactly-once':
      return '0 duplicates: the sink rejects points that it has, and writes with an old epoch';
    case 'at-most-once':
      return `no point ran twice, unless it was retried; ${uncertainPoints} points ran once or not at all`;
    case 'at-least-once':
      return `re-executed at most ${reexecutedPoints} times in all`;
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

/** Whether the ranges, in any order, fill `whole` without gaps, overlaps or points outside. */
function tilesExactly(ranges: readonly Range[], whole: Range): boolean {
  let next = whole.start;
  for (const range of byStart(ranges)) {
    if (range.start !== next) return false;
    next = range.end;
  }
  return next === whole.end;
}

/** The parts of `whole` that are in none of the ranges, which must be ascending and disjoint. */
function gaps(ranges: readonly Range[], whole: Range): readonly Range[] {
  const found: Range[] = [];
  let next = whole.start;
  for (const range of ranges) {
    if (range.start > next) found.push({ start: next, end: range.start });
    next = Math.max(next, range.end);
  }
  if (next < whole.end) found.push({ start: next, end: whole.end });
  return found;
}

/** Ascending, with touching ranges joined. */
function merged(ranges: readonly Range[]): readonly Range[] {
  const result: { start: number; end: number }[] = [];
  for (const range of byStart(ranges)) {
    const last = result.at(-1);
    if (last !== undefined && range.start <= last.end) last.end = Math.max(last.end, range.end);
    else result.push({ start: range.start, end: range.end });
  }
  return result;
}

function below(ranges: readonly Range[], point: number): readonly Range[] {
  return ranges.filter(({ start }) => start < point).map(({ start, end }) => ({ start, end: Math.min(end, point) }));
}

function byStart(ranges: readonly Range[]): readonly Range[] {
  return [...ranges].sort((a, b) => a.start - b.start);
}

function pair(range: Range): RangeJson {
  return [range.start, range.end];
}
