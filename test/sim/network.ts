/**
 * SimNetwork: the simulated counterpart of src/protocol/wire/peers.ts.
 *
 * Connections are dialled, exchange hellos, are admitted or refused, break and are dialled again. Messages go through
 * the real codec, so no object is shared between nodes; each may be lost, duplicated, delayed or reordered. The crash
 * of a process is noticed at once by nodes whose packets reach its host, and by the others when pings stay unanswered,
 * as with blocked links and paused peers.
 *
 * A bulk connection is a stream: it keeps the order, has its own latency, and breaks instead of losing one message,
 * with everything in flight.
 *
 * Invariants: a message reaches only the process it was sent to · a connection is reported to each side at most once as
 * open and once as closed.
 */
import { assert, must } from '../../src/base/assert.ts';
import { HELLO_TIMEOUT_MS, PING_INTERVAL_MS, RECONNECT_MS_MAX, RECONNECT_MS_MIN } from '../../src/base/limits.ts';
import type { Prng } from '../../src/base/prng.ts';
import type { Address, NodeId } from '../../src/base/types.ts';
import { PROBE_TIMEOUT_MS } from '../../src/protocol/wire/address-probe.ts';
import { decodeFrame, encodeHello, encodeMessage, encodeRefusal } from '../../src/protocol/wire/frames.ts';
import type { Hello, Refusal, WireMessage } from '../../src/protocol/wire/messages.ts';
import type { Channel, Network, NetworkHandler, ProbeOutcome } from '../../src/protocol/wire/network.ts';
import { decodeMessage } from '../protocol/wire/decode-message.ts';
import type { Links } from './links.ts';
import type { Process } from './process.ts';
import type { Scheduler } from './scheduler.ts';
import type { Trace } from './trace.ts';
import { expectThat } from './violation.ts';

/** All workers of prefixes have this address, at which nothing listens. */
export const PIPE_ADDRESS = 'pipe:0';

interface Dial {
  readonly address: Address;
  failures: number;
  wanted: boolean;
}

/** Both ends of one connection. An end is open once its node was notified. */
interface Connection {
  readonly dialer: Endpoint;
  readonly acceptor: Endpoint;
  readonly dial: Dial;
  dialerOpen: boolean;
  acceptorOpen: boolean;
  broken: boolean;
  /** When the hello of the acceptor reaches the dialler: as on a real stream, no message overtakes it. */
  answeredAt: number;
}

/** A bulk connection: a stream in one direction, whose state is not reported to its ends. */
interface BulkLine {
  readonly from: Endpoint;
  readonly to: Endpoint;
  broken: boolean;
  /** When the last message arrives; later ones do not overtake it. */
  lastAt: number;
}

/** The network side of one process. */
interface Endpoint {
  readonly process: Process;
  readonly address: Address;
  handler: NetworkHandler | null;
  readonly dials: Map<Address, Dial>;
  readonly connections: Map<NodeId, Connection[]>;
  readonly bulkLines: Map<NodeId, BulkLine>;
}

export interface SimNetworkOptions {
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly links: Links;
  readonly trace: Trace;
  /** True puts back a bug: every address counts as local, and every probe after the first as refused. */
  readonly refusesProbes: boolean;
  /** Called with every message, before the network may lose it. */
  readonly sent: (from: Process, to: NodeId, message: WireMessage) => void;
}

/** Two unanswered pings: between two and three intervals after the last message. */
const SILENCE_MS_MIN = 2 * PING_INTERVAL_MS;
const SILENCE_MS_MAX = 3 * PING_INTERVAL_MS;
/** On another host a firewall may refuse connections to a live node, so a refusal proves nothing. */
const FOREIGN_REFUSAL_CHANCE = 0.3;

function decodeHello(bytes: Uint8Array): Hello {
  const frame = decodeFrame(bytes, null);
  assert(frame.kind === 'hello', 'a hello stays a hello');
  return frame.hello;
}

