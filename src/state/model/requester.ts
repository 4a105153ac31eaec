/**
 * Types for the audit log: who requested a change, and what was changed.
 */
import type { AuditAction } from '../../base/protocol.ts';

export interface Requester {
  /** The access token of the request, or null without one. */
  readonly token: { readonly id: string; readonly name: string } | null;
  /** The IP address of the client, as seen by the node that received the request. */
  readonly from: string;
}

/** One change that took effect. */
export interface AuditRecord extends Requester {
  /** The index of the log entry that made the change. */
  readonly index: number;
  /** The time of the change, in epoch milliseconds. */
  readonly at: number;
  readonly action: AuditAction;
  /**
   * Id of a job, token, worker or member, or name of a dataset, schedule or namespace; empty for a backup and for
   * limits.
   */
  readonly object: string;
  /** The version of the code that was sent with the change, if any. */
  readonly codeVersion?: string;
}
