/**
 * Shapes of all messages between nodes. `frames.ts` knows how a frame looks; this module knows what is in it.
 *
 * The order of fields is their order on the wire, and numbers of messages are never reused.
 */

import { openRecord } from '../../base/encoding/log-record.ts';
import {
  binary,
  type Fields,
  flag,
  list,
  mapped,
  natural,
  nullable,
  oneOf,
  optional,
  optionalSince,
  point,
  type Shape,
  ShapeError,
  struct,
  text,
  type Union,
  union,
} from '../../base/encoding/shapes.ts';
import { PolarisError } from '../../base/errors.ts';
import * as limits from '../../base/limits.ts';
import { SINCE } from '../../base/protocol.ts';
import {
  type AnswerCount,
  HELD_SERVICES_MAX,
  LACKING_LENGTH_MAX,
  REACHED_SERVICES_MAX,
  type ServiceOrder,
  type ServiceRefusal,
  type ServiceReport,
} from '../../base/services/services.ts';
import type { Configuration, Entry, SnapshotMeta } from '../../raft/core/types.ts';
import type { Formation } from '../../raft/store/types.ts';
import {
  blobHash,
  checkpoint,
  code,
  concurrency,
  doubt,
  doubtKind,
  edition,
  handle,
  jobNamespace,
  jobOptions,
  keptKeys,
  late,
  lateBit,
  overtaken,
  partitionCount,
  points,
  routing,
  setAside,
  sharesSlot,
  stampedOutputs,
  tables,
  width,
  workerLabels,
} from '../../state/codec/log-shapes.ts';
import { spent, units } from '../../state/codec/spending-shapes.ts';
import { columnRules, slice } from '../../state/codec/stream-shapes.ts';
import type { BrokenType } from '../../state/model/job-type.ts';
import type { Offer, StageCheckpoint, StampedCheckpoint, Tolerance } from '../../state/model/job-types.ts';
import { isTolerance } from '../../state/model/options.ts';
import type { Slice } from '../../state/model/stream-types.ts';
import { clipText } from '../../state/model/text.ts';
import { CHUNKS_MAX } from '../../state/streams/stream-registry.ts';
import {
  type Admission,
  CALLS_WAITING_MAX,
  type ChangedTask,
  type Demand,
  type Hello,
  type LeaseOffer,
  type Place,
  type Refusal,
  type ReportResult,
  type TaskOrder,
  type TaskReport,
  type WireMessage,
  type WorkerTypes,
} from './messages.ts';
import { partitionMessages } from './partition-messages.ts';
import { STUCK_ERROR_BYTES_MAX, STUCK_JOBS_MAX, type StuckTransfer, TRANSFER_KINDS } from './worker-troubles.ts';

/** The first frames of a connection have numbers of their own. */
export const HELLO_TAG = 0;
export const REFUSAL_TAG = 1;
export const WELCOME_TAG = 2;
/** Reports in one message of a worker: one per slot. */
export const REPORTS_PER_MESSAGE_MAX = limits.SLOTS_MAX;

/** The connection knows the sender and the receiver, so messages do not carry them. */
type Body<M> = M extends unknown ? Omit<M, 'from' | 'to'> : never;

/** A field that the log has too. Stored data may lack it, but every node sends it. */
function sent<T>({ encode, decode, newest }: Shape<T>): Shape<T> {
  return { encode, decode, newest };
}

const nodeId = text(1, limits.ID_LENGTH_MAX);
/** The member id of a replacement is a little longer than a node id. */
const memberId = text(1, 2 * limits.ID_LENGTH_MAX);
const address = text(1, limits.ADDRESS_LENGTH_MAX);
const token = text(1, limits.HASH_LENGTH_MAX);
const typeName = text(1, limits.NAME_LENGTH_MAX);
const epochs = list(natural, limits.SLOTS_MAX);
const changedTask = struct<ChangedTask>({
  epoch: natural,
  taskTimeoutMs: nullable(natural),
  mayFinishCalls: flag,
  requestTimeoutMs: optional(natural),
});
/** A text that the sender truncates to its limit. */
const cutText = (lengthMax: number): Shape<string> =>
  mapped<string, string>(text(0, lengthMax), {
    store: (value) => clipText(value, lengthMax),
    load: (value) => value,
  });
const errorText = cutText(limits.ERROR_TEXT_MAX);

const stuckTransfer = struct<StuckTransfer>({
  kind: oneOf(...TRANSFER_KINDS),
  error: cutText(STUCK_ERROR_BYTES_MAX),
  jobs: list(token, STUCK_JOBS_MAX),
});

const workerTypes = struct<WorkerTypes>({
  broken: list(
    struct<BrokenType>({ name: cutText(limits.NAME_LENGTH_MAX), reason: cutText(limits.BROKEN_REASON_MAX) }),
    limits.BROKEN_TYPES_MAX,
  ),
  overseen: list(typeName, limits.OFFERS_MAX),
});

