/**
 * Service: the calls of one task, from rows to the fields of their answers. The job types `http` and `sql` share it.
 *
 * A chunk may take several requests: as many as `chunkBytes` needs, and two more whenever the service rejects the rows
 * of one.
 */

import { errorText } from '../../src/base/errors.ts';
import { isSuspicious, type Streak, withFailure } from '../../src/base/failures/shared-failures.ts';
import { localRules } from '../../src/base/outbound/addresses.ts';
import type { Answer } from '../../src/base/outbound/exchange.ts';
import type { Environment } from '../../src/base/outbound/proxy.ts';
import { ownSecrets } from '../../src/base/secrets/job-secrets.ts';
import type { Point, Range } from '../../src/base/types.ts';
import { Halving } from '../../src/jobtype/calls/halving.ts';
import type { BundledTask } from '../../src/jobtype/calls/task-window.ts';
import { ACCEPTED_BY } from './answer-rules.ts';
import { answerText, excerptOf, hasInvalidBytes } from './answer-text.ts';
import { AnswerLost, Caller, type CallerOptions, CallFailed, NotSent, STREAM_CURE, STREAMED } from './caller.ts';
import { type Call, type CallContext, CallPlan, type InputRow } from './calls.ts';
import { Credentials } from './credentials.ts';
import { failureInBody, rejectionIn } from './expectation.ts';
import { type Chosen, type Content, contentOf, Fields, NO_CONTENT } from './fields.ts';
import { ONE_HOST } from './hosts.ts';
import { itemsOf, NO_LIST } from './items.ts';
import { answerBytesMax, type HttpMetadata, needsBody } from './metadata.ts';
import { Spending } from './spending.ts';
import { BadRequest } from './template.ts';
import { chosenAction, STATUSES_OF_ROWS } from './verdict.ts';

export interface ServiceOptions
  extends Pick<CallerOptions, 'pace' | 'canDefer' | 'unauthorized' | 'patienceMs'>,
    Pick<CallContext, 'keyOf'> {
  readonly task: BundledTask<unknown>;
  readonly metadata: HttpMetadata;
  readonly environment: Environment;
}

/** Consecutive positions of a task, with their rows if the requests need any. */
export interface Chunk extends Range {
  readonly rows: readonly InputRow[];
}

/** What `result` chooses for a request, or with `each` for a point. */
export interface ResultRow extends Range, Chosen {
  /** True if the item of `each` is null, or is missing where that is allowed. */
  readonly isNull: boolean;
  readonly status: number;
  /** The error status that the item of `each` reports in place of a field of `result`. */
  readonly itemStatus?: number | null;
}

/** The end of one call, or of consecutive rows of it if their items have ended differently. */
export type Called = Part & { readonly isRepeated: boolean };
type Part = { readonly range: Range } & (
  | { readonly kind: 'done'; readonly call: Call; readonly answer: Answer; readonly results: readonly ResultRow[] }
  /** `call` is null if no request was made, or none had an effect before the task had to end. */
  | { readonly kind: 'thrown'; readonly call: Call | null; readonly thrown: unknown }
);

interface ChunkOptions {
  /** Ends the calls at once. */
  readonly signal: AbortSignal;
  /** Whether the two halves of so many points may be sent. */
  readonly mayHalve: (points: number) => boolean;
  /** Whether to watch for a failure that all rows share. If so, the chunk ends after a few such failures. */
  readonly probes: boolean;
  /**
   * Decides whether to call the rest of the chunk. Receives all parts of a completed call, even after returning false.
   */
  readonly goesOn: (called: Called) => boolean;
}

/** In the 207 of a WebDAV query, a 404 only says that a property is absent. */
const READS = ['PROPFIND', 'REPORT', 'SEARCH'];
const MULTI_STATUS_ADVICE = 'with "each" only the rows of such items fail, and with status.207=done none';
const ACCEPTED = 202;

/** What this thread has warned about in its present job, so that not each task repeats it. */
let warned = { job: '', topics: new Set<string>() };

