/** The calls of a task, and the demands in which its worker passes them on. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Meter, readDemand, type Taken } from '../../src/jobtype/meter.ts';
import { CALLS_WAITING_MAX } from '../../src/protocol/wire/messages.ts';
import { LeaseHolder } from '../../src/worker/core/lease-holder.ts';
import { SendingMeter } from '../../src/worker/jobhost/protocol/sending-meter.ts';
import { orderOf } from '../worker/core/worker-bench.ts';

function metered() {
  const begun: (Taken | null)[] = [];
  const sent = { count: 0 };
  const meter = new Meter({ epoch: 1, metered: true }, () => sent.count++);
  return { meter, begun, sent, take: (estimate: object) => meter.request(estimate as never, (one) => begun.push(one)) };
}

test('calls begin in order as far as they are admitted, and count with their estimate until they are settled', () => {
  const { meter, begun, take } = metered();
  for (const tokens of [10, 20, 30]) take({ requests: 1, tokens });
  for (const calls of [2, 1, 2]) meter.admitted(calls);
  expect(meter.demand()).toMatchObject({ calls: 2, spent: { requests: 2, tokens: 30 }, waiting: [{ tokens: 30 }] });
  for (const tokens of [100, 4]) begun[0]?.settle({ tokens, usd: 0.5 });
  expect(meter.spent).toEqual({ requests: 2, tokens: 24, usd: 0.5 });
});

test('a call is settled once, and the longest wait of calls that are refused together counts', () => {
  const { meter, begun, take } = metered();
  for (const tokens of [10, 20, 30]) take({ tokens });
  meter.admitted(3);
  begun[0]?.refused(5);
  begun[0]?.settle({ tokens: 0 });
  begun[1]?.refused();
  expect(meter.demand()).toMatchObject({ calls: 3, settled: 2, refusals: 2, retryAfterMs: 5_000 });
});

test('without limits, calls wait only for the time of a refusal', () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const meter = new SendingMeter({ epoch: 1 }, () => {});
  meter.request({}, (taken) => taken?.refused(3));
  meter.request({}, () => {});
  vi.advanceTimersByTime(2_999);
  expect(meter.demand().calls).toBe(1);
  vi.advanceTimersByTime(1);
  expect(meter.demand().calls).toBe(2);
});

test('a stop ends all waits, and later ones at once', () => {
  const { meter, begun, take } = metered();
  take({ requests: 1 });
  meter.stop();
  take({ requests: 1 });
  meter.admitted(2);
  expect([begun, meter.demand()]).toMatchObject([[null, null], { calls: 0, waiting: [] }]);
});

test('an admission needs a demand only if calls wait that the last one did not name', () => {
  const { meter, sent, take } = metered();
  for (let count = 0; count <= CALLS_WAITING_MAX; count++) take({ requests: 1 });
  expect(readDemand(meter.demand())?.waiting).toHaveLength(CALLS_WAITING_MAX);
  sent.count = 0;
  meter.admitted(1);
  meter.admitted(2);
  expect(sent.count).toBe(1);
});

test.each([{ tokens: Number.NaN }, { tokens: -1 }, { tokens: '5' }, { 'a b': 1 }, [1]])('%j is no cost', (cost) => {
  const { meter, begun, take } = metered();
  take({});
  meter.admitted(1);
  expect(() => take(cost)).toThrow('the estimate of take()');
  expect(() => begun[0]?.settle(cost as never)).toThrow('the cost of settle()');
  expect(readDemand({ ...meter.demand(), waiting: [cost] })).toBeNull();
});

test('a task has at most eight units', () => {
  const { take } = metered();
  for (const unit of 'abcdefgh') take({ [unit]: 1 });
  expect(() => take({ i: 1 })).toThrow('more than 8 units');
});

test('a worker repeats a demand, and reports spending at an end only if it is final', () => {
  const leases = new LeaseHolder({ slots: 1, tasksMax: 1, exposure: () => 'window' });
  const { meter, take } = metered();
  leases.open(5_000, 0, 0);
  leases.follow(
    { orders: [{ ...orderOf(1), metered: true }], stop: [], release: [], shrink: [], drain: false },
    false,
    0,
  );
  take({ tokens: 5 });
  take({ tokens: 6 });
  meter.admitted(1);
  leases.demanded(meter.demand());
  expect([leases.takeDemands(), leases.takeDemands()]).toEqual([[meter.demand()], []]);
  leases.repeat();
  expect([leases.takeDemands(), leases.report(1)]).toEqual([[meter.demand()], null]);
  leases.progress(1, 1, 2, []);
  expect(leases.report(1)?.spent).toEqual({ tokens: 5 });
  leases.ended({ epoch: 1, cursor: 1, begun: 2, ending: 'fail', error: 'its host was killed', outputs: [] }, 0);
  expect(leases.report(1)).not.toHaveProperty('spent');
});
