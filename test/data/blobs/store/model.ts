/**
 * A backend that stores only names and waits before each step until the test continues it, so that every interleaving
 * of several processes can be tested.
 */
import type { BlobBackend, BlobUpload, OpenCopy } from '../../../../src/data/blobs/store/blob-backend.ts';
import { type Copy, nameOf } from '../../../../src/data/blobs/store/copy-name.ts';

export class ModelBackend implements BlobBackend {
  readonly #names = new Map<string, Copy>();
  /** By name: the number of the `publish` that stored this content. Kept when the copy is restamped. */
  readonly #generations = new Map<string, number>();
  #published = 0;
  readonly #step: () => Promise<unknown>;
  readonly #changed: (copies: readonly Copy[]) => void;

  /** @param changed called after every change. */
  constructor(step: () => Promise<unknown>, changed: (copies: readonly Copy[]) => void) {
    this.#step = step;
    this.#changed = changed;
  }

  get now(): Copy[] {
    return [...this.#names.values()];
  }

  /** 1 for the content that was published first. */
  generationOf(copy: Copy): number {
    return this.#generations.get(nameOf(copy)) ?? 0;
  }

  async copies(): Promise<Copy[]> {
    await this.#step();
    return this.now;
  }

  async *all(): AsyncGenerator<Copy> {
    yield* await this.copies();
  }

  async restamp(copy: Copy, stamp: number): Promise<boolean> {
    await this.#step();
    if (!this.#names.delete(nameOf(copy))) return false;
    this.#set({ ...copy, stamp }, this.generationOf(copy));
    return true;
  }

  async remove(copy: Copy): Promise<boolean> {
    await this.#step();
    const isThere = this.#names.delete(nameOf(copy));
    this.#changed(this.now);
    return isThere;
  }

  async identify(copy: Copy): Promise<string> {
    return nameOf(copy);
  }

  async removeOnly(copy: Copy): Promise<boolean> {
    return this.remove(copy);
  }

  async sync(): Promise<void> {
    await this.#step();
  }

  async createUpload(): Promise<BlobUpload> {
    return {
      append: async () => {},
      publish: async (copy) => {
        await this.#step();
        this.#published += 1;
        this.#set(copy, this.#published);
      },
      abort: async () => {},
    };
  }

  async open(): Promise<OpenCopy | null> {
    return null;
  }

  #set(copy: Copy, generation: number): void {
    this.#names.set(nameOf(copy), copy);
    this.#generations.set(nameOf(copy), generation);
    this.#changed(this.now);
  }
}
