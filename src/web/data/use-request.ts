/**
 * The state of a request that the user starts: whether it is in progress, and why it has failed.
 */

import { useState } from 'preact/hooks';
import { RequestError } from './request.ts';

interface RequestState {
  readonly isBusy: boolean;
  readonly error: string | null;
  readonly start: (event?: Event) => Promise<void>;
}

/** @param confirm runs before the request counts as in progress, and resolves with whether to send it */
export function useRequest(request: () => Promise<void>, confirm?: () => Promise<boolean>): RequestState {
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<string | null>(null);
  const start = async (event?: Event): Promise<void> => {
    event?.preventDefault();
    setError(null);
    try {
      if (confirm !== undefined && !(await confirm())) return;
      setBusy(true);
      await request();
    } catch (thrown) {
      if (!(thrown instanceof RequestError)) throw thrown;
      setError(thrown.message);
    } finally {
      setBusy(false);
    }
  };
  return { isBusy, error, start };
}
