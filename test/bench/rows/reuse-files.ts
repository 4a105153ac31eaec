/** The command looks at the size, the times and the inode of each file, and reads only the one that is new. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { always, type Benchmark, timed } from '../benchmark.ts';
import { POLARIS, runIn } from '../local-run.ts';

const FILES = 100_000;
const FILE_BYTES = 16_384;
/** The times of a younger file are not trusted. */
const AGE_MS = 2_100;

function writeFiles(dir: string): string[] {
  mkdirSync(join(dir, 'files'));
  return Array.from({ length: FILES }, (_, at) => {
    writeFileSync(join(dir, `files/${at}`), Buffer.alloc(FILE_BYTES, String(at)));
    return `files/${at}\n`;
  });
}

/** By this process and its children that have ended, from files and sockets. */
function bytesRead(): number {
  return Number(/rchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))?.[1]);
}

let readMax = 0;

export const benchmark: Benchmark = {
  title: '`--reuse --files` with 1 new file beside 100,000 of 16 KiB',
  unit: 'ms',
  goal: null,
  isLong: true,
  polaris: {
    name: 'Polaris',
    missing: always,
    async open(dir) {
      const list = writeFiles(dir);
      writeFileSync(join(dir, 'nothing.js'), 'export default () => ({ ok: true });\n');
      const run = () =>
        runIn(dir, process.execPath, [POLARIS, 'run', './nothing.js', '--reuse', '--files', '{}'], list.join(''));
      await sleep(AGE_MS);
      await run();
      const sample = async (): Promise<number> => {
        writeFileSync(join(dir, `files/${list.length}`), '');
        list.push(`files/${list.length}\n`);
        const before = bytesRead();
        const ms = await timed(run);
        readMax = Math.max(readMax, bytesRead() - before);
        return ms;
      };
      return { sample, close: async () => undefined };
    },
  },
  peer: {
    name: '`xargs sha256sum`',
    missing: always,
    async open(dir) {
      const list = writeFiles(dir).join('');
      return { sample: () => timed(() => runIn(dir, 'xargs', ['sha256sum'], list)), close: async () => undefined };
    },
  },
  remark: () =>
    `read ${Math.round(readMax / 1e6)} MB in all, and the files have ${Math.round((FILES * FILE_BYTES) / 1e6)} MB`,
};
