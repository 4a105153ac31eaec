/**
 * Has a child process import job types and describe them (process/describe-main.ts), and kills it afterwards.
 */
import { fork } from 'node:child_process';
import { z } from 'zod';
import { METADATA_BYTES_MAX } from '../../../base/limits.ts';
import { withoutSecrets } from '../../../base/secrets/variables.ts';
import { tailOf } from '../../../base/text/cut-text.ts';
import { DESCRIPTION } from '../../../jobtype/code/description-schema.ts';
import type { Description } from '../../../jobtype/exported-type.ts';
import type { JobTypeInfo } from '../../../state/model/job-type.ts';
import { EMPTY_SNAPSHOT } from '../loader/snapshot.ts';
import { bundledEntry } from '../protocol/code-entries.ts';
import type { DescribeOrder } from '../protocol/describe-messages.ts';
import { cpuMsOf, isRunnable } from '../protocol/processes.ts';
import { killTree } from '../protocol/started-processes.ts';

/**
 * Limit on the CPU time, and on the idle time, of a job type's import. On a machine that is busy, as after a power cut,
 * a process may get little CPU time, which is no reason to disable its type.
 */
export const DESCRIBE_MS = 10_000;
/** Limit on the elapsed time of an import, as a multiple of DESCRIBE_MS. */
const DESCRIBE_LIMITS_MAX = 6;
/**
 * Job types without TypeScript are described in one process, which costs some 200 ms of CPU time. After this time without
 * a further answer, the remaining types get processes of their own.
 */
const DESCRIBE_NEXT_MS = 2_000;
/** A process counts as idle if it uses less than this share of a core and is not runnable. */
const BUSY_SHARE_MIN = 0.03;

/** The answer of the child process. It runs user code, so the answer is validated. */
const ANSWER = z.discriminatedUnion('ok', [
  z.object({
    ok: z.literal(true),
    module: z.string(),
    description: DESCRIPTION,
    warning: z.string().nullish(),
    loaded: z.array(z.string()),
  }),
  z.object({ ok: z.literal(false), error: z.string(), lacksPlace: z.boolean() }),
]);

export interface Described {
  /** With a probable mistake in the exports, if there is one. */
  readonly description: Description & Pick<JobTypeInfo, 'warning'>;
  /** The files that the import of an installed type has loaded. */
  readonly loaded: readonly string[];
}

interface DescribedModules extends DescribeOrder {
  readonly cwd?: string | undefined;
}

export class LoadTimeout extends Error {}

export class LoadError extends Error {
  /** Set for a syntax error without a file and line, which Node.js omits for an ES module. */
  readonly lacksPlace: boolean;

  constructor(message: string, lacksPlace: boolean) {
    super(message);
    this.lacksPlace = lacksPlace;
  }
}

/**
 * Describes a job type in a child process, which is killed when it takes too long.
 *
 * @throws Error with the reason when it is not a job type.
 */
export async function describeAlone(
  module: string,
  options: Omit<DescribedModules, 'modules'>,
  limitMs = DESCRIBE_MS,
): Promise<Described> {
  let answer: unknown;
  await runDescriber({ ...options, modules: [module] }, limitMs, (message) => (answer = message));
  const parsed = ANSWER.safeParse(answer);
  if (!parsed.success) throw new Error('its description is malformed');
  if (!parsed.data.ok) throw new LoadError(parsed.data.error, parsed.data.lacksPlace);
  return describedBy(parsed.data);
}

/**
 * Describes installed types without TypeScript in one child process, and returns the descriptions by module. A type that
 * fails is missing from the result, and the types after it may be too.
 */
export async function describeTogether(modules: readonly string[]): Promise<ReadonlyMap<string, Described>> {
  const described = new Map<string, Described>();
  if (modules.length < 2) return described;
  try {
    await runDescriber({ modules, snapshot: EMPTY_SNAPSHOT }, DESCRIBE_NEXT_MS, (message) => {
      const { success, data } = ANSWER.safeParse(message);
      if (success && data.ok) described.set(data.module, describedBy(data));
    });
  } catch {
    // The error shows again when the remaining types are described one by one.
  }
  return described;
}

function describedBy({ description, warning, loaded }: Extract<z.infer<typeof ANSWER>, { ok: true }>): Described {
  return { description: { ...description, ...(warning && { warning }) }, loaded };
}

/** Resolves after an answer for each module. @throws Error when the process ends before, or takes too long for one */
async function runDescriber(
  { modules, snapshot, cwd }: DescribedModules,
  limitMs: number,
  answered: (message: unknown) => void,
): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    const child = fork(bundledEntry('describe'), [JSON.stringify({ snapshot, modules })], {
      cwd,
      execArgv: [],
      env: withoutSecrets(process.env),
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    });
    const end = (): void => {
      // Kill the whole tree, since a module may start processes as soon as it is imported.
      if (child.pid !== undefined) killTree(child.pid);
      child.kill('SIGKILL');
    };
    const watch = () =>
      whenStuck(child.pid ?? 0, limitMs, (afterMs) => {
        reject(new LoadTimeout(`it was not loaded after ${Math.ceil(afterMs / 1_000)} s`));
        end();
      });
    // Kill the child when the node exits, or a module that loops would outlive it.
    process.once('exit', end);
    let timer = watch();
    let left = modules.length;
    let errorOutput = '';
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      errorOutput = tailOf(errorOutput + text, METADATA_BYTES_MAX);
    });
    child.on('message', (message) => {
      clearInterval(timer);
      if (left === 0) return;
      left -= 1;
      answered(message);
      if (left > 0) {
        timer = watch();
        return;
      }
      resolve();
      end();
    });
    child.once('error', reject);
    child.once('close', (code, signal) => {
      process.off('exit', end);
      clearInterval(timer);
      reject(new Error(`loading it ended its process (${signal ?? `exit ${code}`}) ${errorOutput.trim()}`.trim()));
    });
  });
}

/** Calls back when the process has used the limit of CPU time from now on, or waited as long. */
function whenStuck(pid: number, limitMs: number, stuck: (afterMs: number) => void): NodeJS.Timeout {
  const checkMs = limitMs / 10;
  const cpuMsBefore = cpuMsOf(pid);
  let cpuMs = 0;
  let waitedMs = 0;
  let afterMs = 0;
  const timer = setInterval(() => {
    const usedMs = cpuMsOf(pid) - cpuMsBefore - cpuMs;
    cpuMs += usedMs;
    afterMs += checkMs;
    waitedMs = usedMs < BUSY_SHARE_MIN * checkMs && !isRunnable(pid) ? waitedMs + checkMs : 0;
    if (cpuMs < limitMs && waitedMs < limitMs && afterMs < DESCRIBE_LIMITS_MAX * limitMs) return;
    clearInterval(timer);
    stuck(afterMs);
  }, checkMs);
  return timer;
}
