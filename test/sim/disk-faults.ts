/**
 * Disk faults: disks that fail, fill up, are slow, hang, or are damaged permanently.
 *
 * After the first kinds the node ends itself or steps down, and restarts with all its data. A damaged or replaced disk
 * is lost: the node refuses to start (LOG_DAMAGED), or the others refuse it (an empty disk under its old id). The fault
 * budget limits how many are lost.
 */
import { must } from '../../src/base/assert.ts';
import type { Prng } from '../../src/base/prng.ts';
import type { NodeId } from '../../src/base/types.ts';
import { DAMAGES } from './damage.ts';
import type { SimNode, World } from './world.ts';

export type DiskFaultKind = 'diskFailure' | 'diskFull' | 'diskSlow' | 'diskStall' | 'damage' | 'diskLoss';

/** Maximum downtime of a node, equal to that after other crashes. */
const DOWN_MS_MAX = 8_000;
/** Longer than the two seconds after which a leader with a stalled disk steps down. */
const STALL_MS_MAX = 9_000;
const SLOW_TIMES_MIN = 10;
const SLOW_TIMES_MAX = 100;

export interface DiskFaultsOptions {
  readonly world: World;
  readonly prng: Prng;
  /** A random time up to the given one, often a short one. */
  readonly duration: (msMax: number) => number;
  readonly bootAfter: (id: NodeId, delayMs: number) => void;
}

export class DiskFaults {
  readonly #options: DiskFaultsOptions;

  constructor(options: DiskFaultsOptions) {
    this.#options = options;
  }

  /** False when it could not be applied. */
  fire(kind: DiskFaultKind, sim: SimNode | null): boolean {
    if (sim === null) return false;
    const { prng, duration, world } = this.#options;
    switch (kind) {
      case 'diskFailure':
        sim.disk.failNextWrite();
        // Its write fails, it ends itself, and is restarted.
        this.#bootTwice(sim);
        return true;
      case 'diskFull':
        return this.#fill(sim);
      case 'diskSlow':
        sim.disk.slow(prng.integer(SLOW_TIMES_MIN, SLOW_TIMES_MAX + 1));
        world.scheduler.after(duration(DOWN_MS_MAX), () => sim.disk.slow(1));
        return true;
      case 'diskStall':
        sim.disk.stall(duration(STALL_MS_MAX));
        return true;
      case 'damage':
        return this.#damage(sim);
      case 'diskLoss':
        return this.#lose(sim);
    }
  }

  #bootTwice(sim: SimNode): void {
    const { id } = sim.plan.config;
    const delay = this.#options.duration(DOWN_MS_MAX);
    this.#options.bootAfter(id, delay);
    this.#options.bootAfter(id, delay + DOWN_MS_MAX);
  }

  /**
   * By data that the node takes, or by another program: then a node that writes ends itself, and may restart on the
   * full disk.
   */
  #fill(sim: SimNode): boolean {
    const { world, prng, duration } = this.#options;
    const { id } = sim.plan.config;
    const { volume } = sim.disk;
    if (prng.chance(0.5)) world.blobStores.flood(id);
    else {
      volume.fill();
      this.#bootTwice(sim);
      world.scheduler.after(duration(DOWN_MS_MAX), () => volume.free());
      world.blobStores.reclaim(id);
    }
    return true;
  }

  #damage(sim: SimNode): boolean {
    const { world, prng, duration, bootAfter } = this.#options;
    const { id } = sim.plan.config;
    const kind = must(DAMAGES[prng.integer(0, DAMAGES.length)], 'a kind of damage');
    if (!world.faultBudget.mayDamage(id)) return false;
    // A running node may continue for long on a damaged disk. A log is cut only while its node is down.
    const dies = kind === 'cut-tail' || prng.chance(0.6);
    if (dies && kind !== 'misdirected') world.crash(id);
    if (!sim.disk.damage(kind)) return false;
    world.trace.line(world.now, id, `damage: ${kind}`);
    world.trace.count(`damage ${kind}`);
    if (dies && kind === 'misdirected') world.scheduler.after(duration(DOWN_MS_MAX), () => world.crash(id));
    if (dies) bootAfter(id, DOWN_MS_MAX + duration(DOWN_MS_MAX));
    return true;
  }

  #lose(sim: SimNode): boolean {
    const { world, duration, bootAfter } = this.#options;
    const { id } = sim.plan.config;
    if (!world.faultBudget.mayDamage(id)) return false;
    world.crash(id);
    world.wipe(id);
    bootAfter(id, duration(DOWN_MS_MAX));
    return true;
  }
}
