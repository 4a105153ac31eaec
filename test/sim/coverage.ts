/**
 * Coverage: the events that a campaign must have met. If a kind of fault or a rare path never occurred, the campaign
 * has not tested it.
 */

/** With fewer seeds even a correct simulator may miss the rarest events; from here on, a miss is a failure. */
export const SEEDS_FOR_COVERAGE = 1_000;

const FAULTS = [
  'fault crash',
  'fault crashLeader',
  'fault powerCut',
  'fault drain',
  'fault pause',
  'fault partition',
  'fault cut',
  'fault diskFailure',
  'fault hostCrash',
  'fault wallJump',
  'fault clog',
  'fault diskFull',
  'fault diskSlow',
  'fault diskStall',
  'fault damage',
  'fault diskLoss',
  'fault crashWriting',
  'fault join',
  'fault remove',
  'fault removeLeader',
  'fault replace',
  'fault transfer',
  'fault outage',
  'fault lockout',
  'fault: a worker fails everything',
  'fault: a worker fails a third',
  'fault: a worker is slow',
  'damage bit-rot',
  'damage cut-tail',
  'damage dropped',
  'damage misdirected',
  'write lost in a crash',
  'write kept in a crash',
  'write torn in a crash',
  'write kept by a write error',
  'write lost by a write error',
  'message into a clogged link',
] as const;

/** Paths that a correct cluster takes rarely (branches.ts, clients.ts). */
const BRANCHES = [
  'a Master was notified of an end',
  'branch: a crash before formation',
  'branch: a leader commits what an earlier one left',
  'branch: a leader dies between append and commit',
  'branch: a leader is deposed',
  'branch: a leader with a stalled disk steps down',
  'branch: a leader without a quorum steps down',
  'branch: a pre-vote is refused',
  'branch: a read fails because its leader is deposed',
  'branch: a snapshot is installed',
  'branch: a submit with an unknown outcome was committed',
  'branch: a submit with an unknown outcome was not committed',
  'branch: a term without a leader',
  'branch: a vote is lost in a crash',
  'branch: a vote is refused',
  'branch: an unacknowledged vote survives a crash',
  'branch: an append meets another log',
  'branch: backtracked more than one entry at once',
  'branch: committed before the leader has synced it',
  'branch: entries that were synced are overwritten',
  'start refused LOG_DAMAGED',
  'space: filled with data',
  'space: copy refused',
  'space: garbage deleted early',
  'space: start on a full disk',
  'ended INSTANCE_MISMATCH',
] as const;

/** Controls of jobs, schedules, hooks and notices (grant-checker.ts, control-checker.ts, hook-services.ts). */
const CONTROL = [
  'applied set-job',
  'applied job-notified',
  'applied pause-notified',
  'applied put-schedule',
  'applied drop-schedule',
  'applied fire-schedule',
  'a hook answers go',
  'a hook answers hold',
  'a hook cannot be reached',
  'a hook times out',
  'a job waited for its time',
  'a job without points is done',
  'chain: the first job is retried',
  'chain: the next job may begin',
  'chain: the next job is paused',
  'grant: ahead of a lower priority',
  'grant: by a rate',
  'grant: by weight',
  'grant: its hook says go',
  'grant: several in one entry',
  'grant: the last that its limit allows',
  'grant: waits for a slot',
  'host: dies after a split',
  'host: dies after it took the next job',
  'host: reused',
  'task taken ahead',
  'notice refused',
  'notice accepted',
  'notice accepted twice',
  'notice accepted, answer lost',
  'drain request ok',
  'schedule: created a job',
  'schedule: skipped',
  'slot: begins a task before the end of the last one is committed',
  'set acknowledged',
  'task shrunk',
  'task granted with a width',
  'task narrowed',
  'points of a moving window begun',
  'trial ended',
  'points bypassed',
  'calls: settled late',
  'calls: failed, effect none',
  'calls: failed, effect unknown',
  'calls: failed, effect accepted',
  'calls: failed, effect answered',
  'calls: wait, effect none',
  'calls: wait, effect unknown',
  'calls: pause',
  'calls: cut off',
  'overtaken: points',
  'overtaken: done late',
  'overtaken: bypassed late',
  'overtaken: with an output',
  'overtaken: at a crash',
] as const;

/** Events of runners (runner.ts). */
const RUNNERS = [
  'runner: NO_LEADER',
  'runner: OUTCOME_UNKNOWN',
  'runner: SESSION_ENDED',
  'runner: STALE_EPOCH',
  'runner: answer lost',
  'runner: false end of a session',
  'runner: crash',
  'runner: echo',
  'runner: abort',
  'runner: committed',
  'runner: fenced',
  'runner: pause',
  'runner: release',
  'runner: run',
  'runner: split',
] as const;

