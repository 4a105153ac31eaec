/**
 * Runs a query in a process of its own and enforces its limits.
 *
 * Memory and the size of the result are checked here and not in the process. It is killed when a limit is exceeded or the
 * query is aborted. Like a job host, it has a process record for the next start of the node.
 *
 * Invariant: when the promise settles, the process has ended.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { readFileSync, statSync } from 'node:fs';
import { availableCores } from '../base/available-cores.ts';
import { headOf } from '../base/cut-text.ts';
import { PolarisError } from '../base/errors.ts';
import {
  HOST_MEMORY_CHECK_MS,
  JOB_LOG_LINES_PER_SECOND,
  QUERY_ENGINES_MAX,
  QUERY_ERROR_CHARACTERS_MAX,
} from '../base/limits.ts';
import { KIB } from '../base/units.ts';
import { captureLines } from '../jobhost/protocol/log-lines.ts';
import { removeRecord, writeRecord } from '../jobhost/protocol/process-records.ts';
import { residentMb, signalGroup } from '../jobhost/protocol/processes.ts';
import { refusalOfData } from '../store/disk-room.ts';
import type { EngineOrder, EngineReport } from './engine-messages.ts';

/** A result up to this size is given on any disk: all open queries together take little of the reserve. */
const SMALL_RESULT_BYTES = 64 * KIB;
const NO_SPACE = 'the disk has no room for the result of the query';

/** Limits of one query. */
export interface EngineLimits {
  readonly memoryMb: number;
  readonly resultBytes: number;
}

export interface EngineRun {
  /** Path of the compiled engine-main.js. */
  readonly entry: string;
  readonly recordsDir: string;
  /** Directory of this query, which is the only one that the process writes to. */
  readonly workDir: string;
  /** Path of the Arrow file that the process writes. */
  readonly resultPath: string;
  /** Called at once: the engine is loaded while the tables are written. */
  readonly prepare: () => Promise<Omit<EngineOrder, 'resultPath'>>;
  readonly limits: EngineLimits;
  /** Aborts when the client has disconnected, or with the PolarisError that the query ends with. */
  readonly signal: AbortSignal;
  /** Receives the lines that the engine prints. */
  readonly line: (line: string) => void;
  /** Called when the process has started, for tests. */
  readonly started?: (pid: number) => void;
}

/**
 * Resolves when the result is complete.
 *
 * @throws PolarisError BAD_QUERY, QUERY_TOO_LARGE, QUERY_LOST, NO_QUERY_ENGINE, BLOB_STORE_FULL, and those of the signal and of `prepare`
 */
export function runEngine(run: EngineRun): Promise<void> {
  return new Promise((resolve, reject) => {
    const { signal } = run;
    const child = start(run);
    let outcome: unknown = null;
    /** The first outcome counts; the promise settles when the process has exited. */
    const end = (reached: unknown): void => {
      outcome ??= reached;
      kill(child);
    };
    const cancel = () => {
      const { reason } = signal;
      end(reason instanceof PolarisError ? reason : new PolarisError('QUERY_LOST', 'the client has disconnected'));
    };
    const limitCheck = setInterval(() => {
      const excess = excessOf(child, run);
      const error = excess === null ? refusalOfResult(run.resultPath) : new PolarisError('QUERY_TOO_LARGE', excess);
      if (error !== null) end(error);
    }, HOST_MEMORY_CHECK_MS);
    const finish = (how: string): void => {
      clearInterval(limitCheck);
      signal.removeEventListener('abort', cancel);
      if (child.pid !== undefined) removeRecord(run.recordsDir, child.pid);
      outcome ??= new PolarisError('QUERY_LOST', `the process of the query ${how} before it answered`);
      // The tables may still be written into the directory that the caller removes next.
      prepared.then(() => (outcome === 'done' ? resolve() : reject(outcome)));
    };
    child.on('message', (report) => end(outcomeOf(report as EngineReport, run)));
    child.once('exit', (code, by) => finish(by === null ? `exited with code ${code}` : `was killed by ${by}`));
    child.once('error', (error) => {
      if (child.pid === undefined) finish(`could not be started (${error.message})`);
    });
    signal.addEventListener('abort', cancel, { once: true });
    if (signal.aborted) cancel();
    if (child.pid !== undefined) run.started?.(child.pid);
    const prepared = run.prepare().then((order) => {
      if (child.connected) child.send({ ...order, resultPath: run.resultPath } satisfies EngineOrder, () => {});
    }, end);
  });
}

