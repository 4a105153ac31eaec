/**
 * Concurrent dataset clients: they put, read and drop a few datasets through any node, and record requests and answers
 * as a history that is checked for linearizability (test/sim/register-history.ts).
 *
 * Content identifies its put: it has as many rows as the number of the put, and each row contains that number.
 */
import { tableFromArrays, tableFromIPC, tableToIPC } from 'apache-arrow';
import type { LocalCluster } from '../../chaos/cluster.ts';
import { must } from '../../src/base/assert.ts';
import type { ErrorCode } from '../../src/base/errors.ts';
import type { Prng } from '../../src/base/prng.ts';
import type { DatasetJson } from '../../src/protocol/api/datasets.ts';
import type {
  RegisterAnswer,
  RegisterHistories,
  RegisterOperation,
  RegisterQuestion,
} from '../sim/register-history.ts';

export const STREAM = 'application/vnd.apache.arrow.stream';
/** A paused node accepts connections and never answers: for requests that are sent again. */
export const PAUSED_MS = 2_000;
/** Far longer than any answer takes. */
const ANSWER_MS = 120_000;
/** Between a refused request and the next one. */
const RETRY_MS = 20;
/** After these errors the dataset is certainly unchanged. */
const UNCHANGED: ReadonlySet<string> = new Set<ErrorCode | 'ECONNREFUSED'>([
  'ECONNREFUSED',
  'NO_LEADER',
  'TOO_FEW_COPIES',
  'BLOB_CONDEMNED',
]);

/** Status and body, or the code of the error. */
export interface Reply {
  readonly status: number;
  readonly code: string;
  readonly headers: Headers;
  readonly bytes: Uint8Array;
}

export async function ask(url: string, init: RequestInit = {}, answerMs = ANSWER_MS): Promise<Reply> {
  try {
    const response = await fetch(url, { ...init, signal: AbortSignal.timeout(answerMs) });
    const bytes = new Uint8Array(await response.arrayBuffer());
    const isProblem = response.headers.get('content-type')?.startsWith('application/problem+json') ?? false;
    const code = isProblem ? (JSON.parse(new TextDecoder().decode(bytes)) as { code: string }).code : '';
    return { status: response.status, code, headers: response.headers, bytes };
  } catch (cause) {
    const { code } = ((cause as Error).cause ?? {}) as { readonly code?: string };
    return { status: 0, code: code ?? 'BROKEN', headers: new Headers(), bytes: new Uint8Array() };
  }
}

/** A table with `count` rows, each of which contains `count`. */
export function contentOf(count: number): Uint8Array<ArrayBuffer> {
  const text = Array.from({ length: count }, (_, at) => `row ${at} of ${count}`);
  return new Uint8Array(tableToIPC(tableFromArrays({ count: Int32Array.from(text, () => count), text }), 'stream'));
}

/** Checks each row and returns the number of rows. */
export function countOf(bytes: Uint8Array): number {
  const table = tableFromIPC(bytes);
  const rows = table.toArray() as { readonly count: number; readonly text: string }[];
  for (const [at, { count, text }] of rows.entries()) {
    if (count !== rows.length || text !== `row ${at} of ${rows.length}`) {
      throw new Error(`row ${at} of ${rows.length} is: ${text}, ${count}`);
    }
  }
  return rows.length;
}

export function putDataset(
  url: string,
  name: string,
  count: number,
  { headers = {}, answerMs = ANSWER_MS } = {},
): Promise<Reply> {
  const init = { method: 'PUT', headers: { 'content-type': STREAM, ...headers }, body: contentOf(count) };
  return ask(`${url}/v1/datasets/${name}`, init, answerMs);
}

export interface DatasetClientOptions {
  readonly cluster: LocalCluster;
  readonly names: readonly string[];
  readonly histories: RegisterHistories;
  readonly prng: Prng;
  /** Returns a new number for each put. */
  readonly nextCount: () => number;
}

export class DatasetClient {
  readonly #options: DatasetClientOptions;
  readonly #versions = new Map<string, number>();
  #stopped = false;
  #done: Promise<void> = Promise.resolve();
  /** Answered puts and drops, including conflicts. */
  writesAnswered = 0;
  operationCount = 0;
  /** Puts that were answered with the content of another one. */
  wrongAnswers = 0;

