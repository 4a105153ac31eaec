/**
 * The test batches of the preflight: runs the statements for a few small ranges, looks at what they did, and rolls
 * back.
 *
 * The application writes meanwhile, so a difference counts only if a second test batch has it too. A
 * test batch that meets a bad or a locked row shows nothing.
 *
 * Invariant: no statement runs for rows before it has changed none for an empty range; that one ends at its first row
 * where the syntax allows it.
 */

import { errorText } from '../../../src/base/errors.ts';
import { failureOf, nullOn } from '../connection/failures.ts';
import { type Limits, reading, type Session } from '../connection/session.ts';
import { countWithin, FIRST, keysOf, LAST, outerBounds } from '../keys/key-queries.ts';
import { type Bounds, type Key, keyText } from '../keys/keys.ts';
import { rangeColumns } from '../syntax/range.ts';
import { bind, type Statement } from '../syntax/statement.ts';
import { namesIn } from '../syntax/syntax.ts';
import { writesOf } from '../syntax/writes.ts';
import { changedBy, mysqlWritten, postgresWritten, rowsWritten, type Written } from './counts.ts';
import { movesKey, refusalOf } from './statements.ts';
import { rightRange, type Subject } from './subject.ts';

/** Three keys that exist, ascending, and the keys from the first on that are watched. */
interface Sample {
  readonly first: Key;
  readonly middle: Key;
  readonly last: Key;
  readonly watched: Bounds;
}

/** The keys that a test batch has moved away, and those that it has added within the range of the job. */
interface Observed {
  readonly hasChanged: boolean;
  readonly moved: readonly string[];
  readonly added: readonly string[];
}

/**
 * How often a difference must be measured. While the application inserts and deletes rows, two measurements can show it
 * by chance.
 */
const MEASUREMENTS_MAX = 5;
export const TEST_BATCH_LIMITS: Limits = { lockMs: 100, statementMs: 500 };
/** No further test batch begins after this time. */
const TEST_BATCHES_MS = 6_000;
/** Rows of half a sample. */
const HALF_ROWS = 100;
/** Samples are among the first rows, which an OFFSET reaches at once, and the last. */
const REACH_ROWS = 10_000;
const WATCHED_ROWS = 1_000;
/** Gaps between the first keys that are tried; each takes a transaction. */
const GAPS_MAX = 4;
/** Stands for added rows that only the counters show. */
const UNWATCHED = '\0';

/** The greatest bound that the parameters of all numeric keys can have. */
const FAR = 2n ** 63n - 1n;

/** What triggers may write once per statement. A cancelled statement that has written more has changed rows itself. */
const TRIGGERED_ROWS_MAX = 100;

/** Ends a statement at its first row. PostgreSQL has no LIMIT for that, so the row raises an error with this word. */
const FIRST_ROW = 'polaris_first_row';
const STOP = { postgres: `RETURNING ('${FIRST_ROW}' || random())::int`, mysql: 'LIMIT 1' };

/** The warning of MySQL after a ROLLBACK that has left changes. */
const INCOMPLETE_ROLLBACK = /^warning 1196:/;

/** A test batch has met a bad or a locked row, or took too long. */
class Inconclusive extends Error {}

/** An error that all rows would have. */
class Refusal extends Error {}

export async function tryStatements(subject: Subject): Promise<void> {
  const deadline = performance.now() + TEST_BATCHES_MS;
  const samples = await reading(subject.session, () => samplesOf(subject));
  const tests = new TestBatches(subject, deadline);
  for (const [at, sample] of samples.entries()) {
    try {
      if (await tests.reachesOut(sample)) return;
      if (at === 0) await tests.looksOutside(sample);
      const hasChanged = await tests.watch(sample);
      if (hasChanged) await tests.reachesWritten(sample);
      // The first sample has a single row.
      if (hasChanged && at > 0) return await tests.divide(sample);
    } catch (thrown) {
      if (!(thrown instanceof Inconclusive)) throw thrown;
    }
  }
}

/**
 * Samples one row, then the first rows, later ones and the last, since a statement often changes only old or only new
 * rows.
 */
