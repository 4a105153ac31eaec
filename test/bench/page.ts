/**
 * The tables and the chart of docs/internals/measurements.md, from the recorded figures. Pure.
 *
 * A table stands between the lines `<!-- NAME: begin -->` and `<!-- NAME: end -->`. The rest of the page is written by
 * hand.
 */
import { tableRow } from '../../chaos/report.ts';
import type { Figure, Origin, Recorded } from './figures.ts';
import { ROWS } from './topics.ts';

interface Headline {
  readonly row: string;
  /** The chart shows the row under this name. */
  readonly label: string;
  /** What the figure is: work per second, a time, or already the peer's time divided by that of Polaris. */
  readonly kind: 'rate' | 'time' | 'quotient';
}

/** The figures that a user decides by. They include those in which Polaris is far behind. */
export const HEADLINES: readonly Headline[] = [
  { row: 'small-tasks', label: 'No-op tasks, beside BullMQ', kind: 'rate' },
  { row: 'run-programs', label: 'Short programs, beside GNU parallel', kind: 'rate' },
  { row: 'backfill-update', label: 'A backfill, beside one UPDATE', kind: 'rate' },
  { row: 'run-long', label: 'Python calls of 1 ms, beside a pool', kind: 'rate' },
  { row: 'loop-pool', label: 'A resumable pool, beside the bare one', kind: 'quotient' },
  { row: 'run-http', label: 'HTTP calls, beside a loop in Node.js', kind: 'rate' },
  { row: 'real-parquet', label: 'Vectors to Parquet, beside a pool', kind: 'quotient' },
  { row: 'run-echo', label: 'One echo, beside GNU parallel', kind: 'time' },
  { row: 'files-weather', label: 'CSV into few groups, beside Dask', kind: 'time' },
  { row: 'files-groups', label: 'CSV into many groups, beside Dask', kind: 'time' },
  { row: 'files-join', label: 'A join of CSV files, beside Dask', kind: 'time' },
  { row: 'files-etl', label: 'Cleaning a CSV file, beside Dask', kind: 'time' },
];

/** These rows have a table with one column per system. */
export const SYSTEM_ROWS = ROWS.filter((row) => row.startsWith('peers-'));

/** The page has one or two rows for each other use of Polaris. */
export const FURTHER_ROWS = [
  'range-chunks',
  'range-rows-100us',
  'plain-master',
  'each-p-map',
  'each-bullmq',
  'each-kill',
  'loop-p-map',
  'map-long',
  'real-map-large',
  'runner-progress',
  'runners-busy',
  'reuse-rows',
  'function-python',
  'backfill-service',
  'sql',
  'stream-rows',
  'stream-latency',
  'memory-idle',
];

/** The page has the proofs of the main guarantees. */
const PROOFS = ['Simulator', 'Mutants', 'Jobs with data', 'Backfill', 'Backfill beside pgbench'];

/** The record keeps only what the page shows, since other figures would go out of date unnoticed. */
export function shownOf({ benchmarks, proofs }: Recorded): Recorded {
  const rows = [...SYSTEM_ROWS, ...HEADLINES.map(({ row }) => row), ...FURTHER_ROWS];
  return { benchmarks: Object.fromEntries(pick(benchmarks, rows)), proofs: Object.fromEntries(pick(proofs, PROOFS)) };
}

/** @throws if the page lacks the marks of a table */
export function pageWith(page: string, { benchmarks, proofs }: Recorded): string {
  const headlines = pick(
    benchmarks,
    HEADLINES.map(({ row }) => row),
  );
  const further = pick(benchmarks, FURTHER_ROWS);
  const isTable = ([row]: Figures[number]): boolean => /^(files|range)-/.test(row);
  const compared = pick(benchmarks, SYSTEM_ROWS);
  const shownProofs = pick(proofs, PROOFS);
  const shown = [...compared, ...headlines, ...further, ...shownProofs];
  const machines = [...new Set(shown.map(([, { machine }]) => machine))];
  const originOf = ({ date, commit, machine }: Origin) => `${date}, ${commit}, M${machines.indexOf(machine) + 1}`;
  const figureTable = (rows: Figures, columns: readonly string[] = ['Polaris', 'peer']): string =>
    table(
      ['what', ...columns, 'samples', 'name', 'origin'],
      rows.map(([row, one]) => [one.what, ...cellsOf(one, columns), one.samples, `\`${row}\``, originOf(one)]),
    );
  const systems = new Set(compared.flatMap(([, one]) => ('systems' in one ? Object.keys(one.systems) : [])));
  const parts = {
    systems: `${figureTable(compared, [...systems])}\n\nThe peers were ${versionsOf(compared.filter(([, one]) => 'systems' in one))}.`,
    tables: figureTable([...headlines, ...further].filter(isTable)),
    headlines: figureTable(headlines.filter((one) => !isTable(one))),
    further: figureTable(further.filter((one) => !isTable(one))),
    proofs: table(
      ['proof', 'result', 'command', 'origin'],
      shownProofs.map(([title, one]) => [
        `**${title}.** ${one.description}`,
        one.result,
        `\`${one.command}\``,
        originOf(one),
      ]),
    ),
    machines: `${machines.map((machine, at) => `- M${at + 1}: ${machine}\n`).join('')}\nThe other programs were ${versionsOf([...headlines, ...further])}.`,
  };
  return Object.entries(parts).reduce((text, [name, part]) => replacePart(text, name, part), page);
}

