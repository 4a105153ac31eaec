/**
 * KeptHost: a job host that outlives its node. A script's process starts one node per call, and keeps the host for the
 * next node.
 *
 * A host and its threads take longer to start than a small job takes. For a Python function they run no job code
 * themselves, so they can serve the next job. The Python processes never do: each job imports its function from
 * scratch.
 */
import type { ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { withoutSecrets } from '../../../base/secrets/variables.ts';
import type { HostOrder } from '../protocol/host-messages.ts';
import { threadHeapFlags, withPinnedOptions } from '../protocol/node-options.ts';
import { MARK_VARIABLE } from '../protocol/started-processes.ts';
import { forkDetached } from '../protocol/supervised-child.ts';

export interface ForkedHost {
  readonly child: ChildProcess;
  readonly mark: string;
}

/** Starts a job host. Until it gets its setup, it runs no job code, and exits when its channel closes. */
export function forkHost(entry: string, args: readonly string[], flags: string[] = []): ForkedHost {
  const mark = randomUUID();
  const execArgv = [...flags, ...threadHeapFlags()];
  const child = forkDetached(entry, args, { execArgv, env: { ...inheritedVariables(), [MARK_VARIABLE]: mark } });
  // Ignore the error of a spare process: it will not be used, and its replacement reports the error.
  child.on('error', () => {});
  return { child, mark };
}

export function inheritedVariables(): NodeJS.ProcessEnv {
  // Drop TRACEPARENT, since the trace in which the node was started does not belong to any job.
  const { TRACEPARENT: _trace, [MARK_VARIABLE]: _mark, ...inherited } = withoutSecrets(process.env);
  return withPinnedOptions(inherited);
}

class KeptHost {
  isEnabled = false;
  #host: ForkedHost | undefined;

  /**
   * Replaces the kept host.
   * @param host a process that waits for a setup
   */
  put(host: ForkedHost | undefined): void {
    if (host === undefined) return;
    this.take()?.child.kill('SIGKILL');
    if (this.isEnabled) this.#host = host;
    else host.child.kill('SIGKILL');
  }

  /**
   * Starts the Python interpreters while the node starts. The environment must already be that of the next job.
   * @param directory a writable folder
   */
  expectPython(count: number, directory: string): void {
    const orders: HostOrder[] = [{ type: 'expect-python', count, directory, variables: inheritedVariables() }];
    this.#host?.child.send(orders, () => {});
  }

  take(): ForkedHost | undefined {
    const host = this.#host;
    this.#host = undefined;
    return host;
  }

  disable(): void {
    this.isEnabled = false;
    this.put(this.take());
  }
}

export const keptHost = new KeptHost();
