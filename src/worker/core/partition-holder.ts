/**
 * PartitionHolder: the worker's side of partitions. It runs the leader's orders, and knows which keys are in memory.
 *
 * Memory is a cache of the changelog. For each partition it has the committed rows up to some number, and at most one step on top
 * of them whose fate is unknown. The next order names the last committed step: if that is this one it stays, otherwise it is
 * undone. So a new leader, a refused step and a partition that comes back all cost only the rows that are missing.
 *
 * Invariants: a step starts from exactly the committed keys of its order · a partition is in one call of the executor at a time.
 */
import { must } from '../../base/assert.ts';
import { type Prng, randomId } from '../../base/prng.ts';
import type { Incarnation, JobId } from '../../base/types.ts';
import type { Basis, PartitionExecutor, Stepped } from '../../protocol/interfaces/partition-executor.ts';
import type {
  CommittedPart,
  KeptPartitions,
  KeyedJob,
  LoadOrder,
  OrderAnswer,
  OrderFailure,
  OwnerMessage,
  PartitionOrder,
  StepOrder,
} from '../../protocol/wire/partition-messages.ts';
import { slicesOf } from '../../state/streams/slices.ts';

type Order = LoadOrder | StepOrder;

/** What is in memory of one partition. */
interface Memory {
  /** The end of the committed rows of the changelog that it has. */
  readonly rows: number;
  /** The step on top of them, and the end of the changelog with it. `id` is null unless the leader may have got it. */
  readonly pending: { readonly id: number | null; readonly rows: number } | null;
}

/** Loads and steps have a lane each, so that a partition that arrives does not stop the others. */
interface Lane {
  running: Order | null;
  /** Only the newest: the leader repeats an order that it still wants. */
  waiting: Order | null;
  /** Sent again when its order is repeated. */
  last: Extract<OwnerMessage, { type: 'partitions-done' }> | null;
}

interface HeldJob {
  /** Of the sent code that has its keys in memory. */
  readonly version: string | undefined;
  readonly memory: Map<number, Memory>;
  readonly lanes: Readonly<Record<Order['type'], Lane>>;
}

export interface PartitionHolderOptions {
  readonly executor: PartitionExecutor;
  readonly prng: Prng;
  readonly send: (message: OwnerMessage) => void;
  /** Runs a callback of the executor as an event of the node. */
  readonly turn: (run: () => void) => void;
}

export class PartitionHolder {
  readonly #options: PartitionHolderOptions;
  readonly #jobs = new Map<JobId, HeldJob>();

  constructor(options: PartitionHolderOptions) {
    this.#options = options;
  }

  get isEmpty(): boolean {
    return this.#jobs.size === 0;
  }

  /** Asks the leader which partitions are still needed here. */
  announce(incarnation: Incarnation): void {
    if (!this.isEmpty) this.#options.send({ type: 'partitions-held', incarnation });
  }

  message(message: PartitionOrder): void {
    if (message.type === 'keep-partitions') return this.#keep(message.jobs);
    const held = this.#heldFor(message.job);
    const lane = held.lanes[message.type];
    if (lane.last?.nonce === message.nonce) return this.#options.send(lane.last);
    if (lane.running?.nonce === message.nonce) return;
    lane.waiting = message;
    this.#startWaiting(held);
  }

  /** The session has ended, and with it the ownership of all partitions. */
  close(): void {
    this.#keep([]);
  }

