/**
 * Finds the job type among the exports of an `index.js`, and describes it.
 *
 * Classes are recognized by their methods and not with `instanceof`, because a folder of job types may resolve another
 * copy of this package, or none.
 */

import { createHash } from 'node:crypto';
import { pathToFileURL } from 'node:url';
import { isFields } from '../base/collections/object-kinds.ts';
import { errorText } from '../base/errors.ts';
import { COMMIT_EVERY_MAX, METADATA_BYTES_MAX, NAME_LENGTH_MAX } from '../base/limits.ts';
import type { JsonFields } from '../base/types.ts';
import { codeHasPlainValues, type OfEdition } from '../state/model/edition.ts';
import type { DeliveriesWhen, JobTypeInfo, JsonSchema } from '../state/model/job-type.ts';
import { DELIVERIES, type Delivery } from '../state/model/job-types.ts';
import { declaresPlainValues } from '../state/model/upgrade/former-values.ts';
import type { Client, CommonTask } from './client.ts';
import { concurrencyOf } from './each-declaration.ts';
import { type Exports, ignoredMaster, ignoredMethod, methodsText, missingClient } from './export-mistakes.ts';
import { groupingOf } from './grouping.ts';
import { type Master, TAKES_BATCHES } from './master.ts';
import { ignoredTimeout } from './master-timeout.ts';
import { InputRows, KEYED_COMMIT_EVERY, type PartitionType, partitionTypeOf } from './partition-type.ts';
import { routingFingerprint } from './routing-fingerprint.ts';

/** What Polaris guarantees for any job code. */
const DELIVERIES_DEFAULT: readonly Delivery[] = ['at-least-once', 'at-most-once'];

/** The limit on settable fields, since an error message lists all of them. */
const SETTABLE_MAX = 64;

/**
 * How tasks are run: `client` in a worker thread, point by point; `pipeline` in a worker thread, the whole range as a
 * unit; `program` as a process, with the command from the job's metadata.
 */
export type JobTypeKind = 'client' | 'pipeline' | 'program';

export type MasterClass = new () => Master;

const MASTER_METHODS = ['preflight', 'plan', 'placePause', 'collect', 'onProgress', 'onComplete', 'broadcastTables'];
/** Polaris also calls these methods, which do not make a class a Master. */
const MASTER_FURTHER_METHODS = ['state', 'restore', 'finish', 'validate'];
/** The description of a type says whether its Master has these methods. */
const MASTER_DESCRIBED_METHODS = ['preflight', 'plan', 'collect', 'inspectSink', 'broadcastTables'];
/**
 * The methods that identify a Master even if it also has a `work` method, which may use helpers named `plan` or
 * `collect`.
 */
const MASTER_ONLY_METHODS = ['onProgress', 'onComplete'];

/** Static properties of a job type, not validated yet. */
type Declared = { readonly [Name in Exclude<keyof typeof Client, 'prototype'>]?: unknown };

export type ClientClass = (new () => Client<JsonFields, CommonTask>) & Declared;

export type ExportedType = {
  readonly declared: Declared;
  /** Null when the module exports none. */
  readonly master: MasterClass | null;
  readonly partition: PartitionType | null;
} & ({ readonly kind: 'client' | 'pipeline'; readonly type: ClientClass } | { readonly kind: 'program' });

/** What a node knows of a job type without running its code, apart from name and hash. */
export interface Description extends Required<Omit<JobTypeInfo, SetByNode | Optional>>, Pick<JobTypeInfo, Optional> {
  readonly kind: JobTypeKind;
}

type SetByNode = 'name' | 'hash' | 'exposure' | 'warning' | 'isBundled' | 'isPipeline';
type Optional =
  | 'isUnordered'
  | 'isStateless'
  | 'broadcasts'
  | 'arrowValues'
  | 'plainValues'
  | 'concurrency'
  | 'routing'
  | 'keyHash';

/**
 * A module exports one class with a `work` method, or one object with `kind: 'program'`, at most one Master, and at
 * most one Partition. With a Partition, the first may be missing.
 *
 * @throws Error when it exports none or several of the first, or several Masters.
 */
