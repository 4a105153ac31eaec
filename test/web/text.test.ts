/** Numbers, times and sentences of the web page. */

import { describe, expect, test } from 'vitest';
import { reasonText } from '../../src/state/model/reasons.ts';
import { eventText } from '../../src/web/text/event-texts.ts';
import { bytes, percent, plural, rate, shortCount } from '../../src/web/text/numbers.ts';
import { nodesSentence, outlook, remaining, workSentence } from '../../src/web/text/sentences.ts';
import { duration, durationBand, relative } from '../../src/web/text/times.ts';
import { jobOf } from '../cli/fake-io.ts';

describe('numbers', () => {
  test('only a finished job has 100%', () => {
    expect([percent(999_999_999, 1e9), percent(1e9, 1e9), percent(0, 0)]).toEqual(['99%', '100%', '100%']);
    expect([percent(0, 1e9), percent(1, 1_000), percent(123, 1_000)]).toEqual(['0.0%', '0.1%', '12%']);
  });

  test('large numbers are short, and ranges name their last point', () => {
    expect([shortCount(9_999), shortCount(1_250_000)]).toEqual(['9,999', '1.25M']);
    expect([plural(1, 'job'), plural(2_000, 'job')]).toEqual(['1 job', '2,000 jobs']);
    expect([bytes(0), bytes(999), bytes(1_500), bytes(2.5e9), bytes(3e15)]).toEqual([
      ...['0 B', '999 B', '1.5 kB', '2.5 GB'],
      '3000 TB',
    ]);
  });

  test('a slow job has a rate that can be read', () => {
    expect([rate(0), rate(125_000), rate(2.5), rate(0.1), rate(0.001)]).toEqual([
      ...['0/s', '125K/s', '2.5/s', '6.0/min'],
      '3.6/h',
    ]);
    expect(rate(1 / 86_400)).toBe('<0.1/h');
  });
});

describe('times', () => {
  test('durations have at most two units', () => {
    const seconds = [0, 0.0042, 1.5, 48, 720, 12_000, 86_400 * 4 + 7_300];
    expect(seconds.map(duration)).toEqual(['0 s', '4.2 ms', '1.5 s', '48 s', '12 min', '3 h 20 min', '4 d 2 h']);
  });

  test('a band names its unit once', () => {
    expect(durationBand(2_900, 4_100)).toBe('48 to 68 min');
    expect(durationBand(40, 200)).toBe('40 s to 3 min');
    expect(durationBand(7_000, 12_000)).toBe('1 h 57 min to 3 h 20 min');
    expect(durationBand(50, 50.2)).toBe('50 s');
  });

  test('distances from now have one unit', () => {
    const now = Date.parse('2026-01-02T00:00:00Z');
    const texts = ['2026-01-01T12:10:00Z', '2026-01-01T23:59:59Z', '2026-01-02T00:05:00Z'];
    expect(texts.map((text) => relative(text, now))).toEqual(['11 h ago', 'now', 'in 5 min']);
  });
});

describe('sentences', () => {
  test('the state of the cluster is one sentence', () => {
    const member = (id: string) => ({ id, address: '', role: 'follower', matchIndex: null }) as const;
    const lost = { ...member('n3'), unreachableSince: '2026-01-01T00:00:00Z' };
    expect(nodesSentence({ members: [member('n1'), member('n2')], leader: 'n2' })).toBe('2 of 2 nodes, n2 leads');
    expect(nodesSentence({ members: [member('n1'), lost], leader: null })).toBe('1 of 2 nodes, no leader');
    expect(workSentence(2, 1)).toBe('2 jobs running, 1 needs you');
    expect(workSentence(0, 0)).toBe('no job running, nothing needs you');
  });

  test.each([
    ['1 points failed', '1 point failed'],
    ['paused. 1 points failed and 1 are uncertain', 'paused. 1 point failed and 1 is uncertain'],
    ['running. 1 points have failed.', 'running. 1 point has failed.'],
    ['21 points failed; the last: 1 points failed', '21 points failed; the last: 1 points failed'],
  ])('one failure is in the singular: %s', (stored, shown) => {
    expect(reasonText(stored)).toBe(shown);
  });

  test('an end, which may be that of a dry run, does not say that work is done', () => {
    const end = { event: 'job-finished', job: 'a', name: 'exec', index: 1, at: '', run: 1 } as const;
    expect(eventText({ ...end, state: 'done' })).toBe('ended without failed points');
    expect(eventText({ ...end, state: 'failed' })).toBe('ended: failed');
  });

  test('a running job says when it ends, as far as that is known', () => {
    const job = (progress: Parameters<typeof jobOf>[0]) => remaining(jobOf({ state: 'running', ...progress }));
    expect(job({ progress: { etaSeconds: 60, etaLowSeconds: 50, etaHighSeconds: 90 } })).toBe('50 to 90 s left');
    expect(job({ progress: { etaSeconds: 60, etaLowSeconds: null, etaHighSeconds: null } })).toBe('about 60 s left');
    expect(job({ progress: { etaSeconds: null, etaLowSeconds: null, etaHighSeconds: null } })).toBeNull();
    expect(remaining(jobOf({ state: 'done' }))).toBeNull();
    const backlog = { step: 'collect', left: 1_200 } as const;
    expect(outlook(jobOf({ state: 'running', backlog }))).toBe('its Master has 1,200 rows to collect');
  });
});
