/**
 * RunnerConnection: sends each request of a runner to a single node. It prefers the leader, if the runner has its URL
 * and it responds.
 *
 * Requests are not repeated here, unlike those of PolarisClient: their content (leases and cursors) changes, and the
 * time of sending decides how long tasks may run. Their timeouts follow from the session's TTL and end the wait for a
 * silent node. They make no probes, which would add connections when the leader is overloaded.
 */

import { append } from '../../base/collections/maps.ts';
import { PolarisError } from '../../base/errors.ts';
import { CLIENT_TRY_MS, EXTENDED_TTL_MS_MAX, SLOTS_MAX } from '../../base/limits.ts';
import { ORIGINS_HEADER, ORIGINS_HEADER_LENGTH_MAX } from '../../base/tables/row-origins.ts';
import { MEDIA_TYPES, SHOWN_AS_VALUES } from '../../protocol/api/media-types.ts';
import {
  INLINE_HEADER,
  KNOWN_NODES_HEADER,
  LEADER_HEADER,
  type OutputTicket,
  type ReportsJson,
  type RunnerJson,
} from '../../protocol/api/tasks.ts';
import { asPolarisError, errorIn, type Tried } from '../transport/answers.ts';
import { download } from '../transport/download.ts';
import { type Access, type Endpoint, endpointsOf } from '../transport/endpoint.ts';
import { ask, askJson, bodiesOf, jsonIn } from '../transport/exchange.ts';
import { Upload } from '../transport/upload.ts';
import type { RunnerCall, TaskAnswer } from './runner-protocol.ts';

type Request = Pick<RunnerCall, 'path' | 'body' | 'timeoutMs'>;

/** A report that is queued until the end of this event loop turn. */
interface Waiting extends Parts {
  readonly request: Request;
  readonly resolve: (answer: TaskAnswer) => void;
  readonly reject: (error: unknown) => void;
}

/** A report, split up for a batch request. */
interface Parts {
  /** What the reports of a session have in common. */
  readonly sender: object;
  readonly report: object;
}

/**
 * Idle timeout of connections. It exceeds the longest request interval, because a new connection costs the leader more
 * than a request.
 */
const IDLE_MS = EXTENDED_TTL_MS_MAX / 3;

/** Back-off during which a failing leader is reached through other nodes, since the runner may have no route to it. */
const DETOUR_MS_MIN = 2_000;
const DETOUR_MS_MAX = 300_000;
const DETOUR_GROWTH = 4;

export class RunnerConnection {
  readonly #nodes: readonly Endpoint[];
  /** Index of the node that gets the next request. */
  #preferred = 0;
  /** The back-off of each node whose last request failed, by node index. */
  readonly #detours = new Map<number, { readonly since: number; readonly ms: number }>();
  /** No request has been answered since the last one that failed. */
  #isSearching = false;
  readonly #waiting: Waiting[] = [];

  constructor(urls: readonly string[], access: Access = {}) {
    if (urls.length === 0) throw new PolarisError('USAGE', 'a runner needs at least one url');
    this.#nodes = endpointsOf(urls, access);
  }

  /** @throws PolarisError; after one that may be retried, the next request goes to another node. */
  ask<T = RunnerJson>(request: Request, signal?: AbortSignal): Promise<T> {
    return this.#atOne(signal, (node) => this.#try<T>(node, request, signal));
  }

