/**
 * History: the requests of clients about each job, their answers, and whether these are linearizable.
 *
 * A job is a register: submits, pauses, resumes, retries, cancels and deletions write it, reads read it, and the
 * cluster itself changes it when work begins, ends or fails. The history is linearizable if each operation can be given
 * one point in time between its request and its answer, such that all answers are those of one register. An operation
 * without a definite answer may have taken place at any later time, or never.
 *
 * The method is that of Wing & Gong in Lowe's just-in-time form: process the events in order, keep every state that is
 * still possible, and let an operation take place only when an answer requires it.
 *
 * Invariant: the history uses only what clients know: no log, no terms, no nodes.
 */
import { assert } from '../../src/base/assert.ts';
import type { JobId } from '../../src/base/types.ts';
import type { JobState } from '../../src/state/model/job-types.ts';
import { expectThat } from './violation.ts';

export type Question = 'submit' | 'pause' | 'resume' | 'retry' | 'cancel' | 'approve' | 'delete' | 'read';
/** What a read shows. Null: the job does not exist. A deleted job looks the same, but cannot be submitted again. */
export type SeenState = JobState | 'unapproved' | 'deleted' | null;
/** 'done': the change was made, now or before. 'wrong-state' and 'not-found' are refusals by the state machine. */
export type Answer =
  | { readonly kind: 'done' }
  | { readonly kind: 'wrong-state' }
  | { readonly kind: 'not-found' }
  | { readonly kind: 'state'; readonly state: SeenState };

export interface Operation {
  readonly question: Question;
  readonly askedAt: number;
  /** Infinite until an answer arrives. */
  answeredAt: number;
  answer: Answer | null;
}

/** Far more than any history of a correct cluster needs. */
const WORLDS_MAX = 50_000;

/** A possible state of the register, and which of the open operations have taken place. */
interface PossibleWorld {
  readonly state: SeenState;
  readonly placed: ReadonlySet<Operation>;
}

/** What the log says about a job. */
export interface JobTraits {
  /** The job paused itself after failures. */
  readonly pausesByItself?: boolean;
  /** The job was submitted unapproved. */
  readonly needsApproval?: boolean;
  /** Its sink lost points, also after the job was done. */
  readonly losesPoints?: boolean;
}

/** Changes by the cluster itself: start, finish, pause after failures. Tasks of a paused job may still finish it. */
function drifts(state: SeenState, { pausesByItself = false, losesPoints = false }: JobTraits): readonly SeenState[] {
  if (state === 'done' && losesPoints) return ['failed'];
  // A job that waits for another one is paused when that one fails, and waits again when that one is retried.
  if (state === 'pending') return pausesByItself ? ['running', 'paused'] : ['running'];
  if (state === 'paused' && pausesByItself) return ['pending', 'done', 'failed'];
  if (state === 'running' && pausesByItself) return ['paused', 'done', 'failed'];
  return state === 'running' || state === 'paused' ? ['done', 'failed'] : [];
}

function isOver(state: SeenState): boolean {
  return state === 'done' || state === 'failed' || state === 'cancelled';
}

/** Whether the answer fits a register in this state, and the operation changes nothing now or later. */
function observes({ question, answer }: Operation, state: SeenState): boolean {
  if (state === 'deleted') {
    if (answer?.kind === 'done') return question === 'submit' || question === 'delete';
    return answer?.kind === 'not-found' || (answer?.kind === 'state' && answer.state === null);
  }
  switch (answer?.kind) {
    case 'state':
      return answer.state === state;
    case 'not-found':
      return state === null;
    case 'wrong-state':
      // Whether there is anything to retry does not show in the state.
      if (question === 'retry') return state !== null;
      if (question === 'approve') return state !== null && state !== 'unapproved';
      if (question === 'resume' && state === 'unapproved') return true;
      return isOver(state) && !(question === 'cancel' && state === 'cancelled');
    case 'done':
      return (question === 'submit' && state !== null) || (question === 'cancel' && state === 'cancelled');
    default:
      return false;
  }
}

/** The states after a write; none when it would be refused. */
function effects(question: Question, state: SeenState, { needsApproval = false }: JobTraits): readonly SeenState[] {
  if (question === 'submit') return state === null ? [needsApproval ? 'unapproved' : 'pending'] : [];
  if (question === 'delete') return isOver(state) ? ['deleted'] : [];
  if (state === 'deleted') return [];
  if (state === 'unapproved') return UNAPPROVED_EFFECTS[question];
  if (question === 'retry') return state === null || state === 'cancelled' || state === 'pending' ? [] : ['running'];
  if (state === null || isOver(state)) return [];
  switch (question) {
    case 'pause':
      return ['paused'];
    case 'resume':
      return state === 'paused' ? ['pending', 'running'] : [state];
    case 'cancel':
      // A job of which only the last report of a worker is missing becomes finished instead.
      return state === 'pending' ? ['cancelled'] : ['cancelled', 'done', 'failed'];
    case 'approve':
    case 'read':
      return [];
  }
}

const UNAPPROVED_EFFECTS: { readonly [question in Exclude<Question, 'submit' | 'delete'>]: readonly SeenState[] } = {
  approve: ['pending'],
  cancel: ['cancelled'],
  pause: ['unapproved'],
  read: [],
  resume: [],
  retry: [],
};

