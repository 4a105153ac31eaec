/**
 * Runs the chaos test with many seeds, records each run in docs/chaos.json, and writes the table of
 * docs/internals/measurements.md.
 *
 *   tsx test/proof/chaos.ts [--seeds 5] [--lengths 1000,5000,10000,50000] [--compress 10] [--at-once 2] [--resume]
 *                           [--only TITLE] [--real-time] [--page]
 *
 * Each run is one call of `polaris chaos` with one seed and is recorded at once. A run that broke a guarantee does not
 * stop the others: the page names it, and the exit code is 1, as for a run that ended before it had counted.
 *
 * `--resume` keeps the recorded runs and makes only the missing ones, and so does `--only`; without either, all runs
 * are made again. `--real-time` adds the runs without `--compress`. `--page` only writes the page again.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { cpus, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { PROGRAM } from '../../chaos/cluster.ts';
import { brokenLines } from '../../chaos/report.ts';
import type { ChaosReport } from '../../chaos/row.ts';
import { errorText } from '../../src/base/errors.ts';
import {
  judged,
  type Measured,
  openTasks,
  pageWith,
  partsOf,
  SETTINGS_DEFAULT,
  summaryOf,
  type Task,
} from './chaos-page.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const PAGE = fileURLToPath(new URL('../../docs/internals/measurements.md', import.meta.url));
const ROWS = fileURLToPath(new URL('../../docs/chaos.json', import.meta.url));
/** `polaris chaos` exits with 0 or 1 after it has counted, and with another code if the run itself failed. */
const EXIT_BROKEN = 1;
const EXIT_USAGE = 2;

/** Makes one run. @throws Error if it ended before it had counted */
async function measure({ part: { args }, seed }: Task): Promise<ChaosReport> {
  const dir = mkdtempSync(join(tmpdir(), 'polaris-chaos-proof-'));
  try {
    const json = join(dir, 'rows.json');
    const all = [PROGRAM, 'chaos', ...args, '--seed', String(seed), '--json', json];
    const child = spawn(process.execPath, all, { stdio: ['ignore', 'ignore', 'inherit'] });
    const [code] = (await once(child, 'close')) as [number | null];
    if (code !== 0 && code !== EXIT_BROKEN) throw new Error(`exit code ${code}`);
    return JSON.parse(readFileSync(json, 'utf8')) as ChaosReport;
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

/** Starts the tasks in order, `atOnce` at a time. */
async function pooled<T>(tasks: readonly T[], atOnce: number, run: (task: T) => Promise<void>): Promise<void> {
  const waiting = [...tasks];
  const lanes = Array.from({ length: atOnce }, async () => {
    for (let task = waiting.shift(); task !== undefined; task = waiting.shift()) await run(task);
  });
  await Promise.all(lanes);
}

/** Makes and records the runs. Returns a line for each that ended before it had counted. */
async function measureAll(options: {
  readonly tasks: readonly Task[];
  readonly atOnce: number;
  readonly all: Measured[];
}): Promise<string[]> {
  const { tasks, atOnce, all } = options;
  const commit = execFileSync('git', ['rev-parse', '--short', 'HEAD'], { cwd: ROOT, encoding: 'utf8' }).trim();
  const machine = `${cpus().length} cores (${cpus()[0]?.model.trim() ?? 'unknown'}), Node ${process.version}`;
  const uncounted: string[] = [];
  await pooled(tasks, atOnce, async (task) => {
    try {
      const report = judged(await measure(task));
      all.push({ part: task.part.title, commit, machine, ...report });
    } catch (thrown) {
      uncounted.push(`NOT COUNTED: ${task.part.title}, seed ${task.seed}: ${errorText(thrown)}`);
      return;
    }
    writeFileSync(ROWS, `${JSON.stringify(all)}\n`);
    writePage(all);
  });
  return uncounted;
}

function writePage(all: readonly Measured[]): void {
  writeFileSync(PAGE, pageWith(readFileSync(PAGE, 'utf8'), all));
}

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      seeds: { type: 'string', default: '5' },
      lengths: { type: 'string', default: SETTINGS_DEFAULT.lengths },
      compress: { type: 'string', default: SETTINGS_DEFAULT.compress },
      only: { type: 'string' },
      'at-once': { type: 'string', default: '2' },
      'real-time': { type: 'boolean', default: false },
      resume: { type: 'boolean', default: false },
      page: { type: 'boolean', default: false },
    },
  });
  const parts = partsOf(values);
  const only = values.only ?? null;
  if (only !== null && parts.every(({ title }) => title !== only)) {
    process.stderr.write(`No part is called "${only}": ${parts.map(({ title }) => `"${title}"`).join(', ')}.\n`);
    return EXIT_USAGE;
  }
  const isResumed = values.resume || values.page || only !== null;
  const all: Measured[] = isResumed && existsSync(ROWS) ? JSON.parse(readFileSync(ROWS, 'utf8')) : [];
  const wanted = { parts, recorded: all, seeds: Number(values.seeds), only, realTime: values['real-time'] };
  const tasks = values.page ? [] : openTasks(wanted);
  const uncounted = await measureAll({ tasks, atOnce: Number(values['at-once']), all });
  // Even without new runs: the rest of the page may have changed.
  if (all.length > 0) writePage(all);
  const broken = all.flatMap(brokenLines);
  for (const line of [...broken, ...uncounted]) process.stdout.write(`${line}\n`);
  process.stdout.write(`${summaryOf(all)}\n`);
  return broken.length + uncounted.length > 0 ? EXIT_BROKEN : 0;
}

process.exitCode = await main();
