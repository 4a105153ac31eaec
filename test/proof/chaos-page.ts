/**
 * The chaos figures of docs/internals/measurements.md: which runs are still to be made, their goals, and the table of
 * the recorded ones.
 *
 * Pure: equal records give equal bytes. Every recorded run is counted on the page, including those that broke a
 * guarantee, and is never repeated.
 */
import { brokenLines, counted, percentOf, tableRow, withShare } from '../../chaos/report.ts';
import { type ChaosReport, NEMESES, type Row } from '../../chaos/row.ts';
import { COMMIT_EVERY_DEFAULT } from '../../src/state/model/options.ts';

/**
 * At this length the share of duplicates says how often a kill repeats a point; in shorter jobs short tasks distort it.
 */
const SHARE_LENGTH = 50_000;
const SHARE_PERCENT_MAX = 0.5;
/** Mixed nemeses each strike less often. With all of them, a job of this length lasts until each has been due. */
const ALL_NEMESES_LENGTH = '30000';
/** Takes so long that it runs only on request. */
export const IN_REAL_TIME = 'In real time';

const BEGIN = '<!-- measured: begin -->';
const END = '<!-- measured: end -->';

export interface Part {
  readonly title: string;
  readonly args: readonly string[];
  /** Number of seeds, if it differs from the requested one. */
  readonly seeds?: number;
}

/** One run of `polaris chaos`, as recorded in docs/chaos.json. */
export interface Measured extends ChaosReport {
  readonly part: string;
  readonly commit: string;
  /** Cores, processor and version of Node. */
  readonly machine: string;
}

export interface Task {
  readonly part: Part;
  readonly seed: number;
}

export interface Settings {
  readonly lengths: string;
  readonly compress: string;
}

export const SETTINGS_DEFAULT: Settings = { lengths: '1000,5000,10000,50000', compress: '10' };

/** Short runs of every kind come first, so that an interrupted measurement has some of each. */
export function partsOf({ lengths, compress }: Settings): Part[] {
  const all = lengths.split(',');
  const [first = lengths, second = first, third = second] = all;
  const mode = (name: string, length: string) => ['--compress', compress, '--lengths', length, '--mode', name];
  const redis = ['--sink', 'redis'];
  const exactly = ['--delivery', 'exactly-once'];
  const real = { title: IN_REAL_TIME, args: ['--lengths', '50000', '--mode', 'kill', ...redis], seeds: 1 };
  // Eight minutes each: only kill -9 and exceptions have goals at this length, so the others run once.
  const once = (length: string) => (Number(length) >= SHARE_LENGTH ? { seeds: 1 } : {});
  const each = all.flatMap((length): Part[] => [
    { title: `Kill -9, ${length} points`, args: [...mode('kill', length), ...redis] },
    {
      title: `At most once, ${length} points`,
      args: [...mode('kill', length), ...redis, '--delivery', 'at-most-once'],
      ...once(length),
    },
    {
      title: `Exactly once, ${length} points`,
      args: [...mode('kill', length), ...exactly, '--sink', 'fenced-redis'],
      ...once(length),
    },
    { title: `Exceptions, ${length} points`, args: [...mode('soft', length), ...redis] },
    { title: `Workers and leaders, ${length} points`, args: [...mode('leader', length), ...redis], ...once(length) },
  ]);
  // With leaders killed every few seconds, pauses and partitions, little time is left to work: the shortest length.
  const mixed = [...mode('leader', first), '--nemesis', 'pause,partition', ...exactly];
  // `polaris chaos` commits each point unless it is told otherwise, and a job does not.
  const usual = [...redis, '--commit-every', String(COMMIT_EVERY_DEFAULT)];
  return [
    real,
    ...each.slice(0, 5),
    { title: 'Exactly once, everything at once', args: [...mixed, '--sink', 'fenced-redis'] },
    { title: 'Exactly once, PostgreSQL', args: [...mode('kill', second), ...exactly, '--sink', 'postgres'] },
    { title: 'Kill -9, default commitEvery', args: [...mode('kill', SETTINGS_DEFAULT.lengths), ...usual], seeds: 1 },
    {
      title: `${IN_REAL_TIME}, default commitEvery`,
      args: ['--lengths', SETTINGS_DEFAULT.lengths, ...usual],
      seeds: 1,
    },
    { title: 'Workers and leaders, default commitEvery', args: [...mode('leader', second), ...usual] },
    // Some nemeses strike rarely: a shorter job would end before they do.
    {
      title: `Nemeses, ${third} points`,
      args: ['--compress', compress, '--lengths', third, ...redis, ...NEMESES.flatMap((name) => ['--nemesis', name])],
      seeds: 1,
    },
    {
      title: 'All nemeses together',
      args: ['--compress', compress, '--lengths', ALL_NEMESES_LENGTH, ...redis, '--nemesis', NEMESES.join(',')],
      seeds: 1,
    },
    ...each.slice(5),
  ];
}

