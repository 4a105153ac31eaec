/**
 * The form of a new job: empty, or filled from an earlier job.
 *
 * Invariant: a form begins with no value that a user has not chosen. Where a job does not tell whether its range was
 * chosen or planned, the form asks: either guess would change other rows than the user meant.
 */

import type { Json } from '../../base/types.ts';
import type { CodeJson } from '../../protocol/api/code.ts';
import { plannedRowsName } from '../../protocol/api/input-files.ts';
import type { JobTypeJson } from '../../protocol/api/job-types.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { hasNumber, usesPoint } from '../../protocol/api/program-placeholders.ts';
import { labelsText } from '../data/labels.ts';
import {
  fieldsOf,
  isObject,
  type JsonObject,
  plainText,
  readOnlyNames,
  type SchemaField,
  textOf,
} from './schema-fields.ts';

export type Texts = { readonly [name: string]: string };

/** Where the points come from; empty until the user has chosen. */
export type PointSource = '' | 'plan' | 'range' | 'list' | 'input' | 'upload' | 'earlier';

export interface JobForm {
  readonly type: JobTypeJson;
  /** The sent code of the earlier job, which the cluster still has. */
  readonly code: CodeJson | null;
  readonly fields: readonly SchemaField[];
  /** The typed text of each field, by name. */
  readonly texts: Texts;
  /** The whole metadata as JSON, which replaces the fields; null while the fields are in use. */
  readonly json: string | null;
  readonly source: PointSource;
  /** Name of the dataset or stream. An upload and the rows of the earlier job are stored as one. */
  readonly input: string;
  /** A job over a stream has `start` alone: a row, `first` or `end`. */
  readonly isStream: boolean;
  readonly start: string;
  readonly end: string;
  /** Such as `1,5,9:100`. */
  readonly points: string;
  readonly title: string;
  /** `team=growth, kind=backfill` */
  readonly labels: string;
  /** The typed text of each option in OPTION_NAMES. */
  readonly options: Texts;
  /** All other options, as JSON. */
  readonly otherOptions: string;
  /** Whether the form was filled from a response in which any `***` may stand for a password. */
  readonly isMasked: boolean;
}

/** Job options that have a field. */
export const OPTION_NAMES = [
  'parallel',
  'pointsPerSecond',
  'maxConcurrency',
  'taskSize',
  'maxAttempts',
  'taskTimeoutMs',
  'tolerate',
  'pauseAfter',
  'delivery',
] as const;

/**
 * The defaults that are not null. Importing `fillOptions` would triple the size of the page, so they are copied here
 * and a test compares them.
 */
export const OPTION_DEFAULTS = {
  delivery: 'at-least-once',
  commitEvery: 100,
  commitIntervalMs: 200,
  maxAttempts: 3,
  priority: 0,
  weight: 1,
  tolerate: 1_000,
  onDoneFormat: 'json',
  dryRun: false,
  requires: [],
  skipFailed: false,
  limits: [],
} as const;

/** These options are not copied from a previous job, since they concern one submit rather than the work. */
const UNCOPIED_OPTIONS: readonly string[] = ['dryRun', 'at', 'after'];

export function emptyForm(type: JobTypeJson): JobForm {
  const fields = typeFields(type, {});
  return {
    type,
    code: null,
    fields,
    texts: {},
    json: fields.length === 0 ? '' : null,
    source: type.plans ? 'plan' : 'range',
    input: '',
    isStream: false,
    start: '',
    end: '',
    points: '',
    title: '',
    labels: '',
    options: {},
    otherOptions: '',
    isMasked: false,
  };
}

/**
 * Switches the job type. This resets the metadata, range and delivery, which mean something else to another type. The
 * chosen input rows stay.
 */
export function withType(form: JobForm, type: JobTypeJson): JobForm {
  const { title, labels, source, input, isStream, start, end, points, options, otherOptions, isMasked } = form;
  const rows = input !== '' && hasInput(form) ? { source, input, isStream, start, end, points } : {};
  return { ...emptyForm(type), ...rows, title, labels, options: { ...options, delivery: '' }, otherOptions, isMasked };
}

export function hasInput({ source }: Pick<JobForm, 'source'>): boolean {
  return source === 'input' || source === 'upload' || source === 'earlier';
}

/** Replaces the description of the schema, whose default is not always that of the form. */
const STDOUT_HINT =
  "With log, it is the job's output; with bytes, its result; with jsonl, one row of the result per line.";

function typeFields({ name, metadataSchema }: JobTypeJson, metadata: JsonObject): readonly SchemaField[] {
  const fields = fieldsOf(metadataSchema, metadata);
  if (name !== 'exec') return fields;
  return fields.map((field) => {
    if (field.name === 'stdout') return { ...field, isCommon: true, description: STDOUT_HINT };
    if (field.name !== 'command') return { ...field, isCommon: false };
    const description =
      'A script for sh. With {start} and {end} it runs once per task; with {}, {row.COLUMN} or {point} once per point.';
    return { ...field, control: 'text', description, placeholder: 'e.g. ./reindex.sh --from={start} --to={end}' };
  });
}

/** Fills the fields of the form with this metadata. */
export function withMetadata(form: JobForm, given: JsonObject): JobForm {
  const planned = readOnlyNames(form.type.metadataSchema);
  const own = Object.fromEntries(Object.entries(given).filter(([name]) => !planned.includes(name)));
  const metadata = form.type.name === 'exec' ? typedProgram(own) : own;
  const fields = typeFields(form.type, metadata);
  if (fields.length === 0) return { ...form, json: JSON.stringify(own, null, 2) };
  const filled = fields.filter(({ name }) => Object.hasOwn(metadata, name));
  const texts = Object.fromEntries(filled.map((field) => [field.name, textOf(field, metadata[field.name] ?? null)]));
  return { ...form, fields, texts, json: null };
}

