/**
 * Fixed values for the golden files: each message, each command, and the log of a data directory. No two fields of one
 * type are equal, and most take more than one byte.
 *
 * The compiler requires a value for each new message and command.
 */

import { sealRecord } from '../../src/base/encoding/log-record.ts';
import type { MemberChange } from '../../src/node/core/membership/roster.ts';
import { isKnownTo } from '../../src/protocol/wire/frames.ts';
import type { Hello, Refusal, TaskOrder, WireMessage } from '../../src/protocol/wire/messages.ts';
import type { Configuration } from '../../src/raft/core/types.ts';
import type { Formation } from '../../src/raft/store/types.ts';
import { rangeList } from '../../src/state/codec/range-shapes.ts';
import type { Command } from '../../src/state/commands/table.ts';
import { epochOf } from '../../src/state/model/epochs.ts';
import { CODE_OFFER, type JobCode } from '../../src/state/model/job-code.ts';
import type { JobSpec, ScheduledSpec } from '../../src/state/model/job-types.ts';
import type { Step, StepPart } from '../../src/state/model/partition-types.ts';
import { encodeRuns } from '../../src/state/model/selection.ts';
import { OPEN_END } from '../../src/state/model/stream-types.ts';

type MessageOf<T extends WireMessage['type']> = Extract<WireMessage, { readonly type: T }>;
type CommandOf<K extends Command['kind']> = Extract<Command, { readonly kind: K }>;

export const ENDS = { from: 'n2', to: 'n1' } as const;
export const CLUSTER_ID = '0c7a5e7e-0000-4000-8000-000000000001';
const JOB_1 = '10b00000-0000-4000-8000-000000000001';
const JOB_3 = '10b00000-0000-4000-8000-000000000003';
const JOB_2 = '10b00000-0000-4000-8000-000000000002';
const JOB_4 = '10b00000-0000-4000-8000-000000000004';
const JOB_5 = '10b00000-0000-4000-8000-000000000005';
const JOB_6 = '10b00000-0000-4000-8000-000000000006';
const PLACES = [
  { id: 'n1', address: '127.0.0.1:7071' },
  { id: 'n2', address: '[::1]:7072' },
] as const;

const CONFIGURATION: Configuration = {
  voters: ['n1', 'n2'],
  votersOutgoing: ['n1', 'n3'],
  learners: ['n4'],
  learnersNext: ['n3'],
  autoLeave: true,
};

export const HELLO: Hello = {
  protocol: 1,
  protocolMin: 1,
  clusterId: CLUSTER_ID,
  nodeId: 'n2',
  instanceId: '1257a0ce-0000-4000-8000-000000000002',
  role: 'voter',
  address: '[::1]:7072',
  joining: true,
  sessionTtlMs: 5_000,
  empty: false,
  members: PLACES,
};

export const REFUSAL: Refusal = { code: 'STRANGER', detail: 'who are you? — nobody' };

/** Handles with different hashes. */
const HANDLES = {
  input: { hash: '1a'.repeat(32), bytes: 70_000, rows: 2_000, schema: '00112233445566aa' },
  output: { hash: '2b'.repeat(32), bytes: 80_000, rows: 3_000, schema: '00112233445566bb' },
  checkpoint: { hash: '3c'.repeat(32), bytes: 90_000, rows: 4_000, schema: '00112233445566cc' },
  state: { hash: '4d'.repeat(32), bytes: 100_000, rows: 5_000, schema: '00112233445566dd' },
  result: { hash: '5e'.repeat(32), bytes: 110_000, rows: 6_000, schema: '00112233445566ee' },
} as const;
const SLICES = [{ start: 3, end: 10, handle: HANDLES.result, offset: 33 }];
const CHECKPOINT = { stage: 2, fingerprint: 'f00d', handle: HANDLES.checkpoint } as const;
const OUTPUTS = [{ start: 10, end: 60, handle: HANDLES.output, stamp: 4 }] as const;
const NO_DATA = { outputs: [], checkpoint: null } as const;

const OPTIONS = {
  delivery: 'at-most-once',
  ...{ commitEvery: 100, commitIntervalMs: 200, taskSize: null, taskTimeoutMs: 60_000, memoryMb: 512, maxAttempts: 3 },
  ...{ priority: -5, weight: 10, maxConcurrency: 4, pointsPerSecond: 1_000 },
  tolerate: '2.5%',
  throttle: { kind: 'prometheus', url: 'http://metrics:9090', query: 'lag', holdAbove: 0.5, intervalMs: 5_000 },
  onDone: 'https://example.org/done',
  after: null,
  at: 1_767_225_600_000,
  onDoneFormat: 'json',
  notifyPauses: null,
  parallel: null,
  pauseAfter: null,
  dryRun: false,
  requires: [],
  ...{ skipFailed: false, resultMaxAgeMs: null, resultMaxBytes: null, checkpoints: null },
  ...{ backoffMs: null, backoffMaxMs: null },
  ...{ rate: null, limits: [], budget: null },
} as const;
const OPTIONS_6 = { skipFailed: true, resultMaxAgeMs: 3_600_000, resultMaxBytes: 5_000_000, checkpoints: 3 } as const;
const METERED = { rate: '2.5/min', limits: ['models', 'shop-db'], budget: { tokens: 5e7, usd: 12.5 } } as const;
const OPTIONS_7 = {
  ...METERED,
  ...{ backoffMs: 60_000, backoffMaxMs: 7_200_000, notifyPauses: true, parallel: 50, pauseAfter: '100%' as const },
  throttle: { ...OPTIONS.throttle, url: '{secret.metrics}', headers: { authorization: 'Bearer {secret.key}' } },
} as const;
const SPENT = { requests: 300, usd: 0.125 } as const;
const SERVICE = 2 ** 47 + 5;
const SERVICES = {
  reached: [7],
  refusal: { service: SERVICE, isOnly: false, waitMs: 30_000, outcome: 'refused', sentPoints: 3 },
} as const;
const SERVICE_ORDER = { held: [SERVICE], isDeferred: true, hasSucceeded: false };
const DEFERRAL = { service: SERVICE, refusals: 2, mark: 69_000, waitMs: 30_000 };
const ORDER = {
  ...{ epoch: 70_000, job: JOB_1, name: 'mail', start: -5, end: 2 ** 53 - 1, cursor: 4_096, claimed: 4_100 },
  ...{ metadata: '{"template":"welcome"}', options: OPTIONS, attempts: 2 },
  ...{ input: HANDLES.input, checkpoint: CHECKPOINT },
} as const;
const OFFERS = [
  { name: 'mail', hash: 'ab12' },
  { name: 'exec', hash: 'cd34' },
] as const;
const LABELS = ['gpu=a100', 'region=eu'] as const;
const AT = 1_767_225_600_000;
const PAYLOAD = Uint8Array.of(1, 2, 3);
const CLAIM = { commit: 300, commitTerm: 6 } as const;
const KEYED_JOB = { id: JOB_4, name: 'totals', metadata: '{"column":"line"}', memoryMb: 512, partitions: 300 };
const COMMITTED = { partition: 299, lastStep: 900_001, changes: { start: 3, end: 10 } };
const PLAIN_PART = { compactedFrom: null, failure: null, skipped: null };
const STEP: Step = {
  ...{ id: 900_002, to: 4_096, isLast: false, changes: HANDLES.state, results: HANDLES.result, stamp: 25 },
  parts: [
    { partition: 7, epoch: 301, from: -5, changes: 1_000, results: 2_500, keys: 700, ...PLAIN_PART },
    {
      ...{ partition: 299, epoch: 302, from: 200, changes: 4_000, results: 3_500, keys: 800, compactedFrom: 900 },
      failure: { start: 500, end: 600, error: 'key "ö": no stock' },
      skipped: { start: 300, end: 400, error: 'key "a": no price', rows: 130 },
    },
  ],
};

