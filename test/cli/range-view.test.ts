/**
 * A job on a terminal: it fits any width, and can be read without colours.
 */
import { stripVTControlCharacters } from 'node:util';
import { describe, expect, test } from 'vitest';
import { guarded } from '../../src/cli/terminal/escape-codes.ts';
import { stateBar } from '../../src/cli/terminal/range-bar.ts';
import { linesOf } from '../../src/cli/terminal/range-view.ts';
import { Screen } from '../../src/cli/terminal/screen.ts';
import type { JobMapJson } from '../../src/protocol/api/job-map.ts';
import { FakeClient, jobOf } from './fake-io.ts';

const PLAIN = { coloured: false, unicode: false };

function mapOf(changes: Partial<JobMapJson>): JobMapJson {
  return { ...new FakeClient().drawn, ...changes };
}

/** What a terminal shows of it. */
function visible(text: string): string {
  let written = '';
  guarded({ isTTY: true, write: (data) => (written += data) }).write(text);
  return stripVTControlCharacters(written);
}

test('each state has a character of its own, and what failed shows first', () => {
  const none = [0, 0, 0, 0, 0, 0];
  const map = mapOf({
    ...{ start: 0, end: 60, buckets: 6, done: [10, 9, 5, 3, 0, 9], leased: [0, 0, 0, 5, 0, 0] },
    ...{ failed: [0, 1, 0, 0, 0, 0], uncertain: [0, 0, 0, 0, 0, 1], worker: none },
  });
  expect(stateBar(map, PLAIN)).toBe('#x=-.?');
  expect(stateBar(map, { coloured: false, unicode: true })).toBe('█x▓▒░?');
  expect(visible(stateBar(map, { coloured: true, unicode: false }))).toBe('#x=-.?');
});

describe.each([10, 39, 79, 99, 199])('%i columns', (width) => {
  const failure = { start: 5, end: 6, error: 'boom '.repeat(99), attempts: 3, worker: 'n1', at: '' };
  const counts = Array.from({ length: width }, () => 1);
  const map = mapOf({
    ...{ end: width, buckets: width, done: counts, leased: counts, failed: counts, uncertain: counts },
    ...{ worker: counts.map((_, at) => at % 60), workers: counts.map((_, at) => `worker-${at}`) },
    ...{ failureCount: 9, failures: [failure, failure, failure, failure] },
  });
  const progress = { done: 10, failed: 9, uncertain: 8, reexecuted: 7, ratePerSecond: 5, etaSeconds: 63 };

  test('no line is longer', () => {
    const job = jobOf({ state: 'running', title: 'Mail '.repeat(30), reason: 'slow '.repeat(99), progress });
    const lines = linesOf(job, map, width, { coloured: true, unicode: true }).map(visible);
    expect(lines.filter((line) => line.length > width)).toEqual([]);
    expect(lines).toHaveLength(10);
  });
});

test('the end is a band', () => {
  const progress = { done: 10, ratePerSecond: 5, etaSeconds: 63, etaLowSeconds: 45, etaHighSeconds: 90 };
  const [, head] = linesOf(jobOf({ state: 'running', progress }), null, 80, PLAIN);
  expect(head).toBe('running  10.0%  5.0/s  45s to 1m 30s left  10/100');
});

test('each drawing replaces the last one with one write, also in another width, and fits the height', () => {
  const written: string[] = [];
  const output = {
    write: (text: string | Uint8Array) => written.push(String(text)),
    columns: 80,
    rows: 4,
    isTTY: true,
  };
  const screen = new Screen(guarded(output));
  screen.draw(['a', 'b', 'c', 'd']);
  screen.draw(['e', 'f']);
  output.columns = 40;
  screen.draw(['g']);
  screen.end();
  expect(written).toEqual([
    '\ra\u001b[K\nb\u001b[K\nc\u001b[K\u001b[J',
    '\r\u001b[2Ae\u001b[K\nf\u001b[K\u001b[J',
    '\u001b[Hg\u001b[K\u001b[J',
    '\n',
  ]);
});
