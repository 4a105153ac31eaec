/** The cache of sent code and the folders of jobs, on a real disk. */
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { MIB } from '../../../src/base/units.ts';
import { versionOf } from '../../../src/jobtype/code/archive.ts';
import { codeHandle } from '../../../src/jobtype/code/code-blob.ts';
import type { JobCode } from '../../../src/state/model/job-code.ts';
import { CodeCache, type CodeCacheOptions } from '../../../src/worker/jobhost/node/code-cache.ts';
import { unpack } from '../../../src/worker/jobhost/node/code-files.ts';
import { CodeFolder } from '../../../src/worker/jobhost/protocol/code-folder.ts';
import { needs } from '../../support/needs.ts';
import { fillDisk, smallDisk } from '../../support/small-disk.ts';
import { MemoryTaskBlobs } from './memory-task-blobs.ts';
import { FILES, storeCode } from './sent-code.ts';

function openCache(options: Partial<CodeCacheOptions> = {}) {
  const dataDir = options.dataDir ?? fs.mkdtempSync(join(tmpdir(), 'polaris-code-'));
  const blobs = new MemoryTaskBlobs();
  const fetches = vi.spyOn(blobs, 'readBytes');
  const cache = new CodeCache({ dataDir, blobs: () => blobs, takesCode: true, ...options });
  onTestFinished(async () => {
    await cache.close();
    fs.rmSync(dataDir, { recursive: true, force: true });
  });
  const use = async (code: JobCode): Promise<string> => {
    const lease = cache.lease(code);
    return (await lease.ready.finally(lease.release)).source;
  };
  const store = (texts: Readonly<Record<string, string>>): JobCode => storeCode(blobs, FILES, texts);
  return { dataDir, blobs, fetches, cache, use, store };
}

test('a version is fetched once for jobs at the same time and later, and each job gets a folder of its own', async () => {
  const { cache, fetches, use, store } = openCache();
  const code = store({ a: '1' });
  const [one, other] = await Promise.all([cache.lease(code).ready, cache.lease(code).ready]);
  expect(one.directory).not.toBe(other.directory);
  expect([other.source, await use(code)]).toEqual([one.source, one.source]);
  expect(fetches).toHaveBeenCalledTimes(1);
});

test.each([{ versionsMax: 2 }, { bytesMax: 10_000 }])(
  'beyond %o the version that was unused longest goes, and none that is in use',
  async (bound) => {
    const { cache, use, store } = openCache(bound);
    const held = await cache.lease(store({ held: '' })).ready;
    const [first, second] = [await use(store({ a: '' })), await use(store({ b: '' }))];
    await use(store({ a: '' }));
    const third = await use(store({ c: '' }));
    await expect.poll(() => [held.source, first, second, third].map(fs.existsSync)).toEqual([true, true, false, true]);
  },
);

test('a fetch that fails or hangs may succeed later, and is not cached', async () => {
  const { fetches, use, store } = openCache({ fetchMs: 200 });
  const code = store({ a: '' });
  fetches.mockRejectedValueOnce(new Error('no voter answers')).mockReturnValueOnce(new Promise(() => {}));
  for (const cause of ['no voter answers', 'it has not arrived after 200 ms']) {
    await expect(use(code)).rejects.toMatchObject({
      isLasting: false,
      message: `the code cannot be fetched: ${cause}`,
    });
  }
  expect(fs.readdirSync(await use(code))).toEqual(['a']);
});

test('a blob of another version is refused, and a node without sent code fetches nothing', async () => {
  const { use, store } = openCache();
  const refused = use({ ...store({ a: '' }), version: store({ b: '' }).version });
  await expect(refused).rejects.toMatchObject({ isLasting: true, message: expect.stringContaining('has the version') });
  const closed = openCache({ takesCode: false });
  await expect(closed.use(closed.store({ a: '' }))).rejects.toThrow('--no-code');
  expect(closed.fetches).not.toHaveBeenCalled();
});

test(
  'unused versions make room on a small disk, and a full one refuses code until it has room',
  needs('mount'),
  async () => {
    const disk = smallDisk(8 * MIB);
    fs.mkdirSync(join(disk, 'data'));
    const { use, store } = openCache({ dataDir: join(disk, 'data') });
    const large = (name: string): JobCode => store({ [name]: 'x'.repeat(1.5 * MIB) });
    const versions = [await use(large('a')), await use(large('b'))];
    expect(versions.map(fs.existsSync)).toEqual([false, true]);
    const other = fillDisk(disk);
    await expect(use(large('c'))).rejects.toMatchObject({
      isLasting: false,
      message: expect.stringContaining('no room'),
    });
    fs.rmSync(other);
    expect(fs.readdirSync(await use(large('c')))).toEqual(['c']);
  },
);

const file = (path: string) => ({ bytes: 0, executable: false, path });
const link = (path: string, target: string) => ({ link: target, path });

test.each([
  ['a path upward', [file('../out')]],
  ['an absolute link', [link('a', '/tmp')]],
  ['a link upward', [link('a/b', '../..')]],
  ['a chain of links that each seem to stay', [link('a/up', '..'), link('b', 'a/up/..')]],
  ['a file below a link', [link('a', '.'), file('a/b')]],
  ['a link below a link in another case', [link('A', '.'), link('a/b', '..')]],
])('an archive with %s is not unpacked', async (_, files) => {
  const { dataDir, blobs, use, store } = openCache();
  const manifest = { entry: '', kind: 'files', label: 'x' };
  const bytes = Buffer.from(`${JSON.stringify({ files, format: 1, manifest })}\n`);
  const code = { ...store({}), handle: codeHandle(blobs.putBytes(bytes)), version: versionOf(bytes) };
  await expect(use(code)).rejects.toMatchObject({
    isLasting: true,
    message: expect.stringMatching(/the (path|link) /),
  });
  expect(fs.readdirSync(dataDir)).toEqual([]);
});

