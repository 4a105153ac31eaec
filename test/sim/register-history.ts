/**
 * Register history: the requests of clients about each dataset, their answers, and whether these are linearizable.
 *
 * A dataset is a register: a put writes it, from any version or only from the expected one; a drop empties it; a read
 * returns version and content. The history is linearizable if each operation can be given one point in time between its
 * request and its answer, such that all answers are those of one register with growing versions. An operation without a
 * definite answer may have taken place at any later time, or never.
 *
 * The method is that of history.ts. In addition, a write without an answer has an unknown version: either a version
 * that was read later and belongs to no answered put, or one that no client ever sees.
 *
 * Invariant: the history uses only what clients know: no log, no terms, no nodes.
 */
import { assert } from '../../src/base/assert.ts';
import { expectThat } from './violation.ts';

/** Version and content of a dataset. `value` tells contents apart. */
export interface Content {
  readonly version: number;
  readonly value: string;
}

/** This version, none (0), or any (null). */
type Expected = number | null;

export type RegisterQuestion =
  | { readonly kind: 'put'; readonly value: string; readonly expected: Expected }
  | { readonly kind: 'drop'; readonly expected: Expected }
  | { readonly kind: 'pin' }
  | { readonly kind: 'read' };

/** 'done' answers a drop and a pin; 'conflict': the version is another one; 'not-found': the dataset does not exist. */
export type RegisterAnswer =
  | { readonly kind: 'put'; readonly version: number }
  | { readonly kind: 'done' }
  | { readonly kind: 'conflict' }
  | { readonly kind: 'not-found' }
  | { readonly kind: 'content'; readonly content: Content | null };

export interface RegisterOperation {
  readonly question: RegisterQuestion;
  readonly askedAt: number;
  /** Infinite until an answer arrives. */
  answeredAt: number;
  answer: RegisterAnswer | null;
}

/** A version of null was never seen by a client. */
type State = { readonly version: number | null; readonly value: string } | null;

/** Far more than any history of a correct cluster needs. */
const WORLDS_MAX = 100_000;

interface PossibleWorld {
  readonly state: State;
  /** The highest version that was certainly written. */
  readonly floor: number;
  readonly placed: ReadonlySet<RegisterOperation>;
  /** The last write has no answer, and was not read yet. */
  readonly unseen: boolean;
}

/** Versions that were seen but belong to no answered put, with their content; null: they were only expected. */
type Orphans = ReadonlyMap<number, string | null>;

/** Null, or the first operation whose answer cannot be explained. */
export function unexplainedOfRegister(operations: readonly RegisterOperation[]): RegisterOperation | null {
  const moments = operations.flatMap((operation) => [
    { at: operation.askedAt, operation, ends: false },
    ...(operation.answer === null ? [] : [{ at: operation.answeredAt, operation, ends: true }]),
  ]);
  // At equal times, requests come before answers: operations that can overlap do.
  moments.sort((a, b) => a.at - b.at || Number(a.ends) - Number(b.ends));
  const orphans = orphansOf(operations);
  const asked: RegisterOperation[] = [];
  let worlds: readonly PossibleWorld[] = [{ state: null, floor: 0, placed: new Set(), unseen: false }];
  for (const { operation, ends } of moments) {
    if (!ends) {
      if (operation.answer !== null || isWriting(operation.question)) asked.push(operation);
      continue;
    }
    worlds = placing(worlds, operation, asked, orphans);
    if (worlds.length === 0) return operation;
    asked.splice(asked.indexOf(operation), 1);
  }
  return null;
}

function orphansOf(operations: readonly RegisterOperation[]): Orphans {
  const orphans = new Map<number, string | null>();
  for (const { question, answer } of operations) {
    // A client that expects a version has seen it, unless it was refused.
    if (isWriting(question) && question.expected && answer?.kind !== 'conflict') orphans.set(question.expected, null);
  }
  for (const { answer } of operations) {
    if (answer?.kind === 'content' && answer.content !== null)
      orphans.set(answer.content.version, answer.content.value);
  }
  for (const { answer } of operations) if (answer?.kind === 'put') orphans.delete(answer.version);
  return orphans;
}

function isWriting(question: RegisterQuestion): question is Extract<RegisterQuestion, { kind: 'put' | 'drop' }> {
  return question.kind === 'put' || question.kind === 'drop';
}

function isAsExpected(expected: Expected, state: State): boolean {
  return expected === null || expected === (state === null ? 0 : state.version);
}

/** Whether the answer fits a register in this state, and the operation does not change it. */
function observes({ question, answer }: RegisterOperation, state: State): boolean {
  switch (answer?.kind) {
    case 'content':
      return answer.content?.version === state?.version && answer.content?.value === state?.value;
    case 'not-found':
      return state === null;
    case 'conflict':
      return isWriting(question) && !isAsExpected(question.expected, state);
    case 'done':
      return question.kind === 'pin' && state !== null;
    default:
      return false;
  }
}