export const MESSAGES: { readonly [T in WireMessage['type']]: MessageOf<T> } = {
  'pre-vote': { type: 'pre-vote', ...ENDS, term: 7, lastIndex: 301, lastTerm: 6, ...CLAIM },
  'pre-vote-reply': { type: 'pre-vote-reply', ...ENDS, term: 7, granted: true, ...CLAIM },
  vote: { type: 'vote', ...ENDS, term: 7, lastIndex: 301, lastTerm: 6, transfer: true, ...CLAIM },
  'vote-reply': { type: 'vote-reply', ...ENDS, term: 7, granted: false, ...CLAIM },
  append: {
    ...{ type: 'append', ...ENDS, term: 7, prevIndex: 300, prevTerm: 6, commit: 299 },
    entries: [
      { term: 6, index: 301, record: sealRecord(6, 301, new Uint8Array(0)) },
      { term: 7, index: 302, record: sealRecord(7, 302, PAYLOAD) },
    ],
  },
  'append-reply': { type: 'append-reply', ...ENDS, term: 7, index: 302, rejected: true, hintIndex: 290, hintTerm: 5 },
  heartbeat: { type: 'heartbeat', ...ENDS, term: 7, commit: 302, match: 301, round: 4_000_000_000 },
  'heartbeat-reply': { type: 'heartbeat-reply', ...ENDS, term: 7, round: 4_000_000_000, regressed: true },
  'timeout-now': { type: 'timeout-now', ...ENDS, term: 7, round: 90 },
  'snapshot-offer': {
    ...{ type: 'snapshot-offer', term: 7, attempt: 3, bytes: 1_000_000, hash: 'ef56' },
    meta: { index: 250, term: 5, configuration: CONFIGURATION },
  },
  'snapshot-chunk': { type: 'snapshot-chunk', term: 7, attempt: 3, offset: 262_144, crc: 4_294_967_295, data: PAYLOAD },
  'snapshot-ack': { type: 'snapshot-ack', term: 7, attempt: 3, offset: 524_288 },
  'state-hash': { type: 'state-hash', index: 10_000, hash: '0a1b' },
  clock: { type: 'clock', round: 77, elapsedMs: AT },
  'clock-reply': { type: 'clock-reply', round: 77, wallMs: AT + 1 },
  join: { type: 'join', nonce: 123_456, instanceId: 'i-w1', address: 'w1.example:7080', slots: 8, offers: OFFERS },
  keep: { type: 'keep', incarnation: 65_536, offers: [{ epoch: 70_000, end: 8_192 }] },
  demand: {
    ...{ type: 'demand', incarnation: 65_536 },
    demands: [
      {
        epoch: 70_000,
        sequence: 14,
        calls: 300,
        spent: SPENT,
        waiting: [{ tokens: 512 }, {}],
        refusals: 2,
        retryAfterMs: 1_500,
      },
    ],
  },
  waited: {
    type: 'waited',
    incarnation: 65_536,
    epoch: 70_000,
    commitEvery: 100,
    spanMs: 1_004,
    waitedMs: 930,
    chunkPoints: 100_000,
  },
  doubted: { type: 'doubted', incarnation: 65_536, job: JOB_1, doubt: { kind: 'join', text: '"id" differs' } },
  'doubt-recorded': { type: 'doubt-recorded', job: JOB_1, kind: 'join' },
  stuck: { type: 'stuck', incarnation: 65_536, transfer: { kind: 'store outputs', error: 'no data', jobs: [JOB_1] } },
  stranded: { type: 'stranded', worker: 'w1', address: '10.0.0.4:7070', term: 7, leaderAddress: '10.0.0.1:7070' },
  contradicted: { type: 'contradicted', commit: 70_000 },
  'inline-consent': { type: 'inline-consent', consents: true },
  'catch-up': { type: 'catch-up', index: 70_000 },
  'blob-report': {
    type: 'blob-report',
    index: 70_000,
    lackingCount: 5_000,
    lacking: ['cd'.repeat(32)],
    found: ['ef'.repeat(32)],
  },
  admitted: { type: 'admitted', incarnation: 65_536, admissions: [{ epoch: 70_000, calls: 302 }] },
  'keep-alive': {
    type: 'keep-alive',
    incarnation: 65_536,
    sequence: 12,
    epochs: [70_000, 70_001],
    draining: true,
    types: null,
  },
  report: {
    ...{ type: 'report', incarnation: 65_536, sequence: 13 },
    reports: [
      {
        epoch: 70_000,
        cursor: -1,
        begun: 4,
        claimed: 5,
        ending: null,
        error: '',
        outputs: [],
        checkpoint: { ...CHECKPOINT, stamp: 9 },
      },
      {
        epoch: 70_001,
        cursor: 10,
        begun: 10,
        claimed: 10,
        ending: 'complete',
        error: '',
        outputs: OUTPUTS,
        checkpoint: null,
      },
      { epoch: 70_002, cursor: 11, begun: 12, claimed: 11, ending: 'fail', error: 'ö', ...NO_DATA },
      { epoch: 70_003, cursor: 12, begun: 13, claimed: 12, ending: 'release', error: '', ...NO_DATA },
    ],
  },
  joined: { type: 'joined', nonce: 123_456, incarnation: 65_536, sessionTtlMs: 5_000 },
  'join-refused': { type: 'join-refused', nonce: 123_456, code: 'INSTANCE_MISMATCH', detail: 'another one' },
  leases: {
    ...{ type: 'leases', incarnation: 65_536, sequence: 12, appliedIndex: 70_010 },
    ...{ epochs: [70_000, 70_001], orders: [ORDER], release: [70_001], shrink: [70_000], drain: false },
  },
  reported: {
    ...{ type: 'reported', incarnation: 65_536, sequence: 13 },
    results: [
      { epoch: 70_000, cursor: 3, claimed: 4, end: 10, state: 'live', checkpoint: 2 },
      { epoch: 70_001, cursor: 10, claimed: 10, end: 10, state: 'ended', checkpoint: null },
      { epoch: 70_002, cursor: 0, claimed: 0, end: 0, state: 'stale', checkpoint: null },
    ],
  },
  ended: { type: 'ended', incarnation: 65_536 },
  leader: { type: 'leader', leader: 'n1', term: 7, members: PLACES, appliedIndex: 41 },
  form: { type: 'form', formation: { clusterId: CLUSTER_ID, members: [{ ...PLACES[0], instanceId: 'i-n1' }] } },
  formed: { type: 'formed' },
  enlist: { type: 'enlist', promote: true },
  enlisted: { type: 'enlisted', id: 'n4', clusterId: CLUSTER_ID },
  'enlist-refused': { type: 'enlist-refused', code: 'REMOVED', detail: 'you left' },
  expelled: { type: 'expelled', code: 'LOG_DAMAGED', detail: 'you forgot' },
  'load-partitions': {
    ...{ type: 'load-partitions', incarnation: 65_536, nonce: 123_457, job: KEYED_JOB },
    parts: [{ ...COMMITTED, slices: SLICES }],
  },
  'step-partitions': {
    ...{ type: 'step-partitions', incarnation: 65_536, nonce: 123_458, job: KEYED_JOB, to: 4_096, isLast: true },
    parts: [{ ...COMMITTED, epoch: 302, from: -5, skipsBelow: 400 }],
    outputs: [{ start: 10, end: 60, handle: HANDLES.output }],
    schema: HANDLES.result.schema,
  },
  'keep-partitions': { type: 'keep-partitions', incarnation: 65_536, jobs: [{ job: JOB_4, partitions: [7, 299] }] },
  'partitions-held': { type: 'partitions-held', incarnation: 65_536 },
  'partitions-done': {
    ...{ type: 'partitions-done', incarnation: 65_536, nonce: 123_458, job: JOB_4 },
    answer: { kind: 'stepped', step: STEP },
  },
};

