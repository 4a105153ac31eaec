/**
 * JobIndex: the jobs with a state, a job type, a label or a namespace, so that a search among 100,000 jobs looks only at those
 * that it may find.
 *
 * It follows from the jobs, and no snapshot has it. An entry takes some 40 bytes, and a label that only one job has some 200.
 *
 * Invariant: a job is in the sets of its terms, and in no others.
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

  /** Its state has changed. */
  moved(job: J): void {
    for (const state of STATES) if (state !== job.state) this.#drop(stateTerm(state), job);
    this.#put(stateTerm(job.state), job);
  }

  /** Its labels have changed from these. */
  relabelled(job: J, before: Labels): void {
    for (const term of labelTerms(before)) this.#drop(term, job);
    for (const term of labelTerms(job.annotations.labels)) this.#put(term, job);
  }

  /** Sets of which the jobs of the query are in all: each is a list, and a job must be in one of its sets. The smallest comes first. */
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

/** The jobs in any of some sets that have none in common. */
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
