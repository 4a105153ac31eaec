/**
 * What the file of a bundled job type may add to the checks of a submit.
 */
import type { Delivery, JobSpec } from '../../../state/model/job-types.ts';
import type { HttpContext } from '../../request/context.ts';
import type { CheckedJob, JsonObject } from '../../request/request-schema.ts';

/** A feature that a job's metadata uses, and the protocol version that introduced it. */
export interface Feature {
  readonly what: string;
  readonly since: number;
}

/** The checks throw PolarisError BAD_METADATA, BAD_OPTION or BAD_CODE. */
export interface Rules {
  /** Lists the features in this metadata that a member or worker of the previous release does not support. */
  features?(metadata: JsonObject): readonly Feature[];
  /** The right that a token needs for each of these fields, in addition to the right to the type. */
  readonly rights?: Readonly<Record<string, string>>;
  /**
   * Makes the proof list changed fields. Other types omit this, since their plan may also replace fields, which would
   * look like a change.
   */
  readonly provesFields?: true;
  /** The type writes the rows of its input as text, with the keys and the type of each value that they were given. */
  readonly readsExactRows?: true;
  checkInput?(job: CheckedJob): void;
  checkCode?(job: CheckedJob): void;
  /** Runs once the metadata matches its schema. */
  checkFields?(job: CheckedJob): void | Promise<void>;
  checkColumns?(
    context: HttpContext,
    job: CheckedJob,
    points: Pick<JobSpec, 'input' | 'stream' | 'start' | 'end'>,
  ): Promise<void>;
  /** The delivery of a submit that names none, if it differs from that of the type. */
  delivery?(metadata: JsonObject): Delivery | undefined;
  /**
   * Checks a change of settable fields.
   *
   * @throws PolarisError BAD_OPTION
   */
  checkChange?(before: JsonObject, after: JsonObject): void;
}
