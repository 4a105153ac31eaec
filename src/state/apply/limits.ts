/**
 * Applies the commands of named limits.
 */
import type { LIMIT_COMMANDS } from '../commands/limits.ts';
import { OK, refused } from '../model/outcomes.ts';
import { partsOf } from '../namespaces/namespace.ts';
import type { Handlers } from './handlers.ts';

export const LIMIT_HANDLERS: Handlers<typeof LIMIT_COMMANDS> = {
  'put-limit'(state, { name, limit }) {
    const full = state.namedLimits.refusal(name);
    if (full !== null) return refused('OVERLOADED', `${full}; remove one of them`);
    state.namedLimits.put({ name, ...limit });
    state.emit({ kind: 'limit-changed', name });
    return OK;
  },

  'drop-limit'(state, { name }) {
    const { name: plain } = partsOf(name);
    if (state.namedLimits.get(name) === undefined) return refused('NOT_FOUND', `there is no limit "${plain}"`);
    state.namedLimits.drop(name);
    state.emit({ kind: 'limit-changed', name });
    return OK;
  },
};
