/**
 * Protocol versions. A version names both what nodes send to each other and the format of what they store.
 *
 * A new field or kind of message, log entry or snapshot needs a row in `SINCE` and golden files (test/golden/main.ts).
 * A change of how an entry applies needs a replay rule (state/upgrade/replay-rules.ts). Either takes effect once all
 * members know its version, and for a task once its worker does. A version takes further rows until it is released.
 */

/** The version of this build. */
export const PROTOCOL = 14;
/** The oldest version that this build serves, and that a peer may have: that of the release 0.7.0. */
export const PROTOCOL_MIN = 13;
/** The oldest format of stored data, which every build opens. A new cluster is founded in it too. */
export const FORMAT_MIN = 1;

/** The features that a node of PROTOCOL_MIN lacks. When that minimum reaches a row, the row and its gates go. */
export const SINCE = {
  /** Plans of the job type `query` in DuckDB's own dialect. Workers and Masters of 0.7.0 refuse them. */
  queryDialect: 14,
  /** Datasets and streams mark missing keys, and datasets the mixed columns of sheets. 0.7.0 reads nulls and text. */
  markedValues: 14,
  /** A sample of waits has the time of set-ups. A leader of 0.7.0 gets the sample without it. */
  setUpTimes: 14,
  /** Jobs have an edition (state/model/edition.ts). Workers and Masters of 0.7.0 would ignore it. */
  editions: 14,
  /** A job stores the fields that its Master has changed before the start. */
  preparedFields: 14,
  /** Tasks count their first answers for the leader. Nodes of 0.7.0 neither get nor send the counts. */
  answerCounts: 14,
  /** The keys of a job's metadata keep their order. A leader of 0.7.0 would take a repeated submit for another job. */
  keyOrder: 14,
  /** Windows over a fixed input stay open for late rows. A leader of 0.7.0 would misread their saved state. */
  openWindows: 14,
} as const;

/**
 * The actions of the audit log, named after the CLI commands, in the order of their numbers in the log. Add a new one
 * at the end. It needs a protocol version, like any other value that an older node cannot read.
 */
export const AUDIT_ACTIONS = [
  'job submit',
  'job pause',
  'job resume',
  'job cancel',
  'job retry',
  'job set',
  'dataset put',
  'dataset rm',
  'dataset pin',
  'dataset unpin',
  'schedule put',
  'schedule rm',
  'token create',
  'token revoke',
  'worker drain',
  'worker drain --undo',
  'cluster add',
  'cluster promote',
  'cluster remove',
  'cluster transfer',
  'cluster backup',
  'namespace set',
  'namespace rm',
  'cluster set',
  'job label',
  'job submit --dry-run',
  'job approve',
  'stream set',
  'stream seal',
  'stream rm',
  'job skip',
  'job verify --sink',
  'cluster forget-type',
  'job acknowledge',
  'job retry --code',
  'job resume --code',
  'limit set',
  'limit rm',
  'job delete',
] as const;
export type AuditAction = (typeof AUDIT_ACTIONS)[number];
