/**
 * The parts of one query block, as runs of terms: its clauses, lists and conditions.
 */
import { has, splitAt, type Term, type Terms } from '../syntax/syntax.ts';

const VERB = /^(SELECT|INSERT|REPLACE|UPDATE|DELETE|MERGE)$/;
const CLAUSE = /^(SELECT|SET|FROM|WHERE|GROUP|HAVING|WINDOW|ORDER|LIMIT|OFFSET|FETCH|FOR|RETURNING)$/;
const MODIFIER =
  /^(BY|ALL|LOW_PRIORITY|HIGH_PRIORITY|QUICK|IGNORE|INTO|ONLY|LATERAL|STRAIGHT_JOIN|SQL_\w+_(RESULT|CACHE))$/;
export const COMBINING = /^(UNION|INTERSECT|EXCEPT)$/;

/** The terms behind each keyword. The verb is a clause too, and the SETs of a MERGE become one list. */
export function clausesOf(terms: Terms): ReadonlyMap<string, Terms> {
  const clauses = new Map<string, Term[]>();
  let clause: Term[] = [];
  for (const [at, term] of terms.entries()) {
    const before = terms[at - 1]?.word ?? '';
    const isAction = term.word === 'WHEN' && has(terms.slice(at, at + 3), /^MATCHED$/);
    if (at === 0 || isAction || (CLAUSE.test(term.word) && !/^(DISTINCT|WITHIN|AS)$/.test(before))) {
      const earlier = clauses.get(term.word);
      clause = earlier === undefined ? [] : [...earlier, { word: ',', path: [], inner: [] }];
      clauses.set(term.word, clause);
    } else if (clause.length > 0 || !MODIFIER.test(term.word)) clause.push(term);
  }
  return clauses;
}

export function withoutModifiers(terms: Terms): Terms {
  return MODIFIER.test(terms[0]?.word ?? '') ? withoutModifiers(terms.slice(1)) : terms;
}

/** Where a statement begins among the terms; -1 if none does. REPLACE and INSERT are also functions. */
export function verbAt(terms: Terms): number {
  return terms.findIndex(({ word }, at) => VERB.test(word) && !(/^[RI]/.test(word) && terms[at + 1]?.word === '('));
}

export function isQuery(terms: Terms): boolean {
  return verbAt(terms) >= 0 || has(terms, COMBINING);
}

export function listOf(terms: Terms = []): readonly Terms[] {
  return splitAt(unwrapped(terms), /^,$/).filter((item) => item.length > 0);
}

/** The terms without brackets around all of them. A subquery keeps its own. */
export function unwrapped(terms: Terms): Terms {
  const [only] = terms;
  return terms.length === 1 && only?.word === '(' && !isQuery(only.inner) ? unwrapped(only.inner) : terms;
}

/** The conditions that all hold. */
export function conjunctsOf(terms: Terms = []): readonly Terms[] {
  const bare = unwrapped(terms);
  return has(bare, /^(X?OR|CASE)$/) || !has(bare, /^AND$/) ? [bare] : splitAt(bare, /^AND$/).flatMap(conjunctsOf);
}

/** What follows these words; undefined if the terms do not have them. */
export function behind(terms: Terms, ...words: readonly string[]): Terms | undefined {
  const start = terms.findIndex((_, at) => words.every((word, offset) => terms[at + offset]?.word === word));
  return start < 0 ? undefined : terms.slice(start + words.length);
}

/** The terms themselves, and the contents of their brackets, without subqueries. */
export function expressionsOf(terms: Terms): readonly Terms[] {
  return [terms, ...terms.flatMap(({ word, inner }) => (word === '(' && !isQuery(inner) ? expressionsOf(inner) : []))];
}

/** The last part of a name, in lower case; empty for another term. */
export function nameOf(term: Term | undefined): string {
  return term?.path.at(-1)?.toLowerCase() ?? '';
}

/** The names in a pair of brackets. */
export function namesOf(term: Term | undefined): readonly string[] {
  return listOf(term?.inner).map(([first]) => nameOf(first));
}

/** The terms as one text without spaces, in which `spell` gives the names. */
export function textOf(terms: Terms, spell: (name: Term) => string = nameOf): string {
  const text = (term: Term) => (term.word === '(' ? `(${textOf(term.inner, spell)})` : term.word);
  return terms.map((term) => (term.path.length > 0 ? spell(term) : text(term))).join('');
}
