/**
 * The oracle's rules about answers and effects. Each answer must be what a plain loop gives for this start, unless the
 * user has asked to keep it, or it belongs to an unfinished run and Polaris cannot see the difference. No message excuses
 * an answer. A refused start has no answers.
 *
 * An answer spells out the versions that it was computed from, as in `7 ok code1 data2 model1 price3 account-test`.
 */
import {
  canReuse,
  describeRows,
  has,
  hasAnswered,
  isAtMostOnce,
  isRefused,
  keepsAnswers,
  type Rule,
  rowsOf,
  type Start,
  seesVariable,
} from './ledger.ts';
import { keyOf } from './story.ts';

/** The word of an answer that precedes the version of each part. */
const WORDS = { code: 'code', data: 'data', variable: 'model', price: 'price', account: 'account-' } as const;
type Part = keyof typeof WORDS;
const PARTS = Object.keys(WORDS) as readonly Part[];

interface Answer {
  readonly row: string;
  readonly versions: Partial<Record<Part, string>>;
}

export const VALUE_RULES = {
  'each row has its own answer'(start, _, earlier) {
    const { frontEnd, seen } = start;
    if (frontEnd === 'backfill' || seen.stdout === '') return null;
    const answers = answersOf(start);
    const printed = answers.map(({ row }) => row);
    // A client stops at its first failed row.
    const reached = frontEnd === 'client' && seen.exit !== 0 ? rowsOf(start).slice(0, printed.length) : rowsOf(start);
    const expected = reached.filter((row) => seen.exit === 0 || printed.includes(row) || hasAnswered(start, row));
    if (String(printed) !== String(expected)) return `the answers are for ${printed.join(' ')}`;
    const invented = answers.filter((answer) => originsOf(answer, [...earlier, start]).length === 0);
    return describeAnswers(invented, 'have an answer that no call has given');
  },

  'a run that has ended well is over'(start, _, earlier) {
    const replayed = answersOf(start).filter(({ row }) => !hasAnswered(start, row));
    if (has(start, 'again')) return describeAnswers(replayed, 'were replayed');
    if (keepsAnswers(start)) return null;
    const old = replayed.filter(
      (answer) => !originsOf(answer, earlier).some((origin) => isUndelivered(answer, origin, earlier)),
    );
    return describeAnswers(old, 'were replayed');
  },

  'reuse never goes back to an older answer'(start, ledger) {
    const last = ledger.at(-1);
    if (last === undefined || !canReuse(start) || !has(start, 'reuse')) return null;
    // The original input continues its own job after a spot check. A kill leaves at-most-once rows without their
    // answers.
    if (last.command.isSpotCheck || last.state === 'removed' || (isAtMostOnce(last) && last.seen.exit === 'killed'))
      return null;
    if (has(start, 'amend') && /\banswers in job\b|\b(newer|older) answers\b/.test(start.seen.stderr)) return null;
    const older = answersOf(start).filter(
      (answer) => hasAnswered(last, answer.row) && originsOf(answer, [last, start]).length === 0,
    );
    return describeAnswers(older, 'went back');
  },

  'only amend keeps an answer across a change that Polaris sees'(start, _, earlier) {
    const starts = [...earlier, start];
    for (const part of PARTS.filter((one) => one !== 'price' && (one !== 'variable' || seesVariable(start)))) {
      const isAccepted = (origin: Start) =>
        startsAfter(origin, starts).some((one) => has(one, 'amend') && one.command[part] === start.command[part]);
      const wrong = answersOf(start).filter(
        (answer) => partsThatDiffer(answer, start).includes(part) && !originsOf(answer, earlier).some(isAccepted),
      );
      if (wrong.length > 0) return describeAnswers(wrong, `had another ${part}`);
    }
    return null;
  },

  'the output file has each row'(start, _, earlier) {
    const { written } = start.seen;
    if (written === undefined) return null;
    const isAccepted = (one: Start) =>
      keepsAnswers(one) && !isRefused(one.seen) && one.command.out === start.command.out;
    if ([...earlier, start].some(isAccepted)) return null;
    const missing = answersOf(start).filter(({ row }) => !written.includes(row));
    return describeAnswers(missing, 'are missing');
  },

  'no message has a key'(start, _, earlier) {
    const isShown = [...earlier, start].some(({ command }) => start.seen.stderr.includes(keyOf(command)));
    return isShown ? 'stderr has one' : null;
  },
} as const satisfies Record<string, Rule>;

/**
 * Whether the answer belongs to a run that is not over: no start has delivered it and ended well, or a later one has
 * asked to keep it and is unfinished. A spot check ends only its own run.
 */
function isUndelivered({ row }: Answer, origin: Start, earlier: readonly Start[]): boolean {
  const hasReplayed = (one: Start) => !one.command.isSpotCheck && rowsOf(one).includes(row) && !hasAnswered(one, row);
  const delivery = [origin, ...startsAfter(origin, earlier).filter(hasReplayed)].findLast(
    ({ seen }) => seen.exit === 0,
  );
  return (
    delivery === undefined || startsAfter(delivery, earlier).some((one) => keepsAnswers(one) && one.seen.exit !== 0)
  );
}

/** Leaves out those that were refused. */
function startsAfter(start: Start, starts: readonly Start[]): readonly Start[] {
  return starts.slice(starts.indexOf(start) + 1).filter(({ seen }) => !isRefused(seen));
}

/** Returns the starts whose call for the row has given this answer. */
function originsOf(answer: Answer, starts: readonly Start[]): readonly Start[] {
  return starts.filter((start) => hasAnswered(start, answer.row) && partsThatDiffer(answer, start).length === 0);
}

function partsThatDiffer({ versions }: Answer, { command }: Start): readonly Part[] {
  return PARTS.filter((part) => part in versions && versions[part] !== String(command[part]));
}

/** The answers of a backfill are in its table. Unless it has succeeded, the table also has those of other jobs. */
function answersOf({ frontEnd, seen }: Start): readonly Answer[] {
  const table = seen.exit === 0 ? (seen.table ?? []) : [];
  const lines = frontEnd === 'backfill' ? table.map((line) => line.replace(/ ×\d+/, '')) : seen.stdout.split('\n');
  return lines.flatMap((line) => {
    const [, id, text] = /\b(\d+)[ :]([a-z]+)\b/.exec(line) ?? [];
    const versions = PARTS.flatMap((part) => {
      const version = new RegExp(`\\b${WORDS[part]}(\\d+|test|live)\\b`).exec(line)?.[1];
      return version === undefined ? [] : [[part, version]];
    });
    return versions.length === 0 ? [] : [{ row: `${id}:${text}`, versions: Object.fromEntries(versions) }];
  });
}

function describeAnswers(answers: readonly Answer[], what: string): string | null {
  return describeRows(
    answers.map(({ row }) => row),
    what,
  );
}
