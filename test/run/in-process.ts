/**
 * Runs `polaris` in the process of the test, with its real node, job hosts and files. That costs a fraction of a new
 * process, which loads and compiles the program again. A test about processes or signals needs a `Call` instead.
 */
import { Readable } from 'node:stream';
// esbuild keeps the working directory in which it is loaded, and that of a command is deleted after its test.
import 'esbuild';
import { main } from '../../src/cli/main.ts';
import type { CliIo } from '../../src/cli/terminal/io.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import type { Ended } from './calls.ts';

export interface CommandOptions {
  readonly stdin?: string;
  /** These variables are added to those of the test. */
  readonly env?: Readonly<Record<string, string>>;
}

let isRunning = false;

/** Only one command can run at a time, since a process has one working directory and one environment. */
export async function polarisIn(cwd: string, words: readonly string[], options: CommandOptions = {}): Promise<Ended> {
  if (isRunning) throw new Error('commands that overlap need processes of their own');
  isRunning = true;
  const { stdin = '', env } = options;
  const before = { cwd: process.cwd(), env: { ...process.env } };
  process.chdir(cwd);
  Object.assign(process.env, { HOME: cwd }, env);
  const stdout: Buffer[] = [];
  const stderr: Buffer[] = [];
  const io: CliIo = {
    stdout: { write: (data) => stdout.push(Buffer.from(data)) },
    stderr: { write: (data) => stderr.push(Buffer.from(data)) },
    stdin: () => Readable.from([Buffer.from(stdin)]),
    environment: process.env,
    connect: async (urls, access, relocate) => new PolarisClient({ urls, ...access, onWarning() {} }, relocate),
    interruptible: () => ({ signal: new AbortController().signal, release() {} }),
    now: Date.now,
  };
  try {
    const exit = await main(words, io);
    return { exit, stdout: Buffer.concat(stdout).toString('latin1'), stderr: Buffer.concat(stderr).toString() };
  } finally {
    isRunning = false;
    process.chdir(before.cwd);
    for (const name of Object.keys(process.env)) delete process.env[name];
    Object.assign(process.env, before.env);
  }
}