const BY = { token: { id: '6f6f6f6f6f6f6f6f', name: 'team' }, from: '10.0.0.9' };
const ANNOTATIONS = { title: 'Welcome — März', labels: { team: 'growth', 'app.example/tier': 'gold=1' } };
const TRACE = '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01';

function spec(id: string, changes: Partial<JobSpec> = {}): JobSpec {
  const base = {
    id,
    name: 'mail',
    start: 0,
    end: 1_000,
    metadata: '{"template":"welcome"}',
    exposure: 'window',
    overseen: false,
    input: null,
    inputName: null,
    collects: false,
    namespace: 'default',
  } as const;
  return { ...base, options: OPTIONS, ...changes };
}

function work(): ScheduledSpec {
  const { id: _, ...rest } = spec(JOB_1);
  return rest;
}

const COMPARED = { id: JOB_1, coveredPoints: 90, uncertainPoints: 2 };
const KEPT_KEYS = [{ start: 3, end: 9, job: JOB_1, from: 5 }];

export const COMMANDS: { readonly [K in Command['kind']]: CommandOf<K> } = {
  'submit-job': { kind: 'submit-job', stamp: null, at: AT, spec: spec(JOB_1) },
  'control-job': { kind: 'control-job', at: AT + 1, id: JOB_1, action: 'resume' },
  'worker-join': {
    ...{ kind: 'worker-join', at: AT + 2, worker: 'w1', instanceId: 'i-w1', address: 'w1.example:7080' },
    ...{ slots: 8, offers: OFFERS },
  },
  'worker-expire': { kind: 'worker-expire', at: AT + 3, worker: 'w1', incarnation: 4, reason: 'silence' },
  'worker-suspect': { kind: 'worker-suspect', worker: 'w1', incarnation: 4, quarters: 2 },
  'worker-heard': { kind: 'worker-heard', worker: 'w1', incarnation: 4 },
  grant: { kind: 'grant', at: AT + 4, job: JOB_1, worker: 'w1', incarnation: 4, size: 100, retry: null },
  progress: {
    ...{ kind: 'progress', at: AT + 5 },
    cursors: [
      { epoch: 5, cursor: 60, claimed: 60, outputs: OUTPUTS },
      { epoch: 6, cursor: 100, claimed: 110, outputs: [] },
    ],
  },
  complete: { kind: 'complete', outputs: [], at: AT + 6, epoch: 5, cursor: 100, begun: 100 },
  fail: { kind: 'fail', outputs: [], at: AT + 7, epoch: 6, cursor: 150, begun: 151, error: 'no such user: 150' },
  release: { kind: 'release', outputs: [], at: AT + 8, epoch: 7, cursor: 250, begun: 260 },
  'retry-job': { kind: 'retry-job', at: AT + 9, id: JOB_1, range: { start: -5, end: 250 }, uncertain: true },
  'set-job': { kind: 'set-job', at: AT + 10, id: JOB_1, changes: { weight: 7, maxConcurrency: null, tolerate: '5%' } },
  'annotate-job': {
    ...{ kind: 'annotate-job', at: AT + 10, id: JOB_1, by: BY },
    changes: { title: null, labels: { team: 'sales', draft: null } },
  },
  'approve-job': { kind: 'approve-job', at: AT + 10, id: JOB_1, by: BY },
  'acknowledge-job': { kind: 'acknowledge-job', at: AT + 10, id: JOB_1, troubles: [7, 4_000_000_000], by: BY },
  'hand-over-job': { kind: 'hand-over-job', at: AT + 10, ...COMPARED, to: JOB_2, by: BY },
  'job-notified': { kind: 'job-notified', at: AT + 11, id: JOB_1, run: 1 },
  'pause-notified': { kind: 'pause-notified', at: AT + 11, id: JOB_1, pause: 2 },
  'put-schedule': {
    ...{ kind: 'put-schedule', at: AT + 12, nextAt: AT + 60_000 },
    schedule: { key: 'nightly', cron: '0 3 * * *', timeZone: 'Europe/Berlin', spec: work() },
  },
  'put-limit': {
    ...{ kind: 'put-limit', at: AT + 70, name: 'team/models', by: BY },
    limit: { rates: { requests: { amount: 5_000, per: 'min' }, usd: { amount: 2.5, per: 'day' } }, tasks: 400 },
  },
  'limit-debt': { kind: 'limit-debt', at: AT + 73, name: 'team/models', owed: SPENT },
  reserve: { kind: 'reserve', at: AT + 72, reservations: [{ epoch: 6_000, reserved: SPENT }] },
  'drop-limit': { kind: 'drop-limit', at: AT + 71, name: 'shop-db', by: BY },
  'drop-schedule': { kind: 'drop-schedule', at: AT + 14, key: 'hourly' },
  'fire-schedule': {
    ...{ kind: 'fire-schedule', at: AT + 13, key: 'nightly', due: AT + 60_000, next: null, missed: 2 },
    id: '00000000-0000-4000-8000-000000000077',
  },
  shrink: { kind: 'shrink', at: AT + 9, epoch: 5, end: 80 },
  'put-dataset': {
    ...{ kind: 'put-dataset', at: AT + 15, name: 'words', stamp: 3, expected: 0, ttlMs: 86_400_000, pinned: false },
    handle: { hash: 'ab'.repeat(32), bytes: 1_048_576, rows: 8_192, schema: '0123456789abcdef' },
  },
  'drop-dataset': { kind: 'drop-dataset', at: AT + 17, name: 'letters', expected: null },
  'pin-dataset': { kind: 'pin-dataset', at: AT + 16, name: 'words', pinned: true },
  condemn: { kind: 'condemn', hashes: ['cd'.repeat(32)] },
  checkpoint: { kind: 'checkpoint', at: AT + 18, epoch: 20, checkpoint: CHECKPOINT, stamp: 19 },
  'take-master': { kind: 'take-master', at: AT + 19, job: JOB_1 },
  fold: {
    ...{ kind: 'fold', at: AT + 20, job: JOB_1, epoch: 22, outputs: [10, -60], state: HANDLES.state, stamp: 21 },
  },
  'finish-master': { kind: 'finish-master', at: AT + 21, job: JOB_1, epoch: 22, result: HANDLES.result, stamp: 22 },
  'end-early': {
    kind: 'end-early',
    at: AT + 21,
    job: JOB_1,
    epoch: 22,
    outputs: [10, -60],
    lastOutput: -60,
    state: HANDLES.state,
    stamp: 21,
    keptRows: 7,
  },
  'master-failed': { kind: 'master-failed', at: AT + 22, job: JOB_1, epoch: 22, error: 'the ledger is full' },
  'doubt-job': { kind: 'doubt-job', at: AT + 22, job: JOB_1, doubt: { kind: 'restore', text: '"sum" differs' } },
  'set-protocol': { kind: 'set-protocol', protocol: 2 },
  'correct-clock': { kind: 'correct-clock', at: AT + 18, byMs: -3_600_000 },
  'mark-blobs': { kind: 'mark-blobs', lost: ['cd'.repeat(32)], found: ['ef'.repeat(32)] },
  'fence-blobs': { kind: 'fence-blobs', index: 1 },
  'expire-dataset': { kind: 'expire-dataset', at: AT + 21, name: 'words', version: 12 },
  'retime-schedule': { kind: 'retime-schedule', at: AT + 19, key: 'nightly', from: AT + 20, nextAt: null },
  'put-token': {
    ...{ kind: 'put-token', at: AT + 23 },
    token: {
      ...{ hash: '6f'.repeat(32), name: 'the first administrator', role: 'admin' },
      ...{ jobTypes: ['mail', 'exec'], expiresAt: null, namespace: 'default', requestsPerSecond: null },
    },
  },
  'revoke-token': { kind: 'revoke-token', at: AT + 24, id: '6f6f6f6f6f6f6f6f' },
  'record-change': { kind: 'record-change', at: AT + 25, action: 'cluster backup', object: '', by: BY },
  'put-namespace': {
    ...{ kind: 'put-namespace', at: AT + 25, name: 'team-a' },
    quotas: { openJobs: 10, slots: null, datasetBytes: 1_073_741_824 },
  },
  'drop-namespace': { kind: 'drop-namespace', at: AT + 26, name: 'default' },
  'set-limits': { kind: 'set-limits', at: AT + 25, changes: { finishedJobs: 5_000, finishedDays: 90 }, by: BY },
  grants: {
    ...{ kind: 'grants', at: AT + 4 },
    grants: [
      { job: JOB_1, worker: 'w1', incarnation: 4, size: 100, retry: null },
      { job: JOB_1, worker: 'w2', incarnation: 5, size: 1, retry: -7 },
      { job: JOB_2, worker: 'w1', incarnation: 4, size: 10, retry: null },
    ],
  },
  endings: {
    ...{ kind: 'endings', at: AT + 5 },
    endings: [
      { how: 'complete', epoch: 5_000, cursor: 100, begun: 100, error: '', outputs: [] },
      { how: 'fail', epoch: 5_001, cursor: 110, begun: 120, error: 'boom', outputs: [] },
      { how: 'release', epoch: 6_000, cursor: 200, begun: 230, error: '', outputs: [] },
    ],
  },
  'append-rows': {
    ...{ kind: 'append-rows', at: AT + 27 },
    groups: [
      {
        ...{ stream: 'sentences', handle: HANDLES.input, stamp: 23 },
        appends: [
          { producer: 'door-1', sequence: 1, rows: 1_500 },
          { producer: null, sequence: 0, rows: 500 },
        ],
      },
    ],
  },
  'set-stream': {
    ...{ kind: 'set-stream', at: AT + 28, name: 'sentences', create: false, seal: false, by: BY },
    changes: { maxAgeMs: 86_400_000, maxBytes: null },
  },
  'drop-stream': { kind: 'drop-stream', at: AT + 29, name: 'letters', by: BY },
  'trim-stream': { kind: 'trim-stream', at: AT + 30, name: 'sentences', before: 1_000 },
  'merge-chunks': {
    ...{ kind: 'merge-chunks', at: AT + 32, name: 'sentences', stream: 22, start: 100, end: 6_100 },
    ...{ handle: HANDLES.result, stamp: 24 },
  },
  'set-reader': { kind: 'set-reader', at: AT + 31, name: 'sentences', reader: 'archive', position: 700 },
  'assign-partitions': {
    ...{ kind: 'assign-partitions', at: AT + 41, job: JOB_4, partitions: [7, 299] },
    owner: { worker: 'w1', incarnation: 65_536 },
  },
  step: { kind: 'step', at: AT + 42, job: JOB_4, step: STEP },
  'partitions-failed': { kind: 'partitions-failed', at: AT + 43, job: JOB_4, error: 'out of memory' },
  'merge-partitions': {
    ...{ kind: 'merge-partitions', at: AT + 44, job: JOB_4, log: 'results', first: 200, last: 216 },
    ...{ runs: [{ partition: 299, start: 1_000, end: 3_000, offset: 400 }], handle: HANDLES.result, stamp: 26 },
  },
  'skip-rows': { kind: 'skip-rows', at: AT + 45, id: JOB_4, range: { start: -5, end: 600 }, by: BY },
  'merge-outputs': {
    kind: 'merge-outputs',
    at: AT + 46,
    job: JOB_3,
    start: 600,
    end: 900,
    handle: HANDLES.output,
    stamp: 27,
  },
  'merge-failed': { kind: 'merge-failed', at: AT + 46, job: JOB_3, error: 'too many columns' },
  'sink-answered': {
    ...{ kind: 'sink-answered', at: AT + 47, job: JOB_5, by: BY },
    answer: { coveredPoints: 1_000, losses: 0, lost: [{ start: 300, end: 400 }], changed: 70_000, unwritten: 12 },
  },
  'sink-counted': { kind: 'sink-counted', at: AT + 48, job: JOB_5, changed: 65_536, unwritten: 7 },
  'sink-failed': { kind: 'sink-failed', at: AT + 49, job: JOB_5, error: 'permission denied' },
  'start-job': {
    ...{ kind: 'start-job', at: AT + 51, id: JOB_6 },
    plan: { start: -5, end: 500, input: null, inputName: null, stamp: null, metadata: '{"key":["tenant","id"]}' },
  },
  'start-failed': { kind: 'start-failed', at: AT + 50, id: JOB_6, error: 'there is no such table' },
  'set-metadata': {
    kind: 'set-metadata',
    at: AT + 52,
    id: JOB_6,
    fields: '{"batchRows":500}',
    workerProtocol: 7,
    by: BY,
  },
  'set-settings': {
    kind: 'set-settings',
    at: AT + 52,
    id: JOB_6,
    changes: { taskTimeoutMs: 9_000, memoryMb: null, maxAttempts: 5 },
    by: BY,
  },
  'delete-job': { kind: 'delete-job', at: AT + 55, id: JOB_1, namespace: 'default', marks: [JOB_6], by: BY },
  'change-job': {
    ...{ kind: 'change-job', at: AT + 57, id: JOB_6, metadata: { fields: '{"size":2}', workerProtocol: null } },
    settings: { changes: { maxAttempts: 4 } },
    controls: { changes: { weight: 2 } },
    annotations: { changes: { title: 'March', labels: {} } },
  },
  'extend-sessions': { kind: 'extend-sessions', ttlMs: 20_000 },
  'shrink-state': { kind: 'shrink-state', at: AT + 56, action: 'shorten', jobs: [JOB_1], length: 160 },
  'forget-type': { kind: 'forget-type', at: AT + 54, name: 'mail', by: BY },
  'task-paused': { kind: 'task-paused', at: AT + 53, epoch: 77_000, reason: 'the check fails for all rows' },
  'set-worker-aside': {
    kind: 'set-worker-aside',
    job: JOB_1,
    worker: 'w1',
    error: 'no mount',
    ranges: [{ start: 3, end: 5 }],
  },
  'reinstate-worker': { kind: 'reinstate-worker', job: JOB_1, worker: 'w1', wasAtFault: true },
};

