/**
 * The oracle's rules about answers and effects. Each answer must be what a plain loop gives for this start, unless the
 * last line names the difference. A refused start has no answers.
 *
 * An answer spells out the versions that it was computed from, as in `7 ok code1 data2 model1 price3 account-test`.
 */
import {
  canReuse,
  describeRows,
  has,
  hasAnswered,
  isAtMostOnce,
  isNamed,
  type Rule,
  rowsOf,
  type Start,
} from './ledger.ts';
import { type FrontEndName, isLoop, isScript, keyOf } from './story.ts';

/** The word of an answer that precedes the version of each part. */
const WORDS = { code: 'code', data: 'data', variable: 'model', price: 'price', account: 'account-' } as const;
type Part = keyof typeof WORDS;
const PARTS = Object.keys(WORDS) as readonly Part[];

interface Answer {
  readonly row: string;
  readonly versions: Partial<Record<Part, string>>;
}

/** What a last line must contain to name a difference. The sentence around the name is free. */
const NAMES = {
  // A function's proof always has `by code HASH`. That names a difference only if it lists several. Advice for
  // the case that you `change the code` names none.
  code: /(?<!by |change the )\bcode\b|\bby code \w+(,| and) [0-9a-f]{6}\b|\bwork\.(sh|mjs)\b|\bstatement\b/,
  data: /\bdata\.txt\b/,
  variable: /\bMODEL\b/,
  key: /\b(API_TOKEN|HEADERS|Authorization|headers)\b/,
  out: /[.'"]out\b|\b(OUT|sink|day\d+\.txt)\b/,
} as const;
type Difference = keyof typeof NAMES;

export const VALUE_RULES = {
  'each row has its own answer'(start, _, earlier) {
    const { frontEnd, seen } = start;
    if (frontEnd === 'backfill' || seen.stdout === '') return null;
    const answers = answersOf(start);
    const printed = answers.map(({ row }) => row);
    const expected = rowsOf(start).filter((row) => seen.exit === 0 || printed.includes(row) || hasAnswered(start, row));
    if (String(printed) !== String(expected)) return `the answers are for ${printed.join(' ')}`;
    const invented = answers.filter((answer) => originsOf(answer, [...earlier, start]).length === 0);
    return describeAnswers(invented, 'have an answer that no call has given');
  },

  'a finished map runs again after another unread field'(start, ledger) {
    if (start.frontEnd !== 'map' || isNamed(start) || isAtMostOnce(start) || has(start, 'amend')) return null;
    const last = ledger.at(-1);
    if (last?.seen.exit !== 0 || last.command.out === start.command.out) return null;
    const replayed = answersOf(start).filter(({ row }) => last.done.includes(row) && !hasAnswered(start, row));
    return describeAnswers(replayed, 'were replayed');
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

  'an answer is right, or the last line names the difference'(start, _, earlier) {
    // The database of a backfill keeps only its last statement, so a removed run takes the note of an edit with it.
    const isRemoved = ({ command }: Start) =>
      command.steps.some((step) => step === 'clean up' || step === 'remove all');
    const isUnedited = earlier.at(-1)?.command.code === start.command.code;
    const mayLackCode = start.frontEnd === 'backfill' && isUnedited && [...earlier, start].some(isRemoved);
    const answers = answersOf(start);
    for (const difference of Object.keys(NAMES) as readonly Difference[]) {
      if (isMentioned(start, difference) || (difference === 'code' && mayLackCode)) continue;
      const wrong = answers.filter((answer) =>
        partsThatDiffer(answer, start).some((part) =>
          differencesOf(part, start, originsOf(answer, earlier)).includes(difference),
        ),
      );
      if (wrong.length > 0) return describeAnswers(wrong, `had another ${difference}`);
    }
    return null;
  },

  'the output file has each row, or the last line names it'(start) {
    const { written } = start.seen;
    if (written === undefined || isMentioned(start, 'out')) return null;
    const missing = answersOf(start).filter(({ row }) => !written.includes(row));
    return describeAnswers(missing, 'are missing');
  },

  // A build that names everything would keep the two rules above.
  'the last line names only what has changed'(start, _, earlier) {
    if (answersOf(start).every(({ row }) => hasAnswered(start, row))) return null;
    const named = (['data', 'variable', 'key', 'out'] as const).filter(
      (part) => isMentioned(start, part) && earlier.every(({ command }) => command[part] === start.command[part]),
    );
    return named.length > 0 ? `${named.join(' and ')} has not changed` : null;
  },

  'no message has a key'(start, _, earlier) {
    const isShown = [...earlier, start].some(({ command }) => start.seen.stderr.includes(keyOf(command)));
    return isShown ? 'stderr has one' : null;
  },
} as const satisfies Record<string, Rule>;

/** Returns what the last line must name if an answer has another version of this part. */
function differencesOf(part: Part, start: Start, origins: readonly Start[]): readonly Difference[] {
  switch (part) {
    case 'code':
    case 'data':
      return [part];
    case 'account':
      return ['key'];
    case 'variable':
      // changes.md: `polaris run` sees only the variables that a command line names.
      return isScript(start.frontEnd) || start.command.style.namesModel ? [part] : [];
    case 'price':
      // The same page exempts the answers of services. What Polaris has overlooked to replay one is not exempt.
      return (['out', 'key'] as const).filter((one) =>
        origins.every(({ command }) => command[one] !== start.command[one]),
      );
  }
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

function isMentioned({ frontEnd, seen }: Start, difference: Difference): boolean {
  return NAMES[difference].test(lastLineOf(frontEnd, seen.stderr));
}

/** A notice about the whole script may follow the last line of its loop. */
function lastLineOf(frontEnd: FrontEndName, stderr: string): string {
  const lines = stderr.trimEnd().split('\n');
  return lines.findLast((line) => !isLoop(frontEnd) || /\b(Verified|Mixed|Stopped): /.test(line)) ?? '';
}

function describeAnswers(answers: readonly Answer[], what: string): string | null {
  return describeRows(
    answers.map(({ row }) => row),
    what,
  );
}
