/**
 * Who asked for a change, and which change: what log entries have for the audit log.
 */

export interface Requester {
  /** The access token of the request; null without one. */
  readonly token: { readonly id: string; readonly name: string } | null;
  /** IP address of the client, as the node saw it that got the request. */
  readonly from: string;
}

/** Named as the commands of the command line, in the order of their numbers in the log: new ones are added at the end. */
export const AUDIT_ACTIONS = [
  'job submit',
  'job pause',
  'job resume',
  'job cancel',
  'job retry',
  'job set',
  'dataset put',
  'dataset rm',
  'dataset pin',
  'dataset unpin',
  'schedule put',
  'schedule rm',
  'token create',
  'token revoke',
  'worker drain',
  'worker drain --undo',
  'cluster add',
  'cluster promote',
  'cluster remove',
  'cluster transfer',
  'cluster backup',
  'namespace set',
  'namespace rm',
  'cluster set',
  'job label',
  'job submit --dry-run',
  'job approve',
  'stream set',
  'stream seal',
  'stream rm',
  'job skip',
  'job verify --sink',
] as const;
export type AuditAction = (typeof AUDIT_ACTIONS)[number];

/** One change that took effect. */
export interface AuditRecord extends Requester {
  /** Of the log entry that made the change. */
  readonly index: number;
  /** Epoch ms. */
  readonly at: number;
  readonly action: AuditAction;
  /** Id of a job, token, worker or member, or name of a dataset, schedule or namespace; empty for a backup and for limits. */
  readonly object: string;
}
