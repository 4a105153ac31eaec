/**
 * Recorder: the script's side of one call. It opens the call, holds its credit, and reports the outcomes to the node.
 * polarisd/_resumable/call.py is the counterpart.
 *
 * Invariants: a row is announced to the node before it begins · an answer is encoded before the script sees it.
 */
import { createHash, randomUUID } from 'node:crypto';
import { deferred } from '../../base/deferred.ts';
import { errorText, PolarisError } from '../../base/errors.ts';
import type { Range } from '../../base/types.ts';
import { MIB } from '../../base/units.ts';
import type { RangeJson } from '../../protocol/api/jobs.ts';
import { decodeAnswer, encodeAnswer, restoresRow } from './answer-codec.ts';
import { classNameOf, Digester } from './digests.ts';
import { type Identity, rowFilesOf } from './identity.ts';
import { type Link, programKind, type Receiver, sharedLink } from './link.ts';
import type { Mutations } from './mutations.ts';
import {
  type Answer,
  type CloseCall,
  decodeAnswers,
  encodeAnswers,
  type NodeMessage,
  type OpenCall,
  RERUN_VARIABLE,
  type RowReport,
} from './protocol.ts';
import { checkedRerun, choose, drawBar, say, sayOnce } from './terminal.ts';

/** Each outcome is reported at once up to this rate, and in a burst of as many. A report costs the node about 0.2 ms. */
const REPORTS_PER_SECOND = 100;
/** Beyond that rate, outcomes wait at most this long. */
const REPORT_MS = 50;
const UNSENT_BYTES_MAX = 4 * MIB;
const ERROR_LENGTH_MAX = 500;

export interface RecorderOptions extends Pick<OpenCall, 'name' | 'delivery' | 'rate' | 'rerun' | 'progress' | 'width'> {
  readonly identity: Identity;
  readonly mutations: Mutations;
  readonly rows: readonly unknown[];
  /** Returns what identifies a row. */
  keyOf(row: number): unknown;
  /** The row has this answer or this error from an earlier run. */
  replayed(row: number, value: unknown, isError: boolean): void;
  /** Further rows may begin. */
  credited(): void;
  failed(error: unknown): void;
}

export class Recorder implements Receiver {
  readonly #options: RecorderOptions;
  readonly #program: OpenCall['program'];
  readonly #link: Link;
  readonly #title: string;
  #number = -1;
  #reply = deferred<NodeMessage>();
  readonly #closed = deferred<void>();
  /** In ascending order. */
  #credit: Range[] = [];
  readonly #announced: { start: number; readonly end: number }[] = [];
  /** These rows are done for the node, and run again because their answers are missing. */
  readonly #unrecorded = new Set<number>();
  #report = emptyReport();
  #reportsLeft = REPORTS_PER_SECOND;
  #reportedAt = performance.now();
  /** The rows that end within REPORT_MS. */
  #pace = 0;
  #timer: NodeJS.Timeout | null = null;
  #answeredCount = 0;
  #mutated: readonly string[] = [];
  #isClosing = false;

  /** @throws PolarisError UNREACHABLE */
  constructor(options: RecorderOptions) {
    this.#options = options;
    this.#title = options.identity.title;
    this.#program = programKind(options.delivery === 'at-most-once');
    this.#link = sharedLink(this.#program);
  }