/** Null, or the first operation whose answer cannot be explained. */
export function unexplained(operations: readonly Operation[], traits: JobTraits = {}): Operation | null {
  const moments = operations.flatMap((operation) => [
    { at: operation.askedAt, operation, ends: false },
    ...(operation.answer === null ? [] : [{ at: operation.answeredAt, operation, ends: true }]),
  ]);
  // At equal times, requests come before answers: operations that can overlap do.
  moments.sort((a, b) => a.at - b.at || Number(a.ends) - Number(b.ends));
  const asked: Operation[] = [];
  let worlds: PossibleWorld[] = [{ state: null, placed: new Set() }];
  for (const { operation, ends } of moments) {
    if (!ends) {
      if (operation.answer !== null || operation.question !== 'read') asked.push(operation);
      continue;
    }
    worlds = placing(worlds, operation, asked, traits);
    if (worlds.length === 0) return operation;
    asked.splice(asked.indexOf(operation), 1);
  }
  return null;
}

/** The states in which `due` has taken place, and whatever had to take place before it. */
function placing(
  worlds: readonly PossibleWorld[],
  due: Operation,
  asked: readonly Operation[],
  traits: JobTraits,
): PossibleWorld[] {
  const reached = new Map<string, PossibleWorld>();
  const met = new Set<string>();
  const open = [...worlds];
  for (let world = open.pop(); world !== undefined; world = open.pop()) {
    const { state } = world;
    // Reads change nothing, so every read that fits has taken place now.
    const placed = new Set(world.placed);
    for (const operation of asked) if (observes(operation, state)) placed.add(operation);
    const name = nameOf(state, placed, asked);
    if (met.has(name)) continue;
    met.add(name);
    assert(met.size <= WORLDS_MAX, 'the history of a job can be decided');
    if (placed.delete(due)) reached.set(nameOf(state, placed, asked), { state, placed });
    else {
      const drifted = drifts(state, traits).map((after) => ({ state: after, placed }));
      open.push(...drifted, ...writes(state, placed, asked, traits));
    }
  }
  return [...reached.values()];
}

/** All states that one more write leads to. */
function writes(
  state: SeenState,
  placed: ReadonlySet<Operation>,
  asked: readonly Operation[],
  traits: JobTraits,
): PossibleWorld[] {
  const next: PossibleWorld[] = [];
  for (const question of ['submit', 'pause', 'resume', 'retry', 'cancel', 'approve', 'delete'] as const) {
    // Equal writes are interchangeable, so try only the one with the earliest answer.
    const open = asked.filter((one) => one.question === question && !placed.has(one) && isWrite(one));
    const first = open.sort((a, b) => a.answeredAt - b.answeredAt)[0];
    if (first === undefined) continue;
    for (const after of effects(question, state, traits)) {
      // An operation without an answer that changes nothing need not take place.
      if (first.answer === null && after === state) continue;
      next.push({ state: after, placed: new Set(placed).add(first) });
    }
  }
  return next;
}

function isWrite({ answer }: Operation): boolean {
  return answer === null || answer.kind === 'done';
}

function nameOf(state: SeenState, placed: ReadonlySet<Operation>, asked: readonly Operation[]): string {
  let name = `${state}:`;
  for (const [at, operation] of asked.entries()) if (placed.has(operation)) name += `${at},`;
  return name;
}

export class Histories {
  readonly #jobs = new Map<JobId, Operation[]>();

  asked(id: JobId, question: Question, askedAt: number): Operation {
    const operation: Operation = { question, askedAt, answeredAt: Number.POSITIVE_INFINITY, answer: null };
    const list = this.#jobs.get(id);
    if (list === undefined) this.#jobs.set(id, [operation]);
    else list.push(operation);
    return operation;
  }

  answered(operation: Operation, answer: Answer, at: number): void {
    operation.answer = answer;
    operation.answeredAt = at;
  }

  /** Removes an operation that was certainly refused. */
  dropped(id: JobId, operation: Operation): void {
    const list = this.#jobs.get(id) ?? [];
    list.splice(list.indexOf(operation), 1);
  }

  /**
   * Returns the number of operations checked. @param pausedThemselves jobs that paused after failures, according to the
   * log @param neededApproval jobs that were submitted unapproved @param lostPoints jobs whose sinks did
   */
  checkAll(
    pausedThemselves: ReadonlySet<JobId>,
    neededApproval: ReadonlySet<JobId>,
    lostPoints: { has(id: JobId): boolean },
  ): number {
    let count = 0;
    for (const [id, operations] of this.#jobs) {
      count += operations.length;
      const wrong = unexplained(operations, {
        pausesByItself: pausedThemselves.has(id),
        needsApproval: neededApproval.has(id),
        losesPoints: lostPoints.has(id),
      });
      expectThat(wrong === null, () => `not linearizable: job ${id}: ${describe(wrong)}`);
    }
    return count;
  }
}

function describe(operation: Operation | null): string {
  if (operation === null) return 'nothing';
  const { question, askedAt, answeredAt, answer } = operation;
  return `${question} asked at ${askedAt.toFixed(3)} and answered at ${answeredAt.toFixed(3)} with ${JSON.stringify(answer)}`;
}
