import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { appendFileSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { FileDigests } from '../../src/run/versions/file-digests.ts';
import { testDirectory } from '../support/test-directory.ts';

const sha256 = (content: string | Buffer) => createHash('sha256').update(content).digest('hex');
/** With this clock, every file is old enough for its times to be trusted. */
const later = () => Date.now() + 60_000;

function setUp(options: ConstructorParameters<typeof FileDigests>[1] = { now: later }) {
  const directory = testDirectory();
  const cache = join(directory, 'cache');
  const write = (name: string, content: string | Buffer, mtime = 1_000) => {
    const path = join(directory, name);
    writeFileSync(path, content);
    utimesSync(path, mtime, mtime);
    return path;
  };
  const open = () => new FileDigests(cache, options);
  const command = async (...paths: string[]) => {
    const digests = open();
    const taken = await digests.digestsOf(paths);
    expect(await digests.settle()).toEqual([]);
    return taken;
  };
  /** A digest that comes out forged was taken from the cache, and not from the file. */
  const forge = (content: string) =>
    writeFileSync(cache, readFileSync(cache, 'utf8').replace(sha256(content), sha256('forged')));
  return { directory, cache, write, open, command, forge };
}

test('a digest is the SHA-256 of the content, in the order of the paths', async () => {
  const { write, command } = setUp();
  const contents = [Buffer.alloc(700_000, 'abc'), '', 'a', 'b', 'c', 'd'];
  const paths = contents.map((content, at) => write(`line\nbreak ${at}`, content));
  expect(await command(paths[0]!, ...paths)).toEqual([contents[0]!, ...contents].map(sha256));
});

test('an unchanged file is not read again', async () => {
  const { write, command, forge } = setUp();
  const path = write('a', 'one');
  await command(path);
  forge('one');
  expect(await command(path)).toEqual([sha256('forged')]);
});

test('a file that was hashed just after it changed is read again', async () => {
  const { write, command, forge } = setUp({ now: () => 0 });
  const path = write('a', 'one');
  await command(path);
  forge('one');
  expect(await command(path)).toEqual([sha256('one')]);
});

test('after the job, only the content of a file counts', async () => {
  const { write, command } = setUp();
  const path = write('a', 'one');
  await command(path);
  rmSync(path);
  expect(await command(write('a', 'one', 2_000))).toEqual([sha256('one')]);
  expect(await command(write('a', 'two', 3_000))).toEqual([sha256('two')]);
});

test.each([
  ['settles', true],
  ['is killed', false],
])('a file that changes and changes back in a command that %s has another digest from then on', async (_, settles) => {
  const { write, open, command } = setUp();
  const paths = [write('a', 'one'), write('b', 'other')];
  const first = open();
  const before = await first.digestsOf(paths);
  write('a', 'one', 2_000);
  if (settles) expect(await first.settle()).toEqual([paths[0]]);
  const after = await command(...paths);
  expect(after[0]).not.toBe(before[0]);
  expect(after[1]).toBe(before[1]);
  write('a', 'one', 3_000);
  expect(await command(...paths)).toEqual(after);
});

test('a file that vanishes, or changes with its size and mtime kept, has changed during its call', async () => {
  const { write, open } = setUp({ now: () => 0 });
  const paths = [write('a', 'one'), write('b', 'one')];
  const digests = open();
  await digests.digestsOf(paths);
  rmSync(paths[0]!);
  write('b', 'two');
  expect(await digests.settle()).toEqual(paths);
});

test('a command keeps the generations that another one has stored meanwhile', async () => {
  const { write, open, command } = setUp();
  const [one, other] = [open(), open()];
  await one.digestsOf([write('a', 'one')]);
  await other.digestsOf([write('b', 'two')]);
  const path = write('a', 'one', 2_000);
  await one.settle();
  await other.settle();
  expect(await command(path)).not.toEqual([sha256('one')]);
});

test('a damaged cache and the temporary file of a killed command do no harm', async () => {
  const { directory, cache, write, command } = setUp();
  const path = write('a', 'one');
  await command(path);
  appendFileSync(cache, `null\n[1]\n\0\0\n${JSON.stringify([path, 1, 2, 3, 4])}\n["cut`);
  write(`cache.${process.pid}.part`, '');
  expect(await command(path)).toEqual([sha256('one')]);
  expect(readdirSync(directory).sort()).toEqual(['a', 'cache']);
});

test('a full cache drops the least recently used file, and a command with more files is refused', async () => {
  const { cache, write, command } = setUp({ now: later, filesMax: 2 });
  const [a, b, c] = [write('a', 'a'), write('b', 'b'), write('c', 'c')];
  for (const path of [a, b, a, c]) await command(path);
  const lines = readFileSync(cache, 'utf8').trim().split('\n');
  expect(lines.map((line) => JSON.parse(line)[0])).toEqual([a, c]);
  await expect(command(a, b, c)).rejects.toThrow('more than 2 files');
});

test('what is not a readable file is refused with its path and the cause', { tags: 'process' }, async () => {
  const { directory, command } = setUp();
  execFileSync('mkfifo', [join(directory, 'fifo')]);
  for (const [path, cause] of [
    [join(directory, 'missing'), 'ENOENT'],
    ['', 'ENOENT'],
    [directory, 'it is a directory'],
    [join(directory, 'fifo'), 'it is a FIFO'],
    ['/dev/zero', 'it is a device'],
  ] as const) {
    await expect(command(path)).rejects.toMatchObject({
      code: 'FILE_FAILED',
      detail: expect.stringContaining(`"${path}" cannot be read: ${cause}`),
    });
  }
});
