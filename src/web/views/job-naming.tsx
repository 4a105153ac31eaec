/**
 * Title and labels of a job, which can change at any time.
 */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { TITLE_LENGTH_MAX } from '../../state/model/annotations.ts';
import { useMay } from '../data/access.ts';
import { labelsIn, labelsText, namingAction } from '../data/labels.ts';
import { Act } from '../parts/act.tsx';

export function Naming({ job }: { readonly job: JobJson }): JSX.Element | null {
  const may = useMay();
  const [title, setTitle] = useState<string | null>(null);
  const [labels, setLabels] = useState<string | null>(null);
  if (!may('operate')) return null;
  const wanted = labelsIn(labels ?? labelsText(job.labels));
  const action = wanted === null ? null : namingAction(job, title ?? job.title ?? '', wanted);
  return (
    <details>
      <summary>Title and labels</summary>
      <label class="field">
        <span>Title</span>
        <input
          maxLength={TITLE_LENGTH_MAX}
          value={title ?? job.title ?? ''}
          onInput={(event) => setTitle(event.currentTarget.value)}
        />
      </label>
      <label class="field">
        <span>
          Labels <small>team=growth, kind=backfill</small>
        </span>
        <input value={labels ?? labelsText(job.labels)} onInput={(event) => setLabels(event.currentTarget.value)} />
        {wanted === null ? <strong>Write labels as key=value, separated by commas.</strong> : null}
      </label>
      {action === null ? null : (
        <Act
          action={action}
          onDone={() => {
            setTitle(null);
            setLabels(null);
          }}
        />
      )}
    </details>
  );
}
