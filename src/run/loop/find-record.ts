/**
 * Finds the earlier call that a new call would resume, and returns the record and the journal with which it begins.
 */
import { randomUUID } from 'node:crypto';
import { acceptRecord, type CallStart, type Candidate, hasMovedRows } from './accept-record.ts';
import { adoptRecords } from './adopt-records.ts';
import type { CallRecord, Found } from './call-store.ts';
import { describe } from './differences.ts';
import { absentOf, noteBegunElsewhere, Overlap, rowLinesOf } from './journal/overlap.ts';
import { rootFolder } from './local-paths.ts';
import { otherArgumentsText, otherCallText } from './loop-notices.ts';
import { alignRecords, normalizedRecord } from './normalized-call.ts';
import { refusalOf } from './plan-call.ts';
import { type Change, pairNamed, pairUnnamed } from './previous-call.ts';
import type { Guarded } from './repeat-guard.ts';
import { differingSettings, SECRET_DIGITS, settingDigests } from './settings.ts';

/** @throws NeedsChoice, PolarisError */
export async function findRecord(start: CallStart): Promise<Guarded> {
  const { run, call, digests } = start;
  const fresh = newRecord(start);
  refuseExpired(start);
  const { candidate, trialOf } = await candidateOf(start, fresh);
  const own =
    candidate === undefined
      ? { record: { ...fresh, trialOf }, journal: await run.store.journalOf(fresh.id) }
      : await continued(start, fresh, candidate);
  if (call.name !== null) return own;
  const found = await adoptRecords(start, fresh, own);
  const { record, journal } = found;
  const mayBeRefused = call.total === null && found.guard?.mayRefuse === true;
  if (candidate === undefined && !journal.hasOutcomes && !mayBeRefused) explainNewRecord(start, fresh);
  const isUnchanged =
    journal === own.journal && candidate?.recorded.rows === call.rows && candidate.recorded.absentCount === 0;
  if (isUnchanged || call.total === null || journal.doneCount === 0) return found;
  return { ...found, record: { ...record, absent: absentOf(new Overlap(journal, rowLinesOf(digests))) } };
}

async function continued(start: CallStart, fresh: CallRecord, candidate: Candidate): Promise<Found> {
  const { run, call, digests } = start;
  const { recorded, journal } = candidate;
  const { id, order, job } = recorded;
  const record = await acceptRecord(start, fresh, candidate).catch((thrown) => {
    journal.close();
    throw thrown;
  });
  if (record !== null) return { record, journal };
  const overlap = call.name === null && call.total !== null ? new Overlap(journal, rowLinesOf(digests)) : null;
  journal.close();
  // Only this call's rows start over, so an earlier call that has other done rows is set aside.
  const isPartial = overlap !== null && overlap.ranCount > 0 && !overlap.hasAllDone;
  if (isPartial) run.store.put({ ...run.store.records.get(id)!, isAside: true, absent: undefined });
  else run.store.remove(id);
  return { record: isPartial ? fresh : { ...fresh, order, job }, journal: await run.store.journalOf(fresh.id) };
}

/** @throws NeedsChoice if an earlier at-most-once call ran these rows, and its answers have expired */
function refuseExpired({ run, call, digests }: CallStart): void {
  if (call.name !== null || call.delivery !== 'at-most-once') return;
  const samples = run.tombstones.find(call.title, rowLinesOf(digests), call.total === null);
  if (samples.length === 0) return;
  const refusal = refusalOf(call, null, { kind: 'expired' });
  if (refusal !== null) throw refusal;
  run.tombstones.remove(call.title, samples);
}

function newRecord({ call, files }: CallStart): CallRecord {
  const { title, text, file, values, code, rows, total, delivery } = call;
  const variables = Object.entries(call.variables).map(([name, digest]) => [name, digest.slice(0, SECRET_DIGITS)]);
  const identity = { title, text, file, values, code, rows, total, delivery, variables: Object.fromEntries(variables) };
  return {
    ...identity,
    id: randomUUID(),
    order: performance.timeOrigin + performance.now(),
    job: '',
    root: rootFolder(),
    settings: settingDigests(call.settings),
    normalized: normalizedRecord(call.normalized),
    ...describe(call),
    files: files.digests,
    outputs: files.outputKeys,
    grown: {},
    written: [],
    mutated: [],
    absentCount: 0,
    checkedAt: Date.now(),
    checkedRoot: rootFolder(),
    finishedAt: null,
  };
}

