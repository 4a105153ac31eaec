/**
 * The figures of `npm run bench` and `npm run proof` as they are recorded, and the lines on the terminal, which also
 * say whether a goal is met. Pure.
 */
import { tableRow } from '../../chaos/report.ts';
import type { Benchmark } from './benchmark.ts';

export interface MeasuredPeer {
  readonly name: string;
  /** The median of its samples, or the reason why it did not run. */
  readonly median: number | string;
}

export interface Measured extends Pick<Benchmark, 'title' | 'unit' | 'goal'> {
  readonly samples: number;
  /** The median of the samples. */
  readonly polaris: number;
  readonly remark: string | null;
  readonly peer: MeasuredPeer | null;
  readonly baselines: readonly MeasuredPeer[];
}

export interface Failed {
  readonly title: string;
  readonly failure: string;
}

/** The outcome of a row that measures Polaris and all its peers. */
export interface Compared extends Pick<Run, 'versions'> {
  readonly title: string;
  readonly samples: number;
  /** The cell of each system, by its name. */
  readonly systems: Readonly<Record<string, string>>;
  /** True if a system broke or gave a wrong result. */
  readonly hasFailed: boolean;
}

export type Outcome = Measured | Compared | Failed;

export interface Origin {
  readonly commit: string;
  /** The day of that commit. */
  readonly date: string;
  readonly machine: string;
}

export interface Run extends Origin {
  readonly command: string;
  /** Names and versions of the other programs, separated by commas. */
  readonly versions: string;
}

type Texts<Field extends string> = Readonly<Record<Field, string>>;

export type Figure = Run &
  Texts<'what' | 'samples'> &
  (Texts<'polaris' | 'peer' | 'ratio'> | Pick<Compared, 'systems'>);

export interface Proof extends Origin {
  readonly description: string;
  readonly result: string;
  readonly command: string;
}

/**
 * The content of docs/measurements.json: the latest figure of each row of the page, and the latest result of each proof
 * by its title.
 */
export interface Recorded {
  readonly benchmarks: Readonly<Record<string, Figure>>;
  readonly proofs: Readonly<Record<string, Proof>>;
}

/** A figure that the run has not measured stays with its own origin, unless `rows` no longer lists it. */
export function withOutcomes(
  recorded: Recorded,
  outcomes: ReadonlyMap<string, Outcome>,
  run: Run,
  rows: readonly string[],
): Recorded {
  const benchmarks: Record<string, Figure> = {};
  for (const row of rows) {
    const outcome = outcomes.get(row);
    const latest = outcome === undefined ? recorded.benchmarks[row] : figureOf(outcome, run);
    if (latest !== undefined) benchmarks[row] = latest;
  }
  return { ...recorded, benchmarks };
}

function figureOf(outcome: Outcome, run: Run): Figure {
  if ('systems' in outcome) {
    const { title, systems, samples, versions } = outcome;
    return { what: title, systems, samples: String(samples), ...run, versions };
  }
  const [what, polaris, peer, ratio, samples] = cellsOf(outcome);
  return { what, polaris, peer, ratio, samples, ...run };
}

/** @param proof null removes the result, since the earlier one no longer holds */
export function withProof(recorded: Recorded, title: string, proof: Proof | null): Recorded {
  const proofs = { ...recorded.proofs };
  if (proof === null) delete proofs[title];
  else proofs[title] = proof;
  return { ...recorded, proofs };
}

export function isFailure(outcome: Outcome): boolean {
  return 'failure' in outcome || ('systems' in outcome && outcome.hasFailed);
}

/** The text of a table cell in place of a figure. */
export function notMeasured(failure: string): string {
  return `not measured: ${failure.replace(/[\s|]+/g, ' ')}`;
}

export function lineOf(outcome: Outcome): string {
  if ('systems' in outcome) {
    const cells = Object.entries(outcome.systems).map(([name, cell]) => `${name}: ${cell}`);
    return tableRow([outcome.title, ...cells, String(outcome.samples)]);
  }
  const verdict = 'failure' in outcome ? null : verdictOn(outcome);
  return tableRow([...cellsOf(outcome), ...(verdict === null ? [] : [verdict])]);
}

function cellsOf(
  outcome: Measured | Failed,
): [what: string, polaris: string, peer: string, ratio: string, samples: string] {
  if ('failure' in outcome) return [outcome.title, notMeasured(outcome.failure), '–', '–', '0'];
  const { title, unit, samples, polaris, remark, peer, baselines } = outcome;
  const peers = [peer, ...baselines]
    .filter((one) => one !== null)
    .map(({ name, median }) => `${name}: ${typeof median === 'number' ? figure(median, unit) : median}`);
  const ratio = ratioOf(outcome);
  return [
    title,
    `${figure(polaris, unit)}${remark === null ? '' : `; ${remark}`}`,
    peers.length === 0 ? '–' : peers.join('; '),
    ratio === null ? '–' : String(Number(ratio.toPrecision(2))),
    String(samples),
  ];
}

function ratioOf({ polaris, peer }: Measured): number | null {
  return typeof peer?.median === 'number' ? polaris / peer.median : null;
}

function verdictOn(measured: Measured): string | null {
  const { goal, peer, polaris, unit } = measured;
  const isOfFigure = peer === null || goal?.[2] === 'figure';
  const reached = isOfFigure ? polaris : ratioOf(measured);
  if (goal === null || reached === null) return null;
  const [direction, bound] = goal;
  const isMet = direction === 'at-least' ? reached >= bound : reached <= bound;
  const wanted = `${direction === 'at-least' ? '≥' : '≤'} ${isOfFigure ? figure(bound, unit) : bound}`;
  return `goal ${wanted}: ${isMet ? 'met' : 'not met'}`;
}

export function figure(value: number, unit: string): string {
  const rounded = value >= 100 ? Math.round(value) : Number(value.toPrecision(2));
  return `${rounded.toLocaleString('en-US')} ${unit}`;
}
