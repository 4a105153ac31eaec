/**
 * What a select computes across rows, as far as its text shows it. The server sees one batch at a time, so that is right only among
 * the rows of one key, which are never in two batches.
 */
import { startPaths } from './range.ts';
import { isSameName, splitAt, type Term } from './syntax.ts';

type Terms = readonly Term[];
type Path = readonly string[];
/** Whether the items of a list have all columns of the key. */
type HasKey = (items: readonly Terms[]) => boolean;

const COMBINING = /^(UNION|INTERSECT|EXCEPT)$/;
const LIST_END = /^(FROM|HAVING|WINDOW|ORDER|LIMIT|OFFSET|FETCH|FOR|ROWS|RANGE|GROUPS)$/;
const AGGREGATE =
  /^(COUNT|SUM|AVG|MIN|MAX|EVERY|GROUP_CONCAT|\w+_(ARRAY|OBJECT)?AGG|(BOOL|BIT)_(AND|X?OR)|STD(DEV\w*)?|VAR(IANCE|_POP|_SAMP)|PERCENTILE_\w+)$/;

/** The first such part of a query that has the rows of the range, such as `GROUP BY without the key`; null if there is none. */
export function acrossBatches(select: Terms, key: readonly string[]): string | null {
  const found: string[] = [];
  const named = new Set<string | undefined>();
  // Around a subquery, the key has lost its qualifier.
  const bareKeys = [key.map((name) => [name])];
  const hasRange = (terms: Terms): boolean => {
    const parts = splitAt(terms, COMBINING).filter((part) => part.filter(isRanged).length > 0);
    const own = expressionsOf(terms).flatMap(startPaths);
    bareKeys.push(...own.map((paths) => paths.map((path) => path.slice(-1))));
    if (!isQuery(terms) || parts.length === 0) return parts.length > 0;
    const hasKey = keyFinder(terms, own.length > 0 ? own : bareKeys);
    const mistakes = [offsetOf(terms), combiningOf(terms, hasKey), ...parts.map((part) => mistakeOf(part, hasKey))];
    found.push(...mistakes.filter((mistake) => mistake !== null));
    return true;
  };
  const isRanged = ({ word, path, inner }: Term, at: number, terms: Terms): boolean => {
    const before = terms[at - 1]?.word ?? '';
    if (word === ':start') return true;
    if (word !== '(') return /^(FROM|JOIN|,)$/.test(before) && path.length === 1 && named.has(path[0]?.toLowerCase());
    if (!hasRange(inner)) return false;
    if (!/^(AS|MATERIALIZED)$/.test(before)) return true;
    const name = terms.slice(0, at).findLast((term) => !/^(AS|NOT|MATERIALIZED|\()$/.test(term.word));
    named.add(name?.path[0]?.toLowerCase());
    return false;
  };
  hasRange(select);
  return found[0] ?? null;
}

function offsetOf(query: Terms): string | null {
  // Each digit is a token.
  const words = query.map(({ word }) => (word.startsWith("'") ? "'" : word)).join(' ');
  return / OFFSET( 0)* [1-9(]| LIMIT( 0)* [1-9]( \d)* ,/.test(words) ? 'OFFSET' : null;
}

function combiningOf(query: Terms, hasKey: HasKey): string | null {
  const found = query.find(({ word }, at) => COMBINING.test(word) && `${word} ${query[at + 1]?.word}` !== 'UNION ALL');
  return found === undefined || hasKey(selectedBy(query)) ? null : `${found.word} without the key`;
}

function mistakeOf(query: Terms, hasKey: HasKey): string | null {
  const selected = selectedBy(query);
  const [first, second, third] = behind(query, 'SELECT') ?? [];
  const distinct = second?.word === 'ON' ? listOf(third?.inner ?? []) : selected;
  const resolved = (items: readonly Terms[]) => items.map((item) => selectedAs(item, selected) ?? item);
  if (/^DISTINCT(ROW)?$/.test(first?.word ?? '') && !hasKey(resolved(distinct))) return 'DISTINCT without the key';
  const grouped = behind(query, 'GROUP', 'BY');
  if (grouped !== null && !hasKey(resolved(listOf(grouped)))) return 'GROUP BY without the key';
  const windows = behind(query, 'WINDOW') ?? [];
  for (const level of expressionsOf(query)) {
    for (const [at, { word }] of level.entries()) {
      const next = level[at + 1];
      if (word === 'OVER' && level[at - 1]?.word === '(' && next !== undefined) {
        const base = behind(windows, (next.inner[0] ?? next).word, 'AS')?.[0]?.inner;
        const partition = behind(base ?? next.inner, 'PARTITION', 'BY') ?? [];
        if (!hasKey(listOf(partition))) return 'a window that is not partitioned by the key';
      }
      const isWindow = level[at + (level[at + 2]?.word === 'FILTER' ? 4 : 2)]?.word === 'OVER';
      if (grouped === null && AGGREGATE.test(word) && next?.word === '(' && !isWindow)
        return `${word.toLowerCase()}() without GROUP BY`;
    }
  }
  return null;
}

/** A column that the query equates with one of the key counts as that. */
function keyFinder(query: Terms, keys: readonly (readonly Path[])[]): HasKey {
  const equated = expressionsOf(query).flatMap((level) =>
    level.flatMap(({ word }, at) => (word === '=' ? [[level[at - 1]?.path ?? [], level[at + 1]?.path ?? []]] : [])),
  );
  const namesOf = (column: Path) => [column, ...equated.filter((sides) => sides.some(isColumn(column))).flat()];
  return (items) =>
    keys.some((key) => key.every((column) => namesOf(column).some((name) => items.some((item) => gives(item, name)))));
}

function isColumn(column: Path): (path: Path) => boolean {
  return (path) =>
    isSameName(path.at(-1), column.at(-1)) &&
    (path.length === 1 || column.length === 1 || isSameName(path.at(-2), column.at(-2)));
}

/** Whether an item of a list is this column, or all columns of its table. */
function gives([first, ...rest]: Terms, column: Path): boolean {
  if (first === undefined) return false;
  if (first.word === '(' && rest.length === 0) return listOf(first.inner).some((item) => gives(item, column));
  if (first.word === '*') return true;
  if (rest[0]?.word === '.') return isColumn(column)([...first.path, ...column.slice(-1)]);
  const isAlone = rest.length === 0 || rest[0]?.word === 'AS' || (rest.length === 1 && rest[0]?.word !== '(');
  return isAlone && isColumn(column)(first.path);
}

/** The selected item that a number or an alias stands for. */
function selectedAs(item: Terms, selected: readonly Terms[]): Terms | undefined {
  if (item.every(({ word }) => /^\d$/.test(word))) return selected[Number(item.map(({ word }) => word).join('')) - 1];
  const alias = item.length === 1 && item[0]?.path.length === 1 ? item[0].path[0] : undefined;
  return selected.find((one) => one.at(-2)?.word === 'AS' && isSameName(alias, one.at(-1)?.path[0]));
}

function selectedBy(query: Terms): readonly Terms[] {
  const terms = behind(query, 'SELECT') ?? [];
  const modifiers = terms[1]?.word === 'ON' ? 3 : Number(/^(ALL|DISTINCT(ROW)?)$/.test(terms[0]?.word ?? ''));
  return listOf(terms.slice(modifiers));
}

function listOf(terms: Terms): readonly Terms[] {
  return splitAt(splitAt(terms, LIST_END)[0] ?? [], /^,$/);
}

/** What follows these words; null if the terms do not have them. */
function behind(terms: Terms, ...words: readonly string[]): Terms | null {
  const start = terms.findIndex((_, at) => words.every((word, offset) => terms[at + offset]?.word === word));
  return start < 0 ? null : terms.slice(start + words.length);
}

/** The terms themselves, and the contents of their brackets, without subqueries. */
function expressionsOf(terms: Terms): readonly Terms[] {
  return [terms, ...terms.flatMap(({ word, inner }) => (word === '(' && !isQuery(inner) ? expressionsOf(inner) : []))];
}

function isQuery(terms: Terms): boolean {
  return terms.some(({ word }) => word === 'SELECT');
}