  /** Like `ask`, but reports of one event loop turn share a request, and the leader commits them together. */
  report(request: Request): Promise<TaskAnswer> {
    return new Promise((resolve, reject) => {
      if (this.#waiting.length === 0) setImmediate(() => this.#sendReports());
      this.#waiting.push({ request, ...partsOf(request), resolve, reject });
    });
  }

  #sendReports(): void {
    const bySession = new Map<string, Waiting[]>();
    for (const one of this.#waiting.splice(0)) append(bySession, JSON.stringify(one.sender), one);
    for (const session of bySession.values()) {
      for (const reports of bodiesOf(session, SLOTS_MAX, ({ report }) => report)) {
        const [first] = reports;
        if (reports.length > 1) void this.#sendTogether(reports);
        else if (first !== undefined) this.ask(first.request).then(first.resolve, first.reject);
      }
    }
  }

  async #sendTogether(reports: readonly Waiting[]): Promise<void> {
    const timeoutMs = Math.max(...reports.map(({ request }) => request.timeoutMs));
    const body = { ...reports[0]?.sender, reports: reports.map(({ report }) => report) };
    try {
      const question = { method: 'POST', path: '/v1/tasks/reports', body };
      const answer = await this.#atOne(undefined, async (node) =>
        resultOf(await askJson<ReportsJson>(node, question, { timeoutMs, probes: false })),
      );
      settle(reports, answer);
    } catch (thrown) {
      for (const { reject } of reports) reject(thrown);
    }
  }

  /** Uploads to one node. @throws PolarisError as `ask` */
  send(
    path: string,
    source: () => AsyncIterable<Uint8Array>,
    signal: AbortSignal,
    origins = '',
  ): Promise<OutputTicket> {
    const fits = origins !== '' && origins.length <= ORIGINS_HEADER_LENGTH_MAX;
    // A checkpoint, which has no origins, must be stored as a blob and not inline.
    const headers = {
      'content-type': MEDIA_TYPES.arrow,
      [INLINE_HEADER]: String(origins !== ''),
      ...(fits && { [ORIGINS_HEADER]: origins }),
    };
    const upload = new Upload(source, { method: 'POST', path: `/v1/tasks/${path}`, headers, signal });
    return this.#atOne(signal, async (node) => resultOf(await upload.send<OutputTicket>(node, CLIENT_TRY_MS)));
  }

  /** Downloads from one node. @throws PolarisError as `ask`, also while the bytes are read */
  read(path: string, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> {
    // As on a node, the task itself makes plain values or Arrow's views of the rows.
    const accept = `${MEDIA_TYPES.arrow}; shown-as=${SHOWN_AS_VALUES}`;
    const wanted = { path: `/v1/tasks/${path}`, headers: { accept }, signal };
    return this.#atOne(signal, async (node) => {
      const content = resultOf(await download(node, CLIENT_TRY_MS, wanted, () => ({})));
      if (content === null) throw new PolarisError('INTERNAL', 'a download without a condition cannot be unchanged');
      return content.body;
    });
  }

  async #atOne<T>(signal: AbortSignal | undefined, tryIt: (node: Endpoint) => Promise<T>): Promise<T> {
    const at = this.#preferred;
    try {
      const result = await tryIt(this.#nodes[at] as Endpoint);
      this.#detours.delete(at);
      return result;
    } catch (thrown) {
      signal?.throwIfAborted();
      const error = asPolarisError(thrown);
      // If several requests fail together, only the first one selects the next node.
      if (error.row.retry && at === this.#preferred) this.#avoid(at, error);
      throw error;
    }
  }

  /** @param mayRedirect a follower may name the leader instead of forwarding the request, which is then sent there */
  async #try<T>(
    node: Endpoint,
    request: Request,
    signal: AbortSignal | undefined,
    mayRedirect = this.#isSearching,
  ): Promise<T> {
    const { path, body, timeoutMs } = request;
    const sentAt = performance.now();
    const headers = mayRedirect ? { [KNOWN_NODES_HEADER]: this.#reachable.map(addressOf).join() } : undefined;
    const answer = resultOf(
      await ask(
        node,
        { method: 'POST', path: `/v1/tasks/${path}`, headers, body },
        { timeoutMs, signal, idleMs: IDLE_MS, probes: false },
      ),
    );
    const json = jsonIn<T>(answer, node);
    const named = answer.headers[LEADER_HEADER];
    const leader = named === undefined ? undefined : this.#reachable.find((one) => addressOf(one) === named);
    const isRedirected = mayRedirect && !json.ok && json.error.code === 'NO_LEADER';
    if (leader !== undefined && (json.ok || isRedirected)) this.#preferred = this.#nodes.indexOf(leader);
    if (json.ok) this.#isSearching = false;
    if (leader === undefined || !isRedirected) return resultOf(json);
    const leftMs = Math.max(1, Math.ceil(timeoutMs - (performance.now() - sentAt)));
    return this.#atOne(signal, () => this.#try<T>(leader, { ...request, timeoutMs: leftMs }, signal, false));
  }

  #avoid(at: number, { code }: PolarisError): void {
    const ms = Math.min(DETOUR_MS_MAX, Math.max(DETOUR_MS_MIN, DETOUR_GROWTH * (this.#detours.get(at)?.ms ?? 0)));
    // Do not back off from a node that awaits an election: it is reachable, and may win.
    if (code !== 'NO_LEADER') this.#detours.set(at, { since: performance.now(), ms });
    this.#preferred = (at + 1) % this.#nodes.length;
    this.#isSearching = true;
  }

  get #reachable(): readonly Endpoint[] {
    return this.#nodes.filter((_, at) => {
      const { since = 0, ms = 0 } = this.#detours.get(at) ?? {};
      return performance.now() >= since + ms;
    });
  }
}

function addressOf({ url }: Endpoint): string {
  return url.slice(url.indexOf('//') + 2);
}

/** Splits a report for a batch request. The list of leases is omitted, since claims carry it. */
function partsOf({ path, body }: Request): Parts {
  const { worker, instance, session, draining, epochs: _epochs, ...fields } = body as Readonly<Record<string, unknown>>;
  const [epoch, kind] = path.split('/');
  return { sender: { worker, instance, session, draining }, report: { kind, epoch: Number(epoch), ...fields } };
}

function settle(reports: readonly Waiting[], { results, release, shrink, drain, changed = [] }: ReportsJson): void {
  // Give the instructions to the first successful report only, so that they are executed once.
  let instructions: Pick<ReportsJson, 'release' | 'shrink'> = { release, shrink };
  for (const [at, { resolve, reject }] of reports.entries()) {
    const { task = null, problem = null } = results[at] ?? {};
    if (problem !== null) {
      reject(errorIn(problem, problem.status, 'the leader'));
      continue;
    }
    resolve({ task, tasks: [], stop: [], drain, changed, ...instructions });
    instructions = { release: [], shrink: [] };
  }
}

/** @throws PolarisError */
function resultOf<T>(tried: Tried<T>): T {
  if (tried.ok) return tried.value;
  throw tried.error;
}
