/**
 * What a task offers to bundled code beyond the public `TaskContext`, so that it can have several calls in progress.
 */
import type { KeyedTask } from '../../base/kept-keys.ts';
import type { TaskServices } from '../../base/services.ts';
import type { Point, Range } from '../../base/types.ts';
import type { LateOutcome } from '../../state/model/overtaken.ts';
import type { SetAside } from '../../state/model/set-aside.ts';
import type { TaskContext } from '../client.ts';
import type { Settling } from './call-window.ts';
import type { FunctionCallee } from './function-callee.ts';

/** Code that uses it begins points before it has settled the earlier ones. It settles all that it has begun, or throws. */
export interface TaskWindow {
  /** The first point that is not acknowledged when the window opens. */
  readonly start: Point;
  /** Calls that may be in progress at once. */
  readonly width: number;
  readonly settling: Settling;
  /** The leader looks for a failure that all rows share. Absent: false. */
  readonly isWatched?: boolean;
  /** Begins the next points, at most `size`. 'full' until more are committed; null if no further point may be begun. */
  begin(size: number): Range | 'full' | null;
  /** Resolves when a full window may have room again, or the task must stop. */
  room(size: number): Promise<unknown>;
  /** The points from the cursor up to `end` are done. */
  acknowledge(end: Point): void;
  /** The range begins at the cursor. */
  setAside(range: SetAside): void;
  /** The points were set aside as overtaken. */
  settleLate(outcome: Omit<LateOutcome, 'output'>): void;
}

/** The job's `taskTimeoutMs`, which may change during a call. */
export interface CallTimeout {
  readonly ms: number | null;
  /** Starts the timer of a call. Its limit is `ms`, or without one `otherwiseMs`, plus `extraMs`. */
  start(expired: () => void, limits?: { readonly extraMs?: number; readonly otherwiseMs?: number }): CallTimer;
}

export interface CallTimer {
  isPaused: boolean;
  cancel(): void;
}

/** The window of a task in a thread, which emits rows and decides when to commit. */
export interface ThreadWindow extends TaskWindow {
  /** Whether the job has dealt out `width`. Otherwise it is 1, and the code may choose another one. */
  readonly hasWidth: boolean;
  /** So many calls with the same error pause the job, if it is watched. */
  readonly sharedCalls: number;
  readonly timeout: CallTimeout;
  /** The present time between two reports of a moving window. Infinite for a fixed one. */
  reportGapMs(): number;
  /** Emits a batch or `PlainRows` for the points that are acknowledged or settled late next. */
  emit(rows: object, work: Range): Promise<void>;
  /** Has all that is settled committed. The answer tells whether it is, also to later parts of the lease. */
  report(): () => boolean;
  /** Resolves when a commit has made this true, or the task must stop. */
  until(isCommitted: () => boolean): Promise<unknown>;
}

export interface BundledTask<Metadata> extends TaskContext<Metadata>, KeyedTask {
  /** Whether `take` may wait. */
  readonly isMetered: boolean;
  /** Null on a runner, and under a leader that cannot defer points. */
  readonly services: TaskServices | null;
  /** As `signal.aborted`, and true even before a thread that is never idle has got the message. */
  readonly stopped: boolean;
  /** If the task spans done rows, its positions are places in this list of its points. Absent: they are points. */
  readonly scattered?: readonly Point[];
  /** A chunk has only consecutive ones of those points if its function takes a context. Absent: false. */
  readonly hasConsecutiveChunks?: boolean;
  /**
   * Extends the current piece towards `end`, if it fills the window. At most `commitEvery` of its points may exist, as with keys that
   * are far apart. The added points count as skipped.
   *
   * @returns the end of the piece
   */
  stretch(end: Point): Point;
  openWindow(): ThreadWindow;
  /** The Python function that was sent with the job. Its process stays for the next task. @throws SetUpError */
  openPython(): Promise<FunctionCallee>;
}
