/**
 * The setup of this thread. A spare thread (spare-threads.ts) starts without one, and gets it in its first
 * message.
 */
import { pathToFileURL } from 'node:url';
import { workerData } from 'node:worker_threads';
import { builtPath } from '../../../base/system/package.ts';
import type { ThreadSetup } from './host-messages.ts';

export const EMPTY_MODULE = builtPath('empty.mjs');

export const threadData: { setup: ThreadSetup | null } = { setup: workerData?.setup ?? null };
const hasLoader = workerData?.hasLoader === true;
// Job code may read `workerData`, and must find the same in a spare thread as in a new one.
for (const key of Object.keys(workerData ?? {})) delete workerData[key];

/**
 * Loads modules in a spare thread, along with Node's loader of ES modules. Errors are left to the code that needs the
 * modules.
 */
export function preload(imports: readonly Promise<unknown>[]): void {
  const hooks = hasLoader && import('../loader/module-loader.ts').then((loader) => loader.prepareLoader());
  void Promise.allSettled([...imports, hooks, import(pathToFileURL(EMPTY_MODULE).href)]);
}
