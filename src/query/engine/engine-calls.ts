/**
 * What the process of an engine does for its node: see engine-messages.ts.
 */
import { open, writeFile } from 'node:fs/promises';
import type { Schema } from 'apache-arrow';
import { must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { GIB } from '../../base/units.ts';
import { type ArrowFile, readArrowFile, writeArrowFile } from '../../data/arrow/arrow-file.ts';
import { rangeReader } from '../../data/spool.ts';
import type { EngineCalls, EngineSettings, EngineTable } from '../engine-messages.ts';
import type { Statement } from '../sql/statement.ts';
import { Engine, queryError } from './engine.ts';
import type { LoadedTable, TableRows } from './loaded-tables.ts';
import { planQuery } from './query-plan.ts';
import { unitedSchema } from './united-schema.ts';

/** Columns that an engine keeps for the next queries: people ask several questions about the same data. */
export const QUERY_TABLES_BYTES_MAX = GIB;
export const QUERY_TABLES_MAX = 64;
/** DuckDB's own limit, as a share of that of the process: it does not count all its memory, nor that of Node.js. */
const MEMORY_SHARE = 0.6;

export async function openCalls({ threads, memoryMb, spillDir, spillBytes }: EngineSettings): Promise<EngineCalls> {
  const spill = { memoryMb: Math.floor(MEMORY_SHARE * memoryMb), dir: spillDir, bytesMax: spillBytes };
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
      if (lacking.length === 0) await run(engine, statement(), tables, resultPath);
      return { lacking };
    },
    async plan({ path }) {
      const schema = await withFile(path, async (file) => file.schema);
      return planQuery(engine, statement(), schema).catch((thrown) => {
        throw queryError(thrown, new Map([[path, schema]]));
      });
    },
  };
}

async function run(engine: Engine, statement: Statement, tables: readonly EngineTable[], path: string): Promise<void> {
  const loaded = new Map<string, LoadedTable>();
  try {
    for (const table of tables) {
      const key = table.key ?? table.name;
      loaded.set(
        table.name,
        engine.loaded(statement, key) ?? (await engine.load(statement, key, table.name, await rowsOf(table))),
      );
    }
    using answer = (await engine.bind(statement, loaded, 'query')).answer;
    await answer.writeTo((batches) => writeFile(path, writeArrowFile(batches), { mode: 0o600 }));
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

async function rowsOf({ name: pattern, files = [] }: EngineTable): Promise<TableRows> {
  const described: { name: string; schema: Schema }[] = [];
  for (const { dataset, path } of files)
    described.push({ name: dataset, schema: await withFile(path, async (file) => file.schema) });
  return {
    schema: unitedSchema(pattern, described),
    async *batches() {
      for (const { path } of files) {
        await using handle = await open(path);
        yield* (await readArrowFile(rangeReader(handle), (await handle.stat()).size)).batches();
      }
    },
  };
}

async function withFile<T>(path: string, use: (file: ArrowFile) => Promise<T>): Promise<T> {
  await using handle = await open(path);
  return await use(await readArrowFile(rangeReader(handle), (await handle.stat()).size));
}
