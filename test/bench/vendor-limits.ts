/** The limits of an account at a service that enforces them by the second, with a token bucket for each unit. */
export const PER_MINUTE = { requests: 12_000, tokens: 2e6 } as const;

/** The service counts a token for so many characters. */
const CHARACTERS_PER_TOKEN = { least: 3.5, most: 4.5 };

/** Counts tokens as the service does. Their length depends on the text, so a client can only estimate the count. */
export function tokensOf(text: string): number {
  const { least, most } = CHARACTERS_PER_TOKEN;
  return Math.ceil(text.length / (least + ((most - least) * (text.charCodeAt(0) % 26)) / 25));
}

export interface Usage {
  readonly calls: number;
  readonly refused: number;
  /**
   * Percentage used of the tokens that accrue between the first call and the last. Tokens drawn from the initial, full
   * bucket do not count.
   */
  readonly percent: number;
  /** Percentage used of all tokens that the service would have accepted, including the initial bucket. */
  readonly percentWithBucket: number;
}

export class Account {
  #levels = { requests: PER_MINUTE.requests / 60, tokens: PER_MINUTE.tokens / 60 };
  #firstAt: number | null = null;
  #lastAt = 0;
  readonly #used = { calls: 0, refused: 0, tokens: 0 };

  /** Returns how long the caller has to wait; 0 if its call is accepted. A refused request counts too. */
  charge(tokens: number, now: number): number {
    const seconds = this.#firstAt === null ? 0 : (now - this.#lastAt) / 1_000;
    const refilled = (unit: keyof typeof PER_MINUTE) =>
      Math.min(PER_MINUTE[unit] / 60, this.#levels[unit] + (seconds * PER_MINUTE[unit]) / 60);
    const left = { requests: refilled('requests') - 1, tokens: refilled('tokens') - tokens };
    const waitMs = 60_000 * Math.max(0, -left.requests / PER_MINUTE.requests, -left.tokens / PER_MINUTE.tokens);
    this.#levels = waitMs === 0 ? left : { requests: Math.max(0, left.requests), tokens: left.tokens + tokens };
    this.#firstAt ??= now;
    this.#lastAt = now;
    this.#used.calls++;
    if (waitMs === 0) this.#used.tokens += tokens;
    else this.#used.refused++;
    return Math.ceil(waitMs);
  }

  get usage(): Usage {
    const { calls, refused, tokens } = this.#used;
    const accrued = (PER_MINUTE.tokens * (this.#lastAt - (this.#firstAt ?? 0))) / 60_000;
    const bucket = PER_MINUTE.tokens / 60;
    const percent = (100 * (tokens - (bucket - this.#levels.tokens))) / accrued;
    return { calls, refused, percent, percentWithBucket: (100 * tokens) / (accrued + bucket) };
  }
}
