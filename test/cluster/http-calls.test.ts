// @module-tag process
/**
 * The job type http on real workers, one of which is killed, against a service that misbehaves in every way: its
 * idempotency log shows one call for each point, and never more at a time than the job allows.
 */

import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { ABORT_GRACE_MS } from '../../src/base/limits.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { type Behaviour, FlakyService, mostWithin, OK } from '../jobs/http/flaky-service.ts';
import { nightly } from '../support/tiers.ts';
import { report, startCluster, worker } from './harness.ts';

const POINTS = 120;
/** By the last digit of a point, for its first request. */
const FAULTS: Readonly<Record<number, Behaviour>> = {
  1: { kind: 'answer', status: 500 },
  3: { kind: 'reset', hasEffect: false },
  5: { kind: 'reset', hasEffect: true },
  7: { kind: 'hang', hasEffect: true },
};
/** Far below what the slots could do. */
const RATE = 60;
const BUSY: Behaviour = { kind: 'answer', status: 429, headers: { 'retry-after': '1' } };

test('each call takes effect once, although the service fails and a worker is killed', nightly(), async () => {
  const fixture = await startCluster([{ id: 'n1', role: 'voter', slots: 0 }, worker('w1', 2), worker('w2', 2)]);
  await fixture.joined('w1', 'w2');
  let killed: Promise<void> | null = null;
  const service = await FlakyService.start(({ path }, count) => {
    if (service.effects.size === POINTS / 2) killed ??= fixture.cluster.signal('w1', 'SIGKILL');
    const point = Number(path.slice(1));
    if (count > 0) return OK;
    return point === 40 ? BUSY : (FAULTS[point % 10] ?? OK);
  });
  onTestFinished(() => service.stop());
  const metadata = {
    method: 'POST',
    url: `${service.url}/{point}`,
    concurrency: 3,
    timeoutMs: 500,
    status: { '5xx': 'retry' },
    result: 'status',
  };
  const options = { pointsPerSecond: RATE };
  const { id } = await fixture.submit({ name: 'http', start: 0, end: POINTS, metadata, options });

  expect(await fixture.finished(id)).toMatchObject({ state: 'done' });
  expect(await fixture.verify(id)).toMatchObject({ covered: true, missing: [], failed: [] });
  expect(killed).not.toBeNull();
  const effects = Array.from({ length: POINTS }, (_, point) => [`/${point}`, new Set([`${id}/point/${point}`])]);
  expect(service.effects).toEqual(new Map(effects as [string, Set<string>][]));
  // At most a second's worth is in reserve, whatever was late or held up.
  for (const ms of [250, 1_000, 3_000]) {
    expect(mostWithin(ms, service.calls)).toBeLessThanOrEqual((RATE * (ms + 1_000)) / 1_000);
  }
  report(`at most ${mostWithin(1_000, service.calls)} in a second, with a limit of ${RATE}`);
  report(`${service.calls.length} requests for ${POINTS} calls`);
});

test(
  'a host that refuses its calls fails alone, and with at-most-once none of them is uncertain',
  nightly(),
  async () => {
    const fixture = await startCluster([{ id: 'n1', role: 'voter', slots: 2 }]);
    const [good, busy] = [
      await FlakyService.start(),
      await FlakyService.start(() => ({ kind: 'answer', status: 503 })),
    ];
    onTestFinished(() => Promise.all([good.stop(), busy.stop()]).then(() => {}));
    const rows = Array.from({ length: 30 }, (_, row) => `${row % 10 === 3 ? busy.url : good.url}/${row}`);
    const client = new PolarisClient({ urls: [fixture.cluster.url('n1')] });
    await client.datasets.put('hooks', Buffer.from(['url', ...rows].join('\n')), { contentType: 'text/csv' });
    const metadata = { method: 'POST', url: '{row.url}', result: 'status' };
    const options = { delivery: 'at-most-once', commitEvery: 1, backoffMs: 10, backoffMaxMs: 20 } as const;
    const { id } = await client.submit({ name: 'http', input: 'hooks', metadata, options });

    const progress = { done: 27, failed: 3, uncertain: 0, reexecuted: 0 };
    expect(await fixture.finished(id)).toMatchObject({ state: 'failed', progress });
    expect(good.calls).toHaveLength(27);
  },
);

test('a pause lets a slow call end, so that its point is neither uncertain nor sent again', async () => {
  const fixture = await startCluster([{ id: 'n1', role: 'voter', slots: 1 }]);
  const calls: ServerResponse[] = [];
  const service = createServer((_request, response) => calls.push(response)).listen(0, '127.0.0.1');
  await once(service, 'listening');
  onTestFinished(() => void service.close().closeAllConnections());
  const client = new PolarisClient({ urls: [fixture.cluster.url('n1')] });
  const metadata = { method: 'POST', url: `http://127.0.0.1:${(service.address() as AddressInfo).port}/{point}` };
  const { id } = await client.submit({
    name: 'http',
    start: 0,
    end: 1,
    metadata,
    options: { delivery: 'at-most-once' },
  });
  await expect.poll(() => calls.length).toBe(1);
  await client.pause(id);
  // Slower than the grace of other job types.
  setTimeout(() => calls[0]?.end(), 2 * ABORT_GRACE_MS);

  expect(await fixture.finished(id)).toMatchObject({ state: 'done', progress: { done: 1, uncertain: 0 } });
  expect(calls).toHaveLength(1);
});

test('parallel calls are all under way on one slot, and those beside a failing one are sent once', async () => {
  const fixture = await startCluster([{ id: 'n1', role: 'voter', slots: 1 }]);
  const [parallel, end] = [20, 60];
  const open: (() => void)[] = [];
  const seen: number[] = [];
  // The service waits until it has as many calls as the job allows, and then answers the newest first.
  const service = createServer(({ url = '' }, response) => {
    const point = Number(url.slice(1));
    seen.push(point);
    open.push(() => response.writeHead(point % 10 === 3 ? 404 : 200).end());
    if (open.length === parallel) for (const answer of open.splice(0).reverse()) answer();
  }).listen(0, '127.0.0.1');
  await once(service, 'listening');
  onTestFinished(() => void service.close().closeAllConnections());
  const metadata = { url: `http://127.0.0.1:${(service.address() as AddressInfo).port}/{point}`, result: 'status' };
  const { id } = await fixture.submit({ name: 'http', start: 0, end, metadata, options: { parallel } });

  expect(await fixture.finished(id)).toMatchObject({ state: 'failed', progress: { done: 54, failed: 6 } });
  const failed = [3, 13, 23, 33, 43, 53].map((start) => [start, start + 1]);
  expect(await fixture.verify(id)).toMatchObject({ failed });
  expect(seen.sort((one, other) => one - other)).toEqual([...Array(end).keys()]);
});
