/**
 * Applies the commands of leases. The range of a grant is chosen here: the leader proposes a worker and a size, so two
 * concurrent grants cannot overlap.
 */

import { unreachable } from '../../base/assert.ts';
import { SINCE } from '../../base/protocol.ts';
import { NO_UNITS } from '../../base/spending.ts';
import type { Epoch } from '../../base/types.ts';
import type { LEASE_COMMANDS } from '../commands/leases.ts';
import { epochOf } from '../model/epochs.ts';
import type { Ending, Grant, TaskEnding } from '../model/lease-types.ts';
import { NOTHING, OK, type Outcome, refused } from '../model/outcomes.ts';
import { exclusionFrom, versionOn } from '../model/requirements.ts';
import { runsSuspects } from '../model/suspects.ts';
import { hasLabels } from '../model/worker-labels.ts';
import { offersCode, servesNamespace } from '../namespaces/namespace.ts';
import type { State } from '../registries/state.ts';
import type { Handlers } from './handlers.ts';

export const LEASE_HANDLERS: Handlers<typeof LEASE_COMMANDS> = {
  grant: (state, command, index) => lease(state, epochOf(index, 0, state.protocol), command.at, command),

  grants(state, { at, grants }, index) {
    const epochs = grants.map((grant, place) => {
      const outcome = lease(state, epochOf(index, place, state.protocol), at, grant);
      return outcome.kind === 'granted' ? outcome.epoch : null;
    });
    return { kind: 'granted-many', epochs };
  },

  progress(state, { at, cursors }) {
    const stale: Epoch[] = [];
    const refused: Epoch[] = [];
    for (const headway of cursors) {
      const { epoch, spent } = headway;
      if (spent !== undefined) state.leased(epoch)?.account(epoch, { spent });
      const how = state.leased(epoch)?.progress(headway, at, state.emit) ?? 'stale';
      if (how !== 'live') stale.push(epoch);
      if (how === 'refused') refused.push(epoch);
    }
    return { kind: 'progressed', stale, ...(refused.length > 0 && { refused }) };
  },

  checkpoint: (state, command) => state.leased(command.epoch)?.checkpoint(command, state.emit) ?? ended(command.epoch),

  shrink(state, { epoch, end, width }) {
    const job = state.leased(epoch);
    if (width !== undefined) job?.narrow(epoch, width);
    return job?.shrink(epoch, end, state.emit) ? OK : ended(epoch);
  },

  'task-paused'(state, { epoch, reason }) {
    const job = state.leased(epoch);
    if (job === undefined) return ended(epoch);
    // The job may have got its new code for this very reason.
    if (job.lease(epoch)?.formerCode !== undefined) return NOTHING;
    if (state.protocol >= SINCE.pauseCauses) job.explainPause(reason, state.emit);
    job.pauseFor(reason, state.emit);
    return OK;
  },

  'set-worker-aside'(state, { job: id, worker, error, ranges }) {
    const job = state.jobs.change(id);
    if (job === undefined || job.finished) return NOTHING;
    const incarnation = state.workers.get(worker)?.view.incarnation ?? 0;
    job.setWorkerAside({ worker, incarnation, error }, ranges, state.emit);
    return OK;
  },

  'reinstate-worker'(state, { job: id, worker, wasAtFault }) {
    const job = state.jobs.change(id);
    job?.reinstateWorker(worker, wasAtFault, state.emit);
    return job === undefined ? NOTHING : OK;
  },

  reserve(state, { reservations }) {
    for (const { epoch, reserved } of reservations) state.leased(epoch)?.account(epoch, { reserved });
    return OK;
  },

  complete: (state, command) => end(state, 'complete', command.at, command),
  fail: (state, command) => end(state, 'fail', command.at, command),
  release: (state, command) => end(state, 'release', command.at, command),
  endings: (state, { at, endings }) => ({
    kind: 'ended-many',
    outcomes: endings.map((ending) => end(state, ending.how, at, ending)),
  }),
};

function lease(state: State, epoch: Epoch, at: number, grant: Grant): Outcome {
  const { worker, incarnation, size, retry, width, sharesSlot, claim, overGaps = false } = grant;
  const job = state.jobs.change(grant.job);
  const session = state.workers.current(worker, incarnation);
  if (job === undefined || session === undefined || !offersCode(session.view, job.spec)) return NOTHING;
  if (!hasLabels(session.view.labels, job.spec.options.requires)) return NOTHING;
  if (exclusionFrom(session.view, job.spec) !== null) return NOTHING;
  const { namespace } = job.spec;
  if (!servesNamespace(worker, namespace) || state.namespaces.refusal(namespace, 'slots', 1) !== null) return NOTHING;
  if (runsSuspects(state, session.view)) return NOTHING;
  const isAlone = session.view.leaseCount === 0;
  const version = state.protocol < SINCE.codeVersions ? undefined : versionOn(session.view, job.spec);
  const request = { epoch, worker, incarnation, size, retry, width, sharesSlot, claim, overGaps, isAlone, version, at };
  const granted = job.grant(request, state.emit);
  return granted === null ? NOTHING : { kind: 'granted', epoch: granted.epoch };
}

function end(state: State, how: TaskEnding['how'], at: number, ending: Ending & Partial<TaskEnding>): Outcome {
  const job = state.leased(ending.epoch);
  if (job === undefined) return ended(ending.epoch);
  if (ending.spent !== undefined) job.account(ending.epoch, { spent: ending.spent, reserved: NO_UNITS });
  switch (how) {
    case 'complete':
      return job.complete(ending, at, state.emit);
    case 'fail':
      return job.fail(ending, ending.error ?? '', at, state.emit);
    case 'release':
      return job.release(ending, at, state.emit);
    default:
      return unreachable(how);
  }
}

function ended(epoch: Epoch): Outcome {
  return refused('STALE_EPOCH', `epoch ${epoch} has ended`);
}