export const BLOB_DAMAGE = [
  'blob damage: some copies',
  'blob damage: all copies',
  'blob damage: found by a reader',
  'blob damage: repaired',
  'applied mark-blobs',
] as const;

/** Events of datasets and of their blobs (dataset-client.ts, copy-checker.ts, blob-stores.ts, blob-damage.ts). */
const DATASETS = [
  'applied condemn',
  'applied drop-dataset',
  'applied pin-dataset',
  'applied put-dataset',
  'blobs: database lost',
  'dataset: condemned',
  'dataset: condemned in vain',
  'dataset: drop DATASET_CONFLICT',
  'dataset: drop NOT_FOUND',
  'dataset: drop ok',
  'dataset: pin ok',
  'dataset: put BLOB_CONDEMNED',
  'dataset: put DATASET_CONFLICT',
  'dataset: put OUTCOME_UNKNOWN',
  'dataset: put TIMED_OUT',
  'dataset: put ok',
  'dataset: put relies on the copies of another',
  'dataset: read acknowledged',
  'dataset: read refused',
  'dataset: stored',
  'dataset: too few copies',
  'reconciler: a copy got a later stamp meanwhile',
  'inline output: replaced by an own snapshot',
  'reconciler: copy deleted',
  'reconciler: copy pulled',
  'reconciler: first round of a life',
  'reconciler: missing blobs reported',
  'applied fence-blobs',
  ...BLOB_DAMAGE,
] as const;

/** Outputs and checkpoints (output-checker.ts). */
const OUTPUTS = [
  'applied checkpoint',
  'output: committed',
  'output: released and condemned',
  'output: of another schema',
  'output: refused',
  'output: several in a report',
  'stage: begins',
  'stage: continues after a checkpoint',
] as const;

/** Masters (masters.ts, output-checker.ts). */
const MASTERS = [
  'applied fold',
  'applied finish-master',
  'applied master-failed',
  'applied take-master',
  'applied end-early',
  'doubt: field',
  'master: continued without a save',
  'master: ended early',
  'master: ended early with kept outputs',
  'master: finished',
  'master: finished with kept outputs',
  'master: finished without skipped points',
  'master: folded one',
  'master: folded several',
  'master: paused its job',
  'master: taken',
  'master: taken with a state',
] as const;

/** Streams (stream-client.ts, stream-checker.ts). */
const STREAMS = [
  'applied append-rows',
  'applied set-reader',
  'applied set-stream',
  'applied trim-stream',
  'stream: a job is done',
  'stream: append STREAM_FULL',
  'stream: append repeated',
  'stream: append taken',
  'stream: rows skipped',
  'stream: merge-chunks WRONG_STATE',
  'stream: merge-chunks ok',
] as const;

/** Jobs with keyed state (keyed/). */
const KEYED = [
  'applied partitions-failed',
  'audited: job skip',
  'keyed: a compaction waits',
  'keyed: apply failed',
  'keyed: backup restored',
  'keyed: finish failed',
  'keyed: host crashed',
  'keyed: job over a range cancelled',
  'keyed: job over a range done',
  'keyed: job over a stream cancelled',
  'keyed: job over a stream done',
  'keyed: merge of changes ok',
  'keyed: merge of outputs WRONG_STATE',
  'keyed: merge of outputs ok',
  'keyed: merge of results WRONG_STATE',
  'keyed: merge of results ok',
  'keyed: owner lost',
  'keyed: partition given up',
  'keyed: partition moved',
  'keyed: point passed without its rows',
  'keyed: read after a compaction',
  'keyed: read after results were dropped',
  'keyed: row skipped by option',
  'keyed: row skipped by request',
  'keyed: step BLOB_CONDEMNED',
  'keyed: step refused for all partitions',
  'keyed: step refused for some partitions',
  'keyed: step undone',
] as const;

/** Changes of the access tokens (token-client.ts). */
const TOKENS = [
  'applied put-token',
  'applied revoke-token',
  'applied set-limits',
  'token: put-token ok',
  'token: put-token TOKEN_CONFLICT',
  'token: revoke-token ok',
  'token: revoke-token NOT_FOUND',
  'token: revoke-token TOKEN_CONFLICT',
] as const;

/** Acknowledged changes that the audit log had (audit-checker.ts). */
const AUDITED = [
  'audited: job submit',
  'audited: job cancel',
  'audited: job label',
  'audited: dataset put',
  'audited: schedule put',
  'audited: token create',
  'audited: worker drain',
  'audited: cluster remove',
] as const;

/** Titles, labels and acknowledgements (annotation-client.ts). */
const ANNOTATIONS = ['annotate: ok', 'acknowledge: ok'] as const;

/** Jobs that are deleted on request (deletion-client.ts). */
const DELETIONS = ['delete: ok', 'delete: WRONG_STATE'] as const;

