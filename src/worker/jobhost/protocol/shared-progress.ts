/**
 * SharedProgress: the position of one task in memory that its thread and its host share.
 *
 * A point can take less than a microsecond, a message takes ten. So the thread writes its position into shared memory,
 * the host reads it when it reports, and messages are only needed when one of the two sleeps. Both sides write first
 * and then read what the other one wrote, so no update is lost between them.
 *
 * Invariants:
 * - cursor <= begun, in whatever order the two are read.
 * - The thread alone writes cursor, begun, wanted, held, sealed, skipped and piece; the host alone writes committed,
 *   limit, end, deadline, the report gap and stop. Which of them owns a task that was not begun is decided by one
 *   compare-and-exchange.
 * - No point at or beyond the end is begun.
 */
import { assert } from '../../../base/assert.ts';
import { uptimeMs } from '../../../base/system/uptime.ts';
import type { Point } from '../../../base/types.ts';
import { threadZone } from './time-zone.ts';

const CURSOR = 0;
/** This word holds a float (`#begun`). */
const BEGUN = 1;
const COMMITTED = 2;
const DEADLINE = 3;
const LIMIT = 4;
const END = 5;
const WANTED = 6;
const HELD = 7;
const SEALED = 8;
const SKIPPED = 9;
const WORDS = 10;
const STOP = 0;
const WAITING = 1;
const OWNER = 2;
const NUDGED = 3;
const PIECE = 4;
const REPORT_GAP_MS = 5;
const FLAGS = 6;
/** A multiple of eight, so that the words of the next cell are aligned. */
const CELL_BYTES = 8 * Math.ceil((WORDS * BigInt64Array.BYTES_PER_ELEMENT + FLAGS * Int32Array.BYTES_PER_ELEMENT) / 8);
/** Value of OWNER once the thread has begun the task, or the host has taken it back. Until then it is the ticket. */
const TAKEN = 0;
const TICKET_MAX = 2 ** 31 - 1;
const NEVER = 2n ** 63n - 1n;
const NANOSECONDS_PER_MS = 1_000_000;

export class SharedProgress {
  readonly buffer: SharedArrayBuffer;
  /** 64-bit integers: a point needs 53 bits, and two 32-bit halves could be read torn. */
  #words: BigInt64Array;
  /**
   * The word BEGUN. It changes with each point, so it is written without Atomics, which take longer than a quick point.
   * A 64-bit processor writes an aligned float whole, and the atomic store of the cursor orders the two.
   */
  #begun: Float64Array;
  #flags: Int32Array;
  /** Number of the present task among those that used this cell. */
  #ticket = TAKEN;
  /** A copy of the end last read, since reading a shared word takes as long as a no-op point. */
  #endSeen: Point;
  /** The words that `#want` last wrote and read. Converting between numbers and bigints takes longer than both. */
  #wanted = 0;
  #wantedWord = 0n;
  #endWord = 0n;
  #endOfWord = 0;
  /** No split takes the points below this one. Only the thread's side knows it. */
  #reserved = Number.NEGATIVE_INFINITY;
  /** Wall clock in ms when the deadline was last found to be ahead. */
  #aheadAt = Number.NaN;

  constructor(buffer: SharedArrayBuffer, cell = 0) {
    this.buffer = buffer;
    const at = cell * CELL_BYTES;
    this.#words = new BigInt64Array(buffer, at, WORDS);
    this.#flags = new Int32Array(buffer, at + WORDS * BigInt64Array.BYTES_PER_ELEMENT, FLAGS);
    this.#begun = new Float64Array(buffer, at + BEGUN * BigInt64Array.BYTES_PER_ELEMENT, 1);
    this.#endSeen = this.end;
  }

  /**
   * Allocates the cells of several tasks at once. Sharing a new buffer for each task would cost more than a small task.
   */
  static memory(cells: number): SharedArrayBuffer {
    return new SharedArrayBuffer(cells * CELL_BYTES);
  }

  static create(cursor: Point, limit: Point, end: Point, deadline: number): SharedProgress {
    const progress = new SharedProgress(SharedProgress.memory(1));
    progress.reset(cursor, limit, end, deadline);
    return progress;
  }

