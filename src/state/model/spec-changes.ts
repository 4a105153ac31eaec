/**
 * Changes of a job's specification after its submit: the plan of a job that starts later, its settings, and fields of
 * its metadata.
 *
 * The specification always has the values in effect, so tasks, Masters and views need no overlay of their own. It also
 * keeps the values of the submit, because a repeated submit must still be the same job.
 *
 * Invariants:
 * - the range changes only while the job awaits its plan;
 * - the submitted values never change once they are set.
 */
import { PolarisError } from '../../base/errors.ts';
import { METADATA_BYTES_MAX } from '../../base/limits.ts';
import type { Epoch, Json } from '../../base/types.ts';
import type { BroadcastTable } from './broadcast-tables.ts';
import { canonicalJson, orderedJson } from './job-spec.ts';
import type { JobSpec, Settings, StartPlan } from './job-types.ts';
import { settingsOf } from './options.ts';
import { utf8Length } from './text.ts';
import type { JobView } from './views.ts';

/** The empty range and input of a job that still awaits its plan. */
export const UNPLANNED = { start: 0, end: 0, input: null, inputName: null } as const;

export type MetadataFields = { readonly [field: string]: Json };

type Described = Pick<JobSpec, 'metadata' | 'submittedMetadata' | 'keepsKeyOrder'>;

/** Replaces fields at the top level, each in its place. A field that is null is removed. */
export function mergeFields(metadata: MetadataFields, fields: MetadataFields): MetadataFields {
  const merged = Object.entries({ ...metadata, ...fields });
  return Object.fromEntries(merged.filter(([name, value]) => value !== null || !Object.hasOwn(fields, name)));
}

/** @param fields JSON text of an object. @throws PolarisError BAD_METADATA, METADATA_TOO_LARGE */
export function withFields<S extends Described>(spec: S, fields: string): S & Described {
  return fields === '{}' ? spec : withMetadata(spec, mergeFields(objectIn(spec.metadata), objectIn(fields)));
}

/** Like `withFields`, for the fields of a plan. Null is a value, except in a job that formats up to 13 have stored. */
export function withPlannedFields<S extends Described>(spec: S, fields: string): S & Described {
  if (fields === '{}' || spec.keepsKeyOrder !== true) return withFields(spec, fields);
  return withMetadata(spec, { ...objectIn(spec.metadata), ...objectIn(fields) });
}

function withMetadata<S extends Described>(spec: S, merged: MetadataFields): S & Described {
  const metadata = spec.keepsKeyOrder === true ? orderedJson(merged) : canonicalJson(merged);
  if (utf8Length(metadata) > METADATA_BYTES_MAX) {
    throw new PolarisError('METADATA_TOO_LARGE', `the metadata would have more than ${METADATA_BYTES_MAX} bytes`);
  }
  return { ...spec, metadata, submittedMetadata: spec.submittedMetadata ?? spec.metadata };
}

export function withSettings(spec: JobSpec, changes: Partial<Settings>): JobSpec {
  const { options, submittedSettings = settingsOf(options) } = spec;
  return { ...spec, options: { ...options, ...changes }, submittedSettings };
}

/**
 * Returns the specification after the Master's preflight or plan has completed.
 * @throws PolarisError BAD_METADATA, METADATA_TOO_LARGE
 */
export function startedSpec(
  { awaits: _, ...submitted }: JobSpec,
  plan: StartPlan | null,
  tables?: readonly BroadcastTable[],
): JobSpec {
  const spec = { ...submitted, ...(tables && { tables: tables.map(({ name, handle }) => ({ name, handle })) }) };
  if (plan === null) return spec;
  const { start, end, input, inputName, metadata } = plan;
  return withPlannedFields({ ...spec, start, end, input, inputName }, metadata);
}

export function withPlacedPause({ placedPause: _, ...spec }: JobSpec, placedPause: JobSpec['placedPause']): JobSpec {
  return placedPause === undefined ? spec : { ...spec, placedPause };
}

/** Returns true if the job waits only for its Master's preflight or plan, and possibly for its start time. */
export function awaitsStart({ spec, state, waitsFor }: Pick<JobView, 'spec' | 'state' | 'waitsFor'>): boolean {
  return spec.awaits !== undefined && state === 'pending' && waitsFor === null;
}

/** Returns true if a lease was granted with other metadata, settings or code than its job has now. */
export function isOutdated({ setAtEpoch = 0 }: Pick<JobSpec, 'setAtEpoch'>, epoch: Epoch): boolean {
  return epoch <= setAtEpoch;
}

function objectIn(text: string): MetadataFields {
  try {
    const value: unknown = JSON.parse(text);
    if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as MetadataFields;
  } catch {
    // Discard the parser's message. It differs between versions of Node.js, and all replicas must produce the same
    // refusal.
  }
  throw new PolarisError('BAD_METADATA', 'the metadata is not a JSON object');
}
