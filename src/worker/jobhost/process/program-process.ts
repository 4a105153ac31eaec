/**
 * ProgramProcess: a process with the command of a job, its output and its end.
 *
 * It leads a process group, so that everything it starts can be killed with it. On file descriptor 3 it can write lines
 * about its progress.
 *
 * Invariants: `closed` is called once, when the process has ended, no process of its group runs, and its output is
 * read. Unless it succeeded, nothing that it started runs by then. After `stop`, all its processes get the grace
 * period, which `kill` ends at once.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import type { EventEmitter } from 'node:events';
import { closeSync, existsSync } from 'node:fs';
import { isAbsolute, resolve } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { StringDecoder } from 'node:string_decoder';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText } from '../../../base/errors.ts';
import { NonRetryableError } from '../../../base/failures/non-retryable.ts';
import { PIPES_CLOSE_MS, TERMINATE_GRACE_MS } from '../../../base/limits.ts';
import { ownSecrets } from '../../../base/secrets/job-secrets.ts';
import { MaskedStream } from '../../../base/secrets/mask.ts';
import { decodeCut } from '../../../base/text/cut-text.ts';
import type { CodeFolder } from '../protocol/code-folder.ts';
import type { JobLine } from '../protocol/host-messages.ts';
import { captureOutput, LineSplitter } from '../protocol/log-lines.ts';
import { nodeStop, wasTerminated } from '../protocol/node-stop.ts';
import { lowerProgram } from '../protocol/priority.ts';
import type { ProgramRecords } from '../protocol/process-records.ts';
import { signalGroup } from '../protocol/processes.ts';
import {
  drainPipes,
  endStarted,
  killTree,
  MARK_VARIABLE,
  type SeenProcess,
  terminateTree,
  treeEnded,
} from '../protocol/started-processes.ts';
import { type OutputPipe, openPipe } from './output-pipes.ts';
import { CHILDREN_WAIT_MS_MAX, childrenFinished } from './program-children.ts';
import type { ProgramCommand } from './program-command.ts';

/**
 * Size of the stderr tail that becomes part of the error. It fits into ERROR_TEXT_MAX, so truncation does not remove
 * the last lines.
 */
export const EXEC_STDERR_TAIL_BYTES = 1_000;

const PROGRESS_FD = 3;
const CHILDREN_KILLED = `its background processes still worked ${CHILDREN_WAIT_MS_MAX / 1_000} s after its end, and were killed; end the script with wait, or start a service with setsid`;
/**
 * If pipes are still open this long after the whole group has exited, a service that the program started holds them.
 */
const OWN_PIPES_CLOSE_MS = 20;

export interface ProgramProcessOptions {
  readonly command: ProgramCommand;
  /** A job with sent code runs its program in this folder. */
  readonly folder?: CodeFolder | undefined;
  readonly records: ProgramRecords;
  /** The processes that the program starts carry this mark. */
  readonly mark: string;
  /** Whether the program gets a pipe as its stdin. */
  readonly isAsked: boolean;
  /**
   * Whether the program can open its stdout and stderr by path. After a success it then ends only when no process of
   * its group has them open, as in `tee >(gzip > copy.gz)`.
   */
  readonly hasPipes?: boolean;
  readonly line: (source: JobLine['source'], line: string, dropped: number) => void;
  /** Receives the program's stdout, which is then not logged. */
  readonly stdout?: (chunk: Buffer) => void;
  /** Receives each line from file descriptor 3. If null, the program gets no such descriptor. */
  readonly progress: ((line: string) => void) | null;
  /**
   * Called when the program has exited by itself, before its verdict (protocol/node-stop.ts). `isGone` means that it
   * succeeded, its group is empty and its pipes are closed. Returns the signal that hurries the verdict, or undefined
   * if a slot is waiting already.
   */
  readonly exited?: ((isGone: boolean) => AbortSignal | undefined) | undefined;
  readonly closed: (end: ProgramEnd) => void;
  /** The program cannot be killed, so the host must end. */
  readonly stuck: (reason: string) => void;
}

export interface ProgramEnd {
  /** The code is null if a signal ended the program, it could not be started, or part of its work is lost. */
  readonly code: number | null;
  /** Exit code or signal, and the end of stderr; or why it could not be started. */
  readonly cause: string;
  /** The program ran, and `cause` has nothing from stderr. */
  readonly isSilent?: boolean;
  /**
   * The program was stopped, killed, or signalled with its node. Many programs then exit with 0, so `code` says
   * nothing.
   */
  readonly isCutOff?: boolean;
}

/** What every program inherits from the node. Read once: a copy of `process.env` costs a tenth of a start. */
const INHERITED = { ...process.env };

