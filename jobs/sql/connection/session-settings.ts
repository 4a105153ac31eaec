/**
 * The field `session` of the metadata: settings of the server that the user adds to those of the database.
 */

import type { Dialect } from '../syntax/syntax.ts';
import type { ConnectionMetadata } from './fields.ts';

export interface Setting {
  /** In lower case, and safe as a part of SQL. */
  readonly name: string;
  readonly value: string | number | boolean;
}

const NAME = /^[a-z_][a-z\d_]*(\.[a-z_][a-z\d_]*)*$/;

/** What the job sets itself, and what to use in its place. */
const RESERVED: readonly (readonly [names: RegExp, advice: string])[] = [
  [/^(lock_timeout|(innodb_)?lock_wait_timeout)$/, 'use "lockSeconds"'],
  [/^(statement_timeout|max_(statement|execution)_time)$/, 'it follows from "batchSeconds"'],
  [/^((idle_\w*)?transaction_(session_)?timeout|wait_timeout)$/, 'it limits how long rows stay locked'],
  [/^row_security$/, 'use "allow": ["row-security"]'],
  [/^(client_encoding|character_set_(client|connection|results))$/, 'texts travel in UTF-8'],
  [/^((default_)?transaction_isolation|tx_isolation|autocommit|completion_type)$/, 'its progress depends on it'],
  [/^(sql_select_limit|sql_notes|max_error_count)$/, 'it has to see all rows and warnings'],
];

/** `role` is last, because it may give up the right to set the others. @throws Error that names what is wrong */
export function readSessionSettings(
  session: NonNullable<ConnectionMetadata['session']>,
  dialect: Dialect,
): readonly Setting[] {
  const settings = Object.entries(session).map(([written, value]) => {
    const name = written.toLowerCase();
    if (!NAME.test(name)) {
      const example = dialect === 'postgres' ? '{"role": "owner", "search_path": "shop"}' : '{"time_zone": "+00:00"}';
      throw new Error(`session has ${JSON.stringify(written)}, which is not the name of a setting; write ${example}`);
    }
    const [, advice] = RESERVED.find(([names]) => names.test(name)) ?? [];
    if (advice !== undefined) throw new Error(`session has ${name}, which the job sets itself: ${advice}`);
    if (String(value).includes('\0')) throw new Error(`session has a NUL character in ${name}`);
    return { name, value };
  });
  return settings.toSorted((one, other) => Number(one.name === 'role') - Number(other.name === 'role'));
}
