/**
 * RunFolder: the files of `.polaris/runs/`, where each local `polaris run` has the data directory of a node of its own.
 *
 * The log of that node is the truth. Beside it lie small JSON files, so that runs can be listed without starting their
 * nodes. A run also has an owner (ownership.ts), and `opened/JOB` (opened-record.ts) in its data directory
 * (generations.ts). Beside the runs lie the tombstones `ended/ID` and the cache `file-digests`. Paths within the folder
 * are relative, so the folder may be moved. A directory that POLARIS_RUNS_DIR names is the user's, and only its `runs`
 * is private.
 *
 * Invariants: only a folder of this user is used, and never through a link · a file appears whole or not at all · a run
 * that was written by a later version is not opened.
 */

import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmdirSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { hostname } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { errorCodeOf, errorText, PolarisError } from '../../base/errors.ts';
import { orNull } from '../../base/failures/or-null.ts';
import { RUNS_DIR_VARIABLE } from '../../base/system/runs-dir.ts';
import type { Json, Range } from '../../base/types.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { hasEffects } from '../../protocol/api/reuse.ts';
import { syncDirectory } from '../../raft/store/sync-mark.ts';
import { isUnverified } from '../../state/model/success.ts';
import { startTimeOf } from '../../worker/jobhost/protocol/processes.ts';
import type { JobScratch } from '../model/scratch.ts';
import type { Source, SourceRecord } from '../model/sources.ts';
import { generationDir, newestGeneration } from './generations.ts';
import { FOLDER, IS_MOVED, RUNS } from './local-runs.ts';

/** Format version of this module's files. Readers ignore unknown fields. */
const FOLDER_VERSION = 1;

const RUN_ID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
const OF_OTHERS = 0o077;

/** Identifies a process by pid and start time, because pids are reused. Without `/proc`, the start time is null. */
export interface ProcessId {
  readonly pid: number;
  readonly startTime: string | null;
  /** The host name. A stored file may lack it, and then counts as written on this host. */
  readonly host?: string;
  /**
   * The boot of the kernel and the pid namespace, which tell apart hosts and containers of one name. Null if they are
   * unknown.
   */
  readonly pidSpace?: string | null;
}

/** The process that has the node of a run. */
export interface Holder extends ProcessId {
  readonly url: string;
  /** Valid as long as that node runs. */
  readonly token: string;
  /** True for `polaris run`; false for a command that only reads or changes its jobs. */
  readonly isWorking: boolean;
}

/** What `polaris run` wants to know of the run without opening it. */
export interface RunDescription {
  readonly note: Json;
  /** The run is removed when it is closed. */
  readonly isTemporary?: boolean;
  /** Equal for runs that differ only in the content of their input. */
  readonly command?: string | undefined;
  /** The command has `--reuse`, so its next call will need this run, however long that takes. */
  readonly reuses?: boolean;
  /** The name that the user has given the run. Such a run is kept until the user removes it. */
  readonly name?: string | undefined;
}

export interface LostPoints {
  readonly ranges: readonly Range[];
  /** Names such rows of previous jobs. */
  readonly reused?: string;
  readonly hasFailedSync?: true;
}

