/**
 * The rows of the job's input for the requests of a task.
 */
import type { RecordBatch } from 'apache-arrow';
import { PolarisError } from '../../src/base/errors.ts';
import { reader } from '../../src/data/arrow/column-values.ts';
import { withGivenKeys } from '../../src/data/rows/given-json.ts';
import { storedOf } from '../../src/data/rows/stored-batch.ts';
import { isOptional } from '../../src/data/text/as-written.ts';
import { fieldWriter } from '../../src/data/text/json-writer.ts';
import type { InputRow } from './calls.ts';

/** Reads rows in the order of their points. */
export class RowReader {
  readonly #batches: AsyncIterator<RecordBatch>;
  #rows: InputRow[] = [];
  /** Index of the first row that has not been taken. */
  #next = 0;

  constructor(batches: AsyncIterable<RecordBatch>) {
    this.#batches = batches[Symbol.asyncIterator]();
  }

  /** @throws PolarisError BAD_DATA if fewer than `count` rows are left */
  async take(count: number): Promise<readonly InputRow[]> {
    while (this.#rows.length - this.#next < count) {
      const { done, value } = await this.#batches.next();
      if (done === true) throw new PolarisError('BAD_DATA', 'the input has fewer rows than the job has points');
      this.#rows = this.#rows.slice(this.#next).concat(rowsOf(value));
      this.#next = 0;
    }
    this.#next += count;
    return this.#rows.slice(this.#next - count, this.#next);
  }

  async close(): Promise<void> {
    await this.#batches.return?.();
  }
}

export function rowsOf(shown: RecordBatch): readonly InputRow[] {
  const batch = withGivenKeys(storedOf(shown));
  const columns = new Map(
    batch.schema.fields.map((field, at) => {
      const read = reader(batch.data.children[at]!);
      const write = fieldWriter(field);
      return [field.name, (row: number) => write(read(row))];
    }),
  );
  const optional = new Map(
    batch.schema.fields.flatMap((field, at) =>
      isOptional(field) ? [[field.name, reader(batch.data.children[at]!)]] : [],
    ),
  );
  return Array.from({ length: batch.numRows }, (_, row) => ({
    value: (column) => {
      const read = columns.get(column);
      if (read !== undefined) return read(row);
      const mayBeCsv = columns.size === 1 && /[,;]|\\t/.test(columns.get('line')?.(row) ?? '');
      const advice = mayBeCsv ? '. If these lines are a table, add --type csv' : '';
      throw new PolarisError(
        'BAD_METADATA',
        `the input has no column "${column}"; there are ${[...columns.keys()].join(', ')}${advice}`,
      );
    },
    object() {
      const members = [...columns].flatMap(([name, read]) =>
        optional.get(name)?.(row) === null ? [] : `${JSON.stringify(name)}:${read(row)}`,
      );
      return `{${members.join(',')}}`;
    },
  }));
}
