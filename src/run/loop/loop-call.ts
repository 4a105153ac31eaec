/**
 * LoopCall: one call of a script, from its replay to its proof. It writes each report to the journal at once, so only a
 * crash of the machine loses the answers since the last sync.
 *
 * Invariants: the call ends only when all its answers are durable, or it says that they are not · an at-most-once row
 * is permitted only when its claim is durable · a lazy call runs at most AHEAD_ROWS beyond its durable slots.
 */

import { randomUUID } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { deferred } from '../../base/async/deferred.ts';
import { errorText, PolarisError } from '../../base/errors.ts';
import { parseRate, perSecond } from '../../base/services/spending.ts';
import { statsAt } from '../../base/system/file-version.ts';
import type { CloseCall, NodeMessage, Permit, RowReport } from '../../client/loop/protocol.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { IntervalSet } from '../../state/model/interval-set.ts';
import { isPausedFor } from '../../state/model/reasons.ts';
import { ScratchFiles } from '../versions/scratch-files.ts';
import type { VolatileUse } from '../versions/volatile-use.ts';
import { type CallStart, NeedsChoice } from './accept-record.ts';
import type { CallRecord } from './call-store.ts';
import { ACTIVITY_MS, type Activity, mayBeOfLastRows } from './file-history.ts';
import { AnswerCommitter } from './journal/answer-committer.ts';
import type { Journal } from './journal/journal.ts';
import { blocksOf, linesOf } from './journal/slot-matcher.ts';
import {
  barOf,
  continuedText,
  cutShortNotes,
  KEY_ADVICE,
  lostRowFilesText,
  OTHER_CREDENTIAL_NOTICE,
  proofText,
  type Replay,
  type RowCounts,
  rowsText,
  stoppedText,
  UNSEARCHED_FILES,
} from './loop-notices.ts';
import { environmentOf } from './lost-effects.ts';
import { volatileUseOf } from './normalized-call.ts';
import type { Conflict, Guarded, RepeatGuard } from './repeat-guard.ts';
import { RowLedger } from './row-ledger.ts';
import { differingSettings, settingDigests } from './settings.ts';

/**
 * Rows that a lazy call may run beyond its durable slots. The cheapest functions process this many between two syncs.
 */
const AHEAD_ROWS = 200_000;
/**
 * A call that lasts this long shows a progress bar, which is refreshed at this interval, and prints its proof at the
 * end.
 */
const PROGRESS_MS = 1_000;
/** The call syncs its journal and reads the state of its job at this interval. */
const TICK_MS = 100;

export type Ending = Omit<CloseCall, 'type' | 'call'>;

export interface CallContext extends CallStart {
  notify(text: string): void;
  send(message: NodeMessage, body?: Uint8Array): Promise<void>;
  /** Tells the script that its call has failed. The script then closes it. */
  fail(thrown: unknown): void;
  /** Resolves with null if the script has died. */
  readonly closed: Promise<Ending | null>;
}

export function gapOf(rate: string | null): number {
  return rate === null ? 0 : 1_000 / perSecond(parseRate(rate)!);
}

export class LoopCall {
  /** The script was told that its user must choose, and gets no further permit. */
  #isRefused = false;
  /** No row from `start` on is permitted. The refusal waits for the rows in progress, which would become uncertain. */
  #conflict: (Conflict & { readonly start: number }) | null = null;
  readonly #guard: RepeatGuard | undefined;
  readonly #ranElsewhere = new IntervalSet();
  /** A file of a replayed row that was written during the call. */
  #rewritten: string | undefined;
  /** A file that a replayed answer names, and that was written after that answer. */
  #overwritten: string | undefined;
  readonly #ranBeforeCount: number;
  readonly #context: CallContext;
  readonly #found: CallRecord;
  /** The activity of the call's last invocation, which this one overwrites. */
  readonly #formerActivity: Activity | undefined;
  readonly #journal: Journal;
  readonly #ledger: RowLedger;
  readonly #volatileUse: VolatileUse | null;
  readonly #scratch: ScratchFiles | null;
  readonly #job = randomUUID();
  readonly #isAtMostOnce: boolean;
  readonly #startedAt = performance.now();
  #durable = { total: 0, announced: 0 };
  #syncing: Promise<void> | null = null;
  #isDirty = false;
  #hasFailed = false;
  #hasPage = false;
  #gapMs: number | null;
  #permit: Permit | null = null;

