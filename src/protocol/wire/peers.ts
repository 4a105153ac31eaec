/**
 * Peers: the Network on WebSockets, at one path of the node's HTTP server.
 *
 * Two nodes can have two connections, one dialled by each side. When the queue of a socket is full, messages are
 * dropped instead of delaying the sender, because Raft and sessions repeat what matters.
 *
 * Invariants:
 * - Messages come only from admitted nodes.
 * - `disconnected` is called when the last control connection with a node has closed.
 * - A failing connection does not affect others.
 * - No callbacks after `close`.
 * - Only control connections are reported.
 */
import { type IncomingMessage, type Server, STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { type WebSocket, WebSocketServer } from 'ws';
import { assert } from '../../base/assert.ts';
import { type ErrorCode, PolarisError } from '../../base/errors.ts';
import * as limits from '../../base/limits.ts';
import type { Logger } from '../../base/logging/logger.ts';
import type { Prng } from '../../base/prng.ts';
import type { PeerTransport } from '../../base/tls/peer-tls.ts';
import type { Address, NodeId } from '../../base/types.ts';
import { probe, sameHost } from './address-probe.ts';
import { BulkConnection } from './bulk-connection.ts';
import {
  Connection,
  type ConnectionEvents,
  type Direction,
  type Judgement,
  POLICY_CLOSE,
  type SocketUse,
} from './connection.ts';
import { BULK_PATH, Dialler, HEARTBEAT_PATH, RAFT_PATH, SOCKET_OPTIONS, type SocketOptions } from './dialler.ts';
import { encodeMessage, encodeRefusal, isKnownTo } from './frames.ts';
import { HeartbeatSockets, STUCK_MS } from './heartbeat-sockets.ts';
import type { Hello, Refusal, WireMessage } from './messages.ts';
import type { Channel, Network, NetworkHandler, ProbeOutcome } from './network.ts';

/** Accepted connections that have not sent a hello yet. */
export const PENDING_CONNECTIONS_MAX = 64;

const USES = new Map<string | undefined, SocketUse>([
  [BULK_PATH, 'bulk'],
  [HEARTBEAT_PATH, 'heartbeats'],
]);

/** Decides by their accounts which nodes of this machine are trusted. Each method resolves with null for those. */
export interface NodeAccounts {
  /** Judges a node that has connected to this one. */
  nodeRefusal(request: Pick<IncomingMessage, 'headers' | 'socket'>): Promise<PolarisError | null>;
  /** Judges a node that this one has dialled, since any account can take the port of a node that is down. */
  listenerRefusal(socket: Socket): Promise<PolarisError | null>;
}

export interface PeersOptions {
  readonly log: Logger;
  readonly prng: Prng;
  /** Where this node listens. It never dials this address. */
  readonly address: Address;
  /** Answers a refused upgrade and closes the socket. By default the answer is only a status line. */
  readonly rejectUpgrade?: (socket: Duplex, error: PolarisError) => void;
  /** Connects to other nodes and authenticates them. Null or absent without TLS. */
  readonly tls?: PeerTransport | null;
  /** Absent if TLS authenticates the nodes, or if all accounts are trusted. */
  readonly accounts?: NodeAccounts | undefined;
  /** If given, only these sockets may upgrade. */
  readonly onlyFrom?: WeakSet<object> | undefined;
}

export function createPeers(options: PeersOptions): Peers {
  return new Peers(options);
}

export class Peers implements Network, ConnectionEvents {
  readonly #log: Logger;
  readonly #options: PeersOptions;
  readonly #acceptor = new WebSocketServer({ ...SOCKET_OPTIONS, noServer: true, clientTracking: false });
  readonly #diallers = new Map<Address, Dialler>();
  /** All connections that have not ended, in any state. */
  readonly #connections = new Set<Connection>();
  /** Open connections by node; at least one side of an entry is set. */
  readonly #nodes = new Map<NodeId, { dialled: Connection | null; accepted: Connection | null }>();
  /** The latest bulk connection to each node, and from each node. */
  readonly #bulkConnections = new Map<NodeId, BulkConnection>();
  readonly #bulkAccepted = new Map<NodeId, Connection>();
  readonly #heartbeats = new HeartbeatSockets((address) => this.#socketTo(address, 'heartbeats'));
  /** Refused sockets, which close once the other side has read the reason. */
  readonly #turnedAway = new Set<WebSocket>();
  readonly #servers: Server[] = [];
  /** Nodes whose queue is full: only the first dropped message is logged. */
  readonly #congested = new Set<NodeId>();
  /** Accepted connections whose account is being looked up. */
  #unjudgedCount = 0;
  #handler: NetworkHandler | null = null;
  /** All connections share this timer, since separate ones would each wake an idle node. */
  #silenceTimer: NodeJS.Timeout | undefined;
  #closing: (() => void) | null = null;
  #closed = false;

  constructor(options: PeersOptions) {
    this.#log = options.log;
    this.#options = options;
    this.#acceptor.on('wsClientError', (error, socket) => {
      this.#rejectUpgrade(socket, 'BAD_REQUEST', `this is not a WebSocket handshake: ${error.message}`);
    });
  }

  start(handler: NetworkHandler): void {
    assert(this.#handler === null, 'a network is started once');
    this.#handler = handler;
    this.#silenceTimer = setInterval(() => {
      for (const connection of this.#connections) connection.checkSilence();
    }, limits.PING_INTERVAL_MS).unref();
    for (const dialler of this.#diallers.values()) dialler.start();
  }

  /** Accepts WebSocket upgrades of this server. */
  attach(server: Server): void {
    this.#servers.push(server);
    server.on('upgrade', this.#upgrade);
  }

  dial(address: Address): void {
    if (this.#closed || address === this.#options.address || this.#diallers.has(address)) return;
    const dialler = new Dialler(this.#socketTo(address, 'control'), this.#options.prng);
    this.#diallers.set(address, dialler);
    if (this.#handler !== null) dialler.start();
  }

  forget(address: Address): void {
    this.#diallers.get(address)?.stop();
    this.#diallers.delete(address);
    for (const connection of this.#connections) {
      if (connection.direction === 'dialled' && connection.address === address) connection.close();
    }
    for (const bulk of this.#bulkConnections.values()) if (bulk.address === address) bulk.close();
    this.#heartbeats.close(address);
  }

  send(to: NodeId, message: WireMessage, channel: Channel = 'control'): void {
    const connections = this.#nodes.get(to);
    const connection = connections?.dialled?.open ? connections.dialled : connections?.accepted;
    if (!connection?.open) return;
    if (channel === 'bulk') return this.#sendBulk(to, connection, message);
    const isFull = connection.queuedBytes > limits.SOCKET_QUEUE_BYTES_MAX;
    // Do not encode a large message only to drop it.
    const frame = isFull && message.type === 'append' ? null : this.#frame(to, message, connection.version);
    if (frame !== null && !this.#closed) this.#heartbeats.copy(to, message, frame, connection);
    if (isFull) {
      if (!this.#congested.has(to)) this.#log.warn({ to, queuedBytes: connection.queuedBytes }, 'messages-dropped');
      this.#congested.add(to);
      return;
    }
    if (frame === null) return;
    this.#congested.delete(to);
    connection.write(frame);
  }

  /** Sends over the bulk connection, which is opened to the address in the control connection's hello. */
  #sendBulk(to: NodeId, control: Connection, message: WireMessage): void {
    const address = control.hello?.address;
    const frame = this.#frame(to, message, control.version);
    if (this.#closed || address === undefined || frame === null) return;
    let bulk = this.#bulkConnections.get(to);
    if (bulk === undefined) {
      bulk = new BulkConnection(this.#socketTo(address, 'bulk'), () => this.#bulkConnections.delete(to));
      this.#bulkConnections.set(to, bulk);
    }
    if (!bulk.send(frame)) this.#log.debug({ to, type: message.type }, 'bulk-message-dropped');
  }

  #frame(to: NodeId, message: WireMessage, version: number): Uint8Array | null {
    // Drop a message that an older node does not know, since that node would close the connection.
    if (!isKnownTo(version, message.type)) return null;
    const frame = encodeMessage(message, version);
    if (frame.length <= limits.FRAME_BYTES_MAX) return frame;
    this.#log.error({ to, type: message.type, bytes: frame.length }, 'message-too-large');
    return null;
  }

  probe(address: Address, done: (outcome: ProbeOutcome) => void): void {
    probe(address, (outcome) => {
      if (!this.#closed) done(outcome);
    });
  }

  readonly sameHost = sameHost;

  /** Sends what is queued, then closes all connections and timers. */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    for (const server of this.#servers) server.off('upgrade', this.#upgrade);
    for (const dialler of this.#diallers.values()) dialler.stop();
    this.#diallers.clear();
    for (const bulk of this.#bulkConnections.values()) bulk.close();
    this.#heartbeats.close();
    const ended = new Promise<void>((resolve) => {
      this.#closing = resolve;
    });
    for (const connection of this.#connections) connection.close();
    if (this.#connections.size > 0) await ended;
    this.#acceptor.close();
    clearInterval(this.#silenceTimer);
  }

  // ---- Events of connections ----------------------------------------------------------------------------------------

  judge(connection: Connection, hello: Hello): Judgement {
    if (this.#handler === null || this.#closed) return 'drop';
    const own = this.#handler.hello();
    if (hello.nodeId === own.nodeId && hello.instanceId === own.instanceId) {
      // This node has dialled itself under another name.
      this.#slowDown(connection);
      return 'drop';
    }
    if (hello.protocolMin > own.protocol || own.protocolMin > hello.protocol) {
      return this.#refuse(connection, hello, { code: 'PROTOCOL_MISMATCH', detail: mismatchText(own, hello) });
    }
    const refusal = this.#handler.admit(hello);
    if (refusal !== null) return this.#refuse(connection, hello, refusal);
    const rival = hello.role === 'worker' ? this.#nodes.get(hello.nodeId)?.accepted : null;
    if (connection.channel === 'control' && rival?.open && rival.hello?.instanceId === hello.instanceId) {
      // Refuse the newcomer, or clones would evict each other in turn. If the rival process is gone, the probe ends its
      // connection before the next attempt.
      rival.probe();
      const detail = `another process with the id "${hello.nodeId}" and a copy of its data directory is connected from ${rival.address}; give each worker its own id and an empty data directory`;
      return this.#refuse(connection, hello, { code: 'ID_IN_USE', detail });
    }
    // Drop a second connection to a node with two addresses, since it would replace the first at the other end.
    const isSecond = connection.channel === 'control' && this.#nodes.get(hello.nodeId)?.dialled?.open;
    if (connection.direction === 'dialled' && isSecond) {
      this.#slowDown(connection);
      return 'drop';
    }
    return 'welcome';
  }

  opened(connection: Connection, hello: Hello): void {
    if (connection.channel === 'bulk') return this.#bulkOpened(connection, hello.nodeId);
    if (connection.channel === 'heartbeats') return this.#heartbeats.opened(connection, hello.nodeId);
    if (connection.direction === 'dialled') this.#diallers.get(connection.address)?.succeeded();
    const connections = this.#nodes.get(hello.nodeId) ?? { dialled: null, accepted: null };
    const older = connections[connection.direction];
    connections[connection.direction] = connection;
    this.#nodes.set(hello.nodeId, connections);
    // The node reconnected before this side noticed that the old connection was lost.
    older?.close();
    // Messages name only their node, so all its connections must lead to one data directory.
    for (const other of Object.values(connections)) if (other?.hello?.instanceId !== hello.instanceId) other?.close();
    this.#log.info({ peer: hello.nodeId, address: connection.address, how: connection.direction }, 'peer-connected');
    this.#handler?.connected(hello, connection.direction === 'dialled' ? connection.address : undefined);
  }

  /** Not reported to the daemon: a bulk connection says nothing about which nodes are reachable. */
  #bulkOpened(connection: Connection, peer: NodeId): void {
    if (connection.direction === 'dialled') {
      const bulk = this.#bulkConnections.get(peer);
      // Another node listens there now.
      if (bulk?.address !== connection.address) return connection.close();
      return bulk.opened(connection);
    }
    this.#bulkAccepted.get(peer)?.close();
    this.#bulkAccepted.set(peer, connection);
  }

  message({ channel }: Connection, from: NodeId, message: WireMessage): void {
    if (this.#closed || (channel === 'heartbeats' && !this.#receivesFrom(from))) return;
    this.#handler?.message(from, message);
  }

  /** Whether bytes arrive on the control connection that this node's peer sends on. It prefers the one it has dialled. */
  #receivesFrom(peer: NodeId): boolean {
    const connections = this.#nodes.get(peer);
    return (connections?.accepted ?? connections?.dialled)?.isMoving(STUCK_MS) ?? false;
  }

  refused(connection: Connection, refusal: Refusal): void {
    this.#log.warn({ address: connection.address, ...refusal }, 'peer-refused-us');
    this.#slowDown(connection);
    if (!this.#closed) this.#handler?.refused(connection.address, refusal);
  }

  garbled(connection: Connection, error: PolarisError): void {
    const peer = connection.hello?.nodeId ?? null;
    this.#log.warn({ peer, address: connection.address, detail: error.detail }, 'bad-frame');
  }

  ended(connection: Connection): void {
    this.#connections.delete(connection);
    if (this.#connections.size === 0) this.#closing?.();
    const peer = connection.hello?.nodeId;
    if (peer === undefined) return;
    if (connection.channel === 'heartbeats') return this.#heartbeats.ended(connection, peer);
    if (connection.channel === 'bulk') {
      if (this.#bulkAccepted.get(peer) === connection) this.#bulkAccepted.delete(peer);
      return;
    }
    const connections = this.#nodes.get(peer);
    // This connection was replaced, or never opened.
    if (connections?.[connection.direction] !== connection) return;
    connections[connection.direction] = null;
    if (connections.dialled !== null || connections.accepted !== null) return;
    this.#nodes.delete(peer);
    this.#congested.delete(peer);
    if (this.#closed) return;
    this.#log.info({ peer, address: connection.address }, 'peer-disconnected');
    this.#handler?.disconnected(peer);
  }

  // ---- New connections ----------------------------------------------------------------------------------------------

  readonly #upgrade = (request: IncomingMessage, socket: Duplex, head: Buffer): void => {
    const path = request.url?.split('?', 1)[0];
    const channel = USES.get(request.url) ?? 'control';
    if (path !== RAFT_PATH || this.#options.onlyFrom?.has(socket) === false)
      return this.#rejectUpgrade(socket, 'NOT_FOUND', 'there is no WebSocket at this path');
    // Only browsers send an origin, and no web page may connect.
    if (request.headers.origin !== undefined) return this.#rejectUpgrade(socket, 'FOREIGN_ORIGIN');
    if (this.#handler === null || this.#closed) {
      return this.#rejectUpgrade(socket, 'STOPPING', 'this node is starting or stopping');
    }
    if (this.#pendingCount() >= PENDING_CONNECTIONS_MAX) {
      return this.#rejectUpgrade(socket, 'OVERLOADED', 'too many connections have not sent a hello yet');
    }
    const address = `${request.socket.remoteAddress}:${request.socket.remotePort}`;
    const answer = (refusal: PolarisError | null): void =>
      this.#acceptor.handleUpgrade(request, socket, head, (webSocket) => {
        if (refusal === null) this.#adopt('accepted', channel, address, webSocket, request.socket);
        else this.#turnAway(webSocket, refusal);
      });
    const { tls, accounts } = this.#options;
    const refusal = tls?.refusal(request) ?? null;
    if (refusal !== null || accounts === undefined) return answer(refusal);
    // Node has removed its own listener from this socket; without one, a reset would end the process.
    socket.on('error', () => {});
    this.#unjudgedCount += 1;
    void accounts.nodeRefusal(request).then((foreign) => {
      this.#unjudgedCount -= 1;
      answer(foreign);
    });
  };

  #rejectUpgrade(socket: Duplex, code: ErrorCode, detail?: string): void {
    const error = new PolarisError(code, detail);
    if (this.#options.rejectUpgrade) return this.#options.rejectUpgrade(socket, error);
    const { status } = error.row;
    socket.on('error', () => {});
    socket.end(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`);
  }

  /** Tells an unauthenticated peer why it is refused, without revealing anything about this node. */
  #turnAway(webSocket: WebSocket, { code, detail }: PolarisError): void {
    this.#turnedAway.add(webSocket);
    webSocket.on('error', () => {});
    webSocket.on('close', () => this.#turnedAway.delete(webSocket));
    webSocket.send(encodeRefusal({ code, detail }));
    webSocket.close(POLICY_CLOSE);
    setTimeout(() => webSocket.terminate(), limits.CLOSE_GRACE_MS).unref();
  }

  #socketTo(address: Address, channel: SocketUse): SocketOptions {
    return {
      address,
      tls: this.#options.tls ?? null,
      opened: (webSocket, socket) => this.#dialled(channel, address, webSocket, socket),
    };
  }

  /** No frame is sent or read before the listener's account is known. */
  #dialled(channel: SocketUse, address: Address, webSocket: WebSocket, socket: Socket): void {
    const { accounts } = this.#options;
    if (accounts === undefined) return this.#adopt('dialled', channel, address, webSocket, socket);
    webSocket.pause();
    void accounts.listenerRefusal(socket).then((refusal) => {
      if (webSocket.readyState !== webSocket.OPEN) return webSocket.terminate();
      if (refusal === null) {
        this.#adopt('dialled', channel, address, webSocket, socket);
        return webSocket.resume();
      }
      webSocket.terminate();
      // The other node has ended meanwhile.
      if (refusal.code === 'UNREACHABLE') return;
      this.#log.warn({ address, code: refusal.code, detail: refusal.detail }, 'peer-refused');
      this.#diallers.get(address)?.slowDown();
    });
  }

  #adopt(direction: Direction, channel: SocketUse, address: Address, webSocket: WebSocket, socket: Socket): void {
    if (this.#handler === null || this.#closed) return webSocket.terminate();
    const hello = this.#handler.hello();
    this.#connections.add(new Connection({ direction, channel, address, webSocket, socket, hello, events: this }));
  }

  #pendingCount(): number {
    let pendingCount = this.#turnedAway.size + this.#unjudgedCount;
    for (const { direction, open } of this.#connections) if (direction === 'accepted' && !open) pendingCount += 1;
    return pendingCount;
  }

  #refuse(connection: Connection, hello: Hello, refusal: Refusal): Judgement {
    this.#log.warn({ peer: hello.nodeId, address: connection.address, ...refusal }, 'peer-refused');
    this.#slowDown(connection);
    return refusal;
  }

  #slowDown(connection: Connection): void {
    if (connection.direction !== 'dialled' || connection.channel !== 'control') return;
    this.#diallers.get(connection.address)?.slowDown();
  }
}

/** Says why two nodes have no protocol version in common, and how to upgrade. */
function mismatchText(own: Hello, other: Hello): string {
  const versionsOf = ({ protocolMin, protocol }: Hello): string => `${protocolMin} to ${protocol}`;
  const older = own.protocol < other.protocol ? own : other;
  const cause = `${own.nodeId} supports protocol ${versionsOf(own)}, ${other.nodeId} ${versionsOf(other)}`;
  const remedy = `stop ${older.nodeId} and all other nodes of its version, and start them with the new one`;
  return `${cause}: ${remedy}, which opens their data directories`;
}
