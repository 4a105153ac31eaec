/**
 * A job whose outputs are collected, under several leaders, with Masters that are slow, fail or answer too late.
 *
 * The test has its own simple model of the state machine: proposals of a Master with an old epoch are refused, and one
 * entry both removes outputs and stores the state that contains them.
 */

import { must } from '../../../src/base/assert.ts';
import { SILENT } from '../../../src/base/logging/logger.ts';
import { createPrng } from '../../../src/base/prng.ts';
import { PROTOCOL } from '../../../src/base/protocol.ts';
import type { Handle } from '../../../src/base/tables/handle.ts';
import { Collector } from '../../../src/leader/masters/collector.ts';
import type { CollectResult } from '../../../src/protocol/interfaces/env.ts';
import type { Done } from '../../../src/protocol/interfaces/node-api.ts';
import { NO_FAILURES, rangeList } from '../../../src/state/codec/range-shapes.ts';
import type { Command } from '../../../src/state/commands/table.ts';
import type { CollectMode } from '../../../src/state/model/job-type.ts';
import type { Output } from '../../../src/state/model/job-types.ts';
import type { Outcome } from '../../../src/state/model/outcomes.ts';
import type { JobView } from '../../../src/state/model/views.ts';
import { FakeExecutor, ManualTime, type PendingCollect } from '../../node/core/fakes.ts';
import { jobId, specOf } from '../../state/fixtures.ts';

const REFUSED: Outcome = { kind: 'refused', code: 'STALE_EPOCH', detail: 'another Master has the job' };

interface BenchLeader {
  readonly collector: Collector;
  readonly executor: FakeExecutor;
}

export class CollectorBench {
  readonly time = new ManualTime();
  readonly collecting: CollectMode;
  readonly points: number;
  /** The outputs in each stored state or result, by hash: their first points in the order of collection. */
  readonly collectedOutputs = new Map<string, readonly number[]>();
  /** Uncommitted proposals of all leaders. */
  readonly proposed: { readonly command: Command; readonly done: Done<Outcome>; readonly leader: BenchLeader }[] = [];
  readonly refusals: string[] = [];
  readonly #covered = new Set<number>();
  #outputs: Output[] = [];
  #master: JobView['master'] = null;
  #index = 1;
  #blobs = 0;
  state: JobView['state'] = 'running';
  reason: string | null = null;
  result: Handle | null = null;
  /** How long the Masters report that a save has taken. */
  saveMs = 0;
  #leaders: BenchLeader[] = [];
  /** What the live instance of each epoch has collected since its state. */
  readonly #unsaved = new Map<number, readonly number[]>();

  constructor(points: number, collecting: CollectMode) {
    this.points = points;
    this.collecting = collecting;
    this.elect();
  }

  get outputs(): readonly Output[] {
    return this.#outputs;
  }

