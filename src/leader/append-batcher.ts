/**
 * AppendBatcher: joins the appends of all nodes into one log entry.
 *
 * While one entry is in flight, the next one is gathered. So under load entries grow, and their number does not.
 */

import { PolarisError } from '../base/errors.ts';
import type { LeaderContext } from '../protocol/interfaces/leader-context.ts';
import type { Done } from '../protocol/interfaces/node-api.ts';
import { APPENDS_PER_ENTRY_MAX } from '../state/codec/stream-shapes.ts';
import type { AppendOutcome } from '../state/model/outcomes.ts';
import type { AppendGroup } from '../state/model/stream-types.ts';

/** Appends that wait for the entry in flight: those of the next 16 entries, 7 MB. */
const APPENDS_WAITING_MAX = 16 * APPENDS_PER_ENTRY_MAX;

interface Waiting {
  readonly group: AppendGroup;
  readonly done: Done<readonly AppendOutcome[]>;
}

export interface AppendBatcherOptions extends LeaderContext<'stamp' | 'propose' | 'wake'> {
  /** Rows of this stream are on their way into the log. */
  readonly proposed: (stream: string) => void;
}

export class AppendBatcher {
  readonly #options: AppendBatcherOptions;
  readonly #waiting: Waiting[] = [];
  /** Appends in `#waiting`. */
  #waitingCount = 0;
  /** Rows of the entry in flight, by stream; null without one. */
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

  /** So many rows will follow the last one of the stream, unless they are refused: grants behind their entry find them. */
  expected(stream: string): number {
    return this.#inFlight?.get(stream) ?? 0;
  }

  /** Called at the end of a turn. */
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

  /** The leadership ends: nothing of what waits was proposed. */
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
