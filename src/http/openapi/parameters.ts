/**
 * Parameters of the path, the query and the headers, as OpenAPI describes them.
 */
import type { z } from 'zod';
import { must } from '../../base/assert.ts';
import { accepted, exact, type Schema } from './schema.ts';

/** Descriptions by parameter name, since a parameter has the same meaning in all routes. */
const MEANINGS: { readonly [name: string]: string } = {
  action: 'Such as `job cancel`, or the first word alone.',
  after: '`next` of the previous page.',
  buckets: 'Maximum number of parts of equal size.',
  consistency:
    '`linearizable`: at least as new as everything acknowledged before the request. `local`: what this node has.',
  end: 'Exclusive.',
  epoch: 'Of the lease, as in the answer to the claim.',
  failed: 'Only the output of failed attempts.',
  follow: 'Streams until the job ends, or the stream is sealed.',
  force: 'Also if other nodes still copy data from this member.',
  format: 'Takes precedence over `Accept`.',
  from: 'First point of a task, by default its cursor; of a stream a row, `first` or `end`.',
  hash: 'Of a blob that the backup names.',
  id: 'The id of a job may be shortened while it is unambiguous.',
  input: 'Begins each row with the columns of the input row that it was made of.',
  job: 'Only this job.',
  key: 'Name of the schedule.',
  label: '`key=value`; may be given several times.',
  limit: 'Maximum number of items on the page.',
  name: 'Exact name.',
  partial: 'Returns the rows that exist, even if the result is incomplete.',
  numbered: 'With partitions: adds the columns `partition` and `row`.',
  object: 'What was changed, as the audit log names it.',
  of: '`checkpoint`: the rows of the last checkpoint of a pipeline, from 0, in place of the input.',
  table: 'The name of a table that the Master of the job has sent: its rows, from 0, in place of the input.',
  pinned: 'Whether the dataset stays beyond its time to live.',
  range: '`START:END`, the end exclusive.',
  reader: 'Name of a reader, which begins where it has committed.',
  search: 'Words that are in the id, the job type, the title or a label.',
  notices: 'With `undelivered`: only jobs whose webhook or Master has yet to accept a notice.',
  since: 'Not before this time; for events: after this index of the log.',
  start: 'Where it begins.',
  state: 'One state, or several with commas.',
  tail: 'Only the last lines.',
  to: 'Exclusive; by default the end of the task.',
  token: 'Name or id of an access token.',
  topic: 'One topic, or several with commas.',
  ttlMs: 'Time to live; unlimited by default.',
  asWritten: 'Whether a column of CSV or JSON is text unless its type keeps the spelling of every value.',
  types: 'Column types for formats that have none: `zip:utf8,amount:decimal(12,2),day:date`.',
  header: 'Whether the first row of CSV has the column names. By default it has, and is refused if it looks like data.',
  detect: '`all` also finds dates, timestamps, formatted numbers and missing values in CSV.',
  dateOrder: 'Order of day, month and year in dates such as `01/02/2026`.',
  decimalMark: 'Decimal mark of numbers such as `1,200`.',
  sheet: 'The sheet of a workbook.',
  skipRows: 'Lines of CSV, or rows of a sheet, that stand above the table.',
  emptyLines: 'Whether each empty line is a row with empty cells. By default it is left out.',
  quotes: 'Whether `"` encloses cells of CSV. By default it does, and TSV in which it seems to join rows is refused.',
  until: 'Before this.',
  verbose: 'Lists all checks.',
  version: 'SHA-256 of the archive of the code.',
};

export const HEADERS = {
  'Idempotency-Key': 'The job gets its id from this key, so the request may be repeated.',
  'If-Match': 'ETag of the version that this request replaces; 412 if the dataset has another.',
  'If-None-Match': '`*`: only if there is no dataset with this name. For a read, the ETag that the client has.',
  'polaris-inline': 'With `true`, the ticket may contain a small output, which its report then commits.',
  'polaris-origins': 'Which points made the rows: `GAP:POINTS:ROWS[*TIMES]`, with spaces between.',
  'polaris-producer': 'Name of the client that appends, for appends that may be repeated.',
  'polaris-sequence': '1 for the first append of a producer, then one more for each.',
  'polaris-spellings': 'For one CSV in several appends: `none`, then `spellings` of the previous answer.',
  'polaris-start': 'With partitions: the first row to read of each, with commas.',
  'polaris-stream': 'As in the answer to a read; 404 if that stream was removed or restored from a backup.',
  'polaris-wait-ms': 'Holds the answer until the job ends, for this time and a second at most.',
  'Last-Event-ID': '`id` of the last event that the client has.',
  traceparent: 'W3C Trace Context of the submit, which job code gets.',
} as const;

export type Header = keyof typeof HEADERS;

/** The `namespace` parameter, which every route that needs a token accepts. */
export const NAMESPACE: Schema = {
  name: 'namespace',
  in: 'query',
  description: 'By default that of the access token. Only an administrator chooses another; `*` is all, for reads.',
  schema: { type: 'string' },
};

export function headerParameter(name: Header): Schema {
  return { name, in: 'header', description: HEADERS[name], schema: { type: 'string' } };
}

/** Describes the parameters in a path such as `/v1/jobs/:id`. */
export function pathParameters(url: string): readonly Schema[] {
  return [...url.matchAll(/:(\w+)/g)].map(([, name = '']) => {
    const schema = { type: name === 'epoch' ? 'integer' : 'string' };
    return { name, in: 'path', required: true, description: meaningOf(name), schema };
  });
}

export function queryParameters(query: z.ZodObject): readonly Schema[] {
  const { properties = {}, required = [] } = accepted(query) as {
    readonly properties?: { readonly [name: string]: Schema };
    readonly required?: readonly string[];
  };
  return Object.entries(properties).map(([name, schema]) => ({
    name,
    in: 'query',
    ...(required.includes(name) && { required: true }),
    description: schema['description'] ?? meaningOf(name),
    schema: exact(valueSchema(schema), name),
  }));
}

function meaningOf(name: string): string {
  return must(MEANINGS[name], `src/http/openapi/parameters.ts says what "${name}" means`);
}

/** Query values are always strings. Returns the schema of the value that the string stands for, such as an integer. */
function valueSchema(schema: Schema): Schema {
  const { anyOf, enum: words, pattern } = schema as { anyOf?: Schema[]; enum?: readonly string[]; pattern?: string };
  // A parameter that takes one value or a list is described as a list.
  const list = anyOf?.find(({ type }) => type === 'array');
  if (list !== undefined) return list;
  if (words?.every((word) => ['true', 'false', ''].includes(word))) return { type: 'boolean' };
  return pattern !== undefined && /^\^(-\?)?(\[1-9\])?(\\d|\[0-9\])(\{\d+,\d+\})?\$$/.test(pattern)
    ? { type: 'integer' }
    : schema;
}
