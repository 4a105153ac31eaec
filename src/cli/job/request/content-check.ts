/**
 * ContentCheck: proves that a file has the same bytes each time that it is read.
 *
 * SHA-256 would take longer than all other work on a large input, on a processor without instructions for it. GMAC is twenty times as
 * fast, and as sure for this purpose, since its random key and its tags never leave the process.
 */
import { createCipheriv, randomBytes } from 'node:crypto';
import { must } from '../../../base/assert.ts';
import { PolarisError } from '../../../base/errors.ts';
import type { ByteSource } from '../../../data/arrow/sources.ts';

export class ContentCheck {
  readonly #key = randomBytes(16);
  #tag: Buffer | null = null;

  /** Yields the pieces of the first read. */
  async *first(source: ByteSource): ByteSource {
    this.#tag = yield* this.#tagged(source);
  }

  /** Yields the pieces of a later read. @throws PolarisError FILE_FAILED after the last one, if any byte differs */
  async *again(source: ByteSource, label: string): ByteSource {
    const tag = yield* this.#tagged(source);
    if (!tag.equals(must(this.#tag, 'the first read has ended')))
      throw new PolarisError('FILE_FAILED', `${label} has changed while it was read`);
  }

  async *#tagged(source: ByteSource): AsyncGenerator<Uint8Array, Buffer> {
    const mac = createCipheriv('aes-128-gcm', this.#key, Buffer.alloc(12));
    for await (const piece of source) {
      mac.setAAD(piece);
      yield piece;
    }
    mac.final();
    return mac.getAuthTag();
  }
}
