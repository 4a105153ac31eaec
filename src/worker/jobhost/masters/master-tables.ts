/**
 * Calls the `broadcastTables` of a Master, in a job host or in a test, and validates what it returns.
 */
import { PolarisError } from '../../../base/errors.ts';
import type { BroadcastingJob, BroadcastTables, Master } from '../../../jobtype/master.ts';
import { BROADCAST_TABLES_MAX } from '../../../state/model/broadcast-tables.ts';
import { isDatasetName } from '../../../state/model/dataset-registry.ts';

/** Advice for a table source that names no dataset, and that may be meant as a file path. */
export const FILE_ADVICE =
  'To send a file, put it into the folder of the job type, read it with ' +
  "`readFileSync(new URL('FILE', import.meta.url), 'utf8')`, and return its rows";

/**
 * Converts each table of the Master, one after the other.
 * @throws PolarisError BAD_PLAN, the errors of `convert` with the name of the table, and what the Master throws
 */
export async function mapTables<T>(
  master: Master,
  job: BroadcastingJob,
  convert: (name: string, source: BroadcastTables[string], index: number) => Promise<T>,
): Promise<T[]> {
  const converted: T[] = [];
  for (const [name, source] of entriesOf(await master.broadcastTables?.(job))) {
    try {
      converted.push(await convert(name, source, converted.length));
    } catch (thrown) {
      if (!(thrown instanceof PolarisError)) throw thrown;
      throw new PolarisError(thrown.code, `the table "${name}" of broadcastTables(): ${thrown.detail}`);
    }
  }
  return converted;
}

function entriesOf(tables: BroadcastTables | undefined): [string, BroadcastTables[string]][] {
  const invalid = (reason: string) => new PolarisError('BAD_PLAN', `broadcastTables() ${reason}`);
  if (typeof tables !== 'object' || tables === null || isIterable(tables))
    throw invalid("must return an object such as { prices: rows } or { prices: 'a-dataset' }");
  const entries = Object.entries(tables);
  if (entries.length > BROADCAST_TABLES_MAX)
    throw invalid(`returned ${entries.length} tables, and a job may have ${BROADCAST_TABLES_MAX}`);
  for (const [name, source] of entries) {
    if (!isDatasetName(name)) throw invalid(`must name its tables like datasets, and not ${JSON.stringify(name)}`);
    if (typeof source === 'string' && !isDatasetName(source))
      throw invalid(`returned a text for "${name}" that is not the name of a dataset. ${FILE_ADVICE}`);
    if (source instanceof Promise) throw invalid(`returned a promise for "${name}": await it`);
    if (Array.isArray(source) && source.some((row) => typeof row !== 'object'))
      throw invalid(`returned plain values for "${name}". Make rows of them with \`.map((value) => ({ value }))\``);
    if (source instanceof Map) throw invalid(`returned a Map for "${name}". ${lookupAdvice(name, '[...map]')}`);
    if (typeof source === 'object' && source !== null && !isIterable(source))
      throw invalid(`returned a single object for "${name}". ${lookupAdvice(name, 'Object.entries(object)')}`);
  }
  return entries;
}

function isIterable(value: object): boolean {
  return Symbol.iterator in value || Symbol.asyncIterator in value;
}

function lookupAdvice(name: string, entries: string): string {
  return (
    `Return a list of rows, such as \`${entries}.map(([key, value]) => ({ key, value }))\`. ` +
    `A task finds a row with \`(await task.lookup('${name}', 'key')).get(key)\``
  );
}
