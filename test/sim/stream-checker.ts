/**
 * Stream checker: each append has its rows once, without a gap between them, and no row is dropped that an open job or
 * a reader needs. A skipped row stays failed.
 *
 * The checker keeps its own list of the appends that were committed, by producer and sequence, so it does not depend on
 * what the state machine remembers of them.
 */

import { SINCE } from '../../src/base/protocol.ts';
import { EXACT_COLUMN } from '../../src/base/tables/exact-column.ts';
import type { BlobHash } from '../../src/base/tables/handle.ts';
import type { JobId, Point, Range } from '../../src/base/types.ts';
import type { TaskOrder } from '../../src/protocol/wire/messages.ts';
import type { AppendOutcome } from '../../src/state/model/outcomes.ts';
import type { Append } from '../../src/state/model/stream-types.ts';
import { checkStreams } from '../../src/state/streams/stream-invariants.ts';
import type { AppliedCommand, Auditor } from './auditor.ts';
import type { Trace } from './trace.ts';
import { expectThat } from './violation.ts';

interface Rows {
  readonly start: Point;
  readonly rows: number;
}

export class StreamChecker {
  readonly #auditor: Auditor;
  readonly #trace: Trace;
  /** The rows of each append, by stream, producer and sequence. */
  readonly #appended = new Map<string, Rows>();
  /** The next row of each stream. */
  readonly #ends = new Map<string, Point>();
  readonly #skipped = new Map<JobId, readonly Range[]>();

  constructor(auditor: Auditor, trace: Trace) {
    this.#auditor = auditor;
    this.#trace = trace;
    auditor.onApplied((applied) => this.#applied(applied));
  }

  /** A producer got this answer. */
  answered(stream: string, append: Append, outcome: AppendOutcome): void {
    if (outcome.kind === 'refused') return;
    const known = this.#appended.get(keyOf(stream, append));
    const isRight = outcome.start === null || outcome.start === known?.start;
    expectThat(
      known !== undefined && isRight,
      () => `append ${keyOf(stream, append)} is acknowledged at row ${outcome.start}, and is at ${known?.start}`,
    );
  }

  /** A worker gets a task: its order names the blobs of all rows. */
  ordered({ epoch, job, cursor, end, slices, columns }: TaskOrder): void {
    if (slices === undefined) return;
    let reached = cursor;
    for (const slice of slices) {
      if (slice.start !== reached) break;
      reached = slice.end;
    }
    expectThat(reached === end, () => `the order ${epoch} of job ${job} lacks the blob of row ${reached}`);
    const isMixed = new Set(slices.map(({ handle }) => handle.schema)).size > 1;
    expectThat(
      !isMixed || columns?.some(({ name }) => name !== EXACT_COLUMN) === true,
      () => `the order ${epoch} of job ${job} has blobs with different columns, and no rules`,
    );
    const listsKeys = columns?.some(({ name, type }) => name === EXACT_COLUMN && type !== null) === true;
    const spec = this.#auditor.table.job(job)?.spec;
    expectThat(
      !listsKeys || spec === undefined || (spec.workerProtocol ?? 0) >= SINCE.markedValues,
      () => `the order ${epoch} of job ${job} lists keys, which a worker of 0.7.0 would show as a column`,
    );
  }

  holds(hash: BlobHash): boolean {
    return [...this.#auditor.table.streams()].some(({ chunks }) => chunks.some(({ handle }) => handle.hash === hash));
  }

  #applied({ command, outcome, events }: AppliedCommand): void {
    for (const event of events) {
      const isDone = event.kind === 'job-state' && event.state === 'done';
      const isOfStream = isDone && this.#auditor.table.job(event.job)?.spec.stream !== undefined;
      if (isOfStream) this.#trace.count('stream: a job is done');
    }
    if (command?.kind === 'skip-rows' || command?.kind === 'retry-job') this.#checkSkipped(command.id);
    if (command?.kind === 'append-rows' && outcome.kind === 'appended-many') {
      for (const [place, { stream, appends }] of command.groups.entries()) {
        const outcomes = outcome.groups[place] ?? [];
        for (const [at, append] of appends.entries()) this.#append(stream, append, outcomes[at]);
      }
    }
    if (events.some(({ kind }) => kind === 'stream-changed' || kind === 'rows-appended')) {
      checkStreams(this.#auditor.table);
    }
  }

  #checkSkipped(id: JobId): void {
    const now = this.#auditor.table.job(id)?.failed.filter(({ skipped }) => skipped);
    if (now === undefined) return;
    const before = this.#skipped.get(id) ?? [];
    const isKept = before.every(({ start, end }) => now.some((range) => range.start === start && range.end === end));
    expectThat(isKept, () => `job ${id} no longer lists rows that were skipped`);
    if (now.length > before.length) this.#trace.count('stream: rows skipped');
    this.#skipped.set(id, now);
  }

  #append(stream: string, append: Append, outcome: AppendOutcome | undefined): void {
    const key = keyOf(stream, append);
    const known = this.#appended.get(key);
    if (outcome === undefined || outcome.kind === 'refused') {
      return this.#trace.count(`stream: append ${outcome?.code}`);
    }
    this.#trace.count(`stream: append ${outcome.isRepeated ? 'repeated' : 'taken'}`);
    const { start, rows, isRepeated } = outcome;
    if (isRepeated) return expectThat(known !== undefined, () => `append ${key} counts as repeated, and is not there`);
    expectThat(known === undefined, () => `append ${key} has rows ${known?.start} and, once more, ${start}`);
    const end = this.#ends.get(stream) ?? 0;
    expectThat(start === end, () => `append ${key} begins with row ${start}, though the stream ends at ${end}`);
    this.#appended.set(key, { start: end, rows });
    this.#ends.set(stream, end + rows);
  }
}

function keyOf(stream: string, { producer, sequence }: Append): string {
  return `${stream}/${producer}/${sequence}`;
}