interface RunFiles {
  'run.json': RunDescription & {
    /** Epoch ms. */
    readonly createdAt?: number;
  };
  /** The jobs when the node last stopped, newest first. Absent while it runs, and after a crash. */
  'jobs.json': { readonly jobs: readonly JobJson[] };
  'sources.json': SourceRecord;
  /** The files that the answers of a job named when it ended (answer-files.ts). */
  'answer-files.json': { readonly jobId: string; readonly files: readonly Source[] };
  'scratch.json': { readonly jobs: Record<string, JobScratch> };
  /** The key of the last command that continued the run with other fields. */
  'amended.json': { readonly key: string };
  /** By job, the points whose files may not be durable yet (unsynced-rows.ts). */
  'unsynced.json': { readonly boot: string; readonly jobs: Record<string, readonly Range[]> };
  /** By job, the points whose files a reboot or a failed sync may have lost. */
  'lost-files.json': { readonly jobs: Record<string, LostPoints> };
  'node.json': Holder;
  /** A `polaris run` that waits for the node. */
  'wanted.json': ProcessId;
  /** A command has waited for the node, which a script starts only on demand. */
  'visited.json': ProcessId;
  /**
   * The script whose loops the run records, and the process of its node. `file` is a digest of its path, which a
   * stored file may lack.
   */
  'script.json': {
    readonly key: string;
    readonly file?: string;
    readonly script: ProcessId;
    readonly node: ProcessId;
    /** When a start with other rows set the run aside, in epoch ms. */
    readonly asideAt?: number;
  };
  /** For each call of a script, the last time at which the script is known to have run, in epoch ms. */
  'seen.json': {
    readonly calls: Record<string, number>;
    /** The calls of an invocation that has not been seen to end, and the time in which their rows ran. */
    readonly active?: { readonly calls: readonly string[]; readonly time: readonly [from: number, until: number] };
  };
  /** So many rows of a function may have begun before any lease had them. Only upgrade/loop-records.ts reads it. */
  'unleased.json': { readonly title: string; readonly rows: number };
}

/** These files cannot be derived from the log, so they are synced. */
const DURABLE_FILES: readonly (keyof RunFiles)[] = [
  'run.json',
  'sources.json',
  'scratch.json',
  'amended.json',
  'script.json',
  'unsynced.json',
  'lost-files.json',
];

interface StoredRun {
  readonly id: string;
  readonly note: Json;
  /** Whether a `polaris run` works on it now. */
  readonly isLive: boolean;
}

/** What remains of a run that was cleaned up: its last job. */
export interface Tombstone extends Pick<JobJson, 'id' | 'state' | 'finishedAt'> {
  /** The job has effects, or is done without success. A stored tombstone may lack this field. */
  readonly needsAgain?: boolean;
}

export function tombstoneFor(job: JobJson): Tombstone {
  return { id: job.id, state: job.state, finishedAt: job.finishedAt, needsAgain: hasEffects(job) || isUnverified(job) };
}

/** Whether the run was over, and its job had no effects. */
export function runsAnew({ state, needsAgain }: Tombstone): boolean {
  return state === 'done' && needsAgain !== true;
}

export class RunFolder {
  readonly #top: string;
  /** The directories that only this user may use, the outermost first. */
  readonly #private: readonly [string, ...string[]];
  readonly runsDir: string;
  readonly tombstonesDir: string;
  /** The files that jobs have written into copies of sent code outlast their runs here. */
  readonly writtenDir: string;

  /** Creates nothing. */
  constructor(directory = '.') {
    this.#top = resolve(directory, FOLDER);
    this.runsDir = resolve(directory, RUNS);
    this.#private = IS_MOVED ? [this.runsDir] : [this.#top, this.runsDir];
    this.tombstonesDir = join(this.runsDir, 'ended');
    this.writtenDir = join(this.runsDir, 'written');
  }

  dirOf(id: string): string {
    return join(this.runsDir, id);
  }

  dataDirOf(id: string): string {
    return generationDir(this.dirOf(id), newestGeneration(this.dirOf(id)));
  }

