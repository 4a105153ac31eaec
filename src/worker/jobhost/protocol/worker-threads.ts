/**
 * Starts the worker threads of a job host, for tasks and for Masters.
 */
import { Worker } from 'node:worker_threads';
import { JOB_LOG_LINES_PER_SECOND } from '../../../base/limits.ts';
import { ownSecrets } from '../../../base/secrets/job-secrets.ts';
import type { JobLine, ThreadKind, ThreadSetup } from './host-messages.ts';
import { captureLines } from './log-lines.ts';
import { MARK_VARIABLE } from './started-processes.ts';

export function startWorker({ entry, heapMb, hasLoader }: ThreadKind, mark: string, setup?: ThreadSetup): Worker {
  return new Worker(entry, {
    workerData: { setup, hasLoader },
    env: { ...process.env, [MARK_VARIABLE]: mark },
    execArgv: [],
    resourceLimits: { maxOldGenerationSizeMb: heapMb },
    stdout: true,
    stderr: true,
    // Ignore the error of a spare thread: it will not be used, and its replacement reports the error.
  }).on('error', () => {});
}

/** Passes on what Node.js prints in a thread that does not capture its output itself, or not yet. */
export function captureWorker(worker: Worker, pass: (line: JobLine) => void): void {
  for (const source of ['stdout', 'stderr'] as const)
    captureLines(
      worker[source],
      JOB_LOG_LINES_PER_SECOND,
      (line) => pass({ type: 'line', job: null, epoch: null, source, line }),
      ownSecrets().mask,
    );
}
