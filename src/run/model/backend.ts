/**
 * Backend: where a run has its jobs. That is the cluster of `--url`, or else a node of its own in the current folder.
 */

import type { Point, Range } from '../../base/types.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import type { Change } from '../../rerun/facts.ts';
import type { JobTraits } from '../../state/model/job-traits.ts';
import type { LostFiles } from '../durability/lost-files.ts';
import type { RunClient, RunHost } from './host.ts';
import type { RunJob, StoredJobs } from './previous.ts';
import type { Scope, Work } from './work.ts';

export type Interruption = StopCause | 'timeout';

export interface Backend {
  /** The scope is null for the folder. */
  readonly scope: Scope | null;
  readonly runs: KnownRuns;
  /** Returns a set of jobs that includes those of the same command with other inputs. */
  previousJobs(work: Work): Promise<StoredJobs>;
  /** Returns the jobs that may be backfills of the table, other than the jobs of this work. */
  backfills(table: string, work: Work): Promise<readonly JobJson[]>;
  open(work: Work, signal?: AbortSignal): Promise<Engine>;
}

/** The machines of `--on`. */
export interface Machines {
  /** Starts the workers on the machines. No task is granted before this call. */
  start(job: string, notify: (notice: string) => void): Promise<void>;
  /** Rejects with NO_WORKER if no machine is usable and the local one runs no tasks either. */
  readonly failed: Promise<never>;
}

export interface Engine {
  readonly client: RunClient;
  readonly machines?: Machines;
  /** How many programs run at a time by default; null if the slots of several machines decide. */
  readonly cores: number | null;
  /** The threads to which the user has limited a local JavaScript function. */
  readonly threads?: number | undefined;
  /** True if the engine is known never to have had a job. */
  readonly isNew?: boolean;
  pageOf(id: string): string;
  /**
   * Returns the changes of local files that concern the done rows of a job. The files of a cluster are on its workers.
   * @param isOwn the job has the rows of the command
   */
  changesOf?(previous: RunJob, isOwn: boolean): Promise<readonly Change[]>;
  /** Records the files with which the job goes on. Call it before `startWork`. */
  acceptChanges?(start: Start): Promise<void>;
  /**
   * Lets a local node grant tasks. It waits for this call, so that an interrupted job can first be changed or
   * cancelled.
   */
  startWork(): void;
  /**
   * While `use` runs, `client` can compare and reuse the rows of the earlier job. `use` gets a client that has that
   * job.
   */
  withPrevious<T>(previous: RunJob, use: (client: RunClient) => Promise<T>): Promise<T>;
  /**
   * Ends the tasks of a local node, and the processes that they keep. The client can still read what they have printed.
   */
  drain?(id: string): Promise<CutOff | null>;
  /** Lets persistent Python processes and programs exit after a local job has ended. */
  closeKept?(): Promise<void>;
  /** Names the rows of a local job whose files may be lost. */
  lostFiles?(id: string, isAccepted: boolean): Promise<LostFiles | null>;
  /**
   * Ends this command's work on the job. Returns the job if it has stopped, and null if it continues without the
   * command.
   */
  stop(job: JobJson, cause: Interruption): Promise<JobJson | null>;
  /**
   * Waits for the completion notices of a local job, since no node is left to deliver them later. Says what is
   * undelivered, or returns null.
   */
  awaitNotices?(id: string, signal: AbortSignal): Promise<string | null>;
  /** Closes the engine after the end of the job. */
  finish(): Promise<void>;
  close(): Promise<void>;
}

export interface Start {
  readonly job: JobJson;
  /** `stored` means that the job had already ended, and nothing runs again. */
  readonly how: 'new' | 'continued' | 'stored';
  /** Failed points that run again. */
  readonly retried: number;
  /** The job whose done rows the command keeps, and how the command differs from it. */
  readonly kept?: Pick<RunJob, 'json' | 'changes'> | undefined;
}

/** One execution of a command. */
export interface Invocation {
  readonly host: RunHost;
  readonly backend: Backend;
  readonly engine: Engine;
  readonly work: Work;
  readonly signal: AbortSignal;
}

export interface KnownRuns {
  /** Whether the run of this key exists. @param id of `--id` */
  has(key: string, id: string | undefined): Promise<boolean>;
  /**
   * Returns true if only the run's tombstone is left. A cluster keeps the id of a removed job, so it still has the run.
   */
  isRemoved(key: string): boolean;
  /** Whether the tombstone says that the run was over, and had no effects. */
  mayRunAnew(key: string): boolean;
  /** Moves a local run without a name to the key of a new name. A cluster needs only the labels of its job. */
  name(key: string, nameKey: string): Promise<void>;
  /** The newest job of a local run, if that is known without its node. */
  lastJob(key: string): JobJson | null;
  /** Returns the jobs that may be over the same rows with other fields. */
  candidates(work: Work): Promise<readonly JobJson[]>;
  stoppedAtCredentials(job: JobJson, run: string | null): Promise<boolean>;
  /** Assigns the job of another run to the command with this key, so that the command finds it again. */
  adopt(job: JobJson, key: string): Promise<void>;
}

/** The points whose calls a stop has cut off. */
export interface CutOff {
  readonly traits: JobTraits;
  readonly count: number;
  /** The ranges are sorted, and may include gaps of the job. */
  readonly ranges: readonly Range[];
  /** The first of these points with their input cells; empty if the job has no input. */
  readonly rows: readonly { readonly point: Point; readonly text: string }[];
}

/** SIGPIPE stands for a closed stdout, which Node.js reports as an error of the stream. */
export type StopCause = 'SIGHUP' | 'SIGINT' | 'SIGPIPE' | 'SIGTERM';