/** The receiver takes term and index from the record, under its checksum. */
const entry: Shape<Entry> = {
  encode: ({ record }) => record,
  decode(raw, name, version) {
    const record = binary.decode(raw, name, version);
    try {
      const { term, index } = openRecord(record);
      return {
        term: natural.decode(term, 'term', version),
        index: natural.decode(index, 'index', version),
        record,
      };
    } catch (cause) {
      if (cause instanceof PolarisError) throw new ShapeError(cause.detail, { cause });
      throw cause;
    }
  },
};

const members = list(memberId, limits.MEMBERS_MAX);
const places = list(struct<Place>({ id: nodeId, address }), limits.MEMBERS_MAX);
const configuration = struct<Configuration>({
  voters: members,
  votersOutgoing: members,
  learners: members,
  learnersNext: members,
  autoLeave: flag,
});
const snapshotMeta = struct<SnapshotMeta>({ index: natural, term: natural, configuration });
const formation = struct<Formation>({
  clusterId: token,
  members: list(struct<Formation['members'][number]>({ id: nodeId, instanceId: token, address }), limits.MEMBERS_MAX),
});

const tolerance: Shape<Tolerance> = {
  encode: (value) => value,
  decode(raw, name) {
    if (!isTolerance(raw)) throw new ShapeError(`${name} is neither a number of points nor a percentage`);
    return raw;
  },
};

const serviceOrder = struct<ServiceOrder>({
  held: list(natural, HELD_SERVICES_MAX),
  isDeferred: flag,
  hasSucceeded: flag,
  countsAnswers: optionalSince(SINCE.answerCounts, flag),
});
const serviceReport = struct<ServiceReport>({
  reached: list(natural, REACHED_SERVICES_MAX),
  refusal: nullable(
    struct<ServiceRefusal>({
      service: natural,
      isOnly: flag,
      waitMs: nullable(natural),
      outcome: oneOf('held', 'refused', 'unknown', 'failed'),
      sentPoints: natural,
    }),
  ),
  answers: optionalSince(
    SINCE.answerCounts,
    struct<AnswerCount>({ count: natural, lacking: nullable(cutText(LACKING_LENGTH_MAX)) }),
  ),
});

/** The fields of an order that are the same for all tasks of a job. */
const ofJob: Fields<
  Pick<TaskOrder, 'job' | 'name' | 'metadata' | 'options' | 'input' | 'traceparent' | 'namespace' | 'code' | 'tables'> &
    Pick<TaskOrder, 'concurrency' | 'edition'>
> = {
  job: token,
  name: typeName,
  metadata: text(1, limits.METADATA_BYTES_MAX),
  options: jobOptions(tolerance),
  input: nullable(handle),
  traceparent: optional(token),
  namespace: sent(jobNamespace),
  code: sent(code),
  tables: sent(tables),
  concurrency: sent(concurrency),
  edition,
};
/** A flag of an order that workers of version 13 read, and that this build does not need. */
const alwaysOn: Shape<undefined> = { encode: () => true, decode: () => undefined };
const ofTask: Fields<Omit<TaskOrder, keyof typeof ofJob> & { keepsKinds?: undefined; joinsBatches?: undefined }> = {
  epoch: natural,
  start: point,
  end: point,
  cursor: point,
  claimed: point,
  attempts: natural,
  checkpoint: nullable(struct<StageCheckpoint>(checkpoint)),
  pointsMax: optional(natural),
  points: optional(points),
  slices: optional(list(struct<Slice>(slice), CHUNKS_MAX)),
  partitions: sent(partitionCount),
  routing: sent(routing),
  columns: sent(columnRules),
  services: optional(serviceOrder),
  width: sent(width),
  sharesSlot: sent(sharesSlot),
  metered: optional(flag),
  keptKeys: optional(keptKeys),
  mayOvertake: sent(lateBit),
  sharedCalls: optional(natural),
  keepsKinds: alwaysOn,
  hasDoneGaps: optional(flag),
  hasConsecutiveChunks: optional(flag),
  isClaiming: optional(flag),
  reportGapMs: optional(natural),
  joinsBatches: alwaysOn,
  isCollected: optional(flag),
  keepsValues: optionalSince(SINCE.markedValues, flag),
};

type JobOrders = Pick<TaskOrder, keyof typeof ofJob> & {
  readonly tasks: readonly Omit<TaskOrder, keyof typeof ofJob>[];
};
const { namespace, code: ownCode, tables: ownTables, concurrency: ownConcurrency, edition: _, ...firstOfJob } = ofJob;
const jobOrders = list(
  struct<JobOrders>({
    ...firstOfJob,
    tasks: list(struct(ofTask), limits.ORDERS_PER_MESSAGE_MAX),
    namespace,
    code: ownCode,
    tables: ownTables,
    concurrency: ownConcurrency,
    edition,
  }),
  limits.ORDERS_PER_MESSAGE_MAX,
);

