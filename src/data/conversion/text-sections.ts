/**
 * Writes a large table as text in several threads. The table is cut into sections, which the threads take in turn.
 *
 * A thread reads the rows itself if this node has them in a file, and is sent the batches otherwise. If it cannot read
 * the file, the node writes the rest of that section, from its store.
 *
 * Invariant: the bytes are those that one writer gives for the whole table.
 */
import { availableParallelism } from 'node:os';
import type { RecordBatch, Schema } from 'apache-arrow';
import { assert, must } from '../../base/assert.ts';
import { MIB } from '../../base/units.ts';
import type { ArrowFile } from '../arrow/arrow-file.ts';
import { streamParts } from '../arrow/arrow-stream.ts';
import { emptyBatch } from '../arrow/column-builder.ts';
import { type BatchSource, type ByteSource, sizeOf } from '../arrow/sources.ts';
import { requireSameSchema } from '../arrow/table-schema.ts';
import type { Format } from '../formats.ts';
import { CONVERSION_THREADS_MAX, ConversionThread } from './conversion-thread.ts';
import type { CopyRows } from './messages.ts';
import { writeSection } from './section-writer.ts';

/** Stored size of a section. A thread verifies up to one piece more than that, and its text should fit its link. */
export const SECTION_BYTES = 4 * MIB;
/** Stored bytes per thread. One writes them as CSV in about three times the time that another needs to start. */
export const BYTES_PER_THREAD = 64 * MIB;
/** Unwritten sections per thread: one that it works on, and the next. */
const SECTIONS_AHEAD = 2;

/** Rows that a thread can read itself. They are a section of their own. */
export class LocalRows {
  readonly rows: CopyRows;
  /** Reads the same rows through the store. */
  readonly read: () => BatchSource;

  /** @param columns the columns that the rows get, or null if they keep their own */
  constructor(rows: Omit<CopyRows, 'columns'>, columns: Schema | null, read: () => BatchSource) {
    this.rows = { ...rows, columns: columns && streamOf(columns) };
    this.read = read;
  }
}

const streamsBySchema = new WeakMap<Schema, Uint8Array>();

function streamOf(columns: Schema): Uint8Array {
  const stream = streamsBySchema.get(columns) ?? new Uint8Array(Buffer.concat(streamParts(emptyBatch(columns))));
  streamsBySchema.set(columns, stream);
  return stream;
}

/** Cuts the rows `[from, to)` of a file of this size into sections of whole batches. */
export function* sectionRanges(
  { rows, rowsOfBatches }: ArrowFile,
  bytes: number,
  { from = 0, to = rows }: { readonly from?: number; readonly to?: number },
): Generator<{ readonly from: number; readonly to: number }> {
  const sectionRows = (SECTION_BYTES * rows) / bytes;
  let start = from;
  let end = 0;
  for (const count of rowsOfBatches) {
    end += count;
    if (end >= to) break;
    if (end - start < sectionRows) continue;
    yield { from: start, to: end };
    start = end;
  }
  yield { from: start, to };
}

export type SectionSource = AsyncIterable<RecordBatch | LocalRows>;

interface SentSection {
  readonly thread: ConversionThread;
  readonly isFirst: boolean;
  readonly local: LocalRows | null;
  /** The size of the batches that were sent. */
  readonly bytes: number;
}

export function sectionThreads(storedBytes: number): number {
  return Math.min(availableParallelism(), CONVERSION_THREADS_MAX, Math.ceil(storedBytes / BYTES_PER_THREAD));
}

/** @param lends whether a chunk is needed only until the next one is requested */
export async function* writeSections(
  format: Format,
  source: SectionSource,
  storedBytes: number,
  lends = false,
): ByteSource {
  const count = sectionThreads(storedBytes);
  const task = { kind: 'sections', mediaType: format.mediaTypes[0]! } as const;
  const threads = Array.from({ length: count }, () => new ConversionThread(task));
  const sent: SentSection[] = [];
  const isFull = (): boolean =>
    sent.length >= SECTIONS_AHEAD * count ||
    sent.reduce((sum, { bytes }) => sum + bytes, 0) > SECTIONS_AHEAD * count * SECTION_BYTES;
  try {
    let number = 0;
    for await (const section of sectionsOf(source, format.name === 'csv')) {
      const thread = threads[number % count]!;
      const isFirst = number++ === 0;
      const [local, streams] = section instanceof LocalRows ? [section, []] : [null, section];
      thread.post({ kind: 'section', isFirst, rows: local?.rows ?? null }, streams);
      sent.push({ thread, isFirst, local, bytes: sizeOf(streams.flat()) });
      while (isFull()) yield* textOf(sent.shift()!, format, lends);
    }
    for (const section of sent) yield* textOf(section, format, lends);
    for (const thread of threads) thread.post({ kind: 'end' });
    await Promise.all(threads.map((thread) => thread.receive()));
  } finally {
    await Promise.all(threads.map((thread) => thread.end()));
  }
}

/** Yields local rows, and groups of the other batches, each as the parts of an Arrow stream. */
async function* sectionsOf(source: SectionSource, hasHeader: boolean): AsyncGenerator<LocalRows | Uint8Array[][]> {
  let streams: Uint8Array[][] = [];
  let bytes = 0;
  let schema: Schema | undefined;
  for await (const item of source) {
    if (!(item instanceof LocalRows)) {
      schema ??= item.schema;
      if (hasHeader) requireSameSchema(schema, item.schema);
      const parts = streamParts(item);
      streams.push(parts);
      bytes += sizeOf(parts);
      if (bytes < SECTION_BYTES) continue;
    }
    if (streams.length > 0) yield streams;
    [streams, bytes] = [[], 0];
    if (item instanceof LocalRows) yield item;
  }
  if (streams.length > 0) yield streams;
}

async function* textOf({ thread, isFirst, local }: SentSection, format: Format, lends: boolean): ByteSource {
  let written = 0;
  let message = await thread.receive();
  for (; message.kind === 'piece'; message = await thread.receive()) {
    written += message.piece.length;
    yield message.piece;
    if (lends) thread.giveBack(message.piece);
  }
  if (message.kind === 'section-written') return;
  assert(message.kind === 'section-failed', 'a thread answers each section');
  for await (const chunk of writeSection(format, must(local, 'only a file can fail').read(), isFirst)) {
    if (written < chunk.length) yield Buffer.from(chunk.subarray(written));
    written = Math.max(0, written - chunk.length);
  }
}
