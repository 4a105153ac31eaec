// @module-tag process
/** Real processes write files, and a script takes the place of `sync`. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test, vi } from 'vitest';
import { PROGRAM } from '../../../chaos/cluster.ts';
import { createFileSyncer } from '../../../src/run/durability/file-syncer.ts';
import { RunFolder } from '../../../src/run/folder/run-folder.ts';
import { needs } from '../../support/needs.ts';
import { testDirectory } from '../../support/test-directory.ts';
import { Call, lastLine, writeScript } from '../calls.ts';
import { polarisIn } from '../in-process.ts';

const DETECTOR = new URL('../../../src/run/durability/write-detector.ts', import.meta.url);
const PYTHON_PACKAGE = fileURLToPath(new URL('../../../src/client/python', import.meta.url));
const COUNTED = needs('/proc', 'counted writes');

test('a sync runs only after a write, and does not answer for the writes after its start', COUNTED, async () => {
  const dir = testDirectory();
  const log = join(dir, 'syncs');
  const held = `cd ${dir}; printf x >> syncs; while [ -e hold ]; do sleep 0.01; done`;
  vi.stubEnv('_POLARIS_SYNC', writeScript(dir, 'sync', held));
  const job = spawn('sh', [], { cwd: dir });
  const run = (line: string) => {
    job.stdin.write(`(${line}); echo\n`);
    return once(job.stdout, 'data');
  };
  await run('true');
  const syncer = createFileSyncer(job.pid!);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    syncer.close();
    job.kill();
  });
  await run('echo text > /dev/null');
  expect([await syncer.sync(), existsSync(log)]).toEqual([true, false]);
  await run('echo > hold');
  expect(await syncer.syncWithin(1)).toBe(false);
  await run('echo > second');
  const later = Promise.all([syncer.sync(), syncer.sync()]);
  await run('rm hold');
  expect([await later, readFileSync(log, 'utf8')]).toEqual([[true, true], 'xx']);
});

test('in a job host, the writes of other threads and of programs count, and its own do not', COUNTED, () => {
  const dir = testDirectory();
  const host = `const write = "require('fs').writeFileSync(String(Math.random()), 'x')";
    const done = () => process.send('done');
    process.on('message', (by) => {
      if (by === 'thread') return new worker_threads.Worker(write, { eval: true }).on('exit', done);
      if (by === 'program') child_process.execSync('echo > file');
      else eval(write);
      done();
    });`;
  // The detector sees all children of its process, and this one may have some from other tests.
  const node = `import { spawn } from 'node:child_process';
    import { once } from 'node:events';
    import { WriteDetector } from ${JSON.stringify(DETECTOR)};
    const options = { cwd: ${JSON.stringify(dir)}, stdio: [0, 1, 2, 'ipc'] };
    const host = spawn(process.execPath, ['-e', ${JSON.stringify(host)}], options);
    const detector = new WriteDetector(process.pid);
    for (const by of ['thread', 'host', 'program', 'host']) {
      host.send(by);
      await once(host, 'message');
      console.log(by + ' ' + detector.hasWritten());
    }
    host.kill();`;
  expect(
    execFileSync(process.execPath, ['--import=tsx', '--input-type=module', '-e', node], { encoding: 'utf8' }),
  ).toBe('thread true\nhost false\nprogram true\nhost false\n');
});

test('after a reboot, the last line names the rows that were committed without a sync', COUNTED, async () => {
  const dir = testDirectory();
  const program = 'echo {} >> calls && echo > out-{}';
  const run = async (stdin: string, sync: string) => {
    const words = ['run', '-j', '1', '--reuse', '--', program];
    const { exit, stderr } = await polarisIn(dir, words, { stdin, env: { _POLARIS_SYNC: sync } });
    return `${exit} ${lastLine(stderr)}`;
  };
  await run('a\nb\n', 'true');
  const folder = new RunFolder(dir);
  // On a slow machine, the first run may have given up on its last sync.
  for (const id of folder.ids()) folder.remove(id, 'unsynced.json');
  expect(await run('a\nb\nc\n', 'false')).toMatch(/^0 Verified/);
  for (const id of folder.ids()) {
    const mark = folder.read(id, 'unsynced.json');
    if (mark !== null) folder.write(id, 'unsynced.json', { ...mark, boot: 'earlier' });
  }
  expect(await run('a\nb\nc\n', 'true')).toMatch(
    /^3 Not verified.* the rows 2 \(counted from 0\) may be lost.*--again/,
  );
  expect(await run('d\na\nb\nc\n', 'true')).toMatch(/^3 .* the rows 2 \(counted from 0\) of job \S+ may be lost/);
  expect(readFileSync(join(dir, 'calls'), 'utf8')).toBe('a\nb\nc\nd\n');
});

/** Returns a `sync` that fails once, when the row b has written its file. */
function failingSync(dir: string): string {
  const error = "sync: error syncing '.': No space left on device";
  return writeScript(dir, 'sync', `cd ${dir}; [ -e out-b ] && mkdir failed || exit 0; echo "${error}" >&2; exit 1`);
}