export function exportedType(module: Exports): ExportedType {
  const found = new Set(Object.values(module).filter((value) => isClient(value) || isProgram(value)));
  const partition = partitionTypeOf(module);
  if (found.size === 0 && partition === null) {
    throw new Error(missingClient(module));
  }
  if (found.size > 1) {
    throw new Error(
      `it exports ${found.size} classes with a work() method, ${namesOf(found)}: keep one in this folder`,
    );
  }
  const masters = new Set(Object.values(module).filter(isMaster));
  if (masters.size > 1) {
    throw new Error(`it exports ${masters.size} Masters, ${namesOf(masters)}: keep one in this folder`);
  }
  const [type] = found;
  const [master = null] = masters;
  if (isMaster(type))
    throw new Error('it exports one class with the methods of a Client and of a Master: make them two classes');
  if (partition !== null && isProgram(type))
    throw new Error('it exports a Partition and a program, which emits no rows');
  if (partition !== null && hasMethod(master, 'collect')) {
    throw new Error('it exports a Partition and a Master with collect(): emitted rows can go to one of them');
  }
  if (type === undefined) return { kind: 'client', declared: partition!.type, master, partition, type: InputRows };
  if (isProgram(type)) return { kind: 'program', declared: type, master, partition };
  const isPipeline = 'kind' in type && type.kind === 'pipeline';
  return { kind: isPipeline ? 'pipeline' : 'client', declared: type, master, partition, type };
}

export function hasCollect({ master }: Pick<ExportedType, 'master'>): boolean {
  return hasMethod(master, 'collect');
}

/** Returns true if the Master gets plain values. One that `windows` has built needs batches. */
export function hasPlainMaster(
  { declared, master }: Pick<ExportedType, 'declared' | 'master'>,
  job: OfEdition,
): boolean {
  return codeHasPlainValues(declared, job) && master !== null && !(TAKES_BATCHES in master);
}

function namesOf(exported: ReadonlySet<unknown>): string {
  return Array.from(exported, (value) => (typeof value === 'function' ? value.name : 'a program')).join(' and ');
}

function isClient(value: unknown): value is ClientClass {
  return typeof value === 'function' && hasMethod(value, 'work');
}

function isMaster(value: unknown): value is MasterClass {
  if (typeof value !== 'function') return false;
  const methods = isClient(value) ? MASTER_ONLY_METHODS : MASTER_METHODS;
  return [...methods, 'inspectSink'].some((method) => hasMethod(value, method));
}

function hasMethod(type: { readonly prototype: unknown } | null, method: string): boolean {
  return typeof (type?.prototype as Exports | undefined)?.[method] === 'function';
}

function isProgram(value: unknown): value is { readonly kind: 'program' } & Declared {
  return isFields(value) && value.kind === 'program';
}

/** Imports the module into this process. @throws Error with the reason when it is not a job type. */
export async function describeModule(module: string): Promise<Description> {
  return describeExports(await import(pathToFileURL(module).href));
}

/** A probable mistake in the exports of a valid job type; null without one. */
export function exportsWarning(module: Exports): string | null {
  const { master, partition } = exportedType(module);
  const identifying = [...MASTER_METHODS, 'inspectSink'];
  const methods = {
    identifying,
    all: [...identifying, ...MASTER_FURTHER_METHODS],
    described: MASTER_DESCRIBED_METHODS,
  };
  try {
    return master === null
      ? ignoredMaster(module, partition?.type, methods)
      : (ignoredMethod(master, methods) ?? ignoredTimeout(master));
  } catch {
    // An export may throw when it is inspected, which must not disable a type that loads.
    return null;
  }
}

/**
 * The description is a part of the version of sent code, so that of an unchanged job type must stay as it is: a
 * repeated command would otherwise take it for new code.
 *
 * @throws Error with the reason when these are not the exports of a job type.
 */
export function describeExports(module: Exports): Description {
  const { kind, declared, master, partition } = exportedType(module);
  const deliveries = deliveriesOf(declared.deliveries);
  const concurrency = kind === 'client' ? concurrencyOf(declared) : undefined;
  if (concurrency !== undefined && partition !== null)
    throw new Error('it declares static each and exports a Partition, which needs its rows in order');
  return {
    kind,
    metadataSchema: declared.metadata === undefined ? null : plainSchema('metadata', declared.metadata),
    deliveries,
    deliveriesWhen: deliveriesWhenOf(declared.deliveriesWhen, deliveries),
    commitEvery: commitEveryOf(declared.commitEvery) ?? (partition === null ? null : KEYED_COMMIT_EVERY),
    partitions: partition?.count ?? null,
    ...(partition !== null && {
      routing: routingFingerprint((key) => partition.partitionOf(key, {})),
      keyHash: createHash('sha256').update(partition.key).digest('hex'),
    }),
    dryRun: flagOf('dryRun', declared.dryRun),
    approval: flagOf('approval', declared.approval),
    // A Master that only reads sinks gets no notifications, so jobs without a fence never start it.
    overseen: MASTER_METHODS.some((method) => hasMethod(master, method)),
    inspectsSink: hasMethod(master, 'inspectSink'),
    plans: hasMethod(master, 'plan'),
    preflights: hasMethod(master, 'preflight'),
    settable: settableOf(declared.settable),
    ...(master === null ? { collects: null } : collectingOf(master)),
    ...(hasMethod(master, 'collect') && !hasMethod(master, 'state') && { isStateless: true }),
    ...(hasMethod(master, 'broadcastTables') && { broadcasts: true }),
    ...(flagOf('arrowValues', declared.arrowValues) && { arrowValues: true }),
    ...(declaresPlainValues(declared) && { plainValues: true }),
    ...(concurrency !== undefined && { concurrency }),
  };
}

