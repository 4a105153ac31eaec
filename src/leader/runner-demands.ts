/**
 * RunnerDemands: the long polls with which runners ask for their rate-limited calls to be admitted
 * (dispatch/call-scheduler.ts).
 *
 * Invariant: at most one request waits per lease. A newer demand ends the wait of the previous one.
 */
import { PolarisError } from '../base/errors.ts';
import type { Epoch, NodeId } from '../base/types.ts';
import type { Clock } from '../protocol/interfaces/env.ts';
import type { Done, Result, RunnerDemand } from '../protocol/interfaces/node-api.ts';
import type { Admission, Demand } from '../protocol/wire/messages.ts';
import type { StateView } from '../state/model/views.ts';

export interface RunnerDemandsOptions {
  readonly table: StateView;
  readonly clock: Clock;
  /** Validates the request's session and token. Returns the error, or null if the request is allowed. */
  readonly refusalOf: (request: RunnerDemand) => PolarisError | null;
  readonly demanded: (worker: NodeId, demand: Demand) => void;
}

interface OpenDemand {
  readonly demand: Demand;
  readonly dueAt: number;
  readonly done: Done<Admission>;
}

export class RunnerDemands {
  readonly #options: RunnerDemandsOptions;
  readonly #open = new Map<Epoch, OpenDemand>();

  constructor(options: RunnerDemandsOptions) {
    this.#options = options;
  }

  /** Calls `done` once, unless the request is withdrawn with the returned function. */
  ask(request: RunnerDemand, done: Done<Admission>): () => void {
    const { table, clock, refusalOf, demanded } = this.#options;
    const { worker, demand, waitMs } = request;
    const { epoch, sequence, waiting } = demand;
    const error = refusalOf(request) ?? (table.task(epoch)?.worker === worker ? null : staleEpoch(epoch));
    if (error !== null) {
      done({ ok: false, error });
      return () => {};
    }
    demanded(worker, demand);
    const former = this.#open.get(epoch);
    if (former !== undefined && former.demand.sequence > sequence) {
      done(nothingNew(demand));
      return () => {};
    }
    if (former !== undefined) this.#answer(epoch, nothingNew(former.demand));
    const open = { demand, dueAt: clock.now() + waitMs, done };
    this.#open.set(epoch, open);
    if (waiting.length === 0) this.#answer(epoch, nothingNew(demand));
    return () => {
      if (this.#open.get(epoch) === open) this.#open.delete(epoch);
    };
  }

  admitted(admissions: readonly Admission[]): void {
    for (const value of admissions) {
      const open = this.#open.get(value.epoch);
      if (open !== undefined && value.calls > open.demand.calls) this.#answer(value.epoch, { ok: true, value });
    }
  }

  taskEnded(epoch: Epoch): void {
    if (this.#open.has(epoch)) this.#answer(epoch, { ok: false, error: staleEpoch(epoch) });
  }

  tick(now: number): void {
    for (const [epoch, { demand, dueAt }] of [...this.#open]) if (now >= dueAt) this.#answer(epoch, nothingNew(demand));
  }

  close(): void {
    for (const epoch of [...this.#open.keys()])
      this.#answer(epoch, { ok: false, error: new PolarisError('NO_LEADER') });
  }

  #answer(epoch: Epoch, result: Result<Admission>): void {
    const open = this.#open.get(epoch);
    this.#open.delete(epoch);
    open?.done(result);
  }
}

function nothingNew({ epoch, calls }: Demand): Result<Admission> {
  return { ok: true, value: { epoch, calls } };
}

export function staleEpoch(epoch: Epoch): PolarisError {
  return new PolarisError('STALE_EPOCH', `the lease of epoch ${epoch} has ended: stop its task, and claim another`);
}
