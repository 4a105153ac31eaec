/**
 * TypeChanges: refuses the tasks of an installed job type whose code has changed since the node read it.
 *
 * A new thread would refuse them too (protocol/job-module.ts). But a thread that has loaded the old code would run it
 * again, also for the rows that the edit was meant to repair. In a local run it may, so that an edit does not end the
 * run. There, only the files count that no thread holds in memory, such as the script of a child process.
 */
import type { Logger } from '../../../base/logging/logger.ts';
import { PinnedFiles } from '../loader/pinned-files.ts';
import type { FailedSetUp } from '../protocol/set-up.ts';
import type { HostedType } from './hosted-type.ts';

/** The pause after a check, as a multiple of its duration. So checks take at most 2 % of the node's time. */
const PAUSE_FACTOR = 50;
/** A check that a busy machine has delayed must not hide an edit for long. */
const PAUSE_MS_MAX = 500;

interface Watch {
  readonly pinned: PinnedFiles;
  change: string | null;
  dueAtMs: number;
}

export class TypeChanges {
  readonly #log: Logger;
  /** By the name of the job type. */
  readonly #watches = new Map<string, Watch>();

  constructor(log: Logger) {
    this.#log = log;
  }

  /** Returns null if a task of the type may run. */
  refusal(type: HostedType): FailedSetUp | null {
    if (type.files === undefined) return null;
    const { name } = type.info;
    const watch = this.#watches.get(name) ?? { pinned: watchedFiles(type), change: null, dueAtMs: 0 };
    this.#watches.set(name, watch);
    const sinceMs = performance.now();
    if (sinceMs >= watch.dueAtMs) {
      const change = watch.pinned.findChange();
      const untilMs = performance.now();
      watch.dueAtMs = untilMs + Math.min(PAUSE_FACTOR * (untilMs - sinceMs), PAUSE_MS_MAX);
      if (change !== null && watch.change === null)
        this.#log.warn({ jobType: name, warning: change }, 'job type has changed');
      watch.change = change;
    }
    if (watch.change === null) return null;
    return { error: watch.change, setUp: type.snapshot?.isLocal === true ? 'lasting' : 'transient' };
  }
}

function watchedFiles({ kind, files = [], imported = [], snapshot }: HostedType): PinnedFiles {
  if (snapshot?.isLocal !== true || kind === 'program') return new PinnedFiles(files, snapshot);
  const inMemory = new Set([snapshot.tsx?.tsconfig, ...imported.map(({ path }) => path)]);
  return new PinnedFiles(
    files.filter(({ path }) => !inMemory.has(path)),
    { ...snapshot, lateList: null },
  );
}