/** Approvals, labels and dry runs (admission-checker.ts). */
const ADMISSION = [
  'approve acknowledged',
  'approve refused',
  'forget a type: ok',
  'forget a type: WRONG_STATE',
  'submit: an approval that no connected node asks for',
  'grant: an own type',
  'grant: a dry run',
  'grant: after an approval',
  'grant: by labels',
] as const;

/** Requests of one namespace about another (namespace-client.ts). */
const NAMESPACES = [
  'namespace: read a job: absent',
  'namespace: cancel a job: absent',
  'namespace: drop a schedule: absent',
  'namespace: drop a dataset: absent',
  'namespace: set quotas ok',
  'namespace: slots up to the quota',
  'namespace: openJobs up to the quota',
  'namespace: a put within a quota',
  'namespace: evicted beyond its share',
] as const;

const EVENTS = [
  'partition split',
  'partition isolate',
  'partition one-way',
  'machine suspended',
  'message lost',
  'message doubled',
  'message into partition',
  'message of a broken connection',
  'probe refused',
  'probe open',
  'probe unknown',
  'applied worker-expire',
  'applied worker-suspect',
  'applied worker-heard',
  'applied extend-sessions',
  'applied add-learner',
  'applied add-voter',
  'applied remove',
  'churn: a joiner crashes as a non-member',
  'churn: a joiner crashes as a learner',
  'churn: a joiner crashes as a voter',
  'churn: promote ok',
  'churn: remove OUTCOME_UNKNOWN',
  'churn: removed alive',
  'churn: removed while it is down',
  'churn: replaced',
  'churn: transfer ok',
  'ended REMOVED',
  'attempt ended by the deadline',
  'task given back in an outage',
  'lockout: a job is resumed',
  'applied set-worker-aside',
  'applied reinstate-worker',
  'points deferred',
  'task failed for good',
  'points repeated',
  'points skipped',
  'snapshot sent',
  'snapshot chunk',
  'snapshot resumed',
  'snapshot replaced',
  'snapshot gave up',
  'bulk connection broken',
  'state hash sent',
  'range-failed',
  'range-uncertain',
  'retry acknowledged',
  'a later run finished',
  'task expired',
  'task cancelled',
  'task ended by its budget',
  'job done',
  'job failed',
  'job paused',
  'job paused itself',
  'job cancelled',
  'submit unknown',
  'read refused',
  'hashes compared',
] as const;

const STARTS = [
  'start: at the first attempt',
  'start: after a lost attempt',
  'start: a task got its tables',
  'applied start-failed',
  'applied set-metadata',
  'applied set-settings',
  'metadata: changed after the end',
] as const;

const CODE = [
  'code: changed by a retry',
  'code: changed by a resume',
  'code: former code covers points',
  'code: set-up fails, transient',
  'code: set-up fails, lasting',
  'code: no worker can set it up',
  'code: a Master is called',
  'code: released',
  'code: refused as condemned',
  'code: a schedule holds it',
  'code: a sink has the rows of other code',
] as const;

const LIMITS = [
  'applied reserve',
  'limits: a call begins',
  'limits: a call is refused',
  'limits: a lost task is charged',
  'limits: pause at the budget',
  'limits: the last task that a limit allows',
] as const;

const SINKS = [
  'sink: crashes',
  'sink: fails over',
  'sink: loses commits during a confirmation',
  'sink: confirms a job',
  'sink: lost points run again',
  'sink: lost points of a finished job fail',
  'applied sink-counted',
] as const;

export const PREFIXES = [
  'prefix: started again',
  'prefix: killed',
  'prefix: says that it has ended',
  'prefix: silent for too long',
  'prefix: outlives its command',
] as const;

export const REQUIRED_EVENTS: readonly string[] = [
  ...FAULTS,
  ...BRANCHES,
  ...CONTROL,
  ...RUNNERS,
  ...DATASETS,
  ...OUTPUTS,
  ...MASTERS,
  ...STREAMS,
  ...KEYED,
  ...TOKENS,
  ...AUDITED,
  ...ANNOTATIONS,
  ...DELETIONS,
  ...NAMESPACES,
  ...ADMISSION,
  ...SINKS,
  ...STARTS,
  ...CODE,
  ...LIMITS,
  ...PREFIXES,
  ...EVENTS,
];

/** Events that never occurred, in a fixed order. */
export function unfired(counts: ReadonlyMap<string, number>): string[] {
  return REQUIRED_EVENTS.filter((kind) => (counts.get(kind) ?? 0) === 0);
}

/** How often each event occurred, in columns. */
export function countsText(counts: ReadonlyMap<string, number>): string {
  const rows = [...counts].filter(([kind]) => !kind.startsWith('log ')).sort(([a], [b]) => (a < b ? -1 : 1));
  return rows.map(([kind, count]) => `  ${kind.padEnd(56)} ${count}`).join('\n');
}