export const MEMBER_CHANGE: MemberChange = {
  change: { transition: 'auto', changes: [{ kind: 'add-learner', id: 'n4' }] },
  newcomers: [{ id: 'n4', instanceId: 'i-n4', address: '127.0.0.1:7074', promote: true }],
};

export const FORMATION: Omit<Formation, 'members'> & { readonly places: typeof PLACES } = {
  clusterId: CLUSTER_ID,
  places: PLACES,
};

/** From index 2 on. Null is the empty entry of a new leader. */
export type Log = readonly (Command | MemberChange | null)[];

/** Commands on jobs and workers, and a change of the members. */
const LOG: Log = [
  null,
  COMMANDS['submit-job'],
  COMMANDS['worker-join'],
  COMMANDS.grant,
  { ...COMMANDS.grant, at: AT + 4 },
  { ...COMMANDS.grant, size: 60 },
  COMMANDS.progress,
  COMMANDS.complete,
  { kind: 'submit-job', stamp: null, at: AT + 6, spec: spec(JOB_2, { end: 7, exposure: 'task', overseen: true }) },
  COMMANDS.fail,
  MEMBER_CHANGE,
  { ...COMMANDS.grant, job: JOB_2, at: AT + 7 },
  { kind: 'complete', outputs: [], at: AT + 8, epoch: 13, cursor: 7, begun: 7 },
  COMMANDS.release,
  COMMANDS['worker-suspect'],
  COMMANDS['worker-heard'],
  { ...COMMANDS['control-job'], action: 'pause' },
  COMMANDS['control-job'],
  { ...COMMANDS.grant, at: AT + 9 },
  COMMANDS['worker-expire'],
];