async function samplesOf({ session, settings, table, bounds }: Subject): Promise<readonly Sample[]> {
  const all = await outerBounds(session, table, bounds);
  if (all === null) return [];
  const rows = await countWithin(session, table, all, REACH_ROWS);
  const half = Math.max(1, Math.min(HALF_ROWS, Math.floor(settings.rowsMax / 2), Math.floor((rows - 1) / 2)));
  const from = (offset: number) => [offset, offset + half, offset + 2 * half, offset + WATCHED_ROWS];
  const places = [[0, 0, 1, WATCHED_ROWS], from(0), from(Math.floor(rows / 2))].map((offsets) =>
    offsets.map((offset) => ({ offset, limit: 1 })),
  );
  const lastRows = [2 * half, half, 0].map((offset) => ({ offset, limit: 1, isDescending: true }));
  const samples: Sample[] = [];
  for (const slices of [...places, lastRows]) {
    const [first, middle, last = all.end, far] = (await keysOf(session, table, all, slices)).map(([key]) => key);
    if (first === undefined || middle === undefined) continue;
    const watched = far === undefined ? { ...all, start: first } : { start: first, end: far };
    // A value of a key that is not unique can have any number of rows.
    const isSmall = table.isUnique || (await countWithin(session, table, watched, 2 * WATCHED_ROWS)) < 2 * WATCHED_ROWS;
    samples.push({ first, middle, last: isSmall ? last : first, watched });
  }
  return samples;
}

class TestBatches {
  readonly #subject: Subject;
  #deadline: number;
  /** Statements whose syntax does not allow `STOP`. */
  readonly #unstoppable = new Set<Statement>();

  constructor(subject: Subject, deadline: number) {
    this.#subject = subject;
    this.#deadline = deadline;
  }

  /**
   * Whether a statement changes rows for the empty range at a key. A key that exists is needed to show an included end.
   */
  async reachesOut({ middle: key, last }: Sample): Promise<boolean> {
    const { statements, table, repeats } = this.#subject;
    for (const query of statements) {
      const empty = { start: key, end: key };
      if (!(await this.#changesAny(query, empty)) && !(await this.#writesMore(query, empty, last))) continue;
      const why = `${query.label} changes rows for the empty range from ${keyText(key)} to ${keyText(key)}, so batches change rows that are not theirs`;
      repeats('range', `${why}; write ${rightRange(table)}`);
      return true;
    }
    return false;
  }

  /** An empty range shows nothing in a table that only the job fills, so it is tried again after a batch. */
  async reachesWritten({ first, middle, last }: Sample): Promise<void> {
    const { statements, isOpen, refuse } = this.#subject;
    const isPlain = statements.length === 1 && !/^(MERGE|WITH)$/.test(statements[0]!.verb);
    if (isPlain || !isOpen('range')) return;
    const { counts } = await this.#testBatch(async () => {
      await this.#runAll({ start: first, end: last });
      return this.#runAll({ start: middle, end: middle });
    });
    const query = statements.find((_, at) => counts[at]! > 0);
    if (query === undefined) return;
    refuse(
      'range',
      `${query.label} changes rows that other batches have written; put the range on the table that it changes too`,
    );
  }

