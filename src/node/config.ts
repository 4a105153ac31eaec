/**
 * Settings of the CLI, in one table. Each row defines a flag, a POLARIS_* variable, a key of the config file and a line
 * of the help. A flag overrides the environment, the environment overrides the file, and the file overrides the
 * default.
 *
 * Invariants:
 * - All sources use the same parser.
 * - An unknown key is an error.
 * - Without `insecure`, a node listens on and connects to loopback addresses only.
 */

import { PolarisError } from '../base/errors.ts';
import {
  ABORT_GRACE_MS,
  BLOB_BYTES_MAX,
  COLUMNS_MAX,
  DRAIN_MS,
  ELECTION_TICKS_MAX,
  MEMBERS_MAX,
  SESSION_TTL_MS,
  SLOTS_MAX,
  STOP_GRACE_MS,
  TICK_MS,
} from '../base/limits.ts';
import type { LogLevel } from '../base/logging/logger.ts';
import { isLoopback, splitAddress } from '../base/text/address.ts';
import type { CredentialFiles } from '../base/tls/credentials.ts';
import type { Address, NodeId } from '../base/types.ts';
import { MIB } from '../base/units.ts';
import { ANY_TABLE, type TableLimits } from '../data/table-limits.ts';
import { readWorkerLabels } from '../state/model/worker-labels.ts';

/** The TTL must be at least four times the longest election timeout, so that sessions survive a change of leader. */
export const SESSION_TTL_MS_MIN = 4 * ELECTION_TICKS_MAX * TICK_MS;
export const SESSION_TTL_MS_MAX = 600_000;
/** The grace period is limited to an hour, which is longer than process supervisors wait. */
export const STOP_GRACE_MS_MAX = 3_600_000;
/** A row that takes more than a day should be several. */
export const DRAIN_MS_MAX = 86_400_000;
/** The default size of the blob cache. It holds the pieces that are read repeatedly, yet keeps a node under 512 MiB. */
export const BLOB_CACHE_MB = 64;
/** The cache is limited to 16 GiB, which also catches a value that was mistakenly given in bytes. */
export const BLOB_CACHE_MB_MAX = 16_384;

/** The complete and valid configuration of a node. */
export interface NodeProcessConfig {
  readonly id: NodeId;
  /** The address to listen on. With port 0, the system chooses a free port. */
  readonly listen: Address;
  /** The address that other nodes connect to; null to use the listening address. */
  readonly advertise: Address | null;
  /** The founding voters including this node. Empty for a cluster of one node, and for a worker. */
  readonly peers: readonly { readonly id: NodeId; readonly address: Address }[];
  /** Addresses of any members of the cluster to join. Required for a worker; a voter has either these or peers. */
  readonly join: readonly Address[];
  readonly role: 'voter' | 'worker';
  /** Whether a joining voter gets its vote as soon as it has caught up. */
  readonly promote: boolean;
  readonly dataDir: string;
  readonly jobsDir: string | null;
  /** Whether the node runs code that is sent with jobs. */
  readonly takesCode: boolean;
  /** File for the trace of the Raft core, one JSON line per event. */
  readonly traceFile: string | null;
  /** How many tasks the node runs at once. With 0, it runs none. */
  readonly slots: number;
  readonly labels: readonly string[];
  readonly blobs: BlobPlace;
  /** The number of copies of each blob; null for a majority of the voters. */
  readonly replicas: number | null;
  /** MiB of memory for blobs that were read from other nodes or from S3. */
  readonly cacheMb: number;
  readonly tableLimits: TableLimits;
  readonly sessionTtlMs: number;
  /**
   * This is Infinity if the operator has set the TTL, which disables its growth with the fleet (leader/fleet-pace.ts).
   */
  readonly workersPerTtl?: number;
  /** Time between SIGTERM and SIGKILL for programs and Python. */
  readonly stopGraceMs: number;
  /** How long a stop lets all kinds of job finish their rows. Without it, that depends on the kind. */
  readonly drainMs?: number;
  readonly insecure: boolean;
  /** Check the Host header even if the node listens beyond loopback. */
  readonly checkHost: boolean;
  /** Additional names that the node accepts in the Host header, in lower case. */
  readonly allowedHosts: readonly string[];
  /** Null means that the node has no TLS. */
  readonly tls: (CredentialFiles & { readonly isOptional: boolean }) | null;
  readonly logLevel: LogLevel;
}