  constructor(options: DatasetClientOptions) {
    this.#options = options;
  }

  start(): void {
    this.#done = this.#run();
  }

  /** Resolves when the last request has ended. */
  stop(): Promise<void> {
    this.#stopped = true;
    return this.#done;
  }

  /** One linearizable read through a node. */
  async read(node: string, name: string): Promise<boolean> {
    const reply = await this.#ask(name, { kind: 'read' }, () => ask(this.#url(node, name), {}, PAUSED_MS));
    return reply.status === 200 || reply.status === 404;
  }

  async #run(): Promise<void> {
    const { cluster, prng, names } = this.#options;
    while (!this.#stopped) {
      const node = must(cluster.ids[prng.integer(0, cluster.ids.length)], 'a node');
      const name = must(names[prng.integer(0, names.length)], 'a name');
      const random = prng.next();
      const isAnswered = random < 0.5 ? await this.read(node, name) : await this.#write(node, name, random < 0.92);
      this.operationCount += 1;
      if (isAnswered && random >= 0.5) this.writesAnswered += 1;
      if (!isAnswered) await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }

  async #write(node: string, name: string, isPut: boolean): Promise<boolean> {
    const { prng, nextCount } = this.#options;
    const expected = prng.chance(0.5) ? (this.#versions.get(name) ?? 0) : null;
    const headers = conditionOf(expected);
    if (!isPut) {
      const question = { kind: 'drop', expected } as const;
      const reply = await this.#ask(name, question, () =>
        ask(this.#url(node, name), { method: 'DELETE', headers }, PAUSED_MS),
      );
      return reply.status === 200 || reply.status === 404 || reply.code === 'DATASET_CONFLICT';
    }
    const count = nextCount();
    const question = { kind: 'put', value: String(count), expected } as const;
    const put = () => putDataset(this.#options.cluster.url(node), name, count, { headers, answerMs: PAUSED_MS });
    const reply = await this.#ask(name, question, put);
    return reply.status === 200 || reply.code === 'DATASET_CONFLICT';
  }

  async #ask(name: string, question: RegisterQuestion, run: () => Promise<Reply>): Promise<Reply> {
    const { histories } = this.#options;
    const operation = histories.asked(name, question, performance.now());
    const reply = await run();
    this.#settle(name, operation, reply);
    return reply;
  }

  /**
   * Completes the operation in the history, leaves it open if its outcome is unknown, or removes it if it had no
   * effect.
   */
  #settle(name: string, operation: RegisterOperation, reply: Reply): void {
    const { histories } = this.#options;
    const answer = this.#answerOf(operation.question, reply);
    if (answer !== null) histories.answered(operation, answer, performance.now());
    else if (operation.question.kind === 'read' || UNCHANGED.has(reply.code)) histories.dropped(name, operation);
    if (answer?.kind === 'put') this.#versions.set(name, answer.version);
    if (answer?.kind === 'content') this.#versions.set(name, answer.content?.version ?? 0);
  }

  #answerOf(question: RegisterQuestion, { status, code, headers, bytes }: Reply): RegisterAnswer | null {
    if (code === 'DATASET_CONFLICT') return { kind: 'conflict' };
    if (question.kind === 'read') {
      if (status === 404) return { kind: 'content', content: null };
      if (status !== 200) return null;
      return { kind: 'content', content: { version: versionOf(headers), value: String(countOf(bytes)) } };
    }
    if (question.kind === 'drop') {
      if (status === 404) return { kind: 'not-found' };
      return status === 200 ? { kind: 'done' } : null;
    }
    if (status !== 200) return null;
    const { handle } = JSON.parse(new TextDecoder().decode(bytes)) as DatasetJson;
    if (question.kind === 'put' && String(handle.rows) === question.value) {
      return { kind: 'put', version: versionOf(headers) };
    }
    this.wrongAnswers += 1;
    return null;
  }

  #url(node: string, name: string): string {
    return `${this.#options.cluster.url(node)}/v1/datasets/${name}`;
  }
}

/** The ETag is the version. */
export function versionOf(headers: Headers): number {
  return Number(JSON.parse(headers.get('etag') ?? '""'));
}

function conditionOf(expected: number | null): Record<string, string> {
  if (expected === null) return {};
  return expected === 0 ? { 'if-none-match': '*' } : { 'if-match': `"${expected}"` };
}
