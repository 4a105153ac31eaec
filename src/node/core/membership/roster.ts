/**
 * Roster: the replicated list of members, stored next to the job state in each snapshot.
 *
 * Raft's configuration lists the voters and learners; the roster has the data directory that each id is bound to, and its
 * address. Both change by the same log entries. Removed ids are remembered, so that a node that was offline can be notified
 * of its removal, and its id is not used again.
 *
 * Invariants: the roster has exactly the members of the configuration · an id is permanently bound to one data directory ·
 * equal rosters have equal bytes.
 */
import { Packr } from 'msgpackr';
import { assert } from '../../../base/assert.ts';
import { PolarisError } from '../../../base/errors.ts';
import type { Address, InstanceId, NodeId } from '../../../base/types.ts';
import type { RosterMember } from '../../../protocol/api/cluster.ts';
import type { ConfChange, Configuration } from '../../../raft/core/types.ts';

/** Removed members that are remembered. */
export const REMOVED_MEMBERS_MAX = 1_000;

/** A change of the members as one log entry. `newcomers` are the members that it adds. */
export interface MemberChange {
  readonly change: ConfChange;
  readonly newcomers: readonly RosterMember[];
  /** The command, as bytes, that enters a requested change into the audit log. The state machine applies it with this entry. */
  readonly record?: Uint8Array;
}

const packr = new Packr({ useRecords: false, mapsAsObjects: false });

/** A byte that no MessagePack value begins with, which distinguishes a change of the members from a command. */
const TAG = 0xc1;
const NO_COMMAND = new Uint8Array(0);
const TRANSITIONS = ['auto', 'joint-implicit', 'joint-explicit'] as const;
const KINDS = ['add-voter', 'add-learner', 'remove'] as const;

export class Roster {
  #members = new Map<NodeId, RosterMember>();
  #removed: NodeId[] = [];

  /** In id order. */
  members(): readonly RosterMember[] {
    return [...this.#members.values()];
  }

  get(id: NodeId): RosterMember | undefined {
    return this.#members.get(id);
  }

  wasRemoved(id: NodeId): boolean {
    return this.#removed.includes(id);
  }

  /** Adds the newcomers, and removes the members that the new configuration no longer has. */
  apply({ newcomers }: MemberChange, configuration: Configuration): void {
    const named = new Set([...configuration.voters, ...configuration.votersOutgoing, ...configuration.learners]);
    const known = new Map(this.#members);
    for (const member of newcomers) if (!known.has(member.id)) known.set(member.id, member);
    for (const id of known.keys()) {
      if (named.has(id)) continue;
      known.delete(id);
      this.#removed.push(id);
    }
    this.#removed = this.#removed.slice(-REMOVED_MEMBERS_MAX);
    this.#members = new Map([...known].sort(([left], [right]) => (left < right ? -1 : 1)));
    assert(
      [...named].every((id) => this.#members.has(id)),
      'each member of the configuration is in the roster',
    );
  }

  /** Canonical bytes. */
  snapshot(): Uint8Array {
    return packr.pack([this.members().map(memberRow), this.#removed]);
  }

  restore(bytes: Uint8Array): void {
    const [members, removed] = packr.unpack(bytes) as [readonly unknown[], NodeId[]];
    this.#members = new Map(members.map(memberOf).map((member) => [member.id, member]));
    this.#removed = [...removed];
  }
}

/** Bytes of the roster of a new cluster. */
export function foundingRoster(members: readonly Omit<RosterMember, 'promote'>[]): Uint8Array {
  const rows = members.map((member) => memberRow({ ...member, promote: false }));
  return packr.pack([rows, []]);
}

/** The payload of a log entry that changes the members. */
export function encodeMemberChange({ change, newcomers, record }: MemberChange): Uint8Array {
  const changes = change.changes.map(({ kind, id }) => [KINDS.indexOf(kind), id]);
  const row: unknown[] = [TRANSITIONS.indexOf(change.transition), changes, newcomers.map(memberRow)];
  if (record !== undefined) row.push(record);
  const body = packr.pack(row);
  const payload = new Uint8Array(1 + body.length);
  payload[0] = TAG;
  payload.set(body, 1);
  return payload;
}

/** The change in an entry; null when the entry holds a command. @throws PolarisError LOG_DAMAGED */
export function decodeMemberChange(payload: Uint8Array): MemberChange | null {
  if (payload[0] !== TAG) return null;
  const [transition, changes, newcomers, record] = packr.unpack(payload.subarray(1)) as [
    number,
    [number, NodeId][],
    unknown[],
    Uint8Array?,
  ];
  return {
    change: {
      transition: oneOf(TRANSITIONS, transition),
      changes: changes.map(([kind, id]) => ({ kind: oneOf(KINDS, kind), id })),
    },
    newcomers: newcomers.map(memberOf),
    ...(record !== undefined && { record: new Uint8Array(record) }),
  };
}

/** What the state machine applies of an entry. A change of the members only advances its index, and is recorded. */
export function commandIn(payload: Uint8Array, change: MemberChange | null): Uint8Array {
  return change === null ? payload : (change.record ?? NO_COMMAND);
}

/** Roster and job state as one snapshot: u32 length of the roster, big-endian | roster | state. */
export function encodeImage(roster: Uint8Array, table: Uint8Array): Uint8Array {
  const head = imageHead(roster);
  const image = new Uint8Array(head.length + table.length);
  image.set(head);
  image.set(table, head.length);
  return image;
}

/** What stands in front of the job state. */
export function imageHead(roster: Uint8Array): Uint8Array {
  const head = new Uint8Array(4 + roster.length);
  new DataView(head.buffer).setUint32(0, roster.length);
  head.set(roster, 4);
  return head;
}

export function decodeImage(image: Uint8Array): { readonly roster: Uint8Array; readonly table: Uint8Array } {
  if (image.length < 4) throw new PolarisError('LOG_DAMAGED', `a snapshot has ${image.length} bytes`);
  const end = 4 + new DataView(image.buffer, image.byteOffset, image.byteLength).getUint32(0);
  if (end > image.length) throw new PolarisError('LOG_DAMAGED', 'the roster of a snapshot is cut off');
  return { roster: image.subarray(4, end), table: image.subarray(end) };
}

function memberRow({ id, instanceId, address, promote }: RosterMember): readonly unknown[] {
  return [id, instanceId, address, promote];
}

function memberOf(row: unknown): RosterMember {
  const [id, instanceId, address, promote] = row as [NodeId, InstanceId, Address, boolean];
  return { id, instanceId, address, promote };
}

function oneOf<T>(values: readonly T[], at: number): T {
  const value = values[at];
  if (value === undefined)
    throw new PolarisError('LOG_DAMAGED', `an entry of the log has an unknown change of the members: ${at}`);
  return value;
}
