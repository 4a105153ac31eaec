/** The smallest run, from its start until it has exited. */
import { always, type Benchmark, type Session, timed } from '../benchmark.ts';
import { newFolder, POLARIS, runIn } from '../local-run.ts';
import { programVersion } from '../versions.ts';

async function session(dir: string, program: string, args: readonly string[]): Promise<Session> {
  const sample = (): Promise<number> =>
    timed(async () => {
      if ((await runIn(newFolder(dir), program, args, 'a\n')) !== 'a\n')
        throw new Error(`${program} printed other lines`);
    });
  // The first command writes a cache, in both programs.
  await sample();
  return { sample, close: async () => undefined };
}

export const benchmark: Benchmark = {
  title: 'Total time of `polaris run -- echo` with one input line',
  unit: 'ms',
  goal: ['at-most', 2.5],
  polaris: {
    name: 'Polaris',
    missing: always,
    open: (dir) => session(dir, process.execPath, [POLARIS, 'run', '--', 'echo']),
  },
  peer: {
    name: '`parallel echo`',
    missing: async () => (programVersion('parallel') === null ? 'GNU parallel is not installed' : null),
    open: (dir) => session(dir, 'parallel', ['echo']),
  },
};
