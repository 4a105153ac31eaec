/**
 * Route: the way of a client's request to any voter, and from there to the node that this one takes for the leader.
 */
import { must } from '../../src/base/assert.ts';
import type { Prng } from '../../src/base/prng.ts';
import type { NodeId } from '../../src/base/types.ts';
import type { Node } from '../../src/node/core/node.ts';
import type { Process } from './process.ts';
import type { World } from './world.ts';

export class Route {
  readonly #world: World;
  readonly #prng: Prng;
  readonly #latencyMsMax: number;

  constructor(world: World, prng: Prng, latencyMsMax: number) {
    this.#world = world;
    this.#prng = prng;
    this.#latencyMsMax = latencyMsMax;
  }

  /** @param refused called when a node is down; a paused one does not answer */
  toLeader(run: (node: Node, process: Process) => void, refused: () => void = () => {}): void {
    const entrance = this.anyVoter();
    this.to(
      entrance,
      (node) => {
        const address = node.api.leads() ? node.api.address : node.api.leaderAddress();
        const leader = this.#world.voters.find(({ plan }) => plan.config.address === address);
        this.to(leader?.plan.config.id ?? entrance, run, refused);
      },
      refused,
    );
  }

  to(id: NodeId, run: (node: Node, process: Process) => void, refused: () => void): void {
    this.later(() => {
      const { process, node } = this.#world.node(id);
      if (process === null || node === null) refused();
      else process.turn('input', () => run(node, process));
    });
  }

  /** After the latency of one message. */
  later(run: () => void): void {
    this.#world.scheduler.after(0.05 + this.#prng.next() * this.#latencyMsMax, run);
  }

  anyVoter(): NodeId {
    const { voters } = this.#world;
    return must(voters[this.#prng.integer(0, voters.length)], 'a voter').plan.config.id;
  }
}
