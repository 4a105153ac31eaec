/**
 * Shapes (codecs with validation, see base/encoding/shapes.ts) of the values in log entries, snapshots and messages
 * between nodes.
 *
 * The input has already passed a checksum, so an invalid value means a damaged disk or an incompatible version. Numeric
 * options use the bounds in `NUMBER_OPTIONS`.
 */

import { Packr, Unpackr } from 'msgpackr';
import {
  text as anyText,
  binary,
  checked,
  type Fields,
  integer,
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
  type Struct,
  since,
  struct,
} from '../../base/encoding/shapes.ts';
import { errorText as errorTextOf, PolarisError } from '../../base/errors.ts';
import {
  BLOB_BYTES_MAX,
  COLUMNS_MAX,
  CRON_LENGTH_MAX,
  DATASET_NAME_LENGTH_MAX,
  DATASET_TTL_MS_MAX,
  ERROR_TEXT_MAX,
  FINGERPRINT_LENGTH_MAX,
  HASH_LENGTH_MAX,
  HOOK_URL_LENGTH_MAX,
  ID_LENGTH_MAX,
  INLINE_BYTES_MAX,
  METADATA_BYTES_MAX,
  NAME_LENGTH_MAX,
  OFFERS_MAX,
  OUTPUTS_PER_REPORT_MAX,
  PARALLEL_MAX,
  STAGES_MAX,
  TIME_ZONE_LENGTH_MAX,
  TOKEN_JOB_TYPES_MAX,
} from '../../base/limits.ts';
import { KEPT_KEYS_MAX, type KeptKeys } from '../../base/services/kept-keys.ts';
import { readTraceparent, TRACEPARENT_LENGTH } from '../../base/services/traceparent.ts';
import {
  bytesOfColumns,
  COLUMN_TYPES_BYTES_MAX,
  type ColumnType,
  type KnownColumn,
} from '../../base/tables/column-types.ts';
import type { DroppedRows } from '../../base/tables/dropped-rows.ts';
import { type BlobHash, type Handle, isBlobHash, isSchemaHash, type SchemaHash } from '../../base/tables/handle.ts';
import { withoutPasswords } from '../../base/text/passwords.ts';
import type { Range } from '../../base/types.ts';
import { KIB } from '../../base/units.ts';
import { REQUESTS_PER_SECOND_MAX, ROLES, type TokenSpec } from '../access/token.ts';
import {
  type Annotations,
  isAnnotated,
  LABEL_CHANGES_MAX,
  LABEL_KEY_LENGTH_MAX,
  LABEL_VALUE_LENGTH_MAX,
  LABELS_MAX,
  labelComplaint,
  labelsOf,
  NO_ANNOTATIONS,
  TITLE_LENGTH_MAX,
  titleComplaint,
} from '../model/annotations.ts';
import { BROADCAST_TABLES_MAX, type BroadcastTable, type StampedTable } from '../model/broadcast-tables.ts';
import { BYPASS_HOWS, type BypassedRange } from '../model/bypassed.ts';
import { type ClusterLimits, LIMITS_MAX } from '../model/cluster-limits.ts';
import { isDatasetName } from '../model/dataset-registry.ts';
import { DOUBT_KINDS, DOUBT_LENGTH_MAX, type Doubt } from '../model/doubts.ts';
import { readThrottle } from '../model/hooks.ts';
import { CODE_KINDS, type CodeTraits, isSentType, type JobCode, type StampedCode } from '../model/job-code.ts';
import type {
  AbsentRows,
  Checkpoints,
  Controls,
  JobOptions,
  JobSpec,
  NamedRun,
  Offer,
  Output,
  PlacedPause,
  RestoreMark,
  Reuse,
  RowTable,
  ScheduledSpec,
  ScheduleSpec,
  Settings,
  StageCheckpoint,
  StampedOutput,
  StartPlan,
  Throttle,
  Tolerance,
  Uncertain,
} from '../model/job-types.ts';
import { DELIVERIES, NOTICE_FORMATS } from '../model/job-types.ts';
import { LIMITS_PER_JOB_MAX, NO_LIMITS } from '../model/named-limits.ts';
import { ABSENT_TABLES_MAX } from '../model/named-run.ts';
import { isTolerance, NUMBER_OPTIONS } from '../model/options.ts';
import { LATE_HOWS, type LateOutcome, STORED_OVERTAKEN_MAX } from '../model/overtaken.ts';
import { PARTITIONS_MAX, ROUTING_LENGTH } from '../model/partition-types.ts';
import { isCheckpoints } from '../model/pipelines.ts';
import { JOB_PREPARED_FIELDS_MAX, PREPARED_FIELD_LENGTH_MAX } from '../model/prepared-fields.ts';
import type { Quotas } from '../model/quotas.ts';
import type { Requester } from '../model/requester.ts';
import { REUSED_OUTPUTS_MAX, REUSED_UNCERTAIN_MAX } from '../model/reuse.ts';
import { decodeRuns, POINTS_BYTES_MAX, selectionOf } from '../model/selection.ts';
import { LOST_RANGES_MAX, type SinkAnswer, type SinkView } from '../model/sink-types.ts';
import { OPEN_END } from '../model/stream-types.ts';
import { clipText, isWellFormed, utf8Length } from '../model/text.ts';
import type { Deferral } from '../model/views.ts';
import { isWorkerLabel, WORKER_LABEL_LENGTH_MAX, WORKER_LABELS_MAX } from '../model/worker-labels.ts';
import { DEFAULT_NAMESPACE, isNamespace, NAMESPACE_LENGTH_MAX, partsOf, qualified } from '../namespaces/namespace.ts';
import { sinkDetails } from './sink-details.ts';
import { pointRate, units } from './spending-shapes.ts';

