import { expect, test } from 'vitest';
import { PROTOCOL } from '../../src/base/protocol.ts';
import type { DoubtKind } from '../../src/state/model/doubts.ts';
import { REPLAY_RULES } from '../../src/state/upgrade/replay-rules.ts';
import { jobId, Pen } from './fixtures.ts';

/** Returns a job of 100 points, of which `leased` are leased when it gets a doubt. */
function doubted(kind: DoubtKind, leased: number, protocol: number = PROTOCOL): Pen {
  const pen = new Pen();
  pen.apply({ kind: 'set-protocol', protocol });
  pen.join();
  pen.submit();
  pen.grant(leased);
  pen.apply({ kind: 'doubt-job', job: jobId(1), doubt: { kind, text: 'a deadlock' } });
  return pen;
}

test('a doubt about a Client pauses a job once, and stays after the resume', () => {
  const pen = doubted('error', 10);
  expect(pen.job()).toMatchObject({ state: 'paused', reason: 'points that count as done have lost work: a deadlock' });
  pen.control('resume');
  pen.apply({ kind: 'doubt-job', job: jobId(1), doubt: { kind: 'error', text: 'another' } });
  expect(pen.job()).toMatchObject({ state: 'running', doubts: [{ text: 'a deadlock' }] });
});

test.each<[string, Parameters<typeof doubted>]>([
  ['if all its points are leased', ['emit', 100]],
  ['about a join', ['join', 10]],
  ['until all voters know the rule', ['emit', 10, REPLAY_RULES.pausingDoubts - 1]],
])('a doubt does not pause a job %s', (_when, facts) => {
  expect(doubted(...facts).job()).toMatchObject({ state: 'running', doubts: [{ text: 'a deadlock' }] });
});
