/**
 * The one way to skip a test: `test('…', needs('redis-server'), …)`, or the same for a `describe`. The run ends with a
 * list of what was missing, and in CI fails unless only the machine lacks it (skip-list.ts).
 */
import { spawnSync } from 'node:child_process';
import { accessSync, constants, existsSync } from 'node:fs';
import { availableParallelism, networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { describe, type TestOptions } from 'vitest';
import { injectionRefusal, mountRefusal } from '../../chaos/disk-faults.ts';
import {
  mariadbPath,
  mysqlPath,
  otherPostgresBinDir,
  pgbouncerPath,
  postgresBinDir,
  redisServerPath,
} from '../../chaos/servers.ts';
import { availableCores } from '../../src/base/system/available-cores.ts';
import { NEW_MACHINE } from '../run/hosts/machine.ts';
import { canSeeOthers, procShowsOthers } from './processes.ts';
import { IS_NIGHTLY, NIGHTLY_TAG, PROCESS_TAG } from './tiers.ts';

declare module 'vitest' {
  interface TaskMeta {
    /** What this machine lacks for the test. */
    missing?: readonly Need[];
  }
}

export const PID_NAMESPACE = ['--pid', '--fork', '--kill-child', '--mount-proc'];
export const WITHOUT_PROC = join(import.meta.dirname, '../../.ci/without-proc');
export const NOBODY_UID = 65_534;
/** Runs a command under an account that every Linux has. */
export const AS_NOBODY = ['setpriv', `--reuid=${NOBODY_UID}`, `--regid=${NOBODY_UID}`, '--clear-groups'] as const;
const MANIFEST = join(import.meta.dirname, '../../package.json');
export const CPU_GROUPS = '/sys/fs/cgroup/cpu';
export const PANDAS_PYTHON = process.env['PYTHON'] ?? 'python3';
const findsAll = (...modules: readonly string[]): string =>
  `from importlib.util import find_spec; assert all(map(find_spec, ${JSON.stringify(modules)}))`;

interface Requirement {
  readonly isMet: () => boolean;
  /** How to get it, where the name does not say that. */
  readonly hint?: string;
  /** A test that needs only such things needs no build. */
  readonly startsNoProcess?: true;
  /** The gate has another server of this kind, so tests with this one are nightly. */
  readonly isFurtherKind?: true;
}

const REQUIREMENTS = {
  'redis-server': { isMet: () => redisServerPath() !== null },
  postgres: { isMet: () => postgresBinDir() !== null },
  'second postgres': {
    isMet: () => otherPostgresBinDir() !== null,
    hint: 'PG_BIN names the folder of another version',
    isFurtherKind: true,
  },
  pgbouncer: { isMet: () => pgbouncerPath() !== null },
  mariadbd: { isMet: () => mariadbPath() !== null, isFurtherKind: true },
  mysqld: { isMet: () => mysqlPath() !== null, hint: 'of MySQL, on the PATH or named by MYSQLD' },
  python3: { isMet: () => works('python3', '--version') },
  'python 3.11': {
    isMet: () => works('python3', '-c', 'import sys; assert sys.version_info[:2] == (3, 11)'),
    hint: 'as python3, as in Debian 12',
  },
  curl: { isMet: () => works('curl', '--version') },
  pip: { isMet: () => works('python3', '-m', 'pip', '--version') },
  pandas: {
    isMet: () => works(PANDAS_PYTHON, '-c', findsAll('pandas', 'pyarrow', 'cloudpickle')),
    hint: 'with pyarrow and cloudpickle, in python3 or in PYTHON',
  },
  pytest: {
    isMet: () => works(PANDAS_PYTHON, '-c', findsAll('pytest', 'joblib', 'distributed', 'pandas')),
    hint: 'with joblib, distributed and pandas, in python3 or in PYTHON',
  },
  'portable Node.js': { isMet: isNodePortable, hint: 'a release of nodejs.org for Linux, and readelf' },
  chromium: { isMet: () => chromiumPath() !== null, hint: 'on the PATH or named by CHROMIUM' },
  prometheus: { isMet: () => works('prometheus', '--version') },
  promtool: { isMet: () => works('promtool', '--version') },
  nginx: { isMet: () => works('nginx', '-v') },
  haproxy: { isMet: () => works('haproxy', '-v'), isFurtherKind: true },
  bash: { isMet: () => works('bash', '--version') },
  zsh: { isMet: () => works('zsh', '--version') },
  tini: { isMet: () => works('tini', '--version') },
  strace: { isMet: () => works('strace', '-o', '/dev/null', 'true') },
  'strace -p': { isMet: () => injectionRefusal() === null, hint: 'with the right to attach to a process' },
  mount: { isMet: () => mountRefusal() === null, hint: 'of a tmpfs, as root' },
  'counted writes': {
    isMet: () => works('sh', '-c', 'file=$(mktemp); echo > $file; rm $file; grep -q "^write_bytes: [1-9]" /proc/$$/io'),
    hint: 'on Linux, with TMPDIR on a disk',
  },
  'loop device': {
    isMet: () => mountRefusal() === null && works('losetup', '-f') && areInstalled('mkfs.ext4'),
    hint: 'as root, with mkfs.ext4',
  },
  unshare: { isMet: () => works('unshare', ...PID_NAMESPACE, 'true'), hint: 'with the right to make a PID namespace' },
  namespaces: {
    isMet: () =>
      areInstalled('nsenter', 'ps', 'hostname') && works('unshare', ...NEW_MACHINE, 'ip', 'link', 'set', 'lo', 'up'),
    hint: 'of the network, as root, with iproute2 and procps',
  },
  sshd: { isMet: () => areInstalled('sshd', 'ssh', 'socat'), hint: 'of OpenSSH, and socat' },
  'cgroup v1': {
    isMet: () => isWritable(CPU_GROUPS) && availableParallelism() >= 2,
    hint: `a writable ${CPU_GROUPS}, and two cores`,
  },
  'two cores': { isMet: () => availableCores() >= 2 },
  '/proc': { isMet: procShowsOthers, hint: 'that shows other processes', startsNoProcess: true },
  'hidden /proc': {
    isMet: () => works(WITHOUT_PROC, '--without-ps', 'true'),
    hint: 'the right to run .ci/without-proc',
  },
  'second account': {
    isMet: () =>
      process.platform === 'linux' &&
      // setpriv itself can still start a program that only root can reach.
      works(...AS_NOBODY, 'env', process.execPath, '-e', `require(${JSON.stringify(MANIFEST)})`),
    hint: 'as root on Linux, with setpriv, and a Node.js and a clone that `nobody` can read',
  },
  'process list': { isMet: canSeeOthers, hint: 'a /proc or a ps that shows other processes' },
  ps: { isMet: () => works('/bin/ps', '-p', String(process.ppid)), hint: 'that shows other processes' },
  setsid: { isMet: () => areInstalled('setsid') },
  autogroups: {
    isMet: () => procShowsOthers() && existsSync('/proc/self/autogroup'),
    hint: 'a kernel with /proc/PID/autogroup',
  },
  'I/O accounting': { isMet: () => existsSync('/proc/self/io'), hint: 'a kernel with /proc/self/io' },
  '::1': {
    isMet: () => Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === '::1')),
    hint: 'IPv6 on the loopback interface',
  },
  Linux: { isMet: () => process.platform === 'linux', startsNoProcess: true },
  pythons: {
    isMet: () => process.env['PYTHONS'] !== undefined,
    hint: 'PYTHONS names the folder that .ci/install-all fills',
  },
  release: {
    isMet: () => process.env['RELEASE'] !== undefined,
    hint: 'RELEASE names the checkout that .ci/install-release builds',
  },
  'S3 server': {
    isMet: () => (process.env['POLARIS_TEST_S3'] ?? process.env['MINIO']) !== undefined,
    hint: 'MINIO names the program, or POLARIS_TEST_S3=http://KEY:SECRET@127.0.0.1:PORT/BUCKET',
    isFurtherKind: true,
  },
} as const satisfies Record<string, Requirement>;

