/**
 * Snapshot: the complete replicated state as canonical bytes.
 *
 * Replicas compare hashes of these bytes, so equal states must give equal bytes however each replica reached them:
 * positional arrays in an order that is itself part of the state (jobs by submission, workers by id), and nothing that
 * can be derived from the rest. Decoding is as strict as for commands, because a snapshot may come from a peer.
 */

import { totalOf } from '../../base/collections/pool.ts';
import {
  binary,
  checked,
  flag,
  integer,
  list,
  mapped,
  natural,
  nullable,
  oneOf,
  optional,
  point,
  type Shape,
  since,
  struct,
} from '../../base/encoding/shapes.ts';
import { PolarisError } from '../../base/errors.ts';
import { SHARED_CALLS } from '../../base/failures/shared-failures.ts';
import {
  ADDRESS_LENGTH_MAX,
  CONDEMNED_MAX,
  DATASETS_MAX,
  ENDED_JOBS_MAX,
  FINISHED_JOBS_MAX,
  HASH_LENGTH_MAX,
  LOST_BLOBS_MAX,
  NAMESPACES_MAX,
  OFFERED_NAMES_MAX,
  OPEN_JOBS_MAX,
  OPEN_RANGES_MAX,
  OUTPUTS_HELD_MAX,
  REEXECUTED_RANGES_MAX,
  REEXECUTED_WORKERS_MAX,
  SCHEDULES_MAX,
  SLOTS_MAX,
  SUSPECT_QUARTERS_MAX,
  TOKENS_MAX,
  UNCERTAIN_RANGES_MAX,
  UNTOLD_RUNS_MAX,
  WORKERS_MAX,
} from '../../base/limits.ts';
import { atOnce, costOfValues, joined, type Steps } from '../../base/pacing/steps.ts';
import { PROTOCOL } from '../../base/protocol.ts';
import { NO_UNITS, SPENT_UNITS_MAX } from '../../base/services/spending.ts';
import type { BlobHash } from '../../base/tables/handle.ts';
import type { LogIndex } from '../../base/types.ts';
import type { Token } from '../access/token.ts';
import { ListReader, listHead } from '../codec/list-reader.ts';
import {
  annotations,
  bit,
  blobHash,
  checkpoint,
  code,
  controls,
  datasetName,
  decodeLog,
  deferral,
  doubt,
  droppedRows,
  errorText,
  handle,
  hasLossyRestore,
  id,
  isClaiming,
  jobSpec,
  keepsOutputs,
  knownColumns,
  limits,
  movedMs,
  namespaceName,
  offers,
  output,
  overtaken,
  pack,
  protocolTooNew,
  quotas,
  range,
  scheduleSpec,
  schemaHash,
  sharesSlot,
  sink,
  text,
  token,
  ttlMs,
  typeName,
  uncertainRange,
  width,
  workerLabels,
} from '../codec/log-shapes.ts';
import { partition, partitionFailure, rowRange, runs } from '../codec/partition-shapes.ts';
import { coveredRanges, failedRanges, NO_FAILURES, NO_RANGES } from '../codec/range-shapes.ts';
import { limitSpec, spent, units, unitsUpTo } from '../codec/spending-shapes.ts';
import { columnChange, readerName, retention, slice } from '../codec/stream-shapes.ts';
import { versions } from '../codec/version-shapes.ts';
import { MANY_FAILED_RANGES_MAX } from '../job/failed-ranges.ts';
import type { JobImage } from '../job/job.ts';
import type { Lease } from '../job/lease.ts';
import { SKIPPED_RANGES_MAX } from '../job/skipped-rows.ts';
import { type Acknowledgement, TROUBLES_MAX } from '../model/acknowledgement.ts';
import { NO_ANNOTATIONS } from '../model/annotations.ts';
import { AVOIDED_WORKERS_MAX, type AvoidedWorker, NO_WORKERS } from '../model/avoided-workers.ts';
import type { Condemned } from '../model/blob-references.ts';
import { type ClusterLimits, FOUNDING_LIMITS } from '../model/cluster-limits.ts';
import type { Dataset } from '../model/dataset-registry.ts';
import { DOUBT_KINDS, NO_DOUBTS } from '../model/doubts.ts';
import type { Controls, Output, OutputSchema, RunEnd, ScheduleSpec, StageCheckpoint } from '../model/job-types.ts';
import { type Debt, NAMED_LIMITS_MAX, type NamedLimit } from '../model/named-limits.ts';
import {
  type Compaction,
  type LogChunk,
  PARTITIONS_MAX,
  type PartitionLogView,
  type PartitionsView,
  type PartitionView,
  type Skipped,
} from '../model/partition-types.ts';
import { NO_PAUSE_NOTICES, type PauseNotices } from '../model/pause-notices.ts';
import type { Quotas } from '../model/quotas.ts';
import { type AppliedColumnChange, type Chunk, COLUMN_CHANGES_MAX, type StreamReader } from '../model/stream-types.ts';
import type { ClockView, JobStreak, MasterView, Reexecuted, Returned, Schedule, TrialClock } from '../model/views.ts';
import { LOG_CHUNKS_MAX } from '../partitions/partition-log.ts';
import { SKIPPED_MAX } from '../partitions/partition-table.ts';
import { PRODUCERS_MAX, type Producer } from '../streams/producer-registry.ts';
import { READERS_MAX, type StreamImage } from '../streams/stream.ts';
import type { StreamsImage } from '../streams/stream-registry.ts';
import { CHUNKS_MAX, STREAMS_MAX } from '../streams/stream-registry.ts';
import { END_STATES, ENDED_JOB_BYTES, type EndedJobsOf } from './ended-jobs.ts';
import type { DeclaredType, RunnerType, TypesImage } from './type-registry.ts';
import type { WorkerRecordImage } from './worker-registry.ts';

