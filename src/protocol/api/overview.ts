/**
 * JSON of `GET /v1/overview`: whether all is well, in one answer.
 */
import type { JobState } from '../../state/model/job-types.ts';
import type { Finding } from './findings.ts';

export interface OverviewJson {
  /** Jobs per state, finished ones as long as their records are kept. */
  readonly jobs: { readonly [state in JobState]: number };
  /** Problems that need an operator, as listed by `polaris doctor`. */
  readonly findings: readonly Finding[];
}