/** The states in which `due` has taken place, and whatever had to take place before it. */
function placing(
  worlds: readonly PossibleWorld[],
  due: RegisterOperation,
  asked: readonly RegisterOperation[],
  orphans: Orphans,
): readonly PossibleWorld[] {
  const reached = new DistinctWorlds(asked);
  const met = new DistinctWorlds(asked);
  // Worlds with fewer writes come first, because they make others redundant.
  const open = [...worlds];
  for (const world of open) {
    const { state, floor } = world;
    // Reads change nothing, so every read that fits has taken place now.
    const placed = new Set(world.placed);
    for (const operation of asked) if (observes(operation, state)) placed.add(operation);
    const unseen = world.unseen && placed.size === world.placed.size;
    if (!met.add({ state, floor, placed, unseen })) continue;
    assert(met.worlds.length <= WORLDS_MAX, 'the history of a dataset can be decided');
    if (placed.has(due)) {
      const left = new Set(placed);
      left.delete(due);
      reached.add({ state, floor, placed: left, unseen });
    } else open.push(...writes({ state, floor, placed, unseen }, asked, orphans));
  }
  return reached.worlds;
}

/**
 * Worlds without redundant ones. A write without an answer may take place at any later time or never, so of two worlds
 * that differ only in such writes, the one with fewer of them allows all that the other allows.
 */
class DistinctWorlds {
  readonly worlds: PossibleWorld[] = [];
  readonly #asked: readonly RegisterOperation[];
  /** Sets of placed writes without an answer, as bits, by everything else about their world. */
  readonly #optional = new Map<string, bigint[]>();

  constructor(asked: readonly RegisterOperation[]) {
    this.#asked = asked;
  }

  /** False if the world is redundant. */
  add(world: PossibleWorld): boolean {
    const { state, floor, placed, unseen } = world;
    let name = `${state?.version}/${state?.value}/${floor}/${unseen}:`;
    let optional = 0n;
    for (const [at, operation] of this.#asked.entries()) {
      if (!placed.has(operation)) continue;
      if (operation.answer === null) optional |= 1n << BigInt(at);
      else name += `${at},`;
    }
    const known = this.#optional.get(name);
    if (known?.some((fewer) => (fewer & optional) === fewer) === true) return false;
    if (known === undefined) this.#optional.set(name, [optional]);
    else known.push(optional);
    this.worlds.push(world);
    return true;
  }
}

/** All states that one more write leads to. */
function writes(world: PossibleWorld, asked: readonly RegisterOperation[], orphans: Orphans): PossibleWorld[] {
  const tried = new Set<string>();
  return asked.flatMap((operation) => {
    const { question, answer } = operation;
    if (world.placed.has(operation) || !isWriting(question)) return [];
    if (answer !== null && answer.kind !== 'put' && answer.kind !== 'done') return [];
    // Overwriting a write without an answer that was never read has the same effect as if it had not taken place.
    if (world.unseen && question.kind === 'put' && question.expected === null) return [];
    if (!isAsExpected(question.expected, world.state)) return [];
    const states = effects(operation, world, orphans);
    const kind = `${question.kind} ${JSON.stringify(states)}`;
    // Try only one of several unanswered writes with the same effect.
    if (answer === null && tried.has(kind)) return [];
    tried.add(kind);
    const placed = new Set(world.placed).add(operation);
    const unseen = answer === null;
    return states.map((state) => ({ state, floor: Math.max(world.floor, state?.version ?? 0), placed, unseen }));
  });
}

/** The states after a write; none when it would be refused. */
function effects({ question, answer }: RegisterOperation, { state, floor }: PossibleWorld, orphans: Orphans): State[] {
  if (question.kind !== 'put') return state === null ? [] : [null];
  const { value } = question;
  if (answer?.kind === 'put') return answer.version > floor ? [{ version: answer.version, value }] : [];
  const seen = [...orphans].filter(([version, found]) => version > floor && (found === null || found === value));
  const hidden = seen.length === 0 ? '' : value;
  return [...seen.map(([version]) => ({ version, value })), { version: null, value: hidden }];
}

/** The histories of many registers, by name. */
export class RegisterHistories {
  readonly #registers = new Map<string, RegisterOperation[]>();

  asked(name: string, question: RegisterQuestion, askedAt: number): RegisterOperation {
    const operation: RegisterOperation = { question, askedAt, answeredAt: Number.POSITIVE_INFINITY, answer: null };
    const list = this.#registers.get(name);
    if (list === undefined) this.#registers.set(name, [operation]);
    else list.push(operation);
    return operation;
  }

  answered(operation: RegisterOperation, answer: RegisterAnswer, at: number): void {
    operation.answer = answer;
    operation.answeredAt = at;
  }

  /** Removes an operation that was certainly refused. */
  dropped(name: string, operation: RegisterOperation): void {
    const list = this.#registers.get(name) ?? [];
    list.splice(list.indexOf(operation), 1);
  }

  /** Returns the number of operations checked. */
  checkAll(): number {
    let count = 0;
    for (const [name, operations] of this.#registers) {
      count += operations.length;
      const wrong = unexplainedOfRegister(operations);
      expectThat(wrong === null, () => `not linearizable: dataset ${name}: ${describe(wrong)}`);
    }
    return count;
  }
}

function describe(operation: RegisterOperation | null): string {
  if (operation === null) return 'nothing';
  const { question, askedAt, answeredAt, answer } = operation;
  const times = `asked at ${askedAt.toFixed(3)} and answered at ${answeredAt.toFixed(3)}`;
  return `${JSON.stringify(question)} ${times} with ${JSON.stringify(answer)}`;
}
