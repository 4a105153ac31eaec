/**
 * Implements the calls that a node makes to its engine process: see engine-messages.ts.
 */

import { type FileHandle, mkdir, open } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Schema } from 'apache-arrow';
import { must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { GIB, KIB } from '../../base/units.ts';
import { type ArrowFile, readArrowHandle, writeArrowFile } from '../../data/arrow/arrow-file.ts';
import type { ByteSource } from '../../data/arrow/sources.ts';
import { Engine, queryError } from '../../data/duckdb/engine.ts';
import type { LoadedTable, TableRows } from '../../data/duckdb/loaded-tables.ts';
import { planQuery } from '../../data/duckdb/query-plan.ts';
import type { Statement } from '../../data/duckdb/syntax/statement.ts';
import { nodesOf } from '../../data/duckdb/syntax/tree.ts';
import type { EngineCalls, EngineSettings, EngineTable } from './engine-messages.ts';
import {
  type Described,
  requireAllSpellings,
  typedColumns,
  unitedSchema,
  withEmptyColumns,
  withUnitedTypes,
} from './united-schema.ts';

/** Limits on the tables that an engine keeps loaded, since users often run several queries on the same data. */
export const QUERY_TABLES_BYTES_MAX = GIB;
export const QUERY_TABLES_MAX = 64;
/** A result up to this size is sent as a message: that is faster than a file, and works on a full disk. */
const SMALL_RESULT_BYTES = 64 * KIB;
/**
 * DuckDB's memory limit as a share of the process's. DuckDB counts neither all of its own memory nor that of Node.js.
 */
const MEMORY_SHARE = 0.6;

export async function openCalls({ threads, memoryMb, spillDir }: EngineSettings): Promise<EngineCalls> {
  const spill = { memoryMb: Math.floor(MEMORY_SHARE * memoryMb), dir: spillDir };
  const engine = await Engine.open({ threads, spill });
  let parsed: Statement | null = null;
  const statement = (): Statement => must(parsed, 'a query is parsed first');
  return {
    async parse({ sql }) {
      parsed = await engine.database.parse(sql);
      return { datasets: parsed.datasets };
    },
    async run({ tables, resultPath }) {
      const isLoaded = ({ key }: EngineTable): boolean => key !== null && !!engine.loaded(statement(), key);
      const lacking = tables.filter((table) => table.files === undefined && !isLoaded(table)).map(({ name }) => name);
      return lacking.length > 0 ? { lacking } : { lacking, result: await run(engine, statement(), tables, resultPath) };
    },
    async plan({ path }) {
      const schema = await withFile(path, async (file) => file.schema);
      return planQuery(engine, statement(), schema).catch((thrown) => {
        throw queryError(thrown, new Map([[path, schema]]));
      });
    },
  };
}

async function run(engine: Engine, statement: Statement, tables: readonly EngineTable[], path: string) {
  const loaded = new Map<string, LoadedTable>();
  try {
    for (const table of tables) {
      const key = table.key ?? table.name;
      loaded.set(
        table.name,
        engine.loaded(statement, key) ?? (await engine.load(statement, key, table.name, await rowsOf(table))),
      );
    }
    const named = nodesOf(statement.tree).flatMap((node) => node.column_names ?? node.using_columns ?? []);
    for (const [name, { schema }] of loaded) requireAllSpellings(name, schema, named);
    using answer = (await engine.bind(statement, loaded)).answer;
    return await answer.writeTo((batches) => deliver(writeArrowFile(batches), path));
  } catch (thrown) {
    if (/^(ENOSPC|EDQUOT|IO Error.*(No space left|quota exceeded))/.test(String((thrown as Error).message))) {
      throw new PolarisError('BLOB_STORE_FULL', 'the disk has no room for the query');
    }
    throw queryError(thrown, new Map([...loaded].map(([name, { schema }]) => [name, schema])));
  } finally {
    for (const { name, key } of tables) if (key === null) await engine.tables.drop(name);
    await engine.tables.trim({ bytes: QUERY_TABLES_BYTES_MAX, count: QUERY_TABLES_MAX });
  }
}

/** Returns a small result, and writes any other to the path. */
async function deliver(source: ByteSource, path: string): Promise<Uint8Array | undefined> {
  const held: Uint8Array[] = [];
  let file: FileHandle | undefined;
  try {
    for await (const chunk of source) {
      held.push(chunk);
      if (file === undefined && held.reduce((sum, { length }) => sum + length, 0) <= SMALL_RESULT_BYTES) continue;
      if (file === undefined) await mkdir(dirname(path), { recursive: true, mode: 0o700 });
      file ??= await open(path, 'w', 0o600);
      for (const piece of held.splice(0)) await file.writeFile(piece);
    }
    return file === undefined ? Buffer.concat(held) : undefined;
  } finally {
    await file?.close();
  }
}

async function rowsOf({ name: pattern, files = [] }: EngineTable): Promise<TableRows> {
  const stored: Schema[] = [];
  for (const { path } of files) stored.push(await withFile(path, async (file) => file.schema));
  const typed = typedColumns(stored);
  const described: Described[] = [];
  for (const { dataset, path } of files)
    described.push({ name: dataset, schema: await withFile(path, (file) => withEmptyColumns(file, typed)) });
  return {
    schema: unitedSchema(pattern, described),
    async *batches(wanted) {
      for (const [at, { path }] of files.entries()) {
        await using handle = await open(path);
        for await (const batch of (await readArrowHandle(handle)).batches())
          yield withUnitedTypes(batch, described[at]!, wanted);
      }
    },
  };
}

async function withFile<T>(path: string, use: (file: ArrowFile) => Promise<T>): Promise<T> {
  await using handle = await open(path);
  return await use(await readArrowHandle(handle));
}
