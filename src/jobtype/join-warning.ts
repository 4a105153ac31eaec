/**
 * The warning about a column that has its integers in one type in the input, and in another in a broadcast table.
 *
 * Only the names of the columns are compared, so the code may never join by them. The warning is therefore a line of
 * the job's log, and leaves no doubt on the job.
 */

export interface JoinMismatch {
  readonly column: string;
  readonly table: string;
  readonly inputType: string;
  readonly tableType: string;
}

const LOGGED = /^warning: ".*" is a \w+ in the input and a \w+ in the table "/;

export function joinWarning({ column, table, inputType, tableType }: JoinMismatch): string {
  const types = `"${column}" is a ${inputType} in the input and a ${tableType} in the table "${table}"`;
  return `${types}, so a lookup by this column finds nothing unless the code converts it. Give both one type`;
}

/** @param line a line of a job's log */
export function isJoinWarning(line: string): boolean {
  return LOGGED.test(line);
}