/** Maximum length of a throttle as JSON. Most of it is room for a long command. */
export const THROTTLE_LENGTH_MAX = 64 * KIB;
/** A schedule's key appears in URLs and tables, so it is as short as the name of a job type. */
export const SCHEDULE_KEY_LENGTH_MAX = 64;
/** The longest tolerance is 2^53-1, which has 16 digits. */
const TOLERANCE_LENGTH_MAX = 16;

// ---- Texts and numbers ----------------------------------------------------------------------------------------------

/** The text must be well-formed, so that it is the same after a round trip through UTF-8. */
export function text(lengthMin: number, lengthMax: number): Shape<string> {
  return checked(anyText(lengthMin, lengthMax), (value, name) => {
    return isWellFormed(value) ? null : `${name} is not well-formed Unicode`;
  });
}

export const id = text(1, ID_LENGTH_MAX);
export const typeName = text(1, NAME_LENGTH_MAX);
export const errorText = text(0, ERROR_TEXT_MAX);
/** An error text. Encoding removes passwords from it, and truncates it to ERROR_TEXT_MAX. */
export const clippedErrorText = mapped<string, string>(errorText, {
  store: (value) => clipText(withoutPasswords(value), ERROR_TEXT_MAX),
  load: (value) => value,
});
/** A boolean as 0 or 1. */
export const bit = mapped<boolean, number>(integer(0, 1), {
  store: (value) => (value ? 1 : 0),
  load: (value) => value === 1,
});

// ---- Namespaces -----------------------------------------------------------------------------------------------------

/** The namespace `default` is stored as an empty string to save space, since most jobs are in it. */
export const namespaceName = mapped<string, string>(text(0, NAMESPACE_LENGTH_MAX), {
  store: (value) => (value === DEFAULT_NAMESPACE ? '' : value),
  load(stored) {
    if (stored === '') return DEFAULT_NAMESPACE;
    if (!isNamespace(stored) || stored === DEFAULT_NAMESPACE) throw new ShapeError('namespace is not a valid name');
    return stored;
  },
});

export const quotas: Fields<Quotas> = {
  openJobs: nullable(natural),
  slots: nullable(natural),
  datasetBytes: nullable(natural),
};

/** Extends the shape of a name to names that are qualified with a namespace. */
function inNamespace(plain: Shape<string>): Shape<string> {
  return {
    encode: (value) => value,
    decode(raw, name, version) {
      const { namespace, name: own } = partsOf(typeof raw === 'string' ? raw : '');
      if (namespace === DEFAULT_NAMESPACE || !isNamespace(namespace)) return plain.decode(raw, name, version);
      return qualified(namespace, plain.decode(own, name, version));
    },
  };
}

// ---- Data -----------------------------------------------------------------------------------------------------------

