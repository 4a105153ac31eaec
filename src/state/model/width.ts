/**
 * Width: how many calls a task may have in progress at once. A call is what the control `parallel` counts: a request of `http`,
 * a program of `exec`, a call of a function, and the whole task of any other job type.
 *
 * Where a call is a task, a job reaches its `parallel` with leases that share the slot of another of its leases.
 *
 * The width of a lease is in the replicated state, so a new leader knows what the last one has dealt out.
 *
 * Invariant: no grant takes the widths of a job's leases above its `parallel`.
 */
import { isFunction } from './job-code.ts';
import type { JobSpec } from './job-types.ts';
import type { JobView } from './views.ts';

type Typed = Pick<JobSpec, 'name' | 'metadata' | 'code'>;

export interface Calls {
  /** Points of one call, if a task can have several in progress; otherwise null. */
  readonly points: number | null;
  /** The width of a task that was given none. */
  readonly ownWidth: number;
}

const ONE_PER_TASK: Calls = { points: null, ownWidth: 1 };
/** Asked for each grant, and metadata may be long. */
const known = new WeakMap<Typed, Calls>();

/** From the name, or the kind of sent code: other code under these names ignores a width, and then stays below it. */
export function callsOf(spec: Typed): Calls {
  if (spec.name !== 'http' && spec.name !== 'exec' && !isFunction(spec.code)) return ONE_PER_TASK;
  const calls = known.get(spec) ?? readCalls(spec);
  known.set(spec, calls);
  return calls;
}

function readCalls({ name, metadata, code }: Typed): Calls {
  const { perPoint, chunk, concurrency } = JSON.parse(metadata) ?? {};
  if (isFunction(code)) return { points: countIn(chunk), ownWidth: 1 };
  if (name === 'http') return { points: countIn(chunk), ownWidth: countIn(concurrency) };
  return perPoint === true ? { points: 1, ownWidth: 1 } : ONE_PER_TASK;
}

function countIn(value: unknown): number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value > 0 ? value : 1;
}

const rounds = new WeakMap<Typed, number | null>();

/** For a job of `sql` with `select`: the rows that fill the calls of a batch once. Null for any other job. */
export function roundRowsOf(spec: Typed): number | null {
  if (spec.name !== 'sql') return null;
  if (!rounds.has(spec)) {
    const { select, http, chunk } = JSON.parse(spec.metadata) ?? {};
    rounds.set(spec, select === undefined ? null : countIn(http?.chunk ?? chunk) * countIn(http?.concurrency));
  }
  return rounds.get(spec) ?? null;
}

/** Only tasks that may have answers behind a failed call set points aside (set-aside.ts). */
export function maySetAside(spec: Typed): boolean {
  return callsOf(spec).points !== null || roundRowsOf(spec) !== null;
}

/** Leases on one worker that share a slot. Each is a program, or a thread with a connection to a database. */
export const SHARING_LEASES_MAX = 32;

/** Batches of `sql` and programs for ranges. The code of other job types gets the slots that the operator has given it. */
export function mayShareSlots({ spec, controls }: Pick<JobView, 'spec' | 'controls'>): boolean {
  if (controls.parallel === null || spec.options.dryRun || spec.isOwnType === true) return false;
  return spec.name === 'sql' || (spec.name === 'exec' && callsOf(spec).points === null);
}

export function countCalls(spec: Typed, points: number): number {
  return Math.ceil(points / (callsOf(spec).points ?? points));
}

export function widthOf(spec: Typed, { width }: { readonly width?: number | undefined }): number {
  return width ?? callsOf(spec).ownWidth;
}

/** What the leases of a job leave of its `parallel`: negative after that was lowered, and infinite without it. */
export function freeWidth(job: Pick<JobView, 'spec' | 'controls' | 'tasks'>): number {
  const { parallel } = job.controls;
  if (parallel === null) return Number.POSITIVE_INFINITY;
  return job.tasks.reduce((left, task) => left - widthOf(job.spec, task), parallel);
}

/** The width that one task can use: its calls in progress lie within `commitEvery` points, and within the task. */
export function widthMax(spec: Typed & Pick<JobSpec, 'options'>): number {
  const { points } = callsOf(spec);
  const { commitEvery, taskSize } = spec.options;
  return points === null ? 1 : Math.max(1, Math.floor(Math.min(commitEvery, taskSize ?? commitEvery) / points));
}
