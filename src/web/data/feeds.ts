/**
 * Feeds: answers of the node that stay current while a view shows them.
 *
 * Views that show the same path share one feed, so it is requested once. A feed keeps its last answer even while the
 * node does not respond, and requests nothing while the page is hidden.
 *
 * The first read and the one after a change are linearizable. All others read this node's local state, which costs the
 * leader nothing and works without one. A path that names its `consistency` is always read with that.
 */

import { useEffect, useRef, useState } from 'preact/hooks';
import { hasRunEnded } from './local-run.ts';
import { chosenNamespace, REPORT, RequestError, read } from './request.ts';

export interface Answer<T> {
  /** Null before the first answer. */
  readonly data: T | null;
  /** Null while requests succeed. */
  readonly error: RequestError | null;
}

/** One page of a list, whose items are in the field `Name`. */
export type Page<Name extends string, T> = Readonly<Record<Name, readonly T[]>> & { readonly next: string | null };

/** Feeds that no view shows are dropped above this total. Keeping some lets recent views reopen without a wait. */
const UNUSED_MAX = 30;
/** Upper bound of the back-off while requests fail. */
const PAUSE_MS_MAX = 10_000;
/** Paths that are always answered at once, and take no `consistency` parameter. */
const ALWAYS_LOCAL = /^v1\/(access|cluster)$/;

class Feed {
  readonly path: string;
  readonly #views = new Map<() => void, number>();
  answer: Answer<unknown> = { data: null, error: null };
  #timer: ReturnType<typeof setTimeout> | undefined;
  #isLoading = false;
  /** A change happened while a request was under way, whose answer may lack it. */
  #isDue = false;
  #failures = 0;

  constructor(path: string) {
    this.path = path;
  }

  get isShown(): boolean {
    return this.#views.size > 0;
  }

  /** The shortest poll interval of the feed's views; Infinity if no view shows it. */
  get everyMs(): number {
    return Math.min(...this.#views.values());
  }

  show(view: () => void, everyMs: number): void {
    this.#views.set(view, everyMs);
    this.load('current');
  }

  hide(view: () => void): void {
    this.#views.delete(view);
    if (!this.isShown) clearTimeout(this.#timer);
  }

  amend(change: (data: unknown) => unknown): void {
    const { data, error } = this.answer;
    if (data === null) return;
    this.answer = { data: change(data), error };
    for (const view of this.#views.keys()) view();
  }

  load(what: 'current' | 'local'): void {
    if (this.#isLoading) {
      this.#isDue = true;
      return;
    }
    clearTimeout(this.#timer);
    this.#isLoading = true;
    void this.#request(what).then((answer) => {
      this.answer = answer;
      this.#isLoading = false;
      this.#failures = answer.error === null ? 0 : this.#failures + 1;
      for (const view of this.#views.keys()) view();
      if (this.#isDue) {
        this.#isDue = false;
        this.load('current');
      } else this.#loadLater();
    });
  }

  async #request(what: 'current' | 'local'): Promise<Answer<unknown>> {
    const isFixed = ALWAYS_LOCAL.test(this.path) || /[?&]consistency=/.test(this.path);
    const isLocal = what === 'local' && !isFixed && REPORT === null;
    const consistency = `${this.path.includes('?') ? '&' : '?'}consistency=local`;
    try {
      return { data: await read(`${this.path}${isLocal ? consistency : ''}`), error: null };
    } catch (thrown) {
      if (!(thrown instanceof RequestError)) throw thrown;
      if (what === 'current' && thrown.code === 'NO_LEADER') return this.#request('local');
      // Drop the data after a permanent error, so that a deleted object is no longer shown.
      return { data: thrown.retryable ? this.answer.data : null, error: thrown };
    }
  }

  #loadLater(): void {
    if (!this.isShown || document.hidden || REPORT !== null || hasRunEnded()) return;
    const { everyMs } = this;
    if (!Number.isFinite(everyMs)) return;
    const pauseMs = Math.max(everyMs, Math.min(PAUSE_MS_MAX, everyMs * 2 ** Math.min(this.#failures, 10)));
    this.#timer = setTimeout(() => this.load('local'), pauseMs);
  }
}

const feeds = new Map<string, Feed>();

function feedOf(path: string): Feed {
  const key = `${chosenNamespace() ?? ''} ${path}`;
  const known = feeds.get(key);
  // Reinsert the feed as the newest, so that the least recently used are dropped first.
  feeds.delete(key);
  const feed = known ?? new Feed(path);
  feeds.set(key, feed);
  for (const [old, { isShown }] of feeds) {
    if (feeds.size <= UNUSED_MAX) break;
    if (!isShown && old !== key) feeds.delete(old);
  }
  return feed;
}

/** Reloads all visible feeds, for example after a change. */
export function refresh(): void {
  for (const feed of feeds.values()) if (feed.isShown) feed.load('current');
}

/** Applies the change that an event describes to the last answer at `path`, without another request. */
export function amend<T>(path: string, change: (data: T) => T): void {
  feedOf(path).amend((data) => change(data as T));
}

/** Minimum interval between refreshes that events trigger. A busy job has thousands of events per second. */
const SOON_MS = 1_000;
let soon: ReturnType<typeof setTimeout> | undefined;
let lastAt = 0;

/** Events refresh only feeds that poll at least this often. Slower feeds do not change with events. */
const LIVELY_MS = 5_000;

/** Path prefixes of the feeds that wait for a refresh. */
const due = new Set<string>();

/** Reloads the visible feeds below this path after an event, at most once per second. */
export function refreshSoon(path = ''): void {
  due.add(path);
  if (soon !== undefined) return;
  soon = setTimeout(
    () => {
      soon = undefined;
      lastAt = performance.now();
      const paths = [...due];
      due.clear();
      for (const feed of feeds.values()) {
        if (feed.everyMs <= LIVELY_MS && paths.some((path) => feed.path.startsWith(path))) feed.load('local');
      }
    },
    Math.max(0, lastAt + SOON_MS - performance.now()),
  );
}

document.addEventListener('visibilitychange', () => {
  if (!document.hidden) refresh();
});

/**
 * Polls `path`, with `pauseMs` between an answer and the next request. When the path changes, the last answer stays
 * until the new one arrives.
 *
 * @param path null to request nothing
 * @param isFinal whether an answer will not change any more
 */
export function useFeed<T>(
  path: string | null,
  pauseMs = Number.POSITIVE_INFINITY,
  isFinal?: (data: T) => boolean,
): Answer<T> {
  const [, renderAgain] = useState(0);
  const last = useRef<Answer<T>>({ data: null, error: null });
  const feed = path === null ? null : feedOf(path);
  const answer = (feed?.answer ?? { data: null, error: null }) as Answer<T>;
  const everyMs = answer.data !== null && isFinal?.(answer.data) === true ? Number.POSITIVE_INFINITY : pauseMs;
  useEffect(() => {
    // A function of its own, since one component may show a feed twice.
    const own = (): void => renderAgain((times) => times + 1);
    feed?.show(own, everyMs);
    return () => feed?.hide(own);
  }, [feed, everyMs]);
  if (feed === null || answer.data !== null || answer.error !== null) last.current = answer;
  return last.current;
}
