/**
 * Asks for an access token where the cluster requires one. The node keeps it in a cookie that scripts cannot read.
 */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { refresh } from '../data/feeds.ts';
import { send } from '../data/request.ts';
import { useRequest } from '../data/use-request.ts';

/** As in base/secrets/account-token.ts, which a browser cannot load. */
export const ACCOUNT_TOKEN_FILE = '~/.local/state/polaris/token';

export function TokenForm({ isOfAccount }: { readonly isOfAccount: boolean }): JSX.Element {
  const [token, setToken] = useState('');
  const { error, start } = useRequest(() =>
    send('v1/access/cookie', { method: 'POST', body: { token: token.trim() } }).then(refresh),
  );
  return (
    <form class="token" onSubmit={start}>
      <h1>This cluster needs an access token</h1>
      {isOfAccount ? (
        <p>
          The account that runs this node has it in <code>{ACCOUNT_TOKEN_FILE}</code>.
        </p>
      ) : (
        <p>
          An administrator makes one with <code>polaris token create NAME --role read</code>. This browser keeps it
          until you sign out.
        </p>
      )}
      <label class="field">
        <span>Access token</span>
        <input
          type="password"
          autocomplete="current-password"
          placeholder="polaris_…"
          value={token}
          onInput={(event) => setToken(event.currentTarget.value)}
        />
      </label>
      {error === null ? null : (
        <p class="note" role="alert">
          {error}
        </p>
      )}
      <button type="submit" class="main" disabled={token.trim() === ''}>
        Continue
      </button>
    </form>
  );
}