  /** Initializes the cell for another task. Returns the ticket with which the thread takes it. */
  reset(cursor: Point, limit: Point, end: Point, deadline: number): number {
    this.#words.fill(0n);
    this.#flags.fill(0);
    // Store the end first, since `begin` checks it.
    this.#store(END, end);
    this.begin(cursor);
    this.acknowledge(cursor);
    this.#store(COMMITTED, cursor);
    this.#store(LIMIT, limit);
    this.hold(null);
    this.moveDeadline(deadline);
    this.#ticket = (this.#ticket % TICKET_MAX) + 1;
    Atomics.store(this.#flags, OWNER, this.#ticket);
    return this.#ticket;
  }

  // ---- used by the thread ----

  /** Called before the task begins. False when the host has withdrawn it. */
  take(ticket: number): boolean {
    return Atomics.compareExchange(this.#flags, OWNER, ticket, TAKEN) === ticket;
  }

  /** Switches to a private copy when the task has ended, so that code left running cannot change the reused cell. */
  detach(): void {
    this.#words = this.#words.slice();
    this.#begun = this.#begun.slice();
    this.#flags = this.#flags.slice();
    this.stop();
  }

  /**
   * Points below `begun` may run from now on; called before job code gets them. Returns false and begins nothing when
   * the host has split the task at a lower end meanwhile. The wanted value has its own word, so that a rejected one is
   * never read as begun.
   */
  begin(begun: Point): boolean {
    if (begun > this.#reserved && !this.#want(begun)) return false;
    this.#begun[0] = begun;
    return true;
  }

  /** Keeps the points below `end` in the task, without beginning them. Returns false like `begin`. */
  reserve(end: Point): boolean {
    if (!this.#want(end)) return false;
    this.#reserved = Math.max(this.#reserved, end);
    return true;
  }

  #want(end: Point): boolean {
    const wanted = Math.max(end, this.#reserved);
    this.#wantedWord = wanted === this.#wanted + 1 ? this.#wantedWord + 1n : BigInt(wanted);
    this.#wanted = wanted;
    Atomics.store(this.#words, WANTED, this.#wantedWord);
    const endWord = Atomics.load(this.#words, END);
    if (endWord !== this.#endWord) this.#endOfWord = Number(endWord);
    this.#endWord = endWord;
    this.#endSeen = Math.max(this.#endOfWord, this.#reserved);
    return end <= this.#endSeen;
  }

  /** The end as last read. A split may have lowered it since, so only `begin` is authoritative. */
  get endSeen(): Point {
    return this.#endSeen;
  }

  /** Number of points that were begun only to be skipped, because they do not exist. */
  set skipped(count: number) {
    this.#store(SKIPPED, count);
  }

  /** Ends the thread instead if its code has set another time zone. */
  acknowledge(cursor: Point): void {
    threadZone.check();
    assert(cursor <= this.begun, 'only points that were begun are acknowledged');
    this.#store(CURSOR, cursor);
  }

  /**
   * Records the first point whose emitted batches are not in a sealed segment, or null if there is none. Call it before
   * the cursor passes that point.
   */
  hold(from: Point | null): void {
    Atomics.store(this.#words, HELD, from === null ? NEVER : BigInt(from));
  }

  /** One more segment is sealed. Written before `hold` releases its points and before the message about it. */
  seal(): void {
    Atomics.add(this.#words, SEALED, 1n);
  }

  /**
   * Set before the thread reads `committed` for the last time; the host writes `committed` first and then reads this,
   * so no wake-up is lost.
   */
  set waiting(waiting: boolean) {
    Atomics.store(this.#flags, WAITING, waiting ? 1 : 0);
  }

  /**
   * Asks the host to report the position now. Returns true if a message is needed, and false if one is still pending.
   */
  nudge(): boolean {
    return Atomics.exchange(this.#flags, NUDGED, 1) === 0;
  }

  /**
   * Whether the thread must begin no more points. Checks the deadline as well, because the timer of the host is late
   * when the machine was suspended.
   */
  get stopped(): boolean {
    if (Atomics.load(this.#flags, STOP) === 1) return true;
    const wallMs = Date.now();
    // Check the deadline at most once per millisecond of the wall clock. This is safe because the deadline moves back
    // only as the host dies, and a suspension advances the wall clock.
    if (wallMs === this.#aheadAt) return false;
    if (uptimeMs() * NANOSECONDS_PER_MS >= this.#load(DEADLINE)) return true;
    this.#aheadAt = wallMs;
    return false;
  }

  // ---- used by the host ----

  /** Clears the nudge flag. Called before the position is read, so that later progress causes another nudge. */
  heard(): void {
    Atomics.store(this.#flags, NUDGED, 0);
  }

  /** Takes the task back. False when the thread has begun it. */
  withdraw(): boolean {
    return Atomics.compareExchange(this.#flags, OWNER, this.#ticket, TAKEN) === this.#ticket;
  }

  /** Points below `limit` may be begun. Neither value ever decreases, so messages may arrive out of order. */
  commit(cursor: Point, limit: Point): void {
    this.#store(COMMITTED, Math.max(cursor, this.committed));
    this.#store(LIMIT, Math.max(limit, this.limit));
  }

  /**
   * Splits the task at about the middle of the points that are not begun, and returns its new end.
   *
   * @param callPoints the split lies between two calls of this size, since half a chunk costs a further call
   * @param share the fraction of those points that the task keeps
   */
  keepHalf(callPoints = 1, share = 1 / 2): Point {
    const { begun, end } = this;
    const middle = Math.min(end, begun + Math.ceil(((end - begun) * share) / callPoints) * callPoints);
    this.#store(END, middle);
    // The thread may have begun more before it could read the new end.
    const newEnd = Math.min(end, Math.max(middle, this.#load(WANTED)));
    this.#store(END, newEnd);
    return newEnd;
  }

  /** Sets the deadline, on the clock of `uptimeMs`. */
  moveDeadline(at: number): void {
    const nanoseconds = Number.isFinite(at) ? BigInt(Math.floor(at * NANOSECONDS_PER_MS)) : NEVER;
    Atomics.store(this.#words, DEADLINE, nanoseconds);
  }

  stop(): void {
    Atomics.store(this.#flags, STOP, 1);
  }

  get waiting(): boolean {
    return Atomics.load(this.#flags, WAITING) === 1;
  }

  /**
   * The cursor up to which all emitted batches are in sealed segments, given how many segments the host knows of; null
   * while a message about another one is on its way. The cursor is read first: by then, the batches of the points that
   * it passed are held or counted as sealed.
   */
  reportableCursor(segments: number): Point | null {
    const { cursor } = this;
    const held = this.#load(HELD);
    return this.#load(SEALED) > segments ? null : Math.min(cursor, held);
  }

  // ---- used by both ----

  /** When reading both, read the cursor before `begun`, which only grows. */
  get cursor(): Point {
    return this.#load(CURSOR);
  }

  get begun(): Point {
    return this.#begun[0]!;
  }

  /**
   * Number of points that the code takes at a time, in a task with a moving window. It is 0 until the code takes any.
   */
  get piece(): number {
    return Atomics.load(this.#flags, PIECE);
  }

  set piece(points: number) {
    Atomics.store(this.#flags, PIECE, points);
  }

  get reportGapMs(): number {
    return Atomics.load(this.#flags, REPORT_GAP_MS);
  }

  set reportGapMs(ms: number) {
    Atomics.store(this.#flags, REPORT_GAP_MS, ms);
  }

  get skipped(): number {
    return this.#load(SKIPPED);
  }

  get committed(): Point {
    return this.#load(COMMITTED);
  }

  /** During a split, the shared end may lie below the reserved points for a moment. */
  get end(): Point {
    return Math.max(this.#load(END), this.#reserved);
  }

  get limit(): Point {
    return this.#load(LIMIT);
  }

  #load(word: number): number {
    return Number(Atomics.load(this.#words, word));
  }

  #store(word: number, value: number): void {
    Atomics.store(this.#words, word, BigInt(value));
  }
}
