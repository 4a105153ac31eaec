/** Owners, steps and the end of a job with partitions, through the state machine. */
import { describe, expect, test } from 'vitest';
import { BlobReferences } from '../../../src/state/model/blob-references.ts';
import { PARTITIONS_MAX } from '../../../src/state/model/partition-types.ts';
import { KEYED_JOBS_MAX, PARTITIONS_TOTAL_MAX } from '../../../src/state/partitions/keyed-jobs.ts';
import { joinedRuns, LOG_CHUNKS_MAX } from '../../../src/state/partitions/partition-log.ts';
import { PartitionTable } from '../../../src/state/partitions/partition-table.ts';
import { jobId } from '../fixtures.ts';
import { codeOf, failure, JOB, KeyedPen, keyed, type Parts } from './pen.ts';

describe('owners', () => {
  test('after a move, the step of the old owner counts for its other partitions only', () => {
    const pen = keyed().cover(10);
    const late = pen.stepOf(10);
    pen.join('w2');
    pen.assign([0], 'w2');
    expect(pen.view.list[0]).toMatchObject({ owner: 'w2', epoch: pen.table.appliedIndex });
    expect(pen.commit(late)).toEqual([1]);
    expect(pen.positions).toEqual([0, 10]);
    expect(pen.view.results.chunks).toMatchObject([{ runs: [{ partition: 1, start: 0, end: 2, offset: 2 }] }]);
  });

  test.each(['expire', 'join'] as const)('a session that ends by %s loses its partitions and their steps', (how) => {
    const pen = keyed().cover(10);
    pen.join('w2');
    pen.assign([1], 'w2');
    pen[how]('w1');
    expect(pen.owners).toEqual([null, 'w2']);
    expect(pen.step(10)).toEqual([1]);
  });

  test('a worker without a session gets no partition', () => {
    const pen = keyed();
    pen.assign([0], 'gone');
    pen.assign([1], null);
    expect(pen.owners).toEqual(['w1', null]);
  });
});

describe('a step', () => {
  test('commits position, keys and result rows together, and counts once', () => {
    const pen = keyed().cover(10);
    const step = pen.stepOf(10, { 1: { keys: 7, changes: 3, results: 4 } });
    expect([pen.commit(step), pen.commit(step)]).toEqual([[1], []]);
    expect(pen.view).toMatchObject({
      list: [
        { position: 0, lastStep: 0 },
        { position: 10, keys: 7, lastStep: step.id },
      ],
      changes: { rows: [{ end: 0 }, { end: 3 }] },
      results: { rows: [{ end: 0 }, { end: 4 }] },
    });
  });

  test.each<[string, number, Parts]>([
    ['passes an uncovered point', 30, { 0: {} }],
    ['divides an output', 15, { 0: {} }],
    ['fails within an output', 20, { 0: { failure: failure(5, 10) } }],
    ['fails beyond its end', 10, { 0: { failure: failure(20, 30) } }],
    ['has rows although it fails where it began', 10, { 0: { failure: failure(0, 10) } }],
    ['begins beyond the position', 20, { 0: { from: 10 } }],
    ['moves nothing', 0, { 0: {} }],
    ['names a partition that the job lacks', 10, { 2: {} }],
    ['compacts rows that do not exist', 10, { 0: { compactedFrom: 2 } }],
  ])('changes nothing if it %s', (_, to, parts) => {
    const pen = keyed().cover(10, 10);
    pen.grant(5);
    const before = pen.cover(5).view;
    expect(pen.step(to, parts)).toEqual([]);
    expect(pen.view).toEqual(before);
  });

  test('is refused as a whole with other columns, or with a blob that may be deleted', () => {
    const pen = keyed().cover(10, 10);
    pen.step(10);
    const step = pen.stepOf(20);
    expect(pen.commit({ ...step, results: pen.blob(4, 'f'.repeat(16)) })).toBe('SCHEMA_CONFLICT');
    pen.apply({ kind: 'condemn', hashes: [step.results!.hash] });
    expect(pen.commit(step)).toBe('BLOB_CONDEMNED');
    expect(pen.positions).toEqual([10, 10]);
    expect(pen.view.changes.chunks).toHaveLength(1);
  });

  test('releases an output once the slowest partition has passed it', () => {
    const pen = keyed().cover(10, 10);
    const { outputs } = pen.job();
    const held = () => outputs.map(({ handle }) => pen.table.isHeld(handle.hash));
    pen.step(20, { 0: {} });
    expect(held()).toEqual([true, true]);
    pen.step(10, { 1: {} });
    expect(held()).toEqual([false, true]);
  });

  test('drops compacted changes once all partitions have reached the first waiting compaction', () => {
    const pen = keyed().cover(10, 10, 10);
    pen.step(10);
    pen.step(20, { 0: { compactedFrom: 1 } });
    pen.step(30, { 0: { compactedFrom: 2 } });
    expect(pen.view.changes.rows[0]).toEqual({ start: 0, end: 3 });
    pen.step(20, { 1: {} });
    expect(pen.view.changes.rows[0]).toEqual({ start: 1, end: 3 });
  });

  test.each([{ resultMaxBytes: 2_000 }, { resultMaxAgeMs: 1_500 }])(
    'drops old results by %j, and no changes',
    (options) => {
      const pen = keyed({ options }).cover(10, 10, 10);
      for (const to of [10, 20, 30]) {
        pen.at += 1_000;
        pen.step(to);
      }
      expect(pen.view.results.rows[0]).toEqual({ start: 2, end: 6 });
      expect(pen.view.changes.rows[0]).toEqual({ start: 0, end: 3 });
    },
  );
});

