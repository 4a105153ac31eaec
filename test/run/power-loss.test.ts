// @module-tag process
/**
 * A run loses all that it has not synced. Its folder is a file system in an image, and a copy of that image lacks the
 * page cache, as the disk does after a loss of power.
 */

import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { PROGRAM } from '../../chaos/cluster.ts';
import { orNull } from '../../src/base/failures/or-null.ts';
import { RunFolder } from '../../src/run/folder/run-folder.ts';
import { needs } from '../support/needs.ts';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';
import { Call, lastLine } from './calls.ts';
import { polarisIn } from './in-process.ts';

const ROWS = Array.from({ length: 600 }, (_, at) => `r${at}`);
/** The kernel must not write its journal while the image is copied. */
const MOUNT = 'mount -o loop,commit=600 image disk';

function mountDisk() {
  const dir = testDirectory();
  const shell = (line: string) => void execFileSync('sh', ['-c', line], { cwd: dir });
  const disk = join(dir, 'disk');
  const log = join(dir, 'calls');
  mkdirSync(disk);
  shell(`truncate -s 4G image && mkfs.ext4 -q image && ${MOUNT}`);
  onTestFinished(() => shell('umount -l disk'));
  writeFileSync(log, '');
  const cutPower = (): void => {
    // A sync that has outlived its run must not write during the copy.
    shell(`while pgrep -f '^/bin/sync -f ${disk}'; do sleep 0.05; done`);
    shell(`echo > disk/unsynced && cp --sparse=always image copy && umount -l disk && mv copy image && ${MOUNT}`);
    expect(existsSync(join(disk, 'unsynced'))).toBe(false);
  };
  return { disk, log, shell, cutPower };
}

test(
  'after losses of power, a run has each row once, and lists all that ran twice',
  nightly(needs('loop device')),
  async () => {
    const { disk, log, shell, cutPower } = mountDisk();
    writeFileSync(join(disk, 'rows.csv'), ['id', ...ROWS].join('\n'));
    writeFileSync(
      join(disk, 'f.mjs'),
      `import { appendFileSync } from 'node:fs';
    export default async ({ id }) => {
      appendFileSync(${JSON.stringify(log)}, id + ' ');
      await new Promise((done) => setTimeout(done, 50));
      return id;
    };`,
    );
    shell('sync -f disk');
    const calls = () => readFileSync(log, 'utf8').trim().split(' ');
    const words = ['run', './f.mjs', '--input', 'rows.csv', '-j', '4'];
    for (const count of [150, 300]) {
      const run = new Call(disk, [process.execPath, PROGRAM, ...words]);
      await run.until(() => calls().length >= count);
      await run.signalGroup('SIGKILL');
      cutPower();
    }

    const { stdout, stderr } = await polarisIn(disk, words);
    expect(stdout.trimEnd().split(/\r?\n/).slice(1), stderr).toEqual(ROWS.map((id) => `${id},${id}`));
    const [, id = ''] = /^(?:Not v|V)erified.*\(job (\S+)\)/.exec(lastLine(stderr)) ?? [];
    const listed = (await polarisIn(disk, ['job', 'verify', id, '-o', 'csv'])).stdout.match(/r\d+(?=\r\n)/g);
    const repeated = calls().filter((row, at, all) => all.indexOf(row) < at);
    expect(repeated).not.toEqual([]);
    expect(listed, stderr).toEqual(expect.arrayContaining(repeated));
  },
);

const WRITE_FILE = `import { appendFileSync, writeFileSync } from 'node:fs';
export default async function write({ id }) {
  await new Promise((done) => setTimeout(done, 100));
  writeFileSync(process.env.HOME + '/out-' + id, id);
  appendFileSync(process.env.HOME + '/../calls', 'x');
  return id;
}`;
const WRITTEN = ROWS.slice(0, 80);
const LOOP = `import { map } from ${JSON.stringify(join(PROGRAM, '../../src/index.js'))};
import write from './write.mjs';
await map(${JSON.stringify(WRITTEN)}, (id) => write({ id }), { concurrency: 2 });`;
const RUN = [PROGRAM, 'run', '--input', 'rows.csv', '-j', '2'];
const WRITERS = {
  program: [...RUN, '--', 'sleep 0.1; printf {row.id} > out-{row.id}; printf x >> ../calls'],
  function: [...RUN, './write.mjs'],
  loop: ['loop.mjs'],
};
/** Runs a command with a new boot id, and with the real `sync`. */
const BOOT = `cat /proc/sys/kernel/random/uuid > ../boot && mount --bind ../boot /proc/sys/kernel/random/boot_id &&
  unset _POLARIS_SYNC && exec "$@"`;

test.for(Object.entries(WRITERS))(
  'after a loss of power, each row of a %s has its file, or the last line names it',
  nightly(needs('loop device', 'unshare')),
  async ([, words]) => {
    const { disk, log, shell, cutPower } = mountDisk();
    writeFileSync(join(disk, 'rows.csv'), ['id', ...WRITTEN].join('\n'));
    writeFileSync(join(disk, 'write.mjs'), WRITE_FILE);
    writeFileSync(join(disk, 'loop.mjs'), LOOP);
    shell('sync -f disk');
    const boot = () => new Call(disk, ['unshare', '--mount', 'sh', '-c', BOOT, 'sh', process.execPath, ...words]);
    const first = boot();
    await first.until(() => readFileSync(log).length >= 60);
    // The node of a loop has its own process group, and would sync when its script dies.
    const folder = new RunFolder(disk);
    const node = folder.read(folder.ids()[0]!, 'script.json')?.node;
    if (node !== undefined) process.kill(node.pid, 'SIGKILL');
    await first.signalGroup('SIGKILL');
    cutPower();

    const { exit, stderr } = await boot().ended;
    expect(stderr).toMatch(/continuing with/i);
    expect(stderr).not.toContain('no sign of life');
    // On a busy machine, commits overtake the syncs.
    const named = (/the rows (.*) \(counted/.exec(lastLine(stderr))?.[1]?.split(', ') ?? []).flatMap((range) => {
      const [start = 0, end = start + 1] = range.split(':').map(Number);
      return WRITTEN.slice(start, end);
    });
    expect(exit, stderr).toBe(named.length === 0 ? 0 : 3);
    const lost = WRITTEN.filter((id) => orNull(() => readFileSync(join(disk, `out-${id}`), 'utf8')) !== id);
    expect(named, stderr).toEqual(expect.arrayContaining(lost));
  },
);
