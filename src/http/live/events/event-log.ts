/**
 * EventLog: the last events that this node saw, in the order of the log, for clients that follow them.
 *
 * Readers have a place in it and no buffer of their own, so a slow one costs no memory: it loses events, and learns which.
 *
 * Invariant: all events after `knownAfter` are here.
 */

import type { JobId, LogIndex } from '../../../base/types.ts';
import type { Topic } from '../../../protocol/api/events.ts';

/** Some seconds of a cluster that is busy with small jobs, and hours of another one. */
const EVENTS_MAX = 10_000;
/** Characters of errors and reasons. */
const TEXT_MAX = 4_000_000;
/** Dropped together, since each removal moves all events behind. */
const DROPPED_SHARE = 0.2;

export interface LoggedEvent {
  readonly index: LogIndex;
  readonly event: string;
  readonly topic: Topic;
  readonly job: JobId | null;
  /** Whose clients may see it; null: all. */
  readonly namespace: string | null;
  readonly textLength: number;
  /** As JSON, which is made once for all readers. */
  readonly json: () => string;
}

export class EventLog {
  #events: LoggedEvent[] = [];
  /** Number of dropped events. */
  #dropped = 0;
  #textLength = 0;
  #knownAfter: LogIndex = 0;
  /** Called after each event. */
  added: () => void = () => {};

  /** Index of the last entry of which events may be missing. */
  get knownAfter(): LogIndex {
    return this.#knownAfter;
  }

  /** The place of the next event. */
  get end(): number {
    return this.#dropped + this.#events.length;
  }

  /** The place of the oldest event. */
  get start(): number {
    return this.#dropped;
  }

  add(event: LoggedEvent): void {
    this.#events.push(event);
    this.#textLength += event.textLength;
    if (this.#events.length > EVENTS_MAX || this.#textLength > TEXT_MAX) this.#dropOldest();
    this.added();
  }

  /** The state was read from a snapshot: what led to it is unknown. */
  restored(index: LogIndex): void {
    this.#dropped += this.#events.length;
    this.#events = [];
    this.#textLength = 0;
    this.#knownAfter = index;
    this.added();
  }

  at(place: number): LoggedEvent | undefined {
    return this.#events[place - this.#dropped];
  }

  /** The place of the first event after this index. */
  placeAfter(index: LogIndex): number {
    const found = this.#events.findIndex((event) => event.index > index);
    return found < 0 ? this.end : this.#dropped + found;
  }

  /** Whole entries, so that `knownAfter` is exact. */
  #dropOldest(): void {
    let count = Math.ceil(this.#events.length * DROPPED_SHARE);
    const last = this.#events[count - 1]?.index ?? 0;
    while (this.#events[count]?.index === last) count++;
    for (const { textLength } of this.#events.splice(0, count)) this.#textLength -= textLength;
    this.#dropped += count;
    this.#knownAfter = last;
  }
}
