/** The CPU profiles of a row (profiler.cjs). */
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
  await sleep(SWITCH_MS);
  try {
    return await work();
  } finally {
    rmSync(join(folder, 'on'));
    await sleep(SWITCH_MS);
  }
}
