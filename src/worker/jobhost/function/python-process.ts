/**
 * PythonProcess: an interpreter that has imported the function of a job, and the thread's side of polarisd/callee/.
 *
 * Messages are frames on descriptor 3, so stdout and stderr belong to the function. Descriptor 4 is a PythonFile.
 *
 * The process stays in the process group of its host, and its mark begins with that of its thread, so it ends with
 * either of them at the latest.
 *
 * Invariant: `ended` resolves when neither the process nor anything that it started runs, and all its messages are
 * passed on.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { constants } from 'node:os';
import type { Duplex } from 'node:stream';
import { isDeepStrictEqual } from 'node:util';
import { errorText } from '../../../base/errors.ts';
import { LineSplitter } from '../protocol/log-lines.ts';
import { memoryAdvice } from '../protocol/memory-errors.ts';
import { watchMemory } from '../protocol/memory-watch.ts';
import { nodeStop } from '../protocol/node-stop.ts';
import { lowerProgram } from '../protocol/priority.ts';
import { proportionalMb, residentMb } from '../protocol/processes.ts';
import {
  drainPipes,
  endStarted,
  killTree,
  MARK_VARIABLE,
  type SeenProcess,
  seenBelow,
  terminateTree,
  treeEnded,
} from '../protocol/started-processes.ts';
import { PythonFile } from './python-file.ts';
import { BadFrame, FrameReader, frameOf, NO_ANSWER } from './python-pipe.ts';

/** Last lines of stderr that explain why a command has ended before the import. */
const TAIL_LINES = 4;
/** A command that waits for Python, such as `uv run`, exits with this plus the number of the signal that ended it. */
const SIGNAL_EXIT_BASE = 128;

export interface PythonOptions {
  readonly command: readonly string[];
  readonly directory: string;
  /** These override the environment of the thread. */
  readonly variables?: Readonly<NodeJS.ProcessEnv> | undefined;
  /** Resident memory of the process and all that it has started. Pages that they share count once. */
  readonly memoryMb: number;
  /** The buffers are valid only during this call. It may throw, which ends the process. */
  readonly frame: (header: string, buffers: Buffer) => void;
  readonly output: (source: 'stdout' | 'stderr', bytes: Buffer) => void;
}

interface Started extends Pick<Command, 'command'> {
  readonly environment: NodeJS.ProcessEnv;
  readonly child: ChildProcess;
  readonly file: PythonFile;
  readonly mark: string;
}

type Command = Pick<PythonOptions, 'command' | 'directory' | 'variables'>;

/** This process waits for its setup message, and has run no job code. */
let ahead: Started | undefined;

/**
 * Starts the process that the next PythonProcess of this thread takes, unless one is waiting.
 * @throws errors of the disk
 */
export function startAhead(command: Command): void {
  ahead = takeAhead(command);
  if (ahead !== undefined) return;
  ahead = start(command);
  // A process that has failed is not taken, and the one that replaces it reports the error.
  ahead.child.on('error', () => {});
}

/** Returns the waiting process if it runs the wanted interpreter. Otherwise, or without `wanted`, kills it. */
export function takeAhead(wanted?: Command): Started | undefined {
  const taken = ahead;
  ahead = undefined;
  if (taken === undefined) return undefined;
  // Ignore the last two words, the main file and the package folder, which are equivalent for all jobs.
  const isSame = isDeepStrictEqual(taken.command.slice(0, -2), wanted?.command.slice(0, -2));
  if (isSame && runningPid(taken.child) !== null) return taken;
  taken.child.kill('SIGKILL');
  taken.file.close();
  return undefined;
}

function start({ command, directory, variables }: Command): Started {
  const [program = '', ...args] = command;
  const environment = { ...process.env, ...variables };
  const file = new PythonFile(directory);
  const mark = `${process.env[MARK_VARIABLE] ?? ''}python-${randomUUID()}/`;
  const child = spawn(program, args, {
    cwd: directory,
    env: { ...environment, [MARK_VARIABLE]: mark },
    stdio: ['ignore', 'pipe', 'pipe', 'pipe', file.descriptor],
  });
  lowerProgram(child);
  return { child, file, mark, command, environment };
}

function runningPid({ pid, exitCode, signalCode }: ChildProcess): number | null {
  return exitCode === null && signalCode === null ? (pid ?? null) : null;
}

export class PythonProcess {
  /** Resolves with the cause of the exit, such as `killed by SIGSEGV`. */
  readonly ended: Promise<string>;
  /** The thread has set these variables after the start of the process, which gets them with its setup. */
  readonly laterVariables: NodeJS.ProcessEnv;
  /** The owner of the process closes this file after `ended`. */
  readonly file: PythonFile;
  readonly #options: PythonOptions;
  readonly #child: ChildProcess;
  readonly #channel: Duplex | undefined;
  readonly #mark: string;
  readonly #tail: string[] = [];
  /** Null after a frame that was refused, since what follows could be taken for the answers of other calls. */
  #frames: FrameReader | null;
  /** Why the process was killed, if it was. */
  #killed: string | null = null;
  /** The process's descendants at the time it was signalled. */
  #seen: readonly SeenProcess[] = [];
  /** Kills the process at the end of its grace. */
  #graceTimer: NodeJS.Timeout | undefined;

