/**
 * RecordedMapper: sits between p-map and the user's mapper. It replays a row's answer, or else calls the mapper and
 * records the answer.
 *
 * Invariants:
 * - An answer is encoded before the script sees it.
 * - An answer that follows a stop signal is not recorded, except with at-most-once delivery.
 * - An answer is recorded only after the row's writes to the mapper's streams are flushed.
 */
import { hash, randomUUID } from 'node:crypto';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { errorText, PolarisError } from '../../base/errors.ts';
import { decodeAnswer, encodeAnswer, mapSkip, mapStop, restoresRow, withOwnSymbols } from './answer-codec.ts';
import { classNameOf, Digester } from './digests.ts';
import { classesOf, identityOf, pathFinder } from './identity.ts';
import { programKind } from './link.ts';
import { leavesOf } from './mentions.ts';
import { Mutations } from './mutations.ts';
import type { Mapper, ResumableOptions } from './options.ts';
import { RERUN_VARIABLE, UNCERTAIN, UNRECORDED } from './protocol.ts';
import { Reach } from './reach.ts';
import { Recorder } from './recorder.ts';
import { RejectedRow } from './rows.ts';
import { type CallSite, setupAt } from './setup.ts';
import { stopSignals } from './stop-signals.ts';
import { checkedRerun, sayOnce } from './terminal.ts';

const ERROR_LENGTH_MAX = 500;
/** The delay before the second attempt. It doubles with each further one, as that of a job does. */
const BACKOFF_MS = 500;
/** The words through which a mapper may reach the command line, without any digest showing it. */
const ARGUMENT_READERS = ['argv', 'parseArgs'];

/** An earlier run has left this at-most-once row without an answer. That does not stop the other rows. */
export class UncertainRow extends PolarisError {}

export class RecordedMapper<Row> {
  readonly opened: Promise<void>;
  readonly #call: Mapper<Row, unknown>;
  readonly #options: ResumableOptions<Row>;
  readonly #total: number | null;
  readonly #title: string;
  readonly #keyOf: (row: Row, index: number) => unknown;
  readonly #mutations: Mutations;
  readonly #recorder: Recorder;
  readonly #pathsOf = pathFinder();
  readonly #classes = new WeakSet<object>();

  #runningCount = 0;
  #doneCount = 0;
  /** No row from this index on begins, since an earlier one has returned `mapStop`. */
  #end = Infinity;
  #firstUndone = Infinity;
  #isStopped = false;

