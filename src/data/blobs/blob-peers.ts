/**
 * Blob peers: transfers blobs between nodes over HTTP.
 *
 * Bulk bytes travel as plain HTTP under `/data`, one blob per request, never on the sockets that carry heartbeats and
 * log entries. TCP back-pressure applies at every hop, so a slow reader slows its sender.
 *
 * Invariant: bytes from a peer are untrusted. The receiver checks each piece against the digests, and the digests
 * against the hash that the log names.
 */

import { Agent, type ClientRequest, type IncomingMessage, request as sendRequest } from 'node:http';
import { splitAddress } from '../../base/address.ts';
import { ERRORS, type ErrorCode, errorText, PolarisError } from '../../base/errors.ts';
import { type BlobHash, isBlobHash } from '../../base/handle.ts';
import { readAll } from '../../base/read-all.ts';
import type { PeerTransport } from '../../base/tls/peer-tls.ts';
import type { Address, ClusterId, LogIndex } from '../../base/types.ts';
import { MIB } from '../../base/units.ts';
import { sendChunks } from '../send-chunks.ts';
import { decodePack, encodePack, type SmallBlob } from './small/pack.ts';
import type { BlobStat, ByteRange } from './store/blob-store.ts';

/** A transfer between two nodes that makes no progress for this long is aborted. Twice the default session TTL. */
export const BLOB_IDLE_TIMEOUT_MS = 10_000;
/** Connections for blobs from one node to another: a few transfers and the requests about them. */
export const BLOB_SOCKETS_MAX = 8;
/**
 * Connections to one node for content that arrives at the pace of a client: as many as a node accepts tables at a time, so that
 * slow clients delay no one else.
 */
export const UPLOAD_SOCKETS_MAX = 64;
/** Longest response that is buffered in memory. The digests of a blob of BLOB_BYTES_MAX take 2 MiB. */
export const BLOB_ANSWER_BYTES_MAX = 4 * MIB;

/** Blobs that one request asks about: 270 KB of JSON. */
export const HASHES_PER_QUESTION_MAX = 4_096;

/** A node that takes longer to send a pack is skipped, so that it does not delay the fetches from the others. */
const FETCH_PACK_MS = 2_000;

export const CLUSTER_HEADER = 'polaris-cluster';
export const STAMP_HEADER = 'polaris-stamp';
export const BYTES_HEADER = 'polaris-bytes';

/** A blob that is on enough disks for the log to refer to it. */
export interface StoredBlob {
  readonly hash: BlobHash;
  readonly bytes: number;
  /** Smallest stamp of the copies that were counted. */
  readonly stamp: LogIndex;
}

/** Requests about blobs from one node to another. Each call fails with a PolarisError, usually UNREACHABLE. A source may lend its chunks. */
export interface BlobPeers {
  /** Null when the peer has no copy. */
  stat(peer: Address, hash: BlobHash): Promise<BlobStat | null>;
  /** Raises the stamp of the peer's copy to the peer's applied index, and returns it; null when it has no copy. */
  restamp(peer: Address, hash: BlobHash): Promise<LogIndex | null>;
  /** Sends the content. Resolves with the stamp of the new copy once that copy is durable. */
  push(peer: Address, hash: BlobHash, source: AsyncIterable<Uint8Array>): Promise<LogIndex>;
  /** Sends content whose hash is not known yet. Resolves once the copy is durable. Nodes of version 1 answer NOT_FOUND. */
  copy(peer: Address, source: AsyncIterable<Uint8Array>, maxBytes: number): Promise<StoredBlob>;
  /** Sends small blobs in one request. Resolves with the smallest stamp once all copies are durable. As `copy` for older nodes. */
  pack(peer: Address, blobs: readonly SmallBlob[]): Promise<LogIndex>;
  /** Returns the requested small blobs that the peer has and that fit into a pack, unverified. Older builds answer NOT_FOUND. */
  fetchPack(peer: Address, hashes: readonly BlobHash[]): Promise<readonly SmallBlob[]>;
  /** Has the peer store the content and replicate it to as many voters as are required. */
  store(peer: Address, source: AsyncIterable<Uint8Array>, maxBytes: number): Promise<StoredBlob>;
  /** The digests of all pieces, unverified. */
  digests(peer: Address, hash: BlobHash): Promise<Uint8Array>;
  /** The content, unverified. */
  read(peer: Address, hash: BlobHash, range: ByteRange): AsyncIterable<Uint8Array>;
  /** Asks the leader to condemn blobs that nothing refers to. */
  condemn(leader: Address, hashes: readonly BlobHash[]): Promise<void>;
  /** Number of referenced blobs of which the peer has no copy yet. */
  lacking(peer: Address): Promise<number>;
  /** Those of the blobs of which the peer has no copy; with `fetches`, after it has tried to get them. Older builds answer NOT_FOUND. */
  lackingOf(peer: Address, hashes: readonly BlobHash[], fetches: boolean): Promise<readonly BlobHash[]>;
  close(): void;
}

