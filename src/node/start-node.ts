/**
 * Starts one node in this process, with a real disk, network and clock, and stops its parts in the right order.
 *
 * The caller must have opened and locked the data directory (data-dir.ts). The port is bound before the node is
 * created, because the node must know its own address.
 */

import { createWriteStream } from 'node:fs';
import type { Socket } from 'node:net';
import { resolve } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { PIPED_SESSION_TTL_MS } from '../base/limits.ts';
import type { Logger } from '../base/logging/logger.ts';
import { NODE_PORT_VARIABLE } from '../base/outbound/addresses.ts';
import { ClusterAddresses } from '../base/outbound/cluster-addresses.ts';
import { inTurns } from '../base/pacing/steps.ts';
import { builtPath } from '../base/system/package.ts';
import { isLoopback, splitAddress } from '../base/text/address.ts';
import { CredentialStore } from '../base/tls/credentials.ts';
import { PeerTls } from '../base/tls/peer-tls.ts';
import type { Address } from '../base/types.ts';
import { MIB } from '../base/units.ts';
import { openAccountGate } from '../http/access/account-gate.ts';
import { checkScheduled } from '../http/jobs/type-check.ts';
import { LiveState } from '../http/live/live-state.ts';
import { NodeMetrics } from '../http/metrics/node-metrics.ts';
import type { EarlierNode, HttpContext } from '../http/request/context.ts';
import { endWith } from '../http/request/problem.ts';
import { namespaceContexts } from '../http/route/per-namespace.ts';
import type { ServerContext } from '../http/server.ts';
import type { Env, Executor } from '../protocol/interfaces/env.ts';
import type { NodeApi } from '../protocol/interfaces/node-api.ts';
import { createPeers } from '../protocol/wire/peers.ts';
import type { TraceEvent } from '../raft/core/types.ts';
import { DEFAULT_NAMESPACE } from '../state/namespaces/namespace.ts';
import type { StateMachine } from '../state/state-machine.ts';
import { createExecutor } from '../worker/jobhost/node/executor/executor.ts';
import { COMPILED_DIR, readLateImports } from '../worker/jobhost/node/import-lists.ts';
import { loadTypes } from '../worker/jobhost/node/type-loader.ts';
import { retryTypes } from '../worker/jobhost/node/type-retries.ts';
import { announcePriority } from '../worker/jobhost/protocol/priority.ts';
import { OutputStore } from '../worker/output/output-store.ts';
import { isOfOneAccount, type NodeProcessConfig } from './config.ts';
import { Node } from './core/node.ts';
import { loadingState } from './core/replica/replica.ts';
import type { DataDir } from './data-dir.ts';
import { openPort } from './node-port.ts';
import { createNodeData, type NodeData, openBlobStore } from './node-storage.ts';
import { systemClock, systemPrng, systemTimers } from './system-env.ts';
import { createHookClient } from './system-hook-client.ts';

const BUNDLED_JOBS = builtPath('jobs');
const HOST_ENTRY = builtPath('bin/host-main.js');
/** The limit on buffered trace output, which a busy leader produces in a few seconds. Beyond it, tracing stops. */
const TRACE_BYTES_WAITING_MAX = 16 * MIB;

export interface NodeSurroundings {
  readonly log: Logger;
  /** Called with an error that the node cannot survive. */
  readonly fatal: (error: Error) => void;
  /** Hash of POLARIS_AUTH_TOKEN; null without one. */
  readonly firstTokenHash: string | null;
  /** Makes the node private: its port accepts no other node, and only requests with the secret. */
  readonly owner?: { readonly secret: string; readonly mayGrant: () => boolean } & Pick<
    Env,
    'expectsWorkers' | 'beforeReports'
  >;
  /** A job host for this job type is started in advance, in parallel with the node. */
  readonly expectedType?: string | undefined;
  /** The working directory of the command, if this node serves a local `polaris run`. */
  readonly localCwd?: string;
  /** The directory that keeps the files which jobs write into their copies of sent code. */
  readonly writtenDir?: string;
  /** Returns the node of the folder's previous run, while a command compares its rows with that run's. */
  readonly earlierNode?: (() => EarlierNode | null) | undefined;
  /** This has the same meaning as in `HttpContext`. */
  readonly importResult?: HttpContext['importResult'];
  /** Wraps or replaces the default executor, which runs tasks in job hosts. */
  readonly executorOf?: ((hosts: Executor) => Executor) | undefined;
}

