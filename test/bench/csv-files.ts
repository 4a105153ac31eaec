/**
 * A workload from a CSV file to a CSV file: by a job type on one node, by a Dask data frame, by a plain loop, and by
 * DuckDB.
 *
 * Each time includes the start and the stop of all processes. Every result must equal the first one.
 */

import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { createReadStream, rmSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { LocalCluster } from '../../chaos/cluster.ts';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';
import { always, type Benchmark, type Contender, timed } from './benchmark.ts';
import { type Shape, writeInput } from './csv-files/inputs.ts';
import { SCALE } from './job-type-nodes.ts';
import { newFolder, PLAIN_ENV, POLARIS } from './local-run.ts';
import { installFile } from './systems/system.ts';
import { DASK_PYTHON } from './versions.ts';

const run = promisify(execFile);
const programOf = (file: string): URL => new URL(`./csv-files/programs/${file}`, import.meta.url);

interface Workload {
  /** The name of the job type in `jobs/`, and of the function in each peer's script. */
  readonly name: 'weather' | 'groups' | 'join' | 'etl';
  /** The title of the row, after the number of rows. */
  readonly description: string;
  readonly rows: number;
  readonly input: Shape;
  /** A second input with half as many rows. */
  readonly table?: Shape;
  /** Whether the results must also agree in the order of their rows. */
  readonly isOrdered: boolean;
}

/** The path of each input file, by the name of its dataset. */
type Inputs = Readonly<Record<string, string>>;

/** One sample of one system. */
interface Trial {
  readonly workload: Workload['name'];
  readonly inputs: Inputs;
  readonly result: string;
  /** An empty folder, which is deleted afterwards. */
  readonly dir: string;
}

/** Returns the milliseconds that the system took to write the result. */
type Measure = (trial: Trial) => Promise<number>;

async function inPolaris({ workload, inputs, result, dir }: Trial): Promise<number> {
  const types = join(dir, 'types');
  installFile(new URL(`./jobs/${workload}/index.js`, import.meta.url), join(types, workload), 'index.js');
  // `LocalCluster` always passes `--slots`, so this repeats its default.
  const nodes = [{ id: 'n1', role: 'voter' as const, slots: availableParallelism() }];
  const cluster = await LocalCluster.create({ dir, nodes, flags: ['--jobs', types], environment: PLAIN_ENV });
  const env = { ...PLAIN_ENV, POLARIS_URL: cluster.url('n1') };
  const fields = workload === 'groups' ? ['by=id3'] : [];
  const polaris = (...args: string[]) => run(process.execPath, [POLARIS, ...args], { cwd: dir, env });
  return timed(async () => {
    cluster.start();
    try {
      await cluster.leader();
      for (const [name, path] of Object.entries(inputs)) await polaris('dataset', 'put', name, path);
      const id = (await polaris('job', 'submit', workload, ...fields, '--input', 'input')).stdout.trim();
      await polaris('job', 'wait', id);
      await polaris('job', 'result', id, result);
    } finally {
      await cluster.stop('SIGTERM');
    }
  });
}

function inDask({ workload, inputs, result, dir }: Trial): Promise<number> {
  const args = [fileURLToPath(programOf('dask_frames.py')), workload, result, ...Object.values(inputs)];
  const env = { PATH: process.env['PATH'], HOME: dir, TMPDIR: dir };
  return timed(() => run(DASK_PYTHON, args, { cwd: dir, env }));
}

function inPlainLoop({ workload, inputs, result, dir }: Trial): Promise<number> {
  installFile(programOf('plain-loop.ts'), dir, 'plain-loop.js');
  const args = ['plain-loop.js', workload, result, ...Object.values(inputs)];
  return timed(() => run(process.execPath, args, { cwd: dir, env: PLAIN_ENV }));
}

function inDuckDb({ workload, inputs, result, dir }: Trial): Promise<number> {
  installFile(programOf('duckdb.ts'), dir, 'duckdb.js');
  const args = ['duckdb.js', workload, result, ...Object.values(inputs)];
  const env = { ...PLAIN_ENV, NODE_PATH: join(PACKAGE_DIR, 'node_modules') };
  return timed(() => run(process.execPath, args, { cwd: dir, env }));
}

function missingDask(): Promise<string | null> {
  return run(DASK_PYTHON, ['-c', 'import dask.dataframe, distributed']).then(
    () => null,
    () => 'Dask is not installed',
  );
}

function writeInputs({ input, table }: Workload, rows: number, dir: string): Inputs {
  const paths = { input: join(dir, 'input.csv'), table: join(dir, 'table.csv') };
  writeInput(paths.input, input, rows);
  if (table === undefined) return { input: paths.input };
  writeInput(paths.table, table, Math.ceil(rows / 2));
  return paths;
}

/** Sorts the file in place unless its order matters. A sort in this process would slow down its later spawns. */
async function digestOf(path: string, isOrdered: boolean): Promise<string> {
  if (!isOrdered) await run('sort', ['-o', path, path], { env: { ...process.env, LC_ALL: 'C' } });
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(path)) hash.update(chunk);
  return hash.digest('hex');
}

export function filesBenchmark(workload: Workload): Benchmark {
  const rows = Math.ceil(workload.rows * SCALE);
  let sharedInputs: Inputs | undefined;
  let first: { readonly name: string; readonly digest: string } | undefined;
  const sample = async (name: string, measure: Measure, inputs: Inputs, dir: string): Promise<number> => {
    const result = join(dir, 'result.csv');
    const ms = await measure({ workload: workload.name, inputs, result, dir });
    const digest = await digestOf(result, workload.isOrdered);
    first ??= { name, digest };
    if (digest !== first.digest) throw new Error(`the result of ${name} differs from the first one of ${first.name}`);
    rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
    return ms;
  };
  const contender = (name: string, measure: Measure, missing: Contender['missing']): Contender => ({
    name,
    missing,
    async open(dir) {
      sharedInputs ??= writeInputs(workload, rows, dir);
      const inputs = sharedInputs;
      return { sample: () => sample(name, measure, inputs, newFolder(dir)), close: async () => {} };
    },
  });
  return {
    title: `CSV to CSV, ${rows.toLocaleString('en-US')} rows: ${workload.description}`,
    unit: 'ms',
    goal: null,
    isLong: true,
    polaris: contender('Polaris', inPolaris, always),
    peer: contender('Dask', inDask, missingDask),
    baselines: [contender('a loop in Node.js', inPlainLoop, always), contender('DuckDB', inDuckDb, always)],
  };
}
