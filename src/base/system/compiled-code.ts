/**
 * The link between a program and the code cache of its launcher (bin/launcher.ts).
 */
import type { EventEmitter } from 'node:events';

export const SAVE_CODE_CACHE = 'polaris:save-code-cache';
/** The key of the global symbol through which the provided packages load their parts of the program. */
export const PROVIDED_PARTS = 'polaris.parts';

/**
 * Writes the missing caches. Job hosts and threads are killed instead of exiting, so they call this after a task, when
 * the functions that a task needs are compiled.
 */
export function saveCodeCache(): void {
  (process as EventEmitter).emit(SAVE_CODE_CACHE);
}