export const blobHash: Shape<BlobHash> = checked(anyText(64, 64), (value, name) => {
  return isBlobHash(value) ? null : `${name} is not the hash of a blob`;
});
export const schemaHash: Shape<SchemaHash> = checked(anyText(16, 16), (value, name) => {
  return isSchemaHash(value) ? null : `${name} is not the hash of a schema`;
});
export const handle = struct<Handle>({
  hash: blobHash,
  bytes: integer(0, BLOB_BYTES_MAX),
  rows: natural,
  schema: schemaHash,
});
export const range: Fields<Range> = { start: point, end: point };
export const output: Fields<Output> = { ...range, handle };
const columnType: Fields<ColumnType> = {
  path: anyText(1, COLUMN_TYPES_BYTES_MAX),
  type: anyText(1, COLUMN_TYPES_BYTES_MAX),
};
function columnList<Column extends ColumnType>(column: Shape<Column>): Shape<readonly Column[] | undefined> {
  const bounded = checked(list(column, COLUMNS_MAX), (columns, name) =>
    bytesOfColumns(columns) <= COLUMN_TYPES_BYTES_MAX ? null : `${name} is too long`,
  );
  return since(11, optional(bounded), undefined);
}
export const columnTypes = columnList(struct(columnType));
export const knownColumns = columnList(struct<KnownColumn>({ ...columnType, ...range }));
const inlineBytes = checked(binary, ({ length }, name) => (length <= INLINE_BYTES_MAX ? null : `${name} is too long`));
const stampedOutput = struct<StampedOutput>({
  ...output,
  stamp: natural,
  content: since(10, optional(inlineBytes), undefined),
  columns: columnTypes,
});
export const stampedOutputs = list(stampedOutput, OUTPUTS_PER_REPORT_MAX);
export const lateBit = since(8, optional(bit), undefined);
export const late = since(
  8,
  optional(
    list(
      struct<LateOutcome>({
        ...range,
        how: oneOf(...LATE_HOWS),
        error: clippedErrorText,
        output: optional(stampedOutput),
        hadNoEffect: optional(bit),
        isRepeated: optional(bit),
      }),
      OUTPUTS_PER_REPORT_MAX,
    ),
  ),
  undefined,
);
export const overtaken = since(8, optional(list(struct<Range>(range), STORED_OVERTAKEN_MAX)), undefined);
export const setAside = since(
  7,
  optional(
    list(
      struct<BypassedRange>({
        ...range,
        how: oneOf(...BYPASS_HOWS),
        error: clippedErrorText,
        hadNoEffect: lateBit,
        isOvertaken: lateBit,
      }),
      OUTPUTS_PER_REPORT_MAX,
    ),
  ),
  undefined,
);
export const checkpoint: Fields<StageCheckpoint> = {
  stage: integer(0, STAGES_MAX - 1),
  fingerprint: text(1, FINGERPRINT_LENGTH_MAX),
  handle,
};
export const datasetName = inNamespace(
  checked(text(1, DATASET_NAME_LENGTH_MAX), (value, name) => {
    return isDatasetName(value) ? null : `${name} is not the name of a dataset`;
  }),
);
/** A clock correction in milliseconds, which may be negative. */
export const movedMs = integer(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER);
export const ttlMs = integer(1, DATASET_TTL_MS_MAX);

// ---- Titles and labels ----------------------------------------------------------------------------------------------

export const title = checked(anyText(1, TITLE_LENGTH_MAX), titleComplaint);
interface Label {
  readonly key: string;
  readonly value: string;
}
const labelKey = anyText(1, LABEL_KEY_LENGTH_MAX);
const labelValue = anyText(1, LABEL_VALUE_LENGTH_MAX);
const label = checked(struct<Label>({ key: labelKey, value: labelValue }), ({ key, value }) => {
  return labelComplaint(key, value);
});
const labels = mapped<Annotations['labels'], readonly Label[]>(list(label, LABELS_MAX), {
  store: (value) => Object.entries(value).map(([key, value]) => ({ key, value })),
  load: (stored) => labelsOf(stored.map(({ key, value }) => [key, value])),
});

/** Empty annotations are stored as null to save space, since most jobs have none. */
export const annotations = mapped<Annotations, Annotations | null>(
  nullable(struct<Annotations>({ title: nullable(title), labels })),
  {
    store: (value) => (isAnnotated(value) ? value : null),
    load: (stored) => stored ?? NO_ANNOTATIONS,
  },
);

