/**
 * Whole commands and scripts over documents, images and vectors. Each sample checks that both sides have the same
 * answers.
 */
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { PANDAS_PYTHON } from '../support/needs.ts';
import { type Benchmark, median, timed } from './benchmark.ts';
import { newFolder, POLARIS, runIn } from './local-run.ts';
import { installScripts } from './python-map.ts';
import { joblibVersion } from './versions.ts';

type Side = 'ours' | 'theirs';

/** Runs one side in an empty folder. It resolves with a function that gives the checksum, which is not timed. */
type Run = (side: Side, cwd: string) => Promise<() => Promise<string>>;

const VALUES = {
  image: ['2,000 images of 150 KB in, 3 ms each', 0.7],
  array: ['20,000 arrays of 1,536 float32 out, 0.3 ms each', 0.7],
  numbers: ['10,000 lists of 1,536 floats out, 0.3 ms each', 0.6],
  text: ['20,000 texts of 20 KB in and out, 0.3 ms each', 0.6],
  large: ['20 calls of 200 ms that each take and return a 32 MB array', 0.5],
} as const;

export function valuesBesideJoblib(way: 'map' | 'resumable', name: keyof typeof VALUES): Benchmark {
  const [work, usualGoal] = VALUES[name];
  // Unlike `resumable`, `map` also stores its rows.
  const goal = way === 'map' && name === 'text' ? 0.5 : usualGoal;
  return beside(`${work}: \`polarisd.${way}\` compared with \`joblib.Parallel\``, goal, async (dir, python) => {
    return async (side, cwd) => {
      const printed = await runIn(cwd, 'env', [
        ...python,
        join(dir, 'real/values.py'),
        side === 'ours' ? way : 'joblib',
        name,
      ]);
      return async () => printed;
    };
  });
}

export interface FileWork {
  readonly title: string;
  readonly goal: number;
  readonly module: string;
  readonly name: 'embed' | 'count';
  readonly extension: string;
  readonly flags: readonly string[];
}

export function fileBesidePool({ title, goal, module, name, extension, flags }: FileWork): Benchmark {
  return beside(`${title}: \`polaris run\` compared with a process pool`, goal, async (dir, python) => {
    const [input, output] = [join(dir, `in.${extension}`), `out.${extension}`];
    const step = (word: string, path: string) => [...python, join(dir, 'real/files.py'), word, name, path];
    const polaris = [process.execPath, POLARIS, 'run', join(dir, `real/${module}.py:${name}`), '--input', input];
    const commands = {
      ours: [...python.slice(0, -1), ...polaris, `python=${PANDAS_PYTHON}`, '-j', '2', ...flags],
      theirs: step('pool', input),
    };
    await runIn(dir, 'env', step('write', input));
    return async (side, cwd) => {
      await runIn(cwd, 'sh', ['-c', `exec env "$@" > ${output}`, 'sh', ...commands[side]]);
      return () => runIn(cwd, 'env', step('check', output));
    };
  });
}

function beside(
  title: string,
  goal: number,
  prepare: (dir: string, python: readonly string[]) => Promise<Run>,
): Benchmark {
  const times = { ours: [] as number[], theirs: [] as number[] };
  const seconds = (side: Side): string => `${(median(times[side]) / 1_000).toFixed(1)} s`;
  const open = async (dir: string) => {
    cpSync(new URL('./real-data', import.meta.url), join(dir, 'real'), { recursive: true });
    const run = await prepare(dir, installScripts(dir));
    const measure = async (side: Side): Promise<string> => {
      const cwd = newFolder(dir);
      let check = async (): Promise<string> => '';
      times[side].push(
        await timed(async () => {
          check = await run(side, cwd);
        }),
      );
      return check().finally(() => rmSync(cwd, { recursive: true }));
    };
    const sample = async (): Promise<number> => {
      const [ours, theirs] = [await measure('ours'), await measure('theirs')];
      if (ours !== theirs) throw new Error(`the checksum of Polaris is ${ours}, and that of its peer ${theirs}`);
      return times.theirs.at(-1)! / times.ours.at(-1)!;
    };
    return { sample, close: async () => undefined };
  };
  const missing = async () => (joblibVersion() === null ? 'joblib is not installed in python3 or in PYTHON' : null);
  return {
    title,
    unit: 'times as fast',
    goal: ['at-least', goal],
    samples: 3,
    polaris: { name: 'Polaris', missing, open },
    peer: null,
    remark: () => `${seconds('ours')} against ${seconds('theirs')}`,
  };
}
