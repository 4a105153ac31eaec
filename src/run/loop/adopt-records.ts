/**
 * Copies answers into an unnamed call from earlier calls that it does not resume: those that are set aside, those of
 * another command line, and failed spot checks on some of its rows. Such an earlier call is a *donor*. A call adopts a
 * donor's answers with `amend`, or if it is at-most-once. Otherwise the call skips the donor, and a notice names it.
 *
 * Invariants: a donor is removed only after its rows are durable in the call's journal · another command line is a
 * donor only if nothing differs that the function can read.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { PolarisError } from '../../base/errors.ts';
import { inTurns } from '../../base/pacing/steps.ts';
import { acceptRecord, type CallStart, type Candidate, hasMovedRows } from './accept-record.ts';
import type { CallRecord, CallStore, Found } from './call-store.ts';
import type { Journal } from './journal/journal.ts';
import { mergeJournal } from './journal/merge-journal.ts';
import { absentOf, noteBegunElsewhere, Overlap, rowLinesOf } from './journal/overlap.ts';
import { passedOverText } from './loop-notices.ts';
import { alignRecords } from './normalized-call.ts';
import { refusalOf } from './plan-call.ts';
import { type Change, changesOf, pairUnnamed } from './previous-call.ts';
import { type Guarded, isUnattended, RepeatGuard } from './repeat-guard.ts';
import { differingSettings } from './settings.ts';

/** Maximum donors with other rows that are opened only for a notice, since a script may make thousands of calls. */
const NOTICE_VISITS_MAX = 100;

interface Donor extends Omit<Candidate, 'journal'> {
  readonly kind: 'aside' | 'command' | 'spot-check';
  readonly runId: string;
}

/** Closes the call's journal if it throws. @throws NeedsChoice, PolarisError */
export async function adoptRecords(start: CallStart, fresh: CallRecord, own: Found): Promise<Guarded> {
  const { run, call } = start;
  const adoption = new Adoption(start, fresh, own);
  try {
    await adoption.visit(donorsOf(start, fresh, own.record));
    if (call.delivery !== 'at-most-once') return adoption.found;
    const before = await RepeatGuard.open(start, fresh, adoption.found.record);
    if (call.rerun !== 'again') await adoption.visit(conflictingDonors(start, before, adoption.found.journal));
    const { found } = adoption;
    const record = call.rerun === 'again' ? { ...found.record, overruled: before.protectedIds } : found.record;
    return { ...found, record, guard: await RepeatGuard.open(start, fresh, record) };
  } catch (thrown) {
    adoption.found.journal.close();
    if (!run.store.records.has(own.record.id)) run.store.remove(own.record.id);
    throw thrown;
  }
}

function* donorsOf({ run, call }: CallStart, fresh: CallRecord, own: CallRecord): Generator<Donor> {
  const described = { ...fresh, trustsOrder: call.trustsOrder, rerun: call.rerun };
  const aligned = (records: readonly CallRecord[]): Donor['recorded'][] => {
    const marked = records.map((record) => ({ ...record, isUsed: run.used.has(record.id) }));
    return alignRecords(marked, fresh, call);
  };
  const paired = (kind: Donor['kind'], runId: string, records: readonly CallRecord[]): Donor[] =>
    pairUnnamed(described, aligned(records)).map((pairing) => ({ ...pairing, kind, runId }));
  const isAtMostOnce = call.delivery === 'at-most-once';
  const local = [...run.store.records.values()];
  const aside = local.filter(({ isAside }) => isAside);
  for (const record of local) {
    const isSpotCheck = record.trialOf === own.id && record.delivery === call.delivery && !record.isAside;
    if (isSpotCheck && (isAtMostOnce || isSameFunction(record, fresh))) yield* paired('spot-check', run.id, [record]);
  }
  yield* paired('aside', run.id, aside);
  for (const { id } of run.others.aside) yield* paired('aside', id, run.others.recordsOf(id));

  if (call.program !== 'script' || call.readsArguments !== false || call.rerun !== 'amend' || isAtMostOnce) return;
  // If the code has changed since the call that this one resumes, `amend` is meant for that edit.
  if ((run.store.records.get(own.id) ?? fresh).code !== fresh.code) return;
  for (const [runId, records] of run.others.ofOtherCommands(fresh.file)) {
    const equal = aligned(records).filter((one) => isSameFunction(one, fresh));
    yield* paired('command', runId, equal);
  }
}