  /**
   * A range on a column of another table, or of another alias, may have rows below the least key, above the greatest or
   * in a gap.
   */
  async looksOutside({ watched }: Sample): Promise<void> {
    const { session, statements, table, bounds, startsLater, isOpen, refuse } = this.#subject;
    const [column, ...others] = table.columns;
    const ordinals = column?.kind.family === 'number' && others.length === 0 ? column.kind.ordinals : null;
    if (ordinals === null || bounds !== null || startsLater || !isOpen('range')) return;
    const keys = await reading(session, async () => [
      ...(await keysOf(session, table, watched, [{ limit: WATCHED_ROWS }])).flat(),
      ...(await keysOf(session, table, null, [FIRST, LAST])).flat(),
    ]);
    const numbers = keys.flatMap(([text = '']) => ordinals.of(text) ?? []).sort((left, right) => Number(left - right));
    const [least, greatest] = [numbers[0], numbers.at(-1)];
    if (least === undefined || greatest === undefined) return;
    const gaps = numbers.slice(0, -1).map((to, at) => {
      const before = numbers[at - 1] ?? to;
      return { where: `between ${before} and ${to}`, from: before + 1n, to };
    });
    const isWide = ({ from, to }: { from: bigint; to: bigint }) => from < to;
    const sides = [
      { where: `below ${least}`, from: -FAR, to: least },
      { where: `above ${greatest}`, from: greatest + 1n, to: FAR },
      ...gaps.filter(isWide).slice(0, GAPS_MAX),
    ].filter(isWide);
    for (const query of statements.filter(({ terms }) => rangeColumns(terms) !== null)) {
      for (const { where, from, to } of sides) {
        const outside = { start: [String(from)], end: [String(to)] };
        // The application may have added rows meanwhile, and may even have deleted them again.
        const isEmpty = async () => (await reading(session, () => countWithin(session, table, outside, 1))) === 0;
        const finds = async () => (await this.#changesAny(query, outside)) && (await isEmpty());
        if (!(await finds()) || !(await finds())) continue;
        const why = `${query.label} changes rows for a range ${where}, where ${table.label} has no keys, so the job would leave such rows out`;
        refuse(
          'range',
          `${why}; compare :start and :end with the key of "table", or name the table that has the compared column`,
        );
      }
    }
  }

  /** Looks for keys that the statements move or add. @returns whether they changed any row */
  async watch(sample: Sample): Promise<boolean> {
    const subject = this.#subject;
    if (keyText(sample.first) === keyText(sample.last)) return false;
    const once = await this.#observe(sample);
    if (once.moved.length + once.added.length === 0 || !subject.isOpen('moving-key')) return once.hasChanged;
    // The application may have deleted a row and put it back, or the reverse.
    const twice = await this.#observe(sample);
    const moved = once.moved.find((key) => twice.moved.includes(key));
    if (moved !== undefined) movesKey(subject, `in a trial the job changed the key ${moved}`);
    else if (once.added.some((key) => twice.added.includes(key))) {
      const why = `in a trial the job added rows within its own range of ${subject.table.label}, and a later batch would work on them too`;
      subject.repeats('moving-key', `${why}; write them to another table, or beyond the greatest key`);
    }
    return once.hasChanged;
  }

  async #observe({ first, last, watched }: Sample): Promise<Observed> {
    const { session, table, bounds } = this.#subject;
    const look = async () => {
      const [keys = []] = await keysOf(session, table, watched, [{ limit: 3 * WATCHED_ROWS }]);
      return { keys: tally(keys), ends: JSON.stringify(await outerBounds(session, table, bounds)) };
    };
    const before = await reading(session, look);
    const { counts, written, during } = await this.#testBatch(async () => {
      const done = await this.#runAll({ start: first, end: last });
      return { ...done, during: await look() };
    });
    const after = await reading(session, look);
    const outside = (key: string) => [before, after].map(({ keys }) => keys.get(key) ?? 0);
    const added = [...during.keys.keys()].filter((key) => during.keys.get(key)! > Math.max(...outside(key)));
    const gone = [...before.keys.keys()].filter((key) => (during.keys.get(key) ?? 0) < Math.min(...outside(key)));
    // A row that goes to another partition is deleted and inserted.
    const growth = written.inserted - written.deleted;
    // A planned job ends behind the greatest key that there is now; a given range may go further.
    const isWithin = (before.ends === during.ends) === (bounds === null);
    return {
      hasChanged: counts.some((count) => count > 0),
      moved: written.updated + written.inserted > 0 && growth >= 0 ? gone : [],
      added: growth > 0 && isWithin ? [...added, UNWATCHED] : added,
    };
  }

  /** Two adjacent ranges must change as many rows as both together. */
  async divide({ first, middle, last }: Sample): Promise<void> {
    const { statements, table, refuse, warn, isOpen } = this.#subject;
    if (!isOpen('range')) return;
    const countsOf = async (start: Key, end: Key) => (await this.#testBatch(() => this.#runAll({ start, end }))).counts;
    const measure = async () => {
      const [whole, left, right] = [
        await countsOf(first, last),
        await countsOf(first, middle),
        await countsOf(middle, last),
      ];
      return whole.map((count, at) => [count, (left[at] ?? 0) + (right[at] ?? 0)] as const);
    };
    const once = await measure();
    // An upsert counts a row differently when it meets it again.
    const isCounted = ({ terms }: Statement) => writesOf(terms).every(({ verb }) => verb !== 'upsert');
    const updates = ({ terms }: Statement) => writesOf(terms).some(({ verb }) => verb === 'update');
    const at = statements.findIndex((query, index) => {
      const [whole, parts] = once[index]!;
      return isCounted(query) && (parts < whole || (parts > whole && updates(query)));
    });
    if (at < 0 || String((await measure())[at]) !== String(once[at])) return;
    for (let count = 2; count < MEASUREMENTS_MAX; count++) {
      const again = await measure().catch((thrown) => (thrown instanceof Inconclusive ? once : Promise.reject(thrown)));
      if (String(again[at]) !== String(once[at])) return;
    }
    const [whole, parts] = once[at]!;
    const why = `${statements[at]?.label} changes ${whole} rows from ${keyText(first)} to ${keyText(last)} in one batch, and ${parts} in two`;
    if (parts < whole) return refuse('range', `${why}, so rows would be left out; write ${rightRange(table)}`);
    // Only warn, since this is correct for a sum to which each batch adds its part.
    warn(`${why}, so several batches change the same row; to change it once, name its table as "table"`);
  }

  async #changesAny(query: Statement, bounds: Bounds): Promise<boolean> {
    const { session, table } = this.#subject;
    if (!/^(SELECT|CALL)$/.test(query.verb) && !this.#unstoppable.has(query)) {
      const { text, values } = bind(query, table, bounds);
      const found = await this.#testBatch(() =>
        nullOn(
          ['wrong', 'rows'],
          session.query(`${text}\n${STOP[session.dialect]}`, values).then(
            (answer) => changedBy(query, answer) > 0,
            (thrown) => errorText(thrown).includes(FIRST_ROW) || Promise.reject(thrown),
          ),
        ),
      );
      // The parts of a WITH that come before its last are not stopped.
      if (found === true || (found === false && query.verb !== 'WITH')) return found;
      this.#unstoppable.add(query);
    }
    return this.#testBatch(async () => {
      const before = await rowsWritten(session);
      if (session.dialect === 'postgres') await session.query('SAVEPOINT trial');
      try {
        const { counts, written } = await this.#runAll(bounds, [query]);
        return counts.some((count) => count > 0) || totalOf(written) > 0;
      } catch (thrown) {
        if (failureOf(thrown) !== 'slow' || !isWriteCounted(session, query)) throw thrown;
        if (session.dialect === 'postgres') await session.query('ROLLBACK TO trial');
        if ((await rowsWritten(session)) - before > TRIGGERED_ROWS_MAX) return true;
        throw thrown;
      }
    });
  }

  /**
   * A function or a WITH can write other tables without saying so. It may also write a row per batch, so the empty
   * range is compared with one that ends before its start.
   */
  async #writesMore(query: Statement, empty: Bounds, later: Key): Promise<boolean> {
    const { session } = this.#subject;
    const isCounted = isWriteCounted(session, query);
    if (!/^(SELECT|WITH|CALL)$/.test(query.verb) || !isCounted || keyText(later) === keyText(empty.end)) return false;
    const written = (bounds: Bounds) =>
      this.#testBatch(async () => {
        const before = await rowsWritten(session);
        await this.#runAll(bounds, [query]);
        return (await rowsWritten(session)) - before;
      });
    const rows = await written(empty);
    return rows > 0 && (rows > TRIGGERED_ROWS_MAX || rows > (await written({ start: later, end: empty.end })));
  }

  /** Runs the statements and counts their writes. Must be called inside a test batch. */
  async #runAll(bounds: Bounds, queries = this.#subject.statements): Promise<{ counts: number[]; written: Written }> {
    const subject = this.#subject;
    const { session, table } = subject;
    const before = session.dialect === 'postgres' ? await postgresWritten(subject) : null;
    const counts: number[] = [];
    for (const query of queries) {
      const { text, values } = bind(query, table, bounds);
      const isHidden = before !== null && /^(SELECT|WITH|CALL)$/.test(query.verb);
      const earlier = isHidden ? await postgresWritten(subject) : null;
      const answer = await session.query(text, values).catch((thrown) => {
        throw failureOf(thrown) === 'wrong' ? new Refusal(errorText(refusalOf(subject, query, thrown))) : thrown;
      });
      const hidden = earlier === null ? 0 : totalOf(await postgresWritten(subject)) - totalOf(earlier);
      counts.push(changedBy(query, answer) || hidden);
    }
    if (before === null) return { counts, written: mysqlWritten(subject, queries, counts) };
    const after = await postgresWritten(subject);
    const since = (what: keyof Written) => after[what] - before[what];
    return { counts, written: { inserted: since('inserted'), updated: since('updated'), deleted: since('deleted') } };
  }

  /** @throws Inconclusive; Refusal; an error of an outage */
  async #testBatch<T>(body: () => Promise<T>): Promise<T> {
    const { session, statements } = this.#subject;
    if (performance.now() > this.#deadline) throw new Inconclusive();
    const checked = async (): Promise<T> => {
      try {
        return await body();
      } catch (thrown) {
        const isFinal = thrown instanceof Refusal || failureOf(thrown) === 'away';
        throw isFinal ? thrown : new Inconclusive();
      } finally {
        if (session.dialect === 'mysql') await this.#checkRollback();
      }
    };
    return reading(session, checked, { ...TEST_BATCH_LIMITS, statementCount: statements.length + 1 });
  }

  /** MySQL hides triggers from a user without the right TRIGGER, and only warns of what a rollback has left. */
  async #checkRollback(): Promise<void> {
    const { session, refuse } = this.#subject;
    const warning = await session.change('ROLLBACK').then(() => '', errorText);
    if (!INCOMPLETE_ROLLBACK.test(warning)) return;
    const why =
      'a trigger, routine or view that this user cannot see writes to a table without transactions, and a trial has left its rows there';
    refuse('no-transactions', `${why}; change its engine to InnoDB`);
    this.#deadline = 0;
    throw new Inconclusive();
  }
}

/** MySQL counts the rows of a GROUP BY as updates too. */
function isWriteCounted({ dialect }: Session, { terms }: Statement): boolean {
  return dialect === 'postgres' || !namesIn(terms).includes('group');
}

function totalOf({ inserted, updated, deleted }: Written): number {
  return inserted + updated + deleted;
}

function tally(keys: readonly Key[]): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  for (const key of keys.map(keyText)) counts.set(key, (counts.get(key) ?? 0) + 1);
  return counts;
}
