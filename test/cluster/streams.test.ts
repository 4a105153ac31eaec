// @module-tag process
/** Streams on real nodes: producers, followers and jobs that work the rows as they come. */
import { expect, test } from 'vitest';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { nightly } from '../support/tiers.ts';
import { shareCluster, voters } from './harness.ts';

const shared = shareCluster(voters(2));

const PRODUCERS = 6;
const APPENDS = 40;
/** Far longer than an election on a busy machine. */
const TIMEOUT_MS = 120_000;

/** A client that asks this node first. */
function clientOf(first: string): PolarisClient {
  const { cluster } = shared();
  const ids = [first, ...cluster.ids.filter((id) => id !== first)];
  return new PolarisClient({ urls: ids.map((id) => cluster.url(id)), timeoutMs: TIMEOUT_MS });
}

/** Appends lines one after another, each a word of its own. */
async function produce(client: PolarisClient, producer: number, onAppend: () => void): Promise<void> {
  for (let at = 0; at < APPENDS; at++) {
    await client.streams.append('lines', { line: [`p${producer}x${at}`] });
    onAppend();
  }
}

async function follow(client: PolarisClient): Promise<string[]> {
  const lines: string[] = [];
  for await (const { start, batch } of client.streams.read('lines', { follow: true })) {
    expect(start).toBe(lines.length);
    for (const line of batch.getChild('line') ?? []) lines.push(String(line));
  }
  return lines;
}

test('open jobs go on when columns are added and widened, and a new job gets all rows with them', async () => {
  const client = clientOf('n1');
  const append = (row: string) =>
    client.streams.appendFile('sales', Buffer.from(row), { contentType: 'application/json' });
  const echo = { name: 'exec', input: 'sales', metadata: { command: ['cat'], stdin: 'jsonl' } };
  const printed = async (id: string) => {
    expect(await client.wait(id)).toMatchObject({ state: 'done' });
    const texts: string[] = [];
    for await (const { text } of client.logs(id)) texts.push(text);
    return texts.sort();
  };
  await append('{"key":"a","time":0,"value":1}');
  const early = await client.submit(echo);
  const sums = await client.submit({ name: 'window-sums', input: 'sales', metadata: { seconds: 60 } });
  const addColumns = [
    { name: 'value', type: 'float64' },
    { name: 'coupon', type: 'utf8' },
  ] as const;
  await client.streams.set('sales', { addColumns });
  await append('{"key":"a","time":1,"value":2.5,"coupon":"spring"}');
  const late = await client.submit(echo);
  await client.streams.seal('sales');

  const rows = ['{"key":"a","time":0,"value":1', '{"key":"a","time":1,"value":2.5'];
  expect(await printed(early.id)).toEqual([`${rows[0]}}`, `${rows[1]}}`]);
  expect(await printed(late.id)).toEqual([`${rows[0]}}`, `${rows[1]},"coupon":"spring"}`]);
  await client.wait(sums.id);
  expect((await client.results.load(sums.id)).get(0)?.sum).toBe(3.5);
});

test(
  'each row is in the stream once, is followed once and worked once, although the leader is killed',
  nightly(),
  async () => {
    const { cluster } = shared();
    const client = clientOf('n1');
    await client.streams.set('lines');
    const metadata = { dataset: 'lines', column: 'line' };
    const { id } = await client.submit({ name: 'wordcount', input: 'lines', metadata });
    const followers = cluster.ids.map((node) => follow(clientOf(node)));

    let count = 0;
    let killed: Promise<void> | null = null;
    const leader = await cluster.leader();
    const onAppend = (): void => {
      count++;
      if (count > (PRODUCERS * APPENDS) / 3) killed ??= cluster.signal(leader, 'SIGKILL');
    };
    await Promise.all(
      Array.from({ length: PRODUCERS }, (_, at) => produce(clientOf(cluster.ids[at % 3] ?? ''), at, onAppend)),
    );
    await killed;
    expect(await client.streams.seal('lines')).toMatchObject({ start: 0, end: PRODUCERS * APPENDS, sealed: true });

    const expected = Array.from({ length: PRODUCERS }, (_, producer) =>
      Array.from({ length: APPENDS }, (_each, at) => `p${producer}x${at}`),
    );
    const [lines = [], ...others] = await Promise.all(followers);
    expect(lines.toSorted()).toEqual(expected.flat().toSorted());
    for (const other of others) expect(other).toEqual(lines);
    for (const [producer, own] of expected.entries()) {
      expect(lines.filter((line) => line.startsWith(`p${producer}x`))).toEqual(own);
    }

    expect(await client.wait(id)).toMatchObject({
      state: 'done',
      end: lines.length,
      stream: { name: 'lines', sealed: true },
    });
    expect(await client.verify(id)).toMatchObject({ covered: true, missing: [], failed: [] });
    const words = (await client.results.load(id))
      .toArray()
      .map((row: { word: string; count: bigint }) => [row.word, Number(row.count)]);
    expect(words).toEqual(lines.toSorted().map((line) => [line, 1]));
    cluster.start(leader);
  },
);
