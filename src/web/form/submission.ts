/**
 * The form of a new job as a request and as a command. Empty fields are left out, so that the defaults of the cluster
 * apply.
 */

import { hasMaskedPassword } from '../../base/text/passwords.ts';
import { optionWords } from '../../base/text/shell.ts';
import type { Json } from '../../base/types.ts';
import type { CodeJson } from '../../protocol/api/code.ts';
import { defaultOptions } from '../../protocol/api/default-options.ts';
import { usesRange } from '../../protocol/api/program-placeholders.ts';
import { type Action, assignment } from '../data/actions.ts';
import { type Labels, labelsIn } from '../data/labels.ts';
import { hasInput, type JobForm, sentProgram, takesDefaults } from './job-form.ts';
import {
  integerIn,
  isBlank,
  isObject,
  type JsonObject,
  jsonIn,
  type Parsed,
  type SchemaField,
  valueIn,
} from './schema-fields.ts';

/** Why fields cannot be sent, by their key in the form, or as `metadata.NAME`. */
export type Problems = Map<string, string>;

export interface Submission {
  /** The request, without the fields that have a problem. */
  readonly request: Request;
  readonly problems: Problems;
}

interface Request {
  readonly name: string;
  readonly code: CodeJson | null;
  readonly title: string;
  readonly labels: Labels;
  readonly points: { readonly [name: string]: string | number };
  readonly metadata: JsonObject;
  readonly options: JsonObject;
}

const NO_ROW = 'Write {} where the row belongs, or set stdin. For one program per range, set perPoint to false.';
const MASKED = 'This has *** in place of a password. Write it again, or better {secret.NAME}.';

export function readForm(form: JobForm): Submission {
  const problems: Problems = new Map();
  const typed = metadataIn(form, problems);
  const points = pointsIn(form, problems);
  const labels = labelsIn(form.labels);
  if (labels === null) problems.set('labels', 'Write labels as key=value, separated by commas.');
  const options = {
    ...objectIn(form, form.otherOptions, (problem) => problems.set('otherOptions', problem)),
    ...Object.fromEntries(
      Object.entries(form.options).flatMap(([name, text]) =>
        text.trim() === '' ? [] : [[name, integerIn(text) ?? text.trim()]],
      ),
    ),
  };
  const { type, code } = form;
  const request = {
    name: type.name,
    code,
    title: form.title.trim(),
    labels: labels ?? {},
    points,
    metadata: typed,
    options,
  };
  return { request: type.name === 'exec' && form.json === null ? asProgram(request, problems) : request, problems };
}

/** Returns the fields of the form. That of a program's stdout names its default, which depends on the other fields. */
export function fieldsWithDefaults(form: JobForm): readonly SchemaField[] {
  if (form.type.name !== 'exec') return form.fields;
  // An empty command counts as a script, as most become one.
  const { stdout: _, ...typed } = { command: '', stdout: null, ...metadataIn(form, new Map()) };
  const placeholder = `default: ${sentProgram(typed, 0)['stdout'] ?? 'log'}`;
  return form.fields.map((field) => (field.name === 'stdout' ? { ...field, placeholder } : field));
}

function asProgram(request: Request, problems: Problems): Request {
  const { points, metadata: typed } = request;
  const metadata = sentProgram(typed, 'input' in points ? 0 : Number(points['start'] ?? 0));
  const { command, perPoint, stdin, stays } = metadata;
  const hasWork = (perPoint ?? stdin ?? stays) !== undefined || usesRange([command].flat().map(String));
  if ('input' in points && command !== undefined && !hasWork) problems.set('metadata.command', NO_ROW);
  if (metadata['numberedFrom'] !== undefined && 'points' in points && !('input' in points))
    problems.set('metadata.command', '{#} cannot count a list of points. Write {point}.');
  const defaults = takesDefaults(typed)
    ? defaultOptions({ name: 'exec', metadata, options: request.options }, null)
    : {};
  return { ...request, metadata, options: { ...defaults, ...request.options } };
}

function metadataIn(form: JobForm, problems: Problems): JsonObject {
  const { fields, texts, json } = form;
  if (json !== null) return objectIn(form, json, (problem) => problems.set('json', problem));
  const entries: [string, Json][] = [];
  for (const field of fields) {
    const { name, isRequired } = field;
    const text = Object.hasOwn(texts, name) ? (texts[name] ?? '') : '';
    if (isBlank(field, text) && !isRequired) continue;
    const parsed: Parsed = isBlank(field, text) ? { problem: 'This is required.' } : valueIn(field, text);
    if ('problem' in parsed) problems.set(`metadata.${name}`, parsed.problem);
    else if (hasMask(form, { [name]: parsed.value })) problems.set(`metadata.${name}`, MASKED);
    else entries.push([name, parsed.value]);
  }
  return Object.fromEntries(entries);
}

