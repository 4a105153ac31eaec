/**
 * SlowCpu: the turns of a node take time, in the order of the event loop of Node.js.
 *
 * Each round of the loop runs the timers that are due, then the input that has arrived until then, and then what was to
 * run soon. Requests of runners cost most, when they are read and when they are answered. A runner that gives up a
 * request closes its connection, and each round accepts only one new connection.
 */

import { must } from '../../src/base/assert.ts';
import { PolarisError } from '../../src/base/errors.ts';
import type { NodeId } from '../../src/base/types.ts';
import type { RunnerAnswer, RunnerRequest } from '../../src/protocol/api/runner-api.ts';
import type { Done, NodeApi } from '../../src/protocol/interfaces/node-api.ts';
import type { Cpu, Process, TurnKind } from './process.ts';
import type { World } from './world.ts';

const PHASES = ['timer', 'input', 'soon'] as const;
/** Any other turn costs this part of a request. */
const TURN_SHARE = 0.02;

export class SlowCpu implements Cpu {
  /** The time to read and to answer a request of a runner. */
  requestMs: number;
  idleMs = 0;
  acceptedCount = 0;
  readonly #messageMs: number | undefined;
  readonly #open = new Set<Done<RunnerAnswer>>();
  readonly #world: World;
  readonly #process: Process;
  readonly #ask: NodeApi['runner'];
  readonly #ready: Record<TurnKind, (() => void)[]> = { timer: [], input: [], soon: [] };
  readonly #connected = new Set<NodeId>();
  readonly #connecting: (() => void)[] = [];
  #phase = 0;
  /** The turns that are left of the present phase. */
  #turns: (() => void)[] = [];
  #running: (() => void) | null = null;
  #isBusy = false;
  #spentMs = 0;
  #idleSince = 0;

  /** @param messageMs is the cost of any input other than a request. Absent: as for a timer. */
  constructor(world: World, id: NodeId, requestMs: number, messageMs?: number) {
    const { process, node } = world.node(id);
    const { api } = must(node, 'the node runs');
    this.requestMs = requestMs;
    this.#messageMs = messageMs;
    this.#world = world;
    this.#process = must(process, 'the node runs');
    this.#ask = api.runner.bind(api);
    api.runner = (request, done) => this.#request(request, done);
    this.#process.cpu = this;
  }

  #request(request: RunnerRequest, done: Done<RunnerAnswer>): () => void {
    let isOver = false;
    this.#open.add(done);
    let withdraw = (): void => {};
    const read = (): void => {
      this.#spentMs += this.requestMs / 2;
      if (!isOver) this.#connected.add(request.worker);
      withdraw = this.#ask(request, (result) => {
        isOver = true;
        this.#open.delete(done);
        this.#spentMs += this.requestMs / 2;
        this.#world.scheduler.after(this.#spentMs, () => done(result));
      });
    };
    if (this.#connected.has(request.worker)) read();
    else {
      this.#connecting.push(() => {
        this.acceptedCount += 1;
        const wasGivenUp = isOver;
        read();
        if (wasGivenUp) withdraw();
      });
    }
    return () => {
      if (!isOver) this.#connected.delete(request.worker);
      isOver = true;
      this.#open.delete(done);
      withdraw();
    };
  }

  /** The process has died: its open requests fail. */
  resetConnections(): void {
    for (const done of this.#open) done({ ok: false, error: new PolarisError('UNREACHABLE') });
  }

  defers(kind: TurnKind, run: () => void): boolean {
    if (run === this.#running) return false;
    this.#ready[kind].push(run);
    if (this.#isBusy) return true;
    this.#isBusy = true;
    this.idleMs += this.#world.now - this.#idleSince;
    this.#world.scheduler.after(0, () => this.#step());
    return true;
  }

  #step(): void {
    for (let skipped = 0; this.#turns.length === 0 && skipped < PHASES.length; skipped++) {
      this.#phase = (this.#phase + 1) % PHASES.length;
      this.#turns = this.#ready[this.#kind].splice(0);
      if (this.#kind === 'input') this.#turns.push(...this.#connecting.splice(0, 1));
    }
    this.#running = this.#turns.shift() ?? null;
    this.#isBusy = this.#running !== null;
    this.#idleSince = this.#world.now;
    if (this.#running === null) return;
    this.#spentMs = (this.#kind === 'input' ? this.#messageMs : undefined) ?? TURN_SHARE * this.requestMs;
    this.#process.turn(this.#kind, this.#running);
    this.#running = null;
    this.#world.scheduler.after(this.#spentMs, () => this.#step());
  }

  get #kind(): TurnKind {
    return must(PHASES[this.#phase], 'a phase');
  }
}
