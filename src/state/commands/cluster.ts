/**
 * Commands of the cluster as a whole: its version and time, tokens, quotas and limits.
 */

import { integer, list, natural, oneOf, optional, struct } from '../../base/encoding/shapes.ts';
import { ERROR_TEXT_MAX, ID_LENGTH_MAX } from '../../base/limits.ts';
import { AUDIT_ACTIONS } from '../../base/protocol.ts';
import { type TokenSpec, tokenId } from '../access/token.ts';
import { id, limits, movedMs, namespaceName, quotas, requester, text, token } from '../codec/log-shapes.ts';
import type { Quotas } from '../model/quotas.ts';
import type { Requester } from '../model/requester.ts';
import { at, by, clientCommand, command, withChanges } from './row.ts';

/** Maximum number of jobs in one `shrink-state` command. */
export const SHRUNK_JOBS_MAX = 1_000;

export const CLUSTER_COMMANDS = {
  /**
   * Raises the protocol version of log entries and snapshots, once all members support it. The version never decreases.
   */
  'set-protocol': command({ number: 27, since: 2, fields: { protocol: natural } }),
  /**
   * Corrects the cluster time by `byMs` to `at`, without changing remaining lifetimes. If `byMs` is 0, the entry only
   * records the time, so that it survives a restart of all nodes.
   */
  'correct-clock': command({ number: 28, since: 2, fields: { at, byMs: movedMs } }),
  /**
   * Keeps the state within its size budget. Depending on `action`, it truncates the errors of these jobs to `length`
   * characters, evicts or pauses them, or starts or stops refusing new jobs. A low disk evicts jobs with it too.
   */
  'shrink-state': clientCommand({
    number: 97,
    since: 10,
    fields: {
      at,
      action: oneOf('shorten', 'evict', 'pause', 'refuse', 'accept'),
      jobs: list(id, SHRUNK_JOBS_MAX),
      length: optional(integer(1, ERROR_TEXT_MAX)),
    },
    scope: 'cluster',
    audit: null,
  }),
  /** Adds an audit record for a change that has no command of its own. */
  'record-change': command({
    number: 35,
    since: 2,
    fields: { at, action: oneOf(...AUDIT_ACTIONS), object: text(0, ID_LENGTH_MAX), by: struct<Requester>(requester) },
    audit: ({ action, object }) => [action, object],
  }),
  /** Creates an access token, or changes the one with the same hash. */
  'put-token': clientCommand({
    number: 33,
    since: 2,
    fields: { at, token: struct<TokenSpec>(token), by },
    scope: 'cluster',
    audit: ({ token }) => ['token create', tokenId(token)],
  }),
  'revoke-token': clientCommand({
    number: 34,
    since: 2,
    fields: { at, id, by },
    scope: 'cluster',
    audit: ({ id }) => ['token revoke', id],
  }),
  /** Sets the quotas of a namespace. */
  'put-namespace': clientCommand({
    number: 40,
    since: 2,
    fields: { at, name: namespaceName, quotas: struct<Quotas>(quotas), by },
    scope: 'cluster',
    audit: ({ name }) => ['namespace set', name],
  }),
  /** Removes the quotas of a namespace. Its jobs and data are kept. */
  'drop-namespace': clientCommand({
    number: 41,
    since: 2,
    fields: { at, name: namespaceName, by },
    scope: 'cluster',
    audit: ({ name }) => ['namespace rm', name],
  }),
  'set-limits': clientCommand({
    number: 45,
    since: 2,
    fields: withChanges(['openJobs', 'finishedJobs', 'finishedDays'], {
      at,
      openJobs: optional(limits.openJobs),
      finishedJobs: optional(limits.finishedJobs),
      finishedDays: optional(limits.finishedDays),
      by,
    }),
    scope: 'cluster',
    audit: () => ['cluster set', ''],
  }),
};
