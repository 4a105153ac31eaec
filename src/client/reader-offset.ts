/**
 * ReaderOffset: how far a read of a stream has come, and what its named reader has committed.
 */

/** A named reader commits at most so often how far it is. After a crash it gets the rows since then again. */
const COMMIT_EVERY_MS = 1_000;
/** While it follows, it also commits a row that has not changed: the cluster forgets a reader after seven days of silence. */
const RENEW_EVERY_MS = 3_600_000;

type Store = (row: number, stream: string | null) => Promise<unknown>;

export class ReaderOffset {
  /** Id of the stream whose rows are counted, once a node has told it. Another stream may get its name. */
  stream: string | null = null;
  readonly #store: Store;
  /** The caller has taken all rows below it; null before the read has begun. */
  #taken: number | null = null;
  #committed: number | null = null;
  #committedAt = performance.now();
  #timer: NodeJS.Timeout | undefined;
  /** Commits run one after another, so that none overtakes a later row. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(store: Store) {
    this.#store = store;
  }

  advance(row: number): void {
    this.#taken = row;
  }

  commit(): Promise<void> {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    const done = this.#last.then(() => this.#commit());
    this.#last = done.catch(() => {});
    return done;
  }

  /** Commits now if that is due, and otherwise when it is, since no further row may come. */
  async commitWhenDue(): Promise<void> {
    const leftMs = this.#committedAt + COMMIT_EVERY_MS - performance.now();
    if (leftMs <= 0) return this.commit();
    // If this one fails, the next one tries again and reports it.
    this.#timer ??= setTimeout(() => this.commit().catch(() => {}), leftMs).unref();
  }

  async #commit(): Promise<void> {
    const row = this.#taken;
    if (row === null || (row === this.#committed && performance.now() - this.#committedAt < RENEW_EVERY_MS)) return;
    this.#committedAt = performance.now();
    await this.#store(row, this.stream);
    this.#committed = row;
  }
}
