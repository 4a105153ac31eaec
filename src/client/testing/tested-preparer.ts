/**
 * TestedPreparer: calls the `preflight`, `plan` and `broadcastTables` of a tested job, and notes the fields that they
 * change. As on a cluster, `plan` follows `preflight` on one instance, and the tables may be made by another.
 */
import type { MasterClass } from '../../jobtype/exported-type.ts';
import type { Master } from '../../jobtype/master.ts';
import { FieldChanges, FieldGuard } from '../../worker/jobhost/masters/field-guard.ts';

export class TestedPreparer {
  readonly fields: string[] = [];
  readonly #type: MasterClass | null;
  #master: Master | null = null;

  constructor(type: MasterClass | null) {
    this.#type = type;
  }

  /** Resolves with null if the job type lacks the method. */
  async call<T>(
    method: 'preflight' | 'plan' | 'broadcastTables',
    use: (master: Master) => Promise<T>,
  ): Promise<T | null> {
    if (typeof this.#type?.prototype[method] !== 'function') return null;
    const isNew = method === 'broadcastTables';
    const master = (isNew ? null : this.#master) ?? new this.#type();
    this.#master = master;
    const changes = new FieldChanges(master);
    const result = await changes.during(method, () =>
      new FieldGuard(master, isNew ? this.fields : []).once(method, () => use(master)),
    );
    this.fields.push(...changes.fields);
    return result;
  }
}