/** The requested runs that are not recorded, in order. */
export function openTasks(options: {
  readonly parts: readonly Part[];
  readonly recorded: readonly Measured[];
  readonly seeds: number;
  /** The title of one part; null for all. */
  readonly only: string | null;
  readonly realTime: boolean;
}): Task[] {
  const { parts, recorded, seeds, only, realTime } = options;
  return parts
    .filter(({ title }) => (only === null || only === title) && (realTime || !title.startsWith(IN_REAL_TIME)))
    .flatMap((part) => Array.from({ length: part.seeds ?? seeds }, (_, index) => ({ part, seed: index + 1 })))
    .filter(({ part, seed }) => !recorded.some((one) => one.part === part.title && one.seed === seed));
}

/** Adds to each row the goals of this measurement that it missed. */
export function judged<T extends ChaosReport>(report: T): T {
  return { ...report, rows: report.rows.map((row) => ({ ...row, broken: [...row.broken, ...goalsMissed(row)] })) };
}

function goalsMissed({ length, mode, delivery, nemeses, commitEvery, duplicates, strikes }: Row): string[] {
  if (nemeses.length > 0 && strikes === 0) return ['no fault was injected before the job was done'];
  const hasGoal = mode === 'kill' && nemeses.length === 0 && delivery === 'at-least-once' && commitEvery === 1;
  const percent = percentOf(duplicates, length);
  if (!hasGoal || length !== SHARE_LENGTH || percent < SHARE_PERCENT_MAX) return [];
  const share = `${counted(duplicates)} (${percent.toFixed(2)} %)`;
  return [`fewer than ${SHARE_PERCENT_MAX} % of ${counted(length)} points are duplicates: ${share} are`];
}

/** The page with the recorded runs between its two markers. @throws Error without them */
export function pageWith(page: string, recorded: readonly Measured[]): string {
  const [begin, end] = [page.indexOf(BEGIN), page.indexOf(END)];
  if (begin < 0 || end < begin) throw new Error(`the page needs a line "${BEGIN}" and below it "${END}"`);
  const summary = summaryOf(recorded);
  const broken = recorded.flatMap(brokenLines).map((line) => `- ${line}\n`);
  const skipped = new Map(recorded.flatMap((one) => one.skipped).map(({ nemesis, reason }) => [nemesis, reason]));
  const body = [
    `${summary.charAt(0).toUpperCase()}${summary.slice(1)}. ${originOf(recorded)}\n`,
    ...(broken.length === 0 ? [] : [broken.join('')]),
    tableOf(recorded),
    ...(skipped.size === 0 ? [] : [[...skipped].map(([name, reason]) => `- skipped: ${name}: ${reason}\n`).join('')]),
  ];
  return `${page.slice(0, begin)}${BEGIN}\n\n${body.join('\n')}\n${page.slice(end)}`;
}

function originOf(recorded: readonly Measured[]): string {
  const machines = [...new Set(recorded.map(({ machine }) => machine))].join(' and ');
  return `The figures are for ${machines}.`;
}

/** `2 of 64 runs broke a guarantee` */
export function summaryOf(recorded: readonly ChaosReport[]): string {
  const rows = recorded.flatMap((one) => one.rows);
  const broke = rows.filter(({ broken }) => broken.length > 0).length;
  return `${broke === 0 ? 'none' : counted(broke)} of ${counted(rows.length)} runs broke a guarantee`;
}

const COLUMNS = [
  'flags of `polaris chaos`',
  'runs',
  'points',
  'strikes',
  'missing',
  'uncertain',
  'duplicates',
  'duplicates in the worst run',
  'longest gap',
  'worst re-grant p99',
];

/** One row for the runs with the same delivery, commitEvery and speed, whatever their faults. */
function tableOf(recorded: readonly Measured[]): string {
  const runs = new Map<string, Row[]>();
  for (const { compress, rows } of recorded) {
    for (const row of rows) {
      const flags = `--delivery ${row.delivery} --commit-every ${row.commitEvery} --compress ${compress}`;
      runs.set(flags, [...(runs.get(flags) ?? []), row]);
    }
  }
  const body = [...runs].map(([flags, same]) => tableRow([`\`${flags}\``, ...cellsOf(same)])).toSorted();
  return `${[tableRow(COLUMNS), tableRow(COLUMNS.map(() => '---')), ...body].join('\n')}\n`;
}

function cellsOf(rows: readonly Row[]): string[] {
  const total = (of: (row: Row) => number): number => rows.reduce((sum, row) => sum + of(row), 0);
  const worst = (of: (row: Row) => number): number => Math.max(...rows.map(of));
  const seconds = (ms: number): string => (ms === 0 ? '–' : `${(ms / 1_000).toFixed(1)} s`);
  const points = total(({ length }) => length);
  const duplicates = total((row) => row.duplicates);
  return [
    counted(rows.length),
    counted(points),
    counted(total(({ strikes }) => strikes)),
    counted(total(({ missing }) => missing)),
    counted(total(({ uncertain }) => uncertain)),
    withShare(duplicates, points),
    duplicates === 0 ? '0' : `${worst((row) => percentOf(row.duplicates, row.length)).toFixed(2)} %`,
    seconds(worst(({ longestGapMs }) => longestGapMs)),
    seconds(worst(({ regrantMsP99 }) => regrantMsP99 ?? 0)),
  ];
}