/** Orders of one job that follow each other have their common fields once. */
const orders: Shape<readonly TaskOrder[]> = {
  newest: jobOrders.newest,
  encode(values, version) {
    const jobs: (TaskOrder & { readonly tasks: TaskOrder[] })[] = [];
    for (const value of values) {
      const last = jobs.at(-1);
      if (last !== undefined && hasSameJob(last, value)) last.tasks.push(value);
      else jobs.push({ ...value, tasks: [value] });
    }
    return jobOrders.encode(jobs, version);
  },
  decode(raw, name, version) {
    const values = jobOrders.decode(raw, name, version).flatMap(({ tasks, ...job }) => {
      return tasks.map((task) => ({ ...job, ...task }));
    });
    if (values.length > limits.ORDERS_PER_MESSAGE_MAX) throw new ShapeError(`${name} has too many tasks`);
    return values;
  },
};

/** The leader takes these fields of all orders from one specification. */
function hasSameJob(one: TaskOrder, other: TaskOrder): boolean {
  return (Object.keys(ofJob) as (keyof typeof ofJob)[]).every((name) => one[name] === other[name]);
}

const wholeReport = struct<TaskReport>({
  epoch: natural,
  cursor: point,
  begun: point,
  claimed: point,
  ending: oneOf(null, 'complete', 'fail', 'release'),
  error: errorText,
  outputs: stampedOutputs,
  checkpoint: nullable(struct<StampedCheckpoint>({ ...checkpoint, stamp: natural })),
  skipped: optional(natural),
  workedUs: optional(natural),
  nonRetryable: optional(flag),
  services: optional(serviceReport),
  setAside: sent(setAside),
  setUp: optional(oneOf('lasting', 'transient')),
  spent: sent(spent),
  late: sent(late),
});

/**
 * A report with `spent` or `answers` shortens a long error by this much, so that the reports of all slots still fit into
 * a frame.
 */
const SPENT_CHARACTERS = 128;
const ANSWERS_CHARACTERS = LACKING_LENGTH_MAX + 8;
const report = mapped<TaskReport, TaskReport>(wholeReport, {
  store: (value) => {
    const taken = (value.spent ? SPENT_CHARACTERS : 0) + (value.services?.answers ? ANSWERS_CHARACTERS : 0);
    return taken === 0 ? value : { ...value, error: clipText(value.error, limits.ERROR_TEXT_MAX - taken) };
  },
  load: (value) => value,
});

const demand = struct<Demand>({
  epoch: natural,
  sequence: natural,
  calls: natural,
  settled: optional(natural),
  spent: units,
  waiting: list(units, CALLS_WAITING_MAX),
  refusals: natural,
  retryAfterMs: natural,
});
const admission = struct<Admission>({ epoch: natural, calls: natural });

const result = struct<ReportResult>({
  epoch: natural,
  cursor: point,
  claimed: point,
  end: point,
  state: oneOf('live', 'ended', 'stale', 'refused'),
  checkpoint: nullable(natural),
  overtaken: sent(overtaken),
  reportGapMs: ofTask.reportGapMs,
});

/** Sent before the version of the other side is known: new fields need a new PROTOCOL_MIN. */
export const hello = struct<Hello>({
  protocol: natural,
  protocolMin: natural,
  clusterId: nullable(token),
  nodeId,
  instanceId: token,
  role: oneOf('voter', 'worker'),
  address,
  joining: flag,
  sessionTtlMs: natural,
  empty: flag,
  members: places,
});

const refusalFields: Fields<Refusal> = { code: token, detail: errorText };
export const refusal = struct<Refusal>(refusalFields);

/** These fields identify the transfer of a snapshot. */
const transfer = { term: natural, attempt: natural };
/** Votes and their answers have these fields. */
const commitClaim = { commit: natural, commitTerm: natural };

export const raftMessages = {
  'pre-vote': { number: 3, fields: { term: natural, lastIndex: natural, lastTerm: natural, ...commitClaim } },
  'pre-vote-reply': { number: 4, fields: { term: natural, granted: flag, ...commitClaim } },
  vote: { number: 5, fields: { term: natural, lastIndex: natural, lastTerm: natural, transfer: flag, ...commitClaim } },
  'vote-reply': { number: 6, fields: { term: natural, granted: flag, ...commitClaim } },
  append: {
    number: 7,
    fields: {
      term: natural,
      prevIndex: natural,
      prevTerm: natural,
      entries: list(entry, limits.FRAME_VALUES_MAX),
      commit: natural,
    },
  },
  'append-reply': {
    number: 8,
    fields: { term: natural, index: natural, rejected: flag, hintIndex: natural, hintTerm: natural },
  },
  heartbeat: {
    number: 9,
    fields: {
      term: natural,
      commit: natural,
      match: natural,
      round: natural,
      leaderCommit: optional(natural),
    },
  },
  'heartbeat-reply': { number: 10, fields: { term: natural, round: natural, regressed: flag } },
  'timeout-now': { number: 26, fields: { term: natural, round: natural } },
};