/** A stream with a reader, and a job over it. */
const STREAM_LOG: Log = [
  COMMANDS['append-rows'],
  COMMANDS['set-stream'],
  COMMANDS['set-reader'],
  {
    ...{ kind: 'submit-job', stamp: null, at: AT + 40 },
    spec: spec(JOB_3, { start: 600, end: OPEN_END, inputName: 'sentences', stream: LOG.length + 2 }),
  },
];

/** Index of the first entry of KEYED_LOG. */
const KEYED_FROM = LOG.length + STREAM_LOG.length + 2;
const OWNERS = { w2: { worker: 'w2', incarnation: KEYED_FROM }, w3: { worker: 'w3', incarnation: KEYED_FROM + 1 } };
/** By partition. */
const KEYED_EPOCHS = [KEYED_FROM + 3, KEYED_FROM + 3, KEYED_FROM + 4];

function keyedBlob(kind: keyof typeof HANDLES, number: number, rows: number) {
  return { ...HANDLES[kind], hash: `${HANDLES[kind].hash.slice(0, -4)}${1_000 + number}`, rows };
}

/** Each partition changes 200 keys, and has 300 result rows. */
function keyedStep(id: number, from: number, to: number, given: Record<number, Partial<StepPart>>): Command {
  const parts = Object.entries(given).map(([number, part]) => ({
    ...{ partition: Number(number), epoch: KEYED_EPOCHS[Number(number)]!, from },
    ...{ changes: 200, results: 300, keys: 150 + id, ...PLAIN_PART, ...part },
  }));
  const blobs = {
    changes: keyedBlob('state', id, 200 * parts.length),
    results: keyedBlob('result', id, 300 * parts.length),
  };
  return { ...COMMANDS.step, step: { ...STEP, id, to, parts, ...blobs } };
}

/** A job with three partitions on two owners: skipped rows, merged chunks, a waiting compaction and a failure. */
const KEYED_LOG: Log = [
  { ...COMMANDS['worker-join'], worker: 'w2', instanceId: 'i-w2' },
  { ...COMMANDS['worker-join'], worker: 'w3', instanceId: 'i-w3' },
  {
    ...{ kind: 'submit-job', stamp: null, at: AT + 41 },
    spec: spec(JOB_4, { partitions: 3, options: { ...OPTIONS, ...OPTIONS_6, delivery: 'at-least-once' } }),
  },
  { ...COMMANDS['assign-partitions'], partitions: [0, 1], owner: OWNERS.w2 },
  { ...COMMANDS['assign-partitions'], partitions: [2], owner: OWNERS.w3 },
  { ...COMMANDS.grant, at: AT + 41, job: JOB_4, ...OWNERS.w2, size: 800 },
  {
    ...{ kind: 'complete', at: AT + 41, epoch: epochOf(KEYED_FROM + 5, 0, 6), cursor: 800, begun: 800 },
    outputs: [0, 200, 400, 600].map((start) => ({
      start,
      end: start + 200,
      handle: keyedBlob('output', start, 900),
      stamp: 25,
    })),
  },
  keyedStep(1, 0, 400, { 0: {}, 1: { failure: { start: 200, end: 400, error: 'key "a": no price' } } }),
  COMMANDS['skip-rows'],
  keyedStep(2, 200, 400, {
    1: { compactedFrom: 200, skipped: { start: 200, end: 400, error: 'key "a": no price', rows: 7 } },
  }),
  {
    ...{ ...COMMANDS['merge-partitions'], first: 0, last: 1, handle: keyedBlob('result', 9, 900) },
    runs: [
      { partition: 0, start: 0, end: 300, offset: 0 },
      { partition: 1, start: 0, end: 600, offset: 300 },
    ],
  },
  keyedStep(3, 0, 400, { 2: { failure: { start: 200, end: 400, error: 'key "ö": no stock' } } }),
];

