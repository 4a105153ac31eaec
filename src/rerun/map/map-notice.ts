/**
 * What a call of `map` tells its caller about a previous job.
 */

export interface MapNotice {
  /**
   * What happens to the previous job:
   * - `started-over`: its answers are dropped.
   * - `amended`: its answers are kept despite a change.
   * - `options-kept`: it cannot take some of the new options.
   * - `old-answers`: its answers are kept, and it began at least an hour ago.
   * - `stored`: nothing runs.
   * - `other-items`: all items run, and the previous call is not known to have done any.
   */
  readonly kind: 'started-over' | 'amended' | 'options-kept' | 'old-answers' | 'stored' | 'other-items';
  /** The id of the previous job. */
  readonly job: string;
  readonly text: string;
}
