/**
 * Reads and changes the page's location in the browser.
 */

import { useLayoutEffect, useState } from 'preact/hooks';
import type { QueryChanges } from './location.ts';
import { type Place, parsePlace, placeHref } from './location.ts';
import { chosenNamespace } from './request.ts';
import { currentEntry, restoreScroll, saveScroll } from './scroll.ts';

export function usePlace(): Place {
  const [fragment, setFragment] = useState(location.hash);
  const [entry, setEntry] = useState(currentEntry);
  useLayoutEffect(() => restoreScroll(entry), [entry]);
  useLayoutEffect(() => {
    const follow = (): void => {
      saveScroll(entry);
      setEntry(currentEntry());
      setFragment(location.hash);
    };
    // Every change of the fragment fires this event, and earlier than `hashchange`.
    addEventListener('popstate', follow);
    return () => removeEventListener('popstate', follow);
  }, [entry]);
  return parsePlace(fragment);
}

/** A link that stays in the chosen namespace. */
export function linkTo(path: readonly string[], query: QueryChanges = {}): string {
  return placeHref(path, { namespace: chosenNamespace(), ...query });
}

export function goTo(path: readonly string[], query: QueryChanges = {}): void {
  location.hash = linkTo(path, query);
}

/** Changes filters without a history entry, so that "back" leads to the last view and not through each keystroke. */
export function refine(path: readonly string[], query: QueryChanges): void {
  history.replaceState(history.state, '', linkTo(path, query));
  dispatchEvent(new PopStateEvent('popstate'));
}
