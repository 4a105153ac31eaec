/**
 * Converts the loops of version 9 to journals. Each call was a named run whose input had the digests of its rows, and
 * whose outputs had their answers. Its metadata and labels had what the record has now.
 *
 * Invariant: the directory of the calls appears whole or not at all, so an interrupted migration is repeated.
 */
import { renameSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Handle } from '../../base/tables/handle.ts';
import { AnswerBatch, UNRECORDED } from '../../client/loop/protocol.ts';
import { batchesOf } from '../../data/blobs/task-blobs.ts';
import { LEFT } from '../../data/reuse/row-states.ts';
import { type RunRows, runRowsOf } from '../../data/reuse/run-rows.ts';
import { isUnfinished } from '../../protocol/api/reuse.ts';
import { syncDirectory } from '../../raft/store/sync-mark.ts';
import { LOOP_TYPE } from '../../state/model/job-traits.ts';
import type { JobView } from '../../state/model/views.ts';
import type { OpenRun } from '../folder/open-run.ts';
import { unusable } from '../folder/run-folder.ts';
import type { Journal } from '../loop/journal/journal.ts';

/** The node of the run. */
interface Jobs {
  readonly node: OpenRun;
  view(id: string): JobView | undefined;
}

/** The records and journals of calls in a directory. */
type StoreClass<Call> = new (
  dir: string,
) => {
  journalOf(id: string): Promise<Journal>;
  put(record: Call): void;
};

const { signal } = new AbortController();

/** @throws PolarisError FOLDER_UNUSABLE */
export async function migrateJobs<Call>(jobs: Jobs, dir: string, Store: StoreClass<Call>): Promise<void> {
  const part = `${dir}.part`;
  rmSync(part, { recursive: true, force: true });
  const store = new Store(part);
  const { blobStore } = jobs.node.started.data;
  for (const json of jobs.node.jobs()) {
    const { id, name, named, labels, metadata, options, progress } = json;
    if (name !== LOOP_TYPE || named?.isNewest !== true) continue;
    const job = jobs.view(id)!;
    const release = blobStore.retain(job.outputs.map(({ handle }) => handle.hash));
    const journal = await store.journalOf(named.name);
    journal.file.append({ type: 'begun', slots: job.reexecuted.map(({ start, end }) => [start, end]) });
    await copyRows(await runRowsOf({ job, blobStore }, signal), journal);
    await journal.file.sync();
    journal.close();
    release();
    if (journal.file.failure !== null) throw unusable(part, journal.file.failure);
    const listOf = (label: string): string[] => labels[`polaris-${label}`]?.split(' ') ?? [];
    store.put({
      ...(metadata as Call),
      id: named.name,
      job: id,
      delivery: options.delivery,
      total: progress.total,
      mutated: listOf('mutated'),
      grown: Object.fromEntries(listOf('grown').map((entry) => [entry.split(':')[0], Number(entry.split(':')[1])])),
      written: listOf('written'),
      absentCount: named.absentRows,
      checkedAt: job.createdAt,
      finishedAt: isUnfinished(json) ? null : job.finishedAt,
    });
  }
  renameSync(part, dir);
  syncDirectory(dirname(dir));
}

async function copyRows(
  { spec, tables, states, uncertain, outputs, blobStore }: RunRows,
  journal: Journal,
): Promise<void> {
  const read = (handle: Handle) => batchesOf(blobStore, { handle, start: 0, end: handle.rows }, signal);
  const { file } = journal;
  for (const { input } of tables) {
    for await (const batch of read(input)) journal.addSlots([...batch.getChildAt(0)!].join('\n'), batch.numRows);
  }
  for (let start = 0; start < states.length; ) {
    const next = states.indexOf(LEFT, start) + 1 || states.length + 1;
    if (next - 1 > start) file.append({ type: 'begun', slots: [[start, next - 1]] });
    start = next;
  }
  for (const { start, end } of uncertain)
    file.append({ type: 'claimed', slots: [[start, end]], job: spec.id, point: start });
  for (const { handle, offset = 0 } of outputs) {
    // A long answer has several rows.
    const pieces = new Map<number, Uint8Array[]>();
    for await (const batch of read(handle)) {
      for (const { point, answer } of batch) pieces.set(Number(point), [...(pieces.get(Number(point)) ?? []), answer]);
    }
    const answers = new AnswerBatch();
    for (const [point, parts] of pieces)
      answers.add(offset + point, parts[0] === null ? UNRECORDED : Buffer.concat(parts));
    file.append({ type: 'answered', slots: answers.rows }, answers.encode());
  }
}
