/**
 * LocalCluster: a cluster of real `polaris node` processes on loopback, which can be killed, paused and restarted. The
 * demo, the tests with real processes and the chaos test use it.
 *
 * Invariant: it signals only processes that it started, by their id.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createWriteStream, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { accountHeaders } from '../src/base/secrets/account-token.ts';
import { builtPath } from '../src/base/system/package.ts';
import { takePorts } from './ports.ts';

/** The program as users run it. */
export const PROGRAM = builtPath('bin/polaris.js');

/**
 * Request timeout. It far exceeds a node's commit timeout, so that the node's own fires first, even on a busy machine.
 */
const ANSWER_MS = 60_000;
/** Shorter timeout for status requests, since a paused node accepts connections but never answers. */
const STATUS_MS = 15_000;

/** Timeout for waits. It is far longer than anything takes, even on a machine that is twenty times slower. */
const UNTIL_MS = 240_000;
/** Polls become rarer with the time waited, since each costs CPU time that the cluster needs. */
const POLL_SHARE = 0.25;
const POLL_MS_MIN = 40;
const POLL_MS_MAX = 200;

export interface ClusterStatus {
  readonly id: string | null;
  readonly leader: string | null;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly members: readonly { readonly id: string; readonly address: string; readonly role: string }[];
  readonly workers: readonly { readonly id: string; readonly slots: number; readonly busy: number }[];
}

export interface NodeSpec {
  readonly id: string;
  readonly role: 'voter' | 'worker';
  readonly slots: number;
  /** Loopback address; 127.0.0.1 by default. */
  readonly host?: string;
  /** Address for the other nodes, such as a proxy; the address of the node by default. */
  readonly advertise?: string;
  /** A voter that joins the existing cluster instead of founding it. */
  readonly joins?: boolean;
  /** More flags for this node alone. */
  readonly flags?: readonly string[];
}

export interface ClusterOptions {
  /** The parent directory for the data directories and logs of the nodes. */
  readonly dir: string;
  readonly nodes: readonly NodeSpec[];
  /** More flags for every node. */
  readonly flags?: readonly string[];
  /** Another build than PROGRAM. */
  readonly program?: string;
  /** The variables of every node; those of this process by default. */
  readonly environment?: NodeJS.ProcessEnv;
}

export interface Answer {
  readonly status: number;
  readonly headers: Headers;
  readonly body: unknown;
}

interface Member extends NodeSpec {
  readonly address: string;
  readonly dataDir: string;
  readonly logFile: string;
  process: ChildProcess | null;
  /** Resolves when everything that the last process wrote is in the log file. */
  logged: Promise<void>;
}

function advertisedAddress(member: Member): string {
  return member.advertise ?? member.address;
}

export class LocalCluster {
  readonly #members: readonly Member[];
  readonly #flags: readonly string[];
  readonly #program: string;
  readonly #environment: NodeJS.ProcessEnv | undefined;

  private constructor(members: readonly Member[], { flags = [], program = PROGRAM, environment }: ClusterOptions) {
    this.#members = members;
    this.#program = program;
    this.#flags = flags;
    this.#environment = environment;
  }

  static async create(options: ClusterOptions): Promise<LocalCluster> {
    mkdirSync(options.dir, { recursive: true });
    const ports = await takePorts(options.nodes.length);
    const members = options.nodes.map((spec, index) => ({
      ...spec,
      address: `${spec.host ?? '127.0.0.1'}:${ports[index]}`,
      dataDir: join(options.dir, spec.id),
      logFile: join(options.dir, `${spec.id}.log`),
      process: null,
      logged: Promise.resolve(),
    }));
    return new LocalCluster(members, options);
  }

  get ids(): readonly string[] {
    return this.#members.map((member) => member.id);
  }

  /** `http://HOST:PORT` of a node. */
  url(id: string): string {
    return `http://${this.#member(id).address}`;
  }

  address(id: string): string {
    return this.#member(id).address;
  }

  /** The headers that a node needs to recognize this account. */
  headers(id: string): Record<string, string> {
    return accountHeaders(this.address(id));
  }

  dataDir(id: string): string {
    return this.#member(id).dataDir;
  }

  logFile(id: string): string {
    return this.#member(id).logFile;
  }

  /** Process id of a running node. */
  pid(id: string): number {
    const pid = this.#member(id).process?.pid;
    if (pid === undefined) throw new Error(`node ${id} is not running`);
    return pid;
  }

  running(id: string): boolean {
    return this.#member(id).process !== null;
  }

  /** Starts a node, or all that do not run. `wrap` is a command that starts the program, such as strace. */
  start(id?: string, wrap: readonly string[] = []): void {
    for (const member of this.#members) {
      if ((id === undefined || member.id === id) && member.process === null) this.#spawn(member, wrap);
    }
  }

