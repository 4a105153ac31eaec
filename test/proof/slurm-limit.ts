/** A batch job of Slurm with `--on slurm`, which reaches its time limit while all slots work, and is requeued. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { until } from '../run/hosts/machine.ts';
import { NODE_CPUS, type Slurm, startSlurm } from '../run/hosts/slurm.ts';

const LINE = 'polaris run ./embed.py:embed --input docs.csv --on slurm > out.csv';
const NODE_COUNT = 8;
/** A slot works five rows per second, and some must be left at the time limit. */
const ROW_COUNT = 10_000;
/** Each look starts a program of Slurm. */
const LOOK_MS = 1_000;
/** In the first allocation its call never ends. */
const STUCK_ROW = 0;

const sourceOf = (log: string): string => `import os, time

def embed(row):
    start = os.environ.get("SLURM_RESTART_COUNT", "0")
    with open(${JSON.stringify(log)}, "a") as log:
        log.write(f"{start} {os.environ['SLURMD_NODENAME']} {os.getpid()} {row['id']}\\n")
    if start == "0":
        time.sleep(1000 if row["id"] == ${STUCK_ROW} else 0.2)
    return {"size": len(row["text"])}
`;

interface Begun {
  readonly node: string;
  readonly pid: string;
  readonly row: number;
}

function callsIn(log: string, start: 0 | 1): Begun[] {
  const lines = readFileSync(log, 'utf8').matchAll(new RegExp(`^${start} (\\w+) (\\d+) (\\d+)\n`, 'gm'));
  return [...lines].map(([, node = '', pid = '', row]) => ({ node, pid, row: Number(row) }));
}

const lastOfEachProcess = (calls: readonly Begun[]): Begun[] => [
  ...new Map(calls.map((call) => [call.pid, call])).values(),
];

/** Returns what has happened, in one line. @throws if a row is missing, or a finished one ran again */
async function requeuedRun(dir: string): Promise<string> {
  const [work, log] = [join(dir, 'work'), join(dir, 'calls')];
  const rows = Array.from({ length: ROW_COUNT }, (_, id) => ({ id, text: 'x'.repeat(1 + (id % 7)) }));
  mkdirSync(work);
  writeFileSync(log, '');
  writeFileSync(join(work, 'embed.py'), sourceOf(log));
  writeFileSync(join(work, 'docs.csv'), `id,text\n${rows.map(({ id, text }) => `${id},${text}\n`).join('')}`);
  const slurm = await startSlurm(dir, NODE_COUNT);
  try {
    const stderr = await runTwice(slurm, { work, log });
    const whole = `id,text,size\n${rows.map(({ id, text }) => `${id},${text},${text.length}\n`).join('')}`;
    assert.equal(readFileSync(join(work, 'out.csv'), 'utf8'), whole);
    assert.match(stderr, /\nStopped: .*\nVerified: /s);
    assert.doesNotMatch(stderr, /\d failed/);
    const [first, second] = [callsIn(log, 0), callsIn(log, 1)];
    const last = lastOfEachProcess(first);
    for (const { node } of last) assert.equal(last.filter((call) => call.node === node).length, NODE_CPUS, node);
    const begun = new Set(first.map(({ row }) => row));
    const repeated = second.map(({ row }) => row).filter((row) => begun.has(row));
    const finished = repeated.filter((row) => last.every((call) => call.row !== row));
    assert.deepEqual(finished, [], `finished rows ran again: ${finished}\n${stderr}`);
    assert.ok(repeated.includes(STUCK_ROW));
    assert.equal(first.length + second.length, rows.length + repeated.length);
    const version = (await slurm.run(work, 'sinfo --version')).trim();
    return `${version}: ${first.length} of ${rows.length} rows had begun on ${last.length} slots; ${repeated.length} were cut off and ran again, and no finished one`;
  } finally {
    await slurm.machine.stop();
  }
}

/** Returns the stderr of both starts. */
async function runTwice(slurm: Slurm, { work, log }: Record<'work' | 'log', string>): Promise<string> {
  const options = '--parsable --exclusive --open-mode append --time 1';
  const id = Number(await slurm.run(work, `sbatch -N ${NODE_COUNT} ${options} --wrap '${LINE}'`));
  const stderr = (): string => readFileSync(join(work, `slurm-${id}.out`), 'utf8');
  const reaches = (wanted: string, isSo = (): boolean => true): Promise<void> => {
    const look = async (): Promise<boolean> => {
      const state = (await slurm.run(work, `squeue -h -t all -j ${id} -o %T`)).trim();
      if (state !== wanted && !state.endsWith('ING')) assert.fail(`the job is ${state}: ${stderr()}`);
      return state === wanted && isSo();
    };
    return until(`the job is ${wanted}`, look, LOOK_MS);
  };
  const slots = NODE_COUNT * NODE_CPUS;
  await reaches(
    'RUNNING',
    () => lastOfEachProcess(callsIn(log, 0)).length >= slots && callsIn(log, 0).length > 10 * slots,
  );
  await reaches('TIMEOUT');
  await slurm.run(work, `scontrol requeue ${id}`);
  await reaches('COMPLETED');
  await until('no process is left', async () => (await slurm.leftovers()).length === 0);
  return stderr();
}

const scratch = mkdtempSync(join(tmpdir(), 'polaris-slurm-'));
try {
  process.stdout.write(`${await requeuedRun(scratch)}\n`);
} finally {
  rmSync(scratch, { recursive: true, force: true });
}