export interface StateImage extends TypesImage {
  /** The protocol version in effect. The snapshot is encoded in this version. */
  readonly protocol: number;
  /** The jobs, in order of submission. */
  readonly jobs: readonly JobImage[];
  /** Positions in `jobs` of the finished ones, in the order in which they finished. */
  readonly finished: readonly number[];
  /** The workers, sorted by id. */
  readonly workers: readonly WorkerRecordImage[];
  /** The schedules, sorted by key. */
  readonly schedules: readonly Schedule[];
  /** The datasets, sorted by name. */
  readonly datasets: readonly Dataset[];
  /** The blobs that are marked for deletion, oldest first. */
  readonly condemned: readonly Condemned[];
  readonly condemnedFloor: LogIndex;
  readonly lostBlobs: readonly BlobHash[];
  readonly stampFloor: LogIndex;
  /** The final states of evicted jobs, as `EndedJobs` encodes them. */
  readonly endedJobs: Uint8Array;
  readonly clock: ClockView;
  readonly extendedTtlMs: number;
  /** For each job in `finished`, the sum of the clock corrections since it finished. */
  readonly finishedMovedMs: readonly number[];
  /** The access tokens, sorted by id. */
  readonly tokens: readonly Token[];
  /** The audit records, as `AuditLog` encodes them. */
  readonly audit: Uint8Array;
  /** The quotas, sorted by namespace. */
  readonly quotas: readonly NamedQuotas[];
  readonly limits: ClusterLimits;
  readonly streams: StreamsImage;
  /** The evicted jobs of namespaces other than `default`. The namespace with the least recent eviction comes first. */
  readonly endedJobsApart: readonly EndedJobsOf[];
  /** The named limits, sorted by name. */
  readonly namedLimits: readonly NamedLimit[];
  readonly isFull: boolean;
}

interface NamedQuotas extends Quotas {
  readonly name: string;
}

const appliedChange = struct<AppliedColumnChange>({ ...columnChange, row: natural, from: schemaHash });
const stream = struct<StreamImage>({
  name: datasetName,
  id: natural,
  createdAt: natural,
  schema: nullable(schemaHash),
  ...retention,
  isSealed: bit,
  chunks: list(struct<Chunk>({ ...slice, addedAt: natural }), CHUNKS_MAX),
  readers: list(struct<StreamReader>({ name: readerName, position: natural, seenAt: natural }), READERS_MAX),
  columnChanges: since(7, list(appliedChange, COLUMN_CHANGES_MAX), []),
});

const streams = struct<StreamsImage>({
  streams: list(stream, totalOf(STREAMS_MAX)),
  producers: list(
    struct<Producer>({
      stream: datasetName,
      name: id,
      sequence: natural,
      start: natural,
      rows: natural,
      seenAt: natural,
    }),
    totalOf(PRODUCERS_MAX),
  ),
});

const partitionLog = struct<PartitionLogView>({
  schema: nullable(schemaHash),
  rows: list(struct(rowRange), PARTITIONS_MAX),
  chunks: list(struct<LogChunk>({ id: natural, handle, addedAt: natural, runs }), LOG_CHUNKS_MAX),
  nextId: natural,
  columns: knownColumns,
});

