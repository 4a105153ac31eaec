/**
 * What a client knows about one call of `map` and its previous jobs. This is all that the plan depends on, so a node
 * can make the plan for a client in another language (http/maps/map-plan.ts).
 */
import type { JobJson } from '../../protocol/api/jobs.ts';
import type { Change, Comparison } from '../facts.ts';
import type { AnswerDigester } from '../newer-answers.ts';

/** Maximum jobs to list for one label. Beside the latest job, only those that run or are set aside matter. */
export const JOBS_SEEN = 20;
/** Label with the id of the previous job of the call, if this one has started over because its items differ. */
export const PREVIOUS_LABEL = 'map-previous';
/** Label of an unnamed job with the name of the run that has adopted it. */
export const ADOPTER_LABEL = 'map-adopted-by';

export interface MapHistory {
  readonly again: boolean;
  readonly amend: boolean;
  readonly reuse: boolean;
  readonly runName: string | null;
  /** Null unless the call states it. A named run then keeps its own. */
  readonly delivery: string | null;
  readonly chunk: number | null;
  /** The options of the call that a new job does not inherit. Null lifts a limit. */
  readonly limits: { readonly parallel?: number | null; readonly maxConcurrency?: number | null };
  readonly itemCount: number;
  /** The label `map` of the call. Under a name, it is the digest of the items. */
  readonly itemsKey: string;
  /** The label `map-call`. */
  readonly callKey: string;
  /** The last job of the call was deleted or cleaned up. */
  readonly isRemoved: boolean;
  /** The jobs are in a folder, which can hand one over several times. */
  readonly isLocal: boolean;
  /** The newest job of the name. */
  readonly newest: FoundJob | null;
  /**
   * The jobs with the label `map` of the call, the newest first, as in the next lists. A new name has those of the same
   * call without a name.
   */
  readonly sameItems: readonly FoundJob[];
  /** The jobs with its label `map-call`. */
  readonly sameCall: readonly FoundJob[];
  /** The jobs with its label `map-work`. */
  readonly sameWork: readonly FoundJob[];
}

export interface FoundJob {
  readonly json: JobJson;
  /** The job has the version of the call's code, or its fingerprint. */
  readonly hasCode: boolean;
  /** The call would have the job's label `map-call` if it had the job's chunk size and delivery. */
  readonly isSameCall: boolean;
  /** The fields that differ from those of the call, such as `params`. The size of a chunk does not count. */
  readonly otherFields: readonly string[];
}

export interface MapChange extends Change {
  /** The clause that names the change in a message, if the client knows more than its kind. */
  readonly text?: string;
}

/** The comparisons that only the client can make. They may take long, so the plan asks only for those that matter. */
export interface MapComparer {
  /** Compares the code, and the values and files that it has used. */
  changesOf(job: FoundJob): Promise<readonly MapChange[]>;
  compare(id: string): Promise<Comparison | null>;
  readonly digestAnswers: AnswerDigester<string>;
}
