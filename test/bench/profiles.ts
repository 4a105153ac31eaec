/**
 * The CPU profiles of a row. profiler.cjs sees the threads that run JavaScript. `perf` also sees the collector, libuv,
 * Python and the kernel.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

const PROFILER = fileURLToPath(new URL('./profiler.cjs', import.meta.url));
/** For all threads to see a change, and to start their profiler or write its file. */
const SWITCH_MS = 2_000;

/** Empties the folder, and gives the variables with which Node.js writes profiles into it. */
export function profilingInto(folder: string): NodeJS.ProcessEnv {
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  const options = `${process.env['NODE_OPTIONS'] ?? ''} --require ${JSON.stringify(PROFILER)}`;
  return { BENCH_PROFILES: folder, NODE_OPTIONS: options };
}

/** Runs `work`, with profiles if the process has those variables. */
export async function profiled<T>(work: () => Promise<T>): Promise<T> {
  const folder = process.env['BENCH_PROFILES'];
  if (folder === undefined) return work();
  writeFileSync(join(folder, 'on'), '');
  // The nodes of a row are running already, so the whole machine is sampled.
  const perf = spawn(
    'perf',
    ['record', '--quiet', '--all-cpus', '-g', '--freq=499', `--output=${join(folder, 'perf.data')}`],
    { stdio: 'inherit' },
  );
  const recorded = once(perf, 'close').catch(() =>
    process.stderr.write('perf is missing, so only JavaScript is profiled\n'),
  );
  await sleep(SWITCH_MS);
  try {
    return await work();
  } finally {
    rmSync(join(folder, 'on'));
    perf.kill('SIGINT');
    await Promise.all([recorded, sleep(SWITCH_MS)]);
  }
}