/** What the configuration of a node depends on besides its settings. */
export interface NodeHost {
  readonly cores: number;
  /** Whether the node is started with POLARIS_AUTH_TOKEN. */
  readonly hasToken?: boolean;
}

interface ValueOfKind {
  text: string;
  /** A list is comma-separated in flags and variables, and an array in the config file. */
  list: readonly string[];
  integer: number;
  switch: boolean;
}

interface Setting {
  readonly kind: keyof ValueOfKind;
  readonly flag: string;
  /**
   * The default as the help shows it. `nodeProcessConfig` computes the real value, since some defaults depend on other
   * settings.
   */
  readonly defaultText: string;
  readonly text: string;
}

/** Where blobs are stored: on the voters' own disks, or in a directory or bucket that all nodes share. */
export type BlobPlace =
  | { readonly kind: 'local' }
  | { readonly kind: 'directory'; readonly path: string }
  | { readonly kind: 's3'; readonly bucket: string; readonly prefix: string };

export const SETTINGS = {
  id: { kind: 'text', flag: 'id', defaultText: 'n1', text: 'Id of this node in its cluster' },
  listen: {
    kind: 'text',
    flag: 'listen',
    defaultText: '127.0.0.1:7070',
    text: 'HOST:PORT for HTTP and other nodes; port 0 selects a free port',
  },
  advertise: {
    kind: 'text',
    flag: 'advertise',
    defaultText: 'as --listen',
    text: 'HOST:PORT that other nodes connect to',
  },
  peers: {
    kind: 'list',
    flag: 'peers',
    defaultText: 'only this node',
    text: 'The initial voters of a new cluster, including this node: n1=HOST:PORT,n2=HOST:PORT,n3=HOST:PORT',
  },
  join: {
    kind: 'list',
    flag: 'join',
    defaultText: 'none',
    text: 'HOST:PORT of one or more members of the cluster to join',
  },
  role: { kind: 'text', flag: 'role', defaultText: 'voter', text: 'voter or worker' },
  promote: {
    kind: 'switch',
    flag: 'promote',
    defaultText: 'true',
    text: 'With --join: become a voter after catching up. With --no-promote, the node stays a learner',
  },
  dataDir: {
    kind: 'text',
    flag: 'data-dir',
    defaultText: '.polaris/<id>',
    text: 'Data directory; each node needs its own',
  },
  jobs: {
    kind: 'text',
    flag: 'jobs',
    defaultText: 'none',
    text: 'Directory of job types, in addition to the bundled ones',
  },
  code: {
    kind: 'switch',
    flag: 'code',
    defaultText: 'true',
    text: 'Run code that is sent with jobs; --no-code runs installed job types only',
  },
  traceFile: {
    kind: 'text',
    flag: 'trace-file',
    defaultText: 'none',
    text: 'File for a trace of the Raft core, one JSON line per state change',
  },
  slots: {
    kind: 'integer',
    flag: 'slots',
    defaultText: 'the CPU cores that the node may use',
    text: 'Tasks that run at the same time; 0: a voter that runs none',
  },
  labels: {
    kind: 'list',
    flag: 'labels',
    defaultText: 'none',
    text: 'Labels of this worker, such as gpu,region=eu, for jobs that require them',
  },
  blobs: {
    kind: 'text',
    flag: 'blobs',
    defaultText: 'local',
    text: 'Where datasets and outputs are stored: local (data directories of the voters), dir:PATH or s3://BUCKET/PREFIX/ (shared by all nodes)',
  },
  replicas: {
    kind: 'integer',
    flag: 'replicas',
    defaultText: 'a majority',
    text: 'With --blobs local: how many voters must store data before it is committed',
  },
  cacheMb: {
    kind: 'integer',
    flag: 'cache-mb',
    defaultText: String(BLOB_CACHE_MB),
    text: 'MiB of memory to cache data from other nodes or S3',
  },
  maxTableMb: {
    kind: 'integer',
    flag: 'max-table-mb',
    defaultText: String(BLOB_BYTES_MAX / MIB),
    text: 'Maximum MiB per dataset that this node accepts',
  },
  maxTableRows: {
    kind: 'integer',
    flag: 'max-table-rows',
    defaultText: 'any number',
    text: 'Maximum rows per dataset that this node accepts',
  },
  maxTableColumns: {
    kind: 'integer',
    flag: 'max-table-columns',
    defaultText: String(COLUMNS_MAX),
    text: 'Maximum columns per dataset that this node accepts, including nested ones',
  },
  sessionTtlMs: {
    kind: 'integer',
    flag: 'session-ttl-ms',
    defaultText: `${SESSION_TTL_MS}, and more in a large fleet`,
    text: 'Time without messages after which a worker is considered lost',
  },
  stopGraceMs: {
    kind: 'integer',
    flag: 'stop-grace-ms',
    defaultText: String(STOP_GRACE_MS),
    text: 'Time between SIGTERM and SIGKILL for programs and Python',
  },
  drainMs: {
    kind: 'integer',
    flag: 'drain-ms',
    defaultText: `${DRAIN_MS}, and ${ABORT_GRACE_MS} for your own Client`,
    text: 'Time that SIGTERM gives the rows in progress to finish',
  },
  insecure: {
    kind: 'switch',
    flag: 'insecure',
    defaultText: 'false',
    text: 'Admit other accounts, and listen beyond loopback, without access tokens or TLS. Without tokens, anyone who reaches the node can run programs',
  },
  checkHost: {
    kind: 'switch',
    flag: 'check-host',
    defaultText: 'false',
    text: 'Without access tokens, refuse unknown names in the Host header, as a node on loopback always does',
  },
  allowedHosts: {
    kind: 'list',
    flag: 'allowed-hosts',
    defaultText: 'none',
    text: 'Additional names to accept in the Host header, such as that of a reverse proxy',
  },
  logLevel: { kind: 'text', flag: 'log-level', defaultText: 'info', text: 'debug, info, warn, error or silent' },
  tlsCa: {
    kind: 'text',
    flag: 'tls-ca',
    defaultText: 'the CAs that Node.js trusts',
    text: 'PEM file of the CA that signed the certificates of the nodes',
  },
  tlsCert: {
    kind: 'text',
    flag: 'tls-cert',
    defaultText: 'none',
    text: 'PEM file of the certificate to present',
  },
  tlsKey: { kind: 'text', flag: 'tls-key', defaultText: 'none', text: 'PEM file of the key of --tls-cert' },
  tlsOptional: {
    kind: 'switch',
    flag: 'tls-optional',
    defaultText: 'false',
    text: 'While a cluster changes to TLS: also accept and make connections without it',
  },
  clusterSecretFile: {
    kind: 'text',
    flag: 'cluster-secret-file',
    defaultText: 'none',
    text: 'File with a secret that all nodes share; with TLS, it replaces certificates as proof of membership',
  },
  namespace: {
    kind: 'text',
    flag: 'namespace',
    defaultText: 'that of the access token',
    text: 'Namespace to work in (administrators only). Pass * to list items from all namespaces',
  },
  tokenFile: {
    kind: 'text',
    flag: 'token-file',
    defaultText: 'POLARIS_TOKEN',
    text: 'File with the secret of an access token',
  },
  url: {
    kind: 'list',
    flag: 'url',
    defaultText: 'http://127.0.0.1:7070',
    text: 'URLs of the cluster: http://HOST:PORT, separated by commas',
  },
} as const satisfies Record<string, Setting>;