/** Returns the earlier calls of other command lines whose at-most-once rows this call would repeat. */
function conflictingDonors({ call }: CallStart, guard: RepeatGuard, journal: Journal): Donor[] {
  return guard.conflictingRecords(journal).map(({ runId, record }) => {
    const recorded = { ...record, isUsed: false };
    return { kind: 'command', runId, recorded, changes: changesOf(recorded, call), isAmbiguous: false };
  });
}

function isSameFunction(one: CallRecord, other: CallRecord): boolean {
  return (
    one.code === other.code &&
    one.values === other.values &&
    one.delivery === other.delivery &&
    differingSettings(one, other, true).length === 0
  );
}

class Adoption {
  found: Found;
  readonly #start: CallStart;
  readonly #fresh: CallRecord;

  constructor(start: CallStart, fresh: CallRecord, own: Found) {
    this.#start = start;
    this.#fresh = fresh;
    this.found = own;
  }

  async visit(donors: Iterable<Donor>): Promise<void> {
    const { run, call } = this.#start;
    for (const donor of donors) {
      const { runId, recorded } = donor;
      const isNeeded = call.rerun !== null || recorded.delivery === 'at-most-once' || donor.kind === 'spot-check';
      // Adopt at most one donor from each other run. The rest correspond to other calls of the script.
      if (runId !== run.id && this.found.record.donors?.includes(runId)) continue;
      if (!isNeeded && recorded.rows !== call.rows && run.noticeVisitCount++ >= NOTICE_VISITS_MAX) continue;
      await run
        .visit(runId, isNeeded, (store) => this.#consider(donor, store))
        .catch((thrown) => {
          if (isNeeded) throw thrown;
        });
    }
  }

  async #consider(donor: Donor, store: CallStore): Promise<void> {
    const { run, call, digests } = this.#start;
    const stored = store.records.get(donor.recorded.id);
    if (stored === undefined) return;
    const { settings, overlooked } = donor.recorded;
    const past = run.pastOf(stored, donor.runId);
    const recorded = {
      ...stored,
      ...(settings && { settings }),
      overlooked,
      isUsed: false,
      checkedAt: past.seenAt,
      checkedRoot: past.root,
    };
    const journal = await store.journalOf(stored.id);
    try {
      const candidate = { ...donor, recorded, journal };
      const overlap = new Overlap(journal, rowLinesOf(digests));
      if (donor.kind === 'aside' && hasMovedRows(this.#start, candidate, overlap)) {
        const refusal = refusalOf(call, candidate, { kind: 'moved' });
        if (refusal !== null) throw refusal;
        return store.remove(stored.id);
      }
      if (this.#wants(candidate, overlap)) await this.#adopt(candidate, overlap, store);
      else if (donor.kind === 'aside') await this.#passOver(candidate, overlap, store);
    } finally {
      journal.close();
    }
  }

  #wants(donor: Donor & Candidate, overlap: Overlap): boolean {
    const { call } = this.#start;
    const { kind, recorded, changes, journal } = donor;
    const own = this.found.journal;
    const isAtMostOnce = recorded.delivery === 'at-most-once';
    if (kind === 'spot-check') return true;
    if (call.rerun === 'again' || !journal.hasOutcomes) return false;
    if (call.total !== null && isUnattended(call) && overlap.isNewList) return false;
    const isAmended = call.rerun === 'amend' && recorded.delivery === call.delivery;
    const isOwed = this.#isOwed(donor, overlap);
    if (kind === 'command') {
      const isLazy = call.total === null;
      const hasRows = isLazy ? overlap.knownCount > 0 : recorded.rows === call.rows;
      return isAtMostOnce || (hasRows && journal.doneCount > own.doneCount);
    }
    if (isAtMostOnce && isOwed) return true;
    // If the call has answers of its own, a donor with other values is another call of a sweep.
    if (own.hasOutcomes && changes.some(isOfValues)) return false;
    return isAmended && (isOwed || overlap.hasAllDone || call.total === null);
  }

  /** Whether the call may have a row whose outcome no script has received. */
  #isOwed({ recorded }: Donor, overlap: Overlap): boolean {
    const absent = recorded.isAside ? recorded.absent : undefined;
    if (this.#start.call.total === null) return absent?.length !== 0;
    return absent === undefined ? overlap.ranCount > 0 : overlap.hasAnyOf(absent);
  }

  async #adopt(donor: Donor & Candidate, overlap: Overlap, store: CallStore): Promise<void> {
    const { run } = this.#start;
    const { journal } = this.found;
    const record = await this.#recordWith(donor, overlap);
    if (record === null) return;
    await inTurns(mergeJournal(journal, donor.journal), nextTurn);
    await journal.file.sync();
    if (journal.file.failure !== null)
      throw new PolarisError('DISK_FAILED', `earlier answers cannot be copied (${journal.file.failure})`);
    this.found = { ...this.found, record, journal: await run.store.journalOf(record.id) };
    journal.close();
    run.store.put(record);
    run.inherited.add(record.id);
    // Only the end of a lazy call shows whether it has all rows of the other command line, or shares just a few.
    if (donor.kind === 'command' && record.delivery === 'at-most-once' && record.rows === '') {
      run.superseded.set(donor.recorded.id, { runId: donor.runId, successor: record.id });
      return;
    }
    run.used.add(donor.recorded.id);
    // Another command line keeps its finished calls for as long as it has an unfinished one.
    if (donor.kind === 'command' && donor.recorded.finishedAt !== null && !donor.recorded.isAside) return;
    store.remove(donor.recorded.id);
    const left = donor.kind === 'command' ? [...store.records.keys()] : [];
    if (left.every((id) => run.used.has(id))) for (const id of left) store.remove(id);
  }

