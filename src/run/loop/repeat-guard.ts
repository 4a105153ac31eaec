/**
 * RepeatGuard: checks the rows of an unnamed at-most-once call against those that have run in other calls.
 *
 * A row is in *conflict* if it would run, an unfinished call of another command line has run it, and nothing differs
 * that the function reads. The user must then choose. Any other row that has run elsewhere, as for another campaign, is
 * only counted. An eager call is checked before it starts, and a lazy one as it names its rows.
 */
import type { OpenCall } from '../../client/loop/protocol.ts';
import type { CallStart } from './accept-record.ts';
import type { CallRecord, Found } from './call-store.ts';
import { changedVariables } from './differences.ts';
import type { Journal } from './journal/journal.ts';
import { rowLinesOf } from './journal/overlap.ts';
import { alignRecords } from './normalized-call.ts';
import { type NeedsChoice, refusalOf } from './plan-call.ts';
import { isOtherFunction } from './previous-call.ts';
import { type Occurrence, type OtherRecord, RowIndex } from './row-index.ts';
import { differingSettings } from './settings.ts';

export interface Conflict {
  readonly question: NeedsChoice;
  /** The ids of the earlier calls whose answers `amend` must copy. */
  readonly ids: readonly string[];
}

export interface Guarded extends Found {
  /** Only an unnamed at-most-once call has one. */
  readonly guard?: RepeatGuard;
}

/**
 * Whether no user can answer a prompt, as under cron. An earlier call then blocks a new one only if the new call
 * repeats or corrects its input, or is lazy and begins with one of its rows. Any other input is the next list of a
 * recurring script, which one failed row must not block permanently.
 */
export function isUnattended({ canAsk, rerun }: OpenCall): boolean {
  return !canAsk && rerun === null;
}

export class RepeatGuard {
  readonly #start: CallStart;
  readonly #fresh: CallRecord;
  readonly #own: CallRecord;
  readonly #index: RowIndex;
  readonly #tried: ReadonlySet<string>;
  /** The sampled rows of tombstones. An eager call has been checked against them. */
  readonly #expired: ReadonlySet<string>;
  /** The ids of the calls of other command lines in which the function read the same values as now. */
  readonly #equivalent = new Set<string>();
  /** The equivalent calls whose rows must not be repeated without the user's consent. */
  readonly #protected = new Map<string, OtherRecord>();