  get leader(): BenchLeader {
    return must(this.#leaders.at(-1), 'there is a leader');
  }

  /** Unanswered orders of all leaders, the oldest first. */
  get orders(): PendingCollect[] {
    return this.#leaders.flatMap(({ executor }) => executor.folds.filter(({ givenUp }) => !givenUp));
  }

  job(): JobView {
    const covered: { start: number; end: number }[] = [];
    for (let point = 0; point < this.points; point++) {
      if (!this.#covered.has(point)) continue;
      const last = covered.at(-1);
      if (last?.end === point) last.end += 1;
      else covered.push({ start: point, end: point + 1 });
    }
    const spec = specOf({ end: this.points, collects: true, overseen: true });
    const view = {
      spec,
      end: this.points,
      isOpenEnded: false,
      state: this.state,
      reason: this.reason,
      coverage: rangeList(covered),
      skipped: NO_FAILURES,
      failures: NO_FAILURES,
      failed: [],
      coveredPoints: this.#covered.size,
      outputs: this.#outputs,
    };
    return { ...view, master: this.#master } as unknown as JobView;
  }

  // ---- events -------------------------------------------------------------------------------------------------------

  /** Covers a point. Every third point has no output. */
  cover(point: number): void {
    if (this.#covered.has(point)) return;
    this.#index += 1;
    this.#covered.add(point);
    if (point % 3 !== 2) {
      const handle = this.#blob([point]);
      this.#outputs = [...this.#outputs, { start: point, end: point + 1, handle }].sort((a, b) => a.start - b.start);
    }
    for (const { collector } of this.#leaders) collector.changed(jobId(1));
  }

  /** Elects a new leader. The old one may not know of it yet. */
  elect(collecting: CollectMode | null = this.collecting): void {
    const executor = new FakeExecutor(['mail'], 'window', true, collecting);
    const collector: Collector = new Collector({
      table: { job: () => this.job(), protocol: PROTOCOL },
      wake: () => {},
      stepEnded: () => {},
      clock: this.time,
      prng: createPrng(1),
      executor,
      log: SILENT,
      stamp: () => this.time.wall(),
      propose: (command, done) => void this.proposed.push({ command, done, leader }),
    });
    const leader = { collector, executor };
    this.#leaders.push(leader);
    collector.follow(this.job());
  }

  /** Ends all leaders but the newest, with their Masters. Their proposals may still be committed. */
  endOldLeaders(keepsProposals: boolean): void {
    const { leader } = this;
    for (const each of this.#leaders) if (each !== leader) each.collector.close();
    this.#leaders = [leader];
    if (keepsProposals) return;
    const kept = this.proposed.filter((one) => one.leader === leader);
    this.proposed.splice(0, this.proposed.length, ...kept);
  }

  tick(ms = 0): void {
    this.time.pass(ms);
    for (const { collector } of this.#leaders) collector.tick();
  }

  /** Completes the oldest order, or ends it with the given result. */
  answer(ending: CollectResult | null = null): void {
    const fold = must(this.orders[0], 'a Master was ordered');
    for (const { executor } of this.#leaders) {
      const at = executor.folds.indexOf(fold);
      if (at >= 0) executor.folds.splice(at, 1);
    }
    const { state, outputs, epoch, unsaved = 0, defersSave } = fold.order;
    const live = unsaved === 0 ? [] : this.#unsaved.get(epoch);
    this.#unsaved.delete(epoch);
    const before =
      state === null ? [] : must(this.collectedOutputs.get(state.hash), 'a state is what was written down');
    if (ending !== null) return fold.done(ending);
    const stamp = this.#index;
    if (outputs === null) return fold.done({ kind: 'finished', result: this.#blob(before), stamp });
    if (live?.length !== unsaved) return fold.done({ kind: 'failed', culprit: 'idle', error: 'the instance is gone' });
    const collected = [...live, ...outputs.map(({ start }) => start)];
    if (defersSave) this.#unsaved.set(epoch, collected);
    if (defersSave) fold.done({ kind: 'collected' });
    else fold.done({ kind: 'folded', state: this.#blob([...before, ...collected]), stamp, saveMs: this.saveMs });
  }

  /** Commits the oldest proposal. */
  commit(): void {
    const { command, done } = must(this.proposed.shift(), 'something was proposed');
    this.#index += 1;
    const value = this.#apply(command);
    if (value.kind === 'refused') this.refusals.push(command.kind);
    const job = this.job();
    for (const { collector } of this.#leaders) collector.follow(job);
    done({ ok: true, value });
  }

  set(state: JobView['state']): void {
    this.#index += 1;
    this.state = state;
    for (const { collector } of this.#leaders) collector.follow(this.job());
  }

  /** Runs without further failures until the job is done. */
  settle(): void {
    this.endOldLeaders(true);
    for (let turns = 0; this.state === 'running' || this.state === 'paused'; turns++) {
      if (turns > 10_000) throw new Error(`never done: ${this.leader.collector.blockedReason(jobId(1))}`);
      if (this.state === 'paused') this.set('running');
      for (let point = 0; point < this.points; point++) if (!this.#covered.has(point)) this.cover(point);
      this.tick(1_000);
      if (this.orders.length > 0) this.answer();
      if (this.proposed.length > 0) this.commit();
    }
  }

  /** The outputs in the result. */
  collected(): readonly number[] {
    return must(this.collectedOutputs.get(must(this.result, 'the job has a result').hash), 'it was written down');
  }

  #apply(command: Command): Outcome {
    const ok: Outcome = { kind: 'ok' };
    switch (command.kind) {
      case 'take-master':
        this.#master = { epoch: this.#index, state: this.#master?.state ?? null, folded: this.#master?.folded ?? 0 };
        return { kind: 'taken', epoch: this.#index };
      case 'fold': {
        if (command.epoch !== this.#master?.epoch || this.state !== 'running') return REFUSED;
        const has = new Set(this.#outputs.map(({ start }) => start));
        if (!command.outputs.every((start) => has.has(start))) throw new Error('an output is folded that is not there');
        this.#outputs = this.#outputs.filter(({ start }) => !command.outputs.includes(start));
        this.#master = { ...this.#master, state: command.state, folded: this.#master.folded + command.outputs.length };
        return ok;
      }
      case 'finish-master':
        if (command.epoch !== this.#master?.epoch || this.state !== 'running') return REFUSED;
        if (this.#outputs.length > 0 || this.#covered.size < this.points) throw new Error('it finishes too early');
        this.state = 'done';
        this.result = command.result;
        return ok;
      case 'master-failed':
        if (command.epoch !== this.#master?.epoch || this.state !== 'running') return REFUSED;
        this.state = 'paused';
        this.reason = command.error;
        return ok;
      default:
        throw new Error(`unexpected command ${command.kind}`);
    }
  }

  #blob(outputs: readonly number[]): Handle {
    this.#blobs += 1;
    const hash = String(this.#blobs).padStart(64, '0');
    this.collectedOutputs.set(hash, outputs);
    return { hash, bytes: 100, rows: outputs.length, schema: '0'.repeat(16) };
  }
}
