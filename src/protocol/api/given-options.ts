/**
 * The options of a job as a program passes them.
 */
import type { Json } from '../../base/types.ts';
import type { JobOptions } from '../../state/model/job-types.ts';

/** Widens literal types, since TypeScript infers `string` in a variable such as `{ delivery: 'at-most-once' }`. */
type Widened<T> = T extends string ? string : T extends object ? { readonly [key: string]: Json } | T : T;

/** Options of a job that is submitted; those that are left out keep their defaults. */
export type SubmitOptions = { readonly [Name in keyof JobOptions]?: JobOptions[Name] | Widened<JobOptions[Name]> };
