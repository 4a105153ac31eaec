/**
 * Recorder: the script's side of one call. It opens the call, admits its rows, and reports their outcomes to the node.
 * polarisd/_resumable/recorder.py is the counterpart.
 *
 * Invariants:
 * - A row is announced to the node before it begins.
 * - Rows are admitted in the order of their requests.
 */

import { deferred } from '../../base/async/deferred.ts';
import { PolarisError } from '../../base/errors.ts';
import { BUCKET_BURST_MS } from '../../base/limits.ts';
import { MIB } from '../../base/units.ts';
import { type Link, type Receiver, sharedLink } from './link.ts';
import { mentionsOf } from './mentions.ts';
import {
  AnswerBatch,
  type CloseCall,
  forEachAnswer,
  NOTED_FILES_MAX,
  type NodeMessage,
  type OpenCall,
  type Permit,
  RERUN_VARIABLE,
  type RowFile,
  type RowReport,
} from './protocol.ts';
import { choose, drawBar, say } from './terminal.ts';

/** Up to this rate, each outcome is reported immediately. The burst size is the same number. */
const REPORTS_PER_SECOND = 100;
/** Batching interval above that rate: outcomes wait at most this long, and rows are announced this far ahead. */
const REPORT_MS = 50;
const UNSENT_BYTES_MAX = 4 * MIB;
/** Maximum paths per report. The node stats them synchronously, which takes milliseconds for this many. */
const UNSENT_PATHS_MAX = 1_000;

interface RecorderEvents {
  /** Returns the variables that the function has changed. */
  mutated(isLast: boolean): readonly string[];
  failed(error: unknown): void;
}

export class Recorder implements Receiver {
  /** Answers from earlier runs, or sentinels such as UNRECORDED. The caller deletes the entries that it has used. */
  readonly replayed = new Map<number, Uint8Array | number>();
  #request: Omit<OpenCall, 'call'>;
  readonly #events: RecorderEvents;
  readonly #link: Link;
  readonly #closed = deferred<void>();
  #number = -1;
  #reply = deferred<NodeMessage>();
  #permit: Permit | null = null;
  #pulled = 0;
  #announced = 0;
  /** No row from this number on has begun. */
  #admittedEnd = 0;
  #report = emptyReport();
  #reportedAt = performance.now();
  /** The number of rows that have begun in about the last second. */
  #recentCount = 0;
  /** The earliest time at which the rate limit allows the next row. */
  #dueAt = 0;
  readonly #waiting = new Map<number, () => void>();
  #reportTimer: NodeJS.Timeout | undefined;
  #rateTimer: NodeJS.Timeout | undefined;
  /** When the event loop was last known to run. Null if no row has begun since. */
  #turnAt: number | null = null;
  /** The number of reports whose `answerFiles` the node has not confirmed. */
  #uncheckedCount = 0;
  #checked = deferred<void>();
  #isStopped = false;
  #isClosing = false;

  constructor(request: Omit<OpenCall, 'call'>, events: RecorderEvents) {
    this.#request = request;
    this.#events = events;
    this.#link = sharedLink(request.program);
  }

  /** Resolves when the rows of an eager call were replayed. @throws PolarisError */
  async open(digests: Uint8Array, rows: readonly unknown[]): Promise<void> {
    const { name, rerun, canAsk, program } = this.#request;
    const link = this.#link;
    // This call may continue one whose last rows are still in progress.
    if (name !== null) await link.stopping.get(name);
    let reply = await this.#ask(rerun ?? link.choice, digests);
    if (reply.type === 'ask' && reply.words.length > 0) {
      this.#request = { ...this.#request, mentions: mentionsOf(rows, reply.words) };
      reply = await this.#ask(rerun ?? link.choice, digests);
    }
    if (reply.type === 'ask') {
      const choice = await choose(reply.text, canAsk);
      if (program === 'script') link.choice = choice;
      reply = await this.#ask(choice, digests);
    }
    if (reply.type === 'ask')
      throw new PolarisError('WRONG_STATE', `${reply.text}. Nothing ran. ${RERUN_VARIABLE}=again runs all rows`);
  }