export const messages: Union<Body<WireMessage>, 'type'> = union('type', {
  ...raftMessages,
  'snapshot-offer': {
    number: 11,
    fields: { ...transfer, meta: snapshotMeta, bytes: natural, hash: token },
  },
  join: {
    number: 12,
    fields: {
      nonce: natural,
      instanceId: token,
      address,
      slots: natural,
      offers: list(struct<Omit<Offer, 'pipeline'>>({ name: typeName, hash: token }), limits.OFFERS_MAX),
      labels: optional(workerLabels),
    },
  },
  'keep-alive': {
    number: 13,
    fields: {
      incarnation: natural,
      sequence: natural,
      epochs,
      draining: flag,
      types: nullable(workerTypes),
    },
  },
  report: {
    number: 14,
    fields: { incarnation: natural, sequence: natural, reports: list(report, REPORTS_PER_MESSAGE_MAX) },
  },
  joined: { number: 15, fields: { nonce: natural, incarnation: natural, sessionTtlMs: natural } },
  'join-refused': { number: 16, fields: { nonce: natural, ...refusalFields } },
  leases: {
    number: 17,
    fields: {
      incarnation: natural,
      sequence: natural,
      appliedIndex: natural,
      epochs,
      orders,
      release: epochs,
      shrink: epochs,
      drain: flag,
      changed: optional(list(changedTask, limits.SLOTS_MAX)),
      extendedTtlMs: optional(natural),
    },
  },
  reported: {
    number: 18,
    fields: { incarnation: natural, sequence: natural, results: list(result, REPORTS_PER_MESSAGE_MAX) },
  },
  ended: { number: 19, fields: { incarnation: natural } },
  leader: {
    number: 20,
    fields: {
      leader: nullable(nodeId),
      term: natural,
      members: places,
      appliedIndex: natural,
    },
  },
  form: { number: 21, fields: { formation } },
  formed: { number: 22, fields: {} },
  'snapshot-chunk': {
    number: 23,
    fields: { ...transfer, offset: natural, crc: natural, data: binary },
  },
  'snapshot-ack': { number: 24, fields: { ...transfer, offset: natural } },
  'state-hash': { number: 25, fields: { index: natural, hash: token } },
  enlist: { number: 27, fields: { promote: flag } },
  enlisted: { number: 28, fields: { id: memberId, clusterId: token } },
  'enlist-refused': { number: 29, fields: refusalFields },
  expelled: { number: 30, fields: { ...refusalFields, id: optional(memberId) } },
  keep: {
    number: 31,
    fields: {
      incarnation: natural,
      offers: list(struct<LeaseOffer>({ epoch: natural, end: point, width: sent(width) }), limits.SLOTS_MAX),
    },
  },
  clock: { number: 32, fields: { round: natural, elapsedMs: nullable(natural) } },
  'clock-reply': { number: 33, fields: { round: natural, wallMs: natural } },
  ...partitionMessages,
  demand: {
    number: 39,
    fields: { incarnation: natural, demands: list(demand, limits.SLOTS_MAX) },
  },
  admitted: {
    number: 40,
    fields: { incarnation: natural, admissions: list(admission, limits.SLOTS_MAX) },
  },
  waited: {
    number: 47,
    fields: {
      incarnation: natural,
      epoch: natural,
      commitEvery: natural,
      spanMs: natural,
      waitedMs: natural,
      chunkPoints: natural,
      setUpMs: optionalSince(SINCE.setUpTimes, natural),
    },
  },
  doubted: { number: 48, fields: { incarnation: natural, job: token, doubt } },
  'doubt-recorded': { number: 49, fields: { job: token, kind: doubtKind } },
  stuck: {
    number: 50,
    fields: { incarnation: natural, transfer: nullable(stuckTransfer) },
  },
  stranded: {
    number: 51,
    fields: { worker: nodeId, address, term: natural, leaderAddress: address },
  },
  contradicted: { number: 41, fields: { commit: natural } },
  'inline-consent': { number: 42, fields: { consents: flag } },
  'catch-up': { number: 43, fields: { index: natural } },
  'blob-report': {
    number: 44,
    fields: {
      index: natural,
      lackingCount: natural,
      lacking: list(blobHash, limits.REPORTED_BLOBS_MAX),
      found: list(blobHash, limits.REPORTED_BLOBS_MAX),
    },
  },
});
