/**
 * Ends a user's session in the page.
 *
 * Feeds, warnings, forms and requests in progress all hold a user's data. The page is therefore loaded again instead of
 * clearing each of them. It keeps no such data in the browser's storage.
 *
 * Invariant: one load of the page shows the data of at most one access token.
 */
import { useEffect, useRef } from 'preact/hooks';
import type { AccessJson } from '../../protocol/api/tokens.ts';
import type { Answer } from './feeds.ts';
import { RUN_BASE } from './local-run.ts';
import { send } from './request.ts';

/** All tabs of a node share its cookie, so a sign-out in one ends the session in all. */
const SIGN_OUTS = new BroadcastChannel('polaris-sign-out');

/** The address is reset too, since it names a job, a namespace or a search. */
function startOver(): void {
  document.body.hidden = true;
  history.replaceState(null, '', location.pathname);
  location.reload();
}

/** @throws RequestError */
export async function signOut(): Promise<void> {
  await send('v1/access/cookie', { method: 'DELETE' });
  SIGN_OUTS.postMessage(null);
  startOver();
}

/** Starts over after a sign-out in another tab, and when the node refuses the page's token or names another. */
export function useSession({ data, error }: Answer<AccessJson>): void {
  const first = useRef<AccessJson | null>(null);
  first.current ??= data;
  const isOther = data !== null && data.token?.id !== first.current?.token?.id;
  // The page of a local run has no tokens, and keeps its last state when the run ends.
  const isOver = RUN_BASE === null && first.current !== null && (isOther || error?.status === 401);
  useEffect(() => {
    if (isOver) startOver();
  }, [isOver]);
  useEffect(() => {
    SIGN_OUTS.addEventListener('message', startOver);
    return () => SIGN_OUTS.removeEventListener('message', startOver);
  }, []);
}
