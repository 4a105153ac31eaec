/**
 * Prepares apache-arrow for job code, so that its rows, lists, batches and tables lose no data silently. It changes the
 * classes of the whole thread. It is imported on demand, since it needs Arrow.
 */
import { type Data, RecordBatch, StructRow, Table, Vector } from 'apache-arrow';
import { instance as getVisitor } from 'apache-arrow/visitor/get';
import { withFastGet } from '../../data/arrow/vector-getter.ts';
import { checkAssignments } from './assignments.ts';
import { checkKeys } from './fixed-keys.ts';
import { addIndexes, addRowIndexes } from './indexes.ts';

/** The keys under which a row has its struct and its index. */
const PARENT = Symbol.for('parent');
const ROW_INDEX = Symbol.for('rowIndex');

const prepared = new WeakSet<object>();

/** Call this before job code gets the batch. In a test, its classes may be those of the user's own apache-arrow. */
export function prepareViews(batch: RecordBatch): void {
  if (!prepared.has(RecordBatch.prototype)) prepareOwnClasses();
  const prototype: object = Object.getPrototypeOf(batch);
  const vector = prepared.has(prototype) ? null : batch.getChildAt(0);
  if (vector === null) return;
  prepared.add(prototype);
  addIndexes(vector.constructor.prototype);
  addRowIndexes(prototype);
}

/** Returns a table for job code, whose batches are prepared. */
export function viewedTable(batches: RecordBatch[]): Table {
  if (!prepared.has(RecordBatch.prototype)) prepareOwnClasses();
  return new Table(batches);
}

function prepareOwnClasses(): void {
  prepared.add(RecordBatch.prototype);
  addIndexes(Vector.prototype);
  addRowIndexes(RecordBatch.prototype);
  addRowIndexes(Table.prototype);
  const { getChildAt } = RecordBatch.prototype;
  RecordBatch.prototype.getChildAt = function (this: RecordBatch, index: number) {
    const vector = getChildAt.call(this, index);
    return vector && withFastGet(vector);
  };
  checkAssignments();
  checkKeys();
  for (const name of ['constructor', 'valueOf', 'toString', 'hasOwnProperty', 'toArray']) uncoverField(name);
}

/** A row looks a key up in its prototype first, which would hide the count of a word such as "constructor". */
function uncoverField(name: string): void {
  const inherited: unknown = Reflect.get(StructRow.prototype, name);
  Object.defineProperty(StructRow.prototype, name, {
    get(this: { readonly [PARENT]: Data | null; readonly [ROW_INDEX]: number }): unknown {
      const struct = this[PARENT];
      const at = struct?.type.children.findIndex((field) => field.name === name) ?? -1;
      return at < 0 ? inherited : getVisitor.visit(struct!.children[at]!, this[ROW_INDEX]);
    },
    // The row has written the value into its column before it calls this.
    set(): void {},
  });
}