interface LabelChange {
  readonly key: string;
  readonly value: string | null;
}
/** Changes to labels, in which a null value removes the label. */
export const labelChanges = mapped<{ readonly [key: string]: string | null }, readonly LabelChange[]>(
  list(
    checked(struct<LabelChange>({ key: labelKey, value: nullable(labelValue) }), ({ key, value }) => {
      return value === null ? null : labelComplaint(key, value);
    }),
    LABEL_CHANGES_MAX,
  ),
  {
    store: (value) => Object.entries(value).map(([key, value]) => ({ key, value })),
    load: (stored) => Object.fromEntries(stored.map(({ key, value }) => [key, value])),
  },
);

export const workerLabels = checked(list(anyText(1, WORKER_LABEL_LENGTH_MAX), WORKER_LABELS_MAX), (values, name) =>
  values.every(isWorkerLabel) ? null : `${name} has an invalid label`,
);

// ---- Jobs -----------------------------------------------------------------------------------------------------------

function numberOption(name: keyof typeof NUMBER_OPTIONS): Shape<number> {
  return integer(NUMBER_OPTIONS[name].min, NUMBER_OPTIONS[name].max);
}

/** A tolerance is stored as text, because it is either a number of points or a percentage. */
const toleranceText = mapped<Tolerance, string>(text(1, TOLERANCE_LENGTH_MAX), {
  store: String,
  load(stored) {
    const value = stored.endsWith('%') ? stored : Number(stored);
    if (!isTolerance(value)) throw new ShapeError('tolerate is neither a number of points nor a percentage');
    return value;
  },
});

/** The policy is stored as text. */
const checkpoints = mapped<Checkpoints, string>(text(1, 'every-stage'.length), {
  store: String,
  load(stored) {
    const value = isCheckpoints(stored) ? stored : Number(stored);
    if (!isCheckpoints(value)) throw new ShapeError('checkpoints is neither a policy nor a number of stages');
    return value;
  },
});

/** A throttle is stored as JSON text. */
const throttle = mapped<Throttle, string>(text(1, THROTTLE_LENGTH_MAX), {
  store: (value) => JSON.stringify(value),
  load(stored) {
    let value: unknown;
    try {
      value = JSON.parse(stored);
    } catch {
      throw new ShapeError('throttle is not JSON');
    }
    const read = readThrottle(value);
    if ('complaint' in read) throw new ShapeError(read.complaint);
    return read.throttle;
  },
});

const limitName = checked(text(1, DATASET_NAME_LENGTH_MAX), (value, name) => {
  return isDatasetName(value) ? null : `${name} is not the name of a limit`;
});

export const controls: Fields<Controls> = {
  priority: numberOption('priority'),
  weight: numberOption('weight'),
  maxConcurrency: nullable(numberOption('maxConcurrency')),
  pointsPerSecond: nullable(numberOption('pointsPerSecond')),
  tolerate: toleranceText,
  parallel: since(7, nullable(numberOption('parallel')), null),
  pauseAfter: since(7, nullable(toleranceText), null),
  rate: since(7, nullable(pointRate), null),
  limits: since(7, list(limitName, LIMITS_PER_JOB_MAX), NO_LIMITS),
  budget: since(7, nullable(units), null),
};
const { parallel, pauseAfter, rate, limits: jobLimits, budget, ...firstControls } = controls;

export const settings: Fields<Settings> = {
  taskTimeoutMs: nullable(numberOption('taskTimeoutMs')),
  memoryMb: nullable(numberOption('memoryMb')),
  maxAttempts: numberOption('maxAttempts'),
  backoffMs: nullable(numberOption('backoffMs')),
  backoffMaxMs: nullable(numberOption('backoffMaxMs')),
  taskSize: nullable(numberOption('taskSize')),
  commitEvery: numberOption('commitEvery'),
  commitIntervalMs: numberOption('commitIntervalMs'),
};

/** The number of concurrent calls of a task (model/width.ts). */
export const width = since(7, optional(numberOption('parallel')), undefined);
export const sharesSlot = since(7, optional(bit), undefined);
export const isClaiming = since(10, optional(bit), undefined);

/**
 * Returns the shape of a job's options. `tolerate` is a parameter, because messages between nodes encode it differently
 * from the log.
 */
