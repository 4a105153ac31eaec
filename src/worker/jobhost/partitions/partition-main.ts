/**
 * Entry point of a partition host: the child process with the keys and the code of one job's partitions.
 *
 * It is separate from the job host, so a task that crashes costs no reload of the keys. It needs no lease deadline,
 * since `apply` has no effect before its step is committed.
 */

import type { RecordBatch } from 'apache-arrow';
import { LRUCache } from 'lru-cache';
import { must } from '../../../base/assert.ts';
import { errorText } from '../../../base/errors.ts';
import { BLOB_PIECE_BYTES } from '../../../base/limits.ts';
import { textWithCauses } from '../../../base/secrets/error-causes.ts';
import { saveCodeCache } from '../../../base/system/compiled-code.ts';
import { ignoreDebuggerSignal } from '../../../base/system/debugger-signal.ts';
import type { Handle } from '../../../base/tables/handle.ts';
import { MIB } from '../../../base/units.ts';
import { type ArrowFile, readArrowFile, writeArrowFile } from '../../../data/arrow/arrow-file.ts';
import { batchBytes } from '../../../data/arrow/batch-cutter.ts';
import { joinBatches } from '../../../data/arrow/batch-joiner.ts';
import { bytesOf } from '../../../data/arrow/sources.ts';
import { recordingValuedOf } from '../../../data/arrow/valued-columns.ts';
import { partitionTypeOf, requirePartitions } from '../../../jobtype/partition-type.ts';
import { importType, trackTypeFiles } from '../function/in-place-type.ts';
import { CodeFolder } from '../protocol/code-folder.ts';
import { closeInheritedFiles } from '../protocol/inherited-files.ts';
import { lowerOwnPriority } from '../protocol/priority.ts';
import { SetUpError } from '../protocol/set-up.ts';
import type { PartitionHostOrder, PartitionHostReport } from './partition-host-messages.ts';
import { PartitionRunner } from './partition-runner.ts';

/**
 * Maximum size of one step's changes, and of its results: 32 times the size of the outputs that it reads. The node
 * holds them in memory while it stores them.
 */
const STEP_ROWS_BYTES_MAX = 256 * MIB;
/** Interval of progress reports: much shorter than the time limit of a call. */
const PROGRESSED_MS = 1_000;

/**
 * How long cached pieces are kept after a load. It exceeds the leader's pause between the loads of a moving partition.
 */
const NEXT_LOAD_MS = 1_000;

/** The node could not read a blob. */
class Unreadable extends Error {}

const reads = new Map<number, (bytes: Uint8Array | string) => void>();
/**
 * Cache of blob pieces, since partitions share the blobs of their changelog and batches share pieces. It is emptied
 * when no call is in progress or expected.
 */
const pieces = new LRUCache<string, Promise<Uint8Array>>({ maxSize: 32 * MIB });
let readCount = 0;
let callCount = 0;
/** Runs while a further load is expected. */
let nextLoad: NodeJS.Timeout | null = null;
let progressedAt = 0;
let runner: Promise<PartitionRunner> | null = null;

function report(message: PartitionHostReport): void {
  if (process.connected) process.send?.(message, undefined, undefined, () => {});
}

function progressed(): void {
  if (performance.now() - progressedAt < PROGRESSED_MS) return;
  progressedAt = performance.now();
  report({ type: 'progressed' });
}

/** The piece of a blob that begins at this byte: the unit in which the node verifies it. */
function pieceOf({ hash, bytes }: Handle, start: number): Promise<Uint8Array> {
  const known = pieces.get(`${hash} ${start}`);
  if (known !== undefined) return known;
  const end = Math.min(bytes, start + BLOB_PIECE_BYTES);
  const piece = new Promise<Uint8Array>((resolve, reject) => {
    reads.set(++readCount, (answer) => {
      if (typeof answer !== 'string') return resolve(answer);
      pieces.delete(`${hash} ${start}`);
      reject(new Unreadable(answer));
    });
    report({ type: 'read', read: readCount, hash, start, end });
  });
  pieces.set(`${hash} ${start}`, piece, { size: end - start });
  return piece;
}

function open(handle: Handle): Promise<ArrowFile> {
  return readArrowFile(async function* (start, end) {
    for (let at = start - (start % BLOB_PIECE_BYTES); at < end; at += BLOB_PIECE_BYTES) {
      yield (await pieceOf(handle, at)).subarray(Math.max(0, start - at), end - at);
    }
  }, handle.bytes);
}

async function start({ job, ...setup }: Extract<PartitionHostOrder, { type: 'setup' }>): Promise<PartitionRunner> {
  const log = (text: string): void => void process.stderr.write(`${text}\n`);
  if (setup.code !== undefined) new CodeFolder(setup.code, log).restore();
  const type = partitionTypeOf(await importType(setup));
  await trackTypeFiles(setup, job.id);
  requirePartitions(type, job);
  return new PartitionRunner({ job, type: must(type, 'the job has partitions'), open, progressed, log });
}

async function fileOf(batches: readonly RecordBatch[]): Promise<Uint8Array | null> {
  const bytes = batches.reduce((sum, batch) => sum + batchBytes(batch), 0);
  if (bytes > STEP_ROWS_BYTES_MAX) {
    throw new Error(`one step made ${bytes} bytes of keys or results, and ${STEP_ROWS_BYTES_MAX} are allowed`);
  }
  return batches.length === 0 ? null : bytesOf(writeArrowFile(recordingValuedOf(joinBatches(batches))));
}

async function call(order: Extract<PartitionHostOrder, { type: 'load' | 'step' }>): Promise<PartitionHostReport> {
  callCount += 1;
  try {
    const started = await must(runner, 'the setup is the first order');
    if (order.type === 'load') return await started.load(order).then(() => ({ type: 'loaded' }));
    const { outcomes, changes, results } = await started.step(order);
    saveCodeCache();
    return { type: 'stepped', outcomes, changes: await fileOf(changes), results: await fileOf(results) };
  } catch (thrown) {
    if (thrown instanceof SetUpError) return { type: 'unfit', error: thrown.message };
    return {
      type: 'failed',
      call: order.type,
      culprit: thrown instanceof Unreadable ? 'node' : 'host',
      error: thrown instanceof Unreadable ? errorText(thrown) : textWithCauses(thrown),
    };
  } finally {
    callCount -= 1;
    if (order.type === 'load') expectLoad();
    freePieces();
  }
}

function expectLoad(): void {
  if (nextLoad !== null) clearTimeout(nextLoad);
  nextLoad = setTimeout(() => {
    nextLoad = null;
    freePieces();
  }, NEXT_LOAD_MS);
}

function freePieces(): void {
  if (callCount === 0 && nextLoad === null) pieces.clear();
}

function receive(order: PartitionHostOrder): void {
  switch (order.type) {
    case 'setup':
      runner = start(order);
      // Ignore a failed start here, since each later call fails with that error.
      return void runner.catch(() => {});
    case 'load':
    case 'step':
      return void call(order).then(report);
    case 'drop':
      return void runner?.then((started) => started.drop(order.partitions)).catch(() => {});
    case 'bytes':
      reads.get(order.read)?.(order.bytes);
      return void reads.delete(order.read);
  }
}

ignoreDebuggerSignal();
closeInheritedFiles();
try {
  lowerOwnPriority();
} catch {
  // The job host reports the same error.
}
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => {});
process.on('message', receive);
process.once('disconnect', () => process.exit(1));