  /** @param call calls the mapper. @param rows null for a lazy call. @throws PolarisError BAD_DATA */
  constructor(
    {
      mapper,
      call,
      caller,
    }: { readonly mapper: Mapper<Row, unknown>; readonly call: Mapper<Row, unknown>; readonly caller: CallSite | null },
    rows: readonly Row[] | null,
    options: ResumableOptions<Row>,
    failed: (error: unknown) => void,
  ) {
    const {
      name = null,
      rate = null,
      progress = null,
      delivery = 'at-least-once',
      concurrency = Infinity,
      key,
    } = options;
    const reach = new Reach(mapper);
    const program = programKind(delivery === 'at-most-once');
    const digester = new Digester();
    this.#call = call;
    this.#options = options;
    this.#total = rows?.length ?? null;
    this.#keyOf = (row, index) => {
      if (row instanceof RejectedRow) return [index, 'rejected'];
      return key !== undefined ? key(row, index) : mapper.length === 1 ? row : [row, index];
    };
    const clients =
      rows !== null && rows.length > 1
        ? digester.ignoreClients(this.#keyOf(rows[0]!, 0), this.#keyOf(rows.at(-1)!, rows.length - 1))
        : [];
    const identity = identityOf(mapper, reach, caller?.path ?? null, clients, rows?.slice(0, 1), () => setupAt(caller));
    this.#title = identity.title;
    this.#mutations = new Mutations(mapper, reach, clients, rows?.slice(0, 1));
    const digests = Buffer.from(this.#linesOf(rows ?? [], 0, digester).join('\n'), 'latin1');
    const request = {
      type: 'open',
      ...identity,
      settings: { ...identity.settings, ...classesOf(rows ?? []) },
      rows: rows === null ? '' : hash('sha256', digests),
      rowFiles: rows?.flatMap((row, at) => this.#pathsOf(row).map((path) => [at, path] as const)) ?? [],
      outputs: this.#mutations.outputs,
      total: this.#total,
      width: Math.min(concurrency, rows?.length ?? options.buffersize!),
      script: JSON.stringify(process.argv[1] === undefined ? process.execArgv : process.argv.slice(1)),
      pid: process.pid,
      program,
      canAsk: program !== 'server' && process.stderr.isTTY === true && process.stdin.isTTY === true,
      readsArguments: reach.objects.has(mapper) || ARGUMENT_READERS.some((word) => reach.words.has(word)),
      trustsOrder: false,
      name,
      delivery,
      rate,
      progress,
      hasBar: progress ?? process.stderr.isTTY === true,
      rerun: checkedRerun(process.env[RERUN_VARIABLE], RERUN_VARIABLE) ?? checkedRerun(options.rerun, 'rerun'),
    } as const;
    this.#recorder = new Recorder(request, { failed, mutated: (isLast) => this.#mutations.names(isLast) });
    this.opened = this.#recorder.open(digests, rows ?? []);
  }

  /** @throws the error of the row's last attempt */
  async map(row: Row, index: number): Promise<unknown> {
    const recorder = this.#recorder;
    const number =
      this.#total === null
        ? recorder.add(this.#linesOf([row], index)[0]!, classesOf([row], this.#classes), () => this.#pathsOf(row))
        : index;
    this.#runningCount++;
    try {
      for (let attempt = 1; ; ) {
        const admitted = recorder.admit(number);
        if (admitted !== null) await admitted;
        if (this.#isStopped || index > this.#end) return mapSkip;
        if (recorder.replayed.has(number)) {
          const replayed = this.#replay(number, row);
          if (replayed === null) continue;
          this.#reportFiles(number, replayed.answer);
          return this.#done(replayed.answer, index);
        }
        try {
          const isWatched = stopSignals.watch();
          const answer = withOwnSymbols(await this.#mutations.around(number, row, () => this.#call(row, index)));
          const bytes = this.#encode(number, row, answer);
          const flushed = this.#mutations.flushStreams();
          if (flushed !== null) await flushed;
          // Yield to the event loop, so that a signal that killed the row's subprocess reaches its listeners first.
          if (isWatched) await nextTurn().then(nextTurn);
          // Record an at-most-once row even after a stop signal, since it cannot run again.
          if (!stopSignals.hasCome || this.#options.delivery === 'at-most-once') recorder.answered(number, bytes);
          return this.#done(answer, index);
        } catch (thrown) {
          const isFinal = attempt++ >= (this.#options.attempts ?? 1);
          this.#mutations.failed(number);
          recorder.failed(number, textOf(thrown), isFinal);
          if (isFinal) throw thrown;
          await sleep(BACKOFF_MS * Math.min(2 ** (attempt - 2), 60));
        }
      }
    } catch (thrown) {
      this.#firstUndone = Math.min(this.#firstUndone, index);
      throw thrown;
    } finally {
      if (--this.#runningCount === 0 && (this.#isStopped || this.#doneCount === this.#total)) void this.close(false);
    }
  }

  /** As in `Recorder`. */
  filesChecked(): Promise<void> | null {
    return this.#recorder.filesChecked();
  }

  /** Stops starting rows. Unless the result is complete, the call stays open for the rows in progress. */
  async close(isWhole: boolean): Promise<void> {
    this.#isStopped = true;
    this.#recorder.stop();
    if (!isWhole && this.#runningCount > 0) return this.#recorder.flush();
    const isCutShort = this.#end < Infinity;
    const hasAll = this.#firstUndone === Infinity || this.#firstUndone > this.#end;
    await this.#recorder.close({ isComplete: hasAll && (isWhole || this.#doneCount === this.#total), isCutShort });
  }

  #done(answer: unknown, index: number): unknown {
    this.#doneCount++;
    if (answer === mapStop) this.#end = Math.min(this.#end, index);
    return answer;
  }

  /** Returns one digest per row. An unreadable value, such as a client, is harmless if all rows share it. */
  #linesOf(rows: readonly Row[], first: number, digester = new Digester()): string[] {
    let sharedCount = 0;
    const lines = rows.map((row, at) => {
      if (at === 1) sharedCount = digester.opaque.size;
      return digester.opaque.size > sharedCount ? '' : digester.line(this.#keyOf(row, first + at));
    });
    const opaque = [...digester.opaque][sharedCount];
    if (opaque === undefined) return lines;
    const why = `${this.#title}: its rows have a ${classNameOf(opaque)} that cannot be compared, so the next run would not recognize them`;
    const advice = 'Pass key, a function that returns what identifies a row';
    if (this.#options.name !== undefined || this.#options.delivery === 'at-most-once')
      throw new PolarisError('BAD_DATA', `${why}. ${advice}`);
    sayOnce(`rows ${this.#title}`, `${why}, and runs them all. ${advice}`);
    return rows.map(() => `u${randomUUID()}`);
  }

  #encode(number: number, row: Row, answer: unknown): Uint8Array | number {
    let bytes: Uint8Array | null = null;
    try {
      bytes = encodeAnswer(answer, row);
    } catch (thrown) {
      const why = `the answer of row ${number} cannot be recorded: ${textOf(thrown).replace(/\.$/, '')}`;
      sayOnce(
        `answer ${this.#title}`,
        `${this.#title}: ${why}. After a crash, such answers are lost. Return plain data`,
      );
    }
    this.#mutations.ended(number, row, restoresRow(bytes, row));
    return bytes ?? UNRECORDED;
  }

  #reportFiles(number: number, answer: unknown): void {
    for (const leaf of leavesOf(answer)) {
      if (typeof leaf === 'string') for (const path of this.#pathsOf(leaf)) this.#recorder.addAnswerFile(number, path);
    }
  }

  /** Returns null if the row must run again. @throws UncertainRow */
  #replay(number: number, row: Row): { readonly answer: unknown } | null {
    const recorded = this.#recorder.replayed.get(number)!;
    this.#recorder.replayed.delete(number);
    let why = 'was not recorded';
    try {
      if (typeof recorded !== 'number') return { answer: decodeAnswer(recorded, row) };
    } catch (thrown) {
      why = `cannot be loaded (${errorText(thrown)})`;
    }
    if (this.#options.delivery === 'at-most-once') {
      const state =
        recorded === UNCERTAIN
          ? 'may have had its effect in an earlier run, so it is not repeated'
          : `is done and is not repeated, but its answer ${why}`;
      throw new UncertainRow(
        'FAILED_RANGES',
        `row ${number} of ${this.#title} ${state}. With returnErrors the loop goes on`,
      );
    }
    sayOnce(`replay ${this.#title}`, `${this.#title}: the answer of row ${number} ${why}, so such rows run again`);
    return null;
  }
}

/** Formats any thrown value, even an object that cannot be converted to a string. */
function textOf(error: unknown): string {
  try {
    return String(errorText(error)).slice(0, ERROR_LENGTH_MAX);
  } catch {
    return 'an error without a text';
  }
}