const partitions = struct<PartitionsView>({
  list: list(
    struct<PartitionView>({
      owner: nullable(id),
      epoch: natural,
      position: point,
      lastStep: natural,
      keys: natural,
      compaction: nullable(struct<Compaction>({ below: natural, position: point })),
      failure: nullable(struct(partitionFailure)),
      skipsBelow: point,
      isFinished: bit,
    }),
    PARTITIONS_MAX,
  ),
  changes: partitionLog,
  results: partitionLog,
  skipped: list(struct<Skipped>({ ...partitionFailure, partition: nullable(partition), rows: natural }), SKIPPED_MAX),
  newlySkipped: natural,
});

/** Maximum number of stored failed ranges. The extra two allow for the ranges that a retry splits at its two ends. */
const FAILURES_MAX = MANY_FAILED_RANGES_MAX + SKIPPED_RANGES_MAX + 2;
/** Covered ranges are separated by open, failed or queued ranges, so the limits of those bound their number. */
const COVERED_RANGES_MAX = OPEN_RANGES_MAX + 2 * FAILURES_MAX;

const JOB_RECORDS_MAX = OPEN_JOBS_MAX + totalOf(FINISHED_JOBS_MAX);

const positive = integer(1, Number.MAX_SAFE_INTEGER);
const checkpointOrNone = nullable(struct<StageCheckpoint>(checkpoint));

const lostSessions = since(7, optional(positive), undefined);
const isExcused = since(9, optional(bit), undefined);
const avoidedWorker = struct<AvoidedWorker>({
  worker: id,
  incarnation: natural,
  error: errorText,
  excusedPoints: natural,
  isAside: bit,
});

const returned = struct<Returned>({
  ...range,
  touched: point,
  attempts: natural,
  error: errorText,
  checkpoint: checkpointOrNone,
  lostSessions,
  deferral,
  isExcused,
});

/** A lease is stored inside its job, so the job id is omitted. */
const lease = struct<Omit<Lease, 'job'>>({
  epoch: natural,
  ...range,
  cursor: point,
  claimed: point,
  worker: id,
  incarnation: natural,
  attempts: natural,
  error: errorText,
  checkpoint: checkpointOrNone,
  lostSessions,
  deferral,
  width,
  sharesSlot,
  version: since(7, optional(text(1, HASH_LENGTH_MAX)), undefined),
  formerCode: code,
  spent,
  reserved: spent,
  overtaken,
  isExcused,
  isClaiming,
});

type StoredJob = Omit<JobImage, 'tasks'> & { readonly tasks: readonly Omit<Lease, 'job'>[] };

const storedJob = struct<StoredJob>({
  spec: jobSpec,
  controls: struct<Controls>(controls),
  waitsFor: nullable(id),
  untold: list(struct<RunEnd>({ run: positive, state: oneOf('done', 'failed', 'cancelled') }), UNTOLD_RUNS_MAX),
  state: oneOf('pending', 'running', 'paused', 'done', 'failed', 'cancelled'),
  reason: nullable(errorText),
  createdAt: natural,
  startedAt: nullable(natural),
  finishedAt: nullable(natural),
  frontier: point,
  coverage: coveredRanges(COVERED_RANGES_MAX),
  returned: list(returned, OPEN_RANGES_MAX),
  tasks: list(lease, OPEN_RANGES_MAX),
  failures: failedRanges(FAILURES_MAX),
  // The list may exceed UNCERTAIN_RANGES_MAX, because tasks that were live when the job paused can still add ranges.
  uncertain: list(uncertainRange, UNCERTAIN_RANGES_MAX + OPEN_RANGES_MAX),
  reexecuted: list(
    struct<Reexecuted>({ ...range, times: positive, workers: list(id, REEXECUTED_WORKERS_MAX) }),
    REEXECUTED_RANGES_MAX,
  ),
  run: positive,
  forgiven: natural,
  firstFailures: nullable(natural),
  outputs: list(struct<Output>(output), OUTPUTS_HELD_MAX),
  schema: nullable(struct<OutputSchema>({ ...range, schema: schemaHash, columns: knownColumns })),
  master: nullable(
    struct<MasterView>({
      epoch: natural,
      state: nullable(handle),
      folded: natural,
      keepsOutputs,
      dropped: droppedRows,
      hasLossyRestore,
      lastOutput: since(11, optional(point), undefined),
    }),
  ),
  result: nullable(handle),
  annotations: since(3, annotations, NO_ANNOTATIONS),
  submitter: since(4, nullable(id), null),
  partitions: since(6, nullable(partitions), null),
  sink: since(7, nullable(sink), null),
  pauseNotices: since(7, struct<PauseNotices>({ count: natural, delivered: natural }), NO_PAUSE_NOTICES),
  acknowledgement: since(
    7,
    nullable(struct<Acknowledgement>({ at: natural, troubles: list(natural, TROUBLES_MAX) })),
    null,
  ),
  versions: since(7, nullable(versions), null),
  queued: since(7, failedRanges(FAILURES_MAX), NO_FAILURES),
  trial: since(7, nullable(struct<TrialClock>({ ms: natural, at: natural, pointsBefore: natural })), null),
  spentByEnded: since(7, unitsUpTo(SPENT_UNITS_MAX), NO_UNITS),
  overstated: since(8, natural, 0),
  wereRefused: since(8, flag, false),
  streak: since(8, nullable(struct<JobStreak>({ ...range, gist: errorText, calls: positive, rows: natural })), null),
  sharedCalls: since(8, positive, SHARED_CALLS),
  retriedEnd: since(8, nullable(range.start), null),
  doneGaps: since(9, coveredRanges(COVERED_RANGES_MAX), NO_RANGES),
  asideWorkers: since(9, list(avoidedWorker, AVOIDED_WORKERS_MAX), NO_WORKERS),
  failingWorkers: since(9, list(id, AVOIDED_WORKERS_MAX), NO_WORKERS),
  hasConsecutiveChunks: since(10, flag, false),
  doubts: since(12, list(doubt, DOUBT_KINDS.length), NO_DOUBTS),
});