export function jobOptions(tolerate: Shape<Tolerance> = toleranceText): Struct<JobOptions> {
  return struct<JobOptions>({
    delivery: oneOf(...DELIVERIES),
    commitEvery: settings.commitEvery,
    commitIntervalMs: settings.commitIntervalMs,
    taskSize: settings.taskSize,
    taskTimeoutMs: settings.taskTimeoutMs,
    memoryMb: settings.memoryMb,
    maxAttempts: settings.maxAttempts,
    ...firstControls,
    tolerate,
    throttle: nullable(throttle),
    onDone: nullable(text(1, HOOK_URL_LENGTH_MAX)),
    after: nullable(id),
    at: nullable(numberOption('at')),
    onDoneFormat: since(3, oneOf(...NOTICE_FORMATS), 'json'),
    dryRun: since(4, bit, false),
    requires: since(4, workerLabels, []),
    skipFailed: since(6, bit, false),
    resultMaxAgeMs: since(6, nullable(numberOption('resultMaxAgeMs')), null),
    resultMaxBytes: since(6, nullable(numberOption('resultMaxBytes')), null),
    checkpoints: since(6, nullable(checkpoints), null),
    backoffMs: since(7, settings.backoffMs, null),
    backoffMaxMs: since(7, settings.backoffMaxMs, null),
    notifyPauses: since(7, nullable(bit), null),
    parallel,
    pauseAfter,
    rate,
    limits: jobLimits,
    budget,
  });
}

export const placedPause = since(7, optional(struct<PlacedPause>({ point, total: natural })), undefined);

export const deferral = since(
  7,
  optional(struct<Deferral>({ service: natural, refusals: natural, mark: natural, waitMs: natural })),
  undefined,
);

export const partitionCount = since(6, optional(integer(1, PARTITIONS_MAX)), undefined);
export const keepsOutputs = since(10, optional(oneOf(true)), undefined);
export const concurrency = optionalSince(13, integer(1, PARALLEL_MAX));
const broadcasts = optionalSince(11, oneOf(true));
const table: Fields<BroadcastTable> = { name: text(1, DATASET_NAME_LENGTH_MAX), handle: nullable(handle) };
export const tables = optionalSince(11, list(struct(table), BROADCAST_TABLES_MAX));
export const stampedTables = optionalSince(
  11,
  list(struct<StampedTable>({ ...table, stamp: nullable(natural) }), BROADCAST_TABLES_MAX),
);
export const hasLossyRestore = optionalSince(11, oneOf(true));
export const doubtKind = oneOf(...DOUBT_KINDS);
export const doubt = struct<Doubt>({ kind: doubtKind, text: text(1, DOUBT_LENGTH_MAX) });
export const droppedRows = optionalSince(
  11,
  struct<DroppedRows>({ late: natural, untimed: natural, isPerWindow: optional(oneOf(true)) }),
);
export const routing = since(7, optional(text(ROUTING_LENGTH, ROUTING_LENGTH)), undefined);
/** The namespace of a job, in the message that assigns a task to a worker. */
export const jobNamespace = since(7, optional(namespaceName), undefined);

const sha256 = checked(anyText(64, 64), (value, name) => {
  return /^[0-9a-f]+$/.test(value) ? null : `${name} is not a SHA-256 in hexadecimal`;
});
const codeFields: Fields<JobCode> = {
  handle,
  version: sha256,
  kind: oneOf(...CODE_KINDS),
  label: typeName,
  hasFolder: optional(oneOf(true)),
  traits: struct<CodeTraits>({
    exposure: oneOf('window', 'task'),
    overseen: bit,
    inspectsSink: bit,
    plans: bit,
    collects: oneOf(null, 'in-order', 'as-committed'),
    approval: bit,
    dryRun: bit,
    isPipeline: bit,
    partitions: nullable(integer(1, PARTITIONS_MAX)),
    routing,
    keyHash: since(7, optional(sha256), undefined),
    isStateless: keepsOutputs,
    broadcasts,
    plainValues: optionalSince(12, oneOf(true)),
    concurrency,
    arrowValues: optionalSince(14, oneOf(true)),
    isUnordered: optionalSince(14, oneOf(true)),
  }),
};
export const code = since(7, optional(struct<JobCode>(codeFields)), undefined);
export const stampedCode = since(
  7,
  optional(struct<StampedCode>({ ...codeFields, stamp: nullable(natural) })),
  undefined,
);
export const codeVersion = since(7, optional(sha256), undefined);
/**
 * The lowest stamp of the copies of sent code. It is absent if there is no code, or if its blob is already referenced.
 */