  /** Adds a row of a lazy call, and returns its number. */
  add(line: string, classes: RowReport['classes'], pathsOf: () => readonly string[]): number {
    Object.assign(this.#report.classes, classes);
    this.#report.lines.push(line);
    if (!this.#permit?.isReplayOver || this.#pulled < NOTED_FILES_MAX)
      for (const path of pathsOf()) this.#report.rowFiles.push([this.#pulled, path]);
    return this.#pulled++;
  }

  /** Waits until the row may begin, has a replayed answer, or the call stops. Returns null if no wait is needed. */
  admit(row: number): Promise<void> | null {
    if (this.#waiting.size === 0 && this.#tryAdmit(row)) return null;
    this.#link.hold(this, true);
    return new Promise((resolve) => this.#waiting.set(row, resolve));
  }

  answered(row: number, answer: Uint8Array | number): void {
    this.#report.answers.add(row, answer);
    this.#reportSoon();
  }

  /** Reports a path that the replayed answer of a row may name. */
  addAnswerFile(row: number, path: string): void {
    if (this.#report.answerFiles.push([row, path]) >= UNSENT_PATHS_MAX) this.flush();
  }

  /** Resolves when the node has checked these paths, or has ended the call. Returns null if no wait is needed. */
  filesChecked(): Promise<void> | null {
    if (this.#report.answerFiles.length > 0) this.flush();
    if (this.#uncheckedCount === 0) return null;
    this.#link.hold(this, true);
    return this.#checked.promise;
  }

  failed(row: number, error: string, isFinal: boolean): void {
    this.#report.failed.push([row, error, isFinal]);
    this.#reportSoon();
  }

  flush(isLast = false): void {
    const { lines, answers, rowFiles, answerFiles, classes, failed } = this.#report;
    const now = performance.now();
    clearTimeout(this.#reportTimer);
    this.#reportTimer = undefined;
    this.#report = emptyReport();
    this.#recentCount *= Math.exp((this.#reportedAt - now) / 1_000);
    this.#reportedAt = now;
    if (this.#isClosing || this.#permit === null) return;
    const rows = { pulled: this.#pulled, lines: lines.join('\n'), rowFiles, classes, announced: this.#announced };
    if (answerFiles.length > 0 && this.#uncheckedCount++ === 0) this.#checked = deferred();
    const outcomes = { answered: answers.rows, answerFiles, failed, mutated: this.#events.mutated(isLast) };
    this.#link.send({ type: 'rows', call: this.#number, ...rows, ...outcomes }, answers.encode());
  }

  /** Stops starting rows. Rows in progress are still recorded until `close`. */
  stop(): void {
    this.#isStopped = true;
    this.#link.stopping.set(this.#request.name, this.#closed.promise);
    this.admitWaiting();
  }

  /** Resolves when all that was reported is durable, or the node has failed. */
  close(ending: Omit<CloseCall, 'type' | 'call'>): Promise<void> {
    if (!this.#link.calls.has(this.#number)) this.#closed.resolve();
    else if (!this.#isClosing) {
      this.flush(true);
      this.#isClosing = true;
      this.#link.hold(this, true);
      const unstarted = this.#isStopped ? [[this.#admittedEnd, this.#announced] as const] : [];
      this.#link.send({ type: 'close', call: this.#number, ...ending, unstarted });
    }
    return this.#closed.promise;
  }

  receive(message: NodeMessage, body: Uint8Array): void {
    switch (message.type) {
      case 'replay':
        return forEachAnswer(message.rows, body, (row, offset, length) =>
          this.replayed.set(row, length < 0 ? length : body.subarray(offset, offset + length)),
        );
      case 'say':
        return say(message.text);
      case 'progress':
        return drawBar(message.text);
      case 'permit':
        this.#permit = message;
        break;
      case 'checked':
        if (--this.#uncheckedCount === 0) this.#checked.resolve();
        break;
      default:
        if (message.type === 'error') this.#fail(message);
        if (message.type !== 'ask') this.#closed.resolve();
        this.#uncheckedCount = 0;
        this.#checked.resolve();
        drawBar('');
        this.#link.calls.delete(this.#number);
        this.#link.hold(this, false);
    }
    this.#reply.resolve(message);
    this.admitWaiting();
  }

  #ask(rerun: OpenCall['rerun'], digests: Uint8Array): Promise<NodeMessage> {
    const link = this.#link;
    const call = link.nextNumber();
    this.#reply = deferred();
    this.#number = call;
    link.calls.set(call, this);
    link.hold(this, true);
    if (link.lost === null) link.send({ ...this.#request, rerun, call }, digests);
    else this.receive({ type: 'error', call, code: 'UNREACHABLE', text: link.lost, mayGoOn: true }, digests);
    return this.#reply.promise;
  }

  /** Handles an error of the node. The loop continues unrecorded, unless that could run a row that must not run. */
  #fail({ code, text, mayGoOn }: Extract<NodeMessage, { type: 'error' }>): void {
    const { title, name, rate, delivery } = this.#request;
    const permit = this.#permit;
    const isSafe =
      permit === null
        ? mayGoOn && name === null && rate === null
        : code === 'UNREACHABLE' && permit.isReplayOver && permit.gapMs !== null;
    void this.close({ isComplete: false });
    if (!isSafe || delivery === 'at-most-once') return this.#events.failed(new PolarisError(code, text));
    say(`polaris: ${title}: Not recorded: ${text}. The loop goes on`);
    this.#permit = { matched: Infinity, claimed: Infinity, isReplayOver: true, gapMs: permit?.gapMs ?? 0 };
  }

  readonly admitWaiting = (): void => {
    for (const [row, resolve] of this.#waiting) {
      if (!this.#tryAdmit(row)) return;
      this.#waiting.delete(row);
      resolve();
    }
    if (!this.#isClosing && this.#permit !== null && this.#uncheckedCount === 0) this.#link.hold(this, false);
  };

  #tryAdmit(row: number): boolean {
    clearTimeout(this.#rateTimer);
    if (this.#isStopped) return true;
    const { matched, claimed, gapMs } = this.#permit!;
    const now = performance.now();
    if (row >= matched) {
      if (row >= this.#pulled - this.#report.lines.length) this.flush();
      return false;
    }
    if (this.replayed.has(row)) return true;
    if (gapMs === null || this.filesChecked() !== null) return false;
    if (now < this.#dueAt) {
      this.#rateTimer = setTimeout(this.admitWaiting, Math.min(this.#dueAt - now, 60_000));
      return false;
    }
    if (row >= this.#announced) this.#announce(row, gapMs);
    if (row >= claimed || !this.#link.isFlushed || this.#mustYield(now)) return false;
    this.#dueAt = Math.max(this.#dueAt || now, now - BUCKET_BURST_MS) + gapMs;
    this.#recentCount++;
    this.#admittedEnd = Math.max(this.#admittedEnd, row + 1);
    return true;
  }

  #announce(row: number, gapMs: number): void {
    const isFast = this.#recentCount > REPORTS_PER_SECOND && this.#request.delivery !== 'at-most-once';
    const reserve = isFast ? Math.ceil((this.#recentCount * REPORT_MS) / 1_000) : 0;
    this.#announced = row + reserve + (gapMs === 0 ? Math.max(1, this.#waiting.size) : 1);
    this.flush();
  }

  /** Returns true if the event loop needs a turn. A mapper that never waits would block messages and signals. */
  #mustYield(now: number): boolean {
    if (this.#turnAt === null) {
      this.#turnAt = now;
      setImmediate(() => {
        this.#turnAt = null;
        this.admitWaiting();
      });
    }
    return now - this.#turnAt > REPORT_MS;
  }

  /** Sends or schedules a report. Checks the clock too, since a mapper that never waits keeps timers from firing. */
  #reportSoon(): void {
    const isDue =
      this.#recentCount <= REPORTS_PER_SECOND ||
      this.#report.answers.byteLength > UNSENT_BYTES_MAX ||
      performance.now() - this.#reportedAt >= REPORT_MS;
    if (isDue) this.flush();
    else this.#reportTimer ??= setTimeout(() => this.flush(), REPORT_MS);
  }
}

function emptyReport() {
  return {
    lines: [] as string[],
    classes: {},
    rowFiles: [] as RowFile[],
    answerFiles: [] as RowFile[],
    failed: [] as RowReport['failed'][number][],
    answers: new AnswerBatch(),
  };
}
