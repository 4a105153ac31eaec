/**
 * ProducerRegistry: which append of each producer was the last one, so that a repeated append adds no rows.
 *
 * A producer sends its next append when the last one is answered, so one number for each is enough.
 *
 * Invariant: a producer is added within its namespace's share of PRODUCERS_MAX.
 */
import { assert } from '../../base/assert.ts';
import { EvictingPool, totalOf } from '../../base/pool.ts';
import { SINCE } from '../../base/protocol.ts';
import type { Point } from '../../base/types.ts';
import { partsOf } from '../namespaces/namespace.ts';

/** Of all streams of a namespace: 1.5 MB of a snapshot, with names of usual length. */
export const PRODUCERS_MAX = 16_384;
/** A producer that is silent for so long is forgotten: no client repeats an append after days. */
const FORGET_MS = 7 * 24 * 3_600_000;
/** After this silence, another producer can have its place: far longer than a client tries to repeat an append. */
const EVICTABLE_AFTER_MS = 10 * 60_000;

/** The last append of a producer. */
export interface Producer {
  /** Name of the stream. Its id is that of an entry, which may create several. */
  readonly stream: string;
  readonly name: string;
  readonly sequence: number;
  /** Number of its first row. */
  readonly start: Point;
  readonly rows: number;
  /** When it was seen last, in ms for which the cluster had run. */
  readonly seenAt: number;
}

export class ProducerRegistry {
  /** The one that was not seen for the longest time is first. */
  readonly #known = new Map<string, Producer>();
  /** Those of each namespace, in the same order. */
  readonly #byNamespace = new Map<string, Set<Producer>>();
  readonly #pool = new EvictingPool(PRODUCERS_MAX);

  get(stream: string, name: string): Producer | undefined {
    return this.#known.get(keyOf(stream, name));
  }

  /** Whether the namespace has a place for a new producer; makes one if possible. */
  makeRoom(namespace: string, now: number, protocol: number): boolean {
    for (const producer of this.#known.values()) {
      if (now - producer.seenAt < FORGET_MS) break;
      this.#forget(producer);
    }
    while (this.#pool.refusal(namespace, 'producers', protocol) !== null) {
      const silent = this.#candidates(namespace, protocol).find(({ seenAt }) => now - seenAt >= EVICTABLE_AFTER_MS);
      if (silent === undefined) return false;
      this.#forget(silent);
    }
    return true;
  }

  set(producer: Producer): void {
    const key = keyOf(producer.stream, producer.name);
    const former = this.#known.get(key);
    // The last one of the map is the one that was seen last.
    if (former !== undefined) this.#forget(former);
    this.#known.set(key, producer);
    const { namespace } = partsOf(producer.stream);
    this.#byNamespace.set(namespace, (this.#byNamespace.get(namespace) ?? new Set()).add(producer));
    this.#count(namespace, 1);
    assert(this.#known.size <= totalOf(PRODUCERS_MAX), 'producers are bounded');
  }

  forgetStream(stream: string): void {
    for (const producer of this.#known.values()) if (producer.stream === stream) this.#forget(producer);
  }

  /** The one that was not seen for the longest time first. */
  inOrder(): readonly Producer[] {
    return [...this.#known.values()];
  }

  /** Producers that may give way to a new one: the longest silent of the namespace that has most, then that of its own. */
  #candidates(namespace: string, protocol: number): Producer[] {
    const lists =
      protocol < SINCE.shares
        ? [this.#known]
        : [this.#pool.largest ?? namespace, namespace].map((one) => this.#byNamespace.get(one));
    return lists.flatMap((list) => list?.values().next().value ?? []);
  }

  #forget(producer: Producer): void {
    this.#known.delete(keyOf(producer.stream, producer.name));
    const { namespace } = partsOf(producer.stream);
    this.#byNamespace.get(namespace)?.delete(producer);
    this.#count(namespace, -1);
  }

  #count(namespace: string, difference: number): void {
    const [oldest] = this.#byNamespace.get(namespace) ?? [];
    if (oldest === undefined) this.#byNamespace.delete(namespace);
    this.#pool.add(namespace, difference);
    this.#pool.setOldest(namespace, oldest?.seenAt ?? null);
  }
}

function keyOf(stream: string, name: string): string {
  return `${stream} ${name}`;
}
