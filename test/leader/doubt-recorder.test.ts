/** When the leader proposes a doubt. */
import { expect, test, vi } from 'vitest';
import { SINCE } from '../../src/base/protocol.ts';
import { recordDoubt } from '../../src/leader/masters/doubt-recorder.ts';
import { jobId, Pen } from '../state/fixtures.ts';

test('a doubt is settled without a proposal while a voter is too old for it', () => {
  const pen = new Pen();
  pen.submit();
  const [propose, settled] = [vi.fn(), vi.fn()];
  for (const protocol of [SINCE.doubts - 1, SINCE.doubts]) {
    pen.apply({ kind: 'set-protocol', protocol });
    recordDoubt({ table: pen.table, stamp: () => pen.at, propose }, jobId(1), { kind: 'join', text: 'a' }, settled);
    expect([propose.mock.calls.length, settled.mock.calls.length]).toEqual([protocol === SINCE.doubts ? 1 : 0, 1]);
  }
});

test('the doubt about an error is proposed only once all voters know that kind', () => {
  const pen = new Pen();
  pen.submit();
  const propose = vi.fn();
  for (const protocol of [SINCE.strayErrors - 1, SINCE.strayErrors]) {
    pen.apply({ kind: 'set-protocol', protocol });
    recordDoubt({ table: pen.table, stamp: () => pen.at, propose }, jobId(1), { kind: 'error', text: 'a' });
    expect(propose).toHaveBeenCalledTimes(protocol === SINCE.strayErrors ? 1 : 0);
  }
});