export type SettingKey = keyof typeof SETTINGS;
export type SettingValue = ValueOfKind[Setting['kind']];
export type Settings = { readonly [key in SettingKey]?: ValueOfKind[(typeof SETTINGS)[key]['kind']] };

export const SETTING_KEYS = Object.keys(SETTINGS) as readonly SettingKey[];

/** Settings of the commands that talk to a cluster. */
export const CLIENT_KEYS: readonly SettingKey[] = ['url', 'tlsCa', 'tlsCert', 'tlsKey', 'tokenFile', 'namespace'];
/** Settings of `polaris node`. */
export const NODE_KEYS: readonly SettingKey[] = SETTING_KEYS.filter(
  (key) => key !== 'url' && key !== 'tokenFile' && key !== 'namespace',
);

/** Returns a setting's environment variable, such as `POLARIS_SESSION_TTL_MS` for `--session-ttl-ms`. */
export function environmentName(key: SettingKey): string {
  return `POLARIS_${SETTINGS[key].flag.replaceAll('-', '_').toUpperCase()}`;
}

/**
 * Matches the valid POLARIS_* variables that are not settings: tokens, those set for programs, and those that
 * Kubernetes sets for a Service named `polaris`.
 */
const OTHER_VARIABLES =
  /^POLARIS_(CONFIG|AUTH_TOKEN|TOKEN|HTTP_RULES|NODE|PYTHON|RUNS_DIR|RERUN|JOB|POINT|START|END|EPOCH|SLOT|STARTED_BY|OWN_PORT|SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT(_\d+_(TCP|UDP)(_\w+)?)?)$/;

