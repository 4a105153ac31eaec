/**
 * Dialler: keeps a connection to one address, and reconnects until it is stopped.
 *
 * The delay doubles with each failure, with jitter, so that nodes do not all reconnect at the same time. After a
 * refusal it retries slowly, because the other node may accept this one later, once it knows it as a member.
 */
import type { connect, Socket, TcpNetConnectOpts } from 'node:net';
import { type ClientOptions, WebSocket } from 'ws';
import * as limits from '../../base/limits.ts';
import type { Prng } from '../../base/prng.ts';
import { accountHeaders } from '../../base/secrets/account-token.ts';
import type { PeerTransport } from '../../base/tls/peer-tls.ts';
import type { Address } from '../../base/types.ts';

/** Path of the WebSocket upgrade. */
export const RAFT_PATH = '/raft';
/** Upgrade path of the bulk connection. */
export const BULK_PATH = `${RAFT_PATH}?channel=bulk`;
/** Upgrade path of the socket for heartbeats. */
export const HEARTBEAT_PATH = `${RAFT_PATH}?channel=heartbeats`;

/** WebSocket options of both ends. Compression costs more than it saves, and the frames are not text. */
export const SOCKET_OPTIONS = {
  perMessageDeflate: false,
  maxPayload: limits.FRAME_BYTES_MAX,
  skipUTF8Validation: true,
} as const;

export interface SocketOptions {
  readonly address: Address;
  /** Null without TLS. */
  readonly tls: PeerTransport | null;
  /** Called in the turn in which the socket opens. */
  readonly opened: (webSocket: WebSocket, socket: Socket) => void;
}

/** Starts to connect; null when the address is invalid. */
export function openSocket(path: string, { address, tls, opened }: SocketOptions): WebSocket | null {
  let webSocket: WebSocket;
  try {
    webSocket = new WebSocket(`ws://${address}${path}`, {
      ...SOCKET_OPTIONS,
      headers: accountHeaders(address),
      handshakeTimeout: limits.HELLO_TIMEOUT_MS,
      // Masks protect old proxies from browsers. Between nodes a mask of zeros is enough, and costs nothing.
      generateMask: (mask) => mask.fill(0),
      ...(tls === null ? {} : optionsFor(tls, path)),
    });
  } catch {
    return null;
  }
  webSocket.on('upgrade', ({ socket }) => webSocket.on('open', () => opened(webSocket, socket)));
  // 'close' follows every error.
  webSocket.on('error', () => {});
  return webSocket;
}

/** TLS begins below the WebSocket, whose URL therefore remains one of `ws:`. */
function optionsFor(tls: PeerTransport, path: string): ClientOptions {
  const open = ({ host, port, timeout }: TcpNetConnectOpts): Socket => {
    const target = { host: host ?? '', port: Number(port), timeout };
    return path === RAFT_PATH ? tls.dial(target) : tls.connect(target);
  };
  return {
    createConnection: open as typeof connect,
    finishRequest: (request) => {
      const proving = tls.prove(request);
      if (proving === null) request.end();
      else void proving.then(() => request.end());
    },
  };
}

export class Dialler {
  readonly #prng: Prng;
  readonly #options: SocketOptions;
  #webSocket: WebSocket | null = null;
  #timer: NodeJS.Timeout | null = null;
  #delayMs = limits.RECONNECT_MS_MIN;
  #stopped = false;

  /** The dialler reconnects when the socket closes. */
  constructor(options: SocketOptions, prng: Prng) {
    this.#prng = prng;
    this.#options = options;
  }

  start(): void {
    if (!this.#stopped && this.#timer === null && this.#webSocket === null) this.#connect();
  }

  /** The other node accepted the connection: resets the delay. */
  succeeded(): void {
    this.#delayMs = limits.RECONNECT_MS_MIN;
  }

  /** The other node answers, but retrying soon is useless. */
  slowDown(): void {
    this.#delayMs = limits.RECONNECT_MS_MAX;
  }

  /** Stops reconnecting. An open connection stays open. */
  stop(): void {
    this.#stopped = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
    if (this.#webSocket?.readyState === WebSocket.CONNECTING) this.#webSocket.terminate();
  }

  #connect(): void {
    this.#timer = null;
    const webSocket = openSocket(RAFT_PATH, this.#options);
    if (webSocket === null) {
      // Keep retrying an invalid address, since a typo in another node's flag must not stop this node.
      this.slowDown();
      this.#reconnectLater();
      return;
    }
    this.#webSocket = webSocket;
    webSocket.on('close', () => {
      this.#webSocket = null;
      this.#reconnectLater();
    });
  }

  #reconnectLater(): void {
    if (this.#stopped) return;
    const waitMs = this.#delayMs * (0.5 + this.#prng.next() / 2);
    this.#delayMs = Math.min(this.#delayMs * 2, limits.RECONNECT_MS_MAX);
    this.#timer = setTimeout(() => this.#connect(), waitMs).unref();
  }
}
