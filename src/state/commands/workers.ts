/**
 * Commands of the sessions of workers, and of what they offer.
 */
import { ADDRESS_LENGTH_MAX, EXTENDED_TTL_MS_MAX, SLOTS_MAX } from '../../base/limits.ts';
import { SINCE } from '../../base/protocol.ts';
import { integer, natural, optional, since } from '../../base/shapes.ts';
import { clippedErrorText, id, joiningWorker, offers, text, typeName, workerLabels } from '../codec/log-shapes.ts';
import { at, by, clientCommand, command } from './row.ts';

export const session = { worker: id, incarnation: natural };

export const WORKER_COMMANDS = {
  /** The index of this entry becomes the incarnation of the worker. */
  'worker-join': command({
    number: 2,
    fields: {
      at,
      worker: joiningWorker,
      instanceId: id,
      address: text(1, ADDRESS_LENGTH_MAX),
      slots: integer(0, SLOTS_MAX),
      offers,
      labels: since(SINCE.workerLabels, optional(workerLabels), undefined),
    },
  }),
  /** The session ended: no message for a complete TTL, or proof that the process is dead. */
  'worker-expire': command({ number: 3, fields: { at, ...session, reason: clippedErrorText } }),
  /** Another quarter of the TTL without a message. */
  'worker-suspect': command({ number: 4, fields: { ...session, quarters: natural } }),
  'worker-heard': command({ number: 5, fields: session }),
  /** Sets the TTL that every leader must allow all sessions. With 0, the configured one applies. */
  'extend-sessions': command({
    number: 99,
    since: SINCE.extendedSessions,
    fields: { ttlMs: integer(0, EXTENDED_TTL_MS_MAX) },
  }),
  /** Forgets what nodes have declared of a job type, but for what those with a session offer. */
  'forget-type': clientCommand({
    number: 84,
    since: SINCE.declaredTypes,
    fields: { at, name: typeName, by },
    scope: 'cluster',
    audit: ({ name }) => ['cluster forget-type', name],
  }),
};
