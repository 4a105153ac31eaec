/**
 * RowIndex: the rows that one at-most-once function has run in earlier calls which the script is not resuming. Their
 * journals are read once per invocation of the script, however many calls it makes.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { inTurns, type Steps } from '../../base/pacing/steps.ts';
import { IntervalSet } from '../../state/model/interval-set.ts';
import type { CallRecord, CallStore } from './call-store.ts';
import type { Journal } from './journal/journal.ts';
import type { OtherRuns } from './other-runs.ts';

/** The digests of this many rows take about 200 MB. */
export const INDEXED_ROWS_MAX = 1_000_000;

/** The part of `LoopRun` that gives access to the stored calls of this run and of others. */
export interface RunRecords extends Pick<OtherRuns, 'visit'> {
  readonly id: string;
  readonly store: CallStore;
  readonly others: OtherRuns;
  readonly used: ReadonlySet<string>;
}

export interface OtherRecord {
  readonly runId: string;
  readonly record: CallRecord;
}

/** The record of an earlier call in which a given row is done or uncertain. */
export interface Occurrence extends OtherRecord {
  /** The row's outcome has not reached any script that exited successfully. */
  readonly isOwed: boolean;
}

export class RowIndex {
  /** The occurrences of each row, by the row's digest. */
  readonly rows = new Map<string, Occurrence[]>();
  /** The earlier calls that could not be indexed, because their run is busy or their journal is damaged. */
  readonly unread: (OtherRecord & { readonly thrown: unknown })[] = [];
  /** The number of rows that have run, including those beyond the limit. */
  #count = 0;

  /** @param own the record of the first call of the function */
  static async load(run: RunRecords, own: CallRecord): Promise<RowIndex> {
    const index = new RowIndex();
    const local = [...run.store.records.values()].filter(({ finishedAt, isAside }) => finishedAt === null && !isAside);
    for (const [runId, all] of [[run.id, local] as const, ...run.others.ofOtherCommands(own.file)]) {
      const records = all.filter((one) => isUnusedRecordOf(run, own, one));
      if (records.length === 0) continue;
      await run
        .visit(runId, true, async (store) => {
          for (const record of records.flatMap(({ id }) => store.records.get(id) ?? [])) {
            const journal = await store.journalOf(record.id);
            await inTurns(index.#add({ runId, record }, journal), nextTurn).finally(() => journal.close());
          }
        })
        .catch((thrown) => index.unread.push(...records.map((record) => ({ runId, record, thrown }))));
    }
    return index;
  }

  /** Up to this many rows have run and are missing from `rows`. */
  get omittedCount(): number {
    const excess = Math.max(0, this.#count - INDEXED_ROWS_MAX);
    return this.unread.reduce((sum, { record }) => sum + (record.total ?? Infinity), excess);
  }

  *#add(other: OtherRecord, journal: Journal): Steps {
    const { isAside, absent } = other.record;
    const owedSlots = new IntervalSet();
    if (!journal.hasOutcomes) return;
    for (const [start, end] of (isAside && absent) || [[0, journal.slotCount] as const]) owedSlots.add(start, end);
    const owed = { ...other, isOwed: true };
    const received = { ...other, isOwed: false };
    let slot = 0;
    for (const line of journal.lines()) {
      const hasRun = journal.isDone(slot) || journal.claims.has(slot);
      if (hasRun && this.#count++ < INDEXED_ROWS_MAX) {
        const occurrence = owedSlots.contains(slot) ? owed : received;
        const known = this.rows.get(line);
        if (known === undefined) this.rows.set(line, [occurrence]);
        else if (known.at(-1) !== occurrence) known.push(occurrence);
      }
      slot++;
      yield 1;
    }
  }
}

/** Whether `other` is another at-most-once call of the same function as `own`, and this process has not used it. */
export function isUnusedRecordOf(run: RunRecords, own: CallRecord, other: CallRecord): boolean {
  return (
    other.delivery === 'at-most-once' && other.title === own.title && other.id !== own.id && !run.used.has(other.id)
  );
}