function collectingOf(type: MasterClass): Pick<Description, 'collects' | 'isUnordered'> {
  if (!hasMethod(type, 'collect')) {
    if (hasMethod(type, 'finish')) throw new Error(`its Master has finish() and lacks collect(); ${methodsText(type)}`);
    return { collects: null };
  }
  if (groupingOf(type.prototype) !== undefined && (hasMethod(type, 'state') || hasMethod(type, 'restore')))
    throw new Error('its Master extends groupBy(), whose groups no state() can save: remove state() and restore()');
  if (hasMethod(type, 'state') !== hasMethod(type, 'restore')) {
    const [has, lacks] = hasMethod(type, 'state') ? ['state', 'restore'] : ['restore', 'state'];
    throw new Error(`its Master has collect() and lacks ${lacks}(), which belongs to ${has}(); ${methodsText(type)}`);
  }
  let ordered: unknown;
  try {
    ordered = new type().ordered;
  } catch (thrown) {
    throw new Error(`its Master cannot be constructed: ${errorText(thrown)}`);
  }
  if (ordered === true) return { collects: 'in-order' };
  if (ordered === false) return { collects: 'as-committed', isUnordered: true };
  if (ordered === undefined) return { collects: 'as-committed' };
  throw new Error('the property ordered of its Master must be true or false');
}

function deliveriesOf(declared: unknown): readonly Delivery[] {
  if (declared === undefined) return DELIVERIES_DEFAULT;
  const known = DELIVERIES.filter((delivery) => Array.isArray(declared) && declared.includes(delivery));
  if (Array.isArray(declared) && known.length > 0 && known.length === declared.length) return known;
  throw new Error(`static deliveries must list some of ${DELIVERIES.join(', ')}`);
}

function commitEveryOf(declared: unknown): number | null {
  if (declared === undefined) return null;
  if (typeof declared === 'number' && Number.isInteger(declared) && declared >= 1 && declared <= COMMIT_EVERY_MAX) {
    return declared;
  }
  throw new Error(`static commitEvery must be an integer from 1 to ${COMMIT_EVERY_MAX}`);
}

function settableOf(declared: unknown): readonly string[] {
  if (declared === undefined) return [];
  const isName = (field: unknown): boolean =>
    typeof field === 'string' && field !== '' && field.length <= NAME_LENGTH_MAX;
  if (Array.isArray(declared) && declared.length <= SETTABLE_MAX && declared.every(isName)) return [...declared];
  throw new Error(`static settable must list at most ${SETTABLE_MAX} names of fields of the metadata`);
}

function flagOf(name: string, declared: unknown): boolean {
  if (declared === undefined || typeof declared === 'boolean') return declared === true;
  throw new Error(`static ${name} must be true or false`);
}

function deliveriesWhenOf(declared: unknown, unconditional: readonly Delivery[]): DeliveriesWhen {
  if (declared === undefined) return {};
  const others = DELIVERIES.filter((delivery) => !unconditional.includes(delivery));
  if (!isFields(declared)) {
    throw new Error('static deliveriesWhen must be an object of JSON Schemas, one for each conditional delivery');
  }
  const entries = Object.entries(declared).map(([name, schema]) => {
    const delivery = others.find((other) => other === name);
    if (delivery !== undefined) return [delivery, plainSchema(`deliveriesWhen["${delivery}"]`, schema)];
    throw new Error(
      `static deliveriesWhen may name ${others.join(', ')}, which are not in deliveries, but not "${name}"`,
    );
  });
  return Object.fromEntries(entries);
}

function plainSchema(name: string, schema: unknown): JsonSchema {
  if (!isFields(schema)) {
    throw new Error(`static ${name} must be a JSON Schema object`);
  }
  let text: string;
  try {
    text = JSON.stringify(schema);
  } catch (thrown) {
    throw new Error(`static ${name} cannot be written as JSON: ${errorText(thrown)}`);
  }
  if (Buffer.byteLength(text) > METADATA_BYTES_MAX) {
    throw new Error(`static ${name} is larger than ${METADATA_BYTES_MAX} bytes`);
  }
  return JSON.parse(text);
}
