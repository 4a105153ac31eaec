/**
 * TaskValues: gives the code of one task its rows and tables, as plain values or as Arrow's views.
 *
 * It also compares the integers of both. A number, a bigint and a string of digits are never equal, so a lookup from one
 * into the other finds nothing and throws no error.
 */

import type { RecordBatch, Table } from 'apache-arrow';
import { must } from '../../../../base/assert.ts';
import type { Lookup } from '../../../../data/lookups/lookup.ts';
import { withStored } from '../../../../data/rows/stored-batch.ts';
import { joinWarning } from '../../../../jobtype/join-warning.ts';
import { refusingArrowMembers } from '../../../../jobtype/views/arrow-members.ts';
import type { SharedTable } from '../data/table-cache.ts';

/** The first rows of a table or an input show its types, unless all their cells are null. */
const SAMPLED_ROWS = 16;
/** An unrelated column must not hide the key of the join, and a wide table must not fill the screen. */
const WARNED_COLUMNS_MAX = 4;

type ReadRow = (index: number) => object;
/** Says for each column with integers whether they are numbers, bigints or strings. */
type IntegerTypes = ReadonlyMap<string, string>;

interface TaskValuesOptions {
  readonly warn: (text: string) => void;
}

/** These modules need Arrow. They are kept, because even a repeated `import()` asks the loader's hooks. */
let arrowViews: typeof import('../../../../jobtype/views/arrow-views.ts') | undefined;
let shownColumns: typeof import('../../../../data/rows/shown-columns.ts') | undefined;
let inputValues: typeof import('../../../../data/rows/input-values.ts') | undefined;
let inputWarnings: typeof import('../../../../data/rows/input-warnings.ts') | undefined;
let tableLookups: typeof import('./table-lookups.ts') | undefined;

/** Removes what only readers of plain values understand: a hidden column, and the quotes in mixed columns. */
async function withUnquoted(batch: RecordBatch): Promise<RecordBatch> {
  shownColumns ??= await import('../../../../data/rows/shown-columns.ts');
  return shownColumns.withUnquoted(batch);
}

export async function* asColumns(batches: AsyncIterable<RecordBatch>): AsyncGenerator<RecordBatch> {
  for await (const batch of batches) yield withStored(await withUnquoted(batch), batch);
}

export class TaskValues {
  /** Whether the code gets plain values. */
  isPlain = false;
  readonly #options: TaskValuesOptions;
  /** A call may ask for a table in each point, and gets one copy. */
  #tables: Map<string, Promise<Table | unknown[]>> | null = null;
  /** The indexes that the task has got, by table and column. The code may ask for one in each point. */
  #lookups: Map<string, Lookup> | null = null;
  #tableTypes: Map<string, IntegerTypes> | null = null;
  /** Reads the types of the input. Most tasks have no table, and never call it. */
  #inputTypes: (() => IntegerTypes) | null = null;

  constructor(options: TaskValuesOptions) {
    this.#options = options;
  }

  /** Returns a batch of the input for code that reads its columns. */
  async prepare(stored: RecordBatch): Promise<RecordBatch> {
    arrowViews ??= await import('../../../../jobtype/views/arrow-views.ts');
    const batch = await withUnquoted(stored);
    arrowViews.prepareViews(batch);
    this.#sampleInput(() => (at) => batch.get(at)!, batch.numRows);
    // Job types with Arrow's views have got these warnings at the submit.
    if (!this.isPlain) return batch;
    inputWarnings ??= await import('../../../../data/rows/input-warnings.ts');
    const { jobTypeWarnings } = inputWarnings;
    for (const warning of jobTypeWarnings(batch.schema.fields)) this.#options.warn(`in Arrow batches, ${warning}`);
    return batch;
  }

  /** Returns the reader of the rows in a batch of the input. */
  async rowsIn(batch: RecordBatch): Promise<ReadRow> {
    if (!this.isPlain) {
      const viewed = await this.prepare(batch);
      return (at) => must(viewed.get(at), 'a batch has each of its rows');
    }
    inputValues ??= await import('../../../../data/rows/input-values.ts');
    const { rowReader } = inputValues;
    this.#sampleInput(() => rowReader(batch.slice(0, SAMPLED_ROWS)), batch.numRows);
    return rowReader(batch);
  }

  /** Each call of `work` gets its own copy of a table. */
  forgetTables(): void {
    this.#tables = null;
  }

  table(name: string, read: () => Promise<SharedTable>): Promise<Table | unknown[]> {
    this.#tables ??= new Map();
    const table = this.#tables.get(name) ?? read().then((shared) => this.#given(name, shared));
    this.#tables.set(name, table);
    // The code may ask again after an error.
    table.catch(() => this.#tables?.delete(name));
    return table;
  }

  /** Returns a promise only if the task does not have the index yet. */
  lookup(name: string, column: string, read: () => Promise<SharedTable>): Lookup | Promise<Lookup> {
    return this.#lookups?.get(`${name} ${column}`) ?? this.#loadLookup(name, column, read);
  }

  async #loadLookup(name: string, column: string, read: () => Promise<SharedTable>): Promise<Lookup> {
    tableLookups ??= await import('./table-lookups.ts');
    const lookup = tableLookups.sharedLookup(await read(), name, column);
    this.#lookups ??= new Map();
    this.#lookups.set(`${name} ${column}`, lookup);
    return lookup;
  }

  #given(name: string, shared: SharedTable): Table | unknown[] {
    const table = this.isPlain ? refusingArrowMembers(shared.rows()) : shared.arrow;
    const count = Array.isArray(table) ? table.length : table.numRows;
    this.#tableTypes ??= new Map();
    this.#tableTypes.set(
      name,
      this.#integerTypes((at) => table.at(at) as object, count),
    );
    this.#compare();
    return table;
  }

  #sampleInput(newReader: () => ReadRow, count: number): void {
    if (this.#inputTypes !== null) return;
    this.#inputTypes = () => this.#integerTypes(newReader(), count);
    this.#compare();
  }

  #compare(): void {
    if (this.#inputTypes === null || this.#tableTypes === null) return;
    const input = this.#inputTypes();
    let count = 0;
    for (const [table, types] of this.#tableTypes) {
      for (const [column, type] of types) {
        const inputType = input.get(column) ?? type;
        if (inputType === type) continue;
        this.#options.warn(joinWarning({ column, table, inputType, tableType: type }));
        if (++count === WARNED_COLUMNS_MAX) return;
      }
    }
  }

  #integerTypes(read: ReadRow, count: number): IntegerTypes {
    const types = new Map<string, string>();
    const withFractions = new Set<string>();
    for (let at = 0; at < Math.min(count, SAMPLED_ROWS); at++) {
      for (const [name, value] of Object.entries(read(at))) {
        // A plain integer beyond 2^53 is a bigint in any column.
        const isBigint = typeof value === 'bigint' && (!this.isPlain || Number.isSafeInteger(Number(value)));
        const isDigits = typeof value === 'string' && /^\d+$/.test(value);
        if (isBigint || isDigits || Number.isInteger(value)) types.set(name, typeof value);
        else if (typeof value === 'number') withFractions.add(name);
      }
    }
    return new Map([...types].filter(([name]) => !withFractions.has(name)));
  }
}
