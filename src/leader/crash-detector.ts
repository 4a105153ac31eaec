/**
 * CrashDetector: detects crashed workers on the leader's own host, without waiting for their sessions to expire.
 *
 * A broken connection proves nothing, and on other hosts a firewall or proxy may refuse connections to a live worker.
 * On the leader's host, a refused connection means that no process listens on the port. If the worker did listen there
 * before (node/core/membership/reachable-addresses.ts) and connections are refused for CRASH_PROOF_MS, it has crashed.
 * Any other result restarts the count.
 */
import type { Address, NodeId } from '../base/types.ts';
import type { Env } from '../protocol/interfaces/env.ts';

/** A worker counts as crashed once its port has refused connections for this long. */
export const CRASH_PROOF_MS = 500;

/** Interval between connection attempts. */
const PROBE_EVERY_MS = 100;

interface Suspicion {
  readonly address: Address;
  refusedSince: number | null;
}

export class CrashDetector {
  readonly #env: Env;
  readonly #listened: (worker: NodeId, address: Address) => boolean;
  readonly #onCrash: (worker: NodeId) => void;
  readonly #suspicions = new Map<NodeId, Suspicion>();

  /** @param listened whether the worker was ever reachable at the address. */
  constructor(env: Env, listened: (worker: NodeId, address: Address) => boolean, onCrash: (worker: NodeId) => void) {
    this.#env = env;
    this.#listened = listened;
    this.#onCrash = onCrash;
  }

  /** Starts probing a worker whose connection was lost, if it runs on this host. */
  disconnected(worker: NodeId, address: Address): void {
    if (this.#suspicions.has(worker) || !this.#listened(worker, address)) return;
    if (!this.#env.network.sameHost(address)) return;
    const suspicion: Suspicion = { address, refusedSince: null };
    this.#suspicions.set(worker, suspicion);
    this.#probe(worker, suspicion);
  }

  /** Stops probing a worker that has reconnected or whose session has ended. */
  clear(worker: NodeId): void {
    this.#suspicions.delete(worker);
  }

  close(): void {
    this.#suspicions.clear();
  }

  #probe(worker: NodeId, suspicion: Suspicion): void {
    if (this.#suspicions.get(worker) !== suspicion) return;
    const sentAt = this.#env.clock.now();
    this.#env.network.probe(suspicion.address, (outcome) => {
      if (this.#suspicions.get(worker) !== suspicion) return;
      const now = this.#env.clock.now();
      // A slow probe restarts the count too: this process may have been suspended, and the port may have been open
      // meanwhile.
      if (outcome !== 'refused' || now - sentAt > CRASH_PROOF_MS / 2) suspicion.refusedSince = null;
      else suspicion.refusedSince ??= sentAt;
      if (suspicion.refusedSince !== null && now - suspicion.refusedSince >= CRASH_PROOF_MS) {
        this.#suspicions.delete(worker);
        this.#onCrash(worker);
        return;
      }
      this.#env.timers.after(PROBE_EVERY_MS, () => this.#probe(worker, suspicion));
    });
  }
}
