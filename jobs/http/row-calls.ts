/**
 * RowCalls: calls a service for rows that are not the points of the task, such as those that a backfill has read.
 *
 * Such rows cannot be deferred, and their answers are paid for. So a call waits by itself for a busy service.
 *
 * One row may be why a request gets a 500 or no answer, so from the second attempt on such a request is halved.
 */
import { createHash } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { PolarisError } from '../../src/base/errors.ts';
import type { Environment } from '../../src/base/outbound/proxy.ts';
import { RulesError } from '../../src/base/secrets/rules.ts';
import type { Range } from '../../src/base/types.ts';
import { callRows, type RowReceiver } from '../../src/jobtype/calls/call-rows.ts';
import { type Ended, interruptionBy, type Outcome } from '../../src/jobtype/calls/outcome.ts';
import type { BundledTask } from '../../src/jobtype/calls/task-window.ts';
import { checkKeysDiffer } from '../../src/protocol/api/http-keys.ts';
import { CallPlan, type InputRow } from './calls.ts';
import { describeCalls } from './describe.ts';
import { endingAfter } from './ending.ts';
import { fieldNames } from './fields.ts';
import { ONE_HOST } from './hosts.ts';
import type { HttpMetadata } from './metadata.ts';
import { type Called, type ResultRow, Service } from './service.ts';
import { setbackOf } from './setback.ts';

/** How long a call waits by itself. After that the job waits, without a slot. */
const PATIENCE_MS = 60_000;

export interface AnswerReceiver extends RowReceiver {
  /** A row has one answer with all `columns`, or none if the service has no values for it. */
  answered(
    at: number,
    answers: readonly Readonly<Record<string, string | null>>[],
    inJson?: ResultRow['inJson'],
  ): unknown;
}

export class RowCalls {
  /** The names of the values of an answer. */
  readonly columns: readonly string[];
  readonly #task: BundledTask<unknown>;
  readonly #metadata: HttpMetadata;
  readonly #service: Service;

  /** @throws PolarisError BAD_METADATA */
  static check(metadata: HttpMetadata): { readonly columns: readonly string[]; readonly warnings: readonly string[] } {
    const { chunk, each, result } = metadata;
    const { warnings } = new CallPlan(metadata, { job: '', headers: {}, keyOf });
    checkKeysDiffer(metadata);
    if (chunk !== undefined && each === undefined && fieldNames(result).length > 0) {
      const why = '"result" with "chunk" needs "each", the path of the list that has one item per row';
      throw new PolarisError('BAD_METADATA', why);
    }
    return { columns: result === 'status' ? ['status'] : fieldNames(result), warnings };
  }

  /** @throws PolarisError BAD_METADATA */
  constructor(task: BundledTask<unknown>, metadata: HttpMetadata, environment: Environment = process.env) {
    this.columns = RowCalls.check(metadata).columns;
    this.#task = task;
    this.#metadata = metadata;
    try {
      this.#service = new Service({ task, metadata, environment, keyOf, pace: null, patienceMs: PATIENCE_MS });
    } catch (thrown) {
      throw thrown instanceof RulesError ? task.pauseJob(thrown.message) : thrown;
    }
  }

  /**
   * @param cutOff ends the requests in progress
   * @throws what `callRows` throws, or an error if no access token is available
   */
  async call(rows: readonly InputRow[], receiver: AnswerReceiver, cutOff?: AbortSignal): Promise<void> {
    const task = this.#task;
    const { chunk } = this.#service.plan;
    await this.#service.prepare();
    const ending = endingAfter(task.signal);
    const signal = cutOff === undefined ? ending.signal : AbortSignal.any([ending.signal, cutOff]);
    // Lift the listener limit, since every call in progress listens to this signal.
    setMaxListeners(0, signal);
    const call = async (range: Range) => {
      const parts: Ended<never>[] = [];
      const goesOn = (called: Called) => {
        const outcome = this.#outcomeOf(called, receiver);
        parts.push({ range: called.range, outcome, isRepeated: called.isRepeated });
        const isAnswered = outcome.kind === 'done' || outcome.effect === 'answered';
        return isAnswered && interruptionBy(outcome) === undefined && !task.signal.aborted;
      };
      await this.#service.call(
        { ...range, rows: rows.slice(range.start, range.end) },
        { signal, mayHalve: () => true, goesOn, probes: task.openWindow().isWatched === true },
      );
      return parts;
    };
    // Enough halvings to isolate two rows per chunk, yet few requests if the service fails them all.
    const halvings = 2 * Math.ceil(Math.log2(Math.min(chunk, rows.length))) * Math.ceil(rows.length / chunk);
    const callee = {
      chunk,
      width: this.#metadata.concurrency ?? 1,
      failuresMax: task.attempts > 0 ? halvings : 0,
      call,
    };
    await callRows(callee, rows.length, receiver, task).finally(() => ending.close());
  }

  /** The lines of the first requests, with secrets masked. */
  describe(rows: readonly InputRow[]): readonly string[] {
    return describeCalls(this.#service, { start: 0, end: rows.length, rows });
  }

  #outcomeOf(called: Called, receiver: AnswerReceiver): Outcome<never> {
    if (called.kind === 'done') {
      for (const result of called.results)
        for (let at = result.start; at < result.end; at++) this.#passOn(result, at, receiver);
      return { kind: 'done', result: null };
    }
    // A mistake in the rules pauses the job, but a host that a row names may be one that a secret is not for.
    if (called.thrown instanceof RulesError && ONE_HOST.test(this.#metadata.url))
      return { kind: 'pause', reason: called.thrown.message, effect: 'none' };
    const setback = setbackOf(called, this.#task.signal);
    // `Service` has already halved the failures that one row can cause. Halving any other final failure would get the
    // same answer.
    return setback.kind === 'failed' && setback.isFinal ? { ...setback, effect: 'answered' } : setback;
  }

  /** A path that is missing never gives null, which would erase a column. */
  #passOn({ status, fields, inJson, missing, isNull }: ResultRow, at: number, receiver: AnswerReceiver): void {
    const [values, names] = this.#metadata.result === 'status' ? [[String(status)], this.columns] : [fields, inJson];
    if (missing === null)
      receiver.answered(
        at,
        [Object.fromEntries(this.columns.map((name, index) => [name, values[index] ?? null]))],
        names,
      );
    // Other statuses that count as done have a different body, so a missing path is no error.
    else if (isNull || status >= 300) receiver.answered(at, []);
    else receiver.failed(at, { how: 'reject', error: missing });
  }
}

/** An idempotency key that depends only on the contents of the rows. */
function keyOf(rows: readonly InputRow[]): string {
  const hash = createHash('sha256').update(rows.map((row) => row.object()).join(''));
  return `rows/${hash.digest('hex').slice(0, 32)}`;
}