/** Loading a snapshot is logged from this size on, which is about 3,000 jobs and takes a tenth of a second. */
const LOGGED_SNAPSHOT_BYTES = 1 * MIB;

export interface StartedNode {
  readonly node: Node;
  readonly data: NodeData;
  readonly printed: OutputStore;
  readonly address: Address;
  readonly jobTypes: readonly string[];
  /** The real paths of the user's files that an installed job type imports, or has loaded so far in a local run. */
  importsOf(jobType: string): readonly string[];
  /** Serves a connection of a worker that the owner has started. Requires `expectsWorkers`. */
  accept(socket: Socket): void;
  /** Ends the child processes that idle job hosts keep for reuse. */
  closeKept(): Promise<void>;
  /** Drains the node, and releases its port. The caller then closes the store, which unlocks the directory. */
  stop(): Promise<void>;
}

/**
 * Starts the node, and resolves once it serves HTTP.
 *
 * @throws PolarisError CANNOT_LISTEN, USAGE
 */
export async function startNode(
  config: NodeProcessConfig,
  { store, contents, disk, compaction }: DataDir,
  surroundings: NodeSurroundings,
): Promise<StartedNode> {
  const { log, fatal, firstTokenHash, owner, expectedType, localCwd, writtenDir, earlierNode, importResult } =
    surroundings;
  const { id, slots, dataDir, takesCode } = config;
  const { types, broken } = await openTypes(config, log, localCwd !== undefined);
  const blobs = await openBlobStore(config, log);
  const tls = await openTls(config, log);
  const state = await openState(contents, log);
  const port = await openPort(config.listen, id, tls !== null);
  const address = config.advertise ?? port.address;
  // Publish the port, so that hooks and `http` jobs refuse to call their own node. A private node is already protected
  // by its secret.
  if (owner === undefined) process.env[NODE_PORT_VARIABLE] = String(port.number);
  const checksAccounts = owner === undefined && isOfOneAccount(config, firstTokenHash !== null);
  const accounts = checksAccounts ? openAccountGate(port.number) : undefined;
  announcePriority(owner === undefined ? slots : null);
  const ownWorkers = owner?.expectsWorkers && new WeakSet<Socket>();
  const network = createPeers({
    log,
    prng: systemPrng,
    address,
    tls,
    accounts: tls?.isOptional === false ? undefined : accounts,
    rejectUpgrade: endWith,
    onlyFrom: ownWorkers,
  });
  const printed = new OutputStore({ directory: resolve(dataDir, 'output'), log });
  const shared = { slots, dataDir, log, hostEntry: HOST_ENTRY, nodeId: id, output: printed, takesCode, localCwd };
  const executor = createExecutor({
    types,
    brokenTypes: broken.map(({ retry: _, ...type }) => type),
    stopGraceMs: config.stopGraceMs,
    drainMs: config.drainMs,
    writtenDir,
    findRows: async (namespace, name) =>
      (await import('../http/jobs/named-rows.ts')).findForMaster(contextOf(namespace), name),
    ...shared,
  });
  const metrics = new NodeMetrics();
  const live = new LiveState();
  const env: Env = {
    clock: systemClock,
    timers: systemTimers,
    load: port.load,
    prng: systemPrng,
    network,
    store: metrics.timed(store),
    // `data` is created below. These functions are safe, because the node calls them only after it has started.
    inlineBlobs: {
      isWilling: () => data.inlineBlobs.isWilling(),
      keep: (...blob) => data.inlineBlobs.keep(...blob),
      sync: (done) => data.inlineBlobs.sync(done),
    },
    ownBlobs: config.blobs.kind === 'local' ? { reconcile: () => data.copies?.reconciler.catchUp() } : undefined,
    observer: live.observe(metrics),
    executor: surroundings.executorOf?.(executor) ?? executor,
    hooks: createHookClient(process.env, new ClusterAddresses(() => addressesOf(node.api))),
    checkScheduled,
    refusalOfJobs: () => disk.refusal?.detail ?? null,
    log,
    ...(config.traceFile === null ? {} : { trace: traceTo(config.traceFile, log) }),
    ...(owner !== undefined && {
      mayGrant: owner.mayGrant,
      expectsWorkers: owner.expectsWorkers,
      beforeReports: owner.beforeReports,
    }),
    fatal,
  };
  const peers = foundingVoters(config, address);
  const member = {
    ...config,
    ...compaction,
    address,
    peers,
    startsAtOnce: peers.length === 1,
    ...(owner !== undefined && { otherSessionTtlMs: PIPED_SESSION_TTL_MS }),
  };
  const node: Node = new Node(env, member, contents);
  const data = createNodeData({
    config,
    log,
    api: node.api,
    tls,
    store: blobs,
    disk,
    mayInline: () => node.mayInline,
    report: (missing) => node.reportBlobs(missing),
    isPrivate: owner !== undefined,
  });
  executor.useBlobs(data.tasks);
  const common = { api: node.api, log, prng: systemPrng, data, importResult };
  const contextOf = namespaceContexts({ ...common, namespace: DEFAULT_NAMESPACE });
  live.listener = data.applied;
  if (expectedType !== undefined) executor.startHost(expectedType);
  // Loading the HTTP server takes a third of the start-up, so it is imported only after the job host has been launched.
  const { createHttpServer } = await import('../http/server.ts');
  const app = createHttpServer({
    ...common,
    planner: executor.planner,
    tls,
    queries: data.queries,
    metrics,
    live,
    output: printed,
    firstTokenHash,
    accounts,
    earlierNode,
    ...hostRule(config),
    ...(owner !== undefined && { ownerSecret: owner.secret, ownWorkers, hasAllOutput: true }),
  });
  if (owner === undefined || ownWorkers !== undefined) network.attach(app.server);
  await app.ready();
  port.serve(app.server);
  node.start(state);
  data.start();
  disk.shrinkWith({ snapshot: (bytesMax) => node.snapshotWithin(bytesMax), compact: () => store.compact() });
  void retryTypes({ broken, loaded: (type) => executor.addType(type), log });
  const stop = async (): Promise<void> => {
    await data.stop();
    await new Promise<void>((resolve) => node.stop(resolve));
    await network.close();
    const closed = app.close();
    // A private node drops its connections, so that a slow client cannot delay the command's exit. Clients retry at its
    // next address.
    if (owner !== undefined) app.server.closeAllConnections();
    await closed;
    await printed.stop();
    await data.close();
  };
  const accept = (socket: Socket): void => {
    if (ownWorkers === undefined) return;
    ownWorkers.add(socket);
    app.server.emit('connection', socket);
  };
  const closeKept = () => executor.closeKept();
  const importsOf = (name: string): string[] => {
    const imported = types.get(name)?.imported?.map(({ path }) => path);
    return imported === undefined
      ? []
      : [...new Set([...imported, ...readLateImports(resolve(dataDir, COMPILED_DIR), name)])];
  };
  return { node, data, printed, address, jobTypes: [...types.keys()], importsOf, accept, closeKept, stop };
}