function decodeRefusal(bytes: Uint8Array): Refusal {
  const frame = decodeFrame(bytes, null);
  assert(frame.kind === 'refusal', 'a refusal stays a refusal');
  return frame.refusal;
}

function hostOf(address: Address): string {
  return address.slice(0, address.lastIndexOf(':'));
}

export class SimNetwork {
  readonly #options: SimNetworkOptions;
  readonly #probed = new Set<string>();
  /** A worker of a prefix is here under its id, which no node dials. */
  readonly #listening = new Map<Address | NodeId, Endpoint>();
  /** The only process that the worker of a prefix reaches, while its channel is open. */
  readonly #pipes = new Map<NodeId, Process>();
  /** The address of each node, whether it runs or not. */
  readonly #owners = new Map<Address, NodeId>();

  constructor(options: SimNetworkOptions) {
    this.#options = options;
  }

  /** The Network of a new process. It listens from `start` on. */
  open(process: Process, address: Address): Network {
    const endpoint: Endpoint = {
      process,
      address,
      handler: null,
      dials: new Map(),
      connections: new Map(),
      bulkLines: new Map(),
    };
    if (address !== PIPE_ADDRESS) this.#owners.set(address, process.id);
    return {
      start: (handler) => {
        endpoint.handler = handler;
        this.#listening.set(address === PIPE_ADDRESS ? process.id : address, endpoint);
      },
      dial: (to) => this.#dial(endpoint, to),
      forget: (to) => {
        const dial = endpoint.dials.get(to);
        if (dial !== undefined) dial.wanted = false;
        endpoint.dials.delete(to);
      },
      send: (to, message, channel: Channel = 'control') => {
        if (channel === 'bulk') this.#sendBulk(endpoint, to, message);
        else this.#send(endpoint, to, message);
      },
      probe: (to, done) => this.#probe(endpoint, to, done),
      sameHost: (to) => this.#options.refusesProbes || hostOf(to) === hostOf(address),
    };
  }

  openPipe(worker: NodeId, command: Process): void {
    this.#pipes.set(worker, command);
  }

