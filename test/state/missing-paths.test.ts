/** A job that is paused because its answers lack the paths of its `result`, and has nothing left to run. */
import { expect, test } from 'vitest';
import { PROTOCOL } from '../../src/base/protocol.ts';
import { reasonFor } from '../../src/state/model/reasons.ts';
import { restoredIndex, restoreState } from '../../src/state/restored-state.ts';
import { StateMachine } from '../../src/state/state-machine.ts';
import { REPLAY_RULES } from '../../src/state/upgrade/replay-rules.ts';
import { jobId, Pen } from './fixtures.ts';

const reason = reasonFor('missingPaths', 3, '"scroe"');

function worked({ protocol = PROTOCOL, wasPaused = false } = {}): Pen {
  const pen = new Pen();
  pen.apply({ kind: 'set-protocol', protocol });
  pen.submit({ end: 3 });
  pen.join();
  const epoch = pen.grant(3);
  if (wasPaused) pen.control('pause');
  pen.apply({ kind: 'task-paused', epoch, reason });
  pen.complete(epoch);
  return pen;
}

test.each([false, true])('it is done only after a resume (paused by request before: %s)', (wasPaused) => {
  const pen = worked({ wasPaused });
  expect(pen.job()).toMatchObject({ state: 'paused', reason, coveredPoints: 3 });
  pen.control('resume');
  expect(pen.job().state).toBe('done');
});

test('it can be cancelled', () => {
  const pen = worked();
  pen.control('cancel');
  expect(pen.job().state).toBe('cancelled');
});

test('it keeps its pause in a restored backup', () => {
  const { table } = worked();
  const restored = new StateMachine();
  restored.restore(restoredIndex(table.appliedIndex), restoreState(table.appliedIndex, table.snapshot(), 5_000));
  expect(restored.job(jobId(1))).toMatchObject({ state: 'paused', reason });
});

test('it is done at once while a voter lacks the rule', () => {
  expect(worked({ protocol: REPLAY_RULES.missingPaths - 1 }).job().state).toBe('done');
});
