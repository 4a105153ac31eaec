/**
 * Applies the commands of named limits.
 */
import type { LIMIT_COMMANDS } from '../commands/limits.ts';
import { missingLimitText } from '../model/named-limits.ts';
import { NOTHING, OK, type Refusal, refused } from '../model/outcomes.ts';
import { partsOf, qualified } from '../namespaces/namespace.ts';
import type { State } from '../registries/state.ts';
import type { Handlers } from './handlers.ts';

export const LIMIT_HANDLERS: Handlers<typeof LIMIT_COMMANDS> = {
  'put-limit'(state, { name, limit }) {
    const full = state.namedLimits.refusal(name);
    if (full !== null) return refused('OVERLOADED', `${full}; remove one of them`);
    state.namedLimits.put({ ...state.namedLimits.get(name), name, ...limit });
    state.emit({ kind: 'limit-changed', name });
    return OK;
  },

  'drop-limit'(state, { name }) {
    const { namespace, name: plain } = partsOf(name);
    if (state.namedLimits.get(name) === undefined) return refused('NOT_FOUND', `there is no limit "${plain}"`);
    for (const { finished, spec, controls } of state.jobs.values()) {
      if (finished || spec.namespace !== namespace || !controls.limits.includes(plain)) continue;
      return refused('WRONG_STATE', `job ${spec.id} has the limit "${plain}": let it end, or set other limits for it`);
    }
    for (const { key, spec } of state.schedules.inOrder()) {
      if (spec.namespace !== namespace || !spec.options.limits.includes(plain)) continue;
      const schedule = partsOf(key).name;
      return refused(
        'WRONG_STATE',
        `schedule "${schedule}" has the limit "${plain}": remove it, or give it other limits`,
      );
    }
    state.namedLimits.drop(name);
    state.emit({ kind: 'limit-changed', name });
    return OK;
  },

  'limit-debt'(state, { name, at, owed }) {
    const limit = state.namedLimits.get(name);
    if (limit === undefined) return NOTHING;
    state.namedLimits.put({ ...limit, debt: { at, owed } });
    return OK;
  },
};

/** Returns a refusal if one of the limits does not exist, so that a mistyped name cannot let a job run unlimited. */
export function refusalOfLimits(state: State, namespace: string, limits: readonly string[] = []): Refusal | null {
  const missing = limits.find((name) => state.namedLimits.get(qualified(namespace, name)) === undefined);
  return missing === undefined ? null : refused('NOT_FOUND', missingLimitText(missing));
}