/** Returns the earlier calls of this run that a call may resume directly, without copying their answers. */
function liveRecords({ run, call }: CallStart): Candidate['recorded'][] {
  const replaysFinished = call.program === 'script' || call.name !== null;
  const all = Array.from(run.store.records.values(), (record) => ({ ...record, isUsed: run.used.has(record.id) }));
  return all.filter(({ finishedAt, isAside }) => !isAside && (replaysFinished || finishedAt === null));
}

async function candidateOf(
  start: CallStart,
  fresh: CallRecord,
): Promise<{ readonly candidate?: Candidate } & Pick<CallRecord, 'trialOf'>> {
  const { run, call, digests } = start;
  const described = { ...fresh, trustsOrder: call.trustsOrder, rerun: call.rerun };
  const pairings = (call.name === null ? pairUnnamed : pairNamed)(
    described,
    alignRecords(liveRecords(start), fresh, call),
  );
  const isOnly = pairings.length === 1;
  let trialOf: string | undefined;
  for (const pairing of pairings) {
    const { recorded } = pairing;
    const journal = await run.store.journalOf(recorded.id);
    const candidate = { ...pairing, journal };
    const isEqual = recorded.rows === call.rows && isOnly;
    if (call.name !== null || (isEqual && recorded.root === fresh.root)) return { candidate };
    const overlap = new Overlap(journal, rowLinesOf(digests));
    if (hasMovedRows(start, candidate, overlap)) return { candidate: { ...candidate, changes: [{ kind: 'moved' }] } };
    const changes = isEqual ? [] : changesOfRows(start, candidate, overlap, isOnly);
    if (changes !== null) return { candidate: { ...candidate, changes: [...pairing.changes, ...changes] } };
    if (call.program !== 'server' && recorded.values === call.values) {
      await noteBegunElsewhere(journal, overlap);
      if (overlap.knownCount === call.total) trialOf ??= recorded.id;
    }
    journal.close();
  }
  return { trialOf };
}

/** Compares a call with an earlier one that had other rows. Returns null if it must not resume that call. */
function changesOfRows({ call }: CallStart, candidate: Candidate, overlap: Overlap, isOnly: boolean): Change[] | null {
  const { recorded, journal, isAmbiguous } = candidate;
  const { done, doneCount, knownCount, ranCount, hasAllDone } = overlap;
  const isLazy = call.total === null;
  // A lazy call can choose among several earlier calls only by its first row.
  const isRelated = isLazy ? isOnly || knownCount > 0 || done.length === 0 : ranCount > 0;
  if (!isRelated || (!isLazy && recorded.values !== call.values && !hasAllDone)) return null;
  const isRepair = isLazy
    ? isOnly || knownCount > 0
    : doneCount >= journal.doneCount - recorded.absentCount && done.length <= (recorded.total ?? done.length);
  // With other bound values, a longer list is the next day's, and a server's call is that of another request.
  const isOtherCall = recorded.values !== call.values && (!isRepair || call.program === 'server');
  if (isOtherCall && call.delivery !== 'at-most-once') return null;
  if (isRepair && !isAmbiguous) return [];
  // A program that never ends passes overlapping rows to one function for many purposes, so it needs `amend` here,
  // unless it would repeat all that an at-most-once call has done.
  const wouldRepeat = recorded.delivery === 'at-most-once' && hasAllDone;
  return call.program === 'script' || call.rerun === 'amend' || wouldRepeat ? [{ kind: 'rows' }] : null;
}

function explainNewRecord(start: CallStart, fresh: CallRecord): void {
  const { run, call, explainRestart } = start;
  const other = run.isNew ? run.others.ofScript.find(({ asideAt }) => asideAt === undefined) : undefined;
  if (other !== undefined && run.inherited.size === 0) explainRestart(otherArgumentsText(other.id));
  const left = call.rerun === 'again' ? undefined : liveRecords(start).find(({ isUsed }) => !isUsed);
  if (left !== undefined)
    explainRestart(otherCallText(left.title === call.title ? differingSettings(left, fresh) : []));
}
