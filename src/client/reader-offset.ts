/**
 * ReaderOffset: how far a read of a stream has come, and what its named reader has committed.
 */

/** A named reader commits at most so often how far it is. After a crash it gets the rows since then again. */
const COMMIT_EVERY_MS = 1_000;

export class ReaderOffset {
  readonly #store: (row: number) => Promise<unknown>;
  /** The caller has taken all rows below it; null before the read has begun. */
  #taken: number | null = null;
  #committed: number | null = null;
  #committedAt = performance.now();

  constructor(store: (row: number) => Promise<unknown>) {
    this.#store = store;
  }

  advance(row: number): void {
    this.#taken = row;
  }

  async commit(): Promise<void> {
    const row = this.#taken;
    if (row === null || row === this.#committed) return;
    this.#committedAt = performance.now();
    await this.#store(row);
    this.#committed = row;
  }

  async commitIfDue(): Promise<void> {
    if (performance.now() - this.#committedAt >= COMMIT_EVERY_MS) await this.commit();
  }
}
