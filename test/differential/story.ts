/**
 * A story is two to four commands of one user in one folder, with the edits and faults between them. A seed determines
 * it.
 *
 * A story should have one outcome, whatever the speed of the machine, so that its seed replays a fault. So a command
 * that is killed makes one call at a time. A free story has no kill with at-most-once, since the rows that a task has
 * claimed at that moment depend on its speed.
 */
import { createPrng, type Prng } from '../../src/base/prng.ts';

export const FREE_FRONT_ENDS = ['program', 'function', 'chunks', 'map', 'backfill', 'resumable', 'loop'] as const;
/** `client` is `PolarisClient.map`, and `loop` is the resumable `map` of TypeScript. */
export const FRONT_END_NAMES = [...FREE_FRONT_ENDS, 'http', 'client'] as const;
export type FrontEndName = (typeof FRONT_END_NAMES)[number];

/** A row with this text fails until it is repaired. */
export const BAD = 'bad';
export const CHUNK_ROWS = 3;
export const FEW_ROWS = 12;
/**
 * A job joins scattered rows only if they leave more than SEPARATE_HOLES holes, so free stories with chunks have more
 * rows.
 */
const MANY_ROWS = 240;

export interface Row {
  readonly id: number;
  readonly text: string;
}

/** How the code is written. It stays the same throughout a story. */
export interface Style {
  /** Where a script takes its settings from. The function reads their field `host`, and never their field `out`. */
  readonly settings?: 'arguments' | 'variables';
  /** How the script opens the file `out` if the function appends to it. Otherwise the script writes it at its end. */
  readonly sink?: 'stream' | 'descriptor';
  /** Where the function takes the key of the service from. */
  readonly key?: 'variable' | 'constant';
  /** The folder of the data file, if it is not that of the project. */
  readonly dataFolder?: '..' | 'tables';
  /** The command line of a program names the variable `MODEL`. */
  readonly namesModel?: true;
  /** The script of `client` is written in Python instead of TypeScript. */
  readonly inPython?: true;
}

/** What the user has in the folder and around it. */
export interface Files {
  readonly style: Style;
  readonly rows: readonly Row[];
  /** Each answer has the versions of the code and of a data file that the code reads. */
  readonly code: number;
  readonly data: number;
  /** The version of a comment in the code. */
  readonly comment: number;
  /** The values of two variables that the code reads: `MODEL`, and the id that a scheduler assigns. */
  readonly variable: number;
  readonly schedulerId: number;
  /** The version of the input's file name. */
  readonly inputName: number;
  /** The version of the output's file name. */
  readonly out: number;
  /** The version of the service's key, and the account that the key belongs to. */
  readonly key: number;
  readonly account: 'test' | 'live';
  /** What the service answers. */
  readonly price: number;
}

export type Flag = 'again' | 'amend' | 'reuse' | 'run-name' | 'at-most-once';
export type Edit = keyof typeof EDITS;
/**
 * `cancel` acts only on the job of a killed command. `clean up` removes the finished runs. After a copy of the project
 * and its data, the user works in the copy. Only `cp -a` keeps the times of the files.
 */
export type Step = 'move' | 'cancel' | 'clean up' | 'remove all' | 'cp -a' | 'cp -r';

export interface Command extends Files {
  /** What the user has changed since the previous command. */
  readonly edits: readonly Edit[];
  /** What the user has done to the folder and its runs since the previous command. */
  readonly steps: readonly Step[];
  /** A spot check has only a few of the rows. */
  readonly isSpotCheck: boolean;
  readonly flags: readonly Flag[];
  readonly parallel: number;
  /** In a story with a kill, each call is committed before the next one begins. */
  readonly commitsEachCall: boolean;
  /** The id of a row that fails only during this command. */
  readonly failingId: number | null;
  /** The command is killed during its first call for a row at this position or a later one. */
  readonly killPosition: number | null;
  /** The script exits with 1 after it has received all answers. */
  readonly failsAtEnd: boolean;
}

