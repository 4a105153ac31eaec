/**
 * Entry points of the threads and processes that run job code. They are bundled with the packages that job code shares
 * with them, and start from V8's code cache (bin/build-program.ts).
 */
import { builtPath } from '../../../base/system/package.ts';
import { isFunction } from '../../../state/model/job-code.ts';
import type { ThreadKind, ThreadSetup } from './host-messages.ts';
import type { UnpackedCode } from './unpacked-code.ts';

export const CODE_ENTRIES = {
  task: 'src/worker/jobhost/thread/thread-main',
  master: 'src/worker/jobhost/masters/master-main',
  partition: 'src/worker/jobhost/partitions/partition-main',
  describe: 'src/worker/jobhost/process/describe-main',
} as const;

/** Placeholder for the job type of a function that is not submitted yet. */
export const ANY_FUNCTION = '--any-function';

export const FUNCTION_ENTRY = builtPath('bin/function-main.js');

interface HostedCode {
  readonly module: string;
  readonly code?: UnpackedCode | undefined;
}

/** Whether the job type is ours: a bundled one, or the loop around a function. */
export function runsBundledCode({ module, code }: HostedCode): boolean {
  return module.startsWith(builtPath('jobs/')) || isFunction(code?.manifest);
}

export function taskEntry({ code }: HostedCode): string {
  return isFunction(code?.manifest) ? FUNCTION_ENTRY : bundledEntry('task');
}

export function bundledEntry(role: keyof typeof CODE_ENTRIES): string {
  return builtPath(`bin/${role}-main.js`);
}

export function masterThreadKind({ heapMb, snapshot }: ThreadSetup): ThreadKind {
  return { entry: bundledEntry('master'), heapMb, hasLoader: snapshot !== undefined };
}

/** The number of spare threads for tasks. It is small, since each takes memory and a job may need only one. */
export const SPARE_THREADS_MAX = 2;
