/**
 * The calls to Polars, the SQL engine.
 *
 * Its native library has 100 MB, so it is only loaded in processes that run a query. The SQL dialect of Polars may
 * change with any version, so package.json pins the exact one. Polars returns some errors as values; these functions
 * throw them.
 */
import { createRequire } from 'node:module';
import { headOf } from '../base/cut-text.ts';
import { PolarisError } from '../base/errors.ts';
import { QUERY_ERROR_CHARACTERS_MAX } from '../base/limits.ts';

/** Columns listed in an error about a wrong column name. */
export const QUERY_COLUMNS_SHOWN_MAX = 30;

/** The engine's message about an integer that does not fit the type of its column. */
const BEYOND_TYPE = /^conversion from `i64` to `[iu]\d+` failed in column '([^']*)'.*?\[(-?\d+)/;

export type Polars = typeof import('nodejs-polars');

/** A query that is parsed and planned, but not run yet. */
export type Frame = ReturnType<Polars['scanIPC']>;

/** @throws PolarisError NO_QUERY_ENGINE */
export async function loadPolars(): Promise<Polars> {
  try {
    // `import` would first scan its CommonJS files for exports, which takes longer than loading them.
    return createRequire(import.meta.url)('nodejs-polars') as Polars;
  } catch (cause) {
    const platform = `${process.platform} on ${process.arch}`;
    throw new PolarisError('NO_QUERY_ENGINE', `the query engine cannot be loaded for ${platform}`, { cause });
  }
}

/** Files with the same columns, or some of them, as one table in this order. */
export function unite(polars: Polars, paths: readonly string[]): Frame {
  return polars.concat(
    paths.map((path) => polars.scanIPC(path)),
    { how: 'diagonalRelaxed', rechunk: false, parallel: true },
  );
}

/** Parses and plans a query over these frames. @throws Error with the message of the engine */
export function planFrame(polars: Polars, sql: string, frames: Readonly<Record<string, Frame>>): Frame {
  const frame = polars.SQLContext(frames).execute(sql);
  const inner: unknown = (frame as { readonly _ldf?: unknown })._ldf;
  if (inner instanceof Error) throw inner;
  return frame;
}

/**
 * Runs the query and writes the result into an Arrow file, streaming where the engine can.
 *
 * @throws Error with the message of the engine
 */
export async function runInto(polars: Polars, frame: Frame, path: string): Promise<void> {
  // `sinkIpc` returns the native frame and not, as declared, its wrapper.
  const sink: unknown = frame.sinkIpc(path);
  const wrap = (polars as unknown as { readonly _LazyDataFrame: (inner: unknown) => Frame })._LazyDataFrame;
  await wrap(sink).collect();
}

/** The message of the engine without its internal plans, and with the available columns if it is about a column. */
export function queryErrorText(message: string, columns: readonly string[]): string {
  const [head = ''] = message.split('\n\nResolved plan until failure');
  const text = headOf(head.trim().replace(/\s*\n\s*/g, ' '), QUERY_ERROR_CHARACTERS_MAX);
  const [, column, value] = BEYOND_TYPE.exec(text) ?? [];
  if (value !== undefined) {
    return `${value} in column "${column}" is beyond the type of its integers; compute with CAST(… AS BIGINT)`;
  }
  const isAboutColumn = /column|field|not found/i.test(text);
  if (!isAboutColumn || /valid columns/.test(text) || columns.length === 0) return text;
  const shown = columns.slice(0, QUERY_COLUMNS_SHOWN_MAX);
  const more = columns.length > shown.length ? ` and ${columns.length - shown.length} more` : '';
  return `${text}; available columns: ${shown.join(', ')}${more}`;
}
