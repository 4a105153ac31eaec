/**
 * Exact integers: results that do not wrap.
 *
 * The engine computes with the type of a column, and a result beyond 32 bits wraps silently. So columns of up to 32 bits are
 * widened to 64 bits before the query runs, and each column of the answer gets the type back that the engine gives it for
 * the original columns. A value beyond that type fails the query. Sums keep their 64 bits.
 *
 * The types come from the same query over no rows, which costs some milliseconds.
 */
import type { DataType } from 'nodejs-polars';
import { type Frame, type Polars, planFrame } from './polars.ts';
import { type Token, textOf, tokensOf } from './tokens.ts';

const SMALL = ['Int8', 'Int16', 'Int32', 'UInt8', 'UInt16', 'UInt32'] as const;
const COMPUTING = /^(sum|abs|mod|power|pow|div|cum_sum)$/i;

export interface ExactOptions {
  /** Sums keep 64 bits. False if all answers must have the same types as those of older builds, which wrapped. */
  readonly wideSums: boolean;
}

/** Plans a query over these frames. @throws Error with the message of the engine */
export async function planExact(
  polars: Polars,
  sql: string,
  frames: Readonly<Record<string, Frame>>,
  { wideSums }: ExactOptions,
): Promise<Frame> {
  const tokens = tokensOf(sql);
  if (!computes(tokens)) return planFrame(polars, sql, frames);
  const text = textOf(countsWidened(tokens));
  const empty: Record<string, Frame> = {};
  const wide: Record<string, Frame> = {};
  for (const [name, frame] of Object.entries(frames)) {
    const rows = await frame.limit(0).collect();
    // Each read of `schema` makes an object for every column.
    const { columns, schema } = rows;
    const small = columns.filter((column) => isSmall(schema[column]));
    empty[name] = rows.lazy();
    wide[name] = frame.withColumns(...small.map((column) => polars.col(column).cast(polars.Int64)));
  }
  // A mean has the place of a sum, but never the type of an integer.
  const probe = wideSums ? textOf(countsWidened(tokens).map(sumAsMean)) : text;
  const { schema } = await planFrame(polars, probe, empty).collect();
  const types: readonly (DataType | undefined)[] = Object.values(schema);
  const answer = planFrame(polars, text, wide);
  const kept = answer.columns.flatMap((column, at) => {
    const type = types[at];
    return type !== undefined && isSmall(type) ? [polars.col(column).cast(type, true)] : [];
  });
  return kept.length === 0 ? answer : answer.withColumns(...kept);
}

function isSmall(type: unknown): boolean {
  return SMALL.some((name) => String(type) === `DataType(${name})`);
}

/** Whether the query computes anything that could exceed the type of its columns. */
function computes(tokens: readonly Token[]): boolean {
  return tokens.some((token, at) => isArithmetic(tokens, at) || (token.kind === 'word' && COMPUTING.test(token.text)));
}

/** A star also stands for all columns or rows. */
function isArithmetic(tokens: readonly Token[], at: number): boolean {
  const [before, token] = [tokens[at - 1], tokens[at]];
  if (token?.kind !== 'sign') return false;
  if (token.text !== '*') return ['+', '-', '/', '%'].includes(token.text);
  if (before === undefined || before.kind === 'sign') return before?.text === ')' || before?.text === ']';
  return before.kind !== 'word' || !/^(select|distinct|all)$/i.test(before.text);
}

/** Counts have 32 unsigned bits, so that `count(*) - 10` would wrap: `cast(count(*) AS BIGINT)` where they are computed with. */
function countsWidened(tokens: readonly Token[]): readonly Token[] {
  const written: Token[] = [];
  for (let at = 0; at < tokens.length; at++) {
    const token = tokens[at];
    if (token === undefined) break;
    const end = /^count$/i.test(token.text) && token.kind === 'word' ? closing(tokens, at + 1) : null;
    if (end === null || !(isArithmetic(tokens, at - 1) || isArithmetic(tokens, end + 1))) {
      written.push(token);
      continue;
    }
    const write = (kind: Token['kind'], text: string): Token => ({ kind, text, at: token.at });
    written.push(write('word', 'cast'), write('sign', '('), ...tokens.slice(at, end + 1));
    written.push(write('word', 'AS'), write('word', 'BIGINT'), write('sign', ')'));
    at = end;
  }
  return written;
}

/** The index of the bracket that closes the one at `open`; null if there is none. */
function closing(tokens: readonly Token[], open: number): number | null {
  let depth = 0;
  for (let at = open; at < tokens.length; at++) {
    const { kind, text } = tokens[at] ?? { kind: 'sign', text: '' };
    if (kind === 'sign' && text === '(') depth++;
    if (kind === 'sign' && text === ')') depth--;
    if (depth === 0) return at === open ? null : at;
  }
  return null;
}

function sumAsMean(token: Token): Token {
  return token.kind === 'word' && /^sum$/i.test(token.text) ? { ...token, text: 'avg' } : token;
}