/** The entries after the snapshot: a retry, which lets the compaction happen, another failure, and a move. */
const KEYED_TAIL: Log = [
  { kind: 'retry-job', at: AT + 46, id: JOB_4, range: null, uncertain: false },
  keyedStep(4, 200, 800, { 2: { failure: { start: 600, end: 800, error: 'key "z": no stock' } } }),
  { ...COMMANDS['assign-partitions'], partitions: [1], owner: OWNERS.w3 },
  keyedStep(5, 400, 800, { 0: { compactedFrom: 200 }, 1: {} }),
  COMMANDS['partitions-failed'],
];

/** Index of the first entry of SINK_LOG. */
const SINK_FROM = KEYED_FROM + KEYED_LOG.length + KEYED_TAIL.length;

/** An exactly-once job whose sink loses points. */
const SINK_LOG: Log = [
  {
    ...{ kind: 'submit-job', stamp: null, at: AT + 47 },
    spec: spec(JOB_5, { start: 0, end: 1_000, confirms: true, options: { ...OPTIONS, delivery: 'exactly-once' } }),
  },
  { ...COMMANDS.grant, at: AT + 47, job: JOB_5, ...OWNERS.w2, size: 1_000 },
  { kind: 'complete', at: AT + 47, epoch: epochOf(SINK_FROM + 1, 0, 7), cursor: 1_000, begun: 1_000, outputs: [] },
  COMMANDS['sink-counted'],
  COMMANDS['sink-failed'],
  COMMANDS['sink-answered'],
];

/** A job that is planned at its start, and whose metadata changes. */
const START_LOG: Log = [
  { kind: 'submit-job', stamp: null, at: AT + 50, spec: spec(JOB_6, { start: 0, end: 0, awaits: 'plan' }) },
  COMMANDS['start-failed'],
  { kind: 'control-job', at: AT + 51, id: JOB_6, action: 'resume' },
  COMMANDS['start-job'],
  COMMANDS['set-metadata'],
  { ...COMMANDS.grant, at: AT + 52, job: JOB_6, ...OWNERS.w2, size: 100 },
  { ...COMMANDS['task-paused'], epoch: epochOf(SINK_FROM + SINK_LOG.length + 5, 0, 7) },
];

const JOB_7 = '77777777-7777-4777-8777-777777777777';

export function sentCode(digit: string): JobCode {
  const able = { overseen: true, inspectsSink: true, plans: true, approval: false, dryRun: true, isPipeline: false };
  return {
    handle: { hash: `c${digit}`.repeat(32), bytes: 900, rows: 0, schema: 'c0dec0dec0dec0de' },
    ...{ version: digit.repeat(64), kind: 'type', label: 'resize' },
    traits: { exposure: 'window', ...able, collects: 'as-committed', partitions: null },
  };
}

/** Index of the first entry of CODE_LOG. */
const CODE_FROM = SINK_FROM + SINK_LOG.length + START_LOG.length;
const SENT = { name: './resize', code: sentCode('1') };
const TAKER = { worker: 'w7', incarnation: CODE_FROM };

/** A schedule with sent code, and a job that gets other code twice while a lease has the first. */
const CODE_LOG: Log = [
  { ...COMMANDS['worker-join'], at: AT + 55, worker: 'w7', instanceId: 'i-w7', offers: [CODE_OFFER] },
  {
    kind: 'submit-job',
    stamp: null,
    codeStamp: CODE_FROM,
    at: AT + 55,
    spec: spec(JOB_7, { ...SENT, start: 0, end: 100 }),
    by: BY,
  },
  { ...COMMANDS.grant, at: AT + 55, job: JOB_7, ...TAKER, size: 10 },
  {
    kind: 'progress',
    at: AT + 55,
    cursors: [{ epoch: epochOf(CODE_FROM + 2, 0, 7), cursor: 4, claimed: 4, outputs: [] }],
  },
  {
    kind: 'control-job',
    at: AT + 56,
    id: JOB_7,
    action: 'resume',
    code: { ...sentCode('2'), stamp: CODE_FROM },
    by: BY,
  },
  { ...COMMANDS.grant, at: AT + 56, job: JOB_7, ...TAKER, size: 2 },
  {
    kind: 'endings',
    at: AT + 56,
    endings: [
      {
        how: 'fail',
        epoch: epochOf(CODE_FROM + 5, 0, 7),
        cursor: 11,
        begun: 12,
        error: 'boom',
        nonRetryable: true,
        outputs: [],
      },
    ],
  },
  {
    kind: 'retry-job',
    at: AT + 57,
    id: JOB_7,
    range: null,
    uncertain: true,
    code: { ...sentCode('3'), stamp: CODE_FROM },
    by: BY,
  },
  {
    ...COMMANDS['put-schedule'],
    at: AT + 58,
    codeStamp: CODE_FROM,
    schedule: { key: 'resize', cron: '0 4 * * *', timeZone: 'UTC', spec: { ...work(), ...SENT } },
  },
];

const JOB_8 = '88888888-8888-4888-8888-888888888888';
/** Index of the first entry of STREAK_LOG. */
const STREAK_FROM = CODE_FROM + CODE_LOG.length;

/** The first task of JOB_8 reports these points as refused. */
function refusals(start: number, count: number, error: string): Command {
  const setAside = Array.from({ length: count }, (_, at) => {
    return { start: start + at, end: start + at + 1, how: 'fail', error, hadNoEffect: true } as const;
  });
  const cursor = { epoch: epochOf(STREAK_FROM + 2, 0, 8), cursor: start + count, claimed: start + count };
  return { kind: 'progress', at: AT + 59, cursors: [{ ...cursor, outputs: [], setAside }] };
}

