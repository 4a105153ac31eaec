/**
 * RunRows: all rows of a named run as if they were those of one job. The input of its newest job comes first, and the
 * absent rows follow.
 */
import type { Schema } from 'apache-arrow';
import type { Point, Range } from '../../base/types.ts';
import { traitsOf } from '../../state/model/job-traits.ts';
import { absentRowCount } from '../../state/model/named-run.ts';
import { type EarlierJob, tableOf } from './comparison.ts';
import { type JobTable, schemaOf } from './match-tables.ts';
import type { EarlierAnswers } from './reused-outputs.ts';
import { BEGUN, DONE, LEFT, rowStates, UNCERTAIN } from './row-states.ts';

/** A table, with the range of points that its rows have in the run. */
export interface PlacedTable extends JobTable, Range {
  readonly schema: Schema;
}

export interface RunRows extends EarlierAnswers {
  readonly tables: readonly PlacedTable[];
  readonly states: Uint8Array;
}

export async function runRowsOf({ job, blobStore }: EarlierJob, signal: AbortSignal): Promise<RunRows> {
  const { spec } = job;
  const absent = spec.named?.absent;
  const tables: PlacedTable[] = [];
  for (const table of [tableOf(spec), ...(absent?.tables ?? [])]) {
    const start = tables.at(-1)?.end ?? 0;
    const schema = await schemaOf({ ...table, blobStore }, signal);
    tables.push({ ...table, schema, start, end: start + table.input.rows });
  }
  const uncertain = [...job.uncertain, ...shifted(absent?.uncertain, spec.end)];
  const keys = [...(spec.reuses?.keys ?? []), ...shifted(absent?.keys, spec.end)];

  const states = new Uint8Array(spec.end + absentRowCount(spec.named)).fill(DONE);
  states.set(rowStates(job));
  for (const { start, end } of shifted(absent?.begun, spec.end)) states.fill(BEGUN, start, end);
  for (const { start, end } of uncertain) states.fill(UNCERTAIN, start, end);
  // An older job has begun these rows, even if the newest one has not reached them.
  for (const { start, end } of keys) {
    for (let point = start; point < end; point++) if (states[point] === LEFT) states[point] = BEGUN;
  }
  return {
    spec: { ...spec, ...(spec.reuses && { reuses: { ...spec.reuses, keys } }) },
    tables,
    states,
    uncertain,
    returned: job.returned,
    blobStore,
    outputs: [...job.outputs, ...(absent?.outputs ?? []).map((output) => ({ ...output, offset: spec.end }))],
    pointColumns: traitsOf(spec).pointColumns,
  };
}

function shifted<T extends Range>(ranges: readonly T[] | undefined, by: Point): T[] {
  return (ranges ?? []).map((range) => ({ ...range, start: range.start + by, end: range.end + by }));
}