interface PeerRequest {
  readonly method: 'GET' | 'HEAD' | 'PUT' | 'POST';
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: AsyncIterable<Uint8Array> | Uint8Array;
  readonly idleMs?: number;
  readonly signal?: AbortSignal;
}

/** @param uploadIdleMs how long a peer may be silent while it stores an upload */
export function createBlobPeers(
  findClusterId: () => ClusterId | null,
  tls: PeerTransport | null = null,
  uploadIdleMs = BLOB_IDLE_TIMEOUT_MS,
): BlobPeers {
  // It never changes, and to find it takes as long as the rest of a small request.
  let known: ClusterId | null = null;
  const clusterId = (): ClusterId | null => {
    known ??= findClusterId();
    return known;
  };
  const agentFor = (maxSockets: number): Agent => {
    const options = { keepAlive: true, maxSockets, scheduling: 'lifo' } as const;
    return tls === null ? new Agent(options) : tls.agent(options);
  };
  const [agent, uploads, packs] = [agentFor(BLOB_SOCKETS_MAX), agentFor(UPLOAD_SOCKETS_MAX), agentFor(1)];
  const send = (peer: Address, question: PeerRequest, through = agent) =>
    sendToPeer({ agent: through, clusterId: clusterId(), tls }, peer, question);
  const post = async (peer: Address, path: string, body: AsyncIterable<Uint8Array>): Promise<StoredBlob> => {
    const headers = { 'content-type': 'application/octet-stream' };
    const kept = await jsonOf(
      peer,
      await send(peer, { method: 'POST', path, headers, body, idleMs: uploadIdleMs }, uploads),
    );
    return { hash: hashIn(kept), bytes: numberOf(kept, 'bytes'), stamp: numberOf(kept, 'stamp') };
  };
  return {
    async stat(peer, hash) {
      const answer = await send(peer, { method: 'HEAD', path: pathOf(hash) });
      answer.resume();
      if (answer.statusCode === 404) return null;
      if (answer.statusCode !== 200) throw failed(peer, `answered ${answer.statusCode} to HEAD of blob ${hash}`);
      return { bytes: numberIn(answer, BYTES_HEADER), stamp: numberIn(answer, STAMP_HEADER) };
    },
    async restamp(peer, hash) {
      const answer = await send(peer, { method: 'POST', path: `${pathOf(hash)}/stamp` });
      if (answer.statusCode === 404) {
        answer.resume();
        return null;
      }
      return numberOf(await jsonOf(peer, answer), 'stamp');
    },
    async push(peer, hash, source) {
      const headers = { 'content-type': 'application/octet-stream' };
      const answer = await send(peer, { method: 'PUT', path: pathOf(hash), headers, body: source });
      return numberOf(await jsonOf(peer, answer), 'stamp');
    },
    copy: (peer, source, maxBytes) => post(peer, `/data/copies?max=${maxBytes}`, source),
    async pack(peer, blobs) {
      const headers = { 'content-type': 'application/octet-stream' };
      const answer = await send(peer, { method: 'POST', path: '/data/packs', headers, body: encodePack(blobs) }, packs);
      return numberOf(await jsonOf(peer, answer), 'stamp');
    },
    async fetchPack(peer, hashes) {
      const body = Buffer.from(JSON.stringify({ hashes }));
      const headers = { 'content-type': 'application/json' };
      const signal = AbortSignal.timeout(FETCH_PACK_MS);
      const answer = await send(peer, { method: 'POST', path: '/data/packs/fetch', headers, body, signal });
      return decodePack(await bytesOf(await expectOk(peer, answer)));
    },
    store: (peer, source, maxBytes) => post(peer, `/data/blobs?max=${maxBytes}`, source),
    async digests(peer, hash) {
      return bytesOf(await expectOk(peer, await send(peer, { method: 'GET', path: `${pathOf(hash)}/digests` })));
    },
    async *read(peer, hash, { start, end }) {
      const path = `${pathOf(hash)}?start=${start}&end=${end}`;
      yield* await expectOk(peer, await send(peer, { method: 'GET', path }));
    },
    async condemn(leader, hashes) {
      const body = Buffer.from(JSON.stringify({ hashes }));
      const headers = { 'content-type': 'application/json' };
      const answer = await send(leader, { method: 'POST', path: '/data/condemn', headers, body });
      await jsonOf(leader, answer);
    },
    async lacking(peer) {
      return numberOf(await jsonOf(peer, await send(peer, { method: 'GET', path: '/data/standing' })), 'lacking');
    },
    async lackingOf(peer, hashes, fetches) {
      const body = Buffer.from(JSON.stringify({ hashes, fetches }));
      const headers = { 'content-type': 'application/json' };
      const lacking = await jsonOf(peer, await send(peer, { method: 'POST', path: '/data/lacking', headers, body }));
      if (Array.isArray(lacking)) return lacking.map((hash) => hashIn({ hash }));
      throw new PolarisError('BAD_FRAME', "a peer's answer is not a list of hashes");
    },
    close: () => {
      for (const each of [agent, uploads, packs]) each.destroy();
    },
  };
}

