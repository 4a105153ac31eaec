/**
 * Process: one process of a node, from its start to its end. Timers, messages and answers of disk and job hosts all
 * reach the node as a turn through this class.
 *
 * A paused process gets no turns. Its events are queued, up to a bound, and all arrive when it resumes: timers first or
 * input first, at random, since a real event loop may be stopped at either place.
 *
 * Invariants: an ended process never gets a turn · turns of one process never nest.
 */
import { assert } from '../../src/base/assert.ts';
import type { Prng } from '../../src/base/prng.ts';
import type { NodeId } from '../../src/base/types.ts';
import type { Clock, Timers } from '../../src/protocol/interfaces/env.ts';
import { AwakeTime } from './awake-time.ts';
import type { Scheduler } from './scheduler.ts';

/** What the socket buffers hold for a process that does not read. */
const BACKLOG_TURNS_MAX = 20_000;

export type TurnKind = 'timer' | 'input' | 'soon';

export interface Cpu {
  readonly idleMs: number;
  readonly acceptedCount: number;
  /** Whether it keeps the turn for later. */
  defers(kind: TurnKind, run: () => void): boolean;
}

/** A machine, whose processes share its clocks. */
export class Host {
  readonly name: string;
  /** Local milliseconds at virtual time 0: machines were booted at different times. */
  readonly offsetMs: number;
  /** Local milliseconds per virtual one: clocks run at different rates. */
  readonly rate: number;
  wallOffsetMs: number;

  constructor(options: { name: string; offsetMs: number; rate: number; wallOffsetMs: number }) {
    this.name = options.name;
    this.offsetMs = options.offsetMs;
    this.rate = options.rate;
    this.wallOffsetMs = options.wallOffsetMs;
  }

  local(virtualMs: number): number {
    return this.offsetMs + virtualMs * this.rate;
  }

  wall(virtualMs: number): number {
    return WALL_EPOCH_MS + this.local(virtualMs) - this.offsetMs + this.wallOffsetMs;
  }

  virtual(localMs: number): number {
    return (localMs - this.offsetMs) / this.rate;
  }
}

export interface ProcessHooks {
  /** A turn is over. */
  readonly turned: (process: Process, kind: TurnKind) => void;
  /** A turn threw: a real process would have ended. */
  readonly threw: (process: Process, error: unknown) => void;
}

export interface ProcessOptions {
  readonly id: NodeId;
  readonly life: number;
  readonly host: Host;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly hooks: ProcessHooks;
  /** Puts back a bug: the monotonic clock stops while the machine is suspended. */
  readonly stopsClock?: boolean;
}

export const WALL_EPOCH_MS = 1_700_000_000_000;

export class Process {
  readonly id: NodeId;
  /** Counts the processes of this node, from 1. */
  readonly life: number;
  readonly host: Host;
  readonly clock: Clock;
  readonly timers: Timers;
  /** For what runs on the same machine. */
  readonly awakeTime: AwakeTime;
  /** Without one, its turns take no time. */
  cpu: Cpu | null = null;
  readonly #scheduler: Scheduler;
  readonly #prng: Prng;
  readonly #hooks: ProcessHooks;
  #alive = true;
  #paused = false;
  #awakeSince: number;
  #turning = false;
  #backlog: { readonly kind: TurnKind; readonly run: () => void }[] = [];

  constructor(options: ProcessOptions) {
    this.id = options.id;
    this.life = options.life;
    this.host = options.host;
    this.#scheduler = options.scheduler;
    this.#prng = options.prng;
    this.#hooks = options.hooks;
    this.#awakeSince = options.scheduler.now;
    const { host, scheduler, stopsClock = false } = options;
    const awakeTime = new AwakeTime(scheduler);
    this.awakeTime = awakeTime;
    this.clock = {
      now: () => host.local(scheduler.now - (stopsClock ? awakeTime.suspendedMs : 0)),
      wall: () => host.wall(scheduler.now),
    };
    this.timers = {
      after: (delayMs, run) => this.#after(delayMs, run),
      soon: (run) => {
        scheduler.late(() => this.turn('soon', run));
      },
    };
  }

  get alive(): boolean {
    return this.#alive;
  }

  get paused(): boolean {
    return this.#paused;
  }

  /** Virtual time of its start, or of its last resume. */
  get awakeSince(): number {
    return this.#awakeSince;
  }

  /** Runs a turn now, or after a pause; never when the process has ended. */
  turn(kind: TurnKind, run: () => void): void {
    if (!this.#alive) return;
    if (this.#paused) {
      if (this.#backlog.length < BACKLOG_TURNS_MAX) this.#backlog.push({ kind, run });
      return;
    }
    if (this.cpu?.defers(kind, run) === true) return;
    assert(!this.#turning, 'turns of one process do not nest');
    this.#turning = true;
    try {
      run();
    } catch (error) {
      if (this.#alive) this.#hooks.threw(this, error);
    } finally {
      this.#turning = false;
    }
    if (this.#alive) this.#hooks.turned(this, kind);
  }

  pause(): void {
    this.#paused = true;
  }

  /** Its machine is suspended until `resume`. */
  suspend(): void {
    this.pause();
    this.awakeTime.suspend();
  }

  resume(): void {
    if (!this.#paused) return;
    this.awakeTime.wake();
    this.#paused = false;
    this.#awakeSince = this.#scheduler.now;
    const waiting = this.#backlog;
    this.#backlog = [];
    const order: TurnKind[] = this.#prng.chance(0.5) ? ['timer', 'input'] : ['input', 'timer'];
    for (const kind of order) {
      for (const one of waiting) {
        if (one.kind === kind) this.#scheduler.after(0, () => this.turn(kind, one.run));
      }
    }
    for (const one of waiting) {
      if (one.kind === 'soon') this.#scheduler.late(() => this.turn('soon', one.run));
    }
  }

  end(): void {
    this.#alive = false;
    this.#backlog = [];
  }

  #after(delayMs: number, run: () => void): { cancel(): void } {
    let cancelled = false;
    const event = this.awakeTime.after(Math.max(0, delayMs) / this.host.rate, () => {
      this.turn('timer', () => {
        if (!cancelled) run();
      });
    });
    return {
      cancel() {
        cancelled = true;
        event.cancel();
      },
    };
  }
}