const job = mapped<JobImage, StoredJob>(storedJob, {
  store: (image) => image,
  load: (stored) => ({ ...stored, tasks: stored.tasks.map((task) => ({ ...task, job: stored.spec.id })) }),
});

interface StoredSchedule extends Pick<Schedule, 'nextAt' | 'lastJob' | 'skipped'> {
  readonly spec: ScheduleSpec;
}

const schedule = mapped<Schedule, StoredSchedule>(
  struct({ spec: scheduleSpec, nextAt: nullable(natural), lastJob: nullable(id), skipped: natural }),
  {
    store: ({ nextAt, lastJob, skipped, ...spec }) => ({ spec, nextAt, lastJob, skipped }),
    load: ({ spec, ...rest }) => ({ ...spec, ...rest }),
  },
);

/** `requestsPerSecond` was added later, so it must be encoded last, even after the fields that only snapshots have. */
const { requestsPerSecond, ...firstFields } = token;
const storedToken = struct<Token>({
  ...firstFields,
  createdAt: natural,
  revokedAt: nullable(natural),
  requestsPerSecond,
});

const endedJobs = checked(binary, (bytes) => {
  const count = bytes.length / ENDED_JOB_BYTES;
  if (!Number.isInteger(count) || count > ENDED_JOBS_MAX) return 'the ended jobs have a wrong length';
  for (let at = ENDED_JOB_BYTES - 1; at < bytes.length; at += ENDED_JOB_BYTES) {
    if (bytes[at]! >= END_STATES.length) return 'an ended job has an unknown state';
  }
  return null;
});

const debt = optional(struct<Debt>({ at: natural, owed: units }));
const namedLimit = struct<NamedLimit>({ name: datasetName, ...limitSpec, debt });
const declaredType = struct<DeclaredType>({ name: typeName, approval: bit });
const runnerType = struct<RunnerType>({ namespace: namespaceName, name: typeName });

