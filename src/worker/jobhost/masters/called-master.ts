/**
 * An instance of a Master, with the form of the values that it gets and returns.
 */
import type { JsonFields } from '../../../base/types.ts';
import { type ExportedType, hasPlainMaster, type MasterClass } from '../../../jobtype/exported-type.ts';
import type { Master } from '../../../jobtype/master.ts';
import type { OfEdition } from '../../../state/model/edition.ts';

export interface CalledMaster {
  readonly master: Master<JsonFields, unknown, unknown>;
  /** The Master gets plain values instead of Arrow batches. */
  readonly isPlain: boolean;
  /** No node of 0.7.0 is left to show the hidden column of its result (data/rows/exact-rows.ts). */
  readonly isExact?: boolean;
}

export type MasterExports = Pick<ExportedType, 'declared'> & { readonly master: MasterClass };

export function newMaster(exported: MasterExports, job: OfEdition): CalledMaster {
  return { master: new exported.master(), isPlain: hasPlainMaster(exported, job), isExact: job.edition !== undefined };
}
