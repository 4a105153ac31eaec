/**
 * What the specification of a job says about the rows of its result.
 */

import { PolarisError } from '../../base/errors.ts';
import { isRaw } from '../../protocol/api/program-result.ts';
import { isFunction } from '../../state/model/job-code.ts';
import { traitsOf } from '../../state/model/job-traits.ts';
import type { JobSpec } from '../../state/model/job-types.ts';

/** How the rows of a result are put beside their input. */
export interface Pairing {
  /** A row stands for the points from its column `start` to its column `end`. */
  readonly isChunked: boolean;
  /** Columns of a bundled type that say nothing beside the input. */
  readonly hidden: readonly string[];
  /** A column of the result takes the place of the input's column of its name, as the rows of a function do. */
  readonly replaces?: boolean;
}

export interface ResultShape extends Pick<JobSpec, 'id'> {
  /** The result is the stdout of programs, as bytes. */
  readonly isRaw: boolean;
  /** The pairing is null for a result without its input. */
  readonly pairing: Pairing | null;
}

export function hasInput({ input, stream }: JobSpec): boolean {
  return input !== null || stream !== undefined;
}

/** @throws PolarisError BAD_REQUEST if the input is wanted, and no row of the result has one */
export function shapeOf(spec: JobSpec, withInput: boolean): ResultShape {
  return { id: spec.id, isRaw: isRaw(spec), pairing: withInput ? pairingOf(spec) : null };
}

function pairingOf(spec: JobSpec): Pairing {
  const why = whyUnpaired(spec);
  if (why !== null) throw new PolarisError('BAD_REQUEST', `the input cannot be shown: ${why}`);
  const { pointColumns, hiddenColumns: hidden } = traitsOf(spec);
  return { isChunked: pointColumns.includes('start'), hidden, ...(isFunction(spec.code) && { replaces: true }) };
}

function whyUnpaired(spec: JobSpec): string | null {
  if (spec.collects) return `the Master of job ${spec.id} makes one result of all points`;
  if (spec.partitions !== undefined)
    return `the result of job ${spec.id} comes from its partitions, not from single points`;
  if (isRaw(spec) && !traitsOf(spec).runsPerPoint) {
    return `each program of job ${spec.id} prints for a range of points; with perPoint it would run for one`;
  }
  // The plan of the job may still bring an input.
  return hasInput(spec) || spec.awaits === 'plan' ? null : `job ${spec.id} has none`;
}
