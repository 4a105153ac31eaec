/**
 * Jobs, schedules and their options as a program passes them.
 */

import type { PolarisError } from '../../base/errors.ts';
import type { Json } from '../../base/types.ts';
import type { SubmitOptions } from '../../protocol/api/given-options.ts';
import type { NamedRequest } from '../../protocol/api/jobs.ts';
import type { CodeOptions } from '../code/code-source.ts';

/** A job over an explicit range. */
export interface JobRequest {
  /** Name of the job type, such as `exec`. */
  readonly name: string;
  /** With `exec`, this folder is sent with the job, and its programs run in it. */
  readonly code?: CodeOptions['code'];
  /** First point. */
  readonly start: number;
  /** End of the range, exclusive. */
  readonly end: number;
  /** Input for the job type; `{}` by default. */
  readonly metadata?: { readonly [key: string]: Json };
  /** Job options such as `{ commitEvery: 10 }`; the others keep their defaults. */
  readonly options?: SubmitOptions;
  /** What the job is for, in a few words. Title and labels can change later, and are no part of the specification. */
  readonly title?: string | null;
  /** Labels to find the job by, such as `{ team: 'growth' }`. */
  readonly labels?: { readonly [key: string]: string };
}

/** A job to submit. */
export interface SubmitRequest extends Omit<JobRequest, 'start' | 'end'> {
  /** First point. With `input`, or if the Master of the job type plans, `start` and `end` may both be omitted. */
  readonly start?: number;
  /** End of the range, exclusive. */
  readonly end?: number;
  /** Up to 100,000 points, half-open ranges and steps, such as `1,5,9:100:10`, take the place of `start` and `end`. */
  readonly points?: string;
  /**
   * Name of the input, a dataset or a stream: point p is its row p. The job keeps this version even if the dataset is
   * replaced. Over a stream it processes further rows as they come, until the stream is sealed.
   */
  readonly input?: string;
  /**
   * Where a job over a stream begins: at a row, at the first that is left (the default), or at the next one that is
   * appended.
   */
  readonly from?: number | 'first' | 'end';
  /** UUIDv4 of the job; random by default. Submitting the same job with the same id again returns the existing job. */
  readonly id?: string;
  /**
   * Id of an earlier job of the same type. Rows of the input that it has done start as done, with its answers. If it
   * has rows left, it is cancelled, and this job processes them. Neither code nor metadata are compared.
   */
  readonly reuse?: string;
  /**
   * Name of a dataset with one text for each row of the input, such as a digest of the files that it names. Rows with
   * other texts differ.
   */
  readonly files?: string;
  /**
   * With `reuse`, the spelling of numbers and dates does not count, nor do columns and files that only one of the jobs
   * has.
   */
  readonly loose?: boolean;
  /** With `reuse`, ascending ranges `[start, end]` of the input's rows that run although that job has done them. */
  readonly rerunAt?: readonly (readonly [start: number, end: number])[];
  /** Makes the job the newest one of a named run. */
  readonly named?: NamedRequest;
}

/** A request whose code names the job: a file with a default export, `FILE:NAME`, or the folder of a job type. */
export type WithCode<Request> = Omit<Request, 'name' | 'code'> & {
  readonly name?: undefined;
  readonly code: NonNullable<CodeOptions['code']>;
};

export interface TraceOptions {
  /**
   * W3C Trace Context, such as `00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01`. Job code gets it; an invalid
   * one is ignored.
   */
  readonly traceparent?: string | undefined;
}

/** The outcome of one submit in a batch. */
export interface SubmitResult {
  readonly id: string;
  /** This is false if the job exists already, or was refused. */
  readonly created: boolean;
  /** Why the job was refused, or null if it was accepted. */
  readonly error: PolarisError | null;
  /** The warnings that `submit` would give, if any. */
  readonly warnings?: readonly string[];
}

/** A job that is submitted on a cron schedule. */
export interface ScheduleRequest {
  /**
   * Minute, hour, day, month and weekday, such as `0 3 * * *` for every night at 3; a sixth field in front is seconds.
   */
  readonly cron: string;
  /** IANA time zone of `cron`, such as `Europe/Berlin`; `UTC` by default. */
  readonly timeZone?: string;
  /** The job to submit each time. Without `start` and `end`, the Master of its job type plans each run. */
  readonly job: Omit<JobRequest, 'start' | 'end'> & Partial<Pick<JobRequest, 'start' | 'end'>>;
}

export type CodeSchedule = Omit<ScheduleRequest, 'job'> & { readonly job: WithCode<ScheduleRequest['job']> };

export type ReportOptions = Pick<CodeOptions, 'onCode'>;