/** Returns the addresses of all members and workers, as the leader knows them. */
function addressesOf(api: NodeApi): readonly Address[] {
  return [...api.status().members, ...(api.workers() ?? [])].map(({ address }) => address);
}

async function openTypes(
  { jobsDir, dataDir }: NodeProcessConfig,
  log: Logger,
  isLocal: boolean,
): ReturnType<typeof loadTypes> {
  const loaded = await loadTypes({
    bundledDir: BUNDLED_JOBS,
    userDir: jobsDir,
    compiledDir: resolve(dataDir, COMPILED_DIR),
    listsLateImports: isLocal,
  });
  for (const { name, path, reason } of loaded.broken) {
    log.error({ jobType: name, path, reason }, 'job type cannot be loaded');
  }
  for (const { name, path } of loaded.replacing) log.info({ jobType: name, path }, 'job type replaces the bundled one');
  for (const { name, path } of loaded.unused) {
    log.warn({ jobType: name, path }, 'job type has index.js and index.ts: index.js runs');
  }
  return loaded;
}

/**
 * Loads the state from the stored snapshot. A large one takes seconds, so its loading is logged.
 *
 * @throws PolarisError LOG_DAMAGED, PROTOCOL_MISMATCH
 */
async function openState(contents: DataDir['contents'], log: Logger): Promise<StateMachine> {
  const bytes = contents.snapshot?.data.length ?? 0;
  if (bytes >= LOGGED_SNAPSHOT_BYTES) log.info({ bytes }, 'snapshot-loading');
  const state = await inTurns(loadingState(contents), nextTurn);
  if (bytes >= LOGGED_SNAPSHOT_BYTES) log.info({ jobs: state.jobCount }, 'snapshot-loaded');
  return state;
}

