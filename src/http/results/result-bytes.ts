/**
 * Writes the outputs of a job as a response: as they are, beside their input, or as the bytes that programs printed.
 *
 * Loaded on demand, because it needs Arrow.
 */
import { type RecordBatch, Schema } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import { preferredType } from '../../data/accept.ts';
import { emptyBatch } from '../../data/arrow/column-builder.ts';
import { type BatchSource, type ByteSource, begun } from '../../data/arrow/sources.ts';
import { outputOpener } from '../../data/blobs/output-opener.ts';
import { WRITABLE_TYPES } from '../../data/formats.ts';
import { pairedFor } from '../../data/paired-text.ts';
import { stdoutBytes } from '../../data/program-output.ts';
import { withCleared } from '../../data/rows/row-batches.ts';
import { RAW_TYPE } from '../../protocol/api/program-result.ts';
import type { DatasetContext } from '../datasets/dataset-context.ts';
import { type BlobOpener, commonReader, giveOut, readPart, writerFor } from '../datasets/table-bytes.ts';
import type { GivenOut } from '../request/send-bytes.ts';
import { allRows, type ListedJob } from './all-rows.ts';
import { JobInput } from './job-input.ts';
import type { Pairing, ResultShape } from './result-shape.ts';
import { firstParts, type OutputPart } from './result-state.ts';
import { attributed, attributedTogether, hasSinglePoints, partialColumns, withInput } from './with-input.ts';

interface ResultParts {
  readonly first: OutputPart;
  /** Null is a pause of a follower, for which a heartbeat is sent. */
  readonly rest: readonly OutputPart[] | AsyncIterable<OutputPart | null>;
  /** All parts that exist so far, whose columns the rows get; by default those that are listed. */
  readonly known?: readonly OutputPart[] | undefined;
}

/** @throws PolarisError NOT_ACCEPTABLE; `open` throws BAD_REQUEST and ROWS_DROPPED for an input that cannot be shown */
export function giveResult(
  context: DatasetContext,
  shape: ResultShape,
  parts: ResultParts,
  accept: string | undefined,
): GivenOut {
  const { first, rest, known } = parts;
  const { pairing } = shape;
  const beats = Symbol.asyncIterator in rest;
  if (wantsRaw(shape, accept)) {
    const batches = () => batchesOf(parts, (part) => readPart(context.data.blobStore, part));
    return { contentType: RAW_TYPE, open: async () => stdoutBytes(await withRows(batches())) };
  }
  const blobStore = outputOpener(context.data.blobStore);
  if (pairing === null) return giveOut({ blobStore }, { first, rest, known, beats }, accept);
  const { name, contentType, write } = writerFor(accept, beats, parts);
  const open = async (lendsBytes = false): Promise<ByteSource> => {
    // The writers of other formats keep batches.
    const lends = lendsBytes && name === 'arrow';
    await checkPoints(blobStore, beats ? [first] : firstParts([first, ...rest]), pairing);
    const rows = await withRows(pairedBatches(context, { id: shape.id, pairing, blobStore }, parts, lends));
    return write(pairedFor(name, shape.isRaw, rows), lendsBytes);
  };
  return { contentType, open };
}

/** A complete result without outputs: a table without rows or columns. @throws PolarisError NOT_ACCEPTABLE */
export function giveEmpty(accept: string | undefined): GivenOut {
  const { contentType, write } = writerFor(accept);
  async function* batches(): BatchSource {
    yield emptyBatch(new Schema([]));
  }
  return { contentType, open: async () => write(batches()) };
}

/** @throws PolarisError as `giveResult` */
export function giveAllRows(context: DatasetContext, job: ListedJob, accept: string | undefined): GivenOut {
  const { name, contentType, write } = writerFor(accept);
  const open = async (): Promise<ByteSource> => {
    await checkPoints(context.data.blobStore, firstParts(job.parts), job.pairing);
    return write(pairedFor(name, false, await withRows(allRows(context, job))));
  };
  return { contentType, open };
}

/** @throws PolarisError NOT_ACCEPTABLE if the result has no such form */
export function wantsRaw({ id, isRaw, pairing }: ResultShape, accept: string | undefined): boolean {
  if (preferredType(accept, WRITABLE_TYPES) !== null || preferredType(accept, [RAW_TYPE]) === null) return false;
  if (isRaw && pairing === null) return true;
  const why = isRaw ? 'raw bytes have no room for the input' : `job ${id} is no exec job with stdout "bytes"`;
  throw new PolarisError('NOT_ACCEPTABLE', `${why}; accept a table, such as text/csv`);
}

/**
 * Checks in advance that the rows can be attributed to points, because a response that has begun cannot report an
 * error.
 */
async function checkPoints(blobStore: BlobOpener, parts: readonly OutputPart[], pairing: Pairing): Promise<void> {
  // Bundled types name the points in the columns that are hidden.
  if (pairing.hidden.length > 0) return;
  for (const part of parts) {
    if (await hasSinglePoints(blobStore, part)) continue;
    for await (const _ of attributed(blobStore, part, pairing));
  }
}

async function* pairedBatches(
  context: DatasetContext,
  { id, pairing, blobStore }: { readonly id: string; readonly pairing: Pairing; readonly blobStore: BlobOpener },
  parts: ResultParts,
  lends: boolean,
): BatchSource {
  const { first, rest, known = Symbol.iterator in rest ? rest : [] } = parts;
  const read = await commonReader(blobStore, [first, ...known], pairing.replaces === true ? withCleared : undefined);
  const partial = partialColumns(() => batchesOf({ first, rest: Symbol.iterator in rest ? rest : known }, read));
  const input = new JobInput(context, id, lends);
  const paired = (some: readonly OutputPart[]) =>
    withInput(
      attributedTogether(blobStore, some, pairing, (part) => read({ ...part, lends })),
      input,
      pairing,
      partial,
    );
  try {
    yield* Symbol.iterator in rest ? paired([first, ...rest]) : batchesOf(parts, (part) => paired([part]));
  } finally {
    await input.close();
  }
}

async function* batchesOf({ first, rest }: ResultParts, read: (part: OutputPart) => BatchSource): BatchSource {
  let last: RecordBatch | null = null;
  for (const parts of [[first], rest]) {
    for await (const part of parts) {
      if (part !== null) for await (last of read(part)) yield last;
      else if (last !== null) yield emptyBatch(last.schema);
    }
  }
}

/**
 * Reads the first batch now, so that missing data is an error response and not a broken one.
 * @throws PolarisError NO_RESULT
 */
async function withRows(source: BatchSource): Promise<BatchSource> {
  const batches = await begun(source);
  if (batches === null) throw new PolarisError('NO_RESULT', 'the requested points have no rows');
  return batches;
}