  /** Other code loads the keys anew. */
  #heldFor({ id, code }: KeyedJob): HeldJob {
    const known = this.#jobs.get(id);
    if (known !== undefined && known.version === code?.version) return known;
    if (known !== undefined) this.#options.executor.close(id);
    const held = newJob(code?.version);
    this.#jobs.set(id, held);
    return held;
  }

  #keep(jobs: readonly KeptPartitions[]): void {
    const { executor } = this.#options;
    for (const [id, held] of this.#jobs) {
      const kept = jobs.find(({ job }) => job === id);
      if (kept === undefined) {
        this.#jobs.delete(id);
        executor.close(id);
        continue;
      }
      const needed = new Set([...kept.partitions, ...busyPartitions(held)]);
      const dropped = [...held.memory.keys()].filter((partition) => !needed.has(partition));
      for (const partition of dropped) held.memory.delete(partition);
      if (dropped.length > 0) executor.drop(id, dropped);
    }
  }

  #startWaiting(held: HeldJob): void {
    for (const lane of Object.values(held.lanes)) {
      const order = lane.waiting;
      if (order === null || lane.running !== null) continue;
      const busy = new Set(busyPartitions(held));
      if (order.parts.some(({ partition }) => busy.has(partition))) continue;
      lane.waiting = null;
      lane.running = order;
      if (order.type === 'load-partitions') this.#load(held, order);
      else this.#step(held, order);
    }
  }

  #load(held: HeldJob, order: LoadOrder): void {
    const { executor, turn } = this.#options;
    const parts = order.parts.map((part) => {
      const { basis, rows } = startOf(held.memory.get(part.partition), part);
      // A late order knows fewer rows than memory has.
      held.memory.set(part.partition, { rows: Math.max(rows, part.changes.end), pending: null });
      return { ...part, basis, slices: slicesOf(part.slices, { start: rows, end: part.changes.end }) };
    });
    executor.load({ job: order.job, parts }, (result) => {
      turn(() => {
        if (result.kind === 'failed') this.#forget(held, order);
        this.#answer(held, order, result);
      });
    });
  }

  #step(held: HeldJob, order: StepOrder): void {
    const { executor, turn } = this.#options;
    const { job, to, isLast, outputs, schema } = order;
    const starts = order.parts.map((part) => startOf(held.memory.get(part.partition), part));
    const missing = order.parts.filter(({ changes }, at) => starts[at]!.rows !== changes.end);
    if (missing.length > 0) {
      return this.#answer(held, order, { kind: 'missing', partitions: missing.map(({ partition }) => partition) });
    }
    const parts = order.parts.map((part, at) => ({ ...part, basis: starts[at]!.basis }));
    executor.step({ job, to, isLast, outputs, schema, parts }, (result) => {
      turn(() => (result.kind === 'stepped' ? this.#stepped(held, order, result) : this.#failed(held, order, result)));
    });
  }

  #stepped(held: HeldJob, order: StepOrder, { changes, results, stamp, outcomes }: Stepped): void {
    const id = randomId(this.#options.prng);
    const parts = order.parts.map(({ partition, epoch, from, changes: { end } }, at) => {
      const outcome = must(outcomes[at], 'a step has an outcome for each partition');
      held.memory.set(partition, { rows: end, pending: { id, rows: end + outcome.changes } });
      return { epoch, from, ...outcome };
    });
    const { to, isLast } = order;
    this.#answer(held, order, { kind: 'stepped', step: { id, to, isLast, parts, changes, results, stamp } });
  }

  #failed(held: HeldJob, order: StepOrder, failure: OrderFailure): void {
    for (const { partition, changes } of order.parts) {
      held.memory.set(partition, { rows: changes.end, pending: { id: null, rows: changes.end } });
    }
    if (failure.culprit === 'host') this.#forget(held, order);
    this.#answer(held, order, failure);
  }

  /** What memory has of the partitions of the order is unknown. */
  #forget({ memory }: HeldJob, { job, parts }: Order): void {
    const partitions = parts.map(({ partition }) => partition);
    for (const partition of partitions) memory.delete(partition);
    this.#options.executor.drop(job.id, partitions);
  }

  #answer(held: HeldJob, { type, incarnation, nonce, job }: Order, answer: OrderAnswer): void {
    const lane = held.lanes[type];
    lane.running = null;
    lane.last = { type: 'partitions-done', incarnation, nonce, job: job.id, answer };
    this.#options.send(lane.last);
    this.#startWaiting(held);
  }
}

/** What a call starts from, and the end of the rows of the changelog that this has. */
function startOf(memory: Memory | undefined, part: CommittedPart): { readonly basis: Basis; readonly rows: number } {
  if (memory?.pending?.id === part.lastStep) return { basis: 'present', rows: memory.pending.rows };
  // Dropped rows may have deleted keys.
  if (memory === undefined || memory.rows < part.changes.start) return { basis: 'empty', rows: part.changes.start };
  return { basis: memory.pending === null ? 'present' : 'undone', rows: memory.rows };
}

function busyPartitions({ lanes }: HeldJob): number[] {
  return Object.values(lanes).flatMap(({ running }) => running?.parts.map(({ partition }) => partition) ?? []);
}

function newJob(version: string | undefined): HeldJob {
  const lane = (): Lane => ({ running: null, waiting: null, last: null });
  return { version, memory: new Map(), lanes: { 'load-partitions': lane(), 'step-partitions': lane() } };
}
