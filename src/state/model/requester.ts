/**
 * Who asked for a change, and which change: what log entries have for the audit log.
 */
import type { AuditAction } from '../../base/protocol.ts';

export interface Requester {
  /** The access token of the request; null without one. */
  readonly token: { readonly id: string; readonly name: string } | null;
  /** IP address of the client, as the node saw it that got the request. */
  readonly from: string;
}

/** One change that took effect. */
export interface AuditRecord extends Requester {
  /** Of the log entry that made the change. */
  readonly index: number;
  /** Epoch ms. */
  readonly at: number;
  readonly action: AuditAction;
  /** Id of a job, token, worker or member, or name of a dataset, schedule or namespace; empty for a backup and for limits. */
  readonly object: string;
  /** Of the code that was sent with the change. Absent: none was. */
  readonly codeVersion?: string;
}
