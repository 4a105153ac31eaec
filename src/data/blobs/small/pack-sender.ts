/**
 * PackSender: sends small blobs to other nodes. What arrives for a node while a pack is on its way there forms the next one, so
 * many blobs share a request and a sync, and a single one does not wait.
 */
import type { Address, LogIndex } from '../../../base/types.ts';
import { PACK_BYTES_MAX, packedBytes, type SmallBlob } from './pack.ts';

/** Resolves with the smallest stamp of the copies once all of them are durable. */
export type SendPack = (peer: Address, blobs: readonly SmallBlob[]) => Promise<LogIndex>;

interface Waiting {
  readonly blob: SmallBlob;
  readonly done: (stamp: LogIndex) => void;
  readonly failed: (cause: unknown) => void;
}

export class PackSender {
  readonly #sendPack: SendPack;
  /** Only for nodes to which a pack is on its way. */
  readonly #waiting = new Map<Address, Waiting[]>();

  constructor(sendPack: SendPack) {
    this.#sendPack = sendPack;
  }

  /** Resolves with the stamp of the copy once it is durable. @throws errors of the request */
  send(peer: Address, blob: SmallBlob): Promise<LogIndex> {
    return new Promise((done, failed) => {
      const waiting = this.#waiting.get(peer);
      if (waiting !== undefined) waiting.push({ blob, done, failed });
      else void this.#run(peer, [{ blob, done, failed }]);
    });
  }

  async #run(peer: Address, waiting: Waiting[]): Promise<void> {
    this.#waiting.set(peer, waiting);
    while (waiting.length > 0) {
      const pack = waiting.splice(0, packLength(waiting));
      try {
        const stamp = await this.#sendPack(
          peer,
          pack.map(({ blob }) => blob),
        );
        for (const { done } of pack) done(stamp);
      } catch (cause) {
        for (const { failed } of pack) failed(cause);
      }
    }
    this.#waiting.delete(peer);
  }
}

/** How many of the waiting blobs fit into one pack. */
function packLength(waiting: readonly Waiting[]): number {
  let bytes = 0;
  const excess = waiting.findIndex(({ blob }) => {
    bytes += packedBytes(blob);
    return bytes > PACK_BYTES_MAX;
  });
  return excess < 0 ? waiting.length : excess;
}
