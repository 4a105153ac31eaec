/** Stored reasons and clients of earlier releases have these texts. */
import { expect, test } from 'vitest';
import { hasCause, isPausedFor, partsOfReason, REASONS, reasonFor } from '../../src/state/model/reasons.ts';

type Cause = keyof typeof REASONS;

const CAUSES = Object.keys(REASONS) as Cause[];
const TEXTS: readonly (readonly [cause: Cause, parts: readonly string[], text: string])[] = [
  ['request', [], 'by request'],
  ['approval', [], 'waits for approval'],
  ['restored', [], 'restored'],
  ['trial', [], 'its trial has ended'],
  ['dependency', ['a1', 'failed'], 'job a1, which it waits for, ended failed'],
  ['budget', ['it has spent 5; all'], 'it has spent 5; all; set a higher budget, and resume it'],
  ['firstFailures', ['10', ' in a row'], 'its first 10 tasks failed in a row'],
  ['failures', ['3', ''], '3 points failed'],
  ['sharedFailure', ['20', 'no credit'], 'its last 20 calls failed with the same error: no credit'],
  ['missingPaths', ['3', '"a"'], 'its first 3 answers lack "a"'],
  ['sink', [': a * #\n$& b'], 'its sink has not confirmed it: a * #\n$& b'],
  [
    'outputs',
    [],
    'it has 16384 outputs that no Master has folded: retry what failed in front of them, or raise commitEvery',
  ],
  [
    'allOutputs',
    [],
    'open jobs have used their share of 131072 outputs that no Master has folded: let one of them end',
  ],
  [
    'stateFull',
    [],
    'the replicated state is full, and this job has a large part of it: retry its uncertain points, or cancel other jobs',
  ],
  ['lossyRestore', ['no sum'], 'its Master did not get its state back: no sum'],
  ['doubt', ['a deadlock'], 'points that count as done have lost work: a deadlock'],
  ['mergeFailed', [': no space'], 'its outputs cannot be merged: no space'],
  ['master', ['finish: a typo'], 'its Master failed: finish: a typo'],
  ['refusedRows', ['too late'], 'rows of acknowledged points were refused: too late'],
  ['merge', [], 'until its outputs are merged'],
  [
    'outage',
    ['w1 and 1 more', '2026-01-02T03:04:05Z', 'db: away'],
    'held on w1 and 1 more since 2026-01-02T03:04:05Z: db: away',
  ],
  ['rows', [], 'waits for rows'],
  ['plan', [], 'it is being planned'],
  ['check', [], 'it is being checked'],
  ['noRun', [], 'its `polaris run` has ended; the same command continues it'],
];

test.each(TEXTS)('the reason for %s keeps its text, and is read back as that cause only', (cause, parts, text) => {
  expect(reasonFor(cause, ...parts)).toBe(text);
  expect(partsOfReason(text, cause)).toEqual(parts);
  expect(CAUSES.filter((one) => hasCause(text, one))).toEqual([cause]);
});

test('the text of every cause is recorded, and needs no escape in a regular expression', () => {
  expect(TEXTS.map(([cause]) => cause)).toEqual(CAUSES);
  expect(Object.values(REASONS).filter((text) => /[\\^$.+?()[\]{}|]/.test(text))).toEqual([]);
});

test.each([null, '', 'by request\n', 'it cannot start: by request', 'some points failed'])(
  '%j has no known cause',
  (text) => {
    expect(hasCause(text, ...CAUSES)).toBe(false);
  },
);

test('only a paused job is paused for its reason', () => {
  const states = ['paused', 'cancelled'];
  expect(states.map((state) => isPausedFor({ state, reason: REASONS.trial }, 'request', 'trial'))).toEqual([
    true,
    false,
  ]);
});
