/**
 * System hook client: runs commands and sends HTTP requests within the operator's rules, with a timeout and a limit on the output
 * that is read.
 *
 * A command gets its own process group, so that all processes it starts end with it, at its timeout or when this process
 * exits. It must not inherit the files of the node: LevelDB opens them without O_CLOEXEC, and a command that wrote to the
 * wrong descriptor would write into the log. So each inherited descriptor is replaced with /dev/null.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, fstatSync, openSync, readdirSync } from 'node:fs';
import { decodeCut } from '../base/cut-text.ts';
import { errorText } from '../base/errors.ts';
import { PIPES_CLOSE_MS } from '../base/limits.ts';
import { localRules } from '../base/outbound/addresses.ts';
import { ClusterAddresses } from '../base/outbound/cluster-addresses.ts';
import { exchange, RefusedAddress } from '../base/outbound/exchange.ts';
import type { Environment } from '../base/outbound/proxy.ts';
import { askedWaitMs } from '../base/retry-after.ts';
import { HookRules } from '../base/secrets/hook-rules.ts';
import { Mask } from '../base/secrets/mask.ts';
import { RulesError, readRules } from '../base/secrets/rules.ts';
import { withoutSecrets } from '../base/secrets/variables.ts';
import { KIB } from '../base/units.ts';
import type { HookAnswer, HookClient, HookDone, HookRequest } from '../protocol/interfaces/hook-client.ts';
import { systemClock, systemTimers } from './system-env.ts';

/** A hook that takes longer is cancelled and counts as unreachable. */
export const HOOK_TIMEOUT_MS = 5_000;
/** Output or response body that is read unless the request sets another limit; the rest is ignored. */
export const HOOK_OUTPUT_BYTES_MAX = 64 * KIB;

const STANDARD_STREAMS = 3;
const TIMED_OUT = { kind: 'unreachable', why: `no answer within ${HOOK_TIMEOUT_MS} ms` } as const;

/** The commands of all nodes of this process. */
const running = new Set<ChildProcess>();

function endRunning(): void {
  for (const child of running) endGroup(child);
}

/** @param cluster the addresses that hooks may not call beside those of this node */
export function createHookClient(
  environment: Environment = process.env,
  cluster: ClusterAddresses = new ClusterAddresses(() => []),
): HookClient {
  if (!process.listeners('exit').includes(endRunning)) process.on('exit', endRunning);
  /** Reads the rules for each call, so a change needs no restart. */
  const call = (namespace: string, done: HookDone, ask: (rules: HookRules) => Promise<HookAnswer>): void => {
    const mask = new Mask();
    const answer = async () => ask(new HookRules(readRules(environment, namespace), namespace, mask));
    answer().then(done, (thrown: unknown) => {
      const isRefused = thrown instanceof RulesError || thrown instanceof RefusedAddress;
      done({ kind: isRefused ? 'refused' : 'unreachable', why: mask.hide(errorText(thrown)) });
    });
  };
  return {
    run: ({ namespace, command, env }, done) =>
      call(namespace, done, async (rules) => {
        const variables = { ...withoutSecrets(environment), ...rules.variables(env) };
        const answer = await new Promise<HookAnswer>((resolve) => run(command, variables, resolve));
        return answer.kind === 'answered' ? { ...answer, text: rules.mask.hideBrokenOff(answer.text) } : answer;
      }),
    fetch: (request, done) => call(request.namespace, done, (rules) => send(request, rules, environment, cluster)),
  };
}

