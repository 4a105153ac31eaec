import { mkdtempSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, expect, test } from 'vitest';
import { JobOutput, type Printed, type Segment } from '../../../src/worker/output/job-output.ts';
import { type OutputOrder, type OutputPage, readPage, readTail } from '../../../src/worker/output/reads.ts';

const KIB = 1024;
const MIB = 1024 * KIB;
const directory = mkdtempSync(join(tmpdir(), 'polaris-output-'));
let clock = 1_000_000;

afterAll(() => rmSync(directory, { recursive: true }));
afterEach(() => {
  for (const name of readdirSync(directory)) rmSync(join(directory, name));
});

function open(): JobOutput {
  const segments: Segment[] = readdirSync(directory)
    .map((name) => ({ first: Number(name.split('.')[1]), bytes: readFileSync(join(directory, name)).length }))
    .sort((one, other) => one.first - other.first);
  const failed = (error: Error): void => {
    throw error;
  };
  return new JobOutput({ directory, job: 'job', segments, now: () => clock++, failed });
}

function line(epoch: number, text: string, more: Partial<Printed> = {}): Printed {
  const range = { start: epoch * 10, end: epoch * 10 + 10 };
  return { epoch, attempt: 1, ...range, worker: 'n1', kind: 'stdout', text, dropped: 0, ...more };
}

async function all(output: JobOutput, order: OutputOrder = 'time', charactersMax = 10 * KIB): Promise<string[]> {
  const texts: string[] = [];
  let page: OutputPage = { records: [], next: null, isLast: false };
  while (!page.isLast) {
    page = await readPage(output, { order, after: page.next, range: null, since: 0, charactersMax });
    for (const { kind, text } of page.records) texts.push(kind === 'dropped' ? `dropped ${text}` : text);
  }
  return texts;
}

test('lines are read as they were printed, page by page', async () => {
  const output = open();
  const lines = Array.from({ length: 3_000 }, (_, number) => ` line ${number}\n\n  of two – € `);
  for (const [number, text] of lines.entries()) output.print(line(1 + (number % 7), text));
  expect(await all(output)).toEqual(lines);
  expect(await all(output, 'time', 1)).toEqual(lines);
});

test('failed attempts are read one after the other, as they failed', async () => {
  const output = open();
  for (const text of ['a', 'b', 'c']) for (const epoch of [1, 2, 3]) output.print(line(epoch, `${text}${epoch}`));
  output.ended(3, 'fail');
  output.ended(2, 'complete');
  output.ended(1, 'fail');
  for (const size of [1, 10 * KIB]) {
    expect(await all(output, 'failure', size)).toEqual(['a3', 'b3', 'c3', 'a1', 'b1', 'c1']);
  }
});

test('by range, the lines are sorted by their points, however many pages it takes', async () => {
  const output = open();
  for (const epoch of [5, 2, 9, 2, 1]) output.print(line(epoch, `${epoch}`));
  for (const size of [1, 10 * KIB]) expect(await all(output, 'range', size)).toEqual(['1', '2', '2', '5', '9']);
});

test('the tail has exactly the last lines, and reading goes on behind it', async () => {
  const output = open();
  output.print(line(1, '1\n2\n3'));
  output.print(line(2, '4\n5'));
  const query = { order: 'time', range: null, since: 0, charactersMax: MIB } as const;
  const page = await readTail(output, 3, query);
  expect(page.records.map(({ text }) => text)).toEqual(['3', '4\n5']);
  output.print(line(1, '6'));
  const next = await readPage(output, { ...query, after: page.next });
  expect(next.records.map(({ text }) => text)).toEqual(['6']);
});

