/**
 * The account token: a secret in a private file, by which a process proves its account to a node on the same machine.
 *
 * Only a node that cannot ask the system for the account of a connection creates the file. Clients and nodes read it
 * for each request, since they may have started before it existed. polarisd/_account_token.py does the same.
 */
import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { orNull } from '../failures/or-null.ts';
import { isLoopback } from '../text/address.ts';
import type { Address } from '../types.ts';

/** The token has a header of its own, because a request may need an access token too. */
export const ACCOUNT_HEADER = 'polaris-account';
/** The file, relative to the home directory. No variable moves it, so that all processes of an account agree. */
export const ACCOUNT_TOKEN_FILE = '.local/state/polaris/token';

/** @throws Error if the account has no home directory */
export function accountTokenPath(): string {
  return join(homedir(), ACCOUNT_TOKEN_FILE);
}

/** Returns null if the file is missing, unreadable or damaged. */
export function readAccountToken(): string | null {
  const text = orNull(() => {
    const path = accountTokenPath();
    // On Linux the file is missing, and an exception would cost more than this check.
    return existsSync(path) ? readFileSync(path, 'latin1').trim() : '';
  });
  return text !== null && /^[0-9a-f]{64}$/.test(text) ? text : null;
}

/** The headers that prove this account to a node. The token is sent only to loopback addresses. */
export function accountHeaders(node: Address): Record<string, string> {
  const token = isLoopback(node) ? readAccountToken() : null;
  return token === null ? {} : { [ACCOUNT_HEADER]: token };
}
