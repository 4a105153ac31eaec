import { expect, test } from 'vitest';
import { LOAD_TTLS_MAX } from '../../src/leader/fleet-pace.ts';
import { EXCUSED_TTLS_MAX } from '../../src/leader/session-table.ts';
import { runOverload } from './overload.ts';
import { TTL_MS } from './scenario.ts';

const FLEET = { seed: 1, runnerCount: 100, pointsPerRunner: 20, slowAfterMs: 0 };

test('a leader that cannot keep up with its runners goes on, ends no live session, and finds a dead runner', () => {
  const { lostSessions, slowPoints, deadMs } = runOverload({ ...FLEET, roundMs: 1_500, slowAfterMs: 3_000 });
  expect(lostSessions).toEqual([]);
  expect(slowPoints).toBeGreaterThan(500);
  // An election at the onset, and the entry that ends the session, take a few slow turns.
  expect(deadMs).toBeLessThan((EXCUSED_TTLS_MAX + LOAD_TTLS_MAX) * TTL_MS + 4_000);
});

test('no live worker loses its session when all runners move to a new leader that is short of CPU', () => {
  expect(runOverload({ ...FLEET, roundMs: 2_500, slowAfterMs: 2_000, crashAfterMs: 9_000 }).lostSessions).toEqual([]);
});
