/**
 * Partition checker: compares the keys and results of jobs with a plain count of their words.
 *
 * The checker keeps its own records: the owner of each partition, the worker that took steps under each epoch, the
 * points that were acknowledged, and the totals.
 *
 * Checked: an epoch has one worker, and only the owner changes a partition · the keys at its position are the count of
 * the rows below it · so are the keys of all partitions at the smallest position · results are those of the plain
 * count, only grow, and are dropped only if their job has a limit · a row is left out only on request, and is listed ·
 * a restored backup has the same keys and results, and no owner. That outputs above a position are kept is checked in
 * output-checker.ts, streams in stream-checker.ts, and progress and balance in keyed-client.ts.
 */

import { must } from '../../../src/base/assert.ts';
import type { JobId, LogIndex, NodeId, Point, Range } from '../../../src/base/types.ts';
import { type Change, DELETED } from '../../../src/data/keyed/changelog.ts';
import type { StepCall } from '../../../src/protocol/interfaces/partition-executor.ts';
import type { Command } from '../../../src/state/commands/table.ts';
import type { StateEvent } from '../../../src/state/model/events.ts';
import type { Outcome } from '../../../src/state/model/outcomes.ts';
import type { LogName, PartitionsView, Step, StepPart } from '../../../src/state/model/partition-types.ts';
import type { JobView } from '../../../src/state/model/views.ts';
import { slicesOfPartition } from '../../../src/state/partitions/partition-log.ts';
import { restoredIndex, restoreState } from '../../../src/state/restored-state.ts';
import { StateMachine } from '../../../src/state/state-machine.ts';
import type { JobModel } from '../attempt.ts';
import type { AppliedCommand, Auditor } from '../auditor.ts';
import { emittingRanges } from '../emission.ts';
import type { Trace } from '../trace.ts';
import { expectThat } from '../violation.ts';
import { ODD_SUFFIX, ODD_VALUE, occurrences, RowBlobs, shortValue, totalRow } from './words.ts';

interface PartitionRecord {
  owner: NodeId | null;
  position: Point;
  readonly totals: Map<string, number>;
  readonly results: Change[];
  /** The failure that it waits at. */
  failure: Range | null;
  /** The operator has asked to skip the bad rows below it. */
  skipsBelow: Point;
  skippedRows: number;
  /** The worker that began steps, by epoch. */
  readonly workers: Map<LogIndex, NodeId>;
}

interface JobRecord {
  readonly partitions: readonly PartitionRecord[];
  readonly acknowledged: Set<Point>;
}

export class PartitionChecker {
  readonly rowBlobs = new RowBlobs();
  readonly #auditor: Auditor;
  readonly #trace: Trace;
  readonly #model: (job: JobId) => JobModel;
  readonly #jobs = new Map<JobId, JobRecord>();

  constructor(auditor: Auditor, trace: Trace, model: (job: JobId) => JobModel) {
    this.#auditor = auditor;
    this.#trace = trace;
    this.#model = model;
    auditor.onApplied((applied) => this.#applied(applied));
  }

  stepBegins(worker: NodeId, { job, parts }: StepCall): void {
    for (const { partition, epoch } of parts) {
      const { workers } = this.#record(job.id, partition);
      const other = workers.get(epoch) ?? worker;
      expectThat(
        other === worker,
        () => `two owners: ${other} and ${worker} have ${nameOf(job.id, partition)} in epoch ${epoch}`,
      );
      workers.set(epoch, worker);
    }
  }

  /** The committed rows of a partition that are left. */
  rowsOf(view: PartitionsView, log: LogName, partition: number): Change[] {
    return this.rowBlobs.read(slicesOfPartition(view[log], partition));
  }

  /** Restores a backup of the present state. */
  checkBackup(): void {
    const { table } = this.#auditor;
    const restored = new StateMachine();
    restored.restore(restoredIndex(table.appliedIndex), restoreState(table.appliedIndex, table.snapshot(), 0));
    for (const job of restored.jobs()) {
      if (job.partitions === null) continue;
      const isUnowned = job.partitions.list.every(({ owner }) => owner === null);
      expectThat(isUnowned, () => `job ${job.spec.id} is restored with owners`);
      this.#compare(job);
      this.#trace.count('keyed: backup restored');
    }
  }

  #applied({ command, outcome, events }: AppliedCommand): void {
    if (command !== null) this.#command(command, outcome);
    for (const event of events) this.#event(event);
    for (const [id, { partitions }] of this.#jobs) {
      for (const [at, { owner }] of viewOf(this.#job(id)).list.entries()) {
        const expected = partitions[at]?.owner;
        expectThat(owner === expected, () => `${nameOf(id, at)} has the owner ${owner}, and not ${expected}`);
      }
    }
  }

  #command(command: Command, outcome: Outcome): void {
    if (command.kind === 'step') {
      if (outcome.kind === 'refused') this.#trace.count(`keyed: step ${outcome.code}`);
      if (outcome.kind === 'stepped') this.#stepped(this.#job(command.job), command.step, outcome.partitions);
    }
    if (outcome.kind !== 'ok') return;
    if (command.kind === 'merge-partitions') this.#compare(this.#job(command.job));
    if (command.kind === 'skip-rows') this.#skipped(command.id, command.range);
    if (command.kind !== 'assign-partitions') return;
    for (const partition of command.partitions) {
      const record = this.#record(command.job, partition);
      if (record.owner !== null) this.#trace.count(`keyed: partition ${command.owner === null ? 'given up' : 'moved'}`);
      record.owner = command.owner?.worker ?? null;
    }
  }