function start({ entry, recordsDir, workDir, line }: EngineRun): ChildProcess {
  // In its own process group, like a job host, and without the environment of the node, which may contain secrets.
  const child = fork(entry, [], {
    detached: true,
    serialization: 'advanced',
    execArgv: [],
    cwd: workDir,
    env: {
      ...pick(['PATH', 'TZ', 'LD_LIBRARY_PATH', 'SystemRoot']),
      POLARS_MAX_THREADS: String(Math.max(1, Math.floor(availableCores() / QUERY_ENGINES_MAX))),
      // Temporary files for sorting and grouping are removed with the directory.
      POLARS_TEMP_DIR: workDir,
      TMPDIR: workDir,
    },
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
  });
  if (child.pid !== undefined) writeRecord(recordsDir, child.pid, null);
  for (const stream of [child.stdout, child.stderr]) {
    if (stream) captureLines(stream, JOB_LOG_LINES_PER_SECOND, line);
  }
  return child;
}

function kill(child: ChildProcess): void {
  if (child.pid !== undefined && child.exitCode === null && child.signalCode === null)
    signalGroup(child.pid, 'SIGKILL');
  child.kill('SIGKILL');
}

function outcomeOf(report: EngineReport, { resultPath, limits }: EngineRun): PolarisError | 'done' {
  switch (report?.type) {
    case 'done':
      if (sizeOf(resultPath) <= limits.resultBytes) return refusalOfResult(resultPath) ?? 'done';
      return new PolarisError('QUERY_TOO_LARGE', resultExcess(limits));
    case 'rejected':
      // The engine may have filled the disk between two checks.
      if (String(report.text).includes('(os error 28)')) return new PolarisError('BLOB_STORE_FULL', NO_SPACE);
      return new PolarisError('BAD_QUERY', headOf(String(report.text), 2 * QUERY_ERROR_CHARACTERS_MAX));
    case 'no-engine':
      return new PolarisError('NO_QUERY_ENGINE', report.text);
    default:
      return new PolarisError('QUERY_LOST', 'the process of the query sent an invalid report');
  }
}

/** Describes the limit that is exceeded; null for none. */
function excessOf({ pid }: ChildProcess, { resultPath, limits }: EngineRun): string | null {
  if (pid !== undefined && (anonymousMb(pid) ?? 0) > limits.memoryMb) {
    return `the query took more than ${limits.memoryMb} MB of memory; read fewer columns or rows, or group by less`;
  }
  return sizeOf(resultPath) > limits.resultBytes ? resultExcess(limits) : null;
}

function refusalOfResult(path: string): PolarisError | null {
  return sizeOf(path) > SMALL_RESULT_BYTES ? refusalOfData(path) : null;
}

function resultExcess({ resultBytes }: EngineLimits): string {
  return `the result is larger than ${resultBytes} bytes; select less, or use a job`;
}

/** Anonymous memory only: the system can reclaim the pages of mapped datasets. */
function anonymousMb(pid: number): number | null {
  try {
    const [, kilobytes] = /^RssAnon:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8')) ?? [];
    return kilobytes === undefined ? residentMb(pid) : Number(kilobytes) / 1024;
  } catch {
    return null;
  }
}

function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}

function pick(names: readonly string[]): Record<string, string> {
  const picked: Record<string, string> = {};
  for (const name of names) {
    const value = process.env[name];
    if (value !== undefined) picked[name] = value;
  }
  return picked;
}
