/**
 * OpenWindows: the windows that still accept rows, by key and start.
 *
 * A fixed window has two layers: `main` for rows that arrived before the watermark reached its end, and `late` for
 * those after. Its first result has the main layer, and the corrected one has both. They are separate because a partial
 * (see `windows.ts`) cannot know yet which of its rows are late. A session has the main layer only.
 *
 * Invariants: the windows of a group are ordered by start, and no two have the same start · the sessions of a group are
 * disjoint, except in a partial · every group has at least one window · `count` is the number of windows.
 */

import { assert, must } from '../../base/assert.ts';
import { IndexedHeap } from '../../base/collections/indexed-heap.ts';
import { firstAfter, firstFrom } from '../../base/collections/search.ts';
import { PolarisError } from '../../base/errors.ts';
import { MIB } from '../../base/units.ts';
import type { Accumulator } from './accumulators.ts';
import type { Cell } from './window-columns.ts';
import type { WindowsPlan } from './window-plan.ts';

/** Total length of the keys of open windows: with two bytes per character, an eighth of a thread's heap. */
export const WINDOW_KEY_CHARACTERS_MAX = 32 * MIB;

export interface Layer {
  /** Number of rows. */
  count: number;
  readonly accumulators: readonly Accumulator[];
}

export interface OpenWindow {
  readonly group: Group;
  start: number;
  end: number;
  main: Layer | null;
  late: Layer | null;
  /** The first result was emitted. */
  emitted: boolean;
  /** The window's priority in the due queue, or null if not queued. A session that has grown may be due later. */
  queuedFor: number | null;
}

export interface Group {
  readonly keys: readonly Cell[];
  readonly text: string;
  readonly windows: OpenWindow[];
}

export function emptyLayer({ aggregates }: WindowsPlan): Layer {
  return { count: 0, accumulators: aggregates.map(({ kind }) => kind.create()) };
}

/** Adds the rows of `more` to the layer, and returns it. */
export function combine(layer: Layer, more: Layer): Layer {
  layer.count += more.count;
  for (const [at, accumulator] of layer.accumulators.entries()) {
    accumulator.combine(must(more.accumulators[at], 'layers have the same accumulators'));
  }
  return layer;
}

/** A text that is unique for the keys. */
export function keyText(keys: readonly Cell[]): string {
  let text = '';
  for (const key of keys) {
    if (key === null) text += 'n';
    else if (typeof key === 'string') text += `${key.length}:${key}`;
    else text += `=${key};`;
  }
  return text;
}

/** Orders null first, false before true, numbers by value, and text by UTF-16 code units. */
export function compareKeys(left: readonly Cell[], right: readonly Cell[]): number {
  for (const [at, mine] of left.entries()) {
    const theirs = right[at] ?? null;
    if (mine === theirs) continue;
    if (mine === null) return -1;
    if (theirs === null) return 1;
    return mine < theirs ? -1 : 1;
  }
  return 0;
}

export class OpenWindows {
  readonly #plan: WindowsPlan;
  readonly #groups = new Map<string, Group>();
  readonly #dueQueue = new IndexedHeap<OpenWindow>((one, other) => one.queuedFor! < other.queuedFor!);
  #count = 0;
  #keyCharacters = 0;

  constructor(plan: WindowsPlan) {
    this.#plan = plan;
  }

  get count(): number {
    return this.#count;
  }

  /** The earliest rank in the due queue. */
  get nextDue(): number {
    return this.#dueQueue.first?.queuedFor ?? Number.POSITIVE_INFINITY;
  }

  /** Whether the window of these keys that begins at `start` is new, and would exceed a limit. */
  lacksRoom(text: string, start: number): boolean {
    const isFull = this.#count >= this.#plan.openMax;
    if (!isFull && this.#keyCharacters + text.length <= WINDOW_KEY_CHARACTERS_MAX) return false;
    const windows = this.#groups.get(text)?.windows;
    return windows === undefined || (isFull && windows[firstFrom(windows, start)]?.start !== start);
  }

  /** All windows, in no particular order. */
  *all(): Generator<OpenWindow> {
    for (const { windows } of this.#groups.values()) yield* windows;
  }

  /** The window of these keys that begins at `start`, created if necessary. */
  getOrCreate(keys: readonly Cell[], text: string, start: number, end: number): OpenWindow {
    const group = this.#group(keys, text);
    const index = firstFrom(group.windows, start);
    const found = group.windows[index];
    if (found?.start === start) return found;
    return this.#insert(group, index, start, end);
  }

  /** The session that contains `[start, end)`. Merges all sessions that overlap it, or creates one. */
  joinSessions(keys: readonly Cell[], text: string, start: number, end: number): OpenWindow {
    const group = this.#group(keys, text);
    const from = firstAfter(group.windows, start);
    const to = firstFrom(group.windows, end);
    const session = group.windows[from];
    if (session === undefined || from >= to) return this.#insert(group, from, start, end);
    for (const other of group.windows.splice(from + 1, to - from - 1)) {
      session.end = other.end;
      combine(this.layer(session, 'main'), must(other.main, 'a session has rows'));
      this.#dueQueue.delete(other);
      this.#count--;
    }
    session.start = Math.min(session.start, start);
    session.end = Math.max(session.end, end);
    return session;
  }

  /** A layer of the window, created if necessary. */
  layer(window: OpenWindow, name: 'main' | 'late'): Layer {
    window[name] ??= emptyLayer(this.#plan);
    return window[name];
  }

  enqueue(window: OpenWindow, watermark: number): void {
    window.queuedFor = watermark;
    this.#dueQueue.set(window);
  }

  /** Takes the earliest window out of the due queue, if the watermark has reached its rank. */
  dequeue(watermark: number): OpenWindow | null {
    const window = this.#dueQueue.first;
    if (window === undefined || window.queuedFor! > watermark) return null;
    this.#dueQueue.delete(window);
    window.queuedFor = null;
    return window;
  }

  /** Removes a window that has left the due queue. */
  remove(window: OpenWindow): void {
    const { windows, text } = window.group;
    const index = firstFrom(windows, window.start);
    assert(windows[index] === window, 'the window is open');
    windows.splice(index, 1);
    this.#count--;
    if (windows.length > 0) return;
    this.#groups.delete(text);
    this.#keyCharacters -= text.length;
  }

  #group(keys: readonly Cell[], text: string): Group {
    const known = this.#groups.get(text);
    if (known !== undefined) return known;
    this.#keyCharacters += text.length;
    if (this.#keyCharacters > WINDOW_KEY_CHARACTERS_MAX) {
      const detail = `the keys of the open windows have more than ${WINDOW_KEY_CHARACTERS_MAX} characters in total; use shorter keys or shorter windows`;
      throw new PolarisError('TOO_MANY_WINDOWS', detail);
    }
    const group = { keys, text, windows: [] };
    this.#groups.set(text, group);
    return group;
  }

  #insert(group: Group, index: number, start: number, end: number): OpenWindow {
    if (this.#count >= this.#plan.openMax) {
      throw new PolarisError(
        'TOO_MANY_WINDOWS',
        `more than ${this.#plan.openMax} windows would be open; use fewer keys, shorter windows or less lateness`,
      );
    }
    this.#count++;
    const window = { group, start, end, main: null, late: null, emitted: false, queuedFor: null };
    group.windows.splice(index, 0, window);
    return window;
  }
}
