/**
 * Decides who may read the response of a job's webhook or throttle.
 *
 * Any token that can submit may give a job a URL, which the leader calls from its own network. To keep that network
 * from being probed, the status, the body and even connection errors are shown only to tokens that could make the same
 * request with a job.
 */

import { THROTTLE_COMMAND, type TokenSpec } from '../access/token.ts';
import type { Throttle } from './job-types.ts';

export const HTTP = 'http';

/** The job type that a token must list in order to read the response of a hook. */
export type HookRight = typeof HTTP | typeof THROTTLE_COMMAND;

const ALL: readonly HookRight[] = [HTTP, THROTTLE_COMMAND];

/** @param token undefined in a cluster without tokens */
export function hookRights(token: Pick<TokenSpec, 'role' | 'jobTypes'> | undefined): readonly HookRight[] {
  return token === undefined || token.role === 'admin' ? ALL : ALL.filter((right) => token.jobTypes.includes(right));
}

export function rightOf({ kind }: Throttle): HookRight {
  return kind === 'command' ? THROTTLE_COMMAND : HTTP;
}

/** Returns the text that replaces the response for a reader without the right. */
export function hiddenCause(right: HookRight): string {
  return `the cause is shown to administrators, and to access tokens that name ${right}`;
}
