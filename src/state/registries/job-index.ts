/**
 * JobIndex: an inverted index of the jobs by state, job type, label and namespace, so that a search need not scan
 * 100,000 jobs.
 *
 * It is derived from the jobs, so snapshots do not store it. An entry takes about 40 bytes, or 200 for a label that
 * only one job has.
 *
 * Invariant: a job is in exactly the sets of its terms.
 */
import type { Labels } from '../model/annotations.ts';
import type { JobState } from '../model/job-types.ts';
import type { JobQuery, JobView } from '../model/views.ts';

type IndexedJob = Pick<JobView, 'spec' | 'annotations' | 'state'>;

const STATES: readonly JobState[] = ['pending', 'running', 'paused', 'done', 'failed', 'cancelled'];

export class JobIndex<J extends IndexedJob> {
  readonly #byTerm = new Map<string, Set<J>>();

  add(job: J): void {
    for (const term of termsOf(job)) this.#put(term, job);
  }

  remove(job: J): void {
    for (const term of termsOf(job)) this.#drop(term, job);
  }

  /** Updates the index after the job's state has changed. */
  moved(job: J): void {
    for (const state of STATES) if (state !== job.state) this.#drop(stateTerm(state), job);
    this.#put(stateTerm(job.state), job);
  }

  /** Updates the index after the job's labels have changed. */
  relabelled(job: J, before: Labels): void {
    for (const term of labelTerms(before)) this.#drop(term, job);
    for (const term of labelTerms(job.annotations.labels)) this.#put(term, job);
  }

  /** Returns one selection per condition of the query, smallest first. A job matches if it is in all of them. */
  select({ namespace, name, states = [], labels = {} }: JobQuery): readonly Selection<J>[] {
    const terms = [
      ...(namespace === undefined ? [] : [[namespaceTerm(namespace)]]),
      ...(name === undefined ? [] : [[nameTerm(name)]]),
      ...(states.length === 0 ? [] : [[...new Set(states)].map(stateTerm)]),
      ...labelTerms(labels).map((term) => [term]),
    ];
    const selections = terms.map((group) => new Selection(group.flatMap((term) => this.#byTerm.get(term) ?? [])));
    return selections.sort((left, right) => left.size - right.size);
  }

  #put(term: string, job: J): void {
    const jobs = this.#byTerm.get(term);
    if (jobs === undefined) this.#byTerm.set(term, new Set([job]));
    else jobs.add(job);
  }

  #drop(term: string, job: J): void {
    const jobs = this.#byTerm.get(term);
    if (jobs?.delete(job) === true && jobs.size === 0) this.#byTerm.delete(term);
  }
}

/** The union of several disjoint sets of jobs. */
export class Selection<J> {
  readonly size: number;
  readonly #sets: readonly ReadonlySet<J>[];

  constructor(sets: readonly ReadonlySet<J>[]) {
    this.#sets = sets;
    this.size = sets.reduce((size, set) => size + set.size, 0);
  }

  has(job: J): boolean {
    return this.#sets.some((set) => set.has(job));
  }

  *values(): Generator<J> {
    for (const set of this.#sets) yield* set;
  }
}

function stateTerm(state: JobState): string {
  return `state ${state}`;
}

function nameTerm(name: string): string {
  return `name ${name}`;
}

function namespaceTerm(namespace: string): string {
  return `namespace ${namespace}`;
}

function termsOf({ state, spec, annotations }: IndexedJob): readonly string[] {
  return [stateTerm(state), nameTerm(spec.name), namespaceTerm(spec.namespace), ...labelTerms(annotations.labels)];
}

function labelTerms(labels: Labels): readonly string[] {
  return Object.entries(labels).map(([key, value]) => `label ${key}=${value}`);
}