export interface Story {
  readonly seed: number;
  readonly frontEnd: FrontEndName;
  readonly commands: readonly Command[];
  /** The last release plays the first command, which leaves its run unfinished. */
  readonly beginsWithRelease?: boolean;
}

const EDITS = {
  repair: ({ rows }) => ({ rows: rows.map((row) => (row.text === BAD ? { ...row, text: 'repaired' } : row)) }),
  'delete bad rows': ({ rows }) => ({ rows: rows.filter(({ text }) => text !== BAD) }),
  append({ rows }) {
    const lastId = Math.max(...rows.map(({ id }) => id));
    return { rows: [...rows, { id: lastId + 1, text: 'new' }, { id: lastId + 2, text: 'new' }] };
  },
  'change rows': ({ rows }, prng) => ({
    rows: rows.map((row) => (prng.chance(0.3) ? { ...row, text: `${row.text}x` } : row)),
  }),
  'delete a row': ({ rows }, prng) => ({ rows: rows.toSpliced(prng.integer(0, rows.length), 1) }),
  reverse: ({ rows }) => ({ rows: rows.toReversed() }),
  code: ({ code }) => ({ code: code + 1 }),
  data: ({ data }) => ({ data: data + 1 }),
  comment: ({ comment }) => ({ comment: comment + 1 }),
  variable: ({ variable }) => ({ variable: variable + 1 }),
  requeue: ({ schedulerId }) => ({ schedulerId: schedulerId + 1 }),
  'rename input': ({ inputName }) => ({ inputName: inputName + 1 }),
  // The player brings this file from an archive, instead of writing it.
  'older data': ({ data }) => ({ data: data + 1 }),
  out: ({ out }) => ({ out: out + 1 }),
  price: ({ price }) => ({ price: price + 1 }),
  'renew key': ({ key }) => ({ key: key + 1 }),
  'live key': ({ key }) => ({ key: key + 1, account: 'live' }),
} as const satisfies Record<string, (files: Files, prng: Prng) => Partial<Files>>;

/** The edits that users make most often are listed twice. */
const USUAL_EDITS: readonly Edit[] = [
  ...(['append', 'change rows', 'delete a row', 'reverse', 'code', 'data', 'comment'] as const),
  ...(['change rows', 'code', 'data'] as const),
];
const REPAIRS: readonly Edit[] = ['repair', 'repair', 'delete bad rows'];

/** In a free story, all edits, flags and faults are independent. Consecutive seeds take the front ends in turn. */
export function generateFreeStory(seed: number): Story {
  const prng = createPrng(seed);
  const frontEnd = FREE_FRONT_ENDS[seed % FREE_FRONT_ENDS.length]!;
  const standingFlags = pickSome<Flag>(prng, { reuse: 0.3, 'run-name': 0.15, 'at-most-once': 0.12 });
  const rowCount = frontEnd === 'chunks' ? MANY_ROWS : FEW_ROWS;
  let files = firstFiles(rowCount, prng.chance(0.4) ? prng.integer(1, rowCount + 1) : null);

  const count = prng.integer(2, 5);
  const commands = Array.from({ length: count }, (_, at) => {
    const edits = at === 0 ? [] : pickEdits(prng, files);
    files = applyEdits(files, edits, prng);
    const ownFlags =
      at === 0 ? [] : pickSome<Flag>(prng, prng.chance(0.75) ? { amend: 0.4, reuse: 0.2 } : { again: 0.6 });
    const flags = [...new Set([...standingFlags, ...ownFlags])];
    const isKilled = at < count - 1 && !flags.includes('at-most-once') && prng.chance(0.3);
    return {
      ...files,
      edits,
      steps: [],
      isSpotCheck: false,
      flags,
      parallel: isKilled || prng.chance(0.5) ? 1 : 4,
      failingId: prng.chance(0.15) ? pick(prng, files.rows).id : null,
      killPosition: isKilled ? prng.integer(0, files.rows.length) : null,
      failsAtEnd: false,
    };
  });
  const commitsEachCall = commands.some(({ killPosition }) => killPosition !== null);
  return { seed, frontEnd, commands: commands.map((command) => ({ ...command, commitsEachCall })) };
}

