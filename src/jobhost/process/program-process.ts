/**
 * ProgramProcess: a process with the command of a job, its output and its end.
 *
 * It leads a process group, so that everything it starts can be killed with it. On file descriptor 3 it can write lines
 * about its progress.
 *
 * Invariants: `closed` is called once, when the process has ended, no process of its group runs, and its output is read.
 * Unless it succeeded, nothing that it started runs by then.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import type { EventEmitter } from 'node:events';
import { closeSync, existsSync } from 'node:fs';
import { isAbsolute, resolve } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { StringDecoder } from 'node:string_decoder';
import { decodeCut } from '../../base/cut-text.ts';
import { errorText } from '../../base/errors.ts';
import { PIPES_CLOSE_MS, TERMINATE_GRACE_MS } from '../../base/limits.ts';
import { NonRetryableError } from '../../base/non-retryable.ts';
import { ownSecrets } from '../../secrets/job-secrets.ts';
import { MaskedStream } from '../../secrets/mask.ts';
import type { CodeFolder } from '../protocol/code-folder.ts';
import type { JobLine } from '../protocol/host-messages.ts';
import { captureOutput, LineSplitter } from '../protocol/log-lines.ts';
import { lowerSession } from '../protocol/priority.ts';
import type { ProgramRecords } from '../protocol/process-records.ts';
import { signalGroup } from '../protocol/processes.ts';
import { endStarted, killTree, MARK_VARIABLE, type SeenProcess, seenBelow } from '../protocol/started-processes.ts';
import { type OutputPipe, openPipe } from './output-pipes.ts';
import type { ProgramCommand } from './program-command.ts';

/** End of a program's stderr that becomes part of the error. It fits into ERROR_TEXT_MAX, which would cut off the last lines. */
export const EXEC_STDERR_TAIL_BYTES = 1_000;

const PROGRESS_FD = 3;
const KILLED = { exitCode: null, signalCode: 'SIGKILL' } as const;

export interface ProgramProcessOptions {
  readonly command: ProgramCommand;
  /** Of a job with sent code, where the program runs. */
  readonly folder?: CodeFolder | undefined;
  readonly records: ProgramRecords;
  /** Of the processes that it starts. */
  readonly mark: string;
  /** Whether it reads lines that are written to `stdin`. */
  readonly isAsked: boolean;
  /** Whether it can open its stdout and stderr by path. */
  readonly hasPipes?: boolean;
  /** After a success, it ends only when no process of its group has its stdout or stderr open, as in `tee >(gzip > copy.gz)`. */
  readonly awaitsChildren?: boolean;
  readonly line: (source: JobLine['source'], line: string, dropped: number) => void;
  /** Takes its stdout, which then is not a part of the log. */
  readonly stdout?: (chunk: Buffer) => void;
  /** A line on file descriptor 3; null: it has no such descriptor. */
  readonly progress: ((line: string) => void) | null;
  readonly closed: (end: ProgramEnd) => void;
  /** It cannot be killed, so the host must end. */
  readonly stuck: (reason: string) => void;
}

export interface ProgramEnd {
  /** Null if a signal ended it, or it could not be started. */
  readonly code: number | null;
  /** Exit code or signal, and the end of stderr; or why it could not be started. */
  readonly cause: string;
  /** It ran, and `cause` has nothing from stderr. */
  readonly isSilent?: boolean;
}

/** What every program inherits from the node. Read once: a copy of `process.env` costs a tenth of a start. */
const INHERITED = { ...process.env };

export class ProgramProcess {
  readonly #options: ProgramProcessOptions;
  readonly #child: ChildProcess;
  readonly #outputs: Readonly<Record<'stdout' | 'stderr', Readable | null>>;
  #stderrTail: Buffer = Buffer.alloc(0);
  #readError: Error | null = null;
  #killTimer: NodeJS.Timeout | null = null;
  #pipesTimer: NodeJS.Timeout | null = null;
  #wasStopped = false;
  #hasExited = false;
  #wereChildrenKilled = false;
  /** It has succeeded, and processes of its group still work. */
  #isAwaitingChildren = false;
  /** What it had started when it was told to stop. */
  #seen: readonly SeenProcess[] = [];
  /** Pending while processes that it left behind are ended. */
  #leftEnded: Promise<void> | null = null;
  #isClosed = false;
  /** Gives up its record. */
  #forget: () => void = () => {};

