/**
 * Applies the commands of the cluster as a whole.
 */

import { ERROR_TEXT_MAX, NAMESPACES_MAX } from '../../base/limits.ts';
import { tokenId } from '../access/token.ts';
import { protocolTooNew } from '../codec/log-shapes.ts';
import type { CLUSTER_COMMANDS } from '../commands/cluster.ts';
import { DEFAULT_LIMITS, FOUNDING_LIMITS } from '../model/cluster-limits.ts';
import { NOTHING, OK, refused } from '../model/outcomes.ts';
import { REASONS } from '../model/reasons.ts';
import { pauseFor } from '../transitions/tolerance.ts';
import { supports } from '../upgrade/replay-rules.ts';
import type { Handlers } from './handlers.ts';

export const CLUSTER_HANDLERS: Handlers<typeof CLUSTER_COMMANDS> = {
  'set-protocol'(state, { protocol }) {
    if (protocol > state.protocolMax) throw protocolTooNew('the log', protocol, state.protocolMax);
    if (protocol <= state.protocol) return NOTHING;
    if (!supports(state.protocol, 'declaredTypes') && supports(protocol, 'declaredTypes')) {
      for (const worker of state.workers.inOrder()) state.types.offered(worker.view, protocol);
    }
    const { limits } = state.jobs;
    // The state does not record who has set a limit, so any value but the former default counts as an operator's.
    const hasFormerDefault = limits.finishedJobs === FOUNDING_LIMITS.finishedJobs;
    if (hasFormerDefault && !supports(state.protocol, 'manyFinishedJobs') && supports(protocol, 'manyFinishedJobs')) {
      state.jobs.setLimits({ ...limits, finishedJobs: DEFAULT_LIMITS.finishedJobs });
    }
    state.protocol = protocol;
    state.jobs.setProtocol(protocol);
    return OK;
  },

  /**
   * Nothing is left to do here: `State.passTime` applies the correction first, so that it never evicts by the wrong
   * time.
   */
  'correct-clock': () => OK,

  'shrink-state'({ jobs, emit }, { action, jobs: ids, length = ERROR_TEXT_MAX }) {
    if (action === 'refuse' || action === 'accept') jobs.isFull = action === 'refuse';
    for (const id of ids) {
      // Each action checks the job's state again, because it may have changed since the leader chose the job.
      const job = jobs.change(id);
      if (action === 'shorten') job?.shortenErrors(length);
      else if (action === 'evict') jobs.evictJob(id, emit);
      else if (action === 'pause' && job?.state === 'running') pauseFor(job, REASONS.stateFull);
    }
    return OK;
  },

  /** Draining is not stored in the state, so this entry emits an event to inform the other nodes. */
  'record-change'(state, { action, object }) {
    if (action === 'worker drain' || action === 'worker drain --undo') {
      state.emit({ kind: 'drain-asked', worker: object, draining: action === 'worker drain' });
    }
    return OK;
  },

  'put-token'(state, { token, at }) {
    const refusal = state.tokens.put(token, at);
    if (refusal !== null) return refusal;
    state.emit({ kind: 'token-put', id: tokenId(token), name: token.name, role: token.role });
    return OK;
  },

  'revoke-token'(state, { id, at }) {
    const refusal = state.tokens.revoke(id, at);
    if (refusal !== null) return refusal;
    state.emit({ kind: 'token-revoked', id });
    return OK;
  },

  'put-namespace'(state, { name, quotas }) {
    if (!state.namespaces.put(name, quotas)) {
      return refused('OVERLOADED', `${NAMESPACES_MAX} namespaces have quotas; remove those of one`);
    }
    state.emit({ kind: 'namespace-set', name });
    return OK;
  },

  'drop-namespace'(state, { name }) {
    if (!state.namespaces.drop(name)) return refused('NOT_FOUND', `the namespace ${name} has no quotas`);
    state.emit({ kind: 'namespace-set', name });
    return OK;
  },

  'set-limits'(state, { at, changes }) {
    state.jobs.setLimits({ ...state.jobs.limits, ...changes });
    state.jobs.evict(at, state.emit);
    return OK;
  },
};
