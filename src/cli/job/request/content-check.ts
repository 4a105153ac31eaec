/**
 * ContentCheck: proves that a file has the same bytes each time that it is read.
 *
 * SHA-256 would take longer than all other work on a large input, on a processor without instructions for it. GMAC is twenty times as
 * fast, and as sure for this purpose, since its random key and its tags never leave the process.
 */
import { createCipheriv, randomBytes } from 'node:crypto';
import { PolarisError } from '../../../base/errors.ts';
import type { ByteSource } from '../../../data/arrow/sources.ts';

export class ContentCheck {
  readonly #key = randomBytes(16);
  #tag: Buffer | null = null;

  /**
   * Yields the same pieces. Several reads may be in progress at once.
   *
   * @throws PolarisError FILE_FAILED after the last piece, if any byte differs from a read that has ended before
   */
  async *read(source: ByteSource, label: string): ByteSource {
    const mac = createCipheriv('aes-128-gcm', this.#key, Buffer.alloc(12));
    for await (const piece of source) {
      mac.setAAD(piece);
      yield piece;
    }
    mac.final();
    const tag = mac.getAuthTag();
    this.#tag ??= tag;
    if (!tag.equals(this.#tag)) throw new PolarisError('FILE_FAILED', `${label} has changed while it was read`);
  }
}