function pathOf(hash: BlobHash): string {
  return `/data/blobs/${hash}`;
}

interface Sender {
  readonly agent: Agent;
  readonly clusterId: ClusterId | null;
  readonly tls: PeerTransport | null;
}

/** Sends the request and resolves with the response as soon as its head has arrived. */
async function sendToPeer(
  { agent, clusterId, tls }: Sender,
  peer: Address,
  { method, path, headers = {}, body, idleMs = BLOB_IDLE_TIMEOUT_MS, signal }: PeerRequest,
): Promise<IncomingMessage> {
  const target = splitAddress(peer);
  if (target === null) throw failed(peer, 'not an address');
  const own = clusterId === null ? {} : { [CLUSTER_HEADER]: clusterId };
  const isWhole = body === undefined ? method !== 'GET' && method !== 'HEAD' : body instanceof Uint8Array;
  const length = isWhole ? { 'content-length': String(body instanceof Uint8Array ? body.length : 0) } : {};
  const request = sendRequest({ ...target, agent, method, path, signal, headers: { ...headers, ...own, ...length } });
  request.setTimeout(idleMs, () => request.destroy(new Error(`no data for ${idleMs} ms`)));
  const answered = answerTo(request);
  // The peer may refuse a body before it is complete, so the response is awaited while the body is sent.
  answered.catch(() => {});
  const proving = tls?.prove(request) ?? null;
  if (proving !== null) await proving;
  try {
    if (body === undefined || body instanceof Uint8Array) request.end(body);
    else await Promise.race([sendBody(request, body), answered]);
    const answer = await answered;
    // Answered before the body was complete: the peer refused it and does not read the rest.
    if (!request.writableEnded) answer.once('close', () => request.destroy());
    return answer;
  } catch (cause) {
    request.destroy();
    if (cause instanceof PolarisError) throw cause;
    throw failed(peer, errorText(cause), cause);
  }
}

/** Rethrows errors of the source. A closed connection is reported by the response promise instead. */
async function sendBody(request: ClientRequest, body: AsyncIterable<Uint8Array>): Promise<void> {
  await sendChunks(request, body).catch((cause: unknown) => {
    if (cause instanceof PolarisError) throw cause;
  });
}

function answerTo(request: ClientRequest): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    request.once('response', resolve);
    request.on('error', reject);
  });
}

async function expectOk(peer: Address, answer: IncomingMessage): Promise<IncomingMessage> {
  if (answer.statusCode !== undefined && answer.statusCode < 300) return answer;
  throw problemIn(peer, await bytesOf(answer), answer.statusCode ?? 0);
}

async function jsonOf(peer: Address, answer: IncomingMessage): Promise<unknown> {
  const bytes = await bytesOf(await expectOk(peer, answer));
  try {
    return JSON.parse(bytes.toString());
  } catch (cause) {
    throw failed(peer, 'answered with a body that is not JSON', cause);
  }
}

function bytesOf(answer: IncomingMessage): Promise<Buffer> {
  return readAll(answer, BLOB_ANSWER_BYTES_MAX, () => {
    answer.destroy();
    return new PolarisError('BAD_FRAME', `a peer answered with more than ${BLOB_ANSWER_BYTES_MAX} bytes`);
  });
}

/** The error that the peer reported, or UNREACHABLE when the body is not a problem document of a node. */
function problemIn(peer: Address, bytes: Buffer, status: number): PolarisError {
  try {
    const { code, detail } = JSON.parse(bytes.toString()) as { readonly code?: string; readonly detail?: string };
    if (code !== undefined && code in ERRORS) return new PolarisError(code as ErrorCode, `${peer}: ${detail}`);
  } catch {
    // Not a Polaris node: only the status can be reported.
  }
  return failed(peer, `answered ${status}`);
}

function numberOf(value: unknown, name: string): number {
  const number = (value as Readonly<Record<string, unknown>> | null)?.[name];
  if (typeof number === 'number' && Number.isSafeInteger(number) && number >= 0) return number;
  throw new PolarisError('BAD_FRAME', `a peer's answer has no ${name}`);
}

function hashIn(value: unknown): BlobHash {
  const { hash } = (value ?? {}) as { readonly hash?: unknown };
  if (typeof hash === 'string' && isBlobHash(hash)) return hash;
  throw new PolarisError('BAD_FRAME', "a peer's answer has no hash");
}

function numberIn(answer: IncomingMessage, header: string): number {
  return numberOf({ [header]: Number(answer.headers[header] ?? Number.NaN) }, header);
}

function failed(peer: Address, detail: string, cause?: unknown): PolarisError {
  return new PolarisError('UNREACHABLE', `${peer}: ${detail}`, { cause });
}