export class ProgramProcess {
  readonly #options: ProgramProcessOptions;
  readonly #child: ChildProcess;
  readonly #outputs: Readonly<Record<'stdout' | 'stderr', Readable | null>>;
  #stderrTail: Buffer = Buffer.alloc(0);
  /** Why the program fails whatever its exit code. */
  #loss: string | null = null;
  readonly #startedAt = performance.now();
  /** The program runs, or it has succeeded and processes of its group still work. */
  #isWorking = true;
  #isCutOff = false;
  /** Kills the program at the end of its grace. */
  #graceTimer: NodeJS.Timeout | undefined;
  /** Ends the host if a kill has no effect. */
  #killTimer: NodeJS.Timeout | undefined;
  /** Ends the present wait of `#end` after a stop or a kill. */
  #wake: () => void = () => {};
  /** The program's descendants at the time it was told to stop. */
  #seen: readonly SeenProcess[] = [];
  #isClosed = false;
  /** Frees the program's process record. */
  #forget: () => void = () => {};
  readonly #unlisten: () => void;

  /** @throws when the system refuses the command at once */
  constructor(options: ProgramProcessOptions) {
    this.#options = options;
    const { program } = options.command;
    const cwd = options.folder?.enter(options.command.cwd) ?? options.command.cwd;
    const pipes = options.hasPipes === true ? [openPipe(), openPipe()] : [null, null];
    try {
      this.#child = start(options, cwd, pipes);
    } finally {
      // If the program did not start, each reader now reaches EOF and closes.
      for (const pipe of pipes) if (pipe !== null) closeSync(pipe.writer);
    }
    this.#outputs = { stdout: pipes[0]?.reader ?? this.#child.stdout, stderr: pipes[1]?.reader ?? this.#child.stderr };
    this.#unlisten = nodeStop.listen((step) => step === 'cut-off' && this.stop());
    this.#child.once('error', (error: NodeJS.ErrnoException) => {
      if (!this.hasStarted) this.#close({ code: null, cause: spawnFailure(error, program, cwd) });
    });
    // Ignore write errors, since a program may exit without reading all its input.
    this.#child.stdin?.on('error', () => {});
    if (this.#child.pid === undefined) return;
    this.#listen();
    lowerProgram(this.#child);
  }

  get hasStarted(): boolean {
    return this.#child.pid !== undefined;
  }

  get isWorking(): boolean {
    return this.#isWorking;
  }

  get isCutOff(): boolean {
    return this.#isCutOff;
  }

  /**
   * Whether this host has signalled the program, or has itself received a signal that may also have reached the
   * program.
   */
  get isSignalled(): boolean {
    return this.#isCutOff || nodeStop.wasSignalledSince(this.#startedAt);
  }

  /** The stream is null if the program could not be started, or gets no input. */
  get stdin(): Writable | null {
    return this.#child.stdin ?? null;
  }

  /** Sends SIGTERM to all its processes, and SIGKILL after the grace. A program that has ended keeps its outcome. */
  stop(): void {
    const { pid } = this.#child;
    if (pid === undefined || !this.#isWorking || this.#isCutOff) return;
    this.#seen = terminateTree(pid);
    this.#beginGrace();
  }

  kill(): void {
    const { pid } = this.#child;
    if (pid === undefined || this.#isClosed) return;
    this.#isCutOff = true;
    killTree(pid);
    this.#killTimer ??= setTimeout(() => {
      this.#options.stuck('job host was ended: one of its programs could not be killed');
    }, TERMINATE_GRACE_MS + PIPES_CLOSE_MS);
    this.#wake();
  }

  #beginGrace(): void {
    this.#isCutOff = true;
    this.#graceTimer = setTimeout(() => this.kill(), nodeStop.graceMs);
    this.#wake();
  }

  #listen(): void {
    const child = this.#child;
    const { line, stdout, progress, records, mark } = this.#options;
    const { mask } = ownSecrets();
    const outputs = this.#outputs;
    if (stdout !== undefined)
      outputs.stdout?.on('data', stdout).on('error', (error) => {
        this.#loss = `its stdout cannot be read: ${errorText(error)}`;
      });
    const logged = stdout === undefined ? (['stdout', 'stderr'] as const) : (['stderr'] as const);
    const captures = logged.map(
      (source) =>
        outputs[source] && captureOutput(outputs[source], (text, dropped) => line(source, text, dropped), mask),
    );
    const [decoder, stderr] = [new StringDecoder('utf8'), new MaskedStream(mask)];
    outputs.stderr?.on('data', (bytes: Buffer) => this.#addToTail(stderr.write(decoder.write(bytes))));
    const splitter = progress === null ? null : new LineSplitter(progress);
    const answers = child.stdio[PROGRESS_FD] as Readable | undefined;
    answers?.on('data', (bytes: Buffer) => splitter?.write(bytes)).on('error', () => {});
    const pipesClosed = allClosed([child, outputs.stdout, outputs.stderr]);
    child.once('exit', async (code, signal) => {
      const exit = signal === null ? `exit ${code}` : `killed by ${signal}`;
      await this.#end(code, exit, pipesClosed);
      splitter?.end();
      for (const end of captures) end?.();
      this.#addToTail(stderr.end());
      const tail = decodeCut(this.#stderrTail).trim();
      const end =
        this.#loss === null
          ? { code, cause: tail === '' ? exit : `${exit}: ${tail}`, isSilent: tail === '' }
          : { code: null, cause: this.#loss };
      this.#close({ ...end, isCutOff: this.#isCutOff });
    });
    try {
      this.#forget = records.add(child.pid ?? 0, mark);
    } catch (thrown) {
      // Kill the program, since without a record it would survive a crash of the node.
      line('log', errorText(thrown), 0);
      signalGroup(child.pid ?? 0, 'SIGKILL');
    }
  }

  #addToTail(text: string): void {
    this.#stderrTail = Buffer.concat([this.#stderrTail, Buffer.from(text)]).subarray(-EXEC_STDERR_TAIL_BYTES);
  }

  /**
   * Waits, after the exit of the program, for its other processes as long as they may run, then kills those that are
   * left.
   */
  async #end(code: number | null, exit: string, pipesClosed: Promise<void>): Promise<void> {
    const { pid = 0 } = this.#child;
    if (code === 0 && this.#options.hasPipes === true) await this.#awaitChildren(pid, pipesClosed);
    const pause = async (ms: number) => !this.#isCutOff && (await this.#unlessWoken(sleep(ms, true))) !== null;
    if (code === 0 && !this.#isCutOff && !(await childrenFinished(pid, pause))) this.#loss ??= CHILDREN_KILLED;
    this.#isWorking = false;
    const { exited } = this.#options;
    const isGone = exited !== undefined && code === 0 && !signalGroup(pid, 0) && (await closeSoon(pipesClosed));
    if (!this.#isCutOff) {
      const hurry = exited?.(isGone);
      if (await this.#unlessWoken(nodeStop.wasCutOff(this.#startedAt, wasTerminated(exit), hurry))) this.#beginGrace();
    }
    if (this.#isCutOff) await treeEnded(pid, this.#seen, () => this.#killTimer !== undefined);
    // Kill the rest of the group, which would keep the pipes open and work beyond the lease.
    signalGroup(pid, 'SIGKILL');
    const drained = drainPipes([...this.#child.stdio, ...Object.values(this.#outputs)], pipesClosed);
    // After a success, a process with a session of its own is a service that was started on purpose.
    if (code !== 0 || this.#isCutOff || this.#loss !== null) await endStarted([this.#options.mark], this.#seen);
    await drained;
  }

  /**
   * Waits until the pipes close or the group is empty. The pipes close with the last child, unless a service in another
   * session also holds them.
   */
  async #awaitChildren(group: number, pipesClosed: Promise<void>): Promise<void> {
    if (this.#isCutOff || !signalGroup(group, 0)) return;
    let checks = 0;
    const timer = setInterval(() => {
      if (!signalGroup(group, 0)) this.#wake();
      else if (++checks === 1)
        this.#options.line('log', 'the program has ended, but processes that it started still run', 0);
    }, PIPES_CLOSE_MS);
    await this.#unlessWoken(pipesClosed);
    clearInterval(timer);
  }

  #unlessWoken<T>(wait: Promise<T>): Promise<T | null> {
    return new Promise((resolve) => {
      this.#wake = () => resolve(null);
      void wait.then(resolve);
    });
  }

  #close(end: ProgramEnd): void {
    this.#isClosed = true;
    clearTimeout(this.#graceTimer);
    clearTimeout(this.#killTimer);
    this.#unlisten();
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

function closeSoon(pipesClosed: Promise<void>): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, OWN_PIPES_CLOSE_MS, false);
    void pipesClosed.then(() => {
      clearTimeout(timer);
      resolve(true);
    });
  });
}

async function allClosed(sources: readonly (EventEmitter | null)[]): Promise<void> {
  await Promise.all(sources.map((source) => source && new Promise((closed) => source.once('close', closed))));
}

function spawnFailure(error: NodeJS.ErrnoException, program: string, cwd: string | undefined): string {
  if (cwd !== undefined && !existsSync(cwd)) return `the directory ${cwd} does not exist on this node`;
  const path = program.includes('/') && !isAbsolute(program) ? resolve(cwd ?? '.', program) : program;
  const advice = /\s/.test(program) ? '; to run each row as a command line, write -- sh -c {}' : '';
  if (error.code === 'ENOENT') return `program not found on this node: ${path}${advice}`;
  if (error.code === 'EACCES') return `program cannot be executed on this node: ${path}`;
  return `program cannot be started: ${errorText(error)}${advice}`;
}
