/**
 * `polaris run --on` with workers of one slot on this machine. Each call returns its times, by the clock that they all
 * share.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { always, type Benchmark, median } from './benchmark.ts';
import { newFolder, POLARIS, runIn } from './local-run.ts';

const [WAIT, DELAY] = [
  join(import.meta.dirname, 'prefixes/timed-wait.js'),
  join(import.meta.dirname, 'prefixes/delay.js'),
];

interface Load {
  readonly prefixCount: number;
  readonly rowCount: number;
  readonly callMs: number;
  readonly delayMs: number;
  /** `rate` counts each call as `callMs`, and `busy` with the time that it took. */
  readonly figure: 'rate' | 'busy';
}

interface Sample {
  /** This counts from the first call of the last worker to the end of the last call. */
  readonly percent: number;
  readonly startMs: number;
  readonly wholeMs: number;
}

const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;

async function sample(dir: string, { prefixCount, rowCount, callMs, delayMs, figure }: Load): Promise<Sample> {
  writeFileSync(join(dir, 'polaris'), `#!/bin/sh\nexec '${process.execPath}' '${POLARIS}' "$@"\n`, { mode: 0o755 });
  writeFileSync(join(dir, 'rows.csv'), `id\n${Array.from({ length: rowCount }, (_, id) => `${id}\n`).join('')}`);
  const link = delayMs === 0 ? '' : `'${process.execPath}' '${DELAY}' ${delayMs} `;
  const workers = Array.from({ length: prefixCount }, (_, at) => at);
  const on = workers.flatMap((at) => ['--on', `${link}env PATH='${dir}':"$PATH" POLARIS_SLOTS=1 BENCH_WORKER=${at}`]);
  const words = [POLARIS, 'run', WAIT, '--input', 'rows.csv', `params.ms=${callMs}`, '--slots', '0', ...on];
  const startedMs = nowMs();
  const lines = (await runIn(dir, process.execPath, words)).trimEnd().split('\n').slice(1);
  const wholeMs = nowMs() - startedMs;
  const calls = lines.map((line) => {
    const [, worker, begunMs = Number.NaN, endedMs = Number.NaN] = line.split(',').map(Number);
    return { worker, begunMs, endedMs };
  });
  const firstMsOf = (at: number) =>
    Math.min(...calls.filter(({ worker }) => worker === at).map(({ begunMs }) => begunMs));
  const [fromMs, toMs] = [Math.max(...workers.map(firstMsOf)), Math.max(...calls.map(({ endedMs }) => endedMs))];
  if (calls.length !== rowCount || !Number.isFinite(fromMs)) throw new Error('a row or a worker is missing');
  const usedMs = calls
    .filter(({ begunMs }) => begunMs >= fromMs)
    .reduce((sum, { begunMs, endedMs }) => sum + (figure === 'rate' ? callMs : endedMs - begunMs), 0);
  return { percent: (100 * usedMs) / (prefixCount * (toMs - fromMs)), startMs: fromMs - startedMs, wholeMs };
}

export function prefixBenchmark(title: string, load: Load): Benchmark {
  const samples: Sample[] = [];
  const seconds = (name: keyof Sample): string => `${(median(samples.map((one) => one[name])) / 1_000).toFixed(1)} s`;
  return {
    title,
    unit: load.figure === 'rate' ? '% of the theoretical rate' : '% busy',
    goal: ['at-least', 90],
    isLong: true,
    polaris: {
      name: 'Polaris',
      missing: always,
      open: async (dir) => ({
        async sample() {
          const one = await sample(newFolder(dir), load);
          samples.push(one);
          return one.percent;
        },
        close: async () => undefined,
      }),
    },
    peer: null,
    remark: () => `this excludes startup, which took ${seconds('startMs')} of ${seconds('wholeMs')}`,
  };
}
