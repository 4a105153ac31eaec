// @module-tag process
/**
 * Scripts, and programs that read the rows of their range on stdin.
 */
import { Int32, Table, Utf8, vectorFromArray } from 'apache-arrow';
import { expect, test } from 'vitest';
import { type Bench, openBench } from './harness.ts';
import { MemoryTaskBlobs } from './memory-task-blobs.ts';

/** A bench with an input in which row p has the id 100 + p. */
async function open(rows: number, texts?: readonly string[]) {
  const blobs = new MemoryTaskBlobs();
  const ids = vectorFromArray(
    Array.from({ length: rows }, (_, row) => 100 + row),
    new Int32(),
  );
  const table =
    texts === undefined ? new Table({ id: ids }) : new Table({ id: ids, text: vectorFromArray(texts, new Utf8()) });
  const input = await blobs.store(...table.batches);
  return { bench: await openBench({ commit: true, blobs }), input };
}

const printed = (bench: Bench) => bench.lines('stdout');

test('a script has its values in the text, and variables of the shell stay', async () => {
  const bench = await openBench({ commit: true });
  const command = [
    // biome-ignore lint/suspicious/noTemplateCurlyInString: it is a variable of the shell
    'end=mine; echo \'{start}-{end}\' "${end}" $(({end} + 1))',
    '| cat;',
    'false || echo "$POLARIS_START"',
  ];
  expect(await bench.ending(bench.run('exec', { start: 3, end: 9, metadata: { shell: true, command } }))).toMatchObject(
    {
      ending: 'complete',
    },
  );
  const one = bench.run('exec', {
    start: 3,
    end: 9,
    metadata: { shell: true, command: 'echo {job} >&2; exit {start}' },
  });
  expect(await bench.ending(one)).toMatchObject({ error: 'exit 3: exec-job' });
  expect(printed(bench)).toEqual(['3-9 mine 10', '3']);
});

test.each([
  ['csv', ['id,text', '102,"a ""b"""', '103,']],
  ['jsonl', ['{"id":102,"text":"a \\"b\\""}', '{"id":103,"text":null}']],
] as const)('a program reads the rows of its range as %s', async (stdin, lines) => {
  const { bench, input } = await open(4, ['', '', 'a "b"', null as unknown as string]);
  const epoch = bench.run('exec', { input, start: 1, cursor: 2, end: 4, metadata: { command: ['cat'], stdin } });
  expect(await bench.ending(epoch)).toMatchObject({ ending: 'complete', cursor: 4 });
  expect(printed(bench)).toEqual(lines);
});

test('a column alone is one value per line, and a large one arrives completely', async () => {
  const { bench, input } = await open(50_000);
  const metadata = { shell: true, command: "awk '{ sum += $1 } END { print NR, sum }'", stdin: 'text' };
  expect(await bench.ending(bench.run('exec', { input, end: 50_000, metadata }))).toMatchObject({ ending: 'complete' });
  expect(printed(bench)).toEqual(['50000 1254975000']);
});

test('a program need not read all of its rows', async () => {
  const { bench, input } = await open(50_000);
  const run = (command: readonly string[]) =>
    bench.ending(bench.run('exec', { input, end: 50_000, metadata: { command, stdin: 'csv' } }));
  expect(await run(['head', '-n2'])).toMatchObject({ ending: 'complete' });
  expect(await run(['true'])).toMatchObject({ ending: 'complete' });
  expect(printed(bench)).toEqual(['id', '100']);
});

test.each([
  [{ stdin: 'text' }, 'BAD_METADATA: metadata.stdin "text" needs a dataset with one column; use csv or jsonl'],
  [{ stdin: 'xml' }, 'BAD_METADATA: metadata.stdin must be one of csv, jsonl, text'],
  [
    { stdin: 'csv', stays: true },
    'BAD_METADATA: metadata.stdin is for the ranges of a program that stays, and not for rows',
  ],
])('rows that a program cannot get fail its task: %j', async (more, error) => {
  const { bench, input } = await open(1, ['a']);
  const epoch = bench.run('exec', { input, end: 1, metadata: { command: ['cat'], ...more } });
  expect(await bench.ending(epoch)).toMatchObject({ ending: 'fail', error });
});

test('a program without an input fails, when it should read rows', async () => {
  const bench = await openBench({ commit: true });
  const epoch = bench.run('exec', { metadata: { command: ['cat'], stdin: 'csv' } });
  const error = 'metadata.stdin needs the rows of a dataset or stream: submit the job with --input';
  expect(await bench.ending(epoch)).toMatchObject({ ending: 'fail', error });
});