  #event(event: StateEvent): void {
    if (event.kind === 'job-submitted') return this.#submitted(event.job);
    if (event.kind === 'worker-ended') {
      for (const record of [...this.#jobs.values()].flatMap(({ partitions }) => partitions)) {
        if (record.owner !== event.worker) continue;
        record.owner = null;
        this.#trace.count('keyed: owner lost');
      }
    }
    const known = 'job' in event ? this.#jobs.get(event.job) : undefined;
    if (known === undefined) return;
    if (event.kind === 'job-evicted') this.#jobs.delete(event.job);
    if (event.kind === 'task-progressed') {
      for (let point = event.from; point < event.to; point++) known.acknowledged.add(point);
    }
    if (event.kind !== 'job-finished') return;
    const { end, spec } = this.#job(event.job);
    this.#trace.count(`keyed: job over a ${spec.stream === undefined ? 'range' : 'stream'} ${event.state}`);
    for (const record of known.partitions) record.owner = null;
    const isComplete = event.state === 'done' && known.partitions.every(({ position }) => position === end);
    expectThat(isComplete || event.state === 'cancelled', () => `job ${spec.id} is ${event.state} before its last row`);
  }

  #submitted(id: JobId): void {
    const spec = this.#auditor.table.job(id)?.spec;
    if (spec?.partitions === undefined) return;
    const partitions = Array.from(
      { length: spec.partitions },
      (): PartitionRecord => ({
        ...{ owner: null, position: spec.start, totals: new Map(), results: [], workers: new Map() },
        ...{ failure: null, skipsBelow: spec.start, skippedRows: 0 },
      }),
    );
    this.#jobs.set(id, { partitions, acknowledged: new Set() });
  }

  #skipped(id: JobId, range: Range | null): void {
    for (const record of this.#jobs.get(id)?.partitions ?? []) {
      const { failure } = record;
      if (failure === null) continue;
      if (range === null || (range.start < failure.end && failure.start < range.end)) record.skipsBelow = failure.end;
    }
  }

  // ---- the plain count ----------------------------------------------------------------------------------------------

  #stepped(job: JobView, step: Step, accepted: readonly number[]): void {
    if (accepted.length < step.parts.length) {
      this.#trace.count(`keyed: step refused for ${accepted.length > 0 ? 'some' : 'all'} partitions`);
    }
    for (const part of step.parts) if (accepted.includes(part.partition)) this.#advance(job, step, part);
    this.#compare(job);
  }

  #advance(job: JobView, { to, isLast }: Step, { partition, epoch, failure }: StepPart): void {
    const name = nameOf(job.spec.id, partition);
    const record = this.#record(job.spec.id, partition);
    const worker = record.workers.get(epoch);
    expectThat(worker === record.owner, () => `two owners: ${worker} changes ${name}, which ${record.owner} owns`);
    const position = failure?.start ?? to;
    expectThat(position >= record.position, () => `${name} goes back from ${record.position} to ${position}`);
    for (let point = record.position; point < position; point++) this.#count(job, partition, point);
    record.position = position;
    record.failure = failure;
    if (failure !== null) return this.#trace.count(`keyed: ${isLast ? 'finish' : 'apply'} failed`);
    if (!isLast) return;
    for (const word of [...record.totals.keys()].sort()) {
      record.results.push(totalRow(word, record.totals.get(word) ?? 0, position));
    }
  }

  #count(job: JobView, partition: number, point: Point): void {
    const { id, options } = job.spec;
    if (this.#jobs.get(id)?.acknowledged.has(point) !== true) {
      const listed = [...job.uncertain, ...viewOf(job).skipped.filter((one) => one.partition === null)];
      const isListed = listed.some(({ start, end }) => start <= point && point < end);
      expectThat(isListed, () => `${nameOf(id, partition)} passes point ${point}, which is not acknowledged`);
      return this.#trace.count('keyed: point passed without its rows');
    }
    const { data, keyed } = this.#model(id);
    const [range] = emittingRanges(must(data, 'a keyed job emits'), point, point + 1);
    if (range === undefined) return;
    const record = this.#record(id, partition);
    for (const { word, isBad } of occurrences(must(keyed, 'a keyed job has words'), partition, range)) {
      if (isBad) {
        const isAsked = options.skipFailed || point < record.skipsBelow;
        expectThat(isAsked, () => `${nameOf(id, partition)} skips a row of point ${point} without a request`);
        this.#trace.count(`keyed: row skipped by ${options.skipFailed ? 'option' : 'request'}`);
        record.skippedRows += 1;
        continue;
      }
      const total = (record.totals.get(word) ?? 0) + 1;
      record.totals.set(word, total);
      record.results.push(totalRow(word, total, point));
    }
  }

  // ---- comparisons --------------------------------------------------------------------------------------------------

  #compare(job: JobView): void {
    const view = viewOf(job);
    const least = Math.min(...view.list.map(({ position }) => position));
    for (const [partition, { position, keys, compaction }] of view.list.entries()) {
      const name = nameOf(job.spec.id, partition);
      const record = this.#record(job.spec.id, partition);
      expectThat(
        position === record.position,
        () => `${name} is at ${position}, and its steps lead to ${record.position}`,
      );
      const changes = this.rowsOf(view, 'changes', partition);
      for (const at of new Set([position, least])) {
        const [found, wanted] = [storedKeys(changes, at), countedKeys(record.results, at)];
        const isEqual = found.size === wanted.size && [...wanted].every(([key, value]) => found.get(key) === value);
        expectThat(isEqual, () => `the keys of ${name} at ${at} are ${textOf(found)}, and not ${textOf(wanted)}`);
        expectThat(at < position || keys === wanted.size, () => `${name} counts ${keys} keys, and has ${wanted.size}`);
      }
      const listed = view.skipped.reduce((sum, one) => sum + (one.partition === partition ? one.rows : 0), 0);
      expectThat(listed === record.skippedRows, () => `${name} lists ${listed} of ${record.skippedRows} skipped rows`);
      this.#compareResults(job, partition, record.results);
      if (compaction !== null) this.#trace.count('keyed: a compaction waits');
    }
    if (view.changes.rows.some(({ start }) => start > 0)) this.#trace.count('keyed: read after a compaction');
  }

  #compareResults(job: JobView, partition: number, wanted: readonly Change[]): void {
    const view = viewOf(job);
    const name = nameOf(job.spec.id, partition);
    const { start } = must(view.results.rows[partition], 'a partition has rows');
    const found = this.rowsOf(view, 'results', partition);
    const end = start + found.length;
    expectThat(end === wanted.length, () => `the result of ${name} has ${end} rows, and not ${wanted.length}`);
    const wrong = found.findIndex((row, at) => !isSameRow(row, wanted[start + at]));
    expectThat(wrong < 0, () => {
      return `row ${start + wrong} of ${name} is ${JSON.stringify(found[wrong])}, and not ${JSON.stringify(wanted[start + wrong])}`;
    });
    if (start === 0) return;
    this.#trace.count('keyed: read after results were dropped');
    const { resultMaxAgeMs, resultMaxBytes } = job.spec.options;
    expectThat(resultMaxAgeMs !== null || resultMaxBytes !== null, () => `${name} has dropped results without a limit`);
  }

  #job(id: JobId): JobView {
    return must(this.#auditor.table.job(id), 'a job with partitions');
  }

  #record(job: JobId, partition: number): PartitionRecord {
    return must(this.#jobs.get(job)?.partitions[partition], 'a partition of a submitted job');
  }
}

function viewOf({ partitions }: JobView): PartitionsView {
  return must(partitions, 'a keyed job has partitions');
}

function nameOf(job: JobId, partition: number): string {
  return `partition ${partition} of job ${job}`;
}

type Keys = Map<Change['key'], string>;

/** The last row of each key up to a position. */
function storedKeys(changes: readonly Change[], at: Point): Keys {
  const keys: Keys = new Map();
  for (const { key, value, position } of changes) {
    if (position > at) continue;
    if (value === DELETED) keys.delete(key);
    else keys.set(key, shortValue(value));
  }
  return keys;
}

function countedKeys(results: readonly Change[], at: Point): Keys {
  const keys: Keys = new Map();
  for (const { key, value, position } of results) if (position < at) keys.set(key, value);
  for (const [word, total] of [...keys])
    if (Number(total) % 2 === 1) keys.set(word + ODD_SUFFIX, shortValue(ODD_VALUE));
  return keys;
}

function textOf(keys: Keys): string {
  return `{${Array.from(keys, ([key, value]) => `${key}: ${value}`)
    .sort()
    .join(', ')}}`;
}

function isSameRow(one: Change, other: Change | undefined): boolean {
  return one.key === other?.key && one.value === other.value && one.position === other.position;
}
