// @module-tag process
/** Inputs far beyond the limits end at those limits, and cost the cluster no election. */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { TICK_MS } from '../../src/base/limits.ts';
import { PROTOCOL } from '../../src/base/protocol.ts';
import { ELECTION_TICKS_MIN } from '../../src/node/core/replica/replica.ts';
import type { ClusterStatus } from '../../src/protocol/api/cluster.ts';
import { needs } from '../support/needs.ts';
import { nightly } from '../support/tiers.ts';
import { type ClusterFixture, jobsFor, prepareCluster, shareCluster, voters } from './harness.ts';

const [JSONL, CSV] = ['application/x-ndjson', 'text/csv'];
const TURN_METER = new URL('../proof/turn-meter.mjs', import.meta.url).href;
const TOO_WIDE = 'more than 4096 columns';

function listOf(count: number, item: (at: number) => string): string {
  return Array.from({ length: count }, (_, at) => item(at)).join(',');
}

const OVERSIZED: readonly (readonly [name: string, type: string, line: () => string, error: string])[] = [
  ['5 million levels', JSONL, () => `{"a":${'['.repeat(5e6)}${']'.repeat(5e6)}}`, 'more than 32 levels'],
  ['2 million keys', JSONL, () => `{${listOf(2e6, (at) => `"k${at}":1`)}}`, TOO_WIDE],
  ['an object keyed by id', JSONL, () => `{${listOf(4e5, (at) => `"${1e6 + at}":{"name":"abc","age":41}`)}}`, TOO_WIDE],
  ['a header of 5 million cells', CSV, () => `${'name,'.repeat(5e6)}last`, TOO_WIDE],
  ['100 million commas', CSV, () => ','.repeat(1e8), TOO_WIDE],
];

async function send(url: string, method: string, type: string, body: Uint8Array | string): Promise<string> {
  const response = await fetch(url, { method, body, headers: { 'content-type': type } });
  return `${response.status} ${await response.text()}`;
}

type View = ClusterStatus & { readonly protocol: number };

/** The cluster according to each node. */
function viewsOf(fixture: ClusterFixture): Promise<View[]> {
  const viewOf = async (id: string) => (await fixture.ask('GET', '/v1/cluster', undefined, [id])).body as View;
  return Promise.all(fixture.cluster.ids.map(viewOf));
}

async function untilUpgraded(fixture: ClusterFixture): Promise<void> {
  await fixture.cluster.until('the protocol version', async () => {
    const views = await viewsOf(fixture);
    return views.every(({ protocol, leader }) => protocol === PROTOCOL && leader !== null) || null;
  });
}

/** The turns are measured in CPU time, since a busy machine causes elections by itself. */
test(
  'refusing an oversized input blocks a node for less than an election timeout',
  nightly(needs('Linux')),
  async () => {
    const fixture = await prepareCluster(voters(0, ['n1']));
    const { cluster } = fixture;
    cluster.start('n1', ['env', `NODE_OPTIONS=--import=${TURN_METER}`]);
    await untilUpgraded(fixture);
    const api = `${cluster.url('n1')}/v1`;
    const startedAt = Date.now();
    for (const [name, type, line, error] of OVERSIZED) {
      const body = Buffer.from(`${line()}\n`);
      const head = Buffer.from(`${JSON.stringify({ name: 'many', contentType: type, bytes: body.length })}\n`);
      const refusal = new RegExp(`^400 .*${error}`);
      expect(await send(`${api}/datasets/one`, 'PUT', type, body), name).toMatch(refusal);
      expect(await send(`${api}/streams/rows`, 'POST', type, body), name).toMatch(refusal);
      const many = Buffer.concat([head, body]);
      expect(await send(`${api}/datasets`, 'POST', 'application/vnd.polaris.tables', many), name).toContain(error);
      expect(await send(`${api}/jobs`, 'POST', 'application/json', body), name).toMatch(/^413 .*BODY_TOO_LARGE/);
    }
    await cluster.signal('n1', 'SIGTERM');
    const turns = [...readFileSync(cluster.logFile('n1'), 'utf8').matchAll(/"turnMs":(\d+),"beganAt":(\d+)/g)];
    expect(turns).not.toEqual([]);
    const lengthsMs = turns.filter(([, , beganAt]) => Number(beganAt) >= startedAt).map(([, ms]) => Number(ms));
    expect(Math.max(...lengthsMs)).toBeLessThan(ELECTION_TICKS_MIN * TICK_MS);
  },
);

describe('on one node', () => {
  const shared = shareCluster(voters(1, ['n1']), jobsFor('endless'));

  async function pauseOf(name: string, options = {}): Promise<string | null | undefined> {
    const fixture = shared();
    await untilUpgraded(fixture);
    const { id } = await fixture.submit({ name, start: 0, end: 5_000, options });
    const stopped = await fixture.cluster.until(`job ${id} to stop`, async () => {
      const job = await fixture.job(id);
      return ['paused', 'done', 'failed'].includes(job.state) ? job : null;
    });
    expect(stopped.state).toBe('paused');
    return stopped.reason;
  }

  test('an endless broadcast table pauses its job at the limit', async () => {
    expect(await pauseOf('endless-table')).toContain('the table "texts" of broadcastTables(): it has more than');
  });

  test('ever new keys pause their job at the limit of a task', async () => {
    expect(await pauseOf('new-keys', { taskSize: 5_000 })).toContain('make the keys values of a column');
  });

  test('a stream takes a long line once, and with the types of its columns', async () => {
    const url = `${shared().cluster.url('n1')}/v1/streams/long`;
    await untilUpgraded(shared());
    const text = 'x'.repeat(2e6);
    expect(await send(url, 'POST', JSONL, '{"id":"a","text":"short"}')).toContain('"start":0,"end":1');
    expect(await send(url, 'POST', CSV, `text,id\n${text},7\n`)).toContain('"start":1,"end":2');
    expect(await send(url, 'POST', JSONL, `{"other":"${text}"}`)).toMatch(/^400 .*the stream has no column/);
    const rows = await (await fetch(`${url}?from=1`, { headers: { accept: JSONL } })).text();
    expect(JSON.parse(rows)).toMatchObject({ id: '7', text });
  });
});
