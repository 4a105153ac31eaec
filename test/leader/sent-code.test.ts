/**
 * The leader and the owners of partitions with jobs that hold their code.
 */
import { describe, expect, test } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { PROTOCOL } from '../../src/base/protocol.ts';
import { OUTAGE_PAUSE_MS_MAX } from '../../src/leader/dispatch/outage-tracker.ts';
import type { SetUpFailure } from '../../src/protocol/wire/messages.ts';
import type { OwnerMessage } from '../../src/protocol/wire/partition-messages.ts';
import type { Command } from '../../src/state/commands/table.ts';
import { CODE_OFFER, codeTraitsOf, type JobCode } from '../../src/state/model/job-code.ts';
import { PartitionHolder } from '../../src/worker/core/partition-holder.ts';
import { createFakes } from '../node/core/fakes.ts';
import { jobId, MAIL, type SpecChanges, sentCode, specOf } from '../state/fixtures.ts';
import { LeaderBench } from './leader-bench.ts';

const JOB = jobId(1);

class CodeBench extends LeaderBench {
  /** w1 and w2 take code, and w3 does not. */
  constructor(changes: SpecChanges = {}, leaderTakesCode = true) {
    super(10 * OUTAGE_PAUSE_MS_MAX);
    this.fakes.executor.takesCode = leaderTakesCode;
    this.pen.apply({ kind: 'set-protocol', protocol: PROTOCOL });
    this.lead(['w1', 'w2', 'w3']);
    for (const worker of ['w1', 'w2', 'w3']) {
      const offers = [{ name: MAIL, hash: 'h' }, ...(worker === 'w3' ? [] : [CODE_OFFER])];
      this.leader.message(worker, { type: 'join', nonce: 1, instanceId: worker, address: 'h:1', slots: 1, offers });
      this.run();
      this.beat(0, { worker });
    }
    const spec = specOf({ name: './score.ts', code: sentCode(1), end: 1e6, ...changes });
    this.apply({ kind: 'submit-job', at: 1, stamp: null, codeStamp: 1, spec });
  }

  apply(command: Command): void {
    this.pen.apply(command);
    for (const event of this.pen.last) this.leader.applied(event);
    this.pass(0);
    this.run();
  }

  resumeWith(code: JobCode): void {
    this.apply({ kind: 'control-job', at: 1, id: JOB, action: 'resume', code: { ...code, stamp: 1 } });
  }

  failSetUp(worker: string, setUp: SetUpFailure): void {
    const { epoch, cursor } = must(
      this.pen.job().tasks.find((task) => task.worker === worker),
      'it has a task',
    );
    this.report({ epoch, cursor, ending: 'release', error: 'no module named numpy', setUp }, { worker });
    this.run();
  }

  get working(): string[] {
    return this.pen.job().tasks.map(({ worker }) => worker);
  }
}

describe('a failed set-up', () => {
  test('holds the job on that worker alone, with worker and cause as its reason', () => {
    const bench = new CodeBench();
    expect(bench.working).toEqual(['w1', 'w2']);
    bench.failSetUp('w1', 'lasting');
    expect(bench.working).toEqual(['w2']);
    expect(bench.pen.job()).toMatchObject({ state: 'running', tried: [] });
    expect(bench.leader.blockedReason(JOB)).toMatch(
      /^held on w1 since .*: its code cannot be set up: no module named numpy$/,
    );
  });

  test('pauses the job only once it is lasting on all workers that take code', () => {
    const bench = new CodeBench();
    bench.failSetUp('w1', 'transient');
    bench.failSetUp('w2', 'lasting');
    expect(bench.pen.job().state).toBe('running');
    bench.pass(OUTAGE_PAUSE_MS_MAX);
    bench.run();
    bench.failSetUp('w1', 'lasting');
    expect(bench.pen.job().reason).toBe('no worker can set up its code; w1: no module named numpy');
  });

  test('of the former code holds nothing', () => {
    const bench = new CodeBench();
    bench.failSetUp('w1', 'lasting');
    bench.resumeWith(sentCode(2));
    bench.failSetUp('w2', 'lasting');
    expect([bench.working, bench.leader.blockedReason(JOB)]).toEqual([['w1', 'w2'], null]);
  });
});

describe('a sent Master', () => {
  const traits = codeTraitsOf({ exposure: 'window', overseen: true, plans: true });
  const [first, second] = [1, 2].map((number) => sentCode(number, { kind: 'type', traits })) as [JobCode, JobCode];
  const UNPLANNED = { code: first, end: 0, awaits: 'plan', overseen: true } as const;

  test('plans its job, and the plan of the former code does not count', () => {
    const bench = new CodeBench(UNPLANNED);
    bench.resumeWith(second);
    const { starts } = bench.fakes.executor;
    expect(starts.map(({ order }) => order.code)).toEqual([first, second]);
    starts[0]?.done({ kind: 'failed', error: 'the former Master threw' });
    expect(bench.run()).toEqual([]);
  });

  test('is not called by a leader that takes no code, which says so', () => {
    const bench = new CodeBench(UNPLANNED, false);
    const { starts, overseen } = bench.fakes.executor;
    expect([starts, overseen]).toEqual([[], []]);
    expect(bench.leader.blockedReason(JOB)).toMatch(/^the leader runs no sent code, .* without --no-code/);
  });
});

test('an owner of partitions forgets their keys when an order names other code', () => {
  const { env } = createFakes();
  const closed: string[] = [];
  const sent: OwnerMessage[] = [];
  const holder = new PartitionHolder({
    executor: { load: (_, done) => done({ kind: 'loaded' }), step() {}, drop() {}, close: (id) => closed.push(id) },
    prng: env.prng,
    send: (message) => sent.push(message),
    turn: (run) => run(),
  });
  const job = { id: JOB, name: './totals', metadata: '{}', memoryMb: null, partitions: 1, code: sentCode(1) };
  const part = { partition: 0, lastStep: 1, changes: { start: 0, end: 5 } };
  holder.message({ type: 'load-partitions', incarnation: 1, nonce: 1, job, parts: [{ ...part, slices: [] }] });
  holder.message({
    ...{ type: 'step-partitions', incarnation: 1, nonce: 2, job: { ...job, code: sentCode(2) } },
    ...{ parts: [{ ...part, epoch: 1, from: 0, skipsBelow: 0 }], to: 1, isLast: false, outputs: [], schema: null },
  });
  expect([closed, sent.at(-1)]).toMatchObject([[JOB], { answer: { kind: 'missing', partitions: [0] } }]);
});