  closePipe({ id }: Process): void {
    this.cut(id, must(this.#pipes.get(id), 'it is open').id);
    this.#pipes.delete(id);
  }

  /** The process has ended: its port refuses connections, and its open ones break. */
  died(process: Process): void {
    for (const [address, endpoint] of this.#listening) {
      if (endpoint.process !== process) continue;
      this.#listening.delete(address);
      for (const dial of endpoint.dials.values()) dial.wanted = false;
      for (const connection of [...endpoint.connections.values()].flat()) {
        const other = connection.dialer === endpoint ? connection.acceptor : connection.dialer;
        if (this.#options.links.severed(process.id, other.process.id)) this.#breakAfterSilence(connection);
        else this.#options.scheduler.after(this.#options.links.latencyMs(), () => this.#break(connection));
      }
    }
  }

  /** Breaks every connection between two nodes; they are dialled again. */
  cut(one: NodeId, other: NodeId): void {
    for (const connection of this.#connectionsBetween(one, other)) this.#break(connection);
    for (const { process, bulkLines } of this.#listening.values()) {
      for (const line of bulkLines.values()) {
        const ids = [process.id, line.to.process.id];
        if (ids.includes(one) && ids.includes(other)) this.#breakBulk(line);
      }
    }
  }

  /** Links may be silent because of a partition or a pause: connections that stay silent break. */
  silenced(): void {
    for (const connection of this.#allConnections()) {
      if (this.#silent(connection)) this.#breakAfterSilence(connection);
    }
  }

  #silent({ dialer, acceptor }: Connection): boolean {
    const dead = !dialer.process.alive || !acceptor.process.alive;
    const paused = dialer.process.paused || acceptor.process.paused;
    return dead || paused || this.#options.links.severed(dialer.process.id, acceptor.process.id);
  }

  #breakAfterSilence(connection: Connection): void {
    const delay = SILENCE_MS_MIN + this.#options.prng.next() * (SILENCE_MS_MAX - SILENCE_MS_MIN);
    this.#options.scheduler.after(delay, () => {
      if (this.#silent(connection)) this.#break(connection);
    });
  }

  #allConnections(): Connection[] {
    const all = new Set<Connection>();
    for (const endpoint of this.#listening.values()) {
      for (const list of endpoint.connections.values()) for (const connection of list) all.add(connection);
    }
    return [...all];
  }

  #connectionsBetween(one: NodeId, other: NodeId): Connection[] {
    return this.#allConnections().filter(({ dialer, acceptor }) => {
      const ids = [dialer.process.id, acceptor.process.id];
      return ids.includes(one) && ids.includes(other);
    });
  }

  // ---- dialling -----------------------------------------------------------------------------------------------------

  #dial(from: Endpoint, to: Address): void {
    expectThat(to !== PIPE_ADDRESS, () => `${from.process.id} dials the worker of a prefix`);
    if (from.dials.has(to) || to === from.address) return;
    const dial: Dial = { address: to, failures: 0, wanted: true };
    from.dials.set(to, dial);
    this.#options.scheduler.after(this.#options.links.latencyMs(), () => this.#connect(from, dial));
  }

  #redial(from: Endpoint, dial: Dial): void {
    if (!dial.wanted || !from.process.alive) return;
    const ceiling = Math.min(RECONNECT_MS_MAX, RECONNECT_MS_MIN * 2 ** dial.failures);
    dial.failures += 1;
    const delay = ceiling * (0.5 + this.#options.prng.next() / 2);
    this.#options.scheduler.after(delay, () => this.#connect(from, dial));
  }

  #connect(from: Endpoint, dial: Dial): void {
    if (!dial.wanted || !from.process.alive) return;
    const { scheduler, links } = this.#options;
    const to = this.#listening.get(dial.address);
    const owner = this.#owners.get(dial.address);
    if (to === undefined || owner === undefined || links.severed(from.process.id, owner))
      return this.#redial(from, dial);
    if (from.address === PIPE_ADDRESS && this.#pipes.get(from.process.id) !== to.process) return;
    const connection: Connection = {
      dialer: from,
      acceptor: to,
      dial,
      dialerOpen: false,
      acceptorOpen: false,
      broken: false,
      answeredAt: Number.POSITIVE_INFINITY,
    };
    // The kernel of a paused process accepts, but no hello comes: the dialler times out and tries again.
    scheduler.after(HELLO_TIMEOUT_MS, () => {
      if (!connection.broken && !(connection.dialerOpen && connection.acceptorOpen)) this.#break(connection);
    });
    from.process.turn('input', () => {
      const greeting = encodeHello(must(from.handler, 'a dialler has started').hello());
      scheduler.after(links.latencyMs(), () => {
        to.process.turn('input', () => this.#accept(connection, greeting));
      });
    });
  }

  #accept(connection: Connection, greeting: Uint8Array): void {
    const { scheduler, links } = this.#options;
    const { dialer, acceptor, dial } = connection;
    if (connection.broken || !dialer.process.alive) return this.#break(connection);
    const handler = must(acceptor.handler, 'an acceptor has started');
    const hello = decodeHello(greeting);
    const answer = encodeHello(handler.hello());
    const refusal = handler.admit(hello);
    if (refusal !== null) {
      this.#options.trace.count('connection refused');
      const bytes = encodeRefusal(refusal);
      scheduler.after(links.latencyMs(), () => {
        dialer.process.turn('input', () => this.#refused(connection, dial.address, decodeRefusal(bytes)));
      });
      return;
    }
    connection.answeredAt = scheduler.now + links.latencyMs();
    scheduler.at(connection.answeredAt, () => {
      dialer.process.turn('input', () => this.#answered(connection, answer));
    });
    this.#opened(connection, acceptor, hello);
  }

  #answered(connection: Connection, answer: Uint8Array): void {
    const { scheduler, links } = this.#options;
    const { dialer, acceptor } = connection;
    if (connection.broken || !acceptor.process.alive) return this.#break(connection);
    const handler = must(dialer.handler, 'a dialler has started');
    const hello = decodeHello(answer);
    const refusal = handler.admit(hello);
    if (refusal === null) {
      connection.dial.failures = 0;
      return this.#opened(connection, dialer, hello);
    }
    this.#options.trace.count('connection refused');
    const bytes = encodeRefusal(refusal);
    scheduler.after(links.latencyMs(), () => {
      acceptor.process.turn('input', () => acceptor.handler?.refused(dialer.address, decodeRefusal(bytes)));
    });
    this.#break(connection);
  }

  #refused(connection: Connection, by: Address, refusal: Refusal): void {
    connection.broken = true;
    connection.dialer.handler?.refused(by, refusal);
    this.#redial(connection.dialer, connection.dial);
  }

  #opened(connection: Connection, side: Endpoint, hello: Hello): void {
    if (side === connection.dialer) connection.dialerOpen = true;
    else connection.acceptorOpen = true;
    // As in peers.ts, a newer connection of the same direction takes the place of an older one.
    for (const older of [...(side.connections.get(hello.nodeId) ?? [])]) {
      if ((older.dialer === side) === (connection.dialer === side)) this.#break(older);
    }
    const list = side.connections.get(hello.nodeId);
    if (list === undefined) side.connections.set(hello.nodeId, [connection]);
    else list.push(connection);
    this.#options.trace.count('connection opened');
    must(side.handler, 'a side that opens has started').connected(hello);
    if (this.#silent(connection)) this.#breakAfterSilence(connection);
  }

  #break(connection: Connection): void {
    if (connection.broken) return;
    connection.broken = true;
    this.#options.trace.count('connection broken');
    const { dialer, acceptor, dial } = connection;
    if (connection.dialerOpen) this.#closed(connection, dialer, acceptor.process.id);
    if (connection.acceptorOpen) this.#closed(connection, acceptor, dialer.process.id);
    this.#redial(dialer, dial);
  }

  #closed(connection: Connection, side: Endpoint, peer: NodeId): void {
    this.#options.scheduler.after(0, () => {
      side.process.turn('input', () => {
        const rest = (side.connections.get(peer) ?? []).filter((one) => one !== connection);
        if (rest.length > 0) {
          side.connections.set(peer, rest);
          return;
        }
        side.connections.delete(peer);
        side.handler?.disconnected(peer);
      });
    });
  }

  // ---- messages -----------------------------------------------------------------------------------------------------

  #send(from: Endpoint, to: NodeId, message: WireMessage): void {
    const { process } = from;
    if (!process.alive) return;
    const { links, trace } = this.#options;
    this.#options.sent(process, to, message);
    if (message.type === 'state-hash') trace.count('state hash sent');
    const bytes = encodeMessage(message);
    const connection = from.connections.get(to)?.find((one) => !one.broken);
    if (connection === undefined) return trace.count('message without connection');
    if (links.blocked(process.id, to)) return trace.count('message into partition');
    const other = connection.dialer === from ? connection.acceptor : connection.dialer;
    if (!other.process.alive) {
      // The other host resets a connection that it does not know.
      this.#options.scheduler.after(2 * links.latencyMs(), () => this.#break(connection));
      return trace.count('message to an ended process');
    }
    const copies = links.copies();
    if (copies === 0) trace.count('message lost');
    if (copies === 2) trace.count('message doubled');
    for (let copy = 0; copy < copies; copy++) this.#deliver(connection, from, bytes, message.type);
  }

  #deliver(connection: Connection, from: Endpoint, bytes: Uint8Array, type: string): void {
    const { scheduler, links, trace } = this.#options;
    const to = connection.dialer === from ? connection.acceptor : connection.dialer;
    const source = from.process.id;
    const clearAt = links.clearAt(source, to.process.id, scheduler.now);
    if (clearAt > scheduler.now) trace.count('message into a clogged link');
    scheduler.at(Math.max(clearAt + links.latencyMs(), connection.answeredAt), () => {
      to.process.turn('input', () => {
        const open = connection.dialer === to ? connection.dialerOpen : connection.acceptorOpen;
        if (connection.broken || !open) return trace.count('message of a broken connection');
        trace.line(scheduler.now, to.process.id, `${type} from ${source}, ${bytes.length} bytes`);
        must(to.handler, 'a receiver has started').message(
          source,
          decodeMessage(bytes, { from: source, to: to.process.id }),
        );
      });
    });
  }

  // ---- bulk connections ---------------------------------------------------------------------------------------------

  #sendBulk(from: Endpoint, to: NodeId, message: WireMessage): void {
    const { process } = from;
    if (!process.alive) return;
    const { scheduler, links, trace } = this.#options;
    this.#options.sent(process, to, message);
    const bytes = encodeMessage(message);
    const control = from.connections.get(to)?.find((one) => !one.broken);
    if (control === undefined) return trace.count('bulk message without connection');
    const other = control.dialer === from ? control.acceptor : control.dialer;
    expectThat(other.address !== PIPE_ADDRESS, () => `${process.id} dials ${to} for a ${message.type}`);
    const line = this.#bulkLine(from, other);
    // Data in the buffers of a stream is lost with it.
    if (links.severed(process.id, to) || !other.process.alive || links.breaks()) return this.#breakBulk(line);
    line.lastAt = Math.max(line.lastAt + links.bulkMs(bytes.length), scheduler.now + links.latencyMs());
    // Pings wait behind queued data, so a connection that is too slow for its queue counts as dead.
    if (line.lastAt - scheduler.now > SILENCE_MS_MAX) return this.#breakBulk(line);
    scheduler.at(line.lastAt, () => {
      other.process.turn('input', () => {
        if (line.broken) return trace.count('bulk message of a broken connection');
        trace.line(
          scheduler.now,
          other.process.id,
          `${message.type} from ${process.id}, ${bytes.length} bytes in bulk`,
        );
        const ends = { from: process.id, to: other.process.id };
        must(other.handler, 'a receiver has started').message(process.id, decodeMessage(bytes, ends));
      });
    });
  }

  /** The open connection, or a new one, which takes a round trip for the hellos. */
  #bulkLine(from: Endpoint, to: Endpoint): BulkLine {
    const { scheduler, links, trace } = this.#options;
    const present = from.bulkLines.get(to.process.id);
    if (present !== undefined && !present.broken && present.to === to) return present;
    const line: BulkLine = { from, to, broken: false, lastAt: scheduler.now + 2 * links.latencyMs() };
    from.bulkLines.set(to.process.id, line);
    trace.count('bulk connection opened');
    return line;
  }

  #breakBulk(line: BulkLine): void {
    if (line.broken) return;
    line.broken = true;
    this.#options.trace.count('bulk connection broken');
  }

  // ---- probes -------------------------------------------------------------------------------------------------------

  /** Only for the bug: the first probe of an address succeeds, so that its node can join. */
  #first(pair: string): boolean {
    const isFirst = !this.#probed.has(pair);
    this.#probed.add(pair);
    return isFirst;
  }

  #probe(from: Endpoint, to: Address, done: (outcome: ProbeOutcome) => void): void {
    const { scheduler, links, trace, prng } = this.#options;
    const owner = this.#owners.get(to);
    const severed = owner === undefined || links.severed(from.process.id, owner);
    const delay = severed ? PROBE_TIMEOUT_MS : Math.min(PROBE_TIMEOUT_MS, 2 * links.latencyMs());
    const foreign = hostOf(to) !== hostOf(from.address);
    scheduler.after(delay, () => {
      let outcome: ProbeOutcome = this.#listening.has(to) ? 'open' : 'refused';
      if (foreign && prng.chance(FOREIGN_REFUSAL_CHANCE)) outcome = 'refused';
      if (delay >= PROBE_TIMEOUT_MS) outcome = 'unknown';
      if (this.#options.refusesProbes) outcome = this.#first(`${from.process.id} ${to}`) ? 'open' : 'refused';
      trace.count(`probe ${outcome}`);
      from.process.turn('input', () => done(outcome));
    });
  }
}
