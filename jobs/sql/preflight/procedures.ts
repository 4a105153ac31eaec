/**
 * Refuses a CALL whose procedure may end the transaction of its batch, and so separate the rows from the progress.
 *
 * PostgreSQL raises an error at such a statement. MySQL commits silently, also in a trial, so there all of the text must be known.
 */
import { ask } from '../connection/session.ts';
import type { Terms } from '../syntax/syntax.ts';
import { swallowedTimeout } from './routines.ts';
import type { Subject } from './subject.ts';
import { POSTGRES_BODY, readable } from './written-tables.ts';

/** Each costs a query of the catalog. */
const PROCEDURES_MAX = 100;

const BODIES = {
  postgres: `SELECT ${POSTGRES_BODY} AS body FROM pg_proc p WHERE p.prokind = 'p' AND lower(p.proname) = lower(?)
    AND coalesce(lower(btrim(p.pronamespace::regnamespace::text, '"')) = lower(?), pg_function_is_visible(p.oid))`,
  mysql: `SELECT routine_definition AS \`body\`, routine_schema AS place FROM information_schema.routines
    WHERE routine_type = 'PROCEDURE' AND lower(routine_name) = lower(?) AND routine_schema = coalesce(?, database())`,
};
const ENDING = {
  postgres: / (COMMIT|ROLLBACK) (?=;|AND )/,
  mysql:
    / (COMMIT|ROLLBACK(?! (WORK )?TO )|START TRANSACTION|AUTOCOMMIT|EXECUTE|(CREATE|DROP)(?! (OR REPLACE )?TEMPORARY )|ALTER|RENAME|TRUNCATE(?! \()|GRANT|REVOKE|FLUSH|(UN)?INSTALL|(ANALYZE|OPTIMIZE|REPAIR|CHECK)( \w+)? (TABLES?|VIEW)|(CACHE|LOAD) INDEX|(RESET|START|STOP|CHANGE) (MASTER|SLAVE|REPLICA\w*|BINARY|QUERY)|(?<=(;|BEGIN|THEN|ELSE) )SET PASSWORD) /,
};

/** @throws Error with the cause and the fix */
export async function checkProcedures({ session, statements, refuse }: Subject): Promise<void> {
  const called = new Map<string, readonly [name: string, schema: string | null]>();
  const note = (terms: Terms, schema: string | null): void => {
    for (const { path } of terms.filter((_, at) => terms[at - 1]?.word === 'CALL')) {
      const place = [path.at(-1) ?? '', path.at(-2) ?? schema] as const;
      called.set(place.join(), place);
    }
  };
  for (const { verb, terms } of statements) if (verb === 'CALL') note(terms, null);
  for (const [name, schema] of called.values()) {
    if (called.size > PROCEDURES_MAX) throw new Error(`the job calls more than ${PROCEDURES_MAX} procedures`);
    const { rows } = await ask(session, BODIES[session.dialect], [name, schema]);
    const bodies = rows.map(({ body }) => readable(session, body ?? ''));
    if (session.dialect === 'mysql' && !bodies[0]?.length) {
      throw new Error(
        `this user sees no text of a procedure ${name}, so it may commit; check its name, connect as its definer, or write its statements as "statement"`,
      );
    }
    for (const terms of bodies) {
      const words = terms.map(({ word }) => (/^['$]/.test(word) ? "'" : word));
      const ending = ENDING[session.dialect].exec(` ${words.join(' ')} `)?.[1];
      if (ending !== undefined) {
        throw new Error(
          `the procedure ${name} has ${ending}, which can end the transaction that records the progress; remove it, since the job commits each batch`,
        );
      }
      const swallowed = swallowedTimeout(`the procedure ${name}`, terms);
      if (swallowed !== null) refuse('range', swallowed);
      note(terms, rows[0]?.['place'] ?? null);
    }
  }
}
