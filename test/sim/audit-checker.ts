/**
 * AuditChecker: each acknowledged change of a client is in the audit log, and says from where it came.
 *
 * Every request has an address of its own. Nothing is recorded while an old member is left, nor until the leader has
 * applied that none is.
 */
import type { NodeId } from '../../src/base/types.ts';
import type { AuditRecord, Requester } from '../../src/state/model/requester.ts';
import type { Auditor } from './auditor.ts';
import type { Trace } from './trace.ts';
import { expectThat } from './violation.ts';

export interface AuditedRequest {
  readonly by: Requester;
  /** Whether every leader that can get it records it. */
  readonly isRecorded: boolean;
}

export class AuditChecker {
  readonly #auditor: Auditor;
  readonly #trace: Trace;
  /** Whether all replicas that run record changes. Others do before they can lead. */
  readonly #isOn: () => boolean;
  #requests = 0;
  /** The first request to remove each member. */
  readonly #removals = new Map<NodeId, AuditedRequest>();

  constructor(auditor: Auditor, trace: Trace, isOn: () => boolean) {
    this.#auditor = auditor;
    this.#trace = trace;
    this.#isOn = isOn;
  }

  request(token: Requester['token'] = null): AuditedRequest {
    const from = `request-${++this.#requests}`;
    return { by: { token, from }, isRecorded: this.#isOn() };
  }

  acknowledged({ by, isRecorded }: AuditedRequest): void {
    if (isRecorded) this.#expect(`a change from ${by.from}`, ({ from }) => from === by.from);
  }

  removes(id: NodeId, request: AuditedRequest): void {
    if (!this.#removals.has(id)) this.#removals.set(id, request);
  }

  /** An earlier request may have removed it. */
  removed(id: NodeId): void {
    if (this.#removals.get(id)?.isRecorded !== true) return;
    this.#expect(`the removal of ${id}`, ({ action, object }) => action === 'cluster remove' && object === id);
  }

  #expect(what: string, isIt: (record: AuditRecord) => boolean): void {
    for (const record of this.#auditor.table.auditRecords()) {
      if (!isIt(record)) continue;
      return this.#trace.count(`audited: ${record.action}`);
    }
    expectThat(false, () => `${what} was acknowledged, and is not in the audit log`);
  }
}
