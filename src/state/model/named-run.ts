/**
 * A named run is a sequence of jobs, of which the newest has all that the run has done. The rows that its input lacks are stored
 * with it as absent rows, so a later job needs no older one.
 *
 * Invariants: a run has at most one newest job · a job is accepted only as the successor of that one · a row that the run has begun is
 * either in the input of the newest job or among its absent rows, and never in both.
 */
import type { Handle } from '../../base/handle.ts';
import type { KeptKeys } from '../../base/kept-keys.ts';
import type { JobId, LogIndex, Range } from '../../base/types.ts';
import type { Output } from './job-types.ts';
import type { Uncertain } from './views.ts';

/** Absent rows with equal columns share a table. A submit reads its input at least once for each table. */
export const ABSENT_TABLES_MAX = 64;

export interface NamedRun {
  readonly name: string;
  /** A UUID that stands for the name in its namespace. It is recorded among the ended jobs if the newest job is evicted. */
  readonly key: string;
  /** The client's digest of the input or range. */
  readonly rows: string;
  readonly previous: JobId | null;
  /** The job may start a run whose rows were evicted. */
  readonly isAgain: boolean;
  readonly isNewest: boolean;
  readonly absent: AbsentRows | null;
}

export interface RowTable {
  readonly input: Handle;
  /** This has the same meaning as in a `JobSpec`. */
  readonly files: Handle | null;
}

/** The rows of all tables are numbered consecutively. A row is done unless it is listed as uncertain or begun. */
export interface AbsentRows {
  readonly tables: readonly RowTable[];
  readonly outputs: readonly Output[];
  readonly uncertain: readonly Uncertain[];
  readonly begun: readonly Range[];
  readonly keys: readonly KeptKeys[];
  /** The lowest stamp of the copies of its blobs. */
  readonly stamp: LogIndex;
}

export function* absentHandles(named: NamedRun | undefined): Generator<Handle> {
  for (const { input, files } of named?.absent?.tables ?? []) {
    yield input;
    if (files !== null) yield files;
  }
  for (const { handle } of named?.absent?.outputs ?? []) yield handle;
}

export function absentRowCount(named: NamedRun | undefined): number {
  return named?.absent?.tables.reduce((sum, { input }) => sum + input.rows, 0) ?? 0;
}
