/**
 * Entry point of a conversion thread. Its tasks interleave whenever one waits for its port.
 *
 * Only PolarisErrors are reported. Any other error ends the thread, which fails the requests of all its tasks.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { parentPort } from 'node:worker_threads';
import { must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { saveCodeCache } from '../../base/system/compiled-code.ts';
import { readArrowStream, writeArrowStream } from '../arrow/arrow-stream.ts';
import { type BatchSource, type ByteSource, sourceOf } from '../arrow/sources.ts';
import { formatOf } from '../formats.ts';
import { takingTurns } from '../taking-turns.ts';
import { Link } from './link.ts';
import type { FromThread, Order, Piece, ReadTask, Task, ToThread } from './messages.ts';
import { convertAppend, convertUpload, type OnWork } from './read-body.ts';
import { serveSections } from './section-writer.ts';

/** The time between two reports of progress. A client is notified less often. */
const PROGRESS_MS = 100;

type NodeLink = Link<FromThread, ToThread>;

async function work({ task, port }: Order): Promise<void> {
  const link: NodeLink = new Link(port);
  let isGivenUp = false;
  port.once('close', () => {
    isGivenUp = true;
    link.close(new Error('the node has given up the conversion'));
  });
  try {
    link.post(await run(link, task));
  } catch (thrown) {
    if (isGivenUp) return;
    if (!(thrown instanceof PolarisError)) throw thrown;
    link.post({ kind: 'refused', code: thrown.code, detail: thrown.detail });
  }
  saveCodeCache();
}

function run(link: NodeLink, task: Task): Promise<Exclude<FromThread, Piece>> {
  switch (task.kind) {
    case 'read':
    case 'append':
      return read(link, task);
    case 'write':
      return write(link, task.mediaType);
    case 'sections':
      return serveSections(link, formatOf(task.mediaType));
  }
}

async function read(link: NodeLink, task: ReadTask): Promise<Exclude<FromThread, Piece>> {
  const store = async (file: ByteSource): Promise<void> => {
    link.post({ kind: 'file-begun' });
    try {
      await link.sendJoined(file);
    } catch (thrown) {
      link.post({ kind: 'file-dropped' });
      throw thrown;
    }
    link.post({ kind: 'file-ended' });
  };
  if (task.kind === 'append') {
    const storeRows = (batches: BatchSource): Promise<void> => store(writeArrowStream(batches));
    return { kind: 'read', table: await convertAppend(task.upload, piecesOf(link), storeRows, () => {}) };
  }
  let reportedAt = Number.NEGATIVE_INFINITY;
  const onWork: OnWork = (_, rows) => {
    if (performance.now() - reportedAt < PROGRESS_MS) return;
    reportedAt = performance.now();
    link.post({ kind: 'progress', rows });
  };
  const table = await convertUpload(task.upload, piecesOf(link), store, onWork, (piece) => {
    // The pieces of a compressed body are not those that its reader gets.
    if (received.has(piece)) link.giveBack(piece);
  });
  return { kind: 'read', table };
}

async function write(link: NodeLink, mediaType: string): Promise<Exclude<FromThread, Piece>> {
  async function* batches(): BatchSource {
    for await (const stream of piecesOf(link)) yield* readArrowStream(sourceOf(stream));
  }
  await link.sendJoined(takingTurns(must(formatOf(mediaType).write, 'the format can be written')(batches())));
  return { kind: 'written' };
}

const received = new WeakSet<Uint8Array>();

/** Yields the received pieces as Buffers, which are faster to search than plain Uint8Arrays. */
async function* piecesOf(link: NodeLink): ByteSource {
  for (let message = await link.receive(); message.kind === 'piece'; message = await link.receive()) {
    const piece = Buffer.from(message.piece.buffer, 0, message.piece.length);
    received.add(piece);
    yield piece;
    // The write of a spool file advances only in a turn of the event loop.
    await nextTurn();
  }
}

// The first transfer of a buffer makes V8 discard all optimized code that reads typed arrays, so it happens before any.
const unused = new ArrayBuffer(1);
structuredClone(unused, { transfer: [unused] });

// The error is thrown outside the promise, since a flag of Node.js may turn unhandled rejections into warnings.
must(parentPort, 'this is a thread').on('message', (order: Order) =>
  work(order).catch((thrown: unknown) =>
    setImmediate(() => {
      throw thrown;
    }),
  ),
);