/** Returns the POLARIS_* variables that Polaris does not know, which are probably misspelt. */
export function unknownVariables(environment: { readonly [name: string]: string | undefined }): readonly string[] {
  const known = new Set(SETTING_KEYS.map(environmentName));
  const names = Object.keys(environment).filter((name) => name.startsWith('POLARIS_'));
  return names.filter((name) => !known.has(name) && !OTHER_VARIABLES.test(name)).sort();
}

/**
 * Merges the settings from flags, environment and file. `flags` uses the keys of SETTINGS.
 *
 * @throws PolarisError USAGE for an unknown key in the file, and for a value of the wrong kind.
 */
export function resolveSettings(sources: {
  readonly flags: { readonly [key: string]: unknown };
  readonly environment: { readonly [name: string]: string | undefined };
  /** The config file, with its path for error messages; null when there is none. */
  readonly file: { readonly path: string; readonly text: string } | null;
}): Settings {
  const file = sources.file === null ? {} : parseFile(sources.file.path, sources.file.text);
  const settings: { [key in SettingKey]?: SettingValue } = {};
  for (const key of SETTING_KEYS) {
    const variable = environmentName(key);
    // Ignore `--code PATH`, which is an unrelated option of the commands that send code.
    const flag = key === 'code' && typeof sources.flags[key] !== 'boolean' ? undefined : sources.flags[key];
    // An empty variable counts as unset, which is easier to write in a shell.
    const fromEnvironment = sources.environment[variable] || undefined;
    if (flag !== undefined) settings[key] = parseValue(key, flag, `--${SETTINGS[key].flag}`);
    else if (fromEnvironment !== undefined) settings[key] = parseValue(key, fromEnvironment, variable);
    else if (file[key] !== undefined) settings[key] = parseValue(key, file[key], `${sources.file?.path}: ${key}`);
  }
  return settings as Settings;
}

/**
 * Applies the defaults to the settings, and validates the resulting configuration of a node.
 *
 * @throws PolarisError USAGE, or NOT_LOOPBACK for an address other than loopback without protection and without
 * `insecure`.
 */
export function nodeProcessConfig(settings: Settings, host: NodeHost): NodeProcessConfig {
  const id = nodeId(settings.id ?? 'n1', '--id');
  const joining = (settings.join ?? []).map((text) => addressOf(text, '--join'));
  const peers = (settings.peers ?? []).map(peerOf);
  const role = oneOf(settings.role ?? 'voter', ['voter', 'worker'], '--role');
  const config: NodeProcessConfig = {
    id,
    listen: addressOf(settings.listen ?? SETTINGS.listen.defaultText, '--listen', 0),
    advertise: settings.advertise === undefined ? null : addressOf(settings.advertise, '--advertise'),
    peers: role === 'voter' ? peers : [],
    // A worker can also be started with the --peers of the voters, and joins through any of them.
    join: role === 'voter' ? joining : [...joining, ...peers.filter((peer) => peer.id !== id).map((p) => p.address)],
    role,
    promote: settings.promote ?? true,
    dataDir: settings.dataDir ?? `.polaris/${id}`,
    jobsDir: settings.jobs ?? null,
    takesCode: settings.code ?? true,
    traceFile: settings.traceFile ?? null,
    slots: settings.slots ?? Math.min(host.cores, SLOTS_MAX),
    labels: labelsOf(settings.labels ?? []),
    blobs: blobPlace(settings.blobs ?? SETTINGS.blobs.defaultText),
    replicas: settings.replicas ?? null,
    cacheMb: settings.cacheMb ?? BLOB_CACHE_MB,
    tableLimits: tableLimitsOf(settings),
    sessionTtlMs: settings.sessionTtlMs ?? SESSION_TTL_MS,
    ...(settings.sessionTtlMs !== undefined && { workersPerTtl: Number.POSITIVE_INFINITY }),
    stopGraceMs: settings.stopGraceMs ?? STOP_GRACE_MS,
    ...(settings.drainMs !== undefined && { drainMs: settings.drainMs }),
    insecure: settings.insecure ?? false,
    checkHost: settings.checkHost ?? false,
    allowedHosts: (settings.allowedHosts ?? []).map(hostName),
    tls: tlsOf(settings),
    logLevel: oneOf(settings.logLevel ?? 'info', ['debug', 'info', 'warn', 'error', 'silent'], '--log-level'),
  };
  checkConfig(config, host);
  return config;
}

