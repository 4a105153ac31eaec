/** Partitions in snapshots and in the state of a restored cluster, after any history. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { encodeRuns } from '../../../src/state/model/selection.ts';
import { joinedRuns } from '../../../src/state/partitions/partition-log.ts';
import { coveredEnd } from '../../../src/state/partitions/positions.ts';
import { restoredIndex, restoreState } from '../../../src/state/restored-state.ts';
import { failure, JOB, type KeyedPen, keyed, NO_ROWS } from './pen.ts';

function restoreBackup({ table, at }: KeyedPen): void {
  table.restore(restoredIndex(table.appliedIndex), restoreState(table.appliedIndex, table.snapshot(), at));
}

test('a restored job is paused without owners, keeps its blobs, and takes no step of the old cluster', () => {
  const pen = keyed().cover(10, 20);
  pen.step(10);
  const [late, blobs] = [pen.stepOf(30), new Set(pen.table.heldBlobs())];
  restoreBackup(pen);
  expect(pen.job()).toMatchObject({ state: 'paused', reason: 'restored' });
  expect(pen.owners).toEqual([null, null]);
  expect(new Set(pen.table.heldBlobs())).toEqual(blobs);
  pen.join();
  pen.control('resume');
  pen.assign([0, 1]);
  expect(pen.commit(late)).toEqual([]);
  expect(pen.step(30)).toEqual([0, 1]);
});

/** Each takes a number from 0 to 9 for its choices. */
const ACTIONS = {
  grant(pen, choice) {
    pen.tryGrant(1 + choice, { retry: pen.job().returned.find(({ attempts }) => attempts > 0)?.start ?? null });
  },
  complete(pen, choice) {
    const task = pen.job().tasks.at(-(choice % 2));
    if (task !== undefined) pen.emit(task.epoch);
  },
  fail(pen) {
    const [task] = pen.job().tasks;
    if (task !== undefined) pen.fail(task.epoch, task.cursor, task.cursor + 1);
  },
  step(pen, choice) {
    const compactedFrom = choice > 5 ? pen.view.changes.rows[choice % 2]!.end : null;
    pen.step(coveredEnd(pen.job()), { [choice % 2]: { compactedFrom } });
  },
  failStep(pen, choice) {
    const [from, to] = [pen.positions[choice % 2]!, coveredEnd(pen.job())];
    if (from < to) pen.step(to, { [choice % 2]: { ...NO_ROWS, failure: failure(from, to) } });
  },
  merge(pen, choice) {
    const log = choice % 2 === 0 ? 'changes' : 'results';
    const { chunks, nextId: last } = pen.view[log];
    const merged = { first: 0, last, runs: joinedRuns(chunks), handle: pen.blob(1_000), stamp: 1 };
    pen.apply({ kind: 'merge-partitions', job: JOB, log, ...merged });
  },
  rejoin(pen, choice) {
    if (choice > 7) restoreBackup(pen);
    pen.join();
    pen.assign([0, 1]);
  },
  finish: (pen) => pen.finish(),
  resolve: (pen, choice) => (choice > 4 ? pen.retry() : pen.skip()),
  control: (pen, choice) => pen.control(choice > 7 ? 'pause' : 'resume'),
} satisfies Record<string, (pen: KeyedPen, choice: number) => void>;

/** The operator acts only when the job is paused, so a job that is stuck and does not say so never ends. */
function workToEnd(pen: KeyedPen): void {
  for (let round = 0; round < 50 && pen.job().state !== 'done'; round++) {
    if (pen.job().state === 'paused' && pen.skip() === 'WRONG_STATE') pen.control('resume');
    ACTIONS.grant(pen, 9);
    ACTIONS.complete(pen, 0);
    pen.step(coveredEnd(pen.job()));
    pen.finish();
  }
}

test('after any history, a replica that is restored from snapshots has the same state, and the job can end', () => {
  const names = Object.keys(ACTIONS) as (keyof typeof ACTIONS)[];
  const history = fc.array(fc.tuple(fc.constantFrom('grant', 'complete', ...names), fc.nat(9)), {
    minLength: 20,
    maxLength: 40,
  });
  const range = fc.constantFrom(
    {},
    { start: -5, end: 5 },
    { end: 28, points: encodeRuns([{ start: 0, end: 28, step: 3 }]) },
  );
  const options = fc.record({
    skipFailed: fc.boolean(),
    tolerate: fc.nat(2),
    resultMaxBytes: fc.constantFrom(null, 2_000),
  });
  fc.assert(
    fc.property(history, range, options, (actions, points, chosen) => {
      const [pen, replica] = [keyed({ ...points, options: chosen }), keyed({ ...points, options: chosen })];
      for (const [name, choice] of actions) {
        replica.table.restore(replica.table.appliedIndex, replica.table.snapshot());
        for (const one of [pen, replica]) ACTIONS[name](one, choice);
      }
      expect(replica.view).toEqual(pen.view);
      expect(replica.table.snapshot()).toEqual(pen.table.snapshot());
      workToEnd(replica);
      expect(replica.job().state).toBe('done');
    }),
    { numRuns: 30, seed: 6 },
  );
});
