/**
 * A whole script that calls `polarisd.map`, beside the same script with `joblib.Parallel`. PYTHON names their
 * interpreter.
 */
import { cpSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';
import { PANDAS_PYTHON } from '../support/needs.ts';
import { type Benchmark, median, timed } from './benchmark.ts';
import { sourceOf } from './call-sizes.ts';
import { newFolder, POLARIS, runIn } from './local-run.ts';
import { joblibVersion } from './versions.ts';

const CPU_MS = 12_000;

/** Resolves with the seconds of the script. */
type Script = (way: 'polaris' | 'joblib' | 'waits', rows: number, steps: number) => Promise<number>;

/** Copies the package and the scripts. Returns the arguments of `env` that start Python with them. */
export function installScripts(dir: string): readonly string[] {
  writeFileSync(join(dir, 'polaris'), `#!/bin/sh\nexec '${process.execPath}' '${POLARIS}' "$@"\n`, { mode: 0o755 });
  cpSync(join(PACKAGE_DIR, 'src/client/python'), join(dir, 'site-packages'), { recursive: true });
  cpSync(sourceOf(''), join(dir, 'script'), { recursive: true });
  return [
    `PATH=${dir}:${process.env['PATH']}`,
    `PYTHONPATH=${join(dir, 'site-packages')}`,
    'PYTHONDONTWRITEBYTECODE=',
    PANDAS_PYTHON,
  ];
}

/** A warm-up run writes the code caches of Node.js and Python, as an installation has them. */
export async function openScript(dir: string): Promise<Script> {
  const command = [...installScripts(dir), join(dir, 'script/mapped.py')];
  const script: Script = async (way, rows, steps) => {
    const cwd = newFolder(dir);
    const ms = await timed(async () => {
      const answers = Number(await runIn(cwd, 'env', [...command, way, String(rows), String(steps)]));
      if (answers !== rows) throw new Error(`${way} gave ${answers} answers for ${rows} rows`);
    });
    rmSync(cwd, { recursive: true });
    return ms / 1_000;
  };
  await script('polaris', 1, 1);
  return script;
}

/** A sample runs both sides at each size of call, and is the lowest of those ratios. */
export function besideJoblib(callsMs: readonly number[], goal: number, cpuMs = CPU_MS): Benchmark {
  const sizes = callsMs.map((callMs) => ({ callMs, ours: [] as number[], theirs: [] as number[] }));
  const seconds = (figures: readonly number[]): string => `${median(figures).toFixed(1)} s`;
  return {
    title: `${cpuMs / 1_000} s of work in calls of ${callsMs.join(' or ')} ms: \`polarisd.map\` compared with \`joblib.Parallel\``,
    unit: callsMs.length > 1 ? 'times as fast in the worst case' : 'times as fast',
    goal: ['at-least', goal],
    samples: 3,
    polaris: {
      name: 'Polaris',
      missing: async () => (joblibVersion() === null ? 'joblib is not installed in python3 or in PYTHON' : null),
      async open(dir) {
        const script = await openScript(dir);
        const stepsPerMs = Number(await runIn(dir, PANDAS_PYTHON, ['-B', sourceOf('pool.py')]));
        const sample = async (): Promise<number> => {
          for (const { callMs, ours, theirs } of sizes) {
            const [rows, steps] = [Math.round(cpuMs / callMs), Math.round(callMs * stepsPerMs)];
            ours.push(await script('polaris', rows, steps));
            theirs.push(await script('joblib', rows, steps));
          }
          return Math.min(...sizes.map(({ ours, theirs }) => theirs.at(-1)! / ours.at(-1)!));
        };
        return { sample, close: async () => undefined };
      },
    },
    peer: null,
    remark: () =>
      sizes
        .map(({ callMs, ours, theirs }) => `with ${callMs} ms calls, ${seconds(ours)} against ${seconds(theirs)}`)
        .join('; '),
  };
}