  /** Signals the process of a node. After SIGKILL and SIGTERM it waits until the process has ended. */
  async signal(id: string, signal: NodeJS.Signals): Promise<void> {
    const child = this.#member(id).process;
    if (child === null) throw new Error(`node ${id} is not running`);
    const exited = child.exitCode === null ? once(child, 'exit') : Promise.resolve();
    child.kill(signal);
    if (signal === 'SIGKILL' || signal === 'SIGTERM') await exited;
  }

  /** Waits until a node has ended and its log is complete. */
  async ended(id: string): Promise<{ readonly code: number | null; readonly signal: string | null }> {
    const member = this.#member(id);
    if (member.process === null) throw new Error(`node ${id} is not running`);
    const giveUp = AbortSignal.timeout(UNTIL_MS);
    const [code, signal] = (await once(member.process, 'exit', { signal: giveUp })) as [number | null, string | null];
    await member.logged;
    return { code, signal };
  }

  /** One HTTP request to a node; JSON bodies are parsed. @throws Error if the node cannot be reached */
  async request(id: string, method: string, path: string, body?: unknown, answerMs = ANSWER_MS): Promise<Answer> {
    const init: RequestInit = { method, headers: this.headers(id), signal: AbortSignal.timeout(answerMs) };
    if (body !== undefined) {
      init.headers = { ...init.headers, 'content-type': 'application/json' };
      init.body = JSON.stringify(body);
    }
    const response = await fetch(`${this.url(id)}${path}`, init);
    const text = await response.text();
    const json = response.headers.get('content-type')?.includes('json') ?? false;
    return { status: response.status, headers: response.headers, body: json ? JSON.parse(text) : text };
  }

  /** The cluster according to a node; null if it cannot be reached. */
  async status(id: string): Promise<ClusterStatus | null> {
    try {
      return (await this.request(id, 'GET', '/v1/cluster', undefined, STATUS_MS)).body as ClusterStatus;
    } catch {
      return null;
    }
  }

  /** Waits for a leader that runs and knows that it leads. */
  async leader(): Promise<string> {
    return this.until('a leader', async () => {
      for (const member of this.#members) {
        if (member.process === null) continue;
        const named = (await this.status(member.id))?.leader;
        if (named === undefined || named === null || !this.running(named)) continue;
        if ((await this.status(named))?.leader === named) return named;
      }
      return null;
    });
  }

  /** Polls until the answer is not null. @throws Error after UNTIL_MS */
  async until<T>(what: string, ask: () => Promise<T | null>): Promise<T> {
    const begun = Date.now();
    for (;;) {
      const found = await ask();
      if (found !== null) return found;
      const waitedMs = Date.now() - begun;
      if (waitedMs > UNTIL_MS) throw new Error(`waited ${UNTIL_MS / 1_000} s for ${what}`);
      const delayMs = Math.min(Math.max(waitedMs * POLL_SHARE, POLL_MS_MIN), POLL_MS_MAX);
      await new Promise((resolve) => setTimeout(resolve, delayMs));
    }
  }

  /** Ends every process. */
  async stop(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    await Promise.all(
      this.#members.map(async (member) => {
        const child = member.process;
        if (child === null) return;
        const exited = once(child, 'exit');
        child.kill('SIGCONT');
        child.kill(signal);
        await exited;
      }),
    );
  }

  #member(id: string): Member {
    const member = this.#members.find((one) => one.id === id);
    if (member === undefined) throw new Error(`unknown node ${id}`);
    return member;
  }

  /** Members that a joining node can ask: the founders, or later members if no founder runs. */
  #joinTargets(founders: readonly Member[]): readonly Member[] {
    const running = this.#members.filter((one) => one.role === 'voter' && one.process !== null);
    return running.length === 0 || founders.some((one) => one.process !== null) ? founders : running;
  }

  #spawn(member: Member, wrap: readonly string[]): void {
    const voters = this.#members.filter((one) => one.role === 'voter' && one.joins !== true);
    const membership =
      member.role === 'voter' && member.joins !== true
        ? ['--peers', voters.map((one) => `${one.id}=${advertisedAddress(one)}`).join(',')]
        : ['--join', this.#joinTargets(voters).map(advertisedAddress).join(',')];
    const flags = ['--id', member.id, '--listen', member.address, '--role', member.role, ...membership];
    if (member.advertise !== undefined) flags.push('--advertise', member.advertise);
    const own = ['--data-dir', member.dataDir, '--slots', String(member.slots)];
    const more = [...own, ...this.#flags, ...(member.flags ?? [])];
    const [program, ...args] = [...wrap, process.execPath, this.#program, 'node', ...flags, ...more];
    const log = createWriteStream(member.logFile, { flags: 'a' });
    const child = spawn(program ?? process.execPath, args, {
      env: this.#environment,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    child.stdout.pipe(log, { end: false });
    child.stderr.pipe(log, { end: false });
    member.process = child;
    member.logged = new Promise<void>((resolve) => log.once('close', () => resolve()));
    child.once('exit', () => {
      if (member.process === child) member.process = null;
    });
    child.once('close', () => log.end());
  }
}
