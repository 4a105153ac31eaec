/**
 * LineProgram: a program that stays, and answers each line on its stdin with one on its stdout.
 *
 * It has the mark of its thread in its environment, so it ends with that thread at the latest.
 *
 * Invariant: a program that writes a line that nothing has asked for is ended, since its later answers would go to other rows.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import { setPriority } from 'node:os';
import { errorText } from '../../../src/base/errors.ts';
import { HOST_NICE, PIPES_CLOSE_MS } from '../../../src/base/limits.ts';
import { MIB } from '../../../src/base/units.ts';
import { LineSplitter } from '../../../src/jobhost/protocol/log-lines.ts';
import { killTree } from '../../../src/jobhost/protocol/started-processes.ts';

/** Of one answer. It becomes one string, and is parsed beside it. */
const ANSWER_LINE_BYTES_MAX = 128 * MIB;

/** Another row would not help. */
export class NotStarted extends Error {}

export class LineProgram {
  /** Gets the lines of stderr. */
  log: (line: string) => void = () => {};
  readonly #child: ChildProcessWithoutNullStreams;
  #waiting: { resolve(line: string): void; reject(error: Error): void } | null = null;
  #end: Error | null = null;
  #lastError = '';
  /** Of the line that is arriving. */
  #pieces: Buffer[] = [];
  #pieceBytes = 0;

  constructor([program = '', ...args]: readonly string[], cwd: string | undefined) {
    // Python would keep its answer in a buffer, and both sides would wait.
    const child = spawn(program, args, { cwd, env: { PYTHONUNBUFFERED: '1', ...process.env } });
    this.#child = child;
    try {
      // The host of a backfill may have the priority of its node.
      if (child.pid !== undefined) setPriority(child.pid, HOST_NICE);
    } catch {
      // It has ended, or its priority is lower already.
    }
    const errors = new LineSplitter((line) => {
      if (line.trim() !== '') this.#lastError = line.trim();
      this.log(line);
    });
    child.on('error', (thrown) => this.#fail(new NotStarted(`${program} cannot be started: ${errorText(thrown)}`)));
    child.stdin?.on('error', () => {});
    child.stdout?.on('data', (bytes: Buffer) => this.#receive(bytes));
    child.stderr?.on('data', (bytes: Buffer) => errors.write(bytes));
    const ended = (code: number | null, signal: string | null) => {
      errors.end();
      const cause = code === null ? `was killed by ${signal}` : `ended with exit ${code}`;
      this.#fail(new Error([`${program} ${cause} before its answer`, this.#lastError].filter(Boolean).join(': ')));
    };
    child.once('close', ended);
    // What it has started may keep the pipes open.
    child.once('exit', (code, signal) => setTimeout(ended, PIPES_CLOSE_MS, code, signal).unref());
    child.unref();
    for (const stream of [child.stdin, child.stderr]) (stream as Socket | undefined)?.unref();
  }

  get isOver(): boolean {
    return this.#end !== null || this.#child.exitCode !== null || this.#child.signalCode !== null;
  }

  /** @throws NotStarted; Error with the cause if the program ends first */
  ask(line: string): Promise<string> {
    if (this.#end !== null) return Promise.reject(this.#end);
    this.#lastError = '';
    return new Promise((resolve, reject) => {
      this.#waiting = { resolve, reject };
      this.#child.stdin?.write(`${line}\n`);
    });
  }

  kill(why = 'the program was ended'): void {
    const { pid, exitCode, signalCode } = this.#child;
    this.#fail(new Error(why));
    if (pid === undefined || exitCode !== null || signalCode !== null) return;
    killTree(pid);
    this.#child.kill('SIGKILL');
  }

  #fail(error: Error): void {
    this.#end ??= error;
    this.#waiting?.reject(this.#end);
    this.#waiting = null;
    this.#pieces = [];
  }

  #receive(bytes: Buffer): void {
    const waiting = this.#waiting;
    const end = bytes.indexOf('\n');
    if (waiting === null || (end >= 0 && end < bytes.length - 1)) {
      return this.kill('the program wrote more than one line to stdout for a line of rows; print to stderr');
    }
    this.#pieces.push(bytes);
    this.#pieceBytes += bytes.length;
    if (this.#pieceBytes > ANSWER_LINE_BYTES_MAX)
      return this.kill(`an answer has more than ${ANSWER_LINE_BYTES_MAX / MIB} MiB`);
    if (end < 0) return;
    waiting.resolve(Buffer.concat(this.#pieces).toString().trim());
    [this.#pieces, this.#pieceBytes, this.#waiting] = [[], 0, null];
  }
}
