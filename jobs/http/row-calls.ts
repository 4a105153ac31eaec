/**
 * RowCalls: calls a service for rows that are not the points of the task, such as those that a backfill has read.
 *
 * Such rows cannot be deferred, and their answers are paid for. So a call waits by itself for a busy service, and whatever
 * interrupts a batch, the answers that have arrived are returned.
 *
 * One row may be why a request gets a 500 or no answer. Halving the points of the task would not find it: a point may have many rows,
 * and the first one bears the attempts of all. So from the second attempt on such a request is halved here, the first half first.
 */
import { createHash } from 'node:crypto';
import { errorText, PolarisError } from '../../src/base/errors.ts';
import { retryAfterText } from '../../src/base/retry-after.ts';
import type { Range } from '../../src/base/types.ts';
import type { TaskContext } from '../../src/jobtype/client.ts';
import type { Environment } from '../../src/outbound/proxy.ts';
import { RulesError } from '../../src/secrets/rules.ts';
import { CallFailed, isFinalFailure, ServiceBusy } from './caller.ts';
import { CallPlan, type InputRow } from './calls.ts';
import { describeCalls } from './describe.ts';
import { Ending } from './ending.ts';
import { fieldNames } from './fields.ts';
import { ONE_HOST } from './hosts.ts';
import type { HttpMetadata } from './metadata.ts';
import { type Called, type Chunk, cut, type ResultRow, rowsIn, Service } from './service.ts';
import { BadRequest } from './template.ts';

/** How long a call waits by itself. After that the job waits, without a slot. */
const PATIENCE_MS = 60_000;

export type RowOutcome =
  /** In the order of `columns`. */
  | { readonly kind: 'done'; readonly values: readonly (string | null)[] }
  /** The service has no values for the row. */
  | { readonly kind: 'empty' }
  /** `isFinal`: another attempt would get the same answer. */
  | { readonly kind: 'failed'; readonly error: string; readonly isFinal: boolean };

export interface RowAnswers {
  /** One per row. Null if the row has no answer because of the interruption. */
  readonly outcomes: readonly (RowOutcome | null)[];
  /** What the task throws once it has used the outcomes: a service that is away, a stop, or a mistake of the job. */
  readonly interruption: { readonly thrown: unknown } | null;
}

export class RowCalls {
  /** Names of the values of an outcome. */
  readonly columns: readonly string[];
  readonly #task: TaskContext<unknown>;
  readonly #metadata: HttpMetadata;
  readonly #service: Service;

  /** @throws PolarisError BAD_METADATA */
  static check(metadata: HttpMetadata): { readonly columns: readonly string[]; readonly warnings: readonly string[] } {
    const { chunk, each, result } = metadata;
    const { warnings } = new CallPlan(metadata, { job: '', headers: {}, keyOf });
    if (chunk !== undefined && each === undefined && fieldNames(result).length > 0) {
      const why = '"result" with "chunk" needs "each", the path of the list that has one item per row';
      throw new PolarisError('BAD_METADATA', why);
    }
    return { columns: result === 'status' ? ['status'] : fieldNames(result), warnings };
  }

  /** @throws PolarisError BAD_METADATA */
  constructor(task: TaskContext<unknown>, metadata: HttpMetadata, environment: Environment = process.env) {
    this.columns = RowCalls.check(metadata).columns;
    this.#task = task;
    this.#metadata = metadata;
    try {
      this.#service = new Service({ task, metadata, environment, keyOf, pace: null, patienceMs: PATIENCE_MS });
    } catch (thrown) {
      throw this.#holding(thrown);
    }
  }

