/**
 * Equality of job specifications, for idempotent submits.
 *
 * A client that got no response submits again with the same id. Whether that is the same job must not depend on the
 * order of keys or on 1.0 instead of 1, so metadata is compared as canonical JSON (RFC 8785), and defaults are filled in
 * before options are compared. It is stored with its keys in the given order, on which job code may depend.
 */

import canonicalize from 'canonicalize';
import { errorText, PolarisError } from '../../base/errors.ts';
import { orNull } from '../../base/failures/or-null.ts';
import { sameHandle } from '../../base/tables/handle.ts';
import type { Json } from '../../base/types.ts';
import type { JobSpec } from './job-types.ts';
import { sameOptions, submittedOptions } from './options.ts';

/**
 * @throws PolarisError BAD_METADATA when there is no canonical form: NaN, half a surrogate pair, a cycle, too much
 *   depth.
 */
export function canonicalJson(value: Json): string {
  let text: string | undefined;
  try {
    text = canonicalize(value);
  } catch (cause) {
    throw new PolarisError('BAD_METADATA', `the metadata has no canonical JSON: ${errorText(cause)}`, { cause });
  }
  if (text === undefined) throw new PolarisError('BAD_METADATA', 'the metadata is not a JSON value');
  return text;
}

/** Like `canonicalJson`, with the same errors and the same length, but the keys keep their order. */
export function orderedJson(value: Json): string {
  canonicalJson(value);
  return JSON.stringify(value);
}

/** Returns true if both specifications describe the same submit. Later changes to metadata and settings are ignored. */
export function sameSpec(left: JobSpec, right: JobSpec): boolean {
  return (
    left.id === right.id &&
    left.name === right.name &&
    left.start === right.start &&
    left.end === right.end &&
    sameMetadata(left, right) &&
    left.exposure === right.exposure &&
    left.overseen === right.overseen &&
    sameHandle(left.input, right.input) &&
    left.inputName === right.inputName &&
    left.collects === right.collects &&
    left.partitions === right.partitions &&
    left.confirms === right.confirms &&
    left.namespace === right.namespace &&
    sameCode(left, right) &&
    samePoints(left.points, right.points) &&
    sameOptions(submittedOptions(left), submittedOptions(right))
  );
}

function sameMetadata(left: JobSpec, right: JobSpec): boolean {
  const [one, other] = [left.submittedMetadata ?? left.metadata, right.submittedMetadata ?? right.metadata];
  if (one === other) return true;
  const mayDifferInOrder = left.keepsKeyOrder === true || right.keepsKeyOrder === true;
  return mayDifferInOrder && orNull(() => canonicalJson(JSON.parse(one)) === canonicalJson(JSON.parse(other))) === true;
}

/** After a job's code was changed, a repeated submit matches with either the original or the current version. */
function sameCode(left: JobSpec, right: JobSpec): boolean {
  const versionsOf = ({ code, submittedVersion = code?.version }: JobSpec) => [code?.version, submittedVersion];
  return versionsOf(left).some((version) => versionsOf(right).includes(version));
}

function samePoints(left: Uint8Array | undefined, right: Uint8Array | undefined): boolean {
  if (left === undefined || right === undefined) return left === right;
  return left.length === right.length && left.every((byte, at) => byte === right[at]);
}
