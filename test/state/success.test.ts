import { describe, expect, test } from 'vitest';
import { PROTOCOL, PROTOCOL_MIN } from '../../src/base/protocol.ts';
import { type EndFacts, hasSucceeded } from '../../src/state/model/success.ts';
import { FINISHED_JOBS_AGE_MS } from '../support/kept-jobs.ts';
import { jobId, Pen } from './fixtures.ts';

const DONE: EndFacts = { state: 'done', progress: { uncertain: 0 } };

test.each<[string, Partial<EndFacts>, boolean]>([
  ['nothing else', {}, true],
  ['partitions that have applied all rows', { partitions: { skipped: 0 } }, true],
  ['late rows that it was asked to drop', { dropped: { late: 2, untimed: 0 } }, true],
  ['a guess about a join', { doubts: [{ kind: 'join', text: 'types differ' }] }, true],
  ['an uncertain point', { progress: { uncertain: 1 } }, false],
  ['a skipped row', { partitions: { skipped: 1 } }, false],
  ['a row without a time', { dropped: { late: 0, untimed: 1 } }, false],
  ['a wrong row in its sink', { sink: { details: { warning: 'the check now selects 1 row' } } }, false],
  ['a refused emit', { doubts: [{ kind: 'emit', text: 'rows were refused' }] }, false],
])('the success of a job that is done with %s follows from its flaws', (_, facts, expected) => {
  expect(hasSucceeded({ ...DONE, ...facts })).toBe(expected);
});

describe('a job that is done with an uncertain point', () => {
  const [FIRST, NEXT] = [jobId(1), jobId(2)];
  const PAUSED = {
    state: 'paused',
    reason: `job ${FIRST}, which it waits for, ended unverified: resume this one to run it anyway`,
  };

  function ended(protocol = PROTOCOL): Pen {
    const pen = new Pen();
    pen.apply({ kind: 'set-protocol', protocol });
    pen.submit({ end: 1, options: { delivery: 'at-most-once' } });
    pen.submit({ id: NEXT, options: { after: FIRST } });
    pen.join();
    const epoch = pen.grant(1);
    pen.progress(epoch, 0, 1);
    pen.fail(epoch, 0, 1);
    expect(pen.job()).toMatchObject({ state: 'done', uncertainPoints: 1 });
    return pen;
  }

  test('pauses the jobs that wait for it, even those submitted later, until they are resumed', () => {
    const pen = ended();
    pen.submit({ id: jobId(3), options: { after: FIRST } });
    expect([pen.job(NEXT), pen.job(jobId(3))]).toMatchObject([PAUSED, PAUSED]);
    pen.control('resume', NEXT);
    expect(pen.tryGrant(10, { job: NEXT })).toMatchObject({ kind: 'granted' });
  });

  test('starts them once a retry has done that point', () => {
    const pen = ended();
    expect(pen.restored().snapshot()).toEqual(pen.table.snapshot());
    pen.apply({ kind: 'retry-job', id: FIRST, range: null, uncertain: true });
    expect(pen.job(NEXT)).toMatchObject({ state: 'pending', waitsFor: FIRST });
    const epoch = pen.grant(1);
    pen.progress(epoch, 0, 1);
    pen.complete(epoch);
    expect(pen.job(NEXT)).toMatchObject({ state: 'pending', waitsFor: null });
  });

  test('is remembered as failed after its eviction', () => {
    const pen = ended();
    pen.at += FINISHED_JOBS_AGE_MS + 1;
    pen.join('w2');
    expect(pen.table.endOfEvicted(FIRST)).toBe('failed');
  });

  test('starts them while a voter of the last release would do so', () => {
    expect(ended(PROTOCOL_MIN).job(NEXT)).toMatchObject({ state: 'pending', waitsFor: null });
  });
});