/**
 * The metadata of `exec` for what was typed: a text is a script, and a placeholder of a point means one program per
 * point. Unless the user has decided one of these, such a command also gets the other defaults of `job submit`.
 *
 * @param firstPoint the point for which `{#}` is 1
 */
export function sentProgram(typed: JsonObject, firstPoint: number): JsonObject {
  const { command } = typed;
  const isPerPoint = typed['perPoint'] ?? hasPoint(command);
  const inferred = {
    ...(typeof command === 'string' && { shell: true }),
    ...(isPerPoint === true && { perPoint: true }),
  };
  if (!takesDefaults(typed)) return { ...inferred, ...typed };
  const isNumbered = hasNumber(JSON.stringify([command, typed['env'], typed['tag']]));
  return { stdout: 'bytes', ...inferred, ...(isNumbered && { numberedFrom: firstPoint }), ...typed };
}

export function takesDefaults({ command, perPoint, shell, stays }: JsonObject): boolean {
  if (perPoint !== undefined || shell !== undefined || stays === true) return false;
  return typeof command === 'string' || hasPoint(command);
}

/** The inverse of `sentProgram`. A job that passed `{}` through, as in `find -exec rm {} +`, must still do so. */
function typedProgram(sent: JsonObject): JsonObject {
  const { command } = sent;
  return {
    ...(hasPoint(command) && { perPoint: false }),
    ...(typeof command === 'string' && { shell: false }),
    ...sent,
  };
}

function hasPoint(command: Json | undefined): boolean {
  const words = [command ?? []].flat().map(String);
  return usesPoint(words) || hasNumber(words.join(' '));
}

/** @param inputName the name under which the rows of the job will be stored again */
export function formOfJob(job: JobJson, type: JobTypeJson, inputName: string): JobForm {
  return {
    ...withMetadata(emptyForm(type), metadataOfJob(job, type)),
    ...pointsOfJob(job, type, inputName),
    ...optionsOfJob(job, type),
    code: job.code ?? null,
    title: job.title ?? '',
    labels: labelsText(job.labels),
  };
}

/** What `formOfJob` leaves out and a user may miss, as a sentence; empty if there is nothing. */
export function uncopiedText({ options: { at, after } }: JobJson): string {
  const waits = [...(at === null ? [] : ['its start time']), ...(after === null ? [] : [`job ${after.slice(0, 8)}`])];
  return waits.length === 0 ? '' : `That job waited for ${waits.join(' and for ')}; this one does not.`;
}

/** Returns the job's metadata without what a plan has added, and with what `job set` has changed. */
function metadataOfJob({ metadata, submittedMetadata = metadata }: JobJson, { settable }: JobTypeJson): JsonObject {
  if (!isObject(metadata) || !isObject(submittedMetadata)) return {};
  return Object.fromEntries([
    ...Object.entries(submittedMetadata).filter(([name]) => !settable.includes(name)),
    ...Object.entries(metadata).filter(([name]) => settable.includes(name)),
  ]);
}

function pointsOfJob(job: JobJson, type: JobTypeJson, inputName: string): Partial<JobForm> {
  const { start, end, input, stream, points } = job;
  if (stream !== undefined) return { source: 'input', input: stream.name, isStream: true, start: String(start) };
  if (wasPlanned(job, type)) return { source: 'plan' };
  const list = points === undefined ? null : { points };
  const range = { start: String(start), end: String(end) };
  if (input === null)
    return list === null ? { source: type.plans ? '' : 'range', ...range } : { source: 'list', ...list };
  const isWhole = start === 0 && end === input.handle.rows;
  return { source: type.plans ? '' : 'earlier', input: inputName, ...(list ?? (isWhole ? {} : range)) };
}

/** Whether the job's points were planned. Returns false if the job does not show that. */
function wasPlanned({ id, awaitsPlan, input, metadata, submittedMetadata }: JobJson, type: JobTypeJson): boolean {
  if (awaitsPlan === true || input?.dataset === plannedRowsName(id)) return true;
  if (!isObject(metadata) || !isObject(submittedMetadata)) return false;
  return readOnlyNames(type.metadataSchema).some((name) => name in metadata && !(name in submittedMetadata));
}

/** Returns the options that differ from the defaults, with the current values of the job's controls. */
function optionsOfJob(job: JobJson, type: JobTypeJson): Pick<JobForm, 'options' | 'otherOptions'> {
  const [delivery = OPTION_DEFAULTS.delivery] = type.deliveries.length === 1 ? type.deliveries : [];
  const defaults: { readonly [name: string]: unknown } = {
    ...OPTION_DEFAULTS,
    delivery,
    commitEvery: type.commitEvery ?? OPTION_DEFAULTS.commitEvery,
  };
  const chosen = Object.entries({ ...job.options, ...job.controls } as unknown as JsonObject).filter(
    ([name, value]) =>
      !UNCOPIED_OPTIONS.includes(name) && JSON.stringify(value) !== JSON.stringify(defaults[name] ?? null),
  );
  const hasField = ([name]: readonly [string, Json]): boolean => OPTION_NAMES.some((known) => known === name);
  const others = chosen.filter((option) => !hasField(option));
  return {
    options: Object.fromEntries(chosen.filter(hasField).map(([name, value]) => [name, plainText(value)])),
    otherOptions: others.length === 0 ? '' : JSON.stringify(Object.fromEntries(others), null, 2),
  };
}