/**
 * Detects a masked password. In a form with masked values any `***` counts, since some masks, such as that of
 * `mysql -pPASSWORD`, also hide the text that marked it as a password.
 */
function hasMask({ isMasked }: JobForm, value: JsonObject): boolean {
  return isMasked ? JSON.stringify(value).includes('***') : hasMaskedPassword(value);
}

function objectIn(form: JobForm, text: string, refuse: (problem: string) => void): JsonObject {
  const parsed: Parsed = text.trim() === '' ? { value: {} } : jsonIn(text);
  if ('problem' in parsed) refuse(parsed.problem);
  else if (!isObject(parsed.value)) refuse('This is not a JSON object.');
  else if (hasMask(form, parsed.value)) refuse(MASKED);
  else return parsed.value;
  return {};
}

function pointsIn(form: JobForm, problems: Problems): Request['points'] {
  const { source, input } = form;
  const points = form.points.trim();
  const hasRange = `${form.start}${form.end}`.trim() !== '';
  if (source === 'range') return rangeIn(form, problems);
  if (source === 'input' && form.isStream) return { input, ...fromIn(form, problems) };
  if (source === '') problems.set('source', 'Choose the points.');
  if (source === 'list' && points === '') problems.set('points', 'This is required.');
  const usesList = source === 'list' || hasInput(form);
  if (usesList && points.includes('…')) problems.set('points', 'The list of the earlier job is cut off. Complete it.');
  if (!hasInput(form)) return source === 'list' ? { points } : {};
  if (input === '')
    problems.set('input', source === 'upload' ? 'Choose a file, and wait for its upload.' : 'Choose one.');
  if (points !== '' && hasRange) problems.set('points', 'Give a list or a range, not both.');
  return { input, ...(points !== '' ? { points } : hasRange ? rangeIn(form, problems) : {}) };
}

function fromIn({ start }: JobForm, problems: Problems): Request['points'] {
  const word = start.trim().toLowerCase();
  if (word === '') return {};
  if (word === 'first' || word === 'end') return { from: word };
  const row = integerIn(word);
  if (row !== null && row >= 0) return { from: row };
  problems.set('start', 'Write the number of a row, first or end.');
  return {};
}

function rangeIn(form: JobForm, problems: Problems): Request['points'] {
  const [start, end] = (['start', 'end'] as const).map((name) => {
    const point = integerIn(form[name]);
    if (point === null) problems.set(name, form[name].trim() === '' ? 'This is required.' : 'This is not an integer.');
    return point;
  });
  if (typeof start !== 'number' || typeof end !== 'number') return {};
  if (start >= end) problems.set('end', 'The end must be above the start.');
  return { start, end };
}

/** @param id makes a repeated request yield the same job */
export function submitAction(request: Request, id: string, { dryRun = false } = {}): Action {
  const { name, code, title, labels, points, metadata } = request;
  const options = { ...request.options, ...(dryRun && { dryRun }) };
  const { command, ...others } = metadata;
  const program = name === 'exec' && Array.isArray(command) ? command.map(String) : null;
  const rest = program === null ? metadata : others;
  const unlessEmpty = (key: string, value: object): object => (Object.keys(value).length === 0 ? {} : { [key]: value });
  return {
    label: dryRun ? 'Dry run' : 'Submit',
    method: 'POST',
    path: 'v1/jobs',
    body: {
      id,
      name,
      ...(code !== null && { code: { version: code.version } }),
      ...(title === '' ? {} : { title }),
      ...unlessEmpty('labels', labels),
      ...points,
      metadata,
      ...unlessEmpty('options', options),
    },
    command: [
      ...['job', 'submit', ...typeWords(request)],
      ...Object.entries(points).flatMap(([key, value]) => optionWords(key, String(value))),
      ...(title === '' ? [] : optionWords('title', title)),
      ...Object.entries(labels).flatMap(([key, value]) => ['--label', `${key}=${value}`]),
      ...Object.entries(request.options).flatMap(([key, value]) => ['--option', assignment(key, value)]),
      ...(dryRun ? ['--dry-run'] : []),
      ...(Object.keys(rest).length === 0 ? [] : ['--metadata', JSON.stringify(rest)]),
      ...(program === null ? [] : ['--', ...program]),
    ],
    need: 'submit',
  };
}

/** Returns the CLI words for the job type. Unlike the page, the command sends the files now in its folder. */
function typeWords({ name, code }: Request): readonly string[] {
  if (code === null) return [name];
  return code.kind === 'files' ? [name, ...optionWords('code', code.label)] : [`./${code.label}`];
}

/** UUIDv4. `crypto.randomUUID` exists only for pages with https. */
export function drawId(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  bytes[6] = (bytes[6]! & 0x0f) | 0x40;
  bytes[8] = (bytes[8]! & 0x3f) | 0x80;
  const hex = Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, '$1-$2-$3-$4-$5');
}
