/**
 * `npm run proof`: runs the long measurements, and records the results that docs/internals/measurements.md shows.
 *
 *   npm run proof [-- [--seeds 2000] [--only TITLE]…]
 *
 * A result is the last line that the program printed, with its command, commit and machine. It is recorded as soon as
 * its program has ended, so an interrupted run keeps what it has. `--only` leaves all other results as they are. When a
 * program fails, its result is removed and the run stops.
 */
import '../support/no-cloud.ts';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { withProof } from '../bench/figures.ts';
import { PAGE, presentOrigin, readRecord, writeRecord } from '../bench/record.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const SEEDS_DEFAULT = '2000';

interface Measurement {
  readonly title: string;
  /** What is measured, in one sentence. */
  readonly description: string;
  readonly command: readonly string[];
}

interface Outcome {
  readonly code: number;
  readonly lastLine: string;
}

function measurements(seeds: string): readonly Measurement[] {
  return [
    {
      title: 'Simulator',
      description:
        'Each random seed simulates a cluster in virtual time, with network faults, crashes, pauses and disk failures. A seed fails if an invariant breaks or a job does not finish.',
      command: ['npx', 'tsx', 'test/sim/main.ts', '--seeds', seeds],
    },
    {
      title: 'Determinism',
      description: 'The same seeds give the same traces on every supported version of Node.',
      command: ['npx', 'tsx', 'test/proof/node-versions.ts'],
    },
    {
      title: 'Mutants',
      description: 'Known bugs are inserted into the source, one at a time. The tests must catch each.',
      command: ['npx', 'tsx', 'test/mutants/main.ts'],
    },
    {
      title: 'Many runners',
      description:
        'In the simulator, 9,000 runners and 1,000 nodes work points of 10 ms. The voters are charged CPU time. Each minute, the leader and 1 % of the workers are killed.',
      command: ['node', '--max-old-space-size=8000', '--import', 'tsx', 'test/proof/many-runners.ts'],
    },
    {
      title: 'Stalls',
      description:
        'Three nodes with 100,000 open jobs and heaps of 768 MiB. No turn of the event loop may take more than 100 ms of CPU time, but those that load the program.',
      command: ['npx', 'tsx', 'test/proof/stalls.ts'],
    },
    {
      title: 'Look-ups',
      description:
        'The CPU time of a node with a heap of 256 MiB for a key that does not exist, and for rows that each have another key.',
      command: ['npx', 'tsx', 'test/proof/look-ups.ts'],
    },
    {
      title: 'Many outputs',
      description:
        'A job over a range, without an option, emits 10^8 rows in more outputs than a job may hold, on a node with a heap of 256 MiB.',
      command: ['npx', 'tsx', 'test/proof/many-outputs.ts'],
    },
    {
      title: 'Catching up',
      description:
        'A follower returns after 100,000 entries and gets a snapshot. How much slower are commits meanwhile?',
      command: ['npx', 'tsx', 'test/proof/catch-up.ts', '5'],
    },
    {
      title: 'Large dataset',
      description:
        'A dataset of 1 GiB is stored and read while small jobs are committed, on three nodes that share the machine.',
      command: ['npx', 'tsx', 'test/proof/large-data.ts', '5'],
    },
    {
      title: 'Running totals',
      description:
        'Words are counted as they arrive, while a worker joins, one drains, and a worker and the leader are killed.',
      command: ['npx', 'tsx', 'test/proof/running-totals.ts'],
    },
    {
      title: 'Partition moves',
      description:
        'The longest gap in the output of 27 partitions, which all get a row at a steady rate, while a fourth worker joins, drains and is killed. Garbage collection causes most gaps, so medians vary by a tenth.',
      command: ['npx', 'tsx', 'test/proof/partition-moves.ts'],
    },
    {
      title: 'Jobs with data',
      description:
        'Jobs count words in 50 MB of text and hash 4,000 files, while nodes join, drain and are killed. At each cluster size, the results must match those of a single process.',
      command: ['npx', 'tsx', 'test/proof/data-jobs.ts'],
    },
    {
      title: 'Many failures',
      description:
        'A function fails at every second of 2,000,000 points, on a node with a heap of 256 MB. All failures are listed, verified and retried.',
      command: ['npx', 'tsx', 'test/proof/many-failures.ts', 'million'],
    },
    {
      title: 'Failures between rows',
      description:
        'Each of 20,000 failures ends an output. After their retry the result must have each row once, in order.',
      command: ['npx', 'tsx', 'test/proof/many-failures.ts', 'rows'],
    },
    {
      title: 'Soak',
      description:
        'Three nodes work mixed jobs for 30 minutes with a short retention, while two of them are killed and restarted in turn. Every result is compared, no call of the SDK may throw, and memory, descriptors and data must level off.',
      command: ['npx', 'tsx', 'test/proof/soak.ts'],
    },
    {
      title: 'Backfill',
      description:
        'A backfill updates 1,000,000 rows while nodes are killed and connections are cut. The database also loses committed updates, in two failovers and a crash. Polaris must redo those, so that each row is changed exactly once.',
      command: ['npx', 'tsx', 'test/proof/backfill.ts'],
    },
    {
      title: 'Backfill beside pgbench',
      description:
        'Backfills update the tables of pgbench while eight clients use them. Half of the transactions lock two accounts in descending key order, which invites deadlocks. No transaction may fail.',
      command: ['npx', 'tsx', 'test/proof/beside-pgbench.ts'],
    },
    {
      title: 'Backfill through a service',
      description:
        '1,000,000 rows of PostgreSQL go through a service and back, while workers, the leader and connections are killed 20 times. Each must be written once, ten planted rows must fail alone, a lost slot may cost one batch of calls, and no transaction may take more than 200 ms.',
      command: ['npx', 'tsx', 'test/proof/computed-backfill.ts'],
    },
    {
      title: 'Slurm',
      description:
        "`sbatch -N 8` runs a Python function with `--on slurm`, until its time limit cuts it. After a requeue the output must be whole, and only the last call of each process may have run twice. It needs root, and Slurm's daemons.",
      command: ['npx', 'tsx', 'test/proof/slurm-limit.ts'],
    },
    {
      title: 'Last release',
      description:
        'The tests and doc examples of the last release that need only the command or the exports run against the present build. `differences/` beside the program lists the tests that differ, by reason.',
      command: ['npx', 'tsx', 'test/proof/last-release/main.ts'],
    },
    {
      title: 'Demo',
      description:
        'A Client and a Master count primes on three nodes, with kill -9 of a worker and of the leader. The result is compared with that of a plain loop.',
      command: ['node', 'dist/chaos/demo.js'],
    },
  ];
}