export const codeStamp = since(7, optional(natural), undefined);

export const preparedFields = optionalSince(14, list(text(1, PREPARED_FIELD_LENGTH_MAX), JOB_PREPARED_FIELDS_MAX));
export const edition = optionalSince(14, natural);
const keepsKeyOrder = optionalSince(14, oneOf(true));

const confirms = since(7, optional(bit), undefined);

export const metadata = checked(text(1, METADATA_BYTES_MAX), (value) => {
  return utf8Length(value) <= METADATA_BYTES_MAX ? null : `metadata has more than ${METADATA_BYTES_MAX} bytes`;
});

/** The fields that restrict when and where a job starts. Jobs and schedules both have them. */
const starting: Fields<Pick<JobSpec, 'awaits' | 'workerProtocol' | 'isOwnType'>> = {
  awaits: since(7, optional(oneOf('preflight', 'plan', 'tables')), undefined),
  workerProtocol: since(7, optional(natural), undefined),
  isOwnType: since(7, optional(bit), undefined),
};

/** The first fields of the specifications of jobs and schedules. */
const work: Fields<
  Omit<
    ScheduledSpec,
    | 'partitions'
    | 'routing'
    | 'confirms'
    | 'code'
    | 'broadcasts'
    | 'concurrency'
    | 'edition'
    | 'keepsKeyOrder'
    | keyof typeof starting
  >
> = {
  name: typeName,
  ...range,
  metadata,
  options: jobOptions(),
  exposure: oneOf('window', 'task'),
  overseen: bit,
  input: nullable(handle),
  // Null is stored as an empty string.
  inputName: mapped<string | null, string>(text(0, DATASET_NAME_LENGTH_MAX), {
    store: (value) => value ?? '',
    load(stored) {
      if (stored !== '' && !isDatasetName(stored)) throw new ShapeError('inputName is not the name of a dataset');
      return stored === '' ? null : stored;
    },
  }),
  collects: bit,
  namespace: since(2, namespaceName, DEFAULT_NAMESPACE),
};

const traceparent = checked(anyText(TRACEPARENT_LENGTH, TRACEPARENT_LENGTH), (value, name) => {
  return readTraceparent(value) === value ? null : `${name} is not that of a W3C trace`;
});
/** Decoding copies the bytes, so that the job does not keep the buffer of the whole log entry alive. */
export const points = mapped<Uint8Array, Uint8Array>(
  checked(binary, (bytes) => {
    return bytes.length <= POINTS_BYTES_MAX && decodeRuns(bytes) !== null ? null : 'points are malformed';
  }),
  { store: (value) => value, load: (stored) => Uint8Array.from(stored) },
);
export const keptKeys = list(struct<KeptKeys>({ ...range, job: id, from: point }), KEPT_KEYS_MAX);
const reuse = struct<Reuse>({ job: id, points: natural, reexecuted: natural, keys: keptKeys });

export const uncertainRange = struct<Uncertain>({ ...range, epoch: natural, worker: id, at: natural });

const absentRows = struct<AbsentRows>({
  tables: list(struct<RowTable>({ input: handle, files: nullable(handle) }), ABSENT_TABLES_MAX),
  outputs: list(struct(output), REUSED_OUTPUTS_MAX),
  uncertain: list(uncertainRange, REUSED_UNCERTAIN_MAX),
  begun: list(struct(range), KEPT_KEYS_MAX),
  keys: keptKeys,
  stamp: natural,
});
const namedRun = struct<NamedRun>({
  name: text(1, LABEL_VALUE_LENGTH_MAX),
  key: id,
  rows: text(1, LABEL_VALUE_LENGTH_MAX),
  previous: nullable(id),
  isAgain: bit,
  isNewest: bit,
  absent: nullable(absentRows),
});
const restoreMark = struct<RestoreMark>({ points: natural, lacksData: bit, isInherited: bit });

