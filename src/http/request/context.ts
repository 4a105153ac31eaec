/**
 * What the handlers of routes get from their node.
 */
import type { IncomingMessage } from 'node:http';
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { PolarisError } from '../../base/errors.ts';
import type { Logger } from '../../base/logging/logger.ts';
import type { Prng } from '../../base/prng.ts';
import type { PeerTls } from '../../base/tls/peer-tls.ts';
import type { BlobReconciler } from '../../data/blobs/blob-reconciler.ts';
import type { ReplicatedBlobStore } from '../../data/blobs/replicated-blob-store.ts';
import type { BlobStore } from '../../data/blobs/store/blob-store.ts';
import type { PieceCache } from '../../data/blobs/store/piece-cache.ts';
import type { PeerSender } from '../../data/peer-request.ts';
import type { TableLimits } from '../../data/table-limits.ts';
import type { NodeApi } from '../../protocol/interfaces/node-api.ts';
import type { NodeAccounts } from '../../protocol/wire/peers.ts';
import type { DiskWatch } from '../../raft/store/disk-watch.ts';
import type { Planner } from '../../worker/jobhost/masters/master-planner.ts';
import type { LiveState } from '../live/live-state.ts';
import { type LeaderAgents, leaderAgents } from './leader-agents.ts';

export interface HttpContext {
  readonly api: NodeApi;
  /** The namespace of the requests. The node's own requests use `default`. */
  readonly namespace: string;
  readonly log: Logger;
  /** What this node sees happen. Absent on a node without a state, and in tests. */
  readonly live?: LiveState;
  /** Generates the ids of jobs that are submitted without one. */
  readonly prng: Prng;
  /** Runs Masters that check and plan jobs. Without it, the leader plans. */
  readonly planner?: Planner;
  /** Null or absent if the node does not use TLS. */
  readonly tls?: PeerTls | null;
  /** Whether only this machine reaches the node. Without access tokens, it then checks the host of each request. */
  readonly isLocal?: boolean;
  /** True if workers push what their tasks print to this node, and cannot be asked for it. */
  readonly hasAllOutput?: boolean;
  /** If set, the node is that of a local run, and answers only requests that have this secret. */
  readonly ownerSecret?: string | undefined;
  /** Absent if the node trusts all accounts of its machine, or has other means to keep them out. */
  readonly accounts?: AccountGate | undefined;
  /** Further names of the node, in lower case. */
  readonly allowedHosts?: readonly string[];
  /** HTTP agents for requests to other nodes. The default agents use no TLS. */
  readonly agents?: LeaderAgents;
  /** Absent in tests without data. */
  readonly data?: DataPlane;
  /** Returns the node with the previous job while a command compares rows. Each run of a folder has its own node. */
  readonly earlierNode?: (() => EarlierNode | null) | undefined;
  /** Stores `ID.result` of another run of the folder as a dataset of that name. Returns false if no run has the job. */
  readonly importResult?: ((name: string) => Promise<boolean>) | undefined;
}

/** Keeps the other accounts of the machine out (access/account-gate.ts). */
export interface AccountGate extends NodeAccounts {
  /** Whether requests prove their account by the account token. */
  readonly needsToken: boolean;
  /** Why a client is not served while the cluster has no access tokens; null if it is. */
  clientRefusal(request: IncomingMessage): Promise<PolarisError | null>;
}

/** One request, with its reply and the context of its namespace. */
export interface RouteCall<C = HttpContext> {
  readonly context: C;
  readonly request: FastifyRequest;
  readonly reply: FastifyReply;
}

export type EarlierNode = Pick<DataContext, 'api' | 'data'>;

/** Access to stored data, on this node and on others. */
export interface DataPlane {
  /** Whether a small output may be sent inline with its report. The default is false. */
  readonly mayInline?: (() => boolean) | undefined;
  readonly blobStore: Pick<ReplicatedBlobStore, 'isStamped' | 'open' | 'restamp' | 'retain' | 'store'>;
  /** Directory for uploads that must be read to their end before they can be converted; emptied at each start. */
  readonly spoolDir: string;
  /** The file system of the data directory. */
  readonly disk?: Pick<DiskWatch, 'blobSpace' | 'refusal' | 'refusalOfJobs' | 'space'> | undefined;
  /** Limits on the datasets that clients upload. */
  readonly tableLimits?: TableLimits | undefined;
  /** Cache of data from other nodes or from S3. */
  readonly cache: Pick<PieceCache, 'counts'>;
  /** Null on a node with the worker role, which has no replica and stores data on voters. */
  readonly copies: OwnCopies | null;
}

/** Blobs that this node stores. */
export interface OwnCopies {
  readonly store: BlobStore;
  readonly reconciler: BlobReconciler;
  /** Why the node cannot store blobs, for `/readyz`; null when it can. */
  readonly readiness: () => Promise<string | null>;
}

export interface DataContext extends HttpContext {
  readonly data: DataPlane;
}

const PLAIN_AGENTS = leaderAgents();

/** Returns this node as the sender of one kind of request to other nodes. */
export function senderOf(
  { api, tls = null, agents = PLAIN_AGENTS }: HttpContext,
  kind: keyof LeaderAgents,
): PeerSender {
  return { agent: agents[kind], clusterId: api.status().id, tls };
}
