/**
 * AuditLog: who changed what, when and from where.
 *
 * The entries that make the changes have their requesters, so a change costs no further entry, and no change is without its
 * record. Programs submit jobs by the thousand, and must not push out who changed a token or a member: these have a list of
 * their own.
 *
 * Snapshots need the bytes of all records, so those of full pieces are kept.
 *
 * Invariants: each list has at most AUDIT_RECORDS_MAX records, the newest ones · equal records give equal bytes, however
 * they are split into pieces.
 */
import { unreachable } from '../../base/assert.ts';
import { AUDIT_OBJECT_LENGTH_MAX } from '../../base/limits.ts';
import { integer, natural, oneOf, struct } from '../../base/shapes.ts';
import type { LogIndex } from '../../base/types.ts';
import { tokenId } from '../access/token.ts';
import { decodeLog, pack, requester, text, unpackAll } from '../codec/log-shapes.ts';
import type { Command, Outcome } from '../model/commands.ts';
import { AUDIT_ACTIONS, type AuditAction, type AuditRecord, type Requester } from '../model/requester.ts';

/** Of each list: a record takes some 100 bytes, so both add 2 MB to a snapshot. */
export const AUDIT_RECORDS_MAX = 10_000;
/** Records that are encoded again when one of them is added or removed. */
const PIECE_RECORDS = 256;

const record = struct<AuditRecord>({
  index: integer(1, Number.MAX_SAFE_INTEGER),
  at: natural,
  action: oneOf(...AUDIT_ACTIONS),
  object: text(0, AUDIT_OBJECT_LENGTH_MAX),
  ...requester,
});

export class AuditLog {
  /** Changes of jobs, datasets and streams. */
  readonly #work = new RecordList();
  readonly #administration = new RecordList();

  /** @throws PolarisError LOG_DAMAGED */
  static from(bytes: Uint8Array, version: number): AuditLog {
    const log = new AuditLog();
    for (const raw of unpackAll(bytes, 'the audit log')) log.#add(decodeLog(record, raw, 'an audit record', version));
    return log;
  }

  /** Keeps the record of a command that changed something on request. */
  applied(index: LogIndex, command: Command, { kind }: Outcome): void {
    if (!('by' in command) || command.by === undefined) return;
    if (kind === 'refused' || kind === 'exists' || kind === 'nothing') return;
    const { at, by } = command;
    this.#add({ index, at, ...changeOf(command), token: by.token, from: by.from });
  }

  /** The newest first. */
  *newest(): Generator<AuditRecord> {
    const work = this.#work.newest();
    const administration = this.#administration.newest();
    let [left, right] = [work.next(), administration.next()];
    while (left.done !== true || right.done !== true) {
      if (right.done === true || (left.done !== true && left.value.index > right.value.index)) {
        yield left.value as AuditRecord;
        left = work.next();
      } else {
        yield right.value;
        right = administration.next();
      }
    }
  }

  encoded(version: number): Uint8Array {
    return joined([...this.#work.pieces(version), ...this.#administration.pieces(version)]);
  }

  #add(added: AuditRecord): void {
    const isWork = /^(job|dataset|stream) /.test(added.action);
    (isWork ? this.#work : this.#administration).add(added);
  }
}

interface Piece {
  readonly records: AuditRecord[];
  /** Null after a change. */
  bytes: Uint8Array | null;
}

class RecordList {
  readonly #pieces: Piece[] = [];
  #count = 0;

  add(added: AuditRecord): void {
    let last = this.#pieces.at(-1);
    if (last === undefined || last.records.length === PIECE_RECORDS) {
      last = { records: [], bytes: null };
      this.#pieces.push(last);
    }
    last.records.push(added);
    last.bytes = null;
    this.#count++;
    if (this.#count > AUDIT_RECORDS_MAX) this.#dropOldest();
  }

  *newest(): Generator<AuditRecord, undefined> {
    for (const { records } of this.#pieces.toReversed()) yield* records.toReversed();
  }

  *pieces(version: number): Generator<Uint8Array> {
    for (const piece of this.#pieces) {
      piece.bytes ??= joined(piece.records.map((one) => pack(record.encode(one, version))));
      yield piece.bytes;
    }
  }

  #dropOldest(): void {
    const [first] = this.#pieces;
    if (first === undefined) return;
    first.records.shift();
    first.bytes = null;
    this.#count--;
    if (first.records.length === 0) this.#pieces.shift();
  }
}

type Requested = Extract<Command, { readonly by?: Requester }>;

function changeOf(command: Requested): { readonly action: AuditAction; readonly object: string } {
  switch (command.kind) {
    case 'submit-job':
      return { action: command.spec.options.dryRun ? 'job submit --dry-run' : 'job submit', object: command.spec.id };
    case 'control-job':
      return { action: `job ${command.action}`, object: command.id };
    case 'approve-job':
      return { action: 'job approve', object: command.id };
    case 'retry-job':
      return { action: 'job retry', object: command.id };
    case 'skip-rows':
      return { action: 'job skip', object: command.id };
    case 'sink-answered':
      return { action: 'job verify --sink', object: command.job };
    case 'set-job':
    case 'set-metadata':
      return { action: 'job set', object: command.id };
    case 'annotate-job':
      return { action: 'job label', object: command.id };
    case 'put-schedule':
      return { action: 'schedule put', object: command.schedule.key };
    case 'drop-schedule':
      return { action: 'schedule rm', object: command.key };
    case 'put-dataset':
      return { action: 'dataset put', object: command.name };
    case 'drop-dataset':
      return { action: 'dataset rm', object: command.name };
    case 'pin-dataset':
      return { action: command.pinned ? 'dataset pin' : 'dataset unpin', object: command.name };
    case 'set-stream':
      return { action: command.seal ? 'stream seal' : 'stream set', object: command.name };
    case 'drop-stream':
      return { action: 'stream rm', object: command.name };
    case 'put-token':
      return { action: 'token create', object: tokenId(command.token) };
    case 'revoke-token':
      return { action: 'token revoke', object: command.id };
    case 'put-namespace':
      return { action: 'namespace set', object: command.name };
    case 'drop-namespace':
      return { action: 'namespace rm', object: command.name };
    case 'set-limits':
      return { action: 'cluster set', object: '' };
    case 'record-change':
      return { action: command.action, object: command.object };
    default:
      return unreachable(command);
  }
}

function joined(parts: readonly Uint8Array[]): Uint8Array {
  const all = new Uint8Array(parts.reduce((length, part) => length + part.length, 0));
  let at = 0;
  for (const part of parts) {
    all.set(part, at);
    at += part.length;
  }
  return all;
}
