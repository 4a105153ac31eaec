/**
 * KeptHost: the job host that a process keeps between its nodes, which it starts one after the other for the calls of a script.
 *
 * A host and its threads take longer to start than a small job takes. Those of a Python function run no job code themselves, so they
 * can serve the next job. The Python processes never do: each job imports its function from scratch.
 */
import type { ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { withoutSecrets } from '../../../base/secrets/variables.ts';
import type { HostOrder } from '../protocol/host-messages.ts';
import { MARK_VARIABLE } from '../protocol/started-processes.ts';
import { forkDetached } from '../protocol/supervised-child.ts';

export interface ForkedHost {
  readonly child: ChildProcess;
  readonly mark: string;
}

/** Until the process has its setup, it runs no job code, and exits when its channel closes. */
export function forkHost(entry: string, args: readonly string[], execArgv: string[] = []): ForkedHost {
  const mark = randomUUID();
  const child = forkDetached(entry, args, { execArgv, env: { ...inheritedVariables(), [MARK_VARIABLE]: mark } });
  // A process that fails while it waits is not taken, and the one that replaces it reports the error.
  child.on('error', () => {});
  return { child, mark };
}

export function inheritedVariables(): NodeJS.ProcessEnv {
  // The trace of the node's own start is not that of a job.
  const { TRACEPARENT: _trace, [MARK_VARIABLE]: _mark, ...inherited } = withoutSecrets(process.env);
  return inherited;
}

class KeptHost {
  isEnabled = false;
  #host: ForkedHost | undefined;

  /** Replaces the kept host. @param host waits for a setup */
  put(host: ForkedHost | undefined): void {
    if (host === undefined) return;
    this.take()?.child.kill('SIGKILL');
    if (this.isEnabled) this.#host = host;
    else host.child.kill('SIGKILL');
  }

  /** Has the interpreters start while the node does. Requires the environment of the next job. @param directory is writable */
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