function labelsOf(value: SettingValue): readonly string[] {
  const read = readWorkerLabels(value);
  return 'labels' in read ? read.labels : refuse(`--labels ${read.complaint}`);
}

function tableLimitsOf({ maxTableMb, maxTableRows, maxTableColumns }: Settings): TableLimits {
  const limit = (flag: string, value: number | undefined, max: number) => inRange(flag, value ?? max, 1, max);
  return {
    bytes: MIB * limit('--max-table-mb', maxTableMb, ANY_TABLE.bytes / MIB),
    rows: limit('--max-table-rows', maxTableRows, ANY_TABLE.rows),
    columns: limit('--max-table-columns', maxTableColumns, ANY_TABLE.columns),
  };
}

function inRange(flag: string, value: number, min: number, max: number): number {
  return value >= min && value <= max ? value : refuse(`${flag} must be from ${min} to ${max}`);
}

function refuse(detail: string): never {
  throw new PolarisError('USAGE', detail);
}

/** Whether the node stays on loopback, and keeps the other accounts of its machine out. */
export function isOfOneAccount({ insecure, tls }: NodeProcessConfig, hasToken: boolean): boolean {
  return !insecure && !(hasToken && tls?.isOptional === false);
}

/** Checks limits, and rules for combinations of settings. */
function checkConfig(config: NodeProcessConfig, { hasToken = false }: NodeHost): void {
  inRange('--slots', config.slots, 0, SLOTS_MAX);
  inRange('--session-ttl-ms', config.sessionTtlMs, SESSION_TTL_MS_MIN, SESSION_TTL_MS_MAX);
  inRange('--drain-ms', config.drainMs ?? DRAIN_MS, 0, DRAIN_MS_MAX);
  inRange('--stop-grace-ms', config.stopGraceMs, 0, STOP_GRACE_MS_MAX);
  if (config.replicas !== null) inRange('--replicas', config.replicas, 1, MEMBERS_MAX);
  inRange('--cache-mb', config.cacheMb, 1, BLOB_CACHE_MB_MAX);
  if (config.role === 'voter' && config.join.length > 0 && config.peers.length > 0) {
    refuse('use either --peers to form a new cluster, or --join to join an existing one');
  }
  if (config.role === 'worker' && config.join.length === 0) refuse('a worker needs --join HOST:PORT');
  if (config.role === 'worker' && config.slots === 0) refuse('a worker needs at least one slot; --slots is 0');
  if (config.tls !== null && config.tls.ca === null && config.tls.secret === null) {
    const hasOthers = config.peers.length > 1 || config.join.length > 0;
    if (hasOthers) refuse('with TLS, nodes know each other by certificates of --tls-ca or by --cluster-secret-file');
  }
  const ids = config.peers.map((peer) => peer.id);
  if (new Set(ids).size !== ids.length) refuse('--peers has the same id twice');
  if (ids.length > 0 && !ids.includes(config.id)) refuse(`--peers does not include this node, ${config.id}`);
  if (!isOfOneAccount(config, hasToken)) return;
  const addresses = [config.listen, config.advertise, ...config.peers.map((peer) => peer.address), ...config.join];
  const outside = addresses.find((address) => address !== null && !isLoopback(address));
  if (outside !== undefined) {
    throw new PolarisError(
      'NOT_LOOPBACK',
      `${outside} is not a loopback address; protect it with --tls-cert and POLARIS_AUTH_TOKEN, or use --insecure to let every client that reaches it run programs`,
    );
  }
}

/** Validates one name of `--allowed-hosts`, and converts it to lower case. */
function hostName(text: string): string {
  if (/^[A-Za-z0-9_]([A-Za-z0-9_.-]*[A-Za-z0-9_])?$/.test(text)) return text.toLowerCase();
  refuse(`--allowed-hosts has names such as polaris.example.com, without a port, not "${text}"`);
}

