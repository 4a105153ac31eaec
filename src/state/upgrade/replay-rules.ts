/**
 * Replay rules: the format version from which each rule of the state machine applies.
 *
 * A log entry is applied by the rules of the version that was in effect when it was written, because every replica must
 * reach the same state from it. Stored entries are not rewritten: voters have different tails, and a cluster is founded
 * in the first format. Versions below PROTOCOL_MIN are only replayed. A leader raises the version before it serves.
 *
 * A change of how an existing command applies needs a row here, with the version that is not released yet. The rows of
 * released versions never change; test/golden/replay.test.ts has logs that tell each from its neighbouring versions.
 */
export const REPLAY_RULES = {
  /** Commands advance the clock of the state. */
  clusterTime: 2,
  /** An entry has a block of epochs. Before, the epoch of a lease is the index of its entry. */
  batches: 2,
  /** The cluster's limits bound the open jobs, and hooks and annotations count towards the size of a job. */
  clusterLimits: 2,
  /** An evicted job leaves its id and its end. */
  endedJobs: 2,
  /** A job that waits for another one follows its retry, and can be paused meanwhile. */
  dependencyRetries: 2,

  /** A job counts the times that it has paused itself. */
  pauseNotices: 7,
  /** Returned ranges count the sessions that were lost with them. */
  suspects: 7,
  /** The state remembers which job types need approvals, and the names that runners offered by namespace. */
  declaredTypes: 7,
  /** Retention, and the limits of schedules, datasets and streams, count per namespace. */
  shares: 7,
  /** Failed rows of a stream are skipped, even without partitions. */
  skippedRows: 7,
  /** Outputs are merged even in jobs without a stream. */
  rangeMerges: 7,
  /** Leases and covered ranges have the version of their code. */
  codeVersions: 7,
  /** A job has more than FAILED_RANGES_MAX failed ranges, and its outputs are merged across them. */
  manyFailures: 7,

  /** The metadata of a job that has ended with points to retry can change. */
  endedChanges: 8,
  /** A job counts the points that its merged ranges of repeated points overstate. */
  lateOutcomes: 8,
  /** A run of equal failures pauses its job, and costs no attempt. */
  sharedFailures: 8,
  /** Before the first progress of a job, it takes many lost sessions of nodes to cost an attempt. */
  killedWorkers: 8,

  /** A program that exits with 1 and prints nothing does not count towards a shared failure. */
  filters: 9,
  /** A lease spans the done points between scattered rows. */
  doneGaps: 9,
  /** The reason with which a task pauses its job replaces one that only counts failures. */
  pauseCauses: 9,
  /** A job avoids a worker that fails where others succeed, and its points get their attempts back. */
  asideWorkers: 9,
  /** Any backfill bypasses its bad rows. Rows that fail again in a retry are no sign that a job is broken. */
  badRows: 9,

  /** The chunks of a function that takes a context do not span done gaps. */
  consecutiveChunks: 10,
  /** A restored job that is resumed still waits for the job that it runs after. */
  restoredWaits: 10,
  /** The roster lists where the last terms began. */
  contradictions: 10,

  /** A namespace with too many outputs keeps its jobs while packs can make room, up to EXCESS_OUTPUTS_MAX. */
  excessOutputs: 11,
  /** A task that has lost rows of acknowledged points cancels its job. */
  refusedRows: 11,

  /** An operator gives up the failed points of a job, so that its Master can finish. */
  givenUpPoints: 12,
  /** The reason for a pause after the first failed tasks says that a resume restarts their count. */
  resumedFailures: 12,

  /** A job with partitions whose `memoryMb` changes records this version as the one that its workers need. */
  keyedMemory: 13,
  /** Failures are compared without their causes. */
  errorCauses: 13,

  /** A schedule of an installed job type gives its jobs an edition, even if it was stored without one. */
  scheduledEditions: 14,
  /** A doubt about a Client pauses a job that has points to lease. */
  pausingDoubts: 14,
  /** A job that is done without success starts no waiting job, and is remembered as failed after its eviction. */
  unverifiedEnds: 14,
  /** A job that is paused because its answers lack the paths of its `result` finishes only after a resume. */
  missingPaths: 14,
  /** The default of `finishedJobs` is 20,000, and jobs that can be retried are evicted last. A low disk evicts jobs. */
  manyFinishedJobs: 14,
} as const;

export type ReplayRule = keyof typeof REPLAY_RULES;

/** Returns true if the rule applies while this version is in effect. */
export function supports(protocol: number, rule: ReplayRule): boolean {
  return protocol >= REPLAY_RULES[rule];
}