type Figures = readonly (readonly [row: string, figure: Figure])[];

/** A row that has failed as a whole has its reason in the first column. */
function cellsOf(figure: Figure, columns: readonly string[]): string[] {
  if ('systems' in figure) return columns.map((name) => figure.systems[name] ?? '–');
  return columns.map((_, at) => [figure.polaris, figure.peer][at] ?? '–');
}

function versionsOf(figures: Figures): string {
  return [...new Set(figures.flatMap(([, { versions }]) => versions.split(', ')))].join(', ');
}

function pick<T>(recorded: Readonly<Record<string, T>>, names: readonly string[]): (readonly [string, T])[] {
  return names.flatMap((name) => (recorded[name] === undefined ? [] : [[name, recorded[name]] as const]));
}

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  return [head, head.map(() => '---'), ...rows].map(tableRow).join('\n');
}

function replacePart(page: string, name: string, text: string): string {
  const [begin, end] = [`<!-- ${name}: begin -->`, `<!-- ${name}: end -->`];
  const [from, to] = [page.indexOf(begin), page.indexOf(end)];
  if (from < 0 || to < from) throw new Error(`the page must have ${begin}, and then ${end}`);
  return `${page.slice(0, from)}${begin}\n\n${text}\n\n${page.slice(to)}`;
}

/**
 * The layout of the chart, in pixels. `PEER_X` is the speed of the peer, and each factor of ten is `DECADE_WIDTH` from
 * it.
 */
const [PEER_X, DECADE_WIDTH, FIRST_Y, LINE_HEIGHT] = [500, 140, 60, 26];

/** The speed of Polaris divided by that of its peer, as one bar per headline. */
export function chartOf({ benchmarks }: Recorded): string {
  const height = FIRST_Y + HEADLINES.length * LINE_HEIGHT;
  const title = 'Speed of Polaris divided by that of its peer (logarithmic scale)';
  const bars = HEADLINES.flatMap(({ row, label, kind }, at) => {
    const y = FIRST_Y + at * LINE_HEIGHT;
    return [`<text x="16" y="${y}">${label}</text>`, ...barOf(speedOf(benchmarks[row], kind), y)];
  });
  const elements = [
    `<title>${title}</title>`,
    `<rect width="720" height="${height}" rx="8" fill="#fff"/>`,
    `<text x="16" y="28" font-weight="bold">${title}</text>`,
    ...bars,
    `<path d="M${PEER_X} 40V${height - 14}" stroke="#57606a"/>`,
  ];
  return `<svg xmlns="http://www.w3.org/2000/svg" width="720" height="${height}" viewBox="0 0 720 ${height}" font-family="Helvetica, Arial, sans-serif" font-size="14" fill="#1f2328">\n  ${elements.join('\n  ')}\n</svg>\n`;
}

/** NaN if the row or its peer was not measured. */
function speedOf(figure: Figure | undefined, kind: Headline['kind']): number {
  if (figure === undefined || 'systems' in figure) return Number.NaN;
  if (kind === 'quotient') return Number.parseFloat(figure.polaris);
  return kind === 'rate' ? Number(figure.ratio) : 1 / Number(figure.ratio);
}

function barOf(speed: number, y: number): string[] {
  if (!(speed > 0)) return [`<text x="${PEER_X + 6}" y="${y}">not measured</text>`];
  const end = PEER_X + Math.round(Math.log10(speed) * DECADE_WIDTH);
  const colour = speed >= 1 ? '#0969da' : '#bc4c00';
  return [
    `<rect x="${Math.min(end, PEER_X)}" y="${y - 13}" width="${Math.abs(end - PEER_X)}" height="16" fill="${colour}"/>`,
    `<text x="${Math.max(end, PEER_X) + 6}" y="${y}">${Number(speed.toPrecision(2))} ×</text>`,
  ];
}
