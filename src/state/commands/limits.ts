/**
 * Commands of named limits.
 */
import { SINCE } from '../../base/protocol.ts';
import { struct } from '../../base/shapes.ts';
import { datasetName as name } from '../codec/log-shapes.ts';
import { limitSpec, units } from '../codec/spending-shapes.ts';
import type { LimitSpec } from '../model/named-limits.ts';
import { at, by, clientCommand, command } from './row.ts';

export const LIMIT_COMMANDS = {
  /** Replaces a limit with the same name. */
  'put-limit': clientCommand({
    number: 87,
    since: SINCE.namedLimits,
    fields: { at, name, limit: struct<LimitSpec>(limitSpec), by },
    scope: { name: 'name' },
    audit: ({ name }) => ['limit set', name],
  }),
  /** Refused while an unfinished job names it. */
  'drop-limit': clientCommand({
    number: 88,
    since: SINCE.namedLimits,
    fields: { at, name, by },
    scope: { name: 'name' },
    audit: ({ name }) => ['limit rm', name],
  }),
  /** Replaces the debt of a limit, for the next leader. */
  'limit-debt': command({ number: 90, since: SINCE.namedLimits, fields: { at, name, owed: units } }),
};
