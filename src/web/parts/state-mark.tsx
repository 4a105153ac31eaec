/**
 * The state of a job as a shape, a colour and a word.
 */

import type { JSX } from 'preact';
import type { JobJson } from '../../protocol/api/jobs.ts';
import type { JobState } from '../../state/model/job-types.ts';
import { type EndFacts, isUnverified } from '../../state/model/success.ts';

/** SVG paths for a 16 × 16 view box. */
const SHAPES: { readonly [state in JobState | 'dry-run']: string } = {
  pending: 'M8 2.5a5.5 5.5 0 1 0 0 11a5.5 5.5 0 1 0 0 -11M8 5v3.2l2 1.3',
  running: 'M5 3.2v9.6l7.6 -4.8z',
  paused: 'M5.5 3.5v9M10.5 3.5v9',
  done: 'M3 8.6l3.3 3.4L13 4.6',
  failed: 'M8 2.2L14.3 13.2H1.7zM8 6.4v3.2M8 11.3v.2',
  'dry-run': 'M1.5 8s2.4 -4.5 6.5 -4.5s6.5 4.5 6.5 4.5s-2.4 4.5 -6.5 4.5s-6.5 -4.5 -6.5 -4.5zM8 7.5v1',
  cancelled: 'M8 2.5a5.5 5.5 0 1 0 0 11a5.5 5.5 0 1 0 0 -11M4.2 11.8l7.6 -7.6',
};

/** A finished dry run is not shown as done, since it has done no work. */
export function JobMark({ job }: { readonly job: EndFacts & Pick<JobJson, 'options'> }): JSX.Element {
  const { state, options } = job;
  if (!options.dryRun)
    return isUnverified(job) ? <StateMark state="failed" text="unverified" /> : <StateMark state={state} />;
  return state === 'done' ? (
    <StateMark state="dry-run" text="dry run" />
  ) : (
    <StateMark state={state} text={`dry run, ${state}`} />
  );
}

export function StateMark({
  state,
  text = state,
}: {
  readonly state: keyof typeof SHAPES;
  readonly text?: string;
}): JSX.Element {
  return (
    <span class={`state ${state}`}>
      <svg viewBox="0 0 16 16" width="16" height="16" aria-hidden="true">
        <path d={SHAPES[state]} />
      </svg>
      {text}
    </span>
  );
}