  /** Never rejects. When it resolves, none of its requests is under way. */
  async call(rows: readonly InputRow[]): Promise<RowAnswers> {
    const { signal } = this.#task;
    const batch = { start: 0, end: rows.length, rows };
    const outcomes = Array<RowOutcome | null>(rows.length).fill(null);
    let interruption: RowAnswers['interruption'] = null;
    const isOver = () => interruption !== null || signal.aborted;
    const record = (called: Called) => {
      if (called.kind === 'done' || this.#isFailure(called.thrown)) this.#record(called, outcomes);
      else interruption ??= { thrown: signal.aborted ? signal.reason : this.#holding(called.thrown) };
    };
    await this.#service.prepare().catch((thrown) => {
      interruption = { thrown };
    });
    const ending = new Ending(signal);
    const ranges = cut(batch, this.#service.plan.chunk).values();
    const callInTurn = async () => {
      for (const range of ranges) {
        if (isOver()) return;
        await this.#callChunk({ ...range, rows: rowsIn(batch, range) }, ending.signal, record, isOver);
      }
    };
    await Promise.all(Array.from({ length: this.#metadata.concurrency ?? 1 }, callInTurn));
    ending.close();
    return { outcomes, interruption: interruption ?? (outcomes.includes(null) ? { thrown: signal.reason } : null) };
  }

  /** The lines of the first requests, with secrets masked. */
  describe(rows: readonly InputRow[]): readonly string[] {
    return describeCalls(this.#service, { start: 0, end: rows.length, rows });
  }

  async #callChunk(
    chunk: Chunk,
    signal: AbortSignal,
    record: (called: Called) => void,
    isOver: () => boolean,
  ): Promise<void> {
    const { attempts, delivery } = this.#task;
    // Without a success between them: enough to get a row alone twice, and few for a service that fails every request.
    const halvingsMax = attempts > 0 && delivery !== 'at-most-once' ? 2 * Math.ceil(Math.log2(chunk.rows.length)) : 0;
    let halvings = 0;
    const open: Range[] = [{ start: chunk.start, end: chunk.end }];
    while (open.length > 0 && !isOver()) {
      const part = open.pop()!;
      const goesOn = (called: Called) => {
        const { start, end } = called.range;
        if (called.kind === 'done') halvings = 0;
        else if (mayBeOfOneRow(called.thrown) && end - start > 1 && ++halvings <= halvingsMax) {
          const middle = Math.floor((start + end) / 2);
          if (end < part.end) open.push({ start: end, end: part.end });
          open.push({ start: middle, end }, { start, end: middle });
          return false;
        }
        record(called);
        return !isOver();
      };
      await this.#service.call({ ...part, rows: rowsIn(chunk, part) }, { signal, mayHalve: () => true, goesOn });
    }
  }

  /** A host that a row names may be one that a secret is not for. */
  #isFailure(thrown: unknown): boolean {
    if (thrown instanceof RulesError) return !ONE_HOST.test(this.#metadata.url);
    return thrown instanceof CallFailed || thrown instanceof BadRequest;
  }

  /** A busy service holds the job, and a mistake in the rules pauses it. Neither costs an attempt. */
  #holding(thrown: unknown): unknown {
    if (thrown instanceof RulesError) return this.#task.pauseJob(thrown.message);
    if (!(thrown instanceof ServiceBusy)) return thrown;
    const { waitMs, message } = thrown;
    return new PolarisError('SERVICE_UNAVAILABLE', waitMs === null ? message : retryAfterText(waitMs, message));
  }

  #record(called: Called, outcomes: (RowOutcome | null)[]): void {
    if (called.kind === 'thrown') {
      const { range, thrown } = called;
      const isFinal = isFinalFailure(thrown);
      outcomes.fill({ kind: 'failed', error: errorText(thrown), isFinal }, range.start, range.end);
      return;
    }
    for (const result of called.results) outcomes.fill(this.#outcomeOf(result), result.start, result.end);
  }

  /** A path that is missing never gives null, which would erase a column. */
  #outcomeOf({ status, fields, missing, isNull }: ResultRow): RowOutcome {
    if (missing === null)
      return { kind: 'done', values: this.#metadata.result === 'status' ? [String(status)] : fields };
    // Another status that counts as done has another body.
    return isNull || status >= 300 ? { kind: 'empty' } : { kind: 'failed', error: missing, isFinal: true };
  }
}

/** The same whenever the same rows are sent. */
function keyOf(rows: readonly InputRow[]): string {
  const hash = createHash('sha256').update(rows.map((row) => row.object()).join(''));
  return `rows/${hash.digest('hex').slice(0, 32)}`;
}

/** A 500 or no answer, rather than an address or a key that is refused. */
function mayBeOfOneRow(thrown: unknown): boolean {
  return thrown instanceof CallFailed && !thrown.isFinal && thrown.effect !== 'none';
}