export function firstFiles(rowCount: number, badId: number | null, style: Style = {}): Files {
  const rows = Array.from({ length: rowCount }, (_, at) => ({ id: at + 1, text: at + 1 === badId ? BAD : 'ok' }));
  const versions = { code: 1, data: 1, comment: 1, variable: 1, inputName: 1, out: 1, key: 1, price: 1 };
  return { style, rows, ...versions, schedulerId: 7_300_001, account: 'test' };
}

/** Returns a command without edits, steps, flags or faults. */
export function plainCommand(files: Files): Command {
  const faults = { commitsEachCall: true, failingId: null, killPosition: null, failsAtEnd: false };
  return { ...files, ...faults, edits: [], steps: [], isSpotCheck: false, flags: [], parallel: 1 };
}

export function applyEdits(files: Files, edits: readonly Edit[], prng: Prng): Files {
  let edited = files;
  for (const edit of edits) edited = { ...edited, ...EDITS[edit](edited, prng) };
  return edited;
}

export function rowName({ id, text }: Row): string {
  return `${id}:${text}`;
}

export function isLoop(frontEnd: FrontEndName): boolean {
  return frontEnd === 'resumable' || frontEnd === 'loop';
}

export function isScript(frontEnd: FrontEndName): boolean {
  return isLoop(frontEnd) || frontEnd === 'map';
}

export function dataPathOf({ style }: Files): string {
  return style.dataFolder === undefined ? 'data.txt' : `${style.dataFolder}/data.txt`;
}

export function outPathOf({ out }: Files): string {
  return `day${out}.txt`;
}

export function keyOf({ account, key }: Files): string {
  return `sk_${account}_${`k${key}`.repeat(12)}`;
}

export function describeStory({ seed, frontEnd, commands, beginsWithRelease }: Story): string {
  const style = Object.entries(commands[0]!.style).map(([part, form]) => (form === true ? part : `${part}: ${form}`));
  return [`seed ${seed}`, frontEnd, ...style, ...(beginsWithRelease ? ['begun by the last release'] : [])].join(', ');
}

export function describeCommand(command: Command): string {
  const { edits, steps, isSpotCheck, flags, parallel, failingId, killPosition, rows } = command;
  const shown = rows.filter(({ text }) => isSpotCheck || text !== 'ok').slice(0, FEW_ROWS);
  const parts = [
    steps.length + edits.length > 0 && `after: ${[...steps, ...edits].join(', ')}`,
    [`${isSpotCheck ? 'a spot check on ' : ''}${rows.length} rows`, ...shown.map(rowName)].join(' '),
    [...flags, `-j ${parallel}`].join(', '),
    failingId !== null && `the row with id ${failingId} fails`,
    killPosition !== null && `killed at position ${killPosition}`,
    command.failsAtEnd && 'the script fails at its end',
  ];
  return parts.filter(Boolean).join('; ');
}

function pickEdits(prng: Prng, { rows }: Files): readonly Edit[] {
  const edits = rows.some(({ text }) => text === BAD) ? [...USUAL_EDITS, ...REPAIRS, ...REPAIRS] : USUAL_EDITS;
  const count = pick(prng, [0, 1, 1, 1, 2]);
  return [...new Set(Array.from({ length: count }, () => pick(prng, edits)))];
}

export function pickSome<T extends string>(prng: Prng, chances: Partial<Record<T, number>>): readonly T[] {
  return (Object.entries(chances) as [T, number][]).flatMap(([item, chance]) => (prng.chance(chance) ? [item] : []));
}

export function pick<T>(prng: Prng, items: readonly T[]): T {
  return items[prng.integer(0, items.length)]!;
}
