/** A whole `polaris run` from a CSV file to a CSV file, beside a script that does the same without keeping anything. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { always, type Benchmark, type Contender, median } from './benchmark.ts';
import { newFolder, PLAIN_ENV, POLARIS, runIn } from './local-run.ts';
import { programVersion } from './versions.ts';

const CALLS_MS = [0.03, 0.3, 1, 3, 6, 15, 100];
const CPU_MS = 12_000;

export const sourceOf = (name: string): string => fileURLToPath(new URL(`./call-sizes/${name}`, import.meta.url));

type Command = readonly [program: string, ...args: string[]];

export interface Language extends Pick<Contender, 'missing'> {
  readonly name: string;
  readonly spin: string;
  readonly nap: string;
  readonly peerName: string;
  readonly peer: Command;
}

export const PYTHON: Language = {
  name: 'Python',
  missing: async () => (programVersion('python3') === null ? 'Python is not installed' : null),
  spin: 'spin.py:spin',
  nap: 'nap.py:nap',
  peerName: '`multiprocessing.Pool(2)`',
  // -B leaves no `__pycache__` beside the script.
  peer: ['python3', '-B', sourceOf('pool.py')],
};

export const JAVASCRIPT: Language = {
  name: 'JavaScript',
  missing: always,
  spin: 'spin.js',
  nap: 'nap.js',
  peerName: 'two worker threads',
  peer: [process.execPath, sourceOf('threads.js')],
};

export interface Rows {
  readonly path: string;
  readonly count: number;
}

export function writeRows(dir: string, count: number, steps = 0): Rows {
  const path = join(dir, `rows-${count}.csv`);
  const lines = Array.from({ length: count }, (_, at) => `${at},customer ${at},${steps}\n`);
  writeFileSync(path, `id,name,steps\n${lines.join('')}`);
  return { path, count };
}

/** Two slots are the default on two cores, and keep the comparison fair on more. */
export function polarisRun(rows: Rows, ...words: readonly string[]): Command {
  return [process.execPath, POLARIS, 'run', ...words, '--input', rows.path, '--slots', '2'];
}

/**
 * Runs the command in a new folder with its stdout in a file, and returns its seconds.
 *
 * @param watch gets the process while it runs
 * @throws unless it prints a line for each row
 */
export async function secondsOf(
  dir: string,
  rows: Rows,
  [program, ...args]: Command,
  watch?: (pid: number) => Promise<void>,
): Promise<number> {
  const cwd = newFolder(dir);
  const path = join(cwd, 'result.csv');
  const stdout = openSync(path, 'w');
  const begunAt = performance.now();
  const child = spawn(program, args, { cwd, env: PLAIN_ENV, stdio: ['ignore', stdout, 'pipe'] });
  closeSync(stdout);
  const [[code], stderr] = await Promise.all([once(child, 'close'), text(child.stderr!), watch?.(child.pid!)]);
  const seconds = (performance.now() - begunAt) / 1_000;
  const count = readFileSync(path, 'utf8').trimEnd().split('\n').length - 1;
  if (code !== 0 || count !== rows.count) throw new Error(`${program} ended with ${code} and ${count} rows: ${stderr}`);
  rmSync(cwd, { recursive: true });
  return seconds;
}

const stepsPerMs = new Map<Language, Promise<number>>();

/** Both sides get the same steps, since those are measured once. */
export async function spinRows(dir: string, language: Language, callMs: number, cpuMs: number): Promise<Rows> {
  const [program, ...args] = language.peer;
  const measured = stepsPerMs.get(language) ?? runIn(dir, program, args).then(Number);
  stepsPerMs.set(language, measured);
  return writeRows(dir, Math.round(cpuMs / callMs), Math.round(callMs * (await measured)));
}

/** The first command after a build writes the code cache. */
export async function warmUp(dir: string, ...words: readonly string[]): Promise<void> {
  const rows = writeRows(dir, 1);
  await secondsOf(dir, rows, polarisRun(rows, ...words));
}

/** A sample runs both sides at each size of call, and is the lowest of those ratios. */
export function callSizes(language: Language): Benchmark {
  const ratios = CALLS_MS.map((): number[] => []);
  const spin = sourceOf(language.spin);
  return {
    title: `${language.name} calls of ${CALLS_MS[0]} to ${CALLS_MS.at(-1)} ms, ${CPU_MS / 1_000} s of CPU in all: \`polaris run\` compared with ${language.peerName}`,
    unit: 'times as fast in the worst case',
    goal: ['at-least', 0.85],
    samples: 3,
    polaris: {
      name: 'Polaris',
      missing: language.missing,
      async open(dir) {
        await warmUp(dir, spin);
        const sample = async (): Promise<number> => {
          for (const [at, callMs] of CALLS_MS.entries()) {
            const rows = await spinRows(dir, language, callMs, CPU_MS);
            const ours = await secondsOf(dir, rows, polarisRun(rows, spin));
            ratios[at]!.push((await secondsOf(dir, rows, [...language.peer, rows.path])) / ours);
          }
          return Math.min(...ratios.map((ofSize) => ofSize.at(-1)!));
        };
        return { sample, close: async () => undefined };
      },
    },
    peer: null,
    remark: () => CALLS_MS.map((callMs, at) => `${callMs} ms: ${median(ratios[at]!).toFixed(2)}`).join(', '),
  };
}