test('a sync that fails once fails this run and the next, until its files are accepted', COUNTED, async () => {
  const dir = testDirectory();
  const options = { stdin: 'a\nb\n', env: { _POLARIS_SYNC: failingSync(dir) } };
  const run = async (...flags: readonly string[]) => {
    const { exit, stderr } = await polarisIn(dir, ['run', '-j', '1', ...flags, '--', 'echo > out-{}'], options);
    return `${exit} ${lastLine(stderr)}`;
  };
  for (const line of [await run(), await run()])
    expect(line).toMatch(/^3 Not verified.* the rows (1|0:2) \(counted from 0\) may be lost, since a sync failed/);
  for (const line of [await run('--amend'), await run()]) expect(line).toMatch(/^0 Verified/);
});

test('a loop fails after a failed sync, and its next run repeats the rows at risk', COUNTED, async () => {
  const dir = testDirectory();
  writeFileSync(
    join(dir, 'loop.mjs'),
    `import { execSync } from 'node:child_process';
    import { map } from ${JSON.stringify(join(PROGRAM, '../../src/index.js'))};
    await map(['a', 'b'], (row) => void execSync('echo >> out-' + row), { concurrency: 1 });`,
  );
  const words = ['env', `_POLARIS_SYNC=${failingSync(dir)}`, process.execPath, 'loop.mjs'];
  const stderr = expect.stringMatching(/Not verified: .*since a sync failed.*the next run repeats these rows/);
  expect(await new Call(dir, words).ended).toMatchObject({ exit: 1, stderr });
  expect(await new Call(dir, words).ended).toMatchObject({ exit: 0, stderr: expect.stringContaining('ran again') });
  expect(readFileSync(join(dir, 'out-b'), 'utf8')).toBe('\n\n');
});

test.for([
  ['map', 'polarisd.map(write, "ab", amend=len(sys.argv) > 1)', ['amend']],
  [
    'map that is left early',
    'os.makedirs("left", exist_ok=True) for _ in islice(polarisd.map(write, "bc", again=len(sys.argv) > 1), 1)',
    ['again'],
  ],
  ['resumable', 'polarisd.resumable(ThreadPoolExecutor(1)).map(write, "ab")', []],
] as const)(
  "Python's %s fails after a failed sync",
  needs('/proc', 'counted writes', 'python3'),
  async ([, call, words]) => {
    const dir = testDirectory();
    writeFileSync(
      join(dir, 'script.py'),
      `import os, subprocess, sys, time, polarisd
from concurrent.futures import ThreadPoolExecutor
from itertools import islice
def write(row):
    while row == "c" and not os.path.exists("left"):
        time.sleep(0.01)
    subprocess.run(["sh", "-c", "echo > out-" + row])
if __name__ == "__main__":
    list(${call})`,
    );
    writeScript(dir, 'polaris', `exec ${process.execPath} ${PROGRAM} "$@"`);
    const variables = [`_POLARIS_SYNC=${failingSync(dir)}`, `PYTHONPATH=${PYTHON_PACKAGE}`];
    const script = ['env', ...variables, 'python3', 'script.py'];
    const stderr = expect.stringMatching(/FAILED_RANGES.*may be lost, since a sync failed/);
    expect(await new Call(dir, script).ended).toMatchObject({ exit: 1, stderr });
    expect(await new Call(dir, [...script, ...words]).ended).toMatchObject({ exit: 0 });
  },
);
