/**
 * A machine for tests: namespaces with their own name, processes and mounts, and a network that has only a loopback.
 *
 * Its first process reads a pipe from this one, so all its processes end with this one, also after `kill -9`.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';

const NAMESPACES = ['--net', '--mount', '--uts', '--pid'];
export const NEW_MACHINE = [...NAMESPACES, '--fork', '--kill-child', '--mount-proc'];
/** The longest wait is for a time limit of Slurm, which takes up to 90 s. */
const WAIT_MS_MAX = 240_000;
const POLL_MS = 100;

export const quoted = (word: string): string => `'${word.replaceAll("'", `'\\''`)}'`;

export async function until(what: string, isSo: () => boolean | Promise<boolean>, everyMs = POLL_MS): Promise<void> {
  const deadline = performance.now() + WAIT_MS_MAX;
  while (!(await isSo())) {
    if (performance.now() > deadline) throw new Error(`not within ${WAIT_MS_MAX} ms: ${what}`);
    await sleep(everyMs);
  }
}

export class Machine {
  readonly name: string;
  /** The machine's first process has this id outside its namespace. */
  readonly pid: number;
  readonly #child: ChildProcess;

  private constructor(name: string, child: ChildProcess) {
    this.name = name;
    this.#child = child;
    this.pid = Number(readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8'));
  }

  /** @param boot a script for bash, which mounts the folders and starts the daemons */
  static async start(name: string, boot: string): Promise<Machine> {
    // With no address but 127.0.0.1, getaddrinfo finds that the machine has no IPv4.
    const network = `hostname ${name}; ip link set lo up; ip address add 127.0.0.2/8 dev lo`;
    const script = `set -e; ${network}\n${boot}\necho up; read -r`;
    const child = spawn('unshare', [...NEW_MACHINE, 'bash', '--norc', '-c', script], { cwd: '/' });
    let stderr = '';
    child.stderr.on('data', (text) => (stderr += text));
    await new Promise((resolve, reject) => {
      child.stdout.once('data', resolve);
      child.once('close', () => reject(new Error(`${name} did not start: ${stderr}`)));
    });
    return new Machine(name, child);
  }

  /** These words run the command after them on the machine. */
  get entry(): readonly string[] {
    return ['nsenter', '--target', String(this.pid), ...NAMESPACES];
  }

  /** Returns the stdout of the script. @throws if it fails */
  async run(script: string): Promise<string> {
    return (await promisify(execFile)('nsenter', [...this.entry.slice(1), 'sh', '-c', script])).stdout;
  }

  /** Returns the command lines of its live processes, without the first one and without those of these programs. */
  async processesBut(programs: readonly string[]): Promise<string[]> {
    const table = await this.run('exec ps --no-headers --deselect --pid 1,$$ -o state,comm,args');
    return [...table.matchAll(/^[^Z] (\S+) +(.*)$/gm)].flatMap(([, program = '', line = '']) =>
      programs.includes(program) ? [] : [line],
    );
  }

  async stop(): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    this.#child.stdin?.end();
    await once(this.#child, 'exit');
  }
}
