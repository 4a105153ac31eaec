/**
 * The files that were sent with the job, as its host has unpacked them.
 */
import { workerData } from 'node:worker_threads';
import type { JobThreadData } from '../../../src/worker/jobhost/protocol/host-messages.ts';
import type { UnpackedCode } from '../../../src/worker/jobhost/protocol/unpacked-code.ts';

export function sentCode(): UnpackedCode | null {
  return (workerData as JobThreadData | null)?.code ?? null;
}
