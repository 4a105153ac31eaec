/**
 * The scroll position of each entry of the browser's history. The browser would restore it before the view is rendered,
 * while the page is still too short.
 */

/** Browsers keep 50 to 100 entries per tab. */
const ENTRIES_MAX = 100;
/** Input that ends the wait for a position, since the user has moved on. */
const INPUTS = ['wheel', 'pointerdown', 'keydown'];

const positions = new Map<number, number>();

/** Returns the id of the current entry, which is stored in its state. */
export function currentEntry(): number {
  if (typeof history.state !== 'number') history.replaceState(Math.random(), '');
  return history.state;
}

/** Call this while the view of the entry is still shown. */
export function saveScroll(entry: number): void {
  positions.delete(entry);
  positions.set(entry, scrollY);
  const [oldest = entry] = positions.keys();
  if (positions.size > ENTRIES_MAX) positions.delete(oldest);
}

/**
 * Scrolls to where the entry was left, or to the top of a new one. While its view is loading, each growth of the page
 * scrolls further. Returns a function that ends this.
 */
export function restoreScroll(entry: number): () => void {
  history.scrollRestoration = 'manual';
  const top = positions.get(entry) ?? 0;
  const stop = (): void => {
    growth.disconnect();
    for (const name of INPUTS) removeEventListener(name, stop);
  };
  const scroll = (): void => {
    scrollTo(0, top);
    if (Math.abs(scrollY - top) < 1) stop();
  };
  const growth = new ResizeObserver(scroll);
  growth.observe(document.body);
  for (const name of INPUTS) addEventListener(name, stop);
  scroll();
  return stop;
}