  /** @throws PolarisError if the journal of a call whose rows must not be repeated cannot be read */
  static async open(start: CallStart, fresh: CallRecord, own: CallRecord): Promise<RepeatGuard> {
    const { run, call } = start;
    if (call.program !== 'script') return new RepeatGuard(start, fresh, own, new RowIndex());
    const index = run.indexes.get(call.title) ?? (await RowIndex.load(run, own));
    run.indexes.set(call.title, index);
    const guard = new RepeatGuard(start, fresh, own, index);
    const unread = index.unread.find(({ record }) => guard.#protected.has(record.id));
    if (unread !== undefined && call.rerun !== 'again') throw unread.thrown;
    return guard;
  }

  private constructor(start: CallStart, fresh: CallRecord, own: CallRecord, index: RowIndex) {
    const { run, call } = start;
    this.#start = start;
    this.#fresh = fresh;
    this.#own = own;
    this.#index = index;
    this.#tried = new Set(own.triedRows);
    this.#expired = new Set(call.total === null ? run.tombstones.samplesOf(call.title).flat() : []);
    if (call.program !== 'script' || call.readsArguments !== false) return;
    for (const [runId, records] of run.others.ofOtherCommands(fresh.file)) {
      const marked = records.map((record) => ({ ...record, isUsed: run.used.has(record.id) }));
      const equivalent = alignRecords(marked, fresh, call).filter((record) => readsTheSame(record, fresh));
      const isUnfinished = equivalent.some(({ finishedAt, isAside }) => finishedAt === null || isAside);
      // Once this call has copied answers from a run, the rest of that run corresponds to other calls of the script.
      const isProtected = (isUnfinished || call.rerun === 'amend') && !own.donors?.includes(runId);
      for (const record of equivalent) {
        this.#equivalent.add(record.id);
        if (isProtected && !record.isUsed && !own.overruled?.includes(record.id))
          this.#protected.set(record.id, { runId, record });
      }
    }
  }

  get protectedIds(): string[] {
    return [...this.#protected.keys()];
  }

  get mayRefuse(): boolean {
    return this.#protected.size + this.#expired.size > 0;
  }

  get isEmpty(): boolean {
    return this.#index.rows.size + this.#tried.size + this.#expired.size === 0;
  }

  /** Upper bound on the rows that have run elsewhere and are missing from the index. */
  get omittedCount(): number {
    return this.#index.omittedCount;
  }

  /** Returns the earlier calls that conflict with the rows known before this call starts, the likeliest first. */
  conflictingRecords(journal: Journal): OtherRecord[] {
    const { call, digests } = this.#start;
    if (this.#protected.size === 0) return [];
    const counts = new Map(call.rerun === 'amend' ? this.#own.conflicts?.map((id) => [id, 1]) : []);
    const matcher = journal.newMatcher();
    for (const line of rowLinesOf(digests)) {
      const slot = matcher.take(line);
      if (slot !== null && (journal.isDone(slot) || journal.claims.has(slot))) continue;
      for (const { record } of this.#conflictsOf(line)) counts.set(record.id, (counts.get(record.id) ?? 0) + 1);
    }
    const rankOf = ({ id, rows }: CallRecord): number => (rows === call.rows ? Number.MAX_VALUE : counts.get(id)!);
    return [...this.#protected.values()]
      .filter(({ record }) => counts.has(record.id))
      .sort(({ record: one }, { record: other }) => rankOf(other) - rankOf(one) || one.order - other.order);
  }

  /** Checks a row that a lazy call is about to run. With `again`, it removes the tombstones of the row. */
  check(line: string, isFirst: boolean): Conflict | null {
    const { run, call } = this.#start;
    if (this.#expired.has(line)) {
      const question = refusalOf(call, null, { kind: 'expired' });
      if (question !== null) return { question, ids: [] };
      const samples = run.tombstones.samplesOf(call.title).filter((sample) => sample.includes(line));
      if (samples.length > 0) run.tombstones.remove(call.title, samples);
    }
    const ids = this.#conflictsOf(line).map(({ record }) => record.id);
    if (ids.length === 0 || (isUnattended(call) && !isFirst)) return null;
    const question = refusalOf(call, null, { kind: call.rerun === 'amend' ? 'late' : 'command' });
    return question && { question, ids };
  }

  /** @param willRun false if the call's own journal has an outcome for the row */
  hasRunElsewhere(line: string, willRun: boolean): boolean {
    const { run } = this.#start;
    const isRepeated = ({ runId, record }: Occurrence): boolean => {
      if (isOtherFunction(record, this.#fresh)) return false;
      // If this call resumes one of this run, the run's other stored calls correspond to other calls of the script.
      if (runId === run.id) return !run.inherited.has(this.#own.id) && !run.used.has(record.id);
      return !this.#own.donors?.includes(runId) || (willRun && this.#equivalent.has(record.id));
    };
    return this.#tried.has(line) || this.#index.rows.get(line)?.some(isRepeated) === true;
  }

  #conflictsOf(line: string): Occurrence[] {
    return this.#index.rows.get(line)?.filter(({ record, isOwed }) => isOwed && this.#protected.has(record.id)) ?? [];
  }
}

/** The digest `code` also covers data that no variable names, so it may differ only if the source was edited. */
function readsTheSame(recorded: CallRecord, fresh: CallRecord): boolean {
  const isEdited = recorded.file !== fresh.file && changedVariables(recorded, fresh).length === 0;
  return (
    recorded.title === fresh.title &&
    recorded.delivery === fresh.delivery &&
    recorded.values === fresh.values &&
    (recorded.code === fresh.code || isEdited) &&
    differingSettings(recorded, fresh, true).length === 0
  );
}
