// @module-tag process
/** Which rows a local `polaris run` takes, and what it says when they differ from those of its last call. */

import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { PROGRAM } from '../../chaos/cluster.ts';
import { isOwnPath } from '../../src/run/folder/own-paths.ts';
import { testDirectory } from '../support/test-directory.ts';
import { Call, lastLine } from './calls.ts';

const RUN = `'${process.execPath}' '${PROGRAM}' run`;

test('the own state does not change a list, and a new file does so with a warning', async () => {
  const [top, script] = [testDirectory(), 'echo {} >> ../seen; test {} != ./b'];
  const dir = join(top, 'work');
  mkdirSync(dir);
  const call = async (...files: readonly string[]): Promise<string> => {
    for (const name of files) writeFileSync(join(dir, name), '');
    return (await new Call(dir, ['sh', '-c', `find . -type f | sort | ${RUN} -j 1 -- '${script}'`]).ended).stderr;
  };

  const first = await call('a', 'b');
  expect(first).toMatch(/^Started: /);
  expect(await call()).toMatch(/^polaris: left out \d+ paths of stdin: \.polaris\/ .*\nContinuing with 1 of 2 /);
  expect(readFileSync(join(top, 'seen'), 'utf8')).toBe('./a\n./b\n./b\n');

  const [id] = /job [\da-f-]{36}/.exec(lastLine(first)) ?? [];
  expect(await call('c')).toMatch(new RegExp(`all 3 rows run; ${id} had done 1 of them, and --reuse .*\nStarted: `));
});

test.each([
  ['in.csv', (text: string) => text],
  ['in.csv.gz', (text: string) => gzipSync(text)],
])('--like-input keeps the separator, decimal mark, line ends and byte order mark of %s', async (name, packed) => {
  const dir = testDirectory();
  writeFileSync(join(dir, 'half.mjs'), 'export default (row) => ({ half: row.price / 2 });');
  writeFileSync(join(dir, name), packed('\ufeffPrices\r\nzip;price\r\n007;2,50\r\n'));
  const { stdout } = await new Call(dir, ['sh', '-c', `${RUN} ./half.mjs --input ${name} --skip-rows 1 --like-input`])
    .ended;
  expect(stdout).toBe('\xef\xbb\xbfzip;price;half\r\n007;2,50;1,25\r\n');
});

test('--like-input leaves out the keys that JSON lines lack, and warns where they also have null', async () => {
  const dir = testDirectory();
  writeFileSync(join(dir, 'same.mjs'), 'export default (row) => row;');
  writeFileSync(join(dir, 'in.jsonl'), '{"a":1,"b":null,"c":null}\n{"b":2}\n');
  // The second command finds its job done, and so uploads nothing.
  for (let commands = 0; commands < 2; commands++) {
    const { stdout, stderr } = await new Call(dir, ['sh', '-c', `${RUN} ./same.mjs --input in.jsonl --like-input`])
      .ended;
    expect(stdout).toBe('{"a":1,"b":null,"c":null}\n{"b":2,"c":null}\n');
    expect(stderr).toContain('the key "c" is null in some rows and missing in others');
  }
});

test('a run over a range leaves stdin to the next command', async () => {
  const line = `${RUN} --start 0 --end 2 -- echo {}; cat`;
  const { stdout } = await new Call(testDirectory(), ['sh', '-c', line], { stdin: 'x\n' }).ended;
  expect(stdout).toBe('0\n1\nx\n');
});

test('what the programs of one run printed is text for the next', async () => {
  const dir = testDirectory();
  const { stderr } = await new Call(dir, ['sh', '-c', `echo hello | ${RUN} -- echo`]).ended;
  const [id] = /[\da-f-]{36}/.exec(lastLine(stderr)) ?? [];
  const next = await new Call(dir, ['sh', '-c', `${RUN} --input ${id}.result -- printf '<%s>' {row.stdout}`]).ended;
  expect(next.stdout).toBe('<hello\n>');
});

test('the own state is recognised in any spelling, and nothing else is', () => {
  const [dir, link] = [testDirectory(), join(testDirectory(), 'link')];
  symlinkSync(dir, link);
  mkdirSync(join(dir, 'sub'));
  const own = [
    '.polaris',
    '.polaris/',
    './.polaris/runs/x',
    'sub/../.polaris',
    `${dir}/.polaris`,
    `${link}/.polaris/x`,
  ];
  const other = [
    '.',
    '.polaris2',
    'a.polaris',
    'sub/.polaris/x',
    '.polaris/../a',
    'http://host/.polaris',
    '\0/.polaris',
  ];
  expect([...own, ...other].filter((value) => isOwnPath(value, dir))).toEqual(own);
});

test('the fields of a type of --jobs have the types of its schema', async () => {
  const dir = testDirectory();
  mkdirSync(join(dir, 'jobs/zip'), { recursive: true });
  const schema = { type: 'object', properties: { zip: { type: 'string' }, to: { type: 'array' } } };
  writeFileSync(
    join(dir, 'jobs/zip/index.ts'),
    `export class Zip { static metadata = ${JSON.stringify(schema)}; async work(task) { for await (const _ of task.points()) task.log(JSON.stringify(task.metadata)); } }`,
  );
  const line = `${RUN} zip --jobs jobs --start 0 --end 1 zip=12345 to=a`;
  expect(await new Call(dir, ['sh', '-c', line]).ended).toMatchObject({
    exit: 0,
    stderr: expect.stringContaining('{"zip":"12345","to":["a"]}'),
  });
});

test('--points - reads the points from stdin', async () => {
  const { stdout } = await new Call(testDirectory(), ['sh', '-c', `seq 3 2 7 | ${RUN} --points - -- echo {point}`])
    .ended;
  expect(stdout).toBe('3\n5\n7\n');
});