  constructor(context: CallContext, { record, journal, guard, ranBeforeCount = 0 }: Guarded) {
    const { delivery, rate, total } = context.call;
    this.#context = context;
    this.#found = record;
    this.#formerActivity = context.run.pastOf(record).active;
    this.#guard = guard;
    this.#ranBeforeCount = ranBeforeCount + (guard?.omittedCount ?? 0);
    this.#journal = journal;
    this.#volatileUse = volatileUseOf(context.call);
    const named = Object.keys(context.call.normalized?.assigned ?? {});
    this.#scratch = ScratchFiles.watch(environmentOf(context.call), named, record.scratch ?? {});
    this.#isAtMostOnce = delivery === 'at-most-once';
    this.#gapMs = gapOf(rate);
    this.#ledger = new RowLedger(journal, this.#isAtMostOnce ? this.#job : null, total === null ? AHEAD_ROWS : 0);
  }

  /** Whether the files of all recorded rows were compared. */
  get hasCheckedFiles(): boolean {
    return (
      !this.#isRefused && (this.#context.call.total !== null || this.#journal.replayedCount === this.#journal.doneCount)
    );
  }

  /** Resolves with whether the script has got all its answers. */
  async serve(): Promise<boolean> {
    const { run, call, files, closed } = this.#context;
    const ledger = this.#ledger;
    // The other programs end each call with `noteSeen`.
    if (call.program === 'script') run.beginActivity(this.#found.id);
    const settled = deferred<void>();
    const job = { id: this.#job, former: this.#found.job, call, ledger, closed: settled.promise };
    // A lazy call notes the files of its rows after it has compared them.
    void run
      .historyOf()
      .note({ ...files.watched, ...(call.total === null && { ofRows: [] }) }, this.#found.checkedAt, false);
    await this.#replay();
    if (call.total !== null) run.addJob({ ...job, total: call.total });
    const committer = new AnswerCommitter(this.#journal, run.syncer, ledger, () => {
      this.#isDirty = true;
    });
    const timers = [
      setInterval(() => committer.tick(), TICK_MS),
      setInterval(() => this.#syncSoon(), TICK_MS),
      setInterval(() => this.#obeyJob(), TICK_MS),
      setInterval(() => this.#showProgress(), PROGRESS_MS),
      setInterval(() => run.storeActivity(this.#found.id), ACTIVITY_MS),
    ];
    const ending = await closed;
    for (const timer of timers) clearInterval(timer);
    const isComplete = ending?.isComplete === true;
    const isFinished = isComplete && (ending.isCutShort === true || ledger.doneCount === ledger.total);
    const unpermitted = this.#isRefused ? [[this.#permit?.claimed ?? 0, ledger.total] as const] : [];
    ledger.close(ending === null && call.total === null, [...(ending?.unstarted ?? []), ...unpermitted]);
    this.#update({ ...files.outputs(this.#found, ledger.answered.points, true) });
    if (ledger.answered.points > 0) this.#noteUsedValues(null);
    if (ledger.answered.points > 0) this.#noteScratch({ ending });
    await committer.close();
    await this.#syncing;
    await this.#journal.file.sync();
    const finishedAt = (ledger.answered.points === 0 && this.#found.finishedAt) || Date.now();
    if (isFinished) this.#update({ finishedAt });
    if (this.#found.rows === '') this.#noteProgress(isComplete);
    settled.resolve();
    // The rest of an input that has not ended counts as one point, so that its job is not done.
    if (call.total === null && ledger.total > 0) run.addJob({ ...job, total: ledger.total + Number(!isComplete) });
    const lost = this.#lostFilesText();
    if (lost === null || !isComplete) this.#conclude(isComplete, ending?.isCutShort === true);
    if (lost === null) return isComplete;
    this.#context.notify(`Not verified: ${lost}`);
    if (isComplete) this.#context.fail(new PolarisError('FAILED_RANGES', plainText(`${call.title}: ${lost}`)));
    return false;
  }

  #lostFilesText(): string | null {
    const rows = this.#ledger.lostFiles();
    const isAccepted = this.#context.call.rerun === 'amend' && this.#ledger.answered.points === 0;
    return rows.length === 0 || isAccepted
      ? null
      : lostRowFilesText(rows, this.#journal.hasFailedSync, this.#isAtMostOnce);
  }

  async receive(report: RowReport, body: Uint8Array): Promise<void> {
    if (Object.keys(report.classes).length > 0) this.#compareClasses(report);
    if (report.lines !== '' && !this.#isRefused && this.#conflict === null) await this.#match(report);
    this.#overwritten ??= this.#findOverwritten(report);
    if (report.isSearchCut) this.#context.files.uncompared.add(UNSEARCHED_FILES);
    const answeredCount = report.answered.reduce(
      (sum, [start, end]) => sum + end - start,
      this.#ledger.answered.points,
    );
    const mutated = [...new Set([...this.#found.mutated, ...report.mutated])];
    if (answeredCount > 0)
      this.#update({
        mutated,
        drawn: report.drawn,
        finishedAt: null,
        ...this.#context.files.outputs(this.#found, answeredCount, false),
      });
    if (report.answered.length > 0) this.#noteUsedValues(body);
    this.#ledger.receive(report, body);
    if (report.answered.length > 0) this.#noteScratch(null);
    if (this.#conflict !== null && !this.#isRefused && !this.#ledger.isBusy) this.#refuse(this.#conflict.question);
    this.#sendPermit();
    this.#isDirty = true;
    if (this.#isAtMostOnce || this.#ledger.total - this.#durable.total > AHEAD_ROWS / 2) this.#syncSoon();
  }

  async #replay(): Promise<void> {
    const { run, call, digests, send, notify } = this.#context;
    const journal = this.#journal;
    const ledger = this.#ledger;
    if (!this.#isAtMostOnce) journal.dropLostAnswers();
    for (const [slot, { job, point }] of journal.claims)
      if (run.jobs?.isRetried(job, point)) journal.claims.delete(slot);
    for (const lines of call.total === null ? [] : blocksOf(digests)) {
      const start = ledger.total;
      for (const batch of ledger.match(lines, lines.split('\n').length))
        await send({ type: 'replay', call: call.call, rows: batch.rows }, batch.encode());
      this.#checkRepeats(lines, start);
      await nextTurn();
    }
    const unleased = Math.min(run.unleasedCount(call.title), ledger.total);
    if (unleased > 0) ledger.repeated.add(0, unleased);
    const isLazy = call.total === null;
    const absentCount = isLazy ? 0 : journal.doneCount - ledger.doneCount;
    // Overwrite these two fields even if they are unset: only the invocation that adopted the answers keeps them.
    const { asideAt, keptSlotCount } = this.#found;
    this.#update({ ...this.#found, job: this.#job, absentCount, asideAt, keptSlotCount });
    const done = isLazy && journal.replayedCount === 0 ? journal.doneCount : ledger.doneCount;
    const { finishedAt } = this.#found;
    const ageMs = finishedAt === null ? null : Date.now() - finishedAt;
    if (done + ledger.failed.points > 0) notify(continuedText(done, call.total, call.name, ageMs));
    if (done > 0 && this.#found.hadOtherCredential) notify(OTHER_CREDENTIAL_NOTICE);
    await this.#sync();
  }

  /**
   * Matches the new rows of a lazy call, and replays their answers. The sends are not awaited, because the script may
   * be busy writing to the node. The script's `buffersize` bounds them.
   */
  async #match({ call, pulled, lines, rowFiles }: RowReport): Promise<void> {
    const ledger = this.#ledger;
    const { run, files } = this.#context;
    const paths = rowFiles.map(([, path]) => path);
    const past = { seenAt: this.#found.checkedAt, root: this.#found.checkedRoot, active: this.#formerActivity };
    const newer = new Set(this.#journal.matcher.left === 0 ? [] : await run.historyOf().changed(paths, past));
    // The source itself may write its files again, with other content.
    const isRewritten = (path: string) => (statsAt(path)?.ctimeMs ?? 0) > performance.timeOrigin + this.#startedAt;
    const own = new Set([...newer].filter((path) => isRewritten(path) || mayBeOfLastRows(path, past)));
    files.addRowFiles(rowFiles);
    if (paths.length > 0) void run.historyOf().note({ ofFunction: [], ofRows: paths }, Date.now() + 1, false);
    // Nothing is awaited from here on, since a permit must not overtake the replay.
    const { matcher, doneCount, replayedCount } = this.#journal;
    const { left } = matcher;
    const isFirst = ledger.total === 0 && replayedCount === 0 && this.#context.call.name === null;
    const start = ledger.total;
    const batches = [...ledger.match(lines, pulled - start)];
    this.#checkRepeats(lines, start);
    if (this.#conflict !== null) return this.#update({ conflicts: this.#conflict.ids });
    if (isFirst && doneCount > 0 && matcher.left === left)
      this.#context.explainRestart(`the unfinished run did not have the first row, so that row runs. ${KEY_ADVICE}`);
    const names = rowFiles.flatMap(([row, path]) => (newer.has(path) && ledger.replayed.contains(row) ? path : []));
    const rewritten = names.filter((path) => own.has(path));
    this.#rewritten ??= rewritten[0];
    if (names.length > rewritten.length) return this.#refuse(new NeedsChoice(doneCount, [{ kind: 'inputs', names }]));
    for (const batch of batches) void this.#context.send({ type: 'replay', call, rows: batch.rows }, batch.encode());
  }

  /** @param lines the digests of the matched rows from `start` on */
  #checkRepeats(lines: string, start: number): void {
    const guard = this.#guard;
    if (guard === undefined || guard.isEmpty) return;
    const { replayed, failed } = this.#ledger;
    let row = start;
    for (const line of linesOf(lines)) {
      const willRun = !replayed.contains(row) && !failed.contains(row);
      const conflict = willRun && this.#context.call.total === null ? guard.check(line, row === 0) : null;
      if (conflict !== null) {
        this.#conflict = { ...conflict, start };
        return;
      }
      if (guard.hasRunElsewhere(line, willRun)) this.#ranElsewhere.add(row, row + 1);
      row++;
    }
  }

  #refuse(question: NeedsChoice): void {
    this.#isRefused = true;
    this.#context.fail(question);
  }

  /** Rows may have run already, so a changed class makes the call mixed instead of stopping it. */
  #compareClasses(report: RowReport): void {
    const { classes = {}, mixed } = this.#record;
    const met = settingDigests(report.classes);
    const changed = differingSettings({ settings: classes }, { settings: met });
    this.#update({ classes: { ...classes, ...met }, mixed: [...new Set([...mixed, ...changed])] });
  }

  #findOverwritten({ answerFiles = [] }: RowReport): string | undefined {
    const found = answerFiles.find(([row, path]) => {
      const answeredAt = this.#journal.answeredAt(this.#ledger.slotOf(row)) || this.#found.finishedAt;
      return answeredAt !== null && this.#context.files.isOverwritten(this.#record, path, answeredAt);
    });
    return found?.[1];
  }

  /**
   * Stores where an interrupted lazy call stopped. Lazy calls share a journal, so this is needed to tell the call that
   * resumes it from a spot check on a few rows.
   */
  #noteProgress(isComplete: boolean): void {
    const { doneCount, replayed } = this.#ledger;
    const { stopped } = this.#record;
    if (doneCount === 0) return;
    const slot = this.#ledger.slotOf(0);
    if (!isComplete && doneCount >= (stopped?.doneCount ?? 0)) this.#update({ stopped: { slot, doneCount } });
    if (isComplete && slot === stopped?.slot && replayed.points >= stopped.doneCount) this.#update({ stopped: null });
  }

  /** @param answers null at the end of the call */
  #noteUsedValues(answers: Uint8Array | null): void {
    const use = this.#volatileUse;
    if (use === null) return;
    if (answers !== null) use.searchAnswers(answers);
    use.searchFiles(answers === null);
    if (use.names.size > 0)
      this.#update({ usedValues: [...new Set([...(this.#record.usedValues ?? []), ...use.names])] });
  }

  /** @param last null unless the call has ended */
  #noteScratch(last: { readonly ending: Ending | null } | null): void {
    if (this.#scratch === null || !(last !== null || this.#scratch.isDue)) return;
    const ledger = this.#ledger;
    const isKilled = last !== null && last.ending === null;
    const open = ledger.firstOpenRow(last?.ending?.unstarted ?? []);
    // Until the script has closed the call, further rows may begin.
    const ended = last === null || isKilled ? Math.min(open, ledger.announced) : open;
    const progress = { begun: ledger.announced, ended, isRough: false, isKilled };
    this.#update({ scratch: this.#scratch.search(progress) });
  }

  get #record(): CallRecord {
    return this.#context.run.store.records.get(this.#found.id) ?? this.#found;
  }

  #syncSoon(): void {
    if (this.#isDirty) this.#syncing ??= this.#syncWhileDirty();
  }

  /** At-most-once rows wait for their claims, so those are synced without a pause. */
  async #syncWhileDirty(): Promise<void> {
    do {
      this.#isDirty = false;
      await this.#sync();
    } while (this.#isDirty && this.#isAtMostOnce);
    this.#syncing = null;
  }

  async #sync(): Promise<void> {
    const { file } = this.#journal;
    const { total, announced } = this.#ledger;
    await file.sync();
    if (file.failure !== null && this.#isAtMostOnce) {
      return this.#context.fail(
        new PolarisError('DISK_FAILED', `an at-most-once row cannot be recorded (${file.failure}), so the loop stops`),
      );
    }
    if (file.failure !== null && !this.#hasFailed) this.#warnOfFailure();
    this.#hasFailed = file.failure !== null;
    this.#durable = { total, announced: Math.min(total, announced) };
    this.#sendPermit();
  }

  #sendPermit(): void {
    const { call, send } = this.#context;
    if (this.#isRefused) return;
    const isReplayOver = call.total !== null || (this.#journal.matcher.left === 0 && !this.#guard?.mayRefuse);
    const limit = this.#durable.total + AHEAD_ROWS;
    const matched = isReplayOver ? limit : Math.min(limit, this.#conflict?.start ?? this.#ledger.total);
    const permit = {
      matched,
      isReplayOver,
      claimed: this.#isAtMostOnce ? this.#durable.announced : matched,
      gapMs: this.#gapMs,
    };
    if (!isDeepStrictEqual(permit, this.#permit)) void send({ type: 'permit', call: call.call, ...permit });
    this.#permit = permit;
  }

  #update(changes: Partial<CallRecord>): void {
    const { store } = this.#context.run;
    const former = store.records.get(this.#found.id);
    const record = { ...this.#found, ...former, ...changes };
    try {
      if (!isDeepStrictEqual(record, former)) store.put(record);
    } catch (thrown) {
      this.#journal.file.failure ??= errorText(thrown);
    }
  }

  /** Applies a user's changes to the job: a pause, a resume, a new rate or a cancellation. */
  #obeyJob(): void {
    const { run, call, notify, fail } = this.#context;
    const job = run.jobs?.view(this.#job);
    if (job === undefined) return;
    if (job.state === 'cancelled')
      return fail(new PolarisError('WRONG_STATE', `job ${this.#job} of ${call.title} is cancelled`));
    const isPaused = job.state === 'paused' && isPausedFor(job, 'request');
    if (isPaused && this.#gapMs !== null)
      notify(`job ${this.#job} is paused, and the script waits until it is resumed`);
    this.#gapMs = isPaused ? null : gapOf(job.controls.rate ?? call.rate);
    this.#sendPermit();
  }

  #showProgress(): void {
    const { run, call, notify, send } = this.#context;
    if (!call.hasBar) return;
    if (call.total !== null) void run.startRaft();
    if (!this.#hasPage && run.jobs?.view(this.#job) !== undefined) {
      this.#hasPage = true;
      notify(run.jobs.node.pageOf(this.#job));
    }
    const bar = barOf(this.#counts(), this.#ledger.answered.points, (performance.now() - this.#startedAt) / 1_000);
    void send({ type: 'progress', call: call.call, text: `${plainText(call.title)} ${bar}` });
  }

  #conclude(isComplete: boolean, isCutShort: boolean): void {
    const { call, notify } = this.#context;
    const { total, replayed, repeated } = this.#ledger;
    const { failure } = this.#journal.file;
    const counts = this.#counts();
    const elsewhereCount = this.#ranElsewhere.ranges.reduce(
      (sum, { start, end }) => sum + end - start - repeated.pointsWithin(start, end),
      this.#ranBeforeCount,
    );
    const repeatedCount = Math.min(total, repeated.points + elsewhereCount);
    const isNotable =
      replayed.points + repeated.points > 0 ||
      (call.progress ?? (elsewhereCount > 0 || performance.now() - this.#startedAt >= PROGRESS_MS));
    if (failure !== null && !this.#isAtMostOnce) this.#warnOfFailure();
    else if (!isComplete || failure !== null)
      notify(stoppedText(counts, this.#job, this.#isAtMostOnce, this.#describeReplay()));
    else if (counts.done < total && !isCutShort)
      notify(
        `Not recorded: ${rowsText(total - counts.done)} returned after a stop signal or a failed write. To continue with such rows, exit with an error`,
      );
    else if (isNotable && !isCutShort)
      notify(proofText({ ...counts, total }, this.#job, repeatedCount, this.#describeReplay()));
    else if (isCutShort) for (const text of cutShortNotes(this.#describeReplay())) notify(text);
  }

  #describeReplay(): Replay | null {
    if (this.#ledger.replayed.points === 0) return null;
    return {
      // Stored answers may lack their times. The call's creation time then bounds the age.
      ageMs: Date.now() - (this.#ledger.oldestAt || this.#context.run.createdAt(this.#found)),
      mixed: this.#record.mixed.concat(this.#rewritten ?? []),
      overlooked: this.#record.overlooked ?? [],
      hadOtherCredential: this.#record.hadOtherCredential === true,
      overwritten: this.#overwritten,
      uncompared: [...this.#context.files.uncompared],
    };
  }

  #warnOfFailure(): void {
    this.#context.notify(
      `Not recorded: ${this.#journal.file.failure}. The script gets all answers, but the next run repeats the rows since this error`,
    );
  }

  #counts(): RowCounts {
    return { total: this.#context.call.total, done: this.#ledger.doneCount, failed: this.#ledger.failed.points };
  }
}
