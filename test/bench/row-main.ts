/**
 * The process of one row: `row-main.ts ROW RUNS LONG_RUNS DIR`. It sends its outcome to main.ts.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { errorText } from '../../src/base/errors.ts';
import { type Benchmark, type Contender, median, type Session } from './benchmark.ts';
import type { Measured, MeasuredPeer, Outcome } from './figures.ts';
import { profiled } from './profiles.ts';
import type { Comparison } from './systems/comparison.ts';

interface OpenPeer {
  /** Does nothing if the peer is missing. */
  takeSample(): Promise<void>;
  measured(): MeasuredPeer;
}

async function measure(benchmark: Benchmark, samples: number, dir: string): Promise<Measured> {
  const { title, unit, goal, polaris, peer, baselines = [], remark } = benchmark;
  const lacking = await polaris.missing();
  if (lacking !== null) throw new Error(lacking);
  const sessions: Session[] = [];
  const open = async (contender: Contender, name: string): Promise<Session> => {
    const own = join(dir, name);
    mkdirSync(own);
    const session = await contender.open(own);
    sessions.push(session);
    return session;
  };
  const openPeer = async (contender: Contender, name: string): Promise<OpenPeer> => {
    const missing = await contender.missing();
    const session = missing === null ? await open(contender, name) : null;
    const figures: number[] = [];
    return {
      async takeSample() {
        if (session !== null) figures.push(await session.sample());
      },
      measured: () => ({ name: contender.name, median: missing ?? median(figures) }),
    };
  };
  try {
    const ours = await open(polaris, 'polaris');
    const first = peer === null ? null : await openPeer(peer, 'peer');
    const further: OpenPeer[] = [];
    for (const [at, baseline] of baselines.entries()) further.push(await openPeer(baseline, `baseline-${at}`));
    const figures: number[] = [];
    for (let sample = 0; sample < samples; sample++) {
      figures.push(await (sample < samples - 1 ? ours.sample() : profiled(() => ours.sample())));
      await first?.takeSample();
      for (const other of further) await other.takeSample();
    }
    const peers = { peer: first?.measured() ?? null, baselines: further.map((other) => other.measured()) };
    return { title, unit, goal, samples, polaris: median(figures), remark: remark?.() ?? null, ...peers };
  } finally {
    for (const session of sessions.reverse()) await session.close();
  }
}

type Row = { readonly benchmark: Benchmark } | { readonly comparison: Comparison<unknown> };

const [name, runs, longRuns, dir = ''] = process.argv.slice(2);

async function outcomeOf(row: Row): Promise<Outcome> {
  if ('comparison' in row) {
    // Imported late, so that the other rows do not load esbuild.
    const { compare } = await import('./systems/comparison.ts');
    return compare(row.comparison, Number(longRuns), dir);
  }
  const { benchmark } = row;
  const wanted = Number(benchmark.isLong ? longRuns : runs);
  const samples = Math.min(wanted, benchmark.samples ?? wanted);
  return measure(benchmark, samples, dir).catch((thrown: unknown) => ({
    title: benchmark.title,
    failure: errorText(thrown),
  }));
}

process.send?.(await outcomeOf(await import(`./rows/${name}.ts`)), () => process.exit());