export class Service {
  readonly plan: CallPlan;
  readonly #task: BundledTask<unknown>;
  readonly #metadata: HttpMetadata;
  readonly #credentials: Credentials;
  readonly #caller: Caller;
  readonly #fields: Fields;
  readonly #spending: Spending | null;
  /**
   * Cache of the last parsed answer. One entry suffices, since its verdict, cost and results are read in one event-loop
   * turn.
   */
  #lastParsed: { readonly answer: Answer; readonly content: Content } | null = null;
  readonly #mask = (text: string) => this.#credentials.mask(text);

  /** @throws PolarisError BAD_METADATA */
  constructor({ task, metadata, environment, keyOf, ...calling }: ServiceOptions) {
    const rules = ownSecrets().rules(environment);
    const headers = { ...task.headers(), ...(task.traceparent === null ? {} : { traceparent: task.traceparent }) };
    this.#task = task;
    this.#metadata = metadata;
    this.#credentials = new Credentials(rules, environment);
    this.#fields = new Fields(metadata.result, this.#mask);
    const { job, keptKeys, scattered, isMetered } = task;
    this.plan = new CallPlan(metadata, { job, keptKeys, scattered, headers, keyOf });
    for (const warning of this.plan.warnings) this.#warnOnce(warning);
    const { spend = {} } = metadata;
    const contentOf = (answer: Answer) => this.#parsed(answer);
    const isCounted = isMetered || metadata.spend !== undefined;
    this.#spending = isCounted ? new Spending({ task, spend, contentOf, mask: this.#mask }) : null;
    this.#caller = new Caller({
      // The caller judges whole answers.
      metadata: { ...metadata, expect: this.plan.expectations.ofAnswer },
      take: this.#spending?.take.bind(this.#spending),
      isLimited: isMetered && ONE_HOST.test(metadata.url),
      hasManyHosts: !ONE_HOST.test(metadata.url),
      // A copy, since each request reads the proxy variables, and `process.env` is slow.
      ...{ environment: { ...environment }, delivery: task.delivery, ...calling },
      addresses: localRules(rules.allowed, environment),
      credentials: this.#credentials,
      contentOf,
      mask: this.#mask,
      log: (line) => task.log(line),
      stop: task.signal,
      changedTimeout: task.requestTimeout,
    });
  }

  /** Gets the access tokens that the calls need. @throws PolarisError SERVICE_UNAVAILABLE */
  prepare(): Promise<void> {
    return this.#credentials.prepare(this.plan.secrets, this.#task.signal);
  }

  /** The first request of a chunk, with its secrets masked. @throws BadRequest, RulesError */
  firstCall(chunk: Chunk): Call {
    const { chunkBytes = Number.POSITIVE_INFINITY } = this.#metadata;
    const upTo = (end: Point) => {
      const range = { start: chunk.start, end };
      return this.#credentials.call((secret) => this.plan.call(range, rowsIn(chunk, range), secret));
    };
    const fits = ({ body }: Call) => (body?.length ?? 0) <= chunkBytes;
    const whole = upTo(chunk.end);
    if (fits(whole)) return whole;
    // Find the longest request that fits, so that an attempt that resumes after it cuts the rest in the same places.
    let longest = upTo(chunk.start + 1);
    for (let tooLong = chunk.end; tooLong - longest.end > 1; ) {
      const call = upTo(longest.end + Math.floor((tooLong - longest.end) / 2));
      if (fits(call)) longest = call;
      else tooLong = call.end;
    }
    return longest;
  }

  /** Makes the calls of a chunk one after another, in the order of their points. Never rejects. */
  async call(chunk: Chunk, { signal, mayHalve, goesOn, probes }: ChunkOptions): Promise<void> {
    const halving = new Halving(Number.POSITIVE_INFINITY, probes);
    let streak: Streak | null = null;
    for (let start = chunk.start; start < chunk.end && !(probes && isSuspicious(streak)); ) {
      const next = { start, end: halving.endOf({ start, end: chunk.end }) };
      const parts = await this.#callFirst({ rows: rowsIn(chunk, next), ...next }, signal);
      const called = parts.at(-1)!;
      const { end } = called.range;
      const mayBeOfOneRow = called.kind === 'thrown' && isOfRows(called.thrown) && mayHalve(end - start);
      if (mayBeOfOneRow && halving.halve({ start, end })) continue;
      for (const part of parts) {
        if (part.kind === 'done') halving.succeeded();
        streak = part.kind === 'done' ? null : withFailure(streak, errorText(part.thrown), end - start);
      }
      start = end;
      if (parts.map((part) => goesOn(part)).includes(false)) break;
    }
  }

  /** Called once the task's points are done. @throws an error that pauses the job, if no answer has stated its cost */
  checkCost(): void {
    this.#spending?.checkCost();
  }

  /** Warns about paths of `result` that no answer had. */
  close(): void {
    for (const [column, why] of this.#fields.misses) {
      if (why !== null) this.#warnOnce(`no answer of this task has the path of "result.${column}": ${why}`, column);
    }
  }

  /** Makes the first request of a chunk. Its rows end differently if only some of its items are good. */
  async #callFirst(chunk: Chunk, signal: AbortSignal): Promise<readonly Called[]> {
    let call: Call | null = null;
    let isRepeated = false;
    try {
      call = this.firstCall(chunk);
      const answer = await this.#caller.call(call, signal, () => {
        isRepeated = true;
      });
      return this.#partsOf(call, answer, chunk).map((part) => ({ isRepeated, ...part }));
    } catch (thrown) {
      const range = rangeOf(call ?? chunk);
      if (thrown instanceof NotSent) return [{ kind: 'thrown', range, isRepeated, call: null, thrown: thrown.cause }];
      return [{ kind: 'thrown', range, isRepeated, call, thrown }];
    }
  }

  /** @throws CallFailed */
  #partsOf(call: Call, answer: Answer, chunk: Chunk): readonly Part[] {
    const { each, status: actions } = this.#metadata;
    const { status } = answer;
    const rowOf = (range: Range, content: Content): ResultRow => {
      const { fields, inJson, missing, lacksAll } = this.#fields.of(
        content,
        this.plan.valuesOf(range, rowsIn(chunk, range)),
      );
      const isNull = each !== undefined && content.json === null;
      const itemStatus = each !== undefined && fields.includes(null) ? rejectionIn(content.json ?? null) : null;
      return { start: range.start, end: range.end, status, itemStatus, fields, inJson, missing, lacksAll, isNull };
    };
    let isDamaged: boolean | undefined;
    /** Returns the result, or why it lacks what the answer was to give. */
    const checked = (row: ResultRow): ResultRow | string => {
      if (status === ACCEPTED && row.lacksAll !== undefined && chosenAction(status, actions) === undefined)
        return `its outcome is still open, and it lacks ${row.lacksAll}${ACCEPTED_BY}`;
      if (!row.fields.some((field) => field?.includes('\uFFFD')) || chosenAction(status, actions) !== undefined)
        return row;
      isDamaged ??= hasInvalidBytes(answer, answerBytesMax(this.#metadata));
      return isDamaged ? `"result" would lose bytes that are not text in its character set${ACCEPTED_BY}` : row;
    };
    const but = (why: string) => `${call.url.host} answered ${status}, but ${why}`;
    const failure = (why: string) => new CallFailed(but(why), true, 'accepted');
    const content = needsBody(this.#metadata) ? this.#contentOf(call, answer) : NO_CONTENT;
    const type = answer.headers['content-type'] ?? '';
    if (status < 300 && content.json === undefined && STREAMED.test(type) && hasPaths(this.#metadata))
      throw new AnswerLost(but(`it is streamed as ${type}`), STREAM_CURE);
    const whole = rangeOf(call);
    const isMultiStatus = status === 207 && actions?.['207'] === undefined && !READS.includes(call.method);
    const failed = isMultiStatus && each === undefined ? failureInBody(this.#parsed(answer).text) : null;
    if (failed !== null)
      throw failure(`in its body ${failed}; ${MULTI_STATUS_ADVICE}: ${excerptOf(answer, this.#mask)}`);
    if (each === undefined) {
      const row = checked(rowOf(whole, content));
      if (typeof row === 'string') throw failure(row);
      return [{ kind: 'done', range: whole, call, answer, results: [row] }];
    }
    const reading = { each, metadata: this.#metadata, plan: this.plan, mask: this.#mask, isMultiStatus };
    // Look for items only in a 2xx. Other statuses that count as done, such as 409, have a different body.
    const items =
      status < 300
        ? itemsOf(content, whole, rowsIn(chunk, whole), reading)
        : Array<Content>(call.end - call.start).fill(NO_CONTENT);
    if (typeof items === 'string' && items.startsWith(NO_LIST) && call.end - call.start > 1)
      throw new AnswerLost(but(items), 'correct "each", or say with "when" what such an answer means');
    if (typeof items === 'string') throw failure(items);
    const rows = items.map((item, at) =>
      typeof item === 'string' ? item : checked(rowOf({ start: call.start + at, end: call.start + at + 1 }, item)),
    );
    const parts: Part[] = [];
    for (let from = 0, to = 1; from < rows.length; from = to++) {
      const first = rows[from]!;
      const isBad = typeof first === 'string';
      while (to < rows.length && (isBad ? rows[to] === first : typeof rows[to] !== 'string')) to++;
      const range = { start: call.start + from, end: call.start + to };
      if (isBad) parts.push({ kind: 'thrown', range, call, thrown: failure(first) });
      else parts.push({ kind: 'done', range, call, answer, results: rows.slice(from, to) as readonly ResultRow[] });
    }
    return parts;
  }

  #contentOf(call: Call, answer: Answer): Content {
    const { result, each } = this.#metadata;
    try {
      const known = this.#lastParsed?.answer === answer ? this.#lastParsed.content : undefined;
      const text = known?.text ?? answerText(answer, answerBytesMax(this.#metadata));
      return known ?? (typeof result === 'object' || each !== undefined ? contentOf(text) : { text, json: undefined });
    } catch (thrown) {
      const why = `${call.url.host} answered ${answer.status}, but its body cannot be read (${errorText(thrown)})`;
      throw AnswerLost.of(call, why);
    }
  }

  #parsed(answer: Answer): Content {
    if (this.#lastParsed?.answer === answer) return this.#lastParsed.content;
    try {
      const content = contentOf(answerText(answer, answerBytesMax(this.#metadata)));
      this.#lastParsed = { answer, content };
      return content;
    } catch {
      return NO_CONTENT;
    }
  }

  #warnOnce(warning: string, topic = warning): void {
    const { job } = this.#task;
    if (warned.job !== job) warned = { job, topics: new Set() };
    if (!warned.topics.has(topic)) this.#task.log(`warning: ${warning}`);
    warned.topics.add(topic);
  }
}

/** Whether one row may be the cause, and the request had no effect. */
function isOfRows(thrown: unknown): boolean {
  if (!(thrown instanceof CallFailed)) return thrown instanceof BadRequest;
  return thrown.isFinal && thrown.effect === 'none' && STATUSES_OF_ROWS.includes(thrown.status ?? 0);
}

function hasPaths({ each, result }: HttpMetadata): boolean {
  return (
    each !== undefined || (typeof result === 'object' && Object.values(result).some((path) => !path.includes('{')))
  );
}

function rangeOf({ start, end }: Range): Range {
  return { start, end };
}

export function rowsIn(chunk: Chunk, { start, end }: Range): readonly InputRow[] {
  return chunk.rows.slice(start - chunk.start, end - chunk.start);
}

/** Pieces of `size` points that end at its multiples. */
export function* cut({ start, end }: Range, size: number): Generator<Range> {
  for (let from = start; from < end; ) {
    const to = Math.min(end, (Math.floor(from / size) + 1) * size);
    yield { start: from, end: to };
    from = to;
  }
}