  /** @throws when the system refuses the command at once */
  constructor(options: ProgramProcessOptions) {
    this.#options = options;
    const { program } = options.command;
    const cwd = options.folder?.enter(options.command.cwd) ?? options.command.cwd;
    const pipes = options.hasPipes === true ? [openPipe(), openPipe()] : [null, null];
    try {
      this.#child = start(options, cwd, pipes);
    } finally {
      // If the program did not start, each reader now finds its end and closes.
      for (const pipe of pipes) if (pipe !== null) closeSync(pipe.writer);
    }
    this.#outputs = { stdout: pipes[0]?.reader ?? this.#child.stdout, stderr: pipes[1]?.reader ?? this.#child.stderr };
    this.#child.once('error', (error: NodeJS.ErrnoException) => {
      if (!this.hasStarted) this.#close({ code: null, cause: spawnFailure(error, program, cwd) });
    });
    // A program that ends does not read the rest.
    this.#child.stdin?.on('error', () => {});
    if (this.#child.pid === undefined) return;
    this.#listen();
    lowerSession(this.#child.pid);
  }

  get hasStarted(): boolean {
    return this.#child.pid !== undefined;
  }

  get hasExited(): boolean {
    return this.#hasExited;
  }

  /** Null when it could not be started, or is not asked. */
  get stdin(): Writable | null {
    return this.#child.stdin ?? null;
  }

  /** Asks the program to end, and remembers what it has started by then. */
  stop(): void {
    const { pid } = this.#child;
    this.#wasStopped = true;
    if (pid === undefined || this.#isClosed) return;
    if (this.#isAwaitingChildren) return this.#endGroup(false);
    this.#seen = seenBelow(pid);
    signalGroup(pid, 'SIGTERM');
  }

  kill(): void {
    const { pid } = this.#child;
    this.#wasStopped = true;
    if (pid === undefined || this.#isClosed) return;
    if (this.#isAwaitingChildren) this.#endGroup(false);
    else killTree(pid);
    this.#killTimer ??= setTimeout(() => {
      this.#options.stuck('job host was ended: one of its programs could not be killed');
    }, TERMINATE_GRACE_MS + PIPES_CLOSE_MS);
  }

  #listen(): void {
    const child = this.#child;
    const { line, stdout, progress, records, mark } = this.#options;
    const { mask } = ownSecrets();
    const outputs = this.#outputs;
    if (stdout !== undefined) outputs.stdout?.on('data', stdout).on('error', (error) => (this.#readError = error));
    const captures = (stdout === undefined ? (['stdout', 'stderr'] as const) : (['stderr'] as const)).map((source) => {
      const stream = outputs[source];
      return stream === null ? () => {} : captureOutput(stream, (text, dropped) => line(source, text, dropped), mask);
    });
    const [decoder, stderr] = [new StringDecoder('utf8'), new MaskedStream(mask)];
    outputs.stderr?.on('data', (bytes: Buffer) => this.#addToTail(stderr.write(decoder.write(bytes))));
    const splitter = progress === null ? null : new LineSplitter(progress);
    const answers = child.stdio[PROGRESS_FD] as Readable | undefined;
    answers?.on('data', (bytes: Buffer) => splitter?.write(bytes)).on('error', () => {});
    child.once('exit', (code) => this.#exited(code));
    afterClose([child, outputs.stdout, outputs.stderr], () => {
      if (this.#isAwaitingChildren) this.#endGroup(true);
      const { exitCode: code, signalCode: signal } = this.#wereChildrenKilled ? KILLED : child;
      splitter?.end();
      for (const end of captures) end();
      this.#addToTail(stderr.end());
      const cause = [signal === null ? `exit ${code}` : `killed by ${signal}`, decodeCut(this.#stderrTail).trim()];
      const end =
        this.#readError === null
          ? { code, cause: cause.filter((part) => part !== '').join(': '), isSilent: cause[1] === '' }
          : { code: null, cause: `its stdout cannot be read: ${errorText(this.#readError)}` };
      if (this.#leftEnded === null) this.#close(end);
      else void this.#leftEnded.then(() => this.#close(end));
    });
    try {
      this.#forget = records.add(child.pid ?? 0, mark);
    } catch (thrown) {
      // Without a record the program would survive a crash of the node.
      line('log', errorText(thrown), 0);
      signalGroup(child.pid ?? 0, 'SIGKILL');
    }
  }

  #addToTail(text: string): void {
    this.#stderrTail = Buffer.concat([this.#stderrTail, Buffer.from(text)]).subarray(-EXEC_STDERR_TAIL_BYTES);
  }

  #exited(code: number | null): void {
    const { pid = 0 } = this.#child;
    this.#hasExited = true;
    const hasSucceeded = code === 0 && !this.#wasStopped;
    this.#isAwaitingChildren = hasSucceeded && this.#options.awaitsChildren === true && signalGroup(pid, 0);
    if (this.#isAwaitingChildren) this.#awaitChildren(pid, true);
    else this.#endGroup(hasSucceeded);
  }

  /** The pipes close with the last of them, unless a service in another session has them too. */
  #awaitChildren(group: number, isFirst: boolean): void {
    this.#pipesTimer = setTimeout(() => {
      if (!signalGroup(group, 0)) return this.#endGroup(true);
      if (isFirst) this.#options.line('log', 'the program has ended, but processes that it started still run', 0);
      this.#awaitChildren(group, false);
    }, PIPES_CLOSE_MS);
  }

  #endGroup(hasSucceeded: boolean): void {
    const { pid = 0 } = this.#child;
    this.#wereChildrenKilled = this.#isAwaitingChildren && !hasSucceeded;
    this.#isAwaitingChildren = false;
    if (this.#pipesTimer !== null) clearTimeout(this.#pipesTimer);
    // Processes that it left in its group would keep the pipes open and work beyond the lease.
    signalGroup(pid, 'SIGKILL');
    // After a success, a process with a session of its own is a service that was started on purpose.
    if (!hasSucceeded) this.#leftEnded = endStarted([this.#options.mark], this.#seen);
    // A host that was busy meanwhile first reads what the program has left in them.
    this.#pipesTimer = setTimeout(() => setImmediate(() => this.#closePipes()), PIPES_CLOSE_MS);
  }

  #closePipes(): void {
    for (const stream of [...this.#child.stdio, ...Object.values(this.#outputs)]) stream?.destroy();
  }

  #close(end: ProgramEnd): void {
    this.#isClosed = true;
    if (this.#killTimer !== null) clearTimeout(this.#killTimer);
    if (this.#pipesTimer !== null) clearTimeout(this.#pipesTimer);
    this.#forget();
    this.#options.closed(end);
  }
}

function start(
  { command: { program, args, env }, mark, isAsked, progress }: ProgramProcessOptions,
  cwd: string | undefined,
  pipes: readonly (OutputPipe | null)[],
): ChildProcess {
  const outputs = pipes.map((pipe) => pipe?.writer ?? 'pipe');
  if (program === '') throw new NonRetryableError('the name of the program is empty');
  try {
    return spawn(program, args, {
      detached: true,
      cwd,
      env: { ...INHERITED, ...env, [MARK_VARIABLE]: mark },
      stdio: [isAsked ? 'pipe' : 'ignore', ...outputs, ...(progress === null ? [] : (['pipe'] as const))],
    });
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code !== 'E2BIG')
      throw new Error(spawnFailure(thrown as Error, program, cwd));
    const bytes = [...args, ...Object.values(env)].reduce((most, text) => Math.max(most, Buffer.byteLength(text)), 0);
    throw new NonRetryableError(
      `the command is too long for this system, with an argument of ${bytes} bytes; pass the row on stdin instead, with stdin=jsonl`,
    );
  }
}

function afterClose(sources: readonly (EventEmitter | null)[], closed: () => void): void {
  const open = new Set(sources.filter((source) => source !== null));
  for (const source of open) {
    source.once('close', () => {
      open.delete(source);
      if (open.size === 0) closed();
    });
  }
}

function spawnFailure(error: NodeJS.ErrnoException, program: string, cwd: string | undefined): string {
  if (cwd !== undefined && !existsSync(cwd)) return `the directory ${cwd} does not exist on this node`;
  const path = program.includes('/') && !isAbsolute(program) ? resolve(cwd ?? '.', program) : program;
  if (error.code === 'ENOENT') return `program not found on this node: ${path}`;
  if (error.code === 'EACCES') return `program cannot be executed on this node: ${path}`;
  return `program cannot be started: ${errorText(error)}`;
}
