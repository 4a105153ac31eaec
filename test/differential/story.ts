/**
 * A story is two to four commands of one user in one folder, with the edits and faults between them. A seed determines it.
 *
 * A story must have one outcome per build, whatever the speed of the machine. So a command that is killed makes one call at a time,
 * and an at-most-once story has no kill, since the rows that a task has claimed at that moment depend on its speed.
 */
import { createPrng, type Prng } from '../../src/base/prng.ts';

export const FRONT_END_NAMES = ['program', 'function', 'chunks', 'map', 'backfill', 'resumable', 'loop'] as const;
export type FrontEndName = (typeof FRONT_END_NAMES)[number];

/** A row with this text fails until it is repaired. */
export const BAD = 'bad';
export const CHUNK_ROWS = 3;
const FEW_ROWS = 12;
/** A job joins scattered rows only if they leave more than SEPARATE_HOLES holes, so the stories with chunks have more rows. */
const MANY_ROWS = 240;

export interface Row {
  readonly id: number;
  readonly text: string;
}

/** What the user has in the folder. */
export interface Files {
  readonly rows: readonly Row[];
  /** Each answer has the versions of the code and of a data file that the code reads. */
  readonly code: number;
  readonly data: number;
  /** The version of a comment in the code. */
  readonly comment: number;
}

export type Flag = 'again' | 'amend' | 'reuse' | 'run-name' | 'at-most-once';
export type Edit = keyof typeof EDITS;

export interface Command extends Files {
  /** What the user has changed since the previous command. */
  readonly edits: readonly Edit[];
  readonly flags: readonly Flag[];
  readonly parallel: number;
  /** In a story with a kill, each call is committed before the next one begins. */
  readonly commitsEachCall: boolean;
  /** The id of a row that fails only during this command. */
  readonly failingId: number | null;
  /** The command is killed during its first call for a row at this position or a later one. */
  readonly killPosition: number | null;
}

export interface Story {
  readonly seed: number;
  readonly frontEnd: FrontEndName;
  readonly commands: readonly Command[];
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
} as const satisfies Record<string, (files: Files, prng: Prng) => Partial<Files>>;

/** The edits that users make most often are listed twice. */
const USUAL_EDITS: readonly Edit[] = [
  ...(['append', 'change rows', 'delete a row', 'reverse', 'code', 'data', 'comment'] as const),
  ...(['change rows', 'code', 'data'] as const),
];
const REPAIRS: readonly Edit[] = ['repair', 'repair', 'delete bad rows'];

/** Consecutive seeds take the front ends in turn. */
export function generateStory(seed: number): Story {
  const prng = createPrng(seed);
  const frontEnd = FRONT_END_NAMES[seed % FRONT_END_NAMES.length]!;
  const standingFlags = pickFlags(prng, { reuse: 0.3, 'run-name': 0.15, 'at-most-once': 0.12 });
  const rowCount = frontEnd === 'chunks' ? MANY_ROWS : FEW_ROWS;
  const badId = prng.chance(0.4) ? prng.integer(1, rowCount + 1) : null;
  const rows = Array.from({ length: rowCount }, (_, at) => ({ id: at + 1, text: at + 1 === badId ? BAD : 'ok' }));
  let files: Files = { rows, code: 1, data: 1, comment: 1 };

  const count = prng.integer(2, 5);
  const commands = Array.from({ length: count }, (_, at) => {
    const edits = at === 0 ? [] : pickEdits(prng, files);
    for (const edit of edits) files = { ...files, ...EDITS[edit](files, prng) };
    const ownFlags = at === 0 ? [] : pickFlags(prng, prng.chance(0.75) ? { amend: 0.4, reuse: 0.2 } : { again: 0.6 });
    const flags = [...new Set([...standingFlags, ...ownFlags])];
    const isKilled = at < count - 1 && !flags.includes('at-most-once') && prng.chance(0.3);
    return {
      ...files,
      edits,
      flags,
      parallel: isKilled || prng.chance(0.5) ? 1 : 4,
      failingId: prng.chance(0.15) ? pick(prng, files.rows).id : null,
      killPosition: isKilled ? prng.integer(0, files.rows.length) : null,
    };
  });
  const commitsEachCall = commands.some(({ killPosition }) => killPosition !== null);
  return { seed, frontEnd, commands: commands.map((command) => ({ ...command, commitsEachCall })) };
}

export function describeCommand({ edits, flags, parallel, failingId, killPosition, rows }: Command): string {
  const parts = [
    edits.length > 0 && `after the edits: ${edits.join(', ')}`,
    [`${rows.length} rows`, ...rows.filter(({ text }) => text !== 'ok').map(({ id, text }) => `${id}:${text}`)].join(
      ' ',
    ),
    [...flags, `-j ${parallel}`].join(', '),
    failingId !== null && `the row with id ${failingId} fails`,
    killPosition !== null && `killed at position ${killPosition}`,
  ];
  return parts.filter(Boolean).join('; ');
}

function pickEdits(prng: Prng, { rows }: Files): readonly Edit[] {
  const edits = rows.some(({ text }) => text === BAD) ? [...USUAL_EDITS, ...REPAIRS, ...REPAIRS] : USUAL_EDITS;
  const count = pick(prng, [0, 1, 1, 1, 2]);
  return [...new Set(Array.from({ length: count }, () => pick(prng, edits)))];
}

function pickFlags(prng: Prng, chances: Partial<Record<Flag, number>>): readonly Flag[] {
  return Object.entries(chances).flatMap(([flag, chance]) => (prng.chance(chance) ? [flag as Flag] : []));
}

function pick<T>(prng: Prng, items: readonly T[]): T {
  return items[prng.integer(0, items.length)]!;
}
