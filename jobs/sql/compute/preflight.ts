/**
 * What the preflight and the dry run do for a job with `select`. Neither calls its step.
 */
import { errorText, PolarisError } from '../../../src/base/errors.ts';
import { keyColumn } from '../../../src/jobtype/calls/answer-matching.ts';
import type { Session } from '../connection/session.ts';
import type { Table } from '../keys/table.ts';
import type { Settings, SqlMetadata } from '../settings.ts';
import { rowsUseOf } from '../syntax/rows.ts';
import { ROWS, usesRows } from '../syntax/statement.ts';
import { Relation } from './relation.ts';
import { Source } from './source.ts';

/**
 * The settings with an empty `:rows`, so that the statements can be explained and tried.
 *
 * @throws Error that names what is wrong with the select, or with the columns that the step and the statements name
 */
export async function withoutRows(
  session: Session,
  table: Table,
  settings: Settings,
  { metadata, warn }: { readonly metadata: SqlMetadata; warn(text: string): void },
): Promise<Settings> {
  const { select, statements } = settings;
  if (select === null) return settings;
  const source = await Source.open(session, table, select).catch((thrown) => {
    if (thrown instanceof PolarisError || !/^(wrong|rows)$/.test(session.failureOf(thrown))) throw thrown;
    throw new Error(`the select fails: ${errorText(thrown)}`, { cause: thrown });
  });
  const { http, command, transform } = metadata;
  const names = source.columns.map(({ name }) => name);
  const matched = keyColumn(metadata.match, names);
  if (matched !== null && !names.includes(matched))
    throw new Error(`the select returns no column "${matched}" for "match"; there are ${names.join(', ')}`);
  const answered = http === undefined ? [] : (await import('./service.ts')).checkService(http, source.columns, warn);
  if (statements.length === 0) return settings;
  for (const statement of statements.filter(usesRows)) {
    if (rowsUseOf(statement, table.dialect).isJoined || !/^(UPDATE|DELETE)$/.test(statement.verb)) continue;
    const key = table.columns[0]?.name;
    throw new Error(
      `the statement has no condition, so each row of ${ROWS} would change the whole table; join them by ${key}`,
    );
  }
  const computed = (command ?? transform) === undefined ? answered : null;
  const relation = await Relation.open(session, { table, source, statements, computed });
  relation.check(warn);
  return { ...settings, statements: relation.statements([]) };
}
