/**
 * Writes the sections of a text in a conversion thread, one after the other. `text-sections.ts` is the node's side.
 */
import type { Schema } from 'apache-arrow';
import { must } from '../../base/assert.ts';
import type { ArrowFile } from '../arrow/arrow-file.ts';
import { readArrowStream } from '../arrow/arrow-stream.ts';
import { arrayOf, type BatchSource, type ByteSource, sourceOf } from '../arrow/sources.ts';
import { withColumns } from '../blobs/common-columns.ts';
import { readCopy } from '../blobs/files/copy-reader.ts';
import type { Format } from '../formats.ts';
import { eachWithoutExact, withoutExactColumn } from '../rows/exact-rows.ts';
import { shownAs } from '../rows/shown-columns.ts';
import { takingTurns } from '../taking-turns.ts';
import type { Link } from './link.ts';
import type { CopyRows, FromThread, ToThread } from './messages.ts';
import { printedAs } from './printed-batches.ts';

/** The chunks may be lent. */
export function writeSection(format: Format, batches: BatchSource, isFirst: boolean): ByteSource {
  return takingTurns(must(format.writeSection, 'the format has sections')(batches, isFirst));
}

export async function serveSections(link: Link<FromThread, ToThread>, format: Format): Promise<{ kind: 'written' }> {
  const reader = new RowReader(format);
  const streams: Uint8Array[] = [];
  async function* sentBatches(): BatchSource {
    for (const stream of streams.splice(0)) yield* readArrowStream(sourceOf(stream));
  }
  for (let message = await link.receive(); message.kind !== 'end'; message = await link.receive()) {
    if (message.kind === 'piece') {
      streams.push(message.piece);
      continue;
    }
    const { rows, isFirst } = message;
    try {
      const batches = rows === null ? sentBatches() : shownAs(format, reader.batches(rows));
      await link.sendJoined(writeSection(format, batches, isFirst));
      link.post({ kind: 'section-written' });
    } catch (thrown) {
      if (rows === null) throw thrown;
      // The node writes this section itself, and repairs the damage or names the cause.
      link.post({ kind: 'section-failed' });
    }
  }
  return { kind: 'written' };
}

class RowReader {
  readonly #isCsv: boolean;
  /** A large file has many sections, and a long footer. */
  #last: { readonly path: string; readonly file: ArrowFile } | null = null;
  /** Most sections have the same columns. */
  #common: { readonly stream: Uint8Array; readonly schema: Schema } | null = null;

  constructor({ name }: Format) {
    this.#isCsv = name === 'csv';
  }

  /** Lends the batches, since a writer of text is done with each before it requests the next. */
  async *batches({ copy, from, to, columns }: CopyRows): BatchSource {
    if (this.#last?.path !== copy.path) this.#last = { path: copy.path, file: await readCopy(copy) };
    const { file } = this.#last;
    const batches = eachWithoutExact(file.batches(from, to, true));
    if (columns === null) return yield* batches;
    if (this.#common === null || Buffer.compare(this.#common.stream, columns) !== 0)
      this.#common = { stream: columns, schema: await schemaOf(columns) };
    const common = this.#common.schema;
    if (this.#isCsv) return yield* printedAs(withoutExactColumn(file.schema), common, batches);
    for await (const batch of batches) yield withColumns(batch, common);
  }
}

async function schemaOf(stream: Uint8Array): Promise<Schema> {
  return (await arrayOf(readArrowStream(sourceOf(stream))))[0]!.schema;
}