test('a torn tail costs the last record, and attempts of the last process count as failed', async () => {
  const first = open();
  for (const text of ['whole', 'second', 'third']) {
    first.print(line(1, text));
    first.print(line(2, `${text} 2`));
  }
  first.ended(2, 'complete');
  await first.flush();
  const [name = ''] = readdirSync(directory);
  const path = join(directory, name);
  const content = readFileSync(path, 'utf8');
  truncateSync(path, content.indexOf('third 2') - 4);
  writeFileSync(path, '\0\0\0 half of a line', { flag: 'a' });
  const second = open();
  second.print(line(7, 'new'));
  expect(await all(second)).toEqual(['whole', 'whole 2', 'second', 'second 2', 'third', 'new']);
  // The end of the second attempt is lost as well.
  expect(await all(second, 'failure')).toEqual(['whole', 'second', 'third', 'whole 2', 'second 2']);
  expect(await all(open(), 'failure')).toEqual(['whole', 'second', 'third', 'whole 2', 'second 2', 'new']);
});

test('without space, successful attempts go first and the oldest first, and are counted', async () => {
  const output = open();
  const text = 'x'.repeat(KIB);
  const total = 4_000;
  for (let epoch = 1; epoch <= total; epoch++) {
    output.print(line(epoch, `${epoch} ${text}`));
    output.ended(epoch, epoch % 100 === 0 ? 'fail' : 'complete');
    if (epoch % 50 === 0) await output.flush();
    if (output.bytes > 2 * MIB) await output.shrink(2 * MIB);
  }
  expect(output.bytes).toBeLessThanOrEqual(2 * MIB);
  const lines = await all(output);
  const epochs = lines.filter((text) => !text.startsWith('dropped')).map((text) => Number.parseInt(text, 10));
  const failed = epochs.filter((epoch) => epoch % 100 === 0);
  expect(failed).toHaveLength(total / 100);
  const done = epochs.filter((epoch) => epoch % 100 !== 0);
  expect(done).toEqual(
    Array.from({ length: total }, (_, at) => at + 1).filter((epoch) => epoch >= (done[0] ?? 0) && epoch % 100 !== 0),
  );
  const dropped = lines.flatMap((text) => /^dropped (\d+)$/.exec(text)?.[1] ?? []).map(Number);
  expect(dropped).toEqual([total - epochs.length]);
  expect(await all(open())).toEqual(lines);
});

test('of a long output the beginning and the end stay', async () => {
  const output = open();
  output.print(line(1, 'the only other line'));
  output.ended(1, 'complete');
  for (let number = 0; number < 8_000; number++) {
    output.print(line(2, `${number} ${'x'.repeat(KIB)}`));
    if (number % 200 === 0) await output.flush();
    if (output.bytes > 6 * MIB) await output.shrink(6 * MIB);
  }
  const lines = await all(output);
  expect(lines.slice(0, 2).map((text) => text.slice(0, 20))).toEqual(['the only other line', `0 ${'x'.repeat(18)}`]);
  expect(lines.at(-1)?.split('\n').at(-1)?.slice(0, 5)).toBe('7999 ');
  const dropped = lines.flatMap((text) => /^dropped (\d+)$/.exec(text)?.[1] ?? []).map(Number);
  const kept = lines.filter((text) => /^\d+ x/.test(text)).flatMap((text) => text.split('\n'));
  expect(kept.length + dropped.reduce((sum, count) => sum + count, 0)).toBe(8_000);
});

test('failed attempts that need more than all space lose their middle, and then the oldest go', async () => {
  const output = open();
  for (let epoch = 1; epoch <= 40; epoch++) {
    output.print(line(epoch, `begin ${epoch}`));
    for (let part = 0; part < 10; part++) output.print(line(epoch, 'x'.repeat(10 * KIB)));
    output.print(line(epoch, `end ${epoch}`));
    output.ended(epoch, 'fail');
    await output.flush();
  }
  await output.shrink(2 * MIB);
  const words = (await all(output)).flatMap((text) => text.split('\n')).filter((text) => text.length < 100);
  expect(output.bytes).toBeLessThanOrEqual(2 * MIB);
  expect(words).toEqual(expect.arrayContaining(['begin 1', 'end 1', 'begin 40', 'end 40']));
  await output.shrink(300 * KIB);
  expect(output.bytes).toBeLessThanOrEqual(300 * KIB);
  expect((await all(output)).at(-1)?.split('\n').at(-1)).toBe('end 40');
});
