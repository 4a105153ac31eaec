/**
 * All errors of Polaris, in one table that HTTP, CLI, logs and docs/reference/errors.md share. Callers match
 * `error.code`, never the text.
 */
interface ErrorRow {
  /** HTTP status. */
  readonly status: number;
  /** Exit code of the CLI. */
  readonly exit: number;
  /** Whether the same request may succeed later. */
  readonly retry: boolean;
  /** What is wrong, and what to do. */
  readonly text: string;
}

/** The errors of one category have the same exit code, and either all or none of them may be retried. */
function category(shared: Pick<ErrorRow, 'exit' | 'retry'>) {
  return (status: number, text: string): ErrorRow => ({ status, ...shared, text });
}

const failed = category({ exit: 1, retry: false });
const blocked = category({ exit: 1, retry: true });
const invalid = category({ exit: 2, retry: false });
const denied = category({ exit: 4, retry: false });
const unavailable = category({ exit: 5, retry: true });
const fatal = category({ exit: 70, retry: false });

export const ERRORS = {
  BAD_REQUEST: invalid(400, 'The request is malformed; the detail names the field.'),
  BAD_JSON: invalid(400, 'The body is not valid JSON.'),
  BAD_RANGE: invalid(
    400,
    'The range or the points are invalid. A range needs safe integers with start <= end and at most 2^53-1 points between them.',
  ),
  BAD_ID: invalid(400, 'A job id must be a UUIDv4.'),
  BAD_METADATA: invalid(400, 'The metadata does not fit the job type; the detail says why.'),
  BAD_OPTION: invalid(400, 'An option is unknown, or its value is not allowed; the detail names it.'),
  BAD_LABEL: invalid(400, 'The title or a label is not allowed, or the job has too many labels; the detail says why.'),
  BAD_PLAN: invalid(
    400,
    'A check before the start of the job failed, for example because the database rejected its SQL; the detail says why.',
  ),
  UNKNOWN_JOB_TYPE: invalid(
    400,
    'No node or runner has this job type, or it cannot be loaded; the detail says why. Start a node with --jobs DIR, or a runner for this type.',
  ),
  BAD_CODE: invalid(
    400,
    'The code of the job does not compile, cannot be sent, or is of another kind than the job type runs; the detail says what and where.',
  ),
  CODE_TOO_LARGE: invalid(
    413,
    'The code has too many files or bytes; leave data out with .gitignore, and pass it as an input.',
  ),
  CODE_MISSING: failed(
    409,
    'The cluster does not have this version of the code, and nothing was changed; upload it, and send the request again.',
  ),
  CODE_DISABLED: failed(
    409,
    'The nodes that would have to run the sent code do not take any; start them without --no-code, or install the job type with --jobs.',
  ),
  BAD_ARROW: failed(
    400,
    'The data is not a complete Arrow IPC stream or file; the detail says what is wrong and where.',
  ),
  BAD_DATA: failed(400, 'The input cannot be read in its format, such as CSV or JSON; the detail says where.'),
  BAD_SCHEMA: failed(
    400,
    'A column has an unsupported type, or the columns are not the expected ones; the detail names the first such column.',
  ),
  BATCH_TOO_LARGE: failed(
    413,
    'A record batch or a row is too large. Split the batch, or keep a large value in a file.',
  ),
  NOT_ACCEPTABLE: invalid(406, 'None of the media types in the Accept header is supported here.'),
  METADATA_TOO_LARGE: invalid(
    413,
    'The parameters of the job (its metadata) exceed 64 KiB; store the data as a dataset and pass its name.',
  ),
  BODY_TOO_LARGE: invalid(413, 'The request body exceeds the limit.'),
  NOT_FOUND: failed(404, 'The requested resource does not exist.'),
  JOB_NOT_FOUND: failed(
    404,
    'No job has this id, or its record was deleted some time after its end; the detail says which.',
  ),
  AMBIGUOUS_ID: invalid(400, 'Several jobs match; give an id, or more of its letters.'),
  METHOD_NOT_ALLOWED: invalid(
    405,
    'This path does not support this method; the Allow header lists those that it does.',
  ),
  UNSUPPORTED_MEDIA_TYPE: invalid(415, 'The media type of the body is not supported; the detail lists those that are.'),
  SPEC_CONFLICT: failed(409, 'A job with this id exists with another specification; use another id.'),
  WRONG_STATE: failed(409, 'The state of the job does not allow this operation.'),
  BAD_MEMBERSHIP: failed(
    409,
    'This change of members is refused, for example because too few running voters would remain; the detail says why.',
  ),
  STALE_EPOCH: failed(410, 'The lease with this epoch has ended, and other workers may run its points; stop the task.'),
  SESSION_ENDED: failed(
    410,
    'The session of this runner has ended, and with it its leases; stop its tasks, then claim without a session id.',
  ),
  OUT_OF_ORDER: failed(
    409,
    'A fenced sink accepts the points of a task in ascending order only, and this point is not the next one.',
  ),
  ROLLED_BACK: failed(
    409,
    'Job code ignored a failed statement or ended the transaction itself, so the PostgreSQL sink could not commit; the detail says what to change.',
  ),
  SERVICE_UNAVAILABLE: unavailable(
    503,
    'A service that the job uses is down. The points run again when the service is back, which does not use up an attempt. With at-most-once, those that had begun become uncertain.',
  ),
  SINK_UNREADABLE: failed(
    424,
    'The database or other store that the job writes to could not say what it holds; the detail says why. The job is unchanged.',
  ),
  NO_RESULT: failed(404, 'The job has no result rows, or they cannot be read as requested.'),
  DATASET_CONFLICT: failed(
    412,
    'The dataset does not have the expected version; read its current version and try again.',
  ),
  SCHEMA_CONFLICT: failed(
    409,
    'The rows have other columns than earlier rows of the job or stream; use the same columns for all rows.',
  ),
  NAME_TAKEN: failed(409, 'A dataset or a stream has this name already, and both share their names; use another one.'),
  BAD_SEQUENCE: failed(
    409,
    'A client must number its appends to a stream consecutively, and this append is out of sequence; the detail names the next number.',
  ),
  STREAM_SEALED: failed(409, 'The stream is sealed, and takes no more rows.'),
  STREAM_FULL: unavailable(
    503,
    'The stream is full, and cannot drop its oldest rows because a job or a reader still needs them; the detail says which.',
  ),
  ROWS_DROPPED: failed(
    410,
    'The stream or result no longer has these rows, or does not have them yet; the detail names the nearest one.',
  ),
  BLOB_CONDEMNED: unavailable(503, 'The stored data was garbage-collected before it was committed; send it again.'),
  BLOBS_MOVING: unavailable(
    503,
    'The voter cannot be removed until other voters have copied its data; wait, or pass --force.',
  ),
  TRANSFER_BROKEN: unavailable(502, 'The transfer ended early, and the received data is incomplete; request it again.'),
  TOO_FEW_COPIES: unavailable(
    503,
    'Too few nodes could store a copy of the data, so nothing was committed; try again.',
  ),
  NO_LEADER: unavailable(503, 'The cluster has no leader at the moment; nothing was changed, try again.'),
  OUTCOME_UNKNOWN: unavailable(
    503,
    'The leader was lost before it confirmed the change, which may have been made; repeat the request with the same id.',
  ),
  OVERLOADED: unavailable(503, 'Too many requests are waiting, or a limit that the detail names is reached.'),
  TOO_MANY_JOBS: blocked(503, 'The cluster has too many unfinished jobs; wait until some finish, or cancel some.'),
  STOPPING: unavailable(503, 'This node is stopping; use another node.'),
  UNREACHABLE: unavailable(503, 'No node of the cluster can be reached at the given address.'),
  TIMED_OUT: {
    status: 504,
    exit: 6,
    retry: true,
    text: 'The operation did not finish within the given time, and may still complete.',
  },
  USAGE: invalid(400, 'The command line is wrong; see --help.'),
  NOT_LOOPBACK: denied(
    403,
    'Without TLS and POLARIS_AUTH_TOKEN a node listens on loopback addresses only; use --insecure to allow others.',
  ),
  FOREIGN_ORIGIN: denied(403, 'Web pages of other sites may not send requests to this node.'),
  FOREIGN_HOST: denied(
    403,
    'The Host header is refused. Without access tokens, a node on loopback or with --check-host accepts only an IP address, localhost, its own name and --allowed-hosts.',
  ),
  FOREIGN_ACCOUNT: denied(
    403,
    'Without access tokens or --insecure, a node serves only its own account and root. Another account, a proxy or Prometheus needs one of the two.',
  ),
  UNAUTHORIZED: denied(401, 'This cluster requires a valid access token; set POLARIS_TOKEN, or pass --token-file.'),
  FORBIDDEN: denied(403, 'The access token does not allow this; the detail names the role or job type that it lacks.'),
  RATE_LIMITED: unavailable(
    429,
    'The access token has exceeded its request rate; nothing was changed, try again after the time in Retry-After.',
  ),
  QUOTA_EXCEEDED: failed(
    403,
    'The namespace has used up a quota, which the detail names; let jobs end, remove datasets, or ask an administrator for more.',
  ),
  TOKEN_CONFLICT: failed(
    409,
    'The change of an access token is refused, for example because no administrator would remain; the detail says why.',
  ),
  TLS_REQUIRED: denied(400, 'This node serves encrypted connections only; use https:// and name its CA with --tls-ca.'),
  NOT_A_PEER: denied(
    403,
    'The sender has not proven that it is a node of this cluster; the detail says what is missing.',
  ),
  STRANGER: denied(403, 'The other node is not a member of this cluster; check --peers and --join.'),
  CLUSTER_MISMATCH: denied(403, 'The other node belongs to another cluster; check --peers and --join.'),
  PROTOCOL_MISMATCH: denied(403, 'A peer or stored data has an unsupported protocol version; upgrade the older node.'),
  CONFIG_MISMATCH: denied(403, 'All voters of a cluster must have the same --session-ttl-ms.'),
  INSTANCE_MISMATCH: denied(
    403,
    'This node id belongs to another data directory; if that is lost, remove the member first.',
  ),
  BAD_FRAME: failed(400, 'A peer sent data that does not follow the protocol; the connection is closed.'),
  MEMBERSHIP_BUSY: blocked(409, 'Another change of the members is in progress; try again.'),
  REMOVED: denied(403, 'This node was removed from its cluster; to join again, start it with an empty data directory.'),
  LOG_DAMAGED: failed(
    500,
    'The data directory is damaged; move it away, remove the member, and join with an empty one.',
  ),
  OTHER_FORMAT: failed(
    500,
    'The data directory was written by another version of Polaris; start that version. Nothing was changed.',
  ),
  BAD_BACKUP: failed(
    400,
    'The file is not a complete backup that this version can read; take a new backup, or use the version that wrote it.',
  ),
  DATA_DIR_NOT_EMPTY: failed(
    409,
    'A cluster can only be restored into a new data directory; name one that is empty or does not exist.',
  ),
  FILE_FAILED: failed(500, 'A file or directory given to the command cannot be read or written; the detail says why.'),
  BLOB_MISSING: failed(404, 'The blob store has no copy of this blob.'),
  BLOB_DAMAGED: blocked(
    500,
    'The stored bytes do not match the hash of the blob, and none of them were returned; the copy is repaired from a replica, if there is one.',
  ),
  BLOB_TOO_LARGE: invalid(413, 'The blob exceeds the size limit; nothing was stored.'),
  BLOB_STORE_FULL: blocked(
    507,
    'The blob store is full, and nothing was stored; free disk space, or drop datasets and streams.',
  ),
  BLOB_STORE_FAILED: blocked(503, 'The blob store cannot be read or written; the detail says why.'),
  NOT_UNDERSTOOD: blocked(
    409,
    'A member of the cluster runs a version that does not support this; upgrade all members first.',
  ),
  CANNOT_LISTEN: failed(
    500,
    'The node cannot listen on the address of --listen; stop the process that uses it, or choose another address.',
  ),
  DATA_DIR_BUSY: failed(500, 'Another process uses this data directory; stop it, or use another directory.'),
  FOLDER_UNUSABLE: failed(
    500,
    'A local run needs a writable folder that you own, with free space; change to one, or use a cluster with --url.',
  ),
  ALREADY_RUNNING: failed(
    409,
    'Wait for the other process that uses this run, or end it; polaris job list shows its progress.',
  ),
  NO_WORKER: { status: 503, exit: 5, retry: false, text: 'None of the machines listed in --on can run tasks.' },
  RUN_REMOVED: failed(410, 'To repeat a command whose job was deleted, add --again.'),
  DISK_FAILED: failed(
    500,
    'The data directory cannot be read or written; the process exits, and recovers from disk when it is started again.',
  ),
  COMMITTED_ENTRIES_LOST: fatal(
    500,
    'The leader lacks entries that this node has committed, so acknowledged work is lost; keep this data directory, and run polaris doctor.',
  ),
  STATE_DIVERGED: fatal(
    500,
    'The state of this node differs from that of the majority of voters; keep its data directory for a bug report, remove the member, and join with an empty one.',
  ),
  BAD_WINDOWS: invalid(
    400,
    'The settings for time windows are invalid, or do not match the rows or the saved state; the detail says which and why.',
  ),
  TOO_MANY_WINDOWS: failed(
    413,
    'The job aggregates too many time windows and keys at once; use larger windows or fewer keys, or wait less for late rows.',
  ),
  SUM_OVERFLOW: failed(400, 'A sum of integers does not fit into 64 bits; sum a float column instead.'),
  BAD_PIPELINE: invalid(
    400,
    'The pipeline of the job type is invalid, or one of its stages returned undeclared columns; the detail names the stage.',
  ),
  BAD_QUERY: invalid(
    400,
    'The SQL is invalid, or is not a read-only query of datasets; the detail says what and where.',
  ),
  QUERY_TOO_LARGE: failed(
    413,
    'The query exceeds the limit for memory or for the size of its input or result; the detail says which.',
  ),
  QUERY_LOST: unavailable(
    503,
    'The process that ran the query ended before it returned a result; run the query again.',
  ),
  NO_QUERY_ENGINE: failed(501, 'The query engine is not available for the platform of this node; use another node.'),
  INTERNAL: fatal(500, 'An internal error of Polaris; the log of the node has the stack trace.'),
  FAILED_RANGES: {
    status: 200,
    exit: 3,
    retry: false,
    text: 'The job has finished, but some points failed; polaris job failures lists them.',
  },
} as const satisfies Record<string, ErrorRow>;

