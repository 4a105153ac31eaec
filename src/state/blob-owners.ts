/**
 * Everything in the state that refers to blobs. The invariants check the reference counts against this list.
 */
import type { BlobHash, Handle } from '../base/tables/handle.ts';
import { handlesOf } from './job/job-blobs.ts';
import type { StateView } from './model/views.ts';

export interface BlobOwner {
  readonly kind: 'dataset' | 'stream' | 'schedule' | 'job';
  /** The name of the dataset or stream, the key of the schedule, or the id of the job. */
  readonly name: string;
  /** One handle per reference. Empty for a stream without rows, and for a job without data. */
  readonly handles: readonly Handle[];
}

export function* blobOwners(table: StateView): Generator<BlobOwner> {
  for (const { name, handle } of table.datasets()) yield { kind: 'dataset', name, handles: [handle] };
  for (const { name, chunks } of table.streams())
    yield { kind: 'stream', name, handles: chunks.map(({ handle }) => handle) };
  for (const { key, spec } of table.schedules())
    if (spec.code !== undefined) yield { kind: 'schedule', name: key, handles: [spec.code.handle] };
  for (const job of table.jobs()) yield { kind: 'job', name: job.spec.id, handles: [...handlesOf(job)] };
}

/** Yields the owners that refer to any of these blobs, each with its number of such references. */
export function* ownersOf(
  table: StateView,
  hashes: ReadonlySet<BlobHash>,
): Generator<Pick<BlobOwner, 'kind' | 'name'> & { readonly blobs: number }> {
  if (hashes.size === 0) return;
  for (const { kind, name, handles } of blobOwners(table)) {
    const blobs = handles.filter(({ hash }) => hashes.has(hash)).length;
    if (blobs > 0) yield { kind, name, blobs };
  }
}