export type Need = keyof typeof REQUIREMENTS;

/** No installation provides these: they are privileges, or properties of the kernel, the hardware or Node.js. */
const OF_MACHINE: readonly Need[] = [
  ...(['strace', 'strace -p', 'mount', 'loop device', 'unshare', 'namespaces', 'cgroup v1', 'hidden /proc'] as const),
  ...(['Linux', '/proc', 'process list', 'ps', 'autogroups', 'I/O accounting', 'counted writes', '::1'] as const),
  ...(['two cores', 'portable Node.js', 'second account'] as const),
];

export const isNeed = (name: string): name is Need => Object.hasOwn(REQUIREMENTS, name);

/** Whether .ci/install-all provides it for this tier, which is `gate` or `all`. */
export function isInstalledFor(tier: string, need: Need): boolean {
  return !OF_MACHINE.includes(need) && (tier === 'all' || !requirementOf(need).isFurtherKind);
}

const requirementOf = (need: Need): Requirement => REQUIREMENTS[need];
const probed = new Map<Need, boolean>();

export function isMissing(need: Need): boolean {
  const isMet = probed.get(need) ?? requirementOf(need).isMet();
  probed.set(need, isMet);
  return !isMet;
}

/** The options of a test or a suite. */
export function needs(...wanted: readonly Need[]): TestOptions {
  const tags = wanted.every((need) => requirementOf(need).startsNoProcess) ? [] : [PROCESS_TAG];
  if (wanted.some((need) => requirementOf(need).isFurtherKind)) {
    tags.push(NIGHTLY_TAG);
    if (!IS_NIGHTLY) return { tags };
  }
  const missing = wanted.filter(isMissing);
  return missing.length === 0 ? { tags } : { tags, skip: true, meta: { missing } };
}

/** One suite per server, with its name. */
export function describeEach<Server extends { readonly name: string; readonly need: Need }>(
  servers: readonly Server[],
  body: (server: Server) => void,
): void {
  for (const server of servers) describe(server.name, needs(server.need), () => body(server));
}

export function describeNeed(need: Need): string {
  const { hint } = requirementOf(need);
  return hint === undefined ? need : `${need} (${hint})`;
}

/** Debian's, or the one that CHROMIUM names. Null if there is none. */
export function chromiumPath(): string | null {
  const named = process.env['CHROMIUM'];
  return named ?? (spawnSync('sh', ['-c', 'command -v chromium'], { encoding: 'utf8' }).stdout.trim() || null);
}

/** The wheel refuses a Node.js that uses the libraries of its distribution. */
function isNodePortable(): boolean {
  const { status, stdout } = spawnSync('readelf', ['--dynamic', process.execPath], { encoding: 'utf8' });
  return status === 0 && !/\[lib(node|uv|ssl|z|atomic|c\.musl)\b/.test(stdout);
}

function works(program: string, ...args: readonly string[]): boolean {
  return spawnSync(program, args, { stdio: 'ignore' }).status === 0;
}

function areInstalled(...programs: readonly string[]): boolean {
  return programs.every((program) => works('sh', '-c', `command -v ${program}`));
}

function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}