export type ErrorCode = keyof typeof ERRORS;

export class PolarisError extends Error {
  override readonly name = 'PolarisError';
  readonly code: ErrorCode;
  /** What happened in this case. Defaults to the text in the error table. */
  readonly detail: string;

  constructor(code: ErrorCode, detail?: string, options?: { cause?: unknown }) {
    const text = detail ?? ERRORS[code].text;
    super(`${code}: ${text}`, options);
    this.code = code;
    this.detail = text;
  }

  get row(): ErrorRow {
    return ERRORS[this.code];
  }
}

/**
 * Why a service is unavailable, if job code threw SERVICE_UNAVAILABLE; null for any other value. The class does not
 * matter: job code may have its own copy of this package.
 */
export function outageReason(thrown: unknown): string | null {
  if (errorCodeOf(thrown) !== 'SERVICE_UNAVAILABLE') return null;
  return errorText(thrown).replace(/^SERVICE_UNAVAILABLE: /, '') || 'a service is not available';
}

/**
 * Returns why a task that threw this waits without losing an attempt: a service is unavailable, or a disk is full.
 * Returns null for any other error.
 */
export function waitReason(thrown: unknown): string | null {
  return errorCodeOf(thrown) === 'BLOB_STORE_FULL' ? errorText(thrown) : outageReason(thrown);
}

/** Returns the `code` of any error, such as that of a system call or a driver. */
export function errorCodeOf(thrown: unknown): unknown {
  return thrown instanceof Error && 'code' in thrown ? thrown.code : undefined;
}

/** The message of any thrown value. */
export function errorText(thrown: unknown): string {
  if (!(thrown instanceof Error)) {
    // An object without a prototype has no `toString`.
    const isBare = typeof thrown === 'object' && thrown !== null && !('toString' in thrown);
    return isBare ? '' : String(thrown);
  }
  // Node tries all addresses of a host, and then throws an error with their errors and no message.
  if (thrown instanceof AggregateError && thrown.message === '') return thrown.errors.map(errorText).join('; ');
  return thrown.message;
}
