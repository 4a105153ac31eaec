/**
 * What the node of a script has to tell its user. The front end words it, and the script prints it.
 */
import type { Change } from './previous-call.ts';

export interface RowCounts {
  /** Null while a lazy call has not reached the end of its input. */
  readonly total: number | null;
  readonly done: number;
  readonly failed: number;
}

export type LoopNotice =
  /** A call that had finished has an age. */
  | ({ readonly kind: 'continued'; readonly name: string | null; readonly ageMs: number | null } & RowCounts)
  /** The answers of an earlier call are not used. These settings differ, or else its function or its rows do. */
  | { readonly kind: 'started-over'; readonly settings: readonly string[] }
  /** The script has an unfinished run with other arguments. */
  | { readonly kind: 'other-arguments'; readonly run: string }
  /** A lazy call begins with rows that the unfinished run did not have. */
  | { readonly kind: 'other-rows' }
  /** The lazy calls of a script did not have these done rows of an earlier run. */
  | { readonly kind: 'unmatched'; readonly done: number }
  /** The user must choose between `amend` and `again`. */
  | { readonly kind: 'choice'; readonly done: number; readonly change: Change }
  | { readonly kind: 'name-shared' | 'name-busy'; readonly name: string }
  | { readonly kind: 'page'; readonly url: string }
  | ({ readonly kind: 'progress'; readonly seconds: number; readonly ran: number } & RowCounts)
  /** The script has all answers, and has not reported so many of them. */
  | { readonly kind: 'interrupted'; readonly count: number }
  | { readonly kind: 'paused'; readonly job: string }
  | { readonly kind: 'unrecorded'; readonly cause: string }
  | ({
      readonly kind: 'proof';
      readonly job: string;
      readonly repeated: number;
      readonly mixed: readonly string[];
    } & RowCounts)
  | ({ readonly kind: 'stopped'; readonly job: string; readonly isAtMostOnce: boolean } & RowCounts);
