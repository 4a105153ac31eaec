/**
 * RunJobs: the jobs of all runs of a folder, found by id or by a filter as a node would find them.
 */

import { join } from 'node:path';
import { PolarisError } from '../../base/errors.ts';
import { CANDIDATES_MAX } from '../../base/limits.ts';
import type { ListOptions } from '../../client/polaris-client.ts';
import { hasFailures } from '../../protocol/api/job-findings.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { needsWork, newestFirst } from '../../rerun/previous-job.ts';
import { REASONS } from '../../state/model/reasons.ts';
import type { RunHost } from '../model/host.ts';
import { modifiedAt } from './clean-up.ts';
import { RunFolder } from './run-folder.ts';
import { jobsOfRun, type VisitPurpose } from './visit-run.ts';

/** Two jobs have the same first 8 digits once in 4 billion, so a search for as many ends at the first match. */
export const UNIQUE_ID_LENGTH = 8;

export interface LocalJob {
  /** Id of its run. */
  readonly run: string;
  readonly job: JobJson;
}

export class RunJobs {
  readonly #host: RunHost;
  readonly #folder: RunFolder;
  readonly #ids: readonly string[];
  /** Cache of the jobs by run id, so that each run is queried once. */
  readonly #known = new Map<string, readonly LocalJob[]>();

  /** @throws PolarisError FOLDER_UNUSABLE */
  constructor(host: RunHost, folder: RunFolder) {
    this.#host = host;
    this.#folder = folder;
    this.#ids = folder.ids();
  }

  get isEmpty(): boolean {
    return this.#ids.length === 0;
  }

  /** Returns the jobs, the newest first. */
  async all(): Promise<readonly LocalJob[]> {
    const jobs: LocalJob[] = [];
    for (const run of this.#ids) jobs.push(...(await this.#of(run, 'glance')));
    return jobs.sort((left, right) => newestFirst(left.job, right.job));
  }

  /** Finds a job by its id, or the first characters of it. @throws PolarisError AMBIGUOUS_ID */
  async find(given: string): Promise<LocalJob | null> {
    const prefix = given.toLowerCase();
    if (prefix === '') return null;
    // The first job of a run has the id of the run.
    const likelyFirst = this.#ids.toSorted(
      (left, right) => Number(right.startsWith(prefix)) - Number(left.startsWith(prefix)),
    );
    const found: LocalJob[] = [];
    for (const run of likelyFirst) {
      found.push(...(await this.#of(run, 'visit')).filter(({ job }) => job.id.startsWith(prefix)));
      if (found.length > 0 && prefix.length >= UNIQUE_ID_LENGTH) break;
    }
    if (found.length <= 1) return found[0] ?? null;
    const named = found.slice(0, CANDIDATES_MAX).map(({ job }) => job.id);
    throw new PolarisError('AMBIGUOUS_ID', `"${given}" matches several jobs: ${named.join(', ')}`);
  }

  /** Returns the jobs of a run. An unreadable run only causes a warning, so that it does not hide the others. */
  async #of(run: string, purpose: VisitPurpose): Promise<readonly LocalJob[]> {
    const known = this.#known.get(run);
    if (known !== undefined) return known;
    let jobs: readonly JobJson[] = [];
    try {
      jobs = await jobsOfRun(this.#host, this.#folder, run, purpose);
      if (!this.#folder.isLive(run)) jobs = jobs.map(asStopped);
    } catch (thrown) {
      if (!(thrown instanceof PolarisError)) throw thrown;
      this.#host.warn(`run ${run} is left out: ${thrown.detail}`);
    }
    const located = jobs.map((job) => ({ run, job }));
    this.#known.set(run, located);
    return located;
  }
}

export function asStopped(job: JobJson): JobJson {
  if (!needsWork(job)) return job;
  const speed = { ratePerSecond: null, etaSeconds: null, etaLowSeconds: null, etaHighSeconds: null };
  return { ...job, reason: REASONS.noRun, progress: { ...job.progress, ...speed } };
}

export function isListed(
  job: JobJson,
  { state, name, labels = {}, since, until, search = '', notices }: ListOptions,
): boolean {
  const createdAt = Date.parse(job.createdAt);
  const pairs = Object.entries(job.labels).map(([key, value]) => `${key}=${value}`);
  const text = [job.name, job.title ?? '', ...pairs].join('\n').toLowerCase();
  const words = search.toLowerCase().split(/\s+/);
  return (
    (state === undefined || [state].flat().includes(job.state)) &&
    (name === undefined || name === job.name) &&
    Object.entries(labels).every(([key, value]) => job.labels[key] === value) &&
    (since === undefined || createdAt >= Date.parse(since)) &&
    (until === undefined || createdAt < Date.parse(until)) &&
    (notices === undefined || job.undelivered !== undefined) &&
    words.every((word) => job.id.startsWith(word) || text.includes(word))
  );
}

/**
 * Only the newest job of each run counts. The run that was used last comes first.
 * @throws PolarisError FOLDER_UNUSABLE
 */
export async function jobsWithFailures(host: RunHost, folder = new RunFolder()): Promise<readonly JobJson[]> {
  const newest = new Map<string, JobJson>();
  for (const { run, job } of await new RunJobs(host, folder).all()) if (!newest.has(run)) newest.set(run, job);
  // A run that is in use has no such file.
  const usedAt = (run: string): number => modifiedAt(join(folder.dirOf(run), 'jobs.json')) ?? Number.MAX_SAFE_INTEGER;
  return [...newest]
    .filter(([, job]) => job.state !== 'cancelled' && hasFailures(job))
    .sort(([one], [other]) => usedAt(other) - usedAt(one))
    .map(([, job]) => job);
}