  /** Makes the folder if it is missing, and private. @throws PolarisError FOLDER_UNUSABLE */
  create(): void {
    if (IS_MOVED) usable(this.#top, () => mkdirSync(this.#top, { recursive: true, mode: 0o700 }));
    for (const path of this.#private) createPrivate(path);
    const ignore = join(this.#private[0], '.gitignore');
    // A full disk may have left it empty.
    const isThere = (lstatSync(ignore, { throwIfNoEntry: false })?.size ?? 0) > 0;
    if (!isThere) usable(ignore, () => writeFileSync(ignore, '*\n'));
  }

  /** Removes the folder if it has no run and nothing of the user. */
  removeIfEmpty(): void {
    if (IS_MOVED || orNull(() => rmdirSync(this.runsDir)) === null) return;
    if (orNull(() => readdirSync(this.#top))?.join() !== '.gitignore') return;
    rmSync(join(this.#top, '.gitignore'), { force: true });
    // Another process has created a run meanwhile.
    if (orNull(() => rmdirSync(this.#top)) === null) this.create();
  }

  /** @throws PolarisError FOLDER_UNUSABLE */
  createRun(id: string): void {
    if (!existsSync(this.runsDir)) this.create();
    createPrivate(this.dirOf(id));
  }

  /** @throws PolarisError FOLDER_UNUSABLE */
  ids(): readonly string[] {
    return usable(this.runsDir, () => {
      try {
        for (const path of this.#private) makePrivate(path);
        const entries = readdirSync(this.runsDir, { withFileTypes: true });
        return entries.flatMap((entry) => (entry.isDirectory() && RUN_ID.test(entry.name) ? [entry.name] : []));
      } catch (thrown) {
        // Another command may remove the empty folder at any moment.
        if (errorCodeOf(thrown) === 'ENOENT') return [];
        throw thrown;
      }
    });
  }

  /** Lists the runs that have not been cleaned up. @throws PolarisError FOLDER_UNUSABLE */
  list(): readonly StoredRun[] {
    return this.ids().map((id) => ({
      id,
      note: this.read(id, 'run.json')?.note ?? null,
      isLive: this.isLive(id),
    }));
  }

  /** Returns the process that has the run's node. Null if there is none, it has ended, or it is on another host. */
  holderOf(id: string): Holder | null {
    const holder = this.read(id, 'node.json');
    return holder !== null && isAlive(holder) ? holder : null;
  }

  /**
   * Names the last holder if it was on another host. If it is of an earlier release, only the lock of the log shows it
   * alive.
   */
  remoteHolderOf(id: string): string | null {
    const holder = this.read(id, 'node.json');
    return holder === null || isOfThisHost(holder) ? null : `process ${holder.pid} on the host ${holder.host}`;
  }

  /** Whether a `polaris run` works on the run now. */
  isLive(id: string): boolean {
    return this.holderOf(id)?.isWorking === true;
  }

  /** Returns no jobs while the node of the run is open, and after its crash. The newest one is first. */
  storedJobs(id: string): readonly JobJson[] {
    return this.read(id, 'jobs.json')?.jobs ?? [];
  }

  isWanted(id: string): boolean {
    const waiter = this.read(id, 'wanted.json');
    return waiter !== null && isAlive(waiter);
  }

  /** Null if the file is missing, or was lost in a power cut. @throws PolarisError FOLDER_UNUSABLE */
  read<Name extends keyof RunFiles>(id: string, name: Name): RunFiles[Name] | null {
    return readVersioned(join(this.dirOf(id), name));
  }

  /** @throws PolarisError FOLDER_UNUSABLE */
  write<Name extends keyof RunFiles>(id: string, name: Name, content: RunFiles[Name]): void {
    writeVersioned(join(this.dirOf(id), name), content, { flush: DURABLE_FILES.includes(name) });
  }

  /** @throws PolarisError FOLDER_UNUSABLE */
  remove(id: string, name: keyof RunFiles): void {
    const path = join(this.dirOf(id), name);
    usable(path, () => rmSync(path, { force: true }));
  }

  tombstoneOf(id: string): Tombstone | null {
    return readVersioned(join(this.tombstonesDir, id));
  }

  /** @throws PolarisError FOLDER_UNUSABLE */
  writeTombstone(id: string, { id: job, state, finishedAt, needsAgain }: Tombstone): void {
    createPrivate(this.tombstonesDir);
    writeVersioned(join(this.tombstonesDir, id), { id: job, state, finishedAt, needsAgain }, { flush: true });
  }
}

export function thisProcess(): ProcessId {
  return processOf(process.pid);
}

export function processOf(pid: number): ProcessId {
  // A sandbox may have the /proc of another pid namespace, where the pid is that of another process.
  const isOwnProc = orNull(() => readlinkSync('/proc/self')) === String(process.pid);
  return { pid, startTime: isOwnProc ? startTimeOf(pid) : null, host: hostname(), pidSpace: ownPidSpace() };
}

let knownPidSpace: string | null | undefined;

function ownPidSpace(): string | null {
  const boot = () => readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
  const ofLinux = () => `${boot()} ${readlinkSync('/proc/self/ns/pid')}`;
  const ofMac = () =>
    execFileSync('/usr/sbin/sysctl', ['-n', 'kern.bootsessionuuid'], { stdio: 'pipe' }).toString().trim();
  if (knownPidSpace === undefined) knownPidSpace = orNull(process.platform === 'darwin' ? ofMac : ofLinux) || null;
  return knownPidSpace;
}

/** Identifies the boot of the kernel to which a pid space belongs. It is empty if that is unknown. */
export function bootId(pidSpace = ownPidSpace()): string {
  return pidSpace?.split(' ')[0] ?? '';
}

/** Returns true if the process's pid refers to the same process here. */
export function isOfThisHost({ host = hostname(), pidSpace = ownPidSpace() }: ProcessId): boolean {
  // A Mac gets another name from each network.
  const mayBeRenamed = process.platform === 'darwin' && pidSpace !== null;
  return pidSpace === ownPidSpace() && (mayBeRenamed || host === hostname());
}

export function isAlive(id: ProcessId): boolean {
  if (!isOfThisHost(id)) return false;
  const { pid, startTime } = id;
  const isVisible = startTime !== null && orNull(() => readFileSync(`/proc/${pid}/stat`)) !== null;
  if (isVisible) return startTimeOf(pid) === startTime;
  return orNull(() => process.kill(pid, 0)) !== null;
}

/** Creates a private directory and syncs its parent, because the log inside it must be durable. */
function createPrivate(path: string): void {
  usable(path, () => {
    try {
      // With `recursive`, Node.js reports a read-only file system as ENOENT.
      mkdirSync(path, { mode: 0o700 });
      syncDirectory(dirname(path));
    } catch (thrown) {
      if (errorCodeOf(thrown) !== 'EEXIST') throw thrown;
    }
    makePrivate(path);
  });
}

/**
 * Restricts a directory to this user. Another user with write access could read inputs and results, and have programs
 * run.
 */
function makePrivate(path: string): void {
  const found = lstatSync(path);
  if (found.isSymbolicLink()) throw new Error('it is a symbolic link');
  if (!found.isDirectory()) throw new Error('it is not a directory');
  if (found.uid !== (process.geteuid?.() ?? found.uid))
    throw new Error(`it belongs to another user (uid ${found.uid})`);
  if ((found.mode & OF_OTHERS) !== 0) chmodSync(path, found.mode & 0o7777 & ~OF_OTHERS);
}

/** @throws PolarisError FOLDER_UNUSABLE for any error of `use` */
export function usable<T>(path: string, use: () => T): T {
  try {
    return use();
  } catch (cause) {
    throw unusable(path, cause);
  }
}

/** The advice is part of the detail, since a script that calls `map` shows nothing else. */
export function unusable(path: string, cause: unknown): PolarisError {
  const reason = cause instanceof PolarisError ? cause.detail : errorText(cause);
  const advice = `${RUNS_DIR_VARIABLE} can name another directory for the runs`;
  return new PolarisError('FOLDER_UNUSABLE', `${path} cannot be used: ${reason}; ${advice}`, { cause });
}

export function readVersioned<T>(path: string): T | null {
  const content = orNull<T & { readonly version?: unknown }>(() => JSON.parse(readFileSync(path, 'utf8')));
  if (typeof content?.version !== 'number') return null;
  if (content.version <= FOLDER_VERSION) return content;
  throw new PolarisError('FOLDER_UNUSABLE', `${path} was written by a later version of Polaris; use that version`);
}

export function writeVersioned(path: string, content: object, { flush }: { readonly flush: boolean }): void {
  const unfinished = `${path}.${process.pid}.tmp`;
  usable(path, () => {
    try {
      writeFileSync(unfinished, JSON.stringify({ version: FOLDER_VERSION, ...content }), { mode: 0o600, flush });
      renameSync(unfinished, path);
    } finally {
      rmSync(unfinished, { force: true });
    }
  });
}
