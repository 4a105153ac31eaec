/**
 * Turns the callbacks of NodeApi into promises with a time limit. A leader that is cut off from its quorum never calls
 * back, and must not hold a request forever.
 */

import { PolarisError } from '../../base/errors.ts';
import { COMMIT_WAIT_MS, READ_WAIT_MS } from '../../base/limits.ts';
import type { Consistency, Done, NodeApi } from '../../protocol/interfaces/node-api.ts';
import type { Change } from '../../state/commands/table.ts';
import type { AppendOutcome, Outcome } from '../../state/model/outcomes.ts';
import type { Requester } from '../../state/model/requester.ts';
import type { AppendGroup } from '../../state/model/stream-types.ts';
import type { StateView } from '../../state/model/views.ts';

export type SubmitOutcome = Extract<Outcome, { kind: 'created' | 'exists' }>;

export function change(api: NodeApi, wanted: Change, by?: Requester): Promise<Outcome> {
  return callNode((done) => api.change(wanted, done, by));
}

export function appendRows(api: NodeApi, group: AppendGroup): Promise<readonly AppendOutcome[]> {
  return callNode((done) => api.appendRows(group, done));
}

/** Creates a stream without columns, unless it exists. */
export function createStream(api: NodeApi, name: string): Promise<Outcome> {
  return change(api, { kind: 'set-stream', name, changes: {}, create: true, seal: false });
}

export interface Patience {
  readonly waitMs: number;
  /** Calls `leave` when the runner disconnects, until the function that it returns is called. */
  readonly watch: (leave: () => void) => () => void;
}

/** Passes a runner's request to the node. If the runner disconnects, the request is withdrawn. */
export async function callForRunner<T>(start: (done: Done<T>) => () => void, { waitMs, watch }: Patience): Promise<T> {
  let unwatch = (): void => {};
  const ask = (done: Done<T>): void => {
    const withdraw = start(done);
    unwatch = watch(() => {
      withdraw();
      done({ ok: false, error: clientGone() });
    });
  };
  try {
    return await callNode(ask, waitMs + COMMIT_WAIT_MS);
  } finally {
    unwatch();
  }
}

/**
 * Returns what `look` returns. It runs while the state is read, so it must copy what it keeps.
 *
 * @throws what `look` throws
 */
export async function readTable<T>(api: NodeApi, consistency: Consistency, look: (table: StateView) => T): Promise<T> {
  // An exception must not reach the node, which calls this.
  const guarded = (table: StateView): (() => T) => {
    try {
      const value = look(table);
      return () => value;
    } catch (thrown) {
      return () => {
        throw thrown;
      };
    }
  };
  const outcome = await callNode<() => T>((done) => api.read(consistency, guarded, done), READ_WAIT_MS, 'NO_LEADER');
  return outcome();
}

/** Calls the node, and rejects with `lateCode` if it has not called back in time. The defaults suit a change. */
export function callNode<T>(
  start: (done: Done<T>) => void,
  waitMs = COMMIT_WAIT_MS,
  lateCode: 'OUTCOME_UNKNOWN' | 'NO_LEADER' = 'OUTCOME_UNKNOWN',
): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new PolarisError(lateCode)), waitMs);
    start((result) => {
      clearTimeout(timer);
      if (result.ok) resolve(result.value);
      else reject(result.error);
    });
  });
}

/** Reads the local state in this turn. Returns null on a node without a state. `look` must not throw. */
export function peekTable<T>(api: NodeApi, look: (table: StateView) => T): T | null {
  let value: T | null = null;
  api.read(
    'local',
    (table) => {
      value = look(table);
    },
    () => {},
  );
  return value;
}

/**
 * Throws while this protocol version is not in effect. `prefix` begins the detail.
 *
 * @throws PolarisError as `refusalBefore`
 */
export function requireProtocol(
  api: Pick<NodeApi, 'refusalBefore'>,
  version: number | null | undefined,
  prefix = '',
): void {
  const refusal = version ? api.refusalBefore(version) : null;
  if (refusal !== null) throw new PolarisError(refusal.code, prefix + refusal.detail);
}

export function clientGone(): PolarisError {
  return new PolarisError('OUTCOME_UNKNOWN', 'the client has disconnected');
}
