/**
 * Turns the callbacks of NodeApi into promises with a time limit. A leader that is cut off from its quorum never calls back,
 * and must not hold a request forever.
 */

import { PolarisError } from '../../base/errors.ts';
import { COMMIT_WAIT_MS, MASTER_CALL_MS, READ_WAIT_MS } from '../../base/limits.ts';
import type { JobId, LogIndex, NodeId, Range } from '../../base/types.ts';
import type { RunnerAnswer, RunnerRequest } from '../../protocol/api/runner-api.ts';
import type { Consistency, Done, MemberRequest, NodeApi, RunnerDemand } from '../../protocol/interfaces/node-api.ts';
import type { Admission } from '../../protocol/wire/messages.ts';
import type { Change } from '../../state/commands/table.ts';
import type { Annotations } from '../../state/model/annotations.ts';
import type { JobSpec, ScheduleSpec } from '../../state/model/job-types.ts';
import type { AppendOutcome, Outcome } from '../../state/model/outcomes.ts';
import type { Requester } from '../../state/model/requester.ts';
import type { ReusedRows } from '../../state/model/reuse.ts';
import type { AppendGroup } from '../../state/model/stream-types.ts';
import type { StateView } from '../../state/model/views.ts';

export type SubmitOutcome = Extract<Outcome, { kind: 'created' | 'exists' }>;

export function change(api: NodeApi, wanted: Change, by?: Requester): Promise<Outcome> {
  return settle((done) => api.change(wanted, done, by), COMMIT_WAIT_MS, 'OUTCOME_UNKNOWN');
}

export function submitJob(
  api: NodeApi,
  spec: JobSpec,
  annotations: Annotations,
  by: Requester,
  codeStamp?: LogIndex,
  reused?: ReusedRows,
): Promise<SubmitOutcome> {
  const submit = (done: Done<SubmitOutcome>): void => api.submit(spec, done, by, annotations, codeStamp, reused);
  return settle(submit, COMMIT_WAIT_MS, 'OUTCOME_UNKNOWN');
}

/** The call of the Master may wait for one other. */
export const INSPECTION_WAIT_MS = 2 * MASTER_CALL_MS + COMMIT_WAIT_MS;

export function inspectSink(api: NodeApi, id: JobId, by: Requester): Promise<readonly Range[]> {
  return settle((done) => api.inspectSink(id, done, by), INSPECTION_WAIT_MS, 'OUTCOME_UNKNOWN');
}

export function putSchedule(api: NodeApi, schedule: ScheduleSpec, by: Requester, codeStamp?: LogIndex): Promise<void> {
  return settle((done) => api.putSchedule(schedule, done, by, codeStamp), COMMIT_WAIT_MS, 'OUTCOME_UNKNOWN');
}

export function appendRows(api: NodeApi, group: AppendGroup): Promise<readonly AppendOutcome[]> {
  return settle((done) => api.appendRows(group, done), COMMIT_WAIT_MS, 'OUTCOME_UNKNOWN');
}

export function drainWorker(api: NodeApi, id: NodeId, draining: boolean, by: Requester): Promise<void> {
  return settle((done) => api.drainWorker(id, draining, done, by), COMMIT_WAIT_MS, 'OUTCOME_UNKNOWN');
}

export function changeMembers(api: NodeApi, request: MemberRequest, by: Requester): Promise<void> {
  return settle((done) => api.changeMembers(request, done, by), COMMIT_WAIT_MS, 'OUTCOME_UNKNOWN');
}

interface Patience {
  readonly waitMs: number;
  /** Calls `leave` when the runner disconnects, until the function that it returns is called. */
  readonly watch: (leave: () => void) => () => void;
}

/** Sends a runner's request. If the runner disconnects, the request is withdrawn. */
export function askRunner(api: NodeApi, request: RunnerRequest, patience: Patience): Promise<RunnerAnswer> {
  return untilGone((done) => api.runner(request, done), patience);
}

/** As `askRunner`, for the calls of a task. */
export function askAdmission(api: NodeApi, request: RunnerDemand, patience: Patience): Promise<Admission> {
  return untilGone((done) => api.demand(request, done), patience);
}

async function untilGone<T>(start: (done: Done<T>) => () => void, { waitMs, watch }: Patience): Promise<T> {
  let unwatch = (): void => {};
  const ask = (done: Done<T>): void => {
    const withdraw = start(done);
    unwatch = watch(() => {
      withdraw();
      done({ ok: false, error: new PolarisError('OUTCOME_UNKNOWN', 'the client has disconnected') });
    });
  };
  try {
    return await settle(ask, waitMs + COMMIT_WAIT_MS, 'OUTCOME_UNKNOWN');
  } finally {
    unwatch();
  }
}

/** The bytes of a backup. */
export function takeBackup(api: NodeApi, by: Requester): Promise<Uint8Array> {
  return settle((done) => api.backup(done, by), READ_WAIT_MS, 'NO_LEADER');
}

/** Returns what `look` returns. It runs while the state is read, so it must copy what it keeps. @throws what `look` throws */
export async function readTable<T>(api: NodeApi, consistency: Consistency, look: (table: StateView) => T): Promise<T> {
  type Looked = { readonly ok: true; readonly value: T } | { readonly ok: false; readonly thrown: unknown };
  // An exception must not reach the node, which calls this.
  const guarded = (table: StateView): Looked => {
    try {
      return { ok: true, value: look(table) };
    } catch (thrown) {
      return { ok: false, thrown };
    }
  };
  const looked = await settle<Looked>((done) => api.read(consistency, guarded, done), READ_WAIT_MS, 'NO_LEADER');
  if (!looked.ok) throw looked.thrown;
  return looked.value;
}

function settle<T>(
  start: (done: Done<T>) => void,
  waitMs: number,
  lateCode: 'OUTCOME_UNKNOWN' | 'NO_LEADER',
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