test('two names that the file system takes for one are refused, and nothing is written through a link', async () => {
  const { dataDir } = openCache();
  const files = [link('a', '..'), { path: 'a/out', content: Buffer.from(''), executable: false }];
  await expect(unpack(files, join(dataDir, 'x'), new AbortController().signal)).rejects.toThrow('rename one of them');
  expect(fs.readdirSync(dataDir)).toEqual(['x']);
});

test('what a crashed node has left is never used, and a node that stops leaves nothing', async () => {
  const crashed = openCache();
  const torn = await crashed.use(crashed.store({ a: 'whole' }));
  fs.rmSync(join(torn, 'a'));
  const { cache, use, store } = openCache({ dataDir: crashed.dataDir });
  expect(fs.readFileSync(join(await use(store({ a: 'whole' })), 'a'), 'utf8')).toBe('whole');
  await cache.close();
  expect(fs.readdirSync(join(crashed.dataDir, 'code'))).toEqual([]);
});

test('sent files that a job has changed, removed or replaced are put back, and its own files stay', async () => {
  const { dataDir, cache, store } = openCache();
  const lease = cache.lease(store({ 'run.sh': '#!old', 'lib/a': 'a', b: 'b', c: '->lib/a' }));
  const setup = await lease.ready;
  const lines: string[] = [];
  const folder = new CodeFolder(setup, (line) => lines.push(line));
  const at = (path: string): string => join(setup.directory, path);
  expect([folder.enter(), folder.enter('lib'), folder.enter('/opt')]).toEqual([setup.directory, at('lib'), '/opt']);
  fs.writeFileSync(at('run.sh'), '#!new');
  fs.writeFileSync(at('own'), 'own');
  for (const path of ['lib', 'b', 'c']) fs.rmSync(at(path), { recursive: true });
  fs.symlinkSync(dataDir, at('lib'));
  fs.mkdirSync(at('b'));
  folder.enter();
  expect(['run.sh', 'b', 'c', 'own'].map((path) => fs.readFileSync(at(path), 'utf8')).join()).toBe('#!old,b,a,own');
  expect(fs.statSync(at('run.sh')).mode & 0o100).toBe(0o100);
  expect(fs.readdirSync(dataDir)).toEqual(['code']);
  expect(lines).toEqual(['the job has changed its own file b and 3 more; the sent content is put back']);
  lease.release();
  await expect.poll(() => fs.readdirSync(dirname(setup.directory))).toHaveLength(2);
  const kept = Object.entries(textsIn(setup.keptIn)).map(([path, text]) => `${path.replace(/\d/, 'N')} ${text}`);
  expect(kept.sort()).toEqual(['.replaced/N/run.sh #!new', 'own own']);
});

/** A recursive `readdir` would follow links in Node.js 24. */
function textsIn(root: string, folder = root): Record<string, string> {
  const texts = fs.readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) return Object.entries(textsIn(root, path));
    return entry.isFile() ? [[relative(root, path), fs.readFileSync(path, 'utf8')]] : [];
  });
  return Object.fromEntries(texts);
}

test.each(['stops', 'crashes'])(
  'a node that %s keeps what rows have written into a copy, and nothing else',
  async (end) => {
    const { dataDir, cache, store } = openCache();
    const code = store({ 'run.sh': 'sent', 'data/log': 'sent', link: '->run.sh' });
    const [setup, untouched] = await Promise.all([cache.lease(code).ready, cache.lease(code).ready]);
    const lines: string[] = [];
    const folder = new CodeFolder(setup, (line) => lines.push(line));
    const write = (path: string, text = ''): void => {
      fs.mkdirSync(dirname(join(setup.directory, path)), { recursive: true });
      fs.writeFileSync(join(setup.directory, path), text);
    };
    new CodeFolder(untouched, () => {}).restore();
    folder.restore();
    for (const path of ['uv.lock', 'report']) write(path);
    folder.acceptSetUp();
    for (const path of ['__pycache__/f.pyc', '.venv/CACHEDIR.TAG', '.venv/bin/python', '.polaris-main.py']) write(path);
    fs.chmodSync(join(setup.directory, 'run.sh'), 0o700);
    folder.warnOfWrites('w1');
    expect(lines).toEqual([]);
    const written = { report: 'row', 'data/log': 'more', 'out/.hidden': '', 'out/1.lock': '' };
    for (const [path, text] of Object.entries(written)) write(path, text);
    fs.cpSync(join(setup.directory, 'run.sh'), join(setup.directory, 'copy'), { preserveTimestamps: true });
    folder.warnOfWrites('w1');
    expect(lines).toEqual([expect.stringContaining(`moved to ${setup.keptIn} on the worker w1`)]);
    await (end === 'stops' ? cache : openCache({ dataDir }).cache).close();
    expect(textsIn(setup.keptIn)).toEqual({ ...written, copy: 'sent' });
    expect([fs.readdirSync(join(dataDir, 'code')), fs.readdirSync(join(dataDir, 'written')).length]).toEqual([[], 1]);
  },
);

test('written files that cannot be moved stay in their copy until they can', async () => {
  const { dataDir, cache, store } = openCache();
  const setup = await cache.lease(store({ a: '' })).ready;
  fs.writeFileSync(join(new CodeFolder(setup, () => {}).enter(), 'out'), 'row');
  fs.writeFileSync(join(dataDir, 'written'), '');
  await cache.close();
  fs.rmSync(join(dataDir, 'written'));
  await openCache({ dataDir }).cache.close();
  expect(textsIn(setup.keptIn)).toEqual({ out: 'row' });
});