  /** @throws errors of the disk */
  constructor(options: PythonOptions) {
    const { child, file, mark, environment } = takeAhead(options) ?? start(options);
    this.laterVariables = Object.fromEntries(
      Object.entries({ ...process.env, ...options.variables }).filter(([name, one]) => one !== environment[name]),
    );
    this.#options = options;
    this.#child = child;
    this.file = file;
    this.#mark = mark;
    this.#frames = new FrameReader(options.frame, file);
    // A child has no `stdio` if the system ran out of file descriptors.
    this.#channel = this.#child.stdio?.[3] as Duplex | undefined;
    this.#channel?.on('data', (bytes: Buffer) => this.#receive(bytes)).on('error', () => {});
    this.ended = this.#watch();
  }

  /** The last lines of stderr. They are whole, so that secrets in them can be masked. */
  get tail(): string {
    return this.#tail.join('\n');
  }

  /** The buffers must not change afterwards. */
  send(json: string, buffers: readonly Uint8Array[] = [], hasSpool = false): void {
    const position = hasSpool ? this.file.write(buffers) : undefined;
    this.#channel?.cork();
    for (const part of frameOf(json, buffers, position)) this.#channel?.write(part);
    this.#channel?.uncork();
  }

  /**
   * Lets Python exit by itself within the grace.
   * @param isBusy whether calls are in progress, which SIGTERM interrupts
   */
  end(isBusy: boolean): void {
    const pid = runningPid(this.#child);
    if (pid === null || this.#graceTimer !== undefined) return;
    if (isBusy) this.#seen = terminateTree(pid);
    const { graceMs } = nodeStop;
    // Send a message too, since the function may have replaced the signal handler.
    const sendEnd = (): void => this.send(JSON.stringify({ type: 'end', graceMs }));
    // Python may have answered the signal and exited already. The write would then fail, and close the channel with the
    // answers unread. So it waits for two turns of the event loop, between which the channel is polled.
    if (isBusy) setImmediate(() => setImmediate(sendEnd));
    else sendEnd();
    this.#graceTimer = setTimeout(() => {
      const cause = `Python did not exit within the ${graceMs} ms of --stop-grace-ms, and was killed`;
      if (runningPid(this.#child) !== null)
        this.#options.output('stderr', Buffer.from(`${cause}; its files may be incomplete\n`));
      this.kill(cause);
    }, graceMs);
  }

  kill(cause: string): void {
    const pid = runningPid(this.#child);
    this.#killed ??= cause;
    if (pid === null) return;
    this.#seen = [...this.#seen, ...seenBelow(pid)];
    killTree(pid);
    this.#child.kill('SIGKILL');
  }

  async #watch(): Promise<string> {
    const child = this.#child;
    const closed = new Promise((done) => child.once('close', done));
    const splitter = new LineSplitter((line) => this.#addToTail(line));
    child.stderr?.on('data', (bytes: Buffer) => splitter.write(bytes));
    for (const source of ['stdout', 'stderr'] as const) {
      child[source]?.on('data', (bytes: Buffer) => this.#options.output(source, bytes)).on('error', () => {});
    }
    const endMemoryWatch = watchMemory(() => this.#checkMemory());
    const cause = await once(child, 'exit').then(
      ([code, signal]) => exitCause(code, signal),
      (thrown: NodeJS.ErrnoException) => (thrown.code === 'ENOENT' ? 'not found on this node' : errorText(thrown)),
    );
    endMemoryWatch();
    const killed = this.#killed;
    if (this.#seen.length > 0) await treeEnded(child.pid ?? 0, this.#seen, () => this.#killed !== null);
    clearTimeout(this.#graceTimer);
    await endStarted([this.#mark], this.#seen);
    // A process that has cleared its environment may keep the pipes open.
    await drainPipes(child.stdio ?? [], closed);
    splitter.end();
    return killed ?? cause;
  }

  #addToTail(line: string): void {
    if (line.trim() !== '' && this.#tail.push(line.trim()) > TAIL_LINES) this.#tail.shift();
  }

  #receive(bytes: Buffer): void {
    try {
      this.#frames?.write(bytes);
    } catch (thrown) {
      this.#frames = null;
      this.kill(thrown instanceof BadFrame ? thrown.message : `${NO_ANSWER} (${(thrown as Error).name})`);
      this.#channel?.destroy();
    }
  }

  #checkMemory(): number {
    const { pid } = this.#child;
    if (pid === undefined) return 0;
    const { memoryMb } = this.#options;
    let usedMb = Number.POSITIVE_INFINITY;
    // The first measure is a cheap upper bound. The exact one is repeated, since a process that ends meanwhile shifts
    // its share of the shared pages to the others.
    for (const sizeOf of [residentMb, proportionalMb, proportionalMb]) {
      if (usedMb > memoryMb)
        usedMb = seenBelow(pid).reduce((sum, one) => sum + (sizeOf(one.pid) ?? 0), sizeOf(pid) ?? 0);
    }
    if (usedMb > memoryMb) this.kill(`it used more than ${memoryMb} MB; ${memoryAdvice({ heapMb: memoryMb })}`);
    return memoryMb - usedMb;
  }
}

function exitCause(code: number | null, signal: string | null): string {
  if (code === null) return `killed by ${signal}`;
  const named = Object.entries(constants.signals).find(([, number]) => number === code - SIGNAL_EXIT_BASE);
  return named === undefined ? `exit ${code}` : `exit ${code}, as after ${named[0]}`;
}
