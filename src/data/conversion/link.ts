/**
 * Link: messages in both directions between a thread and its parent, with back-pressure.
 *
 * Invariant: a sender that awaits `send` is at most WINDOW_BYTES and one message ahead of its receiver.
 */
import { isArrayBuffer } from 'node:util/types';
import type { MessagePort } from 'node:worker_threads';
import { KIB, MIB } from '../../base/units.ts';
import { type ByteSource, joinInto, sizeOf } from '../arrow/sources.ts';

/** The flow-control window fits one batch, so one side can produce a batch while the other handles the previous one. */
const WINDOW_BYTES = 6 * MIB;
/** Overhead charged per message in addition to its piece, which bounds the number of small messages. */
const MESSAGE_BYTES = 1 * KIB;
/** Size of a joined piece. Several fit into the window, so both sides can work at once. */
const JOINED_BYTES = 1 * MIB;

/** A message, a number that acknowledges that many consumed bytes, or the memory of a consumed piece. */
type Posted<T> = T | number | ArrayBuffer;

export interface Message {
  readonly kind: string;
  readonly piece?: Uint8Array;
}

export class Link<Sent extends Message, Received extends Message> {
  readonly #port: MessagePort;
  readonly #received: Received[] = [];
  /** Memory that the receiver has given back. The window bounds it, since it is used before any is allocated. */
  readonly #spare: ArrayBuffer[] = [];
  #sentBytes = 0;
  #takenBytes = 0;
  #failure: { readonly thrown: unknown } | null = null;
  #waiters: (() => void)[] = [];

  constructor(port: MessagePort) {
    this.#port = port;
    port.on('message', (posted: Posted<Received>) => {
      if (typeof posted === 'number') this.#sentBytes -= posted;
      else if (isArrayBuffer(posted)) this.#spare.push(posted);
      else this.#received.push(posted);
      this.#wake();
    });
  }

  /**
   * Sends the parts as one piece, and resolves when the window has room for the next. They are copied once and that
   * copy is transferred, since most are views of memory that is still in use.
   *
   * @throws the reason of `close`
   */
  async send(parts: readonly Uint8Array[]): Promise<void> {
    this.push(parts);
    await this.#untilRoom();
  }

  /** Like `send`, for a caller that has its own bound. */
  push(parts: readonly Uint8Array[]): void {
    this.#transfer({ kind: 'piece', piece: copyOf(parts) });
  }

  /**
   * Sends a stream of bytes in pieces of JOINED_BYTES and a shorter last one, since a message costs as much as copying
   * many kilobytes. The bytes before an error of the source are sent too.
   *
   * @param unjoinedBytes parts are sent as they are until they have this size together
   * @throws the error of the source, or the reason of `close`
   */
  async sendJoined(source: ByteSource, unjoinedBytes = 0): Promise<void> {
    let left = unjoinedBytes;
    let joined = this.#takeMemory();
    let filled = 0;
    try {
      for await (const part of source) {
        if (this.#failure !== null) throw this.#failure.thrown;
        if (left > 0) {
          left -= part.length;
          await this.send([part]);
          continue;
        }
        for (let at = 0; at < part.length; ) {
          const taken = Math.min(JOINED_BYTES - filled, part.length - at);
          joined.set(part.subarray(at, at + taken), filled);
          at += taken;
          filled += taken;
          if (filled < JOINED_BYTES) continue;
          this.#transfer({ kind: 'piece', piece: joined });
          filled = 0;
          await this.#untilRoom();
          joined = this.#takeMemory();
        }
      }
    } finally {
      if (filled > 0) this.#transfer({ kind: 'piece', piece: joined.subarray(0, filled) });
    }
  }

  /**
   * Returns the memory of a piece of `sendJoined`, which is empty afterwards. As garbage, every few of them would cost
   * this thread a full collection.
   */
  giveBack({ buffer }: Uint8Array): void {
    if (buffer.byteLength === JOINED_BYTES) this.#port.postMessage(buffer, [buffer as ArrayBuffer]);
  }

  post(message: Exclude<Sent, { readonly kind: 'piece' }>): void {
    this.#transfer(message);
  }

  /** @throws the reason of `close` */
  async receive(): Promise<Received> {
    await this.#until(() => this.#received.length > 0);
    const message = this.#received.shift()!;
    this.#takenBytes += bytesOf(message);
    if (this.#takenBytes >= WINDOW_BYTES / 4) {
      this.#port.postMessage(this.#takenBytes);
      this.#takenBytes = 0;
    }
    return message;
  }

  /** Closes the port and rejects all waits on this side. If called repeatedly, the first reason wins. */
  close(thrown: unknown): void {
    this.#failure ??= { thrown };
    this.#port.close();
    this.#wake();
  }

  /** Posts a message, and gives away the memory of its piece. */
  #transfer(message: Message): void {
    this.#sentBytes += bytesOf(message);
    this.#port.postMessage(message, message.piece === undefined ? [] : [message.piece.buffer as ArrayBuffer]);
  }

  #takeMemory(): Uint8Array {
    return new Uint8Array(this.#spare.pop() ?? Buffer.allocUnsafeSlow(JOINED_BYTES).buffer);
  }

  #untilRoom(): Promise<void> {
    return this.#until(() => this.#sentBytes <= WINDOW_BYTES);
  }

  async #until(isReady: () => boolean): Promise<void> {
    while (this.#failure === null && !isReady()) await new Promise<void>((wake) => this.#waiters.push(wake));
    if (this.#failure !== null) throw this.#failure.thrown;
  }

  #wake(): void {
    for (const wake of this.#waiters.splice(0)) wake();
  }
}

function copyOf(parts: readonly Uint8Array[]): Uint8Array {
  return joinInto(Buffer.allocUnsafeSlow(sizeOf(parts)), parts);
}

function bytesOf({ piece }: Message): number {
  return MESSAGE_BYTES + (piece?.length ?? 0);
}
