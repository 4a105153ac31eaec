/**
 * Stores a table whose column types may turn out to be others than the first rows suggest.
 *
 * Rows are passed on while they arrive. If a later one does not fit, what was stored is dropped, and the table is read
 * again from a temporary file: once to find the types that fit all rows, and once to store it.
 * Writing that file takes a fifth of an import, so CSV gets none if its sender offers to send it again.
 *
 * JSON that outgrows that file starts over, with a column for the keys of each row, since any later row may lack one.
 */
import { must } from '../base/assert.ts';
import { PolarisError } from '../base/errors.ts';
import { GIB } from '../base/units.ts';
import { SEND_AGAIN_DETAIL } from '../protocol/api/upload-progress.ts';
import type { BatchSource, ByteSource } from './arrow/sources.ts';
import { decodeText } from './decode-text.ts';
import type { Format, FormatOptions } from './formats.ts';
import { eachWithoutExact } from './rows/exact-rows.ts';
import { CopiedSource, reported } from './spool.ts';
import { LateTypeError } from './text/late-type.ts';

/**
 * Largest table that can be reread to correct its types; larger ones need explicit types. The temporary copy takes as
 * much disk space as the table, and is read twice.
 */
export const REREAD_BYTES_MAX = 2 * GIB;

/** @param store is called again with all rows if its first call failed because a row did not fit the inferred types. */
export async function storeTable<T>(
  format: Format,
  body: ByteSource,
  options: FormatOptions,
  store: (batches: BatchSource) => Promise<T>,
  rereadBytesMax = REREAD_BYTES_MAX,
): Promise<T> {
  const { charset = null, spoolBytesMax: bytesMax } = options;
  const source = format.isText === true ? decodeText(body, { charset, bytesMax }) : body;
  if (format.infer === undefined) {
    const batches = format.read(source, options);
    // A client may send the hidden column, which an older node would show to job code.
    return store(options.marksValues === false ? eachWithoutExact(batches) : batches);
  }
  if (format.name === 'csv' && options.isRepeatable === true) return storeOnce(format, source, options, store);
  const stopsAtLimit = format.name === 'jsonl' && options.marksValues === true;
  // The reader of JSON keeps views of its pieces.
  const onUsed = format.name === 'csv' ? options.onUsed : undefined;
  await using copy = await CopiedSource.open(source, options.spoolPath, rereadBytesMax, { stopsAtLimit, onUsed });
  const first = new FirstPass(format.read(copy.first(), options));
  try {
    return await store(first.batches());
  } catch (error) {
    if (first.late === null && !copy.isStopped) throw error;
  }
  const again = await copy.again();
  if (copy.isStopped)
    return await store(format.read(reported(copy.last(), options.onWork), { ...options, isReadOnce: true }));
  if (again === null) throw first.late;
  const read = await format.infer(reported(again, options.onWork), options);
  return await store(read(must(await copy.again(), 'the copy is complete')));
}

/** @throws PolarisError BAD_DATA with SEND_AGAIN_DETAIL if a row does not fit the inferred types */
async function storeOnce<T>(
  format: Format,
  source: ByteSource,
  options: FormatOptions,
  store: (batches: BatchSource) => Promise<T>,
): Promise<T> {
  async function* pieces(): ByteSource {
    for await (const piece of source) {
      yield piece;
      options.onUsed?.(piece);
    }
  }
  const first = new FirstPass(format.read(pieces(), options));
  try {
    return await store(first.batches());
  } catch (cause) {
    throw first.late === null ? cause : new PolarisError('BAD_DATA', SEND_AGAIN_DETAIL, { cause });
  }
}

/** Notes a row that does not fit the inferred types, since the store may wrap that error. */
class FirstPass {
  late: LateTypeError | null = null;
  readonly #source: BatchSource;

  constructor(source: BatchSource) {
    this.#source = source;
  }

  async *batches(): BatchSource {
    try {
      yield* this.#source;
    } catch (error) {
      if (error instanceof LateTypeError) this.late = error;
      throw error;
    }
  }
}