/**
 * Loads the certificates and watches them for changes. Resolves with null if TLS is off.
 *
 * @throws PolarisError USAGE
 */
async function openTls({ tls }: NodeProcessConfig, log: Logger): Promise<PeerTls | null> {
  if (tls === null) return null;
  const credentials = await CredentialStore.open(tls, log);
  credentials.watch();
  return new PeerTls({ credentials, isOptional: tls.isOptional, log });
}

/**
 * Appends one JSON line per event. It is not synced, so the last lines may be missing after a crash. When the disk is
 * full or stalls, the trace ends, and the node goes on.
 */
function traceTo(path: string, log: Logger): (event: TraceEvent) => void {
  const file = createWriteStream(path, { flags: 'a' });
  let isOpen = true;
  const end = (reason: string): void => {
    if (isOpen) log.error({ path, reason }, 'trace ended');
    isOpen = false;
    file.destroy();
  };
  file.on('error', (error) => end(error.message));
  const shorten = (_key: string, value: unknown) => (value instanceof Uint8Array ? `${value.length} bytes` : value);
  return (event) => {
    if (file.writableLength > TRACE_BYTES_WAITING_MAX) end('the disk does not keep up');
    if (isOpen) file.write(`${JSON.stringify(event, shorten)}\n`);
  };
}

export function hostRule(config: NodeProcessConfig): Pick<ServerContext, 'isLocal' | 'allowedHosts'> {
  const { id, peers, listen, allowedHosts } = config;
  // Also accept this node's host name from `--peers`, since other nodes address it by that name.
  const listed = peers.find((peer) => peer.id === id);
  const host = listed === undefined ? undefined : splitAddress(listed.address)?.host;
  return {
    isLocal: config.checkHost || isLoopback(listen),
    allowedHosts: host === undefined ? allowedHosts : [...allowedHosts, host.toLowerCase()],
  };
}

/**
 * Returns the voters that form a new cluster: none if this node joins one, and only this node if `--peers` is absent.
 */
function foundingVoters(config: NodeProcessConfig, address: Address): NodeProcessConfig['peers'] {
  if (config.role === 'worker' || config.join.length > 0) return [];
  return config.peers.length === 0 ? [{ id: config.id, address }] : config.peers;
}
