import { expect, test } from 'vitest';
import { type FileResult, judge } from './verdict.ts';

const LISTED = { file: 'a.test.ts', test: 'second' };

function fileWith(status: string, ...failureMessages: string[]): FileResult {
  const first = { fullName: 'first', status: 'passed', failureMessages: [] };
  const second = { fullName: 'second', status, failureMessages };
  return { name: 'a.test.ts', status, message: '', assertionResults: [first, second] };
}

test('a failed test is a problem unless it is listed', () => {
  const results = [fileWith('failed', 'wrong')];
  expect(judge(results, []).problems).toEqual(['a.test.ts: second\n  wrong']);
  expect(judge(results, [LISTED])).toMatchObject({ problems: [], counts: { passed: 1, listed: 1 } });
});

test('an entry that names no test is a problem', () => {
  const { problems } = judge([fileWith('passed')], [{ ...LISTED, test: 'third' }]);
  expect(problems).toEqual([expect.stringContaining('names no test')]);
});

test('an entry names the test that was skipped for it', () => {
  expect(judge([fileWith('skipped')], [LISTED])).toEqual({
    problems: [],
    counts: { passed: 1, listed: 1, skipped: 0 },
  });
});

test('a skipped test does not count as passed', () => {
  const verdict = judge([fileWith('skipped')], []);
  expect(verdict).toMatchObject({ problems: [], counts: { passed: 1, skipped: 1 } });
});

test('a failed hook, an unfinished test and an empty run are problems', () => {
  expect(judge([{ ...fileWith('skipped'), status: 'failed' }], []).problems).toHaveLength(1);
  expect(judge([fileWith('pending')], []).problems).toHaveLength(1);
  expect(judge([], []).problems).toEqual(['No test has passed.']);
});