const table: Shape<StateImage> = struct<StateImage>({
  protocol: positive,
  jobs: list(job, JOB_RECORDS_MAX),
  finished: list(natural, JOB_RECORDS_MAX),
  workers: list(
    struct<WorkerRecordImage>({
      id,
      incarnation: natural,
      instanceId: id,
      address: text(1, ADDRESS_LENGTH_MAX),
      slots: integer(0, SLOTS_MAX),
      offers,
      suspectQuarters: integer(0, SUSPECT_QUARTERS_MAX),
      labels: since(4, workerLabels, []),
    }),
    WORKERS_MAX,
  ),
  offeredNames: list(typeName, OFFERED_NAMES_MAX),
  schedules: list(schedule, totalOf(SCHEDULES_MAX)),
  datasets: list(
    struct<Dataset>({
      name: datasetName,
      handle,
      version: natural,
      putAt: natural,
      ttlMs: nullable(ttlMs),
      pinned: bit,
      movedMs: since(2, movedMs, 0),
    }),
    totalOf(DATASETS_MAX),
  ),
  condemned: list(struct<Condemned>({ hash: blobHash, index: natural }), CONDEMNED_MAX),
  condemnedFloor: natural,
  endedJobs: since(2, endedJobs, new Uint8Array(0)),
  clock: since(2, struct<ClockView>({ shiftMs: movedMs, elapsedMs: natural }), {
    shiftMs: 0,
    elapsedMs: 0,
  }),
  finishedMovedMs: since(2, list(movedMs, JOB_RECORDS_MAX), []),
  tokens: since(2, list(storedToken, TOKENS_MAX), []),
  audit: since(2, binary, new Uint8Array(0)),
  quotas: since(2, list(struct<NamedQuotas>({ name: namespaceName, ...quotas }), NAMESPACES_MAX), []),
  limits: since(2, struct<ClusterLimits>(limits), FOUNDING_LIMITS),
  streams: since(5, streams, { streams: [], producers: [] }),
  endedJobsApart: since(
    7,
    list(struct<EndedJobsOf>({ namespace: namespaceName, records: endedJobs }), NAMESPACES_MAX),
    [],
  ),
  declaredTypes: since(7, list(declaredType, OFFERED_NAMES_MAX), []),
  runnerTypes: since(7, list(runnerType, OFFERED_NAMES_MAX), []),
  namedLimits: since(7, list(namedLimit, totalOf(NAMED_LIMITS_MAX)), []),
  isFull: since(10, flag, false),
  extendedTtlMs: since(10, natural, 0),
  lostBlobs: since(11, list(blobHash, LOST_BLOBS_MAX), []),
  stampFloor: since(11, natural, 0),
});

export function encodeState(image: StateImage): Uint8Array {
  const jobs = image.jobs.map((one) => encodeJob(one, image.protocol));
  return atOnce(joinState(image, { count: jobs.length, pieces: jobs }, new Uint8Array(0)));
}

/** Returns the part of a snapshot that describes one job. */
export function encodeJob(image: JobImage, protocol: number): Uint8Array {
  return pack(job.encode(image, protocol));
}

/** Jobs that are already encoded. Each piece holds one or more of them. */
export interface EncodedList {
  readonly count: number;
  readonly pieces: readonly Uint8Array[];
}

/** Like `encodeState`, but takes jobs that are already encoded, and puts `head` at the start of the buffer. */
export function* joinState(image: Omit<StateImage, 'jobs'>, jobs: EncodedList, head: Uint8Array): Steps<Uint8Array> {
  const [protocol, , ...others] = table.encode({ ...image, jobs: [] }, image.protocol) as unknown[];
  const parts = [head, listHead(others.length + 2), pack(protocol), listHead(jobs.count)].concat(jobs.pieces);
  for (const other of others) {
    const part = pack(other);
    parts.push(part);
    yield costOfValues(part.length);
  }
  return yield* joined(parts);
}

/**
 * @param protocolMax the highest version that this node knows.
 * @throws PolarisError LOG_DAMAGED, or PROTOCOL_MISMATCH when a newer version wrote the snapshot.
 */
export function decodeState(bytes: Uint8Array, protocolMax = PROTOCOL): StateImage {
  return atOnce(decodingState(bytes, protocolMax));
}

/** Like `decodeState`, but yields after each job, so that it does not block the event loop. */
export function* decodingState(bytes: Uint8Array, protocolMax: number): Steps<StateImage> {
  const what = 'a snapshot';
  const reader = new ListReader(bytes, what);
  const fieldCount = reader.enterList(bytes.length);
  const protocol = [...reader.elements(1)][0]?.value;
  const version = Number.isSafeInteger(protocol) ? Number(protocol) : 0;
  if (version > protocolMax) throw protocolTooNew(what, version, protocolMax);
  const jobs: JobImage[] = [];
  for (const { value, bytes } of reader.elements(reader.enterList(JOB_RECORDS_MAX))) {
    jobs.push(decodeLog(job, value, what, version));
    yield costOfValues(bytes);
  }
  const fields: unknown[] = [protocol, []];
  for (const { value, bytes } of reader.elements(fieldCount - fields.length)) {
    fields.push(value);
    yield costOfValues(bytes);
  }
  reader.end();
  const image = decodeLog(table, fields, what, version);
  if (image.finished.some((position) => position >= jobs.length)) {
    throw new PolarisError('LOG_DAMAGED', `${what} cannot be decoded: a finished job is not among the jobs`);
  }
  return { ...image, jobs };
}