export const jobSpec = checked(
  struct<JobSpec>({
    id,
    ...work,
    traceparent: since(2, optional(traceparent), undefined),
    points: since(4, optional(points), undefined),
    stream: since(5, optional(natural), undefined),
    partitions: partitionCount,
    confirms,
    ...starting,
    submittedMetadata: since(7, optional(metadata), undefined),
    setAtEpoch: since(7, optional(natural), undefined),
    routing,
    columnChangeCount: since(7, optional(natural), undefined),
    isUndeclared: since(7, optional(bit), undefined),
    code,
    submittedVersion: codeVersion,
    placedPause,
    reuses: since(8, optional(reuse), undefined),
    files: since(8, optional(handle), undefined),
    continuedBy: since(8, optional(id), undefined),
    submittedSettings: since(9, optional(struct<Settings>(settings)), undefined),
    named: since(9, optional(namedRun), undefined),
    restored: since(9, optional(restoreMark), undefined),
    broadcasts,
    tables,
    concurrency,
    edition,
    preparedFields,
    keepsKeyOrder,
  }),
  (spec) => workComplaint(spec) ?? pointsComplaint(spec) ?? streamComplaint(spec),
);

export const startPlan = checked(
  struct<StartPlan>({ ...range, input: work.input, inputName: work.inputName, stamp: nullable(natural), metadata }),
  (plan) =>
    plan.input === null && plan.inputName !== null ? 'inputName is set without an input' : rangeComplaint(plan),
);

function rangeComplaint({ start, end, input }: Pick<JobSpec, 'start' | 'end' | 'input'>): string | null {
  if (start > end || !Number.isSafeInteger(end - start)) return 'the range is negative or has more than 2^53-1 points';
  return input !== null && (start < 0 || end > input.rows) ? 'the range has points without a row of the input' : null;
}

function streamComplaint({ stream, start, end, input, inputName, points }: JobSpec): string | null {
  if (stream === undefined) return inputName !== null && input === null ? 'inputName is set without an input' : null;
  if (start < 0 || end !== OPEN_END) return 'a job over a stream has no fixed end, and begins with one of its rows';
  return inputName === null || input !== null || points !== undefined
    ? 'a job over a stream has its rows, and no others'
    : null;
}

function pointsComplaint(spec: JobSpec): string | null {
  const runs = selectionOf(spec)?.runs;
  const isTight = runs === undefined || (runs[0]?.start === spec.start && runs.at(-1)?.end === spec.end);
  return isTight ? null : 'the range does not begin with its first point, or end with its last';
}

function workComplaint(work: ScheduledSpec): string | null {
  const { start, end, input, collects, overseen } = work;
  const complaint = rangeComplaint(work);
  if (complaint !== null) return complaint;
  if (work.awaits === 'plan' && (start !== 0 || end !== 0 || input !== null)) return 'a job has points before its plan';
  if (work.confirms && work.partitions !== undefined) return 'partitions cannot take back the points that a sink loses';
  if (collects && !overseen) return 'collects is set without a Master';
  if (collects && work.partitions !== undefined) return 'outputs go to a Master or to partitions, not to both';
  const bringsType = work.code !== undefined && work.code.kind !== 'files';
  if (work.code !== undefined && bringsType !== isSentType(work.name)) return 'the name does not fit the kind of code';
  return null;
}

export const scheduleKey = inNamespace(text(1, SCHEDULE_KEY_LENGTH_MAX));
export const scheduleSpec = checked(
  struct<ScheduleSpec>({
    key: scheduleKey,
    cron: text(1, CRON_LENGTH_MAX),
    timeZone: text(1, TIME_ZONE_LENGTH_MAX),
    spec: checked(
      struct<ScheduledSpec>({
        ...work,
        partitions: partitionCount,
        confirms,
        ...starting,
        routing,
        code,
        broadcasts,
        concurrency,
        edition,
        keepsKeyOrder,
      }),
      (spec) => {
        // A schedule cannot have a fixed input, because each of its jobs plans its own.
        return spec.input === null && spec.inputName === null
          ? workComplaint(spec)
          : 'the job of a schedule cannot have an input';
      },
    ),
    annotations: since(3, optional(annotations), undefined),
  }),
  ({ key, spec }) => (partsOf(key).namespace === spec.namespace ? null : 'a schedule and its job differ in namespace'),
);

export const offers = list(
  struct<Offer>({
    name: typeName,
    hash: text(0, HASH_LENGTH_MAX),
    pipeline: since(6, optional(bit), undefined),
  }),
  OFFERS_MAX,
);

// ---- Sinks ----------------------------------------------------------------------------------------------------------

function ascendingRanges(countMax: number): Shape<readonly Range[]> {
  return checked(list(struct<Range>(range), countMax), (ranges, name) => {
    const isValid = ({ start, end }: Range, at: number): boolean =>
      start < end && Number.isSafeInteger(end - start) && start >= (ranges[at - 1]?.end ?? start);
    return ranges.every(isValid) ? null : `${name} is not a list of disjoint, ascending ranges`;
  });
}

