/**
 * LoadedTables: the columns of datasets that DuckDB holds, for one query and for the next ones.
 *
 * A table is known by the hashes of its data, so it is never out of date. Its columns are named by their position,
 * because DuckDB ignores the case of names and Arrow does not.
 *
 * Invariant: a table is found only once it is complete.
 */
import type { DuckDBAppender, DuckDBConnection } from '@duckdb/node-api';
import { type Data, type Field, Null, type Schema } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import { makeColumn } from '../arrow/column-builder.ts';
import { kindOf, nameText } from '../arrow/column-type.ts';
import type { BatchSource } from '../arrow/sources.ts';
import { column, constant, type Node, select, table } from './syntax/tree.ts';
import { duckdb, native } from './vectors/binding.ts';
import { duckdbType, TooFine, writeVector } from './vectors/write-vectors.ts';

/**
 * The rows of a table. Its batches have some of the columns, with types that DuckDB can cast to those of the schema.
 */
export interface TableRows {
  readonly schema: Schema;
  /** @param wanted the columns that are loaded. The others may have any type. */
  batches(wanted: readonly Field[]): BatchSource;
}

export interface LoadedTable {
  readonly name: string;
  readonly schema: Schema;
  /** The names of the columns that were loaded. */
  readonly columns: ReadonlySet<string>;
  /** The columns with nanosecond values that are not whole microseconds. */
  readonly fine: ReadonlySet<string>;
  /** Size of the loaded columns in Arrow format. */
  readonly bytes: number;
}

/** Thrown when a column needs nanosecond precision. The message is the column's name. */
class FineColumn extends Error {}

export class LoadedTables {
  readonly #connection: DuckDBConnection;
  /** The tables by key, with the most recently used one last. */
  readonly #tables = new Map<string, LoadedTable>();
  #count = 0;

  constructor(connection: DuckDBConnection) {
    this.#connection = connection;
  }

  find(key: string): LoadedTable | undefined {
    const found = this.#tables.get(key);
    if (this.#tables.delete(key)) this.#tables.set(key, found!);
    return found;
  }

  /** Replaces the table of this key by one that also has these columns. @throws PolarisError BAD_QUERY */
  async load(key: string, dataset: string, rows: TableRows, wanted: readonly Field[]): Promise<LoadedTable> {
    const columns = new Set([...(this.find(key)?.columns ?? []), ...wanted.map(({ name }) => name)]);
    await this.drop(key);
    const name = `t${++this.#count}`;
    const fine = new Set<string>();
    // The loop ends, because each retry loads one more column with nanosecond precision.
    for (;;) {
      try {
        const bytes = await this.#fill(name, rows, columns, new ColumnLoader(dataset, fine));
        const loaded = { name, schema: rows.schema, columns, fine, bytes };
        this.#tables.set(key, loaded);
        return loaded;
      } catch (thrown) {
        await this.#connection.run(`DROP TABLE IF EXISTS ${name}`);
        if (!(thrown instanceof FineColumn)) throw thrown;
        fine.add(thrown.message);
      }
    }
  }

  async drop(key: string): Promise<void> {
    const found = this.#tables.get(key);
    if (this.#tables.delete(key)) await this.#connection.run(`DROP TABLE ${found!.name}`);
  }

  /** Drops the least recently used tables beyond these limits. */
  async trim({ bytes, count }: { readonly bytes: number; readonly count: number }): Promise<void> {
    let total = [...this.#tables.values()].reduce((sum, one) => sum + one.bytes, 0);
    for (const [key, oldest] of this.#tables) {
      if (total <= bytes && this.#tables.size <= count) return;
      total -= oldest.bytes;
      await this.drop(key);
    }
  }

  async #fill(name: string, rows: TableRows, columns: ReadonlySet<string>, loader: ColumnLoader): Promise<number> {
    const stored = [...rows.schema.fields.entries()].filter(([, field]) => columns.has(field.name));
    const definitions = stored.map(([at, field]) => `c${at} ${loader.typeOf(field)}`);
    // A table needs a column to have rows.
    await this.#connection.run(`CREATE TABLE ${name} (${definitions.join(', ') || 'c INTEGER'})`);
    const names = stored.length === 0 ? [null] : stored.map(([, field]) => field.name);
    const appender = await this.#connection.createAppender(name);
    let bytes = 0;
    try {
      for await (const { schema, data, numRows: length } of rows.batches(stored.map(([, field]) => field))) {
        const places = new Map<string | null, number>(schema.fields.map((field, at) => [field.name, at]));
        const missing = makeColumn({ type: new Null(), length, nullCount: length });
        const values = names.map((one) => [one ?? '', data.children[places.get(one) ?? -1] ?? missing] as const);
        loader.append(appender, values, length);
        bytes += values.reduce((sum, [, one]) => sum + Math.max(length, one.byteLength), 0);
      }
      appender.flushSync();
    } finally {
      appender.clear();
      appender.closeSync();
    }
    return bytes;
  }
}

/** The loaded columns of a table as a query, with the names that `rename` gives them. */
export function selectFrom({ name, schema, columns }: LoadedTable, rename: (name: string) => string): Node {
  const items = schema.fields.flatMap((field, at) => {
    if (!columns.has(field.name)) return [];
    return { ...(kindOf(field.type) === 'null' ? constant(null) : column(`c${at}`)), alias: rename(field.name) };
  });
  return select(items.length > 0 ? items : [{ ...constant(null), alias: ' ' }], table(name));
}

/** Converts the columns of one dataset, and names them in errors. */
class ColumnLoader {
  readonly #dataset: string;
  readonly #fine: ReadonlySet<string>;

  constructor(dataset: string, fine: ReadonlySet<string>) {
    this.#dataset = dataset;
    this.#fine = fine;
  }

  typeOf({ name, type }: Pick<Field, 'name' | 'type'>) {
    return this.#about(name, () => duckdbType(type, this.#fine.has(name)));
  }

  append(appender: DuckDBAppender, columns: readonly (readonly [string, Data])[], length: number): void {
    const chunk = duckdb.DuckDBDataChunk.create(columns.map(([name, { type }]) => this.typeOf({ name, type })));
    const size = native.vector_size();
    for (let start = 0; start < length; start += size) {
      const count = Math.min(size, length - start);
      chunk.reset();
      chunk.rowCount = count;
      for (const [at, [name, data]] of columns.entries()) {
        const slice = { data, start, count, isFine: this.#fine.has(name) };
        this.#about(name, () => writeVector(native.data_chunk_get_vector(chunk.chunk, at), slice));
      }
      appender.appendDataChunk(chunk);
    }
  }

  #about<T>(name: string, convert: () => T): T {
    try {
      return convert();
    } catch (thrown) {
      if (thrown instanceof TooFine) throw new FineColumn(name);
      if (!(thrown instanceof PolarisError)) throw thrown;
      throw new PolarisError('BAD_QUERY', `column ${nameText(name)} of "${this.#dataset}" ${thrown.detail}`);
    }
  }
}