describe('the end', () => {
  test('a job is done when all partitions have applied all outputs and finished, each once', () => {
    const pen = keyed().cover(20);
    pen.step(20);
    expect(pen.finish(undefined, 20)).toEqual([]);
    pen.cover(10).step(30, { 0: {} });
    expect(pen.finish()).toEqual([0]);
    pen.step(30, { 1: {} });
    expect(pen.job().state).toBe('running');
    expect(pen.finish()).toEqual([1]);
    expect(pen.job()).toMatchObject({ state: 'done', outputs: [] });
    expect(pen.owners).toEqual([null, null]);
  });

  test('a job without points is done when its partitions have finished', () => {
    const pen = keyed({ end: 0 });
    expect(pen.finish()).toEqual([0, 1]);
    expect(pen.job().state).toBe('done');
  });

  test.each([0, 10])('partitions over a stream of %i rows finish only after it is sealed', (rows) => {
    const pen = new KeyedPen();
    pen.join();
    pen.append(10);
    pen.work(10 - rows, { partitions: 2 });
    pen.assign([0, 1]);
    if (rows > 0) pen.cover(rows).step(10);
    pen.finish();
    expect(pen.view.list).toMatchObject([{ isFinished: false }, { isFinished: false }]);
    pen.seal();
    pen.finish();
    expect(pen.job().state).toBe('done');
  });

  test('a cancelled job keeps its result, and takes neither owners nor steps', () => {
    const pen = keyed().cover(10, 20);
    pen.step(10);
    pen.control('cancel');
    expect(pen.job().state).toBe('cancelled');
    expect([codeOf(pen.assign([0])), pen.step(30), pen.skip(), pen.retry()]).toEqual(Array(4).fill('WRONG_STATE'));
    expect(pen.owners).toEqual([null, null]);
    expect(pen.view.results.chunks).toHaveLength(1);
  });

  test('the chunks of a done job are merged, and released with its record', () => {
    const pen = keyed().cover(30);
    pen.step(30);
    pen.finish();
    const merged = { first: 0, last: 1, runs: joinedRuns(pen.view.results.chunks), handle: pen.blob(8), stamp: 1 };
    pen.apply({ kind: 'merge-partitions', job: JOB, log: 'results', ...merged });
    expect(pen.view.results.chunks).toMatchObject([{ handle: merged.handle }]);
    pen.apply({ kind: 'set-limits', changes: { finishedJobs: 1 } });
    pen.submit({ id: jobId(2), end: 0 });
    expect([...pen.table.heldBlobs()]).toEqual([]);
  });
});

describe('limits', () => {
  test.each([
    [KEYED_JOBS_MAX, 1],
    [PARTITIONS_TOTAL_MAX / PARTITIONS_MAX, PARTITIONS_MAX],
  ])('%i open jobs of %i partitions admit no further one until one ends, also after a snapshot', (jobs, partitions) => {
    const pen = new KeyedPen();
    pen.checkEvery = jobs;
    for (let number = 1; number <= jobs; number++) pen.submit({ id: jobId(number), partitions });
    pen.table.restore(pen.table.appliedIndex, pen.table.snapshot());
    expect(codeOf(pen.submit({ id: jobId(100), partitions: 1 }))).toBe('TOO_MANY_JOBS');
    pen.submit({ id: jobId(101) });
    pen.control('cancel');
    pen.submit({ id: jobId(100), partitions });
    expect([...pen.table.jobs()]).toHaveLength(jobs + 2);
  });

  test('a full log takes no step', () => {
    const pen = keyed().cover(10, 10);
    pen.step(10);
    const results = { ...pen.view.results, chunks: Array(LOG_CHUNKS_MAX).fill(pen.view.results.chunks[0]) };
    const table = new PartitionTable({ ...pen.view, results }, new BlobReferences());
    expect(codeOf(table.step(pen.stepOf(20), pen.job(), 0))).toBe('OVERLOADED');
  });
});
