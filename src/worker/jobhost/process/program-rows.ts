/**
 * ProgramRows: the rows of a task's input, one at a time and in order, for programs per point.
 */

import type { RecordBatch } from 'apache-arrow';
import type { Point } from '../../../base/types.ts';
import { readArrowStream } from '../../../data/arrow/arrow-stream.ts';
import { sliceRows } from '../../../data/arrow/batch-cutter.ts';
import { reader } from '../../../data/arrow/column-values.ts';
import { bytesOf, sourceOf } from '../../../data/arrow/sources.ts';
import { withGivenKeys } from '../../../data/rows/given-json.ts';
import { fieldWriter } from '../../../data/text/json-writer.ts';
import type { TaskOrder } from '../../../protocol/wire/messages.ts';
import { ALL_POINTS, selectionOf } from '../../../state/model/selection.ts';
import { pointsOfOrder } from '../../core/placed-leases.ts';
import type { InputReader } from '../thread/data/input-reader.ts';
import { missingRow } from '../thread/task/input-rows.ts';
import { type InputFormat, plainText, writerOf } from './program-input.ts';
import type { TextRow } from './program-template.ts';

export interface ProgramRow extends TextRow {
  /** What a program reads on stdin. @throws PolarisError BAD_METADATA, BAD_DATA */
  bytes(format: InputFormat): Promise<Uint8Array>;
}

export class ProgramRows {
  readonly #order: TaskOrder;
  readonly #reader: InputReader;
  #rows: AsyncGenerator<ProgramRow> | null = null;
  /** The point of the row that `#rows` yields next. */
  #next: Point | null = null;

  constructor(order: TaskOrder, inputReader: InputReader) {
    this.#order = order;
    this.#reader = inputReader;
  }

  /** @throws PolarisError when the input cannot be read */
  async at(point: Point): Promise<ProgramRow> {
    if (this.#rows === null || point !== this.#next) {
      await this.#rows?.return(null);
      this.#rows = this.#read(point);
    }
    const { done, value } = await this.#rows.next();
    if (done === true) throw missingRow(point);
    this.#next = point + 1;
    return value;
  }

  /** Reads the rows from `start` up to the next gap between the task's points. */
  async *#read(start: Point): AsyncGenerator<ProgramRow> {
    const points = selectionOf(this.#order) ?? ALL_POINTS;
    const end = points.trim(start, points.cutAtGap(start, pointsOfOrder(this.#order).end, Number.MAX_SAFE_INTEGER)).end;
    for await (const batch of readArrowStream(this.#reader.bytes({ of: 'input', start, end }))) yield* rowsOf(batch);
  }
}

function* rowsOf(batch: RecordBatch): Generator<ProgramRow> {
  const { schema, data } = withGivenKeys(batch);
  const { fields } = schema;
  const columns = fields.map(({ name }) => name);
  const texts = fields.map((field, at) => {
    const [read, write] = [reader(data.children[at]!), fieldWriter(field)];
    return (row: number) => plainText(write(read(row)));
  });
  for (let row = 0; row < batch.numRows; row++) {
    yield {
      columns,
      text: (column) => texts[column]!(row),
      async bytes(format) {
        const write = await writerOf(format);
        return bytesOf(write(sourceOf(sliceRows(batch, row, row + 1))));
      },
    };
  }
}
