/**
 * Applies the commands of the cluster as a whole.
 */
import { ERROR_TEXT_MAX, NAMESPACES_MAX } from '../../base/limits.ts';
import { SINCE } from '../../base/protocol.ts';
import { tokenId } from '../access/token.ts';
import { protocolTooNew } from '../codec/log-shapes.ts';
import type { CLUSTER_COMMANDS } from '../commands/cluster.ts';
import { NOTHING, OK, refused } from '../model/outcomes.ts';
import { REASONS } from '../model/reasons.ts';
import { pauseFor } from '../transitions/tolerance.ts';
import type { Handlers } from './handlers.ts';

export const CLUSTER_HANDLERS: Handlers<typeof CLUSTER_COMMANDS> = {
  'set-protocol'(state, { protocol }) {
    if (protocol > state.protocolMax) throw protocolTooNew('the log', protocol, state.protocolMax);
    if (protocol <= state.protocol) return NOTHING;
    if (state.protocol < SINCE.declaredTypes && protocol >= SINCE.declaredTypes) {
      for (const worker of state.workers.inOrder()) state.types.offered(worker.view, protocol);
    }
    state.protocol = protocol;
    state.jobs.setProtocol(protocol);
    return OK;
  },

  /** `State.passTime` has corrected the clock, since it must not go by the wrong one. */
  'correct-clock': () => OK,

  'shrink-state'({ jobs, emit }, { action, jobs: ids, length = ERROR_TEXT_MAX }) {
    if (action === 'refuse' || action === 'accept') jobs.isFull = action === 'refuse';
    for (const id of ids) {
      // The job may have ended, or begun another run, since the leader chose it.
      const job = jobs.change(id);
      if (action === 'shorten') job?.shortenErrors(length);
      else if (action === 'evict') jobs.evictJob(id, emit);
      else if (action === 'pause' && job?.state === 'running') pauseFor(job, REASONS.stateFull);
    }
    return OK;
  },

  /** The change itself is not in the state, so this entry tells the other nodes. */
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