/** A job pauses for a failure that all rows share, is resumed, and begins a streak with another error. */
const STREAK_LOG: Log = [
  { ...COMMANDS['worker-join'], at: AT + 59, worker: 'w8', instanceId: 'i-w8', offers: [{ name: 'http', hash: 'h' }] },
  {
    kind: 'submit-job',
    stamp: null,
    at: AT + 59,
    spec: spec(JOB_8, { name: 'http', options: { ...OPTIONS, delivery: 'at-least-once', tolerate: 1_000 } }),
  },
  { ...COMMANDS.grant, at: AT + 59, job: JOB_8, worker: 'w8', incarnation: STREAK_FROM, size: 50 },
  refusals(0, 20, 'no credit'),
  { kind: 'control-job', at: AT + 59, id: JOB_8, action: 'resume' },
  { ...COMMANDS.grant, at: AT + 59, job: JOB_8, worker: 'w8', incarnation: STREAK_FROM, size: 20 },
  { ...COMMANDS.grant, at: AT + 59, job: JOB_8, worker: 'w8', incarnation: STREAK_FROM, size: 5 },
  {
    kind: 'fail',
    at: AT + 59,
    ...{ epoch: epochOf(STREAK_FROM + 6, 0, 8), cursor: 50, begun: 51, outputs: [] },
    error: 'request 5f2c81d9 failed',
  },
];

/** Index of the snapshot in the data directory of a version. */
export function snapshotIndexOf(version: number): number {
  return version < 6 ? 9 : KEYED_FROM + KEYED_LOG.length - 1;
}

const PLAIN_JOB = 'cccccccc-cccc-4ccc-8ccc-cccccccccccc';
const PLAIN_CODE: JobCode = { ...sentCode('3'), traits: { ...sentCode('3').traits, plainValues: true } };

/** A job whose code gets plain values, and which has a doubt. */
const PLAIN_LOG: Log = [
  {
    kind: 'submit-job',
    stamp: null,
    codeStamp: CODE_FROM,
    at: AT + 90,
    spec: spec(PLAIN_JOB, { name: './resize', code: PLAIN_CODE, start: 0, end: 100 }),
  },
  { ...COMMANDS['doubt-job'], at: AT + 90, job: PLAIN_JOB },
];

const EDITION_JOB = 'cdcdcdcd-cdcd-4dcd-8dcd-cdcdcdcdcdcd';
const EDITION_CODE: JobCode = {
  ...sentCode('3'),
  traits: { ...sentCode('3').traits, arrowValues: true, isUnordered: true },
};

/** A job with an edition, whose code declines its defaults. */
const EDITION_LOG: Log = [
  {
    kind: 'submit-job',
    stamp: null,
    codeStamp: CODE_FROM,
    at: AT + 91,
    spec: spec(EDITION_JOB, {
      name: './resize',
      code: EDITION_CODE,
      start: 0,
      end: 100,
      edition: 14,
      keepsKeyOrder: true,
    }),
  },
];

/** The log of a version's data directory: a newer version takes effect before its snapshot. */
export function logOf(version: number): Log {
  if (version === 1) return LOG;
  const log = LOG.slice(1).map((entry) => withEpochsOf(version, entry));
  const keyed =
    version < 6 ? [] : [...KEYED_LOG, ...KEYED_TAIL, ...(version < 7 ? [] : [...SINK_LOG, ...START_LOG, ...CODE_LOG])];
  const later = [...(version < 5 ? [] : STREAM_LOG), ...keyed, ...(version < 8 ? [] : STREAK_LOG)];
  const ofValues = [...(version < 12 ? [] : PLAIN_LOG), ...(version < 14 ? [] : EDITION_LOG)];
  return [{ kind: 'set-protocol', protocol: version }, ...log, ...later, ...ofValues];
}

/** The leases in the log have the indexes of their entries as epochs, which another version counts differently. */
function withEpochsOf(version: number, entry: Log[number]): Log[number] {
  const renumbered = <T extends { readonly epoch: number }>(one: T): T => ({
    ...one,
    epoch: epochOf(one.epoch, 0, version),
  });
  if (entry === null || !('kind' in entry)) return entry;
  switch (entry.kind) {
    case 'progress':
      return { ...entry, cursors: entry.cursors.map(renumbered) };
    case 'complete':
    case 'fail':
    case 'release':
      return renumbered(entry);
    default:
      return withNewFields(version, entry);
  }
}

function withNonRetryable<T extends { readonly error: string }>(ending: T): T {
  return ending.error === '' ? ending : { ...ending, nonRetryable: true };
}

/** The messages that a supported version knows, with their optional fields. */
export function messagesOf(version: number): readonly WireMessage[] {
  return Object.values(MESSAGES)
    .filter(({ type }) => isKnownTo(version, type))
    .map((message) => withOptionalFields(message, version));
}

function withOptionalFields(message: WireMessage, version: number): WireMessage {
  switch (message.type) {
    case 'heartbeat':
      return { ...message, leaderCommit: 303 };
    case 'join':
      return { ...message, labels: LABELS };
    case 'report': {
      const columns = [{ path: 'tags[]', type: 'utf8' }];
      const outputs = [{ ...OUTPUTS[0], stamp: 0, content: Uint8Array.of(1, 2, 3), columns }];
      const services = { ...SERVICES, ...(version >= 14 && { answers: { count: 3, lacking: '"a" for "result.a"' } }) };
      const fields = { services, setUp: 'lasting', spent: SPENT, outputs } as const;
      return { ...message, reports: message.reports.map((one) => ({ ...withNonRetryable(one), ...fields })) };
    }
    case 'reported':
      return { ...message, results: message.results.map((one) => ({ ...one, reportGapMs: 40 })) };
    case 'leases': {
      const services = { ...SERVICE_ORDER, countsAnswers: true };
      const fields = { ...ORDER_FIELDS, ...(version >= 14 && { edition: 14, services, keepsValues: true }) };
      return { ...message, orders: message.orders.map((order) => ({ ...order, ...fields })) };
    }
    default:
      return message;
  }
}

const ORDER_FIELDS: Partial<TaskOrder> = {
  traceparent: TRACE,
  points: encodeRuns([{ start: 1, end: 10, step: 4 }]),
  slices: SLICES,
  partitions: 300,
  options: { ...OPTIONS, ...OPTIONS_6, ...OPTIONS_7 },
  services: SERVICE_ORDER,
  code: SENT.code,
  metered: true,
  keptKeys: KEPT_KEYS,
  sharedCalls: 40,
  tables: [{ name: 'prices', handle: HANDLES.state }],
  hasDoneGaps: true,
  hasConsecutiveChunks: true,
  isClaiming: true,
  reportGapMs: 20,
  isCollected: true,
};

