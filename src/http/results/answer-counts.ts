/**
 * Counts the points of a job that have an answer, and the empty cells of each field.
 *
 * The counts come from the stored outputs, so they also hold for a repeated command and for reused rows. The module is
 * loaded on demand, because it needs Arrow.
 *
 * Invariant: one batch is in memory.
 */
import type { Data, RecordBatch, Schema } from 'apache-arrow';
import { hasCode } from '../../base/failures/expected-errors.ts';
import { pointsWithRows } from '../../base/tables/row-origins.ts';
import type { JobId } from '../../base/types.ts';
import { reader } from '../../data/arrow/column-values.ts';
import { filledCounts } from '../../data/arrow/filled-counts.ts';
import { lastOutputOpener } from '../../data/blobs/output-opener.ts';
import { isHidden } from '../../data/rows/plain-rows.ts';
import type { AnswersJson } from '../../protocol/api/jobs.ts';
import { openFile, readPart } from '../datasets/table-bytes.ts';
import type { AnswerShape } from './answer-shape.ts';
import { type InputContext, JobInput } from './job-input.ts';
import type { OutputPart } from './result-state.ts';

const ACCEPTED = 202;

interface CountedJob {
  readonly id: JobId;
  readonly shape: AnswerShape;
  readonly done: number;
  readonly hasInput: boolean;
  readonly parts: readonly OutputPart[];
}

/** @throws PolarisError BLOB_MISSING; the reason of the signal */
export async function countAnswers(context: InputContext, job: CountedJob, signal: AbortSignal): Promise<AnswersJson> {
  const blobStore = lastOutputOpener(context.data.blobStore);
  const { shape, done, parts } = job;
  const tally = new Tally();
  for (const part of parts) {
    signal.throwIfAborted();
    if (shape.kind === 'rows') {
      const { origins, schema, rows, filled } = await openFile(blobStore, part);
      tally.points += pointsWithRows(origins, part);
      if (filled !== null) {
        tally.addRows(schema, rows, filled);
        continue;
      }
    }
    for await (const batch of readPart(blobStore, part)) {
      signal.throwIfAborted();
      if (shape.kind === 'rows') tally.addRows(batch.schema, batch.numRows, filledCounts(batch));
      else if (shape.kind === 'bytes') tally.addBytes(batch);
      else tally.addFields(batch, shape);
    }
  }
  const { points, answers, accepted, filled } = tally;
  const partial = [...filled].filter(([, count]) => count < answers);
  // A function that returns `{ ...row, score }` also returns the empty cells of its input.
  const given = shape.kind === 'rows' && job.hasInput && partial.length > 0 ? await inputColumns(context, job) : [];
  const emptyFields = partial.flatMap(([name, count]) =>
    given.includes(name) ? [] : { name, empty: answers - count },
  );
  const rejected = Array.from(tally.rejected, ([status, count]) => ({ status, count }));
  return {
    done,
    unanswered: Math.max(0, done - points),
    ...(accepted > 0 && { accepted }),
    ...(rejected.length > 0 && { rejected }),
    answers,
    emptyFields,
  };
}

class Tally {
  /** The number of points with an answer. */
  points = 0;
  /** A point for which a function has returned several rows has several answers. */
  answers = 0;
  /** The number of points with the status ACCEPTED and no answer. */
  accepted = 0;
  /** The number of items with an error status, by status. */
  readonly rejected = new Map<number, number>();
  /** The number of answers with a value, by field. */
  readonly filled = new Map<string, number>();
  #lastPoint: unknown = null;

  addRows({ fields }: Schema, rows: number, filled: readonly number[]): void {
    this.answers += rows;
    for (const [at, { name }] of fields.entries()) if (!isHidden(name)) this.#fill(name, filled[at]!);
  }

  addBytes(batch: RecordBatch): void {
    const pointAt = reader(columnOf(batch, 'point')!);
    for (let row = 0; row < batch.numRows; row++) {
      if (pointAt(row) === this.#lastPoint) continue;
      this.#lastPoint = pointAt(row);
      this.points++;
      this.answers++;
    }
  }

  addFields(batch: RecordBatch, { fields, isChunked, hasItems }: Extract<AnswerShape, { kind: 'fields' }>): void {
    const columns = fields.map((name) => ({ name, data: columnOf(batch, name) }));
    const [startAt, endAt] = isChunked ? ['start', 'end'].map((name) => reader(columnOf(batch, name)!)) : [];
    const status = fields.includes('status') ? undefined : columnOf(batch, 'status');
    const statusAt = status && reader(status);
    for (let row = 0; row < batch.numRows; row++) {
      const points = startAt === undefined || endAt === undefined ? 1 : Number(endAt(row)) - Number(startAt(row));
      const rowStatus = Number(statusAt?.(row));
      if (hasItems && rowStatus >= 400) this.rejected.set(rowStatus, (this.rejected.get(rowStatus) ?? 0) + points);
      if (!columns.some(({ data }) => isFilled(data, row))) {
        if (rowStatus === ACCEPTED) this.accepted += points;
        continue;
      }
      this.points += points;
      this.answers += points;
      for (const { name, data } of columns) this.#fill(name, isFilled(data, row) ? points : 0);
    }
  }

  #fill(name: string, count: number): void {
    this.filled.set(name, (this.filled.get(name) ?? 0) + count);
  }
}

function columnOf({ schema, data }: RecordBatch, name: string): Data | undefined {
  return data.children[schema.fields.findIndex((field) => field.name === name)];
}

/** CSV shows an empty text like a null, so both are empty. */
function isFilled(data: Data | undefined, row: number): boolean {
  return data?.getValid(row) === true && data.valueOffsets[row] !== data.valueOffsets[row + 1];
}

/** Returns the names of the input columns, or none if the stream has dropped the rows. */
async function inputColumns(context: InputContext, { id, parts }: CountedJob): Promise<readonly string[]> {
  const input = new JobInput(context, id);
  try {
    return (await input.batchWith(parts.at(-1)!.start)).batch.schema.fields.map(({ name }) => name);
  } catch (thrown) {
    if (hasCode(thrown, 'ROWS_DROPPED')) return [];
    throw thrown;
  } finally {
    await input.close();
  }
}