  /** Resolves when all stored answers were replayed. @throws PolarisError */
  async open(): Promise<void> {
    const { identity, rows, name, delivery, rate, progress, width } = this.#options;
    const total = rows.length;
    const digests = Buffer.from(this.#lines().join('\n'), 'latin1');
    const script = JSON.stringify(process.argv[1] === undefined ? process.execArgv : process.argv.slice(1));
    const request = {
      ...{ type: 'open', ...identity, rows: createHash('sha256').update(digests).digest('hex'), total, width },
      ...{ script, pid: process.pid, program: this.#program, trustsOrder: false, rowFiles: rowFilesOf(rows) },
      ...{ name, delivery, rate, progress, hasBar: progress ?? process.stderr.isTTY === true },
    } as const;
    const rerun = checkedRerun(process.env[RERUN_VARIABLE], RERUN_VARIABLE) ?? this.#options.rerun ?? this.#link.choice;
    let reply = await this.#ask({ ...request, type: 'open', rerun }, digests);
    if (reply.type === 'ask') {
      const choice = await choose(reply.text, this.#program !== 'server');
      if (this.#program === 'script') this.#link.choice = choice;
      reply = await this.#ask({ ...request, type: 'open', rerun: choice }, digests);
    }
    if (reply.type === 'ask')
      throw new PolarisError('WRONG_STATE', `${reply.text}. Nothing ran. ${RERUN_VARIABLE}=again runs all rows`);
    if (reply.type === 'error') throw new PolarisError(reply.code, reply.text);
  }

  /** Returns the next row that may begin, or null. @param wanted the rows that could begin now */
  take(wanted: number): number | null {
    // A fast function gets a reserve, so that it needs no report for each row.
    const reserve = this.#reportsLeft < 1 && this.#options.delivery !== 'at-most-once' ? this.#pace : 0;
    if (this.#announced.length === 0 && this.#credit.length > 0) this.#announce(wanted + reserve);
    const [first] = this.#announced;
    if (first === undefined || !this.#link.isFlushed) return null;
    const row = first.start++;
    if (first.start === first.end) this.#announced.shift();
    return row;
  }

  /** The script has nothing in progress, and waits for the node. */
  hold(isWaiting: boolean): void {
    if (!this.#isClosing) this.#link.hold(this, isWaiting);
  }

  answered(row: number, value: unknown): void {
    if (this.#unrecorded.has(row)) return;
    const given = this.#options.rows[row];
    let bytes: Uint8Array | null = null;
    try {
      bytes = encodeAnswer(value, given);
    } catch (thrown) {
      const why = `the answer of row ${row} cannot be recorded: ${errorText(thrown).slice(0, ERROR_LENGTH_MAX).replace(/\.$/, '')}`;
      sayOnce(
        `answer ${this.#title}`,
        `${this.#title}: ${why}. After a crash, such answers are lost. Return plain data`,
      );
    }
    this.#report.answers.push([row, bytes]);
    this.#report.bytes += bytes?.length ?? 0;
    this.#options.mutations.ended(row, given, restoresRow(bytes, given));
    this.#reportSoon();
  }

  failed(row: number, error: unknown, isFinal: boolean): void {
    if (!this.#unrecorded.has(row)) this.#report.failed.push([row, textOf(error), isFinal]);
    else if (!isFinal) this.#announced.push({ start: row, end: row + 1 });
    this.#reportSoon();
  }

  flush(isLast = false): void {
    const { begun, failed, answers } = this.#report;
    clearTimeout(this.#timer ?? undefined);
    this.#timer = null;
    if ((begun.length + failed.length + answers.length === 0 && !isLast) || this.#isClosing) return;
    const former = this.#mutated;
    this.#answeredCount += answers.length;
    if (this.#answeredCount > 0) this.#mutated = this.#options.mutations.names(this.#answeredCount, isLast);
    const elapsedMs = performance.now() - this.#reportedAt;
    this.#report = emptyReport();
    this.#reportedAt += elapsedMs;
    this.#reportsLeft = Math.max(
      0,
      Math.min(REPORTS_PER_SECOND, this.#reportsLeft + (elapsedMs * REPORTS_PER_SECOND) / 1_000) - 1,
    );
    this.#pace = Math.ceil(answers.length * Math.min(4, REPORT_MS / elapsedMs));
    const report: RowReport = {
      type: 'rows',
      call: this.#number,
      begun,
      failed,
      count: answers.length,
      ...(this.#mutated.join() !== former.join() && { mutated: this.#mutated }),
    };
    this.#link.send(report, encodeAnswers(answers), this.#options.credited);
  }

  /** Resolves when the node has committed all that was reported, or has failed. */
  close(ending: Pick<CloseCall, 'isSettled' | 'isComplete'>): Promise<void> {
    if (this.#isClosing) return this.#closed.promise;
    this.flush(true);
    this.hold(true);
    this.#isClosing = true;
    this.#link.send({ type: 'close', call: this.#number, ...ending, repeated: this.#unrecorded.size });
    return this.#closed.promise;
  }

  receive(message: NodeMessage, body: Uint8Array): void {
    switch (message.type) {
      case 'run':
        this.#addCredit(message.range);
        return this.#options.credited();
      case 'revoke':
        this.#removeCredit(message.range);
        return this.#link.send({ ...message, type: 'revoked' });
      case 'answers':
        for (const answer of decodeAnswers(body, message.count)) this.#replay(answer);
        return;
      case 'started':
        for (const range of message.uncertain) this.#replayUncertain(range);
        return this.#reply.resolve(message);
      case 'say':
        return say(message.text);
      case 'progress':
        return drawBar(message.text);
      default:
        return this.#ended(message);
    }
  }

  #ended(message: NodeMessage): void {
    if (message.type === 'error') {
      void this.close({ isSettled: false, isComplete: false });
      this.#options.failed(new PolarisError(message.code, message.text));
    }
    drawBar('');
    this.#link.calls.delete(this.#number);
    this.#link.hold(this, false);
    this.#reply.resolve(message);
    if (message.type !== 'ask') this.#closed.resolve();
  }

  /** An unreadable value that all rows share, such as a client, tells none apart. */
  #lines(): string[] {
    const { rows, keyOf, name, delivery } = this.#options;
    const [total, digester] = [rows.length, new Digester()];
    if (total > 1) digester.ignoreClients(keyOf(0), keyOf(total - 1));
    const lines = [digester.line(keyOf(0))];
    const known = total > 1 ? digester.opaque.size : 0;
    while (lines.length < total && digester.opaque.size === known) lines.push(digester.line(keyOf(lines.length)));
    const opaque = [...digester.opaque][known];
    if (opaque === undefined) return lines;
    const why = `${this.#title}: its rows have a ${classNameOf(opaque)} that cannot be compared, so the next run would not recognize them`;
    const advice = 'Pass key, a function that returns what identifies a row';
    if (name !== null || delivery === 'at-most-once') throw new PolarisError('BAD_DATA', `${why}. ${advice}`);
    sayOnce(`rows ${this.#title}`, `${why}, and runs them all. ${advice}`);
    const salt = randomUUID();
    return Array.from({ length: total }, (_, row) => `u${salt}-${row}`);
  }

  #ask(request: Omit<OpenCall, 'call'>, digests: Uint8Array): Promise<NodeMessage> {
    if (this.#link.lost !== null) throw new PolarisError('UNREACHABLE', this.#link.lost);
    this.#reply = deferred();
    this.#number = this.#link.nextNumber();
    this.#link.calls.set(this.#number, this);
    this.hold(true);
    this.#link.send({ ...request, call: this.#number }, digests, this.#options.credited);
    return this.#reply.promise;
  }

  #replay([row, bytes]: Answer): void {
    const { replayed, delivery } = this.#options;
    let why = 'was not recorded';
    try {
      if (bytes !== null) return replayed(row, decodeAnswer(bytes, this.#options.rows[row]), false);
    } catch (thrown) {
      why = `cannot be loaded (${errorText(thrown)})`;
    }
    if (delivery === 'at-most-once') {
      const error = new PolarisError(
        'FAILED_RANGES',
        `row ${row} of ${this.#title} is done and is not repeated, but its answer ${why}`,
      );
      return replayed(row, error, true);
    }
    sayOnce(`replay ${this.#title}`, `${this.#title}: the answer of row ${row} ${why}, so such rows run again`);
    this.#unrecorded.add(row);
    this.#announced.push({ start: row, end: row + 1 });
  }

  #replayUncertain([start, end]: RangeJson): void {
    for (let row = start; row < end; row++) {
      const text = `row ${row} of ${this.#title} may have had its effect in an earlier run, so it is not repeated`;
      this.#options.replayed(row, new PolarisError('FAILED_RANGES', text), true);
    }
  }

  #addCredit([start, end]: RangeJson): void {
    this.#credit.splice(this.#credit.findLastIndex((range) => range.start < start) + 1, 0, { start, end });
  }

  #removeCredit([start, end]: RangeJson): void {
    const sidesOf = (range: Range) => [
      { start: range.start, end: Math.min(range.end, start) },
      { start: Math.max(range.start, end), end: range.end },
    ];
    this.#credit = this.#credit.flatMap(sidesOf).filter((range) => range.start < range.end);
  }

  #announce(count: number): void {
    for (let left = count; left > 0 && this.#credit.length > 0; ) {
      const { start, end: last } = this.#credit.shift()!;
      const end = Math.min(last, start + left);
      if (end < last) this.#credit.unshift({ start: end, end: last });
      this.#report.begun.push([start, end]);
      this.#announced.push({ start, end });
      left -= end - start;
    }
    this.flush();
  }

  /** The time is read here, since a function that never waits keeps timers from firing. */
  #reportSoon(): void {
    const isDue =
      this.#reportsLeft >= 1 ||
      this.#report.bytes > UNSENT_BYTES_MAX ||
      performance.now() - this.#reportedAt >= REPORT_MS;
    if (isDue) this.flush();
    else this.#timer ??= setTimeout(() => this.flush(), REPORT_MS);
  }
}

function emptyReport(): {
  begun: RangeJson[];
  failed: RowReport['failed'][number][];
  answers: Answer[];
  bytes: number;
} {
  return { begun: [], failed: [], answers: [], bytes: 0 };
}

/** A function may throw anything, even an object that has no text. */
function textOf(error: unknown): string {
  try {
    return String(errorText(error)).slice(0, ERROR_LENGTH_MAX);
  } catch {
    return 'an error without a text';
  }
}
