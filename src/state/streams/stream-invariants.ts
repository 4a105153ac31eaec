/**
 * The invariants of streams, checked in full over the public view of the state.
 */

import { assert } from '../../base/assert.ts';
import type { JobId, Point } from '../../base/types.ts';
import { unsettledOf } from '../model/overtaken.ts';
import type { StreamView } from '../model/stream-types.ts';
import type { JobView, StateView } from '../model/views.ts';
import { qualified } from '../namespaces/namespace.ts';
import { bytesOf } from './stream.ts';

/** @throws InvariantError */
export function checkStreams(table: StateView): void {
  const jobsOf = new Map<string, JobId[]>();
  for (const job of table.jobs()) {
    const { stream: id, inputName, namespace } = job.spec;
    if (id === undefined || job.finishedAt !== null) continue;
    const stream = table.stream(qualified(namespace, inputName ?? ''));
    assert(stream?.id === id, 'the stream of an open job exists');
    assert(stream.start <= firstNeeded(job), 'no row is dropped that an open job needs');
    jobsOf.set(stream.name, [...(jobsOf.get(stream.name) ?? []), job.spec.id]);
  }
  for (const stream of table.streams()) {
    checkChunks(stream);
    assert(table.dataset(stream.name) === undefined, 'a stream and a dataset have different names');
    const jobs = [...stream.jobs].sort().join();
    assert(jobs === (jobsOf.get(stream.name) ?? []).sort().join(), 'a stream knows its open jobs');
  }
}

/**
 * Returns the first row that a job still has to run. Failed rows are ignored, because they may have been dropped while
 * the job was finished or before its sink lost them.
 */
function firstNeeded({ frontier, tasks, returned }: JobView): Point {
  const starts = [...tasks.flatMap(unsettledOf), ...returned].map(({ start }) => start);
  return starts.reduce((first, start) => Math.min(first, start), frontier);
}

function checkChunks({ start, end, chunks, bytes, readers, schema, columnChanges }: StreamView): void {
  assert(
    readers.every(({ position }) => start <= position && position <= end),
    'no row is dropped that a reader needs',
  );
  let reached = start;
  let sum = 0;
  for (const chunk of chunks) {
    const rows = chunk.end - chunk.start;
    assert(chunk.start === reached && rows >= 0, 'the rows of a stream have no gap');
    assert(rows > 0 || chunks.length === 1, 'a chunk without rows is the only one');
    assert(chunk.offset + rows <= chunk.handle.rows, 'a chunk has rows of its blob');
    const stored = chunk.handle.schema;
    assert(
      stored === schema || columnChanges.some(({ from }) => from === stored),
      'a chunk has columns that its stream had',
    );
    reached = chunk.end;
    sum += bytesOf(chunk);
  }
  assert(reached === end, 'the chunks of a stream end with its last row');
  assert(sum === bytes, 'the bytes of a stream are counted');
}