/** The protocol version of the commands that are newer than 1. */
const SINCE: { readonly [kind: string]: number } = {
  'set-protocol': 2,
  'correct-clock': 2,
  'retime-schedule': 2,
  'expire-dataset': 2,
  'mark-blobs': 11,
  'fence-blobs': 11,
  grants: 2,
  endings: 2,
  'put-token': 2,
  'revoke-token': 2,
  'record-change': 2,
  'put-namespace': 2,
  'drop-namespace': 2,
  'set-limits': 2,
  'annotate-job': 3,
  'approve-job': 4,
  'append-rows': 5,
  'set-stream': 5,
  'drop-stream': 5,
  'trim-stream': 5,
  'merge-chunks': 5,
  'set-reader': 5,
  'assign-partitions': 6,
  step: 6,
  'partitions-failed': 6,
  'merge-partitions': 6,
  'skip-rows': 6,
  'merge-outputs': 6,
  'merge-failed': 7,
  'sink-answered': 7,
  'sink-counted': 7,
  'sink-failed': 7,
  'pause-notified': 7,
  'acknowledge-job': 7,
  'hand-over-job': 8,
  'start-job': 7,
  'start-failed': 7,
  'set-metadata': 7,
  'set-settings': 9,
  'delete-job': 9,
  'shrink-state': 10,
  'extend-sessions': 10,
  'change-job': 10,
  'end-early': 11,
  'doubt-job': 12,
  'task-paused': 7,
  'set-worker-aside': 9,
  'reinstate-worker': 9,
  'forget-type': 7,
  'put-limit': 7,
  'drop-limit': 7,
  'limit-debt': 7,
  reserve: 7,
};

/** The commands that a version knows. */
export function commandsOf(version: number): readonly Command[] {
  return Object.values(COMMANDS)
    .filter(({ kind }) => version >= (SINCE[kind] ?? 1))
    .map((command) => (version === 1 ? command : withNewFields(version, command)))
    .map((command) => (version < 6 ? command : withFieldsOf6(command)))
    .map((command) => (version < 8 ? command : withFieldsOf8(command)))
    .map((command) => (version < 9 ? command : withNamedRun(command)))
    .map((command) => (version < 11 ? command : withFieldsOf11(command)));
}

function withFieldsOf11(command: Command): Command {
  if (command.kind === 'merge-outputs') return { ...command, isPack: true };
  if (command.kind === 'start-job')
    return { ...command, tables: [{ name: 'prices', handle: HANDLES.state, stamp: 7 }] };
  if (command.kind === 'master-failed') return { ...command, hasLossyRestore: true };
  if (command.kind !== 'fold' && command.kind !== 'finish-master') return command;
  return { ...command, dropped: { late: 690, untimed: 2, isPerWindow: true } };
}

function withNamedRun(command: Command): Command {
  if (command.kind !== 'submit-job') return command;
  const { handle } = OUTPUTS[0]!;
  const absent = {
    tables: [{ input: handle, files: handle }],
    outputs: [{ start: 0, end: 2, handle }],
    uncertain: [{ start: 2, end: 3, epoch: 5, worker: 'w1', at: AT }],
    begun: [{ start: 3, end: 4 }],
    keys: KEPT_KEYS,
    stamp: 7,
  };
  const named = { name: 'mails', key: JOB_2, rows: '1f', previous: JOB_1, isAgain: false, isNewest: true, absent };
  return { ...command, spec: { ...command.spec, named, restored: { points: 12, lacksData: true, isInherited: true } } };
}

function withFieldsOf8(command: Command): Command {
  if (command.kind !== 'submit-job') return command;
  const reuses = { job: JOB_1, points: 88, reexecuted: 4, keys: KEPT_KEYS };
  return {
    ...command,
    spec: { ...command.spec, reuses, files: OUTPUTS[0]!.handle, continuedBy: JOB_2 },
    reused: {
      coverage: rangeList([{ start: 10, end: 100 }]),
      uncertain: [{ start: 98, end: 100, epoch: 5, worker: 'w1', at: AT }],
      outputs: OUTPUTS,
      versions: ['1f', null],
      spent: SPENT,
      handOver: COMPARED,
    },
  };
}

/** Not for the jobs of LOG, which end without steps. */
function withFieldsOf6(command: Command): Command {
  const keyed = <T extends ScheduledSpec>(one: T, checkpoints: 'every-stage' | 'none'): T => {
    return { ...one, partitions: 300, options: { ...one.options, ...OPTIONS_6, checkpoints } };
  };
  switch (command.kind) {
    case 'submit-job':
      return { ...command, spec: keyed(command.spec, 'every-stage') };
    case 'put-schedule':
      return { ...command, schedule: { ...command.schedule, spec: keyed(command.schedule.spec, 'none') } };
    case 'worker-join':
      return { ...command, offers: [{ ...OFFERS[0], pipeline: true }, OFFERS[1]] };
    default:
      return command;
  }
}

/** The fields that came with version 2 or later. */
function withNewFields(version: number, command: Command): Command {
  const annotations = version >= 3 ? { annotations: ANNOTATIONS } : {};
  switch (command.kind) {
    case 'submit-job': {
      const options = {
        ...command.spec.options,
        ...(version >= 3 && { onDoneFormat: 'teams' as const }),
        ...(version >= 4 && { dryRun: true, requires: LABELS }),
      };
      const { start, end } = command.spec;
      const points = version >= 4 ? { points: encodeRuns([{ start, end, step: 1 }]) } : {};
      return {
        ...command,
        spec: { ...command.spec, options, traceparent: TRACE, ...points },
        by: BY,
        ...annotations,
        ...(version >= 4 && { needsApproval: false }),
      };
    }
    case 'worker-join':
      return version >= 4 ? { ...command, labels: LABELS } : command;
    case 'grants': {
      const [first, ...others] = command.grants;
      return version >= 5 && first !== undefined
        ? {
            ...command,
            grants: [
              {
                ...first,
                overGaps: true,
                ...(version >= 7 && { width: 8, sharesSlot: true }),
                ...(version >= 10 && { claim: 24 }),
              },
              ...others,
            ],
          }
        : command;
    }
    case 'endings': {
      const endings = version >= 4 ? command.endings.map(withNonRetryable) : command.endings;
      const deferred = endings.map((one) =>
        one.how === 'release'
          ? { ...one, deferral: DEFERRAL, spent: SPENT }
          : { ...one, setAside: [{ start: 1, end: 2, how: 'reject' as const, error: 'boom' }] },
      );
      const late = [{ start: 0, end: 1, how: 'done' as const, error: '', isRepeated: true }];
      const withLate = deferred.map((one) => (one.how === 'release' ? { ...one, late, hadNoEffect: true } : one));
      return { ...command, endings: version >= 8 ? withLate : version >= 7 ? deferred : endings };
    }
    case 'put-token':
      return { ...command, token: { ...command.token, requestsPerSecond: version >= 7 ? 50 : null }, by: BY };
    case 'put-schedule':
      return { ...command, schedule: { ...command.schedule, ...annotations }, by: BY };
    case 'set-job':
      return {
        ...command,
        changes: {
          ...command.changes,
          ...(version >= 7 && { rate: METERED.rate, budget: METERED.budget, parallel: 8, pauseAfter: 1_000_000 }),
        },
        by: BY,
      };
    case 'control-job':
    case 'retry-job':
    case 'drop-schedule':
    case 'put-dataset':
    case 'drop-dataset':
    case 'pin-dataset':
    case 'revoke-token':
      return { ...command, by: BY };
    default:
      return command;
  }
}
