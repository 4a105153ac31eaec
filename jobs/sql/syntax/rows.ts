/**
 * How statements use `:rows`, as far as their text shows it: which columns they name, and where a column is a whole value.
 */
import type { Dialect } from './dialect.ts';
import { isSpace, ROWS, type Statement } from './statement.ts';

/** `r.vector`, where `r` is the name of `:rows`. */
export interface Reference {
  /** As the server reads it. */
  readonly column: string;
  /** Its first token in the statement, and the one behind its last. */
  readonly from: number;
  readonly to: number;
  /** No operator and no cast applies to it. */
  readonly isWhole: boolean;
  /** The column before `= r.vector`. */
  readonly assigned: string | null;
  /** It is a whole value of SET, or of the SELECT of an INSERT. */
  readonly isStored: boolean;
}

export interface RowsUse {
  readonly references: readonly Reference[];
  /** In lower case: all names in the statement, any of which may be a column of `:rows`. Null if it may use all columns. */
  readonly names: ReadonlySet<string> | null;
  /** Whether a condition can relate the rows to those of a table. */
  readonly isJoined: boolean;
}

interface Word {
  /** In capitals. */
  readonly text: string;
  /** Null unless it can be a name. */
  readonly name: string | null;
  readonly at: number;
}

const BEFORE_VALUE = /^(=|,|\(|SELECT|THEN|ELSE)$/;
const AFTER_VALUE = /^(,|\)|FROM|WHERE|WHEN|ELSE|END|AS|RETURNING|)$/;
const CLAUSE = /^(SELECT|SET|UPDATE|FROM|JOIN|ON|WHERE|RETURNING)$/;
/** They compare the values of a SELECT before those are stored. */
const COMBINING = /^(DISTINCT|GROUP|UNION|INTERSECT|EXCEPT)$/;
const NOT_ALIAS = /^(WHERE|ON|USING|SET|JOIN|LEFT|RIGHT|INNER|CROSS|NATURAL|GROUP|ORDER|UNION|RETURNING)$/;

/** @throws Error if `:rows` has no name */
export function rowsUseOf({ tokens, verb }: Statement, dialect: Dialect): RowsUse {
  const words = tokens.flatMap((token, at): Word[] =>
    isSpace(token, dialect) ? [] : [{ text: token.toUpperCase(), name: nameOf(token, dialect), at }],
  );
  const text = (at: number): string => words[at]?.text ?? '';
  const definitions = words.flatMap((word, at) =>
    tokens[word.at] === ROWS ? [at + (text(at + 1) === 'AS' ? 2 : 1)] : [],
  );
  if (definitions.some((at) => words[at]?.name == null || NOT_ALIAS.test(text(at)))) {
    throw new Error(`${ROWS} needs a name, as in FROM ${ROWS} r`);
  }
  const aliases = definitions.map((at) => words[at]?.name);
  const uses = words.flatMap(({ name }, at) =>
    aliases.includes(name) && !definitions.includes(at) && text(at - 1) !== '.' ? [at] : [],
  );
  const qualified = uses.filter((at) => text(at + 1) === '.' && words[at + 2]?.name != null);
  const clauses = clausesOf(words);
  const isCombined = words.some(({ text }) => COMBINING.test(text));
  const isStored = (at: number): boolean => {
    const beforeColumn = text(at - (text(at - 3) === '.' ? 5 : 3));
    const isSet =
      /^(SET|UPDATE)$/.test(clauses[at] ?? '') && text(at - 1) === '=' && /^(SET|UPDATE|,)$/.test(beforeColumn);
    const isInserted = verb === 'INSERT' && clauses[at] === 'SELECT' && /^(SELECT|,)$/.test(text(at - 1));
    return (isSet || (isInserted && !isCombined)) && AFTER_VALUE.test(text(at + 3));
  };
  const references = qualified.map((at) => ({
    column: words[at + 2]!.name!,
    from: words[at]!.at,
    to: words[at + 2]!.at + 1,
    isWhole: BEFORE_VALUE.test(text(at - 1)) && AFTER_VALUE.test(text(at + 3)),
    assigned: text(at - 1) === '=' && AFTER_VALUE.test(text(at + 3)) ? (words[at - 2]?.name ?? null) : null,
    isStored: isStored(at),
  }));
  const usesAll =
    qualified.length < uses.length ||
    definitions.some((at) => text(at + 1) === '(') ||
    words.some((_, at) => text(at) === 'NATURAL' || (text(at) === '*' && /^(SELECT|DISTINCT|,)$/.test(text(at - 1))));
  return {
    references,
    names: usesAll ? null : new Set(words.flatMap(({ name }) => name?.toLowerCase() ?? [])),
    isJoined: words.some(
      (_, at) => /^(WHERE|ON|NATURAL)$/.test(text(at)) || (text(at) === 'USING' && text(at + 1) === '('),
    ),
  };
}

/** For each word, the keyword of its clause; null in parentheses. */
function clausesOf(words: readonly Word[]): readonly (string | null)[] {
  let [depth, clause] = [0, ''];
  return words.map(({ text }) => {
    depth += Number(text === '(') - Number(text === ')');
    if (depth === 0 && CLAUSE.test(text)) clause = text;
    return depth === 0 ? clause : null;
  });
}

function nameOf(token: string, dialect: Dialect): string | null {
  const mark = dialect === 'postgres' ? '"' : '`';
  if (token.startsWith(mark)) return token.slice(1, -1).replaceAll(mark + mark, mark);
  if (!/^[A-Za-z_\u0080-\uffff][\w$\u0080-\uffff]*$/.test(token)) return null;
  return dialect === 'postgres' ? token.replace(/[A-Z]/g, (letter) => letter.toLowerCase()) : token;
}