async function run({ command: [program = '', ...args] }: Measurement): Promise<Outcome> {
  const child = spawn(program, args, { cwd: ROOT, stdio: ['ignore', 'pipe', 'inherit'] });
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    process.stdout.write(text);
    output += text;
  });
  const [code] = (await once(child, 'close')) as [number | null];
  return { code: code ?? 1, lastLine: output.trimEnd().split('\n').at(-1) ?? '' };
}

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: { seeds: { type: 'string', default: SEEDS_DEFAULT }, only: { type: 'string', multiple: true } },
  });
  const all = measurements(values.seeds);
  const unknown = values.only?.find((title) => all.every((one) => one.title !== title));
  if (unknown !== undefined) {
    process.stderr.write(
      `No measurement is called "${unknown}": ${all.map(({ title }) => `"${title}"`).join(', ')}.\n`,
    );
    return 2;
  }
  for (const measurement of all.filter(({ title }) => values.only?.includes(title) ?? true)) {
    const { title, description, command } = measurement;
    const { code, lastLine } = await run(measurement);
    const proof = { description, result: lastLine, command: command.join(' '), ...presentOrigin() };
    writeRecord(withProof(readRecord(), title, code === 0 ? proof : null));
    if (code === 0) continue;
    process.stderr.write(`${title} failed with exit code ${code}; its result was removed.\n`);
    return 1;
  }
  process.stdout.write(`Written: ${PAGE}\n`);
  return 0;
}

process.exitCode = await main();