async function send(
  request: HookRequest,
  rules: HookRules,
  environment: Environment,
  cluster: ClusterAddresses,
): Promise<HookAnswer> {
  const { method, body, textBytesMax = HOOK_OUTPUT_BYTES_MAX, timeoutMs = HOOK_TIMEOUT_MS } = request;
  const { url, headers } = rules.request(request.url, { 'user-agent': 'polaris', accept: '*/*', ...request.headers });
  const addresses = await cluster.check(url, localRules(rules.allowed, environment));
  // One byte more shows whether the text is cut. Only throttles ask often enough to keep a connection.
  const options = { environment, addresses, timeoutMs, bytesMax: textBytesMax + 1, keepAlive: method === 'GET' };
  const answer = await exchange({ method, url, headers, body: body === null ? null : Buffer.from(body) }, options);
  const { status, broken } = answer;
  const start = new TextStart(textBytesMax);
  start.add(answer.body);
  if (broken !== null && !start.isCut && textBytesMax > 0) return { kind: 'unreachable', why: broken };
  const text = status >= 200 && status <= 299 ? start.text : rules.mask.hideBrokenOff(start.text);
  const waitMs = askedWaitMs(status, answer.headers, systemClock.wall());
  return { ...answerOf(status, { text, isCut: start.isCut }), ...(waitMs !== null && { waitMs }) };
}

function run([program, ...args]: readonly string[], environment: Environment, done: HookDone): void {
  const devNull = openSync('/dev/null', 'r+');
  const covers = inheritedFiles(devNull);
  // Free descriptors among them are taken meanwhile: a cover would replace the pipe by which libuv reports a failed exec.
  const taken = [devNull];
  while ((taken.at(-1) ?? 0) < STANDARD_STREAMS + covers.length) taken.push(openSync('/dev/null', 'r'));
  const child = spawn(program ?? '', args, {
    detached: true,
    env: environment,
    stdio: ['ignore', 'pipe', 'pipe', ...covers],
  });
  for (const fd of taken) closeSync(fd);
  running.add(child);
  const output = new TextStart();
  child.stdout?.on('data', (part: Buffer) => output.add(part));
  child.stderr?.on('data', (part: Buffer) => output.add(part));
  let isLate = false;
  const timeout = systemTimers.after(HOOK_TIMEOUT_MS, () => {
    isLate = true;
    endGroup(child);
  });
  const end = (result: HookAnswer) => {
    if (!running.delete(child)) return;
    timeout.cancel();
    child.stdout?.destroy();
    child.stderr?.destroy();
    done(result);
  };
  child.once('error', (error) => end({ kind: 'unreachable', why: errorText(error) }));
  child.once('exit', (code, signal) => {
    const ended = { kind: 'unreachable', why: `the command was ended by ${signal}` } as const;
    const finish = () => end(isLate ? TIMED_OUT : code === null ? ended : answerOf(code, output));
    // Ends the processes that it started. One that left the group may keep the pipes open forever.
    endGroup(child);
    child.once('close', finish);
    systemTimers.after(PIPES_CLOSE_MS, finish);
  });
}

function answerOf(
  status: number,
  { text, isCut }: Pick<TextStart, 'text' | 'isCut'>,
): Extract<HookAnswer, { kind: 'answered' }> {
  return { kind: 'answered', status, text, ...(isCut ? { isCut } : {}) };
}

/** For each descriptor from 3 up to the last open file of this process: `cover`, which replaces it. */
function inheritedFiles(cover: number): number[] {
  const files = readdirSync('/dev/fd')
    .map(Number)
    .filter((fd) => fd !== cover && isFile(fd));
  const last = files.length === 0 ? -1 : Math.max(...files);
  return Array.from({ length: Math.max(0, last + 1 - STANDARD_STREAMS) }, () => cover);
}

/** False for the descriptor that listed the directory, which is closed by now. */
function isFile(fd: number): boolean {
  try {
    return fstatSync(fd).isFile();
  } catch {
    return false;
  }
}

function endGroup({ pid }: ChildProcess): void {
  if (pid === undefined) return;
  try {
    process.kill(-pid, 'SIGKILL');
  } catch {
    // No process of the group is left.
  }
}

/** The beginning of a body or of what a command writes. */
class TextStart {
  readonly #parts: Uint8Array[] = [];
  #left: number;

  constructor(bytesMax = HOOK_OUTPUT_BYTES_MAX) {
    this.#left = bytesMax;
  }

  /** Whether there was more. */
  get isCut(): boolean {
    return this.#left < 0;
  }

  get text(): string {
    return decodeCut(Buffer.concat(this.#parts));
  }

  add(part: Uint8Array): void {
    if (this.#left > 0) this.#parts.push(part.subarray(0, this.#left));
    this.#left -= part.length;
  }
}