/** Returns the TLS configuration, or null without TLS. An incomplete one is refused. */
function tlsOf(settings: Settings): NodeProcessConfig['tls'] {
  const { tlsCert, tlsKey, tlsCa, clusterSecretFile, tlsOptional = false } = settings;
  if (tlsCert !== undefined && tlsKey !== undefined) {
    return {
      cert: tlsCert,
      key: tlsKey,
      ca: tlsCa ?? null,
      secret: clusterSecretFile ?? null,
      isOptional: tlsOptional,
    };
  }
  const given = (['tlsCert', 'tlsKey', 'tlsCa', 'clusterSecretFile'] as const).find(
    (key) => settings[key] !== undefined,
  );
  if (given === undefined && tlsOptional === false) return null;
  refuse(`--${SETTINGS[given ?? 'tlsOptional'].flag} needs --tls-cert and --tls-key`);
}

/** Parses `--blobs`, which is `local`, `dir:PATH` or `s3://BUCKET/PREFIX/`. */
function blobPlace(text: string): BlobPlace {
  if (text === 'local') return { kind: 'local' };
  const [, path] = /^dir:(.+)$/.exec(text) ?? [];
  if (path !== undefined) return { kind: 'directory', path };
  const [, bucket, prefix] = /^s3:\/\/([a-z0-9][a-z0-9.-]{1,62})\/?((?:[A-Za-z0-9_-]+\/)*)$/.exec(text) ?? [];
  if (bucket !== undefined && prefix !== undefined) return { kind: 's3', bucket, prefix };
  refuse(`--blobs must be local, dir:PATH or s3://BUCKET/FOLDER/, not "${text}"`);
}

function parseFile(path: string, text: string): { readonly [key in SettingKey]?: unknown } {
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch (cause) {
    throw new PolarisError('USAGE', `${path} is not JSON`, { cause });
  }
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) {
    refuse(`${path} must hold a JSON object`);
  }
  const unknown = Object.keys(parsed).find((key) => !Object.hasOwn(SETTINGS, key));
  if (unknown !== undefined) {
    refuse(`${path}: unknown key "${unknown}"; valid keys are ${SETTING_KEYS.join(', ')}`);
  }
  return parsed;
}

function parseValue(key: SettingKey, value: unknown, source: string): SettingValue {
  const expected = (kind: string) => refuse(`${source} must be ${kind}, not ${JSON.stringify(value)}`);
  switch (SETTINGS[key].kind) {
    case 'text':
      return typeof value === 'string' && value !== '' ? value : expected('a non-empty text');
    case 'list': {
      const items: readonly unknown[] =
        typeof value === 'string' ? value.split(',') : Array.isArray(value) ? value : [];
      const trimmed = items.map((item) => (typeof item === 'string' ? item.trim() : ''));
      return trimmed.length > 0 && !trimmed.includes('') ? trimmed : expected('a comma-separated list');
    }
    case 'integer': {
      const number = typeof value === 'string' && /^\d{1,15}$/.test(value) ? Number(value) : value;
      return Number.isSafeInteger(number) ? (number as number) : expected('an integer');
    }
    case 'switch':
      if (value === true || value === 'true' || value === '1') return true;
      return value === false || value === 'false' || value === '0' ? false : expected('true or false');
  }
}

function nodeId(text: string, source: string): NodeId {
  if (/^[A-Za-z0-9._-]{1,64}$/.test(text)) return text;
  refuse(`${source}: "${text}" is not a valid node id; it may have 1 to 64 characters of A-Z a-z 0-9 . _ -`);
}

function peerOf(text: string): { readonly id: NodeId; readonly address: Address } {
  const equals = text.indexOf('=');
  if (equals < 1) refuse(`--peers: "${text}" must look like n1=HOST:PORT`);
  return {
    id: nodeId(text.slice(0, equals), '--peers'),
    address: addressOf(text.slice(equals + 1), '--peers'),
  };
}

function addressOf(text: string, source: string, portMin = 1): Address {
  const port = splitAddress(text)?.port ?? -1;
  if (port >= portMin) return text;
  refuse(`${source}: "${text}" must look like HOST:PORT`);
}

function oneOf<T extends string>(value: SettingValue, allowed: readonly T[], source: string): T {
  const found = allowed.find((candidate) => candidate === value);
  if (found !== undefined) return found;
  refuse(`${source} must be one of ${allowed.join(', ')}, not ${JSON.stringify(value)}`);
}

/**
 * Returns the URL at which a command probes for a local cluster. Tests override it, so that they never reach the user's
 * own cluster.
 */
export function probedUrl(): string {
  return process.env['_POLARIS_PROBED_URL'] ?? SETTINGS.url.defaultText;
}
