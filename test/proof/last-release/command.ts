/**
 * Runs a command line as a process, for the tests of the release that ran it in their own. The adapter copies this file
 * into the release, so it imports no other file.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import { buffer, text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { TestRunner } from 'vitest';

/** Without a URL, the command would ask the default address, where the user may have a cluster. */
const NOWHERE = 'http://127.0.0.1:9';

interface Options {
  readonly client?: object;
  readonly environment?: Readonly<Record<string, string>>;
  readonly tty?: boolean;
  /** Ctrl-C was pressed before the command began. */
  readonly interrupted?: boolean;
  readonly interrupt?: AbortSignal;
  readonly stdin?: AsyncIterable<Uint8Array>;
}

interface Ended {
  readonly exit: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export async function runCommand(program: string, argv: readonly string[], options: Options): Promise<Ended> {
  const { client, environment = {}, tty, interrupted, interrupt, stdin = [] } = options;
  const hasCluster = client?.constructor.name === 'PolarisClient' && 'POLARIS_URL' in environment;
  const isHelp = client === undefined && argv.at(-1) === '--help';
  if (!(hasCluster || isHelp) || tty || interrupted) {
    const reason = 'a process cannot be given a fake client or terminal';
    TestRunner.getCurrentTest()?.context.skip(reason);
    // A hook has no test that could be skipped.
    throw new Error(reason);
  }
  const child = spawn(process.execPath, [program, ...argv], {
    env: { ...process.env, POLARIS_URL: NOWHERE, ...environment },
  });
  interrupt?.addEventListener('abort', () => child.kill('SIGINT'));
  // A command may end without reading its input.
  pipeline(stdin, child.stdin).catch(() => {});
  const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]);
  // After Ctrl-C the command ends itself with the signal, which a shell reports in this way.
  const exit = child.signalCode === null ? child.exitCode : 128 + constants.signals[child.signalCode];
  return { exit, stdout, stderr };
}

/** Runs a command in a folder. Its stdout has one character per byte. */
export async function runIn(
  program: string,
  cwd: string,
  argv: readonly string[],
  { stdin = '', env }: { readonly stdin?: string; readonly env?: Options['environment'] },
): Promise<Ended> {
  const child = spawn(process.execPath, [program, ...argv], { cwd, env: { ...process.env, HOME: cwd, ...env } });
  child.stdin.on('error', () => {}).end(stdin);
  const [stdout, stderr] = await Promise.all([buffer(child.stdout), text(child.stderr), once(child, 'close')]);
  return { exit: child.exitCode, stdout: stdout.toString('latin1'), stderr };
}
