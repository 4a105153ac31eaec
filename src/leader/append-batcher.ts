/**
 * AppendBatcher: group commit for appends to streams.
 *
 * Only one log entry is in flight at a time, and the appends that arrive meanwhile are batched into the next. Under
 * load the entries therefore get larger, not more numerous.
 */

import { PolarisError } from '../base/errors.ts';
import type { LeaderContext } from '../protocol/interfaces/leader-context.ts';
import type { Done } from '../protocol/interfaces/node-api.ts';
import { APPENDS_PER_ENTRY_MAX } from '../state/codec/stream-shapes.ts';
import type { AppendOutcome } from '../state/model/outcomes.ts';
import type { AppendGroup } from '../state/model/stream-types.ts';

/** The limit on queued appends: enough for 16 log entries, or about 7 MB. */
const APPENDS_WAITING_MAX = 16 * APPENDS_PER_ENTRY_MAX;

interface Waiting {
  readonly group: AppendGroup;
  readonly done: Done<readonly AppendOutcome[]>;
}

export interface AppendBatcherOptions extends LeaderContext<'stamp' | 'propose' | 'wake'> {
  /** Called when rows for this stream have been proposed. */
  readonly proposed: (stream: string) => void;
}

export class AppendBatcher {
  readonly #options: AppendBatcherOptions;
  readonly #waiting: Waiting[] = [];
  /** The total number of appends in the groups of `#waiting`. */
  #waitingCount = 0;
  /** For each stream, the number of rows in the entry in flight; null if no entry is in flight. */
  #inFlight: ReadonlyMap<string, number> | null = null;

  constructor(options: AppendBatcherOptions) {
    this.#options = options;
  }

  add(group: AppendGroup, done: Waiting['done']): void {
    const count = this.#waitingCount + group.appends.length;
    if (count > APPENDS_WAITING_MAX) return done({ ok: false, error: new PolarisError('OVERLOADED') });
    this.#waitingCount = count;
    this.#waiting.push({ group, done });
    this.#options.wake();
  }

  /**
   * Returns the number of rows that the entry in flight adds to the stream. Grants proposed now can already lease them.
   */
  expected(stream: string): number {
    return this.#inFlight?.get(stream) ?? 0;
  }

  /** Proposes the queued appends, unless an entry is in flight. The leader calls this at the end of a turn. */
  flush(): void {
    if (this.#inFlight !== null || this.#waiting.length === 0) return;
    const taken = this.#take();
    const { stamp, propose, wake, proposed } = this.#options;
    const rows = new Map<string, number>();
    for (const { group } of taken) rows.set(group.stream, (rows.get(group.stream) ?? 0) + group.handle.rows);
    this.#inFlight = rows;
    propose({ kind: 'append-rows', at: stamp(), groups: taken.map(({ group }) => group) }, (result) => {
      this.#inFlight = null;
      wake();
      const groups = result.ok && result.value.kind === 'appended-many' ? result.value.groups : [];
      for (const [place, { done }] of taken.entries()) {
        done(result.ok ? { ok: true, value: groups[place] ?? [] } : result);
      }
    });
    for (const stream of rows.keys()) proposed(stream);
  }

  /** Fails the queued appends when the leadership ends. They were never proposed, so clients can safely retry. */
  close(): void {
    for (const { done } of this.#waiting.splice(0)) done({ ok: false, error: new PolarisError('NO_LEADER') });
  }

  #take(): readonly Waiting[] {
    let count = 0;
    let appends = 0;
    for (const { group } of this.#waiting) {
      if (appends + group.appends.length > APPENDS_PER_ENTRY_MAX) break;
      appends += group.appends.length;
      count++;
    }
    this.#waitingCount -= appends;
    return this.#waiting.splice(0, count);
  }
}