export const sinkAnswer = struct<SinkAnswer>({
  coveredPoints: natural,
  losses: natural,
  lost: ascendingRanges(LOST_RANGES_MAX + 1),
  changed: nullable(natural),
  unwritten: optional(natural),
  details: sinkDetails,
});

export const sink = struct<SinkView>({
  confirmedAt: nullable(natural),
  changed: nullable(natural),
  unwritten: optional(natural),
  lost: ascendingRanges(LOST_RANGES_MAX),
  losses: natural,
  details: sinkDetails,
});

// ---- Access ---------------------------------------------------------------------------------------------------------

export const token: Fields<TokenSpec> = {
  hash: sha256,
  name: text(1, NAME_LENGTH_MAX),
  role: oneOf(...ROLES),
  jobTypes: list(typeName, TOKEN_JOB_TYPES_MAX),
  expiresAt: nullable(natural),
  namespace: namespaceName,
  requestsPerSecond: since(7, nullable(integer(1, REQUESTS_PER_SECOND_MAX)), null),
};

/** Maximum length of a client address: enough for an IPv6 address with an interface name. */
const FROM_LENGTH_MAX = 64;
export const requester: Fields<Requester> = {
  token: nullable(struct({ id, name: text(1, NAME_LENGTH_MAX) })),
  from: text(1, FROM_LENGTH_MAX),
};

// ---- Limits ---------------------------------------------------------------------------------------------------------

/** A node of version 13 cannot decode more than 10,000. A larger value is incomplete there, and so is refused. */
const finishedJobs: Shape<number> = {
  ...integer(1, LIMITS_MAX.finishedJobs),
  newest: 14,
  encode: (count, version) => (version < 14 ? Math.min(count, 10_000) : count),
};

export const limits: Fields<ClusterLimits> = {
  openJobs: integer(1, LIMITS_MAX.openJobs),
  finishedJobs,
  finishedDays: integer(1, LIMITS_MAX.finishedDays),
};

// ---- Bytes ----------------------------------------------------------------------------------------------------------

// The record extension of msgpackr is disabled, because it would make a value's bytes depend on what was packed before.
const packr = new Packr({ useRecords: false });
const unpackr = new Unpackr({ useRecords: false });

/** Encodes a value as MessagePack into a new buffer. Equal values give equal bytes. */
export function pack(value: unknown): Uint8Array {
  return new Uint8Array(packr.pack(value));
}

/** @throws PolarisError LOG_DAMAGED */
export function unpack(bytes: Uint8Array, what: string): unknown {
  try {
    // Pass a temporary view, because msgpackr attaches a DataView to its argument, and the caller's array may be
    // long-lived.
    return unpackr.unpack(bytes.subarray());
  } catch (cause) {
    throw new PolarisError('LOG_DAMAGED', `${what} cannot be unpacked: ${errorTextOf(cause)}`, { cause });
  }
}

/**
 * Decodes a sequence of concatenated values.
 * @throws PolarisError LOG_DAMAGED
 */
export function unpackAll(bytes: Uint8Array, what: string): readonly unknown[] {
  const values: unknown[] = [];
  if (bytes.length === 0) return values;
  try {
    unpackr.unpackMultiple(bytes.subarray(), (value: unknown) => void values.push(value));
  } catch (cause) {
    throw new PolarisError('LOG_DAMAGED', `${what} cannot be unpacked: ${errorTextOf(cause)}`, { cause });
  }
  return values;
}

/** @throws PolarisError LOG_DAMAGED */
export function decodeLog<T>(shape: Shape<T>, raw: unknown, what: string, version: number): T {
  try {
    return shape.decode(raw, what, version);
  } catch (cause) {
    if (!(cause instanceof ShapeError)) throw cause;
    throw new PolarisError('LOG_DAMAGED', `${what} cannot be decoded: ${cause.message}`, { cause });
  }
}

/** Returns the error for data that was written with a newer protocol version than this build knows. */
export function protocolTooNew(what: string, version: number, protocolMax: number): PolarisError {
  return new PolarisError(
    'PROTOCOL_MISMATCH',
    `${what} has protocol version ${version}, and this node knows versions up to ${protocolMax}: start a newer build`,
  );
}
