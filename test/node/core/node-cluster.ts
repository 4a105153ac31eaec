/**
 * A cluster of nodes on one manual clock. Connections are made at once, messages arrive in the next turn, and no
 * message is lost unless the test isolates a node.
 */
import { must } from '../../../src/base/assert.ts';
import { Node } from '../../../src/node/core/node.ts';
import type { Clock, NodeConfig } from '../../../src/protocol/interfaces/env.ts';
import { MemoryDisk } from '../../support/memory-store.ts';
import { createFakes, FakeExecutor, type Fakes, ManualTime, peersOf } from './fakes.ts';

export interface Life {
  readonly node: Node;
  readonly fakes: Fakes;
  readonly executor: FakeExecutor;
  /** Whether its messages are dropped in both directions. */
  isCut: boolean;
  /** Writes that the test completes; null: each completes in the next turn. */
  heldWrites: (() => void)[] | null;
}

export class NodeCluster {
  readonly time = new ManualTime();
  readonly lives = new Map<string, Life>();
  /** By node: how far its wall clock is ahead. */
  readonly wallErrors = new Map<string, number>();
  readonly #disks = new Map<string, MemoryDisk>();
  readonly #voters: readonly string[];
  #seed = 0;

  constructor(...voters: readonly string[]) {
    this.#voters = voters;
  }

  disk(id: string): MemoryDisk {
    const disk = this.#disks.get(id) ?? new MemoryDisk();
    this.#disks.set(id, disk);
    return disk;
  }

  life(id: string): Life {
    return must(this.lives.get(id), 'the node runs');
  }

  /** Starts a node and connects it to all others. */
  start(id: string, changes: Partial<NodeConfig> = {}, executor = new FakeExecutor()): Life {
    const schedule = (run: () => void) => {
      if (life.heldWrites === null) this.time.soon(run);
      else life.heldWrites.push(run);
    };
    const fakes = createFakes({ seed: ++this.#seed, time: this.time, disk: this.disk(id), executor, schedule });
    const isVoter = this.#voters.includes(id);
    const config: NodeConfig = {
      id,
      address: `there:${id}`,
      role: isVoter ? 'voter' : 'worker',
      peers: isVoter ? peersOf(...this.#voters) : [],
      join: isVoter ? [] : peersOf(...this.#voters).map((peer) => peer.address),
      slots: isVoter ? 0 : 1,
      sessionTtlMs: 4_000,
      ...changes,
    };
    const life: Life = {
      node: new Node({ ...fakes.env, clock: this.#clockOf(id) }, config, fakes.contents),
      fakes,
      executor,
      isCut: false,
      heldWrites: null,
    };
    this.lives.set(id, life);
    fakes.network.carry = (to, message) => {
      this.time.soon(() => {
        const other = this.lives.get(to);
        if (other === undefined || other.isCut || life.isCut || this.lives.get(id) !== life) return;
        must(other.fakes.network.handler, 'the network is started').message(id, message);
      });
    };
    life.node.start();
    for (const other of this.lives.keys()) if (other !== id) this.#connect(id, other);
    return life;
  }

  #clockOf(id: string): Clock {
    return { now: () => this.time.now(), wall: () => this.time.wall() + (this.wallErrors.get(id) ?? 0) };
  }

  /** Ends the process without its disk. */
  kill(id: string): void {
    this.disk(id).crash();
    this.lives.delete(id);
    for (const other of this.lives.values()) other.fakes.network.handler?.disconnected(id);
  }

  /** Replaces the disk with an empty one. */
  wipe(id: string): void {
    this.#disks.delete(id);
  }

  /** Advances the time until a condition holds, for a minute at most. */
  until(isSo: () => boolean, what: string): void {
    for (let step = 0; step < 6_000; step++) {
      if (isSo()) return;
      this.time.pass(10);
    }
    throw new Error(`timed out before: ${what}`);
  }

  /** Waits for a leader. */
  awaitLeader(): Life {
    const leader = () => [...this.lives.values()].find((life) => !life.isCut && life.node.api.leads());
    this.until(() => leader() !== undefined, 'there is a leader');
    return must(leader(), 'there is a leader');
  }

  /** A voter that is not the leader. */
  follower(): Life {
    const leader = this.awaitLeader();
    return must(
      [...this.lives.values()].find((life) => life !== leader && life.node.replica !== null),
      'there are several voters',
    );
  }

  #connect(one: string, two: string): void {
    const [here, there] = [this.life(one), this.life(two)].map((life) =>
      must(life.fakes.network.handler, 'the network is started'),
    );
    if (here === undefined || there === undefined) return;
    const [hello, welcome] = [here.hello(), there.hello()];
    const [refusedHere, refusedThere] = [there.admit(hello), here.admit(welcome)];
    if (refusedHere !== null) here.refused(welcome.address, refusedHere);
    if (refusedThere !== null) there.refused(hello.address, refusedThere);
    if (refusedHere !== null || refusedThere !== null) return;
    here.connected(welcome);
    there.connected(hello);
  }
}