  /** Returns the call's record after the adoption, or null if the donor's rows start over. @throws NeedsChoice */
  async #recordWith(donor: Donor & Candidate, overlap: Overlap): Promise<CallRecord | null> {
    const { call } = this.#start;
    const { record: own, journal } = this.found;
    const isRepair = overlap.hasAllDone && overlap.done.length <= donor.journal.slotCount && !donor.isAmbiguous;
    const hasOtherRows = call.total !== null && donor.recorded.rows !== call.rows && !isRepair;
    const changes = [...donor.changes];
    if (donor.kind === 'command') changes.push({ kind: 'command' });
    if (donor.kind === 'aside' && hasOtherRows) changes.push({ kind: 'rows' });
    const accepted = await acceptRecord(this.#start, this.#fresh, { ...donor, changes });
    if (accepted === null) return null;
    const donors = [...new Set([...(own.donors ?? []), donor.runId])];
    if (journal.slotCount > 0) {
      const usedValues = [...new Set([own, accepted].flatMap((record) => record.usedValues ?? []))];
      const triedRows = [own, accepted].flatMap((record) => record.triedRows ?? []);
      const hadOtherCredential = own.hadOtherCredential || accepted.hadOtherCredential;
      const overlooked = [...new Set([own, accepted].flatMap((record) => record.overlooked ?? []))];
      const merged = { donors, overlooked, usedValues, triedRows, hadOtherCredential };
      const amendedAt = own.amendedAt ?? accepted.amendedAt;
      return { ...own, ...merged, amendedAt, keptSlotCount: undefined, asideAt: undefined };
    }
    const { asideAt, keptSlotCount } = donor.recorded;
    return { ...accepted, id: own.id, job: own.job, donors, asideAt, keptSlotCount };
  }

  async #passOver(donor: Donor & Candidate, overlap: Overlap, store: CallStore): Promise<void> {
    const { run, call, explainRestart } = this.#start;
    const { runId, recorded, journal, changes } = donor;
    const isLazy = call.total === null;
    const isOwed = this.#isOwed(donor, overlap);
    if (call.rerun === 'again' && (overlap.hasAllDone || isLazy)) return store.remove(recorded.id);
    if (call.rerun === 'again' && isOwed) store.put({ ...store.records.get(recorded.id)!, absent: absentOf(overlap) });
    await noteBegunElsewhere(journal, overlap);
    if (!isOwed && !overlap.hasAllDone) return;
    const count = isLazy ? journal.doneCount : overlap.ranCount;
    this.found = { ...this.found, ranBeforeCount: (this.found.ranBeforeCount ?? 0) + count };
    if (call.rerun === null) explainRestart(passedOverText(runId, count, isLazy));
    const isSameCall = !changes.some(isOfValues) && differingSettings(recorded, this.#fresh).length === 0;
    if (!isSameCall || !(overlap.hasAllDone || isLazy)) return;
    if (call.program === 'script') run.used.add(recorded.id);
    run.superseded.set(recorded.id, { runId, successor: this.found.record.id });
  }
}

function isOfValues({ kind }: Change): boolean {
  return kind === 'values' || kind === 'inputs';
}
