/**
 * MasterPlanner: lets the Master of a job type check a job, and choose its points.
 *
 * An error has no effect on any job; the caller decides what follows. The caller also supplies `rows` and remembers the
 * versions that it answered with, so that the job gets the versions whose rows were counted.
 */

import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { PolarisError } from '../../../base/errors.ts';
import type { MasterJob, PauseQuestion, PreflightOrder } from '../../../protocol/interfaces/env.ts';
import { editionOf } from '../../../state/model/edition.ts';
import type { PlacedPause } from '../../../state/model/job-types.ts';
import { joinPrepared, type Prepared } from '../../../state/model/prepared-fields.ts';
import type { MasterOrder, MasterReturn, MetadataChange, PlanReturn } from '../protocol/host-messages.ts';
import {
  checkedPause,
  checkedPlan,
  checkedTables,
  checkedWarnings,
  type MadePlan,
  returnedValue,
} from './master-answers.ts';

/** Maximum number of jobs that a node plans at a time. Each needs a job host. */
export const PLANS_AT_ONCE_MAX = 4;
/** Maximum number of concurrent checks. Further ones queue, since submissions with a range may come in bursts. */
export const CHECKS_AT_ONCE_MAX = 4;
/** Maximum number of queued checks. Any more would not start before their submission times out. */
export const CHECKS_WAITING_MAX = 256;

/** A job that has no range yet. */
export interface PlanRequest extends MasterJob {
  /** Number of rows of a dataset. Rejects with a PolarisError when there is none. */
  readonly rows: (dataset: string) => Promise<number>;
}

/** A job with the metadata that it would have. */
interface ChangeRequest extends MasterJob {
  readonly change?: MetadataChange;
}

/** A table of a Master: a dataset, an Arrow file, or neither if it is empty. */
export interface MadeTable {
  readonly name: string;
  readonly dataset: string | null;
  readonly path: string | null;
}

export interface PassedPreflight extends Prepared {
  readonly warnings: readonly string[];
}

export type Planner = Pick<MasterPlanner, keyof MasterPlanner>;

type RunMaster = (job: MasterJob, order: MasterOrder, rows?: PlanRequest['rows']) => Promise<MasterReturn>;

export class MasterPlanner {
  readonly #runMaster: RunMaster;
  readonly #spoolDir: string;
  #files = 0;
  #planning = 0;
  #checking = 0;
  /** Callbacks that start the queued checks, oldest first. */
  readonly #waiting: (() => void)[] = [];

  constructor(runMaster: RunMaster, spoolDir: string) {
    this.#runMaster = runMaster;
    this.#spoolDir = spoolDir;
  }

  /** @throws PolarisError BAD_PLAN, OVERLOADED, and errors of `rows` that the Master did not catch */
  async plan(request: PlanRequest): Promise<MadePlan> {
    if (this.#planning >= PLANS_AT_ONCE_MAX) {
      throw new PolarisError('OVERLOADED', `${PLANS_AT_ONCE_MAX} jobs are being planned; try again`);
    }
    this.#planning += 1;
    const { job, name, metadata, rows } = request;
    const path = join(this.#spoolDir, `plan-${++this.#files}`);
    try {
      const returned = await this.#runMaster(
        request,
        { kind: 'plan', job, metadata, path, ...editionOf(request) },
        rows,
      );
      const { plan, hasRows = false } = (returnedValue(name, returned) ?? {}) as Partial<PlanReturn>;
      return {
        ...checkedPlan(name, { plan, hasRows }),
        ...(hasRows ? { rowsPath: path } : {}),
        ...joinPrepared(returned.preparedFields),
      };
    } catch (thrown) {
      await rm(path, { force: true });
      throw thrown;
    } finally {
      this.#planning -= 1;
    }
  }

  /**
   * Has the Master make its broadcast tables. Their files exist until `store` has ended.
   * @throws PolarisError BAD_PLAN, and the errors of invalid rows
   */
  async withTables<T>(
    request: MasterJob,
    store: (tables: readonly MadeTable[], prepared: Prepared) => Promise<T>,
  ): Promise<T> {
    const { job, name: type, metadata } = request;
    const directory = join(this.#spoolDir, `tables-${++this.#files}`);
    await mkdir(directory, { recursive: true, mode: 0o700 });
    try {
      const returned = await this.#runMaster(request, {
        kind: 'tables',
        job,
        metadata,
        directory,
        ...editionOf(request),
        ...joinPrepared(request.preparedFields),
      });
      const tables = checkedTables(type, returnedValue(type, returned));
      return await store(
        tables.map(({ name, dataset, hasFile }, index) => ({
          name,
          dataset,
          path: hasFile ? join(directory, String(index)) : null,
        })),
        joinPrepared(returned.preparedFields),
      );
    } finally {
      await rm(directory, { recursive: true, force: true });
    }
  }

  /**
   * @param signal aborts when the result is no longer wanted. A check that still waits for its turn is dropped.
   * @throws PolarisError BAD_PLAN, OVERLOADED
   */
  async preflight(order: PreflightOrder, signal?: AbortSignal): Promise<PassedPreflight> {
    const { name, job, metadata, delivery, range, startsLater = false } = order;
    const returned = await this.#check(
      order,
      { kind: 'preflight', job, metadata, delivery, range, startsLater },
      signal,
    );
    return { warnings: checkedWarnings(returnedValue(name, returned)), ...joinPrepared(returned.preparedFields) };
  }

  /** @throws PolarisError BAD_METADATA, OVERLOADED, SERVICE_UNAVAILABLE */
  async validate({ change, ...job }: ChangeRequest): Promise<void> {
    const order = { kind: 'validate', job: job.job, metadata: job.metadata, ...(change && { change }) } as const;
    const { error, code, lost } = await this.#check(job, order);
    if (error === null) return;
    const text = code === null ? error : error.replace(`${code}: `, '');
    if (lost || code === 'SERVICE_UNAVAILABLE') throw new PolarisError('SERVICE_UNAVAILABLE', text);
    throw new PolarisError('BAD_METADATA', `the job type "${job.name}" does not accept this metadata: ${text}`);
  }

  /**
   * Asks the Master where to pause. Returns null if it has no `placePause`, so that `pauseAfter` counts points.
   * @throws PolarisError BAD_PLAN, OVERLOADED
   */
  async placePause(question: PauseQuestion): Promise<PlacedPause | null> {
    const { name, job, metadata, start, end, pauseAfter } = question;
    const returned = await this.#check(question, { kind: 'place-pause', job, metadata, start, end, pauseAfter });
    return checkedPause(question, returnedValue(name, returned));
  }

  async #check(job: MasterJob, order: MasterOrder, signal?: AbortSignal): Promise<MasterReturn> {
    const overloaded = (): PolarisError => new PolarisError('OVERLOADED', 'too many jobs are being checked');
    if (this.#checking < CHECKS_AT_ONCE_MAX) this.#checking += 1;
    else if (this.#waiting.length >= CHECKS_WAITING_MAX) throw overloaded();
    else await new Promise<void>((start) => this.#waiting.push(start));
    try {
      if (signal?.aborted === true) throw overloaded();
      return await this.#runMaster(job, order);
    } finally {
      // The next check takes over the place of this one.
      const next = this.#waiting.shift();
      if (next === undefined) this.#checking -= 1;
      else next();
    }
  }
}
